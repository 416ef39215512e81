//! Rules that only observe.

use latchkey_envoy_files::{Severity, human};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, ids};

/// Its route rewrites paths, which a direct execution would skip.
fn observing() -> Bootstrap {
    let mut it = Bootstrap::plain();
    it.rule(|rule| rule["mode"] = json!("observe"));
    *it.route(0, "route.prefix_rewrite") = json!("/v2/");
    it
}

#[test]
fn what_would_break_after_the_switch_is_no_error_yet() {
    let found = observing().findings();
    assert_eq!(ids(&found), ["direct-skips-route"]);
    assert_eq!((found.exit_code(false), found.exit_code(true)), (0, 1));
    let text = human(&found);
    assert!(text.starts_with("warning[direct-skips-route]"), "{text}");
    assert!(text.contains("when: after you switch to enforce. It is an error then"), "{text}");
    let output: Value = serde_json::from_str(&latchkey_envoy_files::json(&found)).unwrap();
    assert_eq!(output["findings"][0]["severity"], "warning");
    assert_eq!(output["findings"][0]["severity_when_enforced"], "error");
    assert_eq!((&output["errors"], &output["warnings"]), (&json!(0), &json!(1)));
}

#[test]
fn later_warnings_do_not_fail_a_strict_check() {
    let mut it = Bootstrap::plain();
    it.rule(|rule| rule["mode"] = json!("observe"));
    it.listener(0)["per_connection_buffer_limit_bytes"] = json!(1024);
    assert_eq!(it.ids(), ["buffer-too-small"]);
    assert_eq!(it.findings().exit_code(true), 0);
}

#[test]
fn an_enforcing_rule_on_the_same_route_keeps_the_error() {
    let mut it = observing();
    it.configure(|config| {
        let mut refunds = config["rules"][0].clone();
        (refunds["name"], refunds["mode"]) = (json!("refunds"), json!("enforce"));
        refunds["match"]["path_prefix"] = json!("/refunds");
        config["rules"].as_array_mut().unwrap().push(refunds);
    });
    let found = it.findings();
    let [finding] = found.all() else { panic!("{}", human(&found)) };
    assert_eq!(finding.severity(), Severity::Error);
    assert!(finding.what.contains("`refunds`"), "{}", finding.what);
}

#[test]
fn what_stops_the_observation_is_an_error_now() {
    let mut it = observing();
    *it.plugin("vm_config.environment_variables.host_env_keys") = json!([]);
    it.rule(|rule| rule["client"] = json!({ "jwt_claim": "sub" }));
    assert_eq!(it.findings().count(Severity::Error), 2);
}

#[test]
fn retries_of_unsent_requests_run_nothing_twice() {
    let mut it = Bootstrap::plain();
    it.rule(|rule| rule["mode"] = json!("observe"));
    *it.route(0, "route.retry_policy.retry_on") = json!("connect-failure,refused-stream");
    assert_eq!(it.ids(), [""; 0]);
}
