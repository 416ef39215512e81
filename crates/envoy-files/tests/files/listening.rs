//! Calls that listen for a late answer must leave room for new payments.

use latchkey_envoy_files::{Finding, IntoRequest, Lint, Severity};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, http_options, ids};
use crate::into::{RULES, envoy, fitted, run, with_rules};

const BREAKERS: &str = "static_resources.clusters.0.circuit_breakers";

/// Gives the service's cluster these limits.
fn limited(mut bootstrap: Bootstrap, threshold: &Value) -> Bootstrap {
    *bootstrap.at(BREAKERS) = json!({ "thresholds": [threshold] });
    bootstrap
}

fn finding(bootstrap: &Bootstrap) -> Option<Finding> {
    bootstrap.findings().all().iter().find(|it| it.lint == Lint::ListeningFillsCluster).cloned()
}

fn listening_max(bootstrap: &mut Bootstrap) -> Option<u64> {
    let text = bootstrap.plugin("configuration.value").as_str().unwrap();
    serde_json::from_str::<Value>(text).unwrap()["limits"]["listening_max"].as_u64()
}

#[test]
fn low_limits_get_a_warning_with_the_values_that_end_it() {
    for bootstrap in [Bootstrap::plain(), Bootstrap::new()] {
        let mut low = limited(bootstrap, &json!({ "max_connections": 4, "max_requests": 100 }));
        let warning = finding(&low).unwrap();
        assert_eq!(warning.severity(), Severity::Warning);
        assert_eq!(
            warning.instead,
            "`\"limits\": { \"listening_max\": 2 }` in the filter's configuration, or \
             `max_connections: 1024` and `max_requests: 1024`"
        );
        let raised = json!({ "max_connections": 1024, "max_requests": 1024 });
        assert_eq!(finding(&limited(low.clone(), &raised)), None);
        low.configure(|config| config["limits"] = json!({ "listening_max": 2 }));
        assert_eq!(finding(&low), None);
    }
}

#[test]
fn a_rule_that_reexecutes_needs_room_only_if_it_asks_for_listening() {
    let mut low = limited(Bootstrap::plain(), &json!({ "max_connections": 4 }));
    low.rule(|rule| rule["on_ambiguous"] = json!("reexecute"));
    assert_eq!(finding(&low), None);
    low.rule(|rule| rule["execute"]["listen_ms"] = json!(1_000));
    assert!(finding(&low).is_some());
}

#[test]
fn listening_calls_do_not_fill_the_queue_for_connections() {
    assert_eq!(finding(&limited(Bootstrap::plain(), &json!({ "max_pending_requests": 1 }))), None);
}

#[test]
fn calls_over_http2_share_connections() {
    let mut low = limited(Bootstrap::plain(), &json!({ "max_connections": 4 }));
    http_options(&mut low, 0)["explicit_http_config"] = json!({ "http2_protocol_options": {} });
    assert_eq!(finding(&low), None);
    assert!(finding(&limited(low.clone(), &json!({ "max_requests": 4 }))).is_some());

    http_options(&mut low, 0)["explicit_http_config"]["http2_protocol_options"] =
        json!({ "max_concurrent_streams": 100 });
    let instead = finding(&low).unwrap().instead;
    assert!(instead.contains(": 200 }") && instead.contains("max_connections: 11`"), "{instead}");
}

#[test]
fn only_the_route_of_an_internal_listener_gives_a_call_its_priority() {
    let high = json!({ "priority": "HIGH", "max_connections": 4 });
    let mut direct = limited(Bootstrap::plain(), &high);
    *direct.route(0, "route.priority") = json!("HIGH");
    assert_eq!(finding(&direct), None);

    let mut internal = limited(Bootstrap::new(), &high);
    assert_eq!(finding(&internal), None);
    *internal.route(1, "route.priority") = json!("HIGH");
    assert!(finding(&internal).unwrap().instead.ends_with("for the priority HIGH"));
}

#[test]
fn the_limit_of_one_host_counts_too() {
    let mut low = Bootstrap::plain();
    low.at(BREAKERS)["per_host_thresholds"] = json!([{ "max_connections": 4 }]);
    assert!(finding(&low).unwrap().instead.ends_with("in `per_host_thresholds`"));
}

#[test]
fn into_chooses_a_limit_for_listening_that_fits_the_cluster() {
    assert_eq!(listening_max(&mut fitted(&envoy(), &with_rules(RULES))), None);

    let mut low = limited(envoy(), &json!({ "max_connections": 100 }));
    assert_eq!(listening_max(&mut fitted(&low, &with_rules(RULES))), Some(50));
    let observing = IntoRequest { observe: true, ..with_rules(RULES) };
    assert!(run(&low, &observing).unwrap().rules.text.contains("listening_max"));

    *low.route(0, "route.prefix_rewrite") = json!("/a/");
    assert_eq!(listening_max(&mut fitted(&low, &with_rules(RULES))), Some(50));
}

#[test]
fn into_keeps_the_users_limit_for_listening_and_warns() {
    let low = limited(envoy(), &json!({ "max_connections": 100 }));
    let mut rules: Value = serde_json::from_str(RULES).unwrap();
    rules["limits"] = json!({ "listening_max": 512 });
    let new = run(&low, &with_rules(&rules.to_string())).unwrap();
    assert!(ids(&new.findings).contains(&"listening-fills-cluster"));
    assert_eq!(listening_max(&mut Bootstrap(serde_json::from_str(&new.text).unwrap())), Some(512));
}
