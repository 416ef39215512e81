//! Rules with `once_per`: their findings, their changes, and the flags that write them.

use latchkey_envoy_files::{IntoError, IntoRequest, OrderFlags, check, human, suggest_order};
use serde_json::{Value, json};

use crate::bootstrap::{document, ids};
use crate::changes::{compare, config, fixed};
use crate::into::{envoy, fitted, run, with_rules};

const REOPENED: &str = "orders-reopened";
const UNGUARDED: &str = "orders-unguarded";
const NOT_COVERED: &str = "orders-not-covered";
pub(crate) const LINTS: [&str; 3] = [REOPENED, UNGUARDED, NOT_COVERED];

const FORGOTTEN: &str = "keys-forgotten";
const REMOVED: &str = "previous-removed";

/// Without the findings that a rule with `once_per` has anyway, or gets for its longer retention.
fn changes(old: &Value, new: &Value) -> Vec<&'static str> {
    let mut found = ids(&compare(old, new));
    found.retain(|it| !["orders-need-storage", "keys-keep-old-terms"].contains(it));
    found
}

/// The old rules, the new ones, and the findings.
#[rustfmt::skip]
const CHANGES: &[(&str, &str, &[&str])] = &[
    ("once_per: x-id", "once_per: [x-id], name: other", &[]),
    ("once_per: x-id", "once_per: x-id, orders: a", &[]),
    ("once_per: x-id", "once_per: x-id, orders: a, match: {path_prefix: /pay/cards} | once_per: x-id, orders: a", &[]),
    ("once_per: x-id", "once_per: x-id | match: {path_prefix: /other}", &[]),
    ("once_per: x-id", "once_per: x-no, previous: [{once_per: x-id}]", &[]),
    ("once_per: x-id, orders: a", "once_per: x-id, orders: b, previous: [{orders: a}]", &[]),
    ("once_per: x-id", "once_per: x-id, namespace: b, previous_namespace: a", &[]),
    ("once_per: x-id", "once_per: x-id, client: {header: x-b}, previous: [{client: {header: x-a}, once_per: null}]", &[]),
    ("mode: observe", "mode: observe, once_per: x-id", &[]),
    ("mode: observe, once_per: x-id", "once_per: x-id", &["enforced-now"]),
    ("mode: observe", "once_per: x-id", &["enforced-now", NOT_COVERED]),
    ("", "once_per: x-id", &[NOT_COVERED]),
    ("once_per: x-id", "once_per: x-id, orders: a | once_per: x-id, orders: b, match: {path_prefix: /refund}", &[NOT_COVERED]),
    ("once_per: x-id", "", &[UNGUARDED]),
    ("once_per: x-id", "once_per: x-id, mode: observe", &[FORGOTTEN]),
    ("once_per: x-id", "once_per: x-no", &[REOPENED]),
    ("once_per: [x-a, x-id]", "once_per: [x-id, x-a]", &[REOPENED]),
    ("once_per: x-id, orders: a", "once_per: x-id, orders: b", &[REOPENED]),
    ("once_per: x-id, orders: a", "once_per: x-id", &[REOPENED]),
    ("once_per: x-id, orders: a", "once_per: x-id, orders: b, match: {path_prefix: /pay/cards} | once_per: x-id, orders: a", &[REOPENED]),
    ("once_per: x-id", "once_per: x-id, client: {header: x-b}", &[FORGOTTEN, REOPENED]),
    ("once_per: x-id", "once_per: x-id, namespace: b", &[FORGOTTEN, REOPENED]),
    ("once_per: x-id", "once_per: x-id, key: {scope: endpoint}", &[FORGOTTEN]),
    ("once_per: x-no, previous: [{once_per: x-id}]", "once_per: x-no", &[REMOVED]),
];

#[test]
fn each_change_says_which_orders_it_leaves_uncovered() {
    let found = CHANGES.iter().map(|it| (it, changes(&config(it.0), &config(it.1))));
    assert_eq!(found.filter(|(case, found)| found != case.2).collect::<Vec<_>>(), []);
}

