//! What the commands write into a rule about retries: `unkeyed_retries`, and how long a retry waits.

use latchkey_core::config::Config;
use latchkey_envoy_files::{IntoRequest, OrderFlags};
use serde_json::{Value, json};

use crate::bootstrap::Bootstrap;
use crate::into::{envoy, fitted, rules, run, with_rules};

const CLUSTER_OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";

fn request(mut rule: Value) -> IntoRequest {
    rule["paths"] = json!(["/v1/payments"]);
    rule["client"] = json!({ "jwt_claim": "sub" });
    with_rules(&json!({ "rules": [rule] }).to_string())
}

fn with_safe_retries() -> Bootstrap {
    let mut file = envoy();
    *file.route(0, "route.retry_policy.retry_on") = json!("connect-failure, refused-stream");
    file
}

/// What `--into` writes, whether it names the choice, and whether `check` reports the result.
fn unkeyed(file: &Bootstrap, rule: Value) -> (Value, bool, bool) {
    let result = run(file, &request(rule)).unwrap();
    let mut new = Bootstrap(serde_json::from_str(&result.text).unwrap());
    (
        rules(&mut new)["rules"][0]["unkeyed_retries"].take(),
        result.reasons.iter().any(|reason| reason.contains("unkeyed_retries")),
        new.ids().contains(&"unkeyed-retries"),
    )
}

#[test]
fn safe_retries_are_left_to_the_user_and_stay_if_envoys_file_keeps_them() {
    let optional = json!({ "required": false });
    for (rule, written, is_named) in [
        (json!({ "key": optional }), Value::Null, true),
        (json!({ "key": optional, "unkeyed_retries": "keep" }), json!("keep"), false),
        (json!({ "key": optional, "unkeyed_retries": "strip" }), json!("strip"), false),
        (json!({}), Value::Null, false),
    ] {
        assert_eq!(unkeyed(&with_safe_retries(), rule), (written, is_named, false));
    }

    let keeps = request(json!({ "key": optional, "unkeyed_retries": "keep" }));
    let kept =
        Bootstrap(serde_json::from_str(&run(&with_safe_retries(), &keeps).unwrap().text).unwrap());
    assert_eq!(unkeyed(&kept, json!({ "key": optional })), (json!("keep"), false, false));
    assert_eq!(unkeyed(&envoy(), json!({ "key": optional })), (Value::Null, false, false));
}

