//! Routes that only another spelling of a guarded path can take, such as `/help/../payments`.

use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, remove};
use crate::into::{RULES, envoy, fitted, with_rules};

/// Puts this route before the others of the clients' listener.
fn add_route(file: &mut Bootstrap, route: Value) {
    let routes = file.manager(0, "route_config.virtual_hosts.0.routes");
    routes.as_array_mut().unwrap().insert(0, route);
}

/// Adds a route to the service's cluster, for a path that no rule names.
fn add_help_route(file: &mut Bootstrap, matcher: &str) {
    let cluster = file.route(0, "route.cluster").clone();
    add_route(file, json!({ "match": { matcher: "/help" }, "route": { "cluster": cluster } }));
}

#[test]
fn a_direct_call_may_not_skip_changes_of_request_headers_on_a_route_with_a_prefix() {
    let user = json!([{ "header": { "key": "x-user", "value": "guest" } }]);
    for (matcher, field, changes, expected) in [
        ("prefix", "request_headers_to_remove", json!(["x-user"]), &["direct-skips-route"][..]),
        ("prefix", "request_headers_to_add", user.clone(), &["direct-skips-route"]),
        ("prefix", "response_headers_to_add", user.clone(), &[]),
        ("path", "request_headers_to_add", user, &[]),
    ] {
        let mut file = Bootstrap::plain();
        add_help_route(&mut file, matcher);
        *file.route(0, field) = changes;
        assert_eq!(file.ids(), expected, "{matcher}, {field}");

        file.rule(|rule| rule["execute"] = json!({ "mode": "attached" }));
        assert!(!file.ids().contains(&"direct-skips-route"), "{matcher}, {field}");
    }
}

#[test]
fn an_internal_listener_is_needed_if_a_direct_call_would_skip_such_a_change() {
    let mut file = Bootstrap::new();
    remove(file.route(1, "route"), "prefix_rewrite");
    add_help_route(&mut file, "prefix");
    assert_eq!(file.ids(), ["listener-not-needed"]);

    *file.route(0, "request_headers_to_remove") = json!(["x-user"]);
    assert_eq!(file.ids(), [""; 0]);
}

#[test]
fn a_direct_call_may_not_look_internal_to_the_cluster_of_a_route_with_a_prefix() {
    for (matcher, expected) in [("prefix", &["clients-look-internal"][..]), ("path", &[])] {
        let mut file = Bootstrap::plain();
        let clusters = file.at("static_resources.clusters");
        clusters.as_array_mut().unwrap().push(json!({ "name": "help" }));
        add_help_route(&mut file, matcher);
        *file.route(0, "route.cluster") = json!("help");
        assert_eq!(file.ids(), expected, "{matcher}");
    }
}

#[test]
fn the_advice_for_a_route_that_turns_retries_on_again_names_the_header() {
    let mut old = envoy();
    let action = json!({ "cluster": "payments", "timeout": "30s" });
    add_route(&mut old, json!({ "match": { "prefix": "/v1/payments" }, "route": action }));

    let with_headers = |headers: &[(&str, &str)]| {
        let added =
            headers.iter().map(|(key, value)| json!({ "header": { "key": key, "value": value } }));
        let added: Value = added.collect();
        let mut file = fitted(&old, &with_rules(RULES));
        for listener in 0..2 {
            let path = "route_config.virtual_hosts.0.routes.1.request_headers_to_add";
            *file.manager(listener, path) = added.clone();
        }
        file
    };

    let retry_on = ("x-envoy-retry-on", "5xx");
    let retrying = with_headers(&[retry_on, ("x-envoy-max-retries", "3")]);
    assert_eq!(retrying.ids(), ["route-retries"]);
    let advice = retrying.findings().all()[0].instead.clone();
    assert!(advice.contains("No route may change that header"), "{advice}");

    assert_eq!(with_headers(&[retry_on]).ids(), [""; 0]);
}
