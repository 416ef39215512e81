//! Tests the notation for request parts, such as `path:id` and `cookie:sid`, and the values that it extracts.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;

use super::{Part, Rule, Target, rule_with};
use crate::request::find_key::Request;

fn order(rule: &Rule, headers: &[(&str, &str)]) -> Option<String> {
    let request = Request::new(rule, headers, b"");
    request.order(rule.once_per.as_ref()?).ok().map(|order| order.label())
}

fn matches(rule: &Rule, path: &str) -> bool {
    rule.matches.matches(&Target::new(vec![b"POST"], b"", path.as_bytes()))
}

#[test]
fn a_path_template_with_a_parameter_matches_only_whole_paths() {
    let rule = rule_with(
        json!({ "paths": ["/v1.0/{Id}/pay/", "/o/{Id}:capture", "/pay/{Id}"], "once_per": "path:Id" }),
    )
    .unwrap();
    for (path, id) in [
        ("/v1.0/A+b/pay.json", "A+b"),
        ("/pay/7.1.json/", "7.1"),
        ("/v1.0/a%2Fb/pay/", "a/b"),
        ("/o/%2537%3Acapture", "%37"),
    ] {
        assert!(matches(&rule, path), "{path}");
        assert_eq!(order(&rule, &[(":path", path)]).as_deref(), Some(id));
    }
    for path in
        ["/v1.0/7/pay/confirm", "/v1.0/7/payout", "/v1x0/7/pay", "/v1.0/7/8/pay", "/v1.0//pay"]
    {
        assert!(!matches(&rule, path), "{path}");
    }
    let error =
        rule_with(json!({ "paths": ["/a/{id}", "/b"], "once_per": "path:id" })).unwrap_err();
    assert!(error.starts_with("rules[0].once_per: reads `path:id`"), "{error}");
}

#[test]
fn a_session_cookie_may_have_any_length_but_no_placeholder_value_such_as_undefined() {
    let rule = rule_with(json!({ "one_at_a_time": "cookie:sid" })).unwrap();
    let session =
        |line: &str| Request::new(&rule, &[("cookie", line)], b"").key(&rule.key).unwrap();
    for line in [
        "",
        "sid=",
        "sid=\"\"",
        "sid=undefined",
        "sid=deleted",
        "SID=a",
        "xsid=a",
        "sid2=a",
        "a=sid=b",
    ] {
        assert_eq!(session(line), None, "{line}");
    }
    assert!(session(&format!("sid={}", "é".repeat(2000))).is_some());
    assert_eq!(session("sid=s:a"), session("sid=s%3Aa"));
    assert_ne!(session("sid=a"), session("sid=b"));
    assert_eq!(session("sid=a; sid=b").unwrap(), session("sid=b; n=2; sid=a").unwrap());
}

#[test]
fn a_one_at_a_time_rule_waits_out_the_upstream_timeout_and_rejects_key_settings() {
    let rule =
        rule_with(json!({ "one_at_a_time": "cookie:a", "execute": { "timeout_ms": 60_000 } }))
            .unwrap();
    assert_eq!((rule.on_conflict.wait_ms, rule.retry.budget.rule), (62_000, None));
    let by_cart = rule_with(json!({ "one_at_a_time": "body:cart" })).unwrap();
    assert_eq!(
        by_cart.fingerprints[0].headers,
        ["authorization", "cookie"],
        "a cart's id must not yield a login"
    );
    for (field, value) in [
        ("once_per", json!("body:id")),
        ("key", json!({ "required": true })),
        ("on_ambiguous", json!("ask")),
        ("one_at_a_time", json!("sid")),
        ("one_at_a_time", json!("header:cookie")),
    ] {
        let error = rule_with(json!({ "one_at_a_time": "cookie:a", field: value })).unwrap_err();
        assert!(error.starts_with(&format!("rules[0].{field}: ")), "{error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(1000) })]

    #[test]
    fn the_notation_for_a_request_part_round_trips_through_text(text in "(header|cookie|query|path|body):[a-z0-9_.-]{1,9}") {
        prop_assert_eq!(text.parse::<Part>().unwrap().to_string(), text);
    }

    #[test]
    fn each_equivalent_spelling_of_a_path_yields_the_same_order_id(
        path in r"(/|//|/\./|/x/\.\./|/x/%2e%2E/)(carts|CARTS|c%61rts)(;v=1)?(/|//|\\|%2F|/8/\.\./)(A|%41)(7|%37)(;v=1)?(/|//|%2f)(pay|Pay|p%61y)/?(\?id=8)?",
    ) {
        for paths in [json!({ "paths": ["/carts/{id}/pay"] }), json!({ "match": { "path_regex": "/carts/(?P<id>.+)/pay" } })] {
            let mut fields = paths;
            fields["once_per"] = json!("path:id");
            let rule = rule_with(fields).unwrap();
            prop_assert!(matches(&rule, &path));
            prop_assert_eq!(order(&rule, &[(":path", &path)]), Some("A7".to_owned()));
        }
    }

    #[test]
    fn other_cookies_do_not_change_the_order_id_read_from_a_cookie(value in "[0-9A-F%=.]{1,9}", before in "([a-z]{1,3}=[ -:<-~]{0,5}; ?){0,3}", other in "[a-z]{1,3}=é?") {
        let rule = rule_with(json!({ "once_per": "cookie:cart" })).unwrap();
        let line = format!("{before}cart=x{value}");
        let alone = order(&rule, &[("cookie", &format!("cart=x{value}"))]).unwrap();
        prop_assert!(value.contains('%') || alone[1..] == value);
        prop_assert_eq!(order(&rule, &[("cookie", &other), ("cookie", &line)]), Some(alone));
    }
}
