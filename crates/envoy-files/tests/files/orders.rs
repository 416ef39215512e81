//! Rules with orders, sessions and conditions: their findings, their changes, and the flags that write them.

use latchkey_envoy_files::{IntoError, IntoRequest, OrderFlags, check, human, report};
use serde_json::{Value, json};

use crate::bootstrap::{document, ids};
use crate::changes::{compare, config, fixed};
use crate::into::{envoy, fitted, rules, run, with_rules};

const REOPENED: &str = "orders-reopened";
const UNGUARDED: &str = "orders-unguarded";
const NOT_COVERED: &str = "orders-not-covered";
const ATTACHED: &str = "session-attached";
const OVERLAP: &str = "sessions-overlap";
pub(crate) const LINTS: [&str; 5] = [ATTACHED, REOPENED, UNGUARDED, NOT_COVERED, OVERLAP];

const FORGOTTEN: &str = "keys-forgotten";
const REMOVED: &str = "previous-removed";

/// Without the findings that a rule with `once_per` has anyway, or gets for its longer retention.
fn changes(old: &Value, new: &Value) -> Vec<&'static str> {
    let mut found = ids(&compare(old, new));
    // `renames.rs` tests these notes, which say nothing about orders.
    found.retain(|it| !crate::renames::LINTS.contains(it));
    found.retain(|it| !["bare-word", "orders-need-storage", "keys-keep-old-terms"].contains(it));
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
    ("once_per: 'body:id'", "once_per: 'body:id', charset: gbk", &[REOPENED]),
    ("once_per: [x-a, x-id]", "once_per: [x-id, x-a]", &[REOPENED]),
    ("once_per: x-id, orders: a", "once_per: x-id, orders: b", &[REOPENED]),
    ("once_per: x-id, orders: a", "once_per: x-id", &[REOPENED]),
    ("once_per: x-id, orders: a", "once_per: x-id, orders: b, match: {path_prefix: /pay/cards} | once_per: x-id, orders: a", &[REOPENED]),
    ("once_per: x-id", "once_per: x-id, client: {header: x-b}", &[FORGOTTEN, REOPENED]),
    ("once_per: x-id", "once_per: x-id, namespace: b", &[FORGOTTEN, REOPENED]),
    ("once_per: x-id", "once_per: x-id, key: {scope: endpoint}", &[FORGOTTEN]),
    ("once_per: x-no, previous: [{once_per: x-id}]", "once_per: x-no", &[REMOVED]),
    ("once_per: x-id", "once_per: 'header:X-Id'", &[]),
    ("once_per: 'path:a', match: {}, paths: ['/{a}/pay']", "once_per: 'path:b', match: {path_regex: '/(?P<b>[^/]+)/pay(?:[.][^/.]+)?/?'}", &[]),
    ("once_per: 'path:a', match: {}, paths: ['/{a}/{b}']", "once_per: 'path:a', match: {}, paths: ['/{b}/{a}']", &[REOPENED]),
    ("once_per: 'path:a', match: {}, paths: ['/{a}/{b}']", "once_per: 'path:b', match: {}, paths: ['/{a}/{b}']", &[REOPENED]),
    ("", "outcomes: {succeeded: [201]}", &[]),
    ("one_at_a_time: 'cookie:a'", "one_at_a_time: 'cookie:a', name: b, fingerprint: {host: ignore}", &[]),
    ("one_at_a_time: 'cookie:a'", "one_at_a_time: 'cookie:b'", &[OVERLAP]),
    ("one_at_a_time: 'cookie:a'", "one_at_a_time: 'cookie:a', namespace: b", &[OVERLAP]),
    ("one_at_a_time: 'cookie:a'", "one_at_a_time: 'cookie:a', mode: observe", &[OVERLAP]),
    ("one_at_a_time: 'cookie:a'", "one_at_a_time: 'cookie:a', match: {path_exact: /pay}", &["unguarded-now"]),
    ("one_at_a_time: 'cookie:a'", "once_per: x-id", &[OVERLAP, NOT_COVERED]),
    ("once_per: x-id", "one_at_a_time: 'cookie:a'", &["unguarded-now", UNGUARDED]),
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
    let (paths, client) = ([format!("/v1/{name}")], json!({ "jwt_claim": "sub" }));
    json!({ "name": name, "paths": paths, "client": client, "on_conflict": { "reject": {} } })
}

