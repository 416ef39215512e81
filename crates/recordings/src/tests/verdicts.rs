use serde_json::{Value, json};

use super::{Recording, Route, Rules, Survey, Verdict, entry, har, survey, verdict, with};

/// Without the warning that most of these short recordings lack a decline or a second purchase.
fn ids(rules: &Value, entries: &[Value]) -> Vec<String> {
    let verdict = verdict(rules, entries);
    println!("{verdict}");
    json!(verdict)["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| !finding["what"].as_str().unwrap().contains(" sees no "))
        .map(|finding| finding["id"].as_str().unwrap().to_owned())
        .collect()
}

fn sessions(more: &Value) -> Value {
    let mut rule =
        json!({"paths": ["/pay"], "one_at_a_time": "cookie:sessionid", "cooldown_s": 60});
    rule.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    json!([rule])
}

fn pay(response: &str) -> Value {
    entry("POST /pay", "card=1", 200, response)
}

#[test]
fn a_cooldown_fails_after_a_decline_and_only_warns_after_a_receipt() {
    for [decline, first, second] in [
        [
            r#"{"ok": false}"#,
            r#"{"ok": true, "item": "Book", "id": 1}"#,
            r#"{"ok": true, "item": "Pen", "id": 2}"#,
        ],
        [
            r#"{"a": {"type": "CHARGE_FAILURE"}}"#,
            r#"{"a": {"type": "visa"}}"#,
            r#"{"a": {"type": "amex"}}"#,
        ],
        [
            r#"{"redirect": "/cart"}"#,
            r#"{"redirect": "/order/K3F9"}"#,
            r#"{"redirect": "/order/17"}"#,
        ],
        [
            r#"{"response_code": "20051"}"#,
            r#"{"response_code": "10000"}"#,
            r#"{"response_code": "10000"}"#,
        ],
        [
            r#"{"ergebnis": "abgelehnt"}"#,
            r#"{"ergebnis": "bezahlt"}"#,
            r#"{"ergebnis": "bezahlt"}"#,
        ],
        [
            r#"{"redirect": "/Shop/Payment"}"#,
            r#"{"redirect": "/Shop/Done/KAFE"}"#,
            r#"{"redirect": "/Shop/Done/BUXO"}"#,
        ],
        ["Your card was declined", "Thank you for order 1", "Thank you for order 2"],
    ] {
        assert_eq!(ids(&sessions(&json!({})), &[pay(decline), pay(first)]), ["step-stopped"]);
        assert_eq!(
            ids(&sessions(&json!({})), &[pay(first), pay(second)]),
            ["cooldown-delays-purchase"]
        );
    }
}

#[test]
fn a_recordings_time_ends_a_cooldown_but_does_not_hide_a_decline_that_counts_as_paid() {
    let later = |response| {
        let mut later = pay(response);
        later["startedDateTime"] = json!("2026-03-05T09:00:00Z");
        later
    };
    assert_eq!(ids(&sessions(&json!({})), &[pay("Thanks"), later("Thanks")]), [""; 0]);
    assert_eq!(
        ids(&sessions(&json!({})), &[pay("Declined"), later("Thanks")]),
        ["successes-differ"]
    );
    let entries = [pay(r#"{"result": "declined"}"#), later(r#"{"result": "paid"}"#)];
    assert_eq!(ids(&sessions(&json!({})), &entries), ["decline-counts-as-paid"]);
}

#[test]
fn a_session_may_change_once_in_each_purchase() {
    let at = |session: u8, entry| {
        with(entry, "request", "Cookie", &format!("sessionid=session-of-a-customer-{session}"))
    };
    let (page, rules) =
        (|session| at(session, entry("GET /cart", "", 200, "")), sessions(&json!({})));
    assert_eq!(
        ids(&rules, &[page(1), page(2), at(2, pay("")), page(3), page(4), at(4, pay(""))]),
        [""; 0]
    );
    assert_eq!(ids(&rules, &[page(1), page(2), at(3, pay(""))]), ["session-changes"]);
    let renewing =
        |session| with(page(session), "response", "Set-Cookie", "sessionid=another; Path=/");
    assert_eq!(ids(&rules, &[renewing(1), at(2, pay("")), renewing(2)]), ["session-changes"]);
}

#[test]
fn one_guarded_request_does_not_excuse_a_payment_that_misses_its_rule() {
    let mut rules = sessions(&json!({"name": "cards"}));
    rules.as_array_mut().unwrap().push(
        json!({"name": "wallets", "paths": ["/wallet"], "one_at_a_time": "cookie:sessionid"}),
    );
    assert_eq!(
        ids(
            &rules,
            &[
                entry("GET /wallet", "", 200, "<form>"),
                entry("GET /pay", "", 200, "<form>"),
                pay("")
            ]
        ),
        [""; 0]
    );
    for missed in
        [entry("PUT /wallet", "a=1", 200, "{}"), with(pay(""), "request", "Cookie", "other=1")]
    {
        assert_eq!(ids(&rules, &[pay(""), missed]), ["payment-unguarded"]);
    }
}

#[test]
fn what_a_recording_lacks_is_said_and_stops_no_later_request() {
    let rules = sessions(&json!({"outcomes": {"declined": [{"body:ok": false}]}}));
    assert_eq!(
        ids(&rules, &[entry("POST /pay", "card=1", 0, ""), pay("{}")]),
        ["recording-incomplete"]
    );
    let (mut without_body, mut sanitized) = (pay("{}"), pay("{}"));
    (without_body["response"]["content"]["text"], sanitized["request"]["headers"]) =
        (Value::Null, json!([]));
    assert_eq!(ids(&rules, &[without_body]), ["recording-incomplete"]);
    assert_eq!(
        ids(&rules, &[sanitized]),
        ["nothing-guarded", "payment-unguarded", "credentials-missing"]
    );
    assert_eq!(ids(&rules, &[entry("POST /pay", "card=1", 500, "{}")]), ["meaning-unknown"]);
    assert_eq!(ids(&rules, &[pay(r#"{"ok": false}"#)]), ["nothing-paid"]);
    assert_eq!(ids(&sessions(&json!({"cooldown_s": null})), &[pay("")]), ["repeat-runs"]);
}

#[test]
fn an_observing_rule_is_played_with_a_stand_in_and_without_other_sites() {
    let mut tracker = pay("");
    tracker["request"]["url"] = json!("http://127.0.0.2/collect");
    let entries = [with(pay("{}"), "request", "Idempotency-Key", "order-1001"), tracker];
    for client in [json!({"jwt_claim": "sub"}), json!({"header": "x-client"})] {
        let verdict = verdict(
            &json!([{"match": {"path_prefix": "/"}, "client": client, "mode": "observe"}]),
            &entries,
        );
        for text in [
            "key order-1001",
            "gets a replay",
            "stand-in",
            "only observes",
            "another site",
            "0 errors",
        ] {
            assert!(verdict.to_string().contains(text), "{text}: {verdict}");
        }
    }
}

#[test]
fn each_condition_that_the_survey_prints_fits_its_own_response_only() {
    let redirect = |to| with(entry("POST /pay", "card=1", 303, ""), "response", "Location", to);
    for entries in [
        [
            pay(r#"{"errors": [{"code": "CARD_DECLINED"}], "order": null}"#),
            pay(r#"{"errors": [], "order": {"id": 7}}"#),
        ],
        [redirect("http://127.0.0.1/cart/17?error=1"), redirect("/receipt/17")],
        [pay(r#"{"result": "Karte ungültig"}"#), pay(r#"{"result": "ok"}"#)],
        [pay(r#"{"ergebnis": "Abgelehnt"}"#), pay(r#"{"ergebnis": "Bezahlt"}"#)],
        [pay(r#"{"pago": {"estado": "rechazado"}}"#), pay(r#"{"pago": {"estado": "pagado"}}"#)],
        [pay(r#"{"text": "Declined, Ann"}"#), pay(r#"{"text": "Thanks, Ann"}"#)],
        [pay(r#"{"code": 51, "paid": false}"#), pay(r#"{"code": 0, "paid": true}"#)],
    ] {
        let list = survey(&entries).to_string();
        let line = list.lines().find_map(|line| line.strip_prefix("  response 1: ")).unwrap();
        let decline: Value = serde_json::from_str(line).unwrap();
        let steps = json!(verdict(
            &sessions(&json!({"outcomes": {"declined": [decline]}})),
            &entries
        ))["requests"]
            .take();
        assert_eq!(
            [&steps[0]["meaning"], &steps[1]["meaning"]],
            ["declined", "succeeded"],
            "{decline}"
        );
    }
}

#[test]
fn a_rule_fails_if_it_guards_only_a_step_before_the_payment() {
    let (save, confirm) = (
        || entry("POST /pay", "card=1", 200, "{}"),
        |response| entry("GET /pay", "", 200, response),
    );
    let entries = [save(), confirm(r#"{"error": "No funds"}"#), save(), confirm(r#"{"order": 7}"#)];
    assert_eq!(ids(&sessions(&json!({})), &entries)[0], "payment-unguarded");
    assert!(!verdict(&sessions(&json!({"outcomes": {"declined": [200]}})), &[save()]).passed);
}

#[test]
fn a_part_that_changes_with_each_card_gets_a_warning() {
    for status in [400, 402, 422] {
        let entries =
            [entry("POST /pay", "try=1", status, ""), entry("POST /pay", "try=2", 200, "")];
        assert_eq!(
            ids(&sessions(&json!({"one_at_a_time": "body:try"})), &entries),
            ["next-card-is-unrelated"]
        );
    }
}

#[test]
fn a_request_that_the_condition_excludes_fails_no_rule() {
    let mutation =
        |dry| json!({"query": "mutation { pay }", "variables": {"dry": dry}}).to_string();
    for (when, other, payment) in [
        (json!({"body:method": "pay"}), r#"{"method": "login"}"#, r#"{"method": "pay"}"#),
        (json!({"body:a.b.c": 2}), r#"{"a": {"b": {"c": 1}}}"#, r#"{"a": {"b": {"c": 2}}}"#),
        (json!({"body:kaufen": {"present": true}}), "gutschein=1", "kaufen=1"),
        (json!({"body:variables.dry": false}), &*mutation(true), &*mutation(false)),
    ] {
        for request in ["POST /pay", "PUT /pay"] {
            let entries = [
                entry(request, other, 200, r#"{"error": "wrong"}"#),
                entry(request, other, 200, "{}"),
                entry("POST /pay", payment, 200, "{}"),
            ];
            assert_eq!(ids(&sessions(&json!({"match": {"when": when}})), &entries), [""; 0]);
        }
    }
}

#[test]
fn the_verdict_says_that_a_decline_or_a_second_purchase_is_missing() {
    let decline = || entry("POST /pay", "card=2", 402, "");
    let text = |entries: &[Value]| verdict(&sessions(&json!({})), entries).to_string();
    assert!(text(&[pay(""), pay("")]).contains("sees no decline in"));
    assert!(text(&[decline(), pay("")]).contains("sees no second purchase"));
    assert!(!text(&[decline(), pay(""), pay("")]).contains("recording-incomplete"));
}

#[test]
fn another_payment_method_is_the_same_call_but_choosing_it_is_not() {
    let rules = sessions(&json!({}));
    let entries = [
        entry("POST /pay", "by=card&number=1", 402, ""),
        entry("POST /pay", "by=card&number=2", 200, r#"{"status": "paid"}"#),
        entry("POST /pay", "by=invoice", 200, r#"{"status": "open"}"#),
    ];
    assert_eq!(ids(&rules, &entries), ["cooldown-delays-purchase"]);
    assert_eq!(json!(survey(&entries))["calls"][0]["responses"][2]["entry"], 3);

    let mut choice = with(pay(""), "request", "X-HTTP-Method-Override", "PUT");
    assert_eq!(ids(&rules, &[choice.clone(), pay("")]), ["step-stopped"]);
    choice["startedDateTime"] = json!("2026-03-02T08:50:00Z");
    assert_eq!(ids(&rules, &[choice, pay("")]), ["successes-differ"]);
}

#[test]
fn a_recording_by_safari_gets_a_warning() {
    for (creator, is_safari) in [("WebKit Web Inspector", true), ("WebInspector", false)] {
        let mut file = har(&[pay("")]);
        file["log"]["creator"] = json!({"name": creator});
        let mut recording = Recording::from_bytes(file.to_string().into_bytes()).unwrap();
        let rules = json!({"rules": sessions(&json!({}))});
        let rules = Rules::new(&rules, &|_, _, _| Route::default()).unwrap();
        let verdict = Verdict::of(&mut recording, &rules).unwrap().to_string();
        for text in [verdict, Survey::of(&mut recording).unwrap().to_string()] {
            assert_eq!(text.contains("Safari loses redirected forms"), is_safari, "{text}");
        }
    }
}

#[test]
fn a_decline_in_a_step_before_the_guarded_call_only_warns() {
    let good = || entry("PUT /pay", "card=1", 200, "{}");
    let bad = || entry("PUT /pay", "card=2", 422, r#"{"error": "declined"}"#);
    for entries in
        [[bad(), good(), pay(""), good(), pay("")], [good(), pay(""), bad(), good(), pay("")]]
    {
        let verdict = verdict(&sessions(&json!({})), &entries);
        assert!(verdict.passed && verdict.to_string().contains("sees no decline"), "{verdict}");
    }
}

#[test]
fn the_second_purchase_may_have_another_address_but_a_second_step_may_not() {
    let rules = sessions(&json!({"paths": ["/pay", "/pay/{method}"]}));
    for [card, other] in
        [["/pay/card", "/pay/invoice"], ["/pay?method=card", "/pay?method=invoice"]]
    {
        let entries = [(card, 402), (card, 200), (other, 200), (card, 200), (other, 200)]
            .map(|(target, status)| entry(&format!("POST {target}"), "a=1", status, ""));
        assert_eq!(ids(&rules, &entries[..3]), ["cooldown-delays-purchase"]);
        assert_eq!(ids(&rules, &entries)[0], "step-stopped");
    }
}
