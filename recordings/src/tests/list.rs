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
        (get("/?seite=korb"), get("/?seite=kaufen"), "seite=kaufen"),
        (get("/?s=1"), get("/?s=2"), "query:s=2"),
        (get("/kasse/warenkorbansicht"), get("/kasse/zahlungspflichtig"), "/zahlungspflichtig"),
        (get("/%D0%BD%D0%B5%D1%82"), get("/%D0%B4%D0%B0"), "/%D0%B4%D0%B0"),
        (post("knopf=Kaufen"), get("/Kasse/Kaufen"), "/Kasse/Kaufen"),
        (get("/17/step1"), get("/17/step2"), "/{id}/step2"),
        (get("/step/1"), get("/step/2"), "path:id=2"),
        (get("/cart"), script("/buy?callback=f17"), "/buy?callback"),
        (post("paso=ver"), post("paso=pagar"), "body:paso=pagar"),
        (post("op=Go+back"), post("op=Place+order"), "body:op=#2"),
        (post("back=1"), post("acheter=1"), "body:acheter"),
        (post(r#"{"p": {"m": "a.read"}}"#), post(r#"{"p": {"m": "a.pay"}}"#), "body:p.m=a.pay"),
        (
            post(r#"{"query": "{ cart }"}"#),
            post(r#"{"query": "mutation { buy }"}"#),
            "mutation buy",
        ),
        (post("a=1"), header("X-Override", "PUT"), "header:x-override"),
        (header("SOAPAction", "urn:Get"), header("SOAPAction", "urn:Pay"), "soapaction=urn:Pay"),
        (header("Next-Action", "40ab17"), header("Next-Action", "7f03c2"), "next-action=#2"),
        (xml("<s:Body><m:Get/></s:Body>"), xml("<s:Body><m:Pay/></s:Body>"), "<Pay>"),
        (xml("<call><name>get</name></call>"), xml("<call><name>pay</name></call>"), "name=pay"),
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
