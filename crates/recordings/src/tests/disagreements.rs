use serde_json::{Value, json};

use super::{entry, survey, verdict, with};

fn redirect(location: &str) -> Value {
    with(entry("POST /pay", "card=1", 302, ""), "response", "Location", location)
}

fn answer(body: &Value) -> Value {
    entry("POST /pay", "card=1", 200, &body.to_string())
}

fn judge(outcomes: &Value, entries: &[Value]) -> Value {
    let rule =
        json!({"paths": ["/pay"], "one_at_a_time": "cookie:sessionid", "outcomes": outcomes});
    json!(verdict(&json!([rule]), entries))
}

/// What the list offers for an entry, as a list of `outcomes`.
fn offered(entries: &[Value], entry: usize) -> Value {
    let list = survey(entries).to_string().replace("\n    ", " ");
    let start = format!("  response {entry}: ");
    let offer = list.lines().find_map(|line| line.strip_prefix(&start)).unwrap();
    let offer = offer.split(['[', ']']).nth(1).unwrap_or(offer);
    serde_json::from_str(&format!("[{offer}]")).unwrap()
}

fn assert_declined_then_paid(outcomes: &Value, entries: &[Value]) {
    let verdict = judge(outcomes, entries);
    let meanings = [0, 1].map(|index| &verdict["requests"][index]["meaning"]);
    assert_eq!(meanings, ["declined", "succeeded"], "{outcomes}");
    assert_eq!(verdict["passed"], true, "{verdict:#}");
}

#[test]
fn conditions_that_disagree_fail_the_rule_until_the_wider_one_is_a_bare_status() {
    let paid = json!({"header:location": "/orders/paid"});
    let orders = json!({"header:location": {"prefix": "/orders/"}});
    let bodies = [json!({"note": "no"}), json!({"note": "yes"})];
    for (entries, wide, narrow) in [
        (["/orders/17", "/orders/paid"].map(redirect), &orders, &paid),
        (["/orders/17", "http://127.0.0.1/orders/paid"].map(redirect), &orders, &paid),
        (
            ["/cart", "/orders/paid"].map(redirect),
            &json!({"header:location": {"present": true}}),
            &paid,
        ),
        (
            bodies.each_ref().map(answer),
            &json!({"body:note": ["no", "yes"]}),
            &json!({"body:note": "yes"}),
        ),
    ] {
        let verdict = judge(&json!({"declined": [wide], "succeeded": [narrow]}), &entries);
        assert_eq!(verdict["passed"], false, "{verdict:#}");
        assert_eq!(verdict["findings"][0]["id"], "conditions-disagree");
        assert_eq!(verdict["findings"][0]["entries"], json!([2]));

        let status = &entries[0]["response"]["status"];
        assert_declined_then_paid(&json!({"declined": [status], "succeeded": [narrow]}), &entries);
    }
}

#[test]
fn the_services_own_word_settles_a_disagreement() {
    let outcomes = json!({
        "declined": [{"header:location": {"prefix": "/orders/"}}],
        "succeeded": [{"header:location": "/orders/paid"}],
    });
    let paid = with(redirect("/orders/paid"), "response", "Idempotency-Outcome", "succeeded");
    assert_declined_then_paid(&outcomes, &[redirect("/orders/17"), paid]);
}

#[test]
fn the_offers_of_the_list_never_disagree() {
    let bodies = |bodies: [Value; 2]| bodies.each_ref().map(answer);
    for entries in [
        ["/orders/17", "/orders/payment_success"].map(redirect),
        ["/orders/declined", "/orders/17"].map(redirect),
        ["/orders/17", "/orders/done/17"].map(redirect),
        ["/cart?id=8f3a91", "http://127.0.0.1/cart/thanks"].map(redirect),
        bodies([json!({"next": "/orders/17"}), json!({"next": "/orders/paid"})]),
        bodies([json!({"next": "/orders/17"}), json!({"next": "/orders/paid", "receipt": 7001})]),
        bodies([json!({"result": "Sorry, an error"}), json!({"result": "no_error"})]),
    ] {
        let outcomes = json!({"declined": offered(&entries, 1), "succeeded": offered(&entries, 2)});
        assert_declined_then_paid(&outcomes, &entries);
    }
}

#[test]
fn the_lists_json_names_the_other_responses_that_a_condition_fits() {
    let list = json!(survey(&["/orders/17", "/orders/paid", "/orders/paid"].map(redirect)));
    let responses = &list["calls"][0]["responses"];
    assert_eq!(responses[0]["also_fits"], json!([2, 3]));
    assert_eq!(responses[1].get("also_fits"), None);
}