/// `--once-per body:id`, with these values of `--path`.
fn once_per(paths: &[&str]) -> IntoRequest {
    let rules = json!({ "rules": [{ "paths": paths, "client": { "jwt_claim": "sub" } }] });
    IntoRequest {
        rules: (!paths.is_empty()).then(|| document("flags", &rules.to_string())),
        is_from_flags: true,
        order: OrderFlags { once_per: vec!["body:id".to_owned()], ..OrderFlags::default() },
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
    assert!(advice.contains("the same name in `orders`"), "{advice}");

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

#[rustfmt::skip]
const FINDINGS: &[(&str, &[&str])] = &[
    ("match: {path_exact: '/orders/{id}/pay'}", &["rule-unreached"]),
    ("once_per: path, ttl_s: 86400", &["bare-word"]),
    ("key: {parts: [body, 'body:id'], fallback: [[x-a, 'body:no']]}", &["bare-word"]),
    ("once_per: cookie, ttl_s: 86400", &["order-is-session", "bare-word"]),
    ("once_per: 'body:session_id', ttl_s: 86400", &[]),
    ("one_at_a_time: 'cookie:a', client: {fixed: a}, match: {path_exact: /rpc, hosts: ['*.localhost']}", &[]),
    ("one_at_a_time: 'cookie:a', execute: {mode: attached}", &[ATTACHED]),
    ("one_at_a_time: 'cookie:a' | match: {path_regex: '/p.*'}", &["session-missing-refused"]),
    ("one_at_a_time: 'cookie:a', match: {}, paths: ['/{a}/pay'] | ", &["session-missing-refused"]),
    ("one_at_a_time: 'cookie:a', cooldown_s: 9, outcomes: {declined: [402]}, match: {path_exact: /pay}", &[]),
    ("one_at_a_time: 'cookie:a', cooldown_s: 9, outcomes: {declined: [402]}, match: {}, paths: ['/{language}/pay']", &[]),
    ("one_at_a_time: 'cookie:a', cooldown_s: 9, outcomes: {declined: [402]}", &["cooldown-refuses-honest"]),
    ("one_at_a_time: 'cookie:a', cooldown_s: 9, outcomes: {declined: [402]}, match: {path_regex: '/pay/.*'}", &["cooldown-refuses-honest"]),
    ("one_at_a_time: 'cookie:a', cooldown_s: 9, outcomes: {declined: [402]}, match: {path_regex: '/pay(/[a-z]+)?'}", &["cooldown-refuses-honest"]),
    ("one_at_a_time: 'cookie:a', cooldown_s: 9, outcomes: {declined: [402]}, match: {path_regex: '/pay/[0-9]+'}", &[]),
    ("one_at_a_time: 'body:id'", &["notification-swallowed"]),
    ("one_at_a_time: 'query:id'", &["notification-swallowed"]),
    ("one_at_a_time: 'body:id', on_conflict: {reject: {}}", &[]),
    ("one_at_a_time: 'cookie:a', cooldown_s: 9, outcomes: {declined: [402]}, match: {path_regex: '/(a|b)'}", &["cooldown-refuses-honest"]),
    ("match: {path_prefix: /pay, when: {'body:a': 1}} | ", &[]),
    ("match: {path_prefix: /pay, when: {'body:a': [1, 2]}} | match: {path_prefix: /pay, when: {'body:a': 2}}", &["rule-shadowed"]),
    (" | match: {}, paths: ['/pay/{id}']", &["rule-shadowed"]),
    ("match: {}, paths: ['/{a}/{b}'] | match: {}, paths: ['/pay/{id}']", &["rule-shadowed"]),
    ("match: {}, paths: ['/pay/{id}'] | match: {}, paths: ['/{a}/{b}']", &[]),
];

#[test]
fn findings_know_parts_sessions_and_conditions() {
    for (rules, expected) in FINDINGS {
        let found = check(Some(&document("rules.json", &config(rules).to_string())), None).unwrap();
        assert_eq!(ids(&found), *expected, "{rules}");
    }
}

#[test]
fn a_template_takes_only_the_routes_that_can_have_its_paths() {
    let mut request = once_per(&["/carts/{cart}/pay"]);
    request.order.once_per = vec!["path:cart".to_owned()];
    for (field, path, is_taken) in [
        ("prefix", "/search", false),
        ("prefix", "/carts/7/items", false),
        ("path", "/carts/7", false),
        ("prefix", "/car", true),
        ("prefix", "/Carts/7", true),
        ("prefix", "/carts/7/p", true),
        ("path", "/carts/7/pay/", true),
        ("path", "/carts/7/pay.json", true),
        ("path_separated_prefix", "/carts/7", true),
    ] {
        let mirrors = json!({ "cluster": "payments", "request_mirror_policies": [{ "cluster": "payments" }] });
        let mut old = envoy();
        let routes = old.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap();
        routes.insert(0, json!({ "match": { field: path }, "route": mirrors }));
        assert_eq!(run(&old, &request).is_err(), is_taken, "{field}: {path}");
    }
}

#[test]
fn each_rule_with_a_condition_is_reached_and_guards_a_part_of_its_route() {
    let rule = |name: &str| json!({ "name": name, "paths": ["/"], "match": { "when": { "body:op": name } }, "cooldown_s": 0, "one_at_a_time": "cookie:id" });
    let request = with_rules(&json!({ "rules": [rule("a"), rule("b")] }).to_string());
    let found = run(&envoy(), &request).unwrap().findings;
    let text = report(&found);
    assert_eq!(ids(&found), [""; 0]);
    assert!(
        text.contains("guarded as listed") && text.contains("depending on body:op; b guards"),
        "{text}"
    );
}

#[test]
fn whole_paths_leave_out_their_neighbours() {
    for (paths, field, expected) in [
        (&["/pay"][..], "match", json!({ "path_exact": "/pay" })),
        (&["/{a}/pay"], "paths", json!(["/{a}/pay"])),
        (
            &["/pay.php", "/{a}/pay"],
            "match",
            json!({ "path_regex": r"/pay\.php|/[^/]+/pay(\.[^/.]+)?" }),
        ),
    ] {
        let mut request = once_per(paths);
        request.order.whole_paths = paths.iter().map(ToString::to_string).collect();
        assert_eq!(rules(&mut fitted(&envoy(), &request))["rules"][0][field], expected);
    }
}