#[test]
fn unsafe_retries_are_left_to_the_user_and_reported_if_the_rule_keeps_them() {
    let changes: [fn(&mut Bootstrap); 5] = [
        |file| *file.route(0, "route.retry_policy.retry_on") = json!("connect-failure,reset"),
        |file| *file.route(0, "route.hedge_policy.hedge_on_per_try_timeout") = json!(true),
        |file| {
            *file.route(0, "route") = json!({ "cluster": "payments" });
            *file.manager(0, "route_config.virtual_hosts.0.retry_policy.retry_on") = json!("5xx");
        },
        |file| {
            let header = json!({ "key": "X-Envoy-Retry-On", "value": "5xx" });
            *file.route(0, "request_headers_to_add") = json!([{ "header": header }]);
        },
        |file| {
            file.at("static_resources.clusters.0")["typed_extension_protocol_options"]
                [CLUSTER_OPTIONS] = json!({
                "@type": format!("type.googleapis.com/{CLUSTER_OPTIONS}"),
                "explicit_http_config": { "http_protocol_options": {} },
                "retry_policy": { "retry_on": "5xx" },
            });
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut file = with_safe_retries();
        change(&mut file);
        let mut rule = json!({ "key": { "required": false } });
        assert_eq!(unkeyed(&file, rule.clone()), (Value::Null, true, false), "{number}");
        rule["unkeyed_retries"] = json!("keep");
        assert_eq!(unkeyed(&file, rule), (json!("keep"), false, true), "{number}");
    }
}

#[test]
fn a_cluster_that_the_file_does_not_name_may_have_unsafe_retries() {
    let mut file = envoy();
    *file.route(0, "route") =
        json!({ "cluster_header": "x-cluster", "retry_policy": { "retry_on": "connect-failure" } });
    assert_eq!(unkeyed(&file, json!({ "key": { "required": false } })), (Value::Null, true, false));
}

fn wait_ms(file: &mut Bootstrap) -> Option<u64> {
    let config = Config::from_json(rules(file).to_string().as_bytes()).unwrap();
    Some(config.rules[0].on_conflict.wait_ms.into()).filter(|ms| *ms > 0)
}

#[test]
fn a_wait_without_a_time_follows_the_timeout_up_to_five_minutes() {
    for (route_timeout, expected_ms) in [("15s", 35_000), ("120s", 125_000), ("400s", 300_000)] {
        let mut file = envoy();
        *file.route(0, "route.timeout") = json!(route_timeout);
        let request = request(json!({ "on_conflict": { "wait": {} } }));
        assert_eq!(wait_ms(&mut fitted(&file, &request)), Some(expected_ms));
    }
}

#[test]
fn raising_the_timeout_raises_a_wait_that_covered_it() {
    let order = OrderFlags { timeout_ms: Some(60_000), ..OrderFlags::default() };
    let raise = IntoRequest { order, ..IntoRequest::default() };
    for (on_conflict, expected_ms) in [
        (json!({ "wait": {} }), Some(65_000)),
        (json!({ "wait": { "timeout_ms": 30_000 } }), Some(65_000)),
        (json!({ "wait": { "timeout_ms": 2_000 } }), Some(2_000)),
        (json!({ "wait": { "timeout_ms": 90_000 } }), Some(90_000)),
        (json!({ "reject": {} }), None),
    ] {
        let mut file = fitted(&envoy(), &request(json!({ "on_conflict": on_conflict })));
        assert_eq!(wait_ms(&mut fitted(&file, &raise)), expected_ms, "by the flag: {on_conflict}");
        *file.route(0, "route.timeout") = json!("60s");
        assert_eq!(
            wait_ms(&mut fitted(&file, &IntoRequest::default())),
            expected_ms,
            "by the route: {on_conflict}"
        );
    }
}

#[test]
fn a_route_that_undoes_the_filters_headers_is_an_error_in_attached_mode() {
    let add = |name, value| json!({ "header": { "key": name, "value": value }, "append_action": "OVERWRITE_IF_EXISTS_OR_ADD" });
    let policy = json!({ "retry_on": "5xx", "retriable_request_headers": [{ "name": "x-retry" }] });
    let hedging = json!({ "cluster": "payments", "retry_policy": policy, "hedge_policy": { "hedge_on_per_try_timeout": true } });
    let plain = json!({ "cluster": "payments" });
    let limit = add("x-envoy-max-retries", "3");
    for (action, field, headers, finding) in [
        (&hedging, "request_headers_to_add", json!([limit]), "route-retries"),
        (&hedging, "request_headers_to_remove", json!(["x-envoy-max-retries"]), "route-retries"),
        (
            &plain,
            "request_headers_to_add",
            json!([limit, add("x-envoy-retry-on", "5xx")]),
            "route-retries",
        ),
        (
            &hedging,
            "request_headers_to_add",
            json!([add("x-envoy-upstream-rq-per-try-timeout-ms", "9")]),
            "route-hedges",
        ),
    ] {
        let mut file = envoy();
        *file.route(0, "route.timeout") = json!("30s");
        file = fitted(&file, &request(json!({ "execute": { "mode": "attached" } })));
        *file.route(0, "route") = action.clone();
        assert!(!file.ids().contains(&finding));
        *file.route(0, field) = headers;
        assert!(file.ids().contains(&finding), "{}", file.route(0, field));
    }
}

#[test]
fn a_listener_that_was_set_up_by_hand_needs_the_time_for_the_default_wait() {
    let mut file = Bootstrap::new();
    *file.manager(0, "stream_idle_timeout") = json!("33s");
    assert!(file.ids().contains(&"outer-timeout-too-short"));
}
