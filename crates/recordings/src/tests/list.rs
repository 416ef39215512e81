use serde_json::{Value, json};

use super::{entry, survey, verdict, with};

fn get(target: &str) -> Value {
    entry(&format!("GET {target}"), "", 200, "<p>")
}

fn post(body: &str) -> Value {
    entry("POST /shop", body, 200, "<p>")
}

#[test]
fn calls_are_told_apart_by_whatever_differs_in_them() {
    let header = |name, value| with(post("a=1"), "request", name, value);
    let xml = |body| with(post(body), "request", "Content-Type", "text/xml");
    let script = |target| with(get(target), "response", "Content-Type", "text/javascript");
    for (other, payment, mark) in [
        (get("/order?form="), get("/order?next=&confirmed=true"), "confirmed=true"),
        (get("/?seite=korb"), get("/?seite=kaufen"), "query:seite=#1"),
        (get("/?s=1"), get("/?s=2"), "query:s=2"),
        (get("/kasse/warenkorbansicht"), get("/kasse/zahlungspflichtig"), "/zahlungspflichtig"),
        (get("/%D0%BD%D0%B5%D1%82"), get("/%D0%B4%D0%B0"), "/%D0%B4%D0%B0"),
        (post("knopf=Kaufen"), get("/Kasse/Kaufen"), "/Kasse/Kaufen"),
        (get("/17/step1"), get("/17/step2"), "/{id}/step2"),
        (get("/step/1"), get("/step/2"), "path:id=2"),
        (get("/cart"), script("/buy?callback=f17"), "/buy?callback"),
        (post("paso=ver"), post("paso=pagar"), "body:paso=#1"),
        (post("op=Go+back"), post("op=Place+order"), "body:op=Place order"),
        (get("/?Action=Review"), get("/?Action=Confirm"), "Action=Confirm"),
        (get("/cart"), script("/buy.js?callback=f17"), "/buy.js"),
        (get("/cart"), entry("GET /buy.js", "", 200, "{}"), "/buy.js"),
        (post("a[0][b][method]=save"), post("a[0][b][method]=goToPay"), "a.0.b.method=goToPay"),
        (post("a=1"), post("a=1&calls[0][method]=pay"), "body:calls.0.method"),
        (post("p[args][4]=read"), post("p[args][4]=pay"), "body:p.args.4=#1"),
        (
            post("query=mutation{save{id}}"),
            post(r#"query=mutation{save(a:"\") Ann"){id} b: pay{id}} fragment F on A{c}"#),
            "(mutation save pay)",
        ),
        (post("back=1"), post("acheter=1"), "body:acheter"),
        (post(r#"{"p": {"m": "a.read"}}"#), post(r#"{"p": {"m": "a.pay"}}"#), "body:p.m=#1"),
        (
            post(r#"{"query": "{ cart }"}"#),
            post(r#"{"query": "mutation { buy }"}"#),
            "mutation buy",
        ),
        (post("a=1"), header("X-Override", "PUT"), "header:x-override"),
        (header("SOAPAction", "urn:Get"), header("SOAPAction", "urn:Pay"), "soapaction=urn:Pay"),
        (header("Next-Action", "40ab17"), header("Next-Action", "7f03c2"), "next-action=#2"),
        (xml("<s:Body><m:Get/></s:Body>"), xml("<s:Body><m:Pay/></s:Body>"), "<Pay>"),
        (xml("<call><name>get</name></call>"), xml("<call><name>pay</name></call>"), "name=#2"),
    ] {
        let entries = [other.clone(), payment.clone(), other, payment];
        let list = survey(&entries).to_string();
        assert!(
            list.lines().any(|line| line.contains(mark) && line.ends_with("entry 2, 4")),
            "{mark}: {list}"
        );
        let rules = json!([{"paths": ["/other"], "one_at_a_time": "cookie:sessionid"}]);
        assert!(verdict(&rules, &entries).to_string().contains(mark), "{mark}");
    }
}

#[test]
fn ids_cards_and_counters_make_no_other_call() {
    let entries =
        [(17, "declined", 1), (17, "good", 2), (18, "good", 3)].map(|(order, card, id)| {
            entry(
                &format!("POST /orders/{order}/pay?_={id}"),
                &format!("card={card}&id={id}"),
                200,
                "",
            )
        });
    assert_eq!(json!(survey(&entries))["calls"][0]["entries"], json!([1, 2, 3]));
}

#[test]
fn no_list_has_the_buyers_details() {
    let mut entries = Vec::new();
    for (town, zip, status) in [("Bonn", 53111, 402), ("Bonn", 53111, 200), ("Jena", 27743, 200)] {
        let form = format!("wer=erika&ort={town}&plz={zip}&city={}", town.to_lowercase());
        let receipt = json!({
            "ort": town, "postcode": zip, "text": format!("Danke, {town}!"), "konto": "Mustermann",
            "an": {"ort": town, "erika@shop.example": true}, "weiter": format!("/danke/{town}?wer=erika"),
        });
        let response = if status == 200 { receipt } else { json!({"error": "Sorry Erika"}) };
        entries.extend([
            get("/porto"),
            get(&format!("/porto?{form}")),
            get(&format!("/porto/{town}/{zip}/erika%40shop.example")),
            with(
                entry("POST /pay", &form, status, &response.to_string()),
                "request",
                "X-Ort",
                town,
            ),
        ]);
    }
    let output = format!("{}{}", survey(&entries), json!(survey(&entries))).to_lowercase();
    for detail in ["erika", "mustermann", "bonn", "jena", "53111", "27743"] {
        assert!(output.contains("402") && !output.contains(detail), "{detail}: {output}");
    }
}

#[test]
fn a_long_recording_gives_a_short_list_that_has_each_call() {
    let method = |number: usize| {
        let letters = [number / 26, number % 26].map(|letter| char::from(b'a' + letter as u8));
        format!("model.account.{}.read", String::from_iter(letters))
    };
    let fields = Value::from_iter((0..60).map(|field| (format!("address_{field}"), "1 Road")));
    for (methods, lines_max) in [(40, 80), (120, 80), (600, 300)] {
        let mut entries = Vec::from_iter((0..797).map(|id| {
            post(&json!({"id": id, "method": method(id % methods), "params": [id]}).to_string())
        }));
        let fields = fields.to_string();
        entries.push(entry("POST /pay", &fields, 402, ""));
        entries.extend(vec![entry("POST /pay", &fields, 200, &fields); 2]);
        let list = survey(&entries).to_string();
        assert!(
            list.lines().count() <= lines_max && list.lines().all(|line| line.len() <= 120),
            "{list}"
        );
        assert!((0..methods).all(|number| list.contains(&method(number))), "{list}");
        assert!(
            list.contains("800: cookie:sessionid, body:") && list.contains("\"status\": 402"),
            "{list}"
        );
    }
}

#[test]
fn a_value_gets_a_number_unless_a_programmer_has_chosen_it() {
    for secret in ["correcthorse", "CorrectHorse", "MUELLER", "ann_lee", "ann.lee"] {
        let requests = [secret, "other"].map(|value| {
            [
                entry("POST /login", &format!("pass={value}"), 200, ""),
                entry("POST /save", &format!("a[b][value]={value}"), 200, ""),
                get(&format!("/suggest?q={value}")),
                get(&format!("/customers/{value}/cart")),
                with(get("/cart"), "request", "X-Who", value),
            ]
        });
        let rules = json!([{"paths": ["/login"], "one_at_a_time": "cookie:sessionid"}]);
        for entries in (0..5).map(|at| [requests[0][at].clone(), requests[1][at].clone()]) {
            let output = json!([survey(&entries), verdict(&rules, &entries)]);
            assert_eq!(output[0]["calls"][1]["entries"], json!([2]), "{output}");
            assert!(!output.to_string().contains(secret), "{output}");
        }
    }
}

#[test]
fn a_response_shows_its_result_and_no_name() {
    for (decline, receipt, mark) in [
        (
            json!({"text": "Ann, it was declined"}),
            json!({"text": "Thank you, Ann"}),
            r#"{"contains":"declined"}"#,
        ),
        (json!({"text": "Leider nicht, Ann"}), json!({"text": "Danke Ann"}), "(hidden) #2"),
        (json!({"error": "Sorry Ann"}), json!({"status": "paid"}), r#""body:status": "paid""#),
        (json!({}), json!({"ok": true, "state": "Annam"}), r#""body:ok": true"#),
    ] {
        let bodies = [&decline, &receipt, &receipt];
        let list = survey(&bodies.map(|body| entry("POST /pay", "", 200, &body.to_string())));
        let output = format!("{list}{}", json!(list));
        assert!(output.contains(mark) && !output.contains("Ann"), "{output}");
    }
}

#[test]
fn the_comparison_stands_under_the_call_with_the_decline() {
    for decline in [r#"{"error": "no"}"#, r#"{"fehler": "nein"}"#] {
        let pay = |response| entry("POST /shop", "knopf=Kaufen", 200, response);
        let look = || post("knopf=Ansehen");
        let entries = [look(), pay(decline), pay(r#"{"id": 1}"#), look(), pay(r#"{"id": 2}"#)];
        for count in [3, 5] {
            let calls = &json!(survey(&entries[..count]))["calls"];
            assert_eq!(calls[0]["responses"], json!([]), "{calls}");
            assert_ne!(calls[1]["responses"], json!([]), "{calls}");
        }
    }
}

#[test]
fn many_earlier_requests_hide_neither_a_payment_nor_its_decline() {
    let mut entries = vec![post("a=1"); 50];
    entries.push(entry("POST /shop", "a=1", 402, ""));
    assert!(survey(&entries).to_string().contains(r#"response 51: {"status": 402"#));

    let entries = Vec::from_iter((1..=20).map(|at| {
        let status = if at == 10 { 402 } else { 200 };
        entry("POST /shop", &format!("f=7f3a{}9c2", at % 10), status, "")
    }));
    assert_eq!(json!(survey(&entries))["calls"][9]["entries"], json!([10, 20]));
}