#[test]
fn the_fixes_keep_keys_and_orders_between_any_two_namings() {
    let namings = [
        "",
        "client: {header: x-b}",
        "once_per: x-id",
        "once_per: [x-id, 'body:part']",
        "once_per: x-id, orders: a",
        "once_per: x-no, orders: b",
        "once_per: x-id, namespace: b",
        "once_per: x-id, orders: a, namespace: c, client: {header: x-b}",
    ]
    .map(config);
    for old in &namings {
        for new in &namings {
            let fixed = fixed(old, new.clone());
            let left = changes(old, &fixed);
            assert!(
                left.iter().all(|it| [UNGUARDED, NOT_COVERED].contains(it)),
                "{old} to {fixed}: {left:?}"
            );
        }
    }
}

#[test]
fn a_lost_key_of_a_known_order_is_not_called_a_second_payment() {
    let [old, new] = ["once_per: x-id", "once_per: x-id, key: {body: id}"].map(config);
    let text = human(&compare(&old, &new));
    assert!(text.contains("no order is paid twice"), "{text}");
}

#[test]
fn findings_know_that_an_order_guards_requests_without_a_key() {
    let found = |fields: &str| {
        let rules = config(&format!("once_per: 'body:id', ttl_s: 86400, {fields}"));
        check(Some(&document("rules.json", &rules.to_string())), None).unwrap()
    };
    assert_eq!(ids(&found("profile: stripe")), [""; 0]);
    let retries = found("key: {required: false}, unkeyed_retries: keep");
    assert_eq!(ids(&retries), ["setting-without-effect"]);
    let guests = found("client: {header: x-a, missing: anonymous}, open_to_strangers: false");
    assert_eq!(ids(&guests), ["clients-anonymous", "order-numbers-guessable"]);
    assert!(!human(&guests).contains("bypass"));
}

fn rule(name: &str) -> Value {
    json!({ "name": name, "paths": [format!("/v1/{name}")], "client": { "jwt_claim": "sub" } })
}

/// `--once-per body:id`, with these values of `--path`.
fn once_per(paths: &[&str]) -> IntoRequest {
    let rules = json!({ "rules": [{ "paths": paths, "client": { "jwt_claim": "sub" } }] });
    IntoRequest {
        rules: (!paths.is_empty()).then(|| document("flags", &rules.to_string())),
        is_from_flags: true,
        order: OrderFlags { once_per: vec!["body:id".to_owned()], label: None },
        ..IntoRequest::default()
    }
}

#[test]
fn flags_never_decide_whether_two_rules_share_their_orders() {
    let rules = json!({ "rules": [rule("payments"), rule("refunds")] });
    let old = fitted(&envoy(), &with_rules(&rules.to_string()));
    let error = |envoy, paths| match run(envoy, &once_per(paths)) {
        Err(IntoError::Input(error)) => error.to_string(),
        other => panic!("{other:?}"),
    };
    assert!(error(&old, &[]).contains("several rules"));
    let with_orders = fitted(&old, &once_per(&["/v1/payments"]));
    let advice = error(&with_orders, &["/v1/refunds"]);
    assert!(advice.contains(r#"both rules `"orders": "payments"`"#), "{advice}");

    let both = run(&envoy(), &once_per(&["/v1/payments", "/v1/refunds"])).unwrap();
    assert!(both.reasons.iter().any(|it| it.contains("share their orders")), "{:?}", both.reasons);
}

#[test]
fn a_flag_does_not_override_a_setting_that_would_break_the_promise() {
    let mut open = rule("payments");
    open["open_to_strangers"] = json!(true);
    let old = fitted(&envoy(), &with_rules(&json!({ "rules": [open] }).to_string()));
    let Err(IntoError::Input(error)) = run(&old, &once_per(&[])) else { panic!("accepted") };
    assert!(error.to_string().contains("open_to_strangers"), "{error}");
}

#[test]
fn only_rules_that_could_name_an_order_get_a_suggestion() {
    let suggested =
        |rules| suggest_order(&document("rules.json", &config(rules).to_string()), false);
    assert_eq!(suggested("label: id | once_per: x-id | source: stripe-events"), None);
    let suggestion = suggested("label: id | ").unwrap();
    assert!(suggestion.contains("the rule `r1`,") && suggestion.contains(r#""once_per""#));
}
