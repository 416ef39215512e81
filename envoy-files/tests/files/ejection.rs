//! A payment within the timeout that the user has written is no failure for outlier detection.

use latchkey_envoy_files::IntoRequest;
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, ids, remove};
use crate::into::{envoy, fitted, with_rules};

const TIME: &str =
    "typed_per_filter_config.latchkey_execute.mutations.request_mutations.1.append.header.value";

fn fields(yaml: &str) -> Value {
    serde_saphyr::from_str(&format!("{{{yaml}}}")).unwrap()
}

/// One rule for each `execute`, with the paths `/0`, `/1` and so on.
fn rules(executes: &[&str]) -> String {
    let rules = executes.iter().enumerate().map(|(index, execute)| {
        let name = format!("name: rule{index}, paths: [/{index}], on_conflict: {{reject: {{}}}}");
        fields(&format!("{name}, client: {{jwt_claim: sub}}, execute: {{{execute}}}"))
    });
    json!({ "rules": Vec::from_iter(rules) }).to_string()
}

fn ejecting(action: &str) -> Bootstrap {
    let mut old = envoy();
    *old.at("static_resources.clusters.0.outlier_detection") = json!({});
    *old.route(0, "route") = fields(&format!("cluster: payments, {action}"));
    old
}

#[test]
fn a_host_fails_after_the_longest_timeout_that_the_user_has_written() {
    let per_try = "timeout: 60s, retry_policy: {per_try_timeout: 2s}";
    let cases: [(&str, &[&str], &str); 8] = [
        ("", &["timeout_ms: 60000"], "60000"),
        ("", &["timeout_ms: 30000"], "30000"),
        ("", &["timeout_ms: 5000"], "15000"),
        ("", &["timeout_ms: 60000, listen_ms: 0"], "59000"),
        ("", &["timeout_ms: 40000", "timeout_ms: 50000", ""], "50000"),
        (per_try, &["timeout_ms: 90000"], "90000"),
        // In Envoy's file, these two rules look the same.
        (per_try, &["timeout_ms: 60000"], "60000"),
        (per_try, &[""], "2000"),
    ];
    for (action, executes, expected) in cases {
        let mut new = fitted(&ejecting(action), &with_rules(&rules(executes)));
        assert_eq!(new.route(1, TIME), expected, "{action}: {executes:?}");
        assert_eq!(ids(&new.findings_with_file(Some(&rules(executes)))), [""; 0]);
    }
}

#[test]
fn a_rules_timeout_leaves_the_routes_of_other_rules_alone() {
    let mut old = ejecting("timeout: 2s");
    let catch_all = old.route(0, "").clone();
    *old.route(0, "match.prefix") = json!("/0");
    old.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap().push(catch_all);

    let mut new = fitted(&old, &with_rules(&rules(&["", "timeout_ms: 60000"])));
    assert_eq!(new.route(1, TIME), "2000");
}

#[test]
fn a_file_with_only_the_routes_time_gets_a_note_and_is_mended() {
    let mut current = fitted(&ejecting("timeout: 2s"), &with_rules(&rules(&["timeout_ms: 60000"])));
    let mut earlier = current.clone();
    *earlier.route(1, TIME) = json!("2000");
    remove(&mut earlier.listener(1)["metadata"]["filter_metadata"]["latchkey"], "chosen_timeouts");

    assert_eq!(earlier.ids(), ["file-outdated"]);
    assert!(earlier.findings().all()[0].what.contains("outlier detection"));
    assert_eq!(fitted(&earlier, &IntoRequest::default()).listener(1), current.listener(1));

    *earlier.route(0, "route.timeout") = json!("20s");
    assert_eq!(earlier.ids(), ["inner-route-differs"]);
}

#[test]
fn the_rules_file_shows_that_a_timeout_like_the_routes_was_chosen() {
    let old = ejecting("timeout: 60s, retry_policy: {per_try_timeout: 2s}");
    let earlier = fitted(&old, &with_rules(&rules(&[""])));
    let chosen = rules(&["timeout_ms: 60000"]);

    assert_eq!(ids(&earlier.findings_with_file(Some(&chosen))), ["file-outdated"]);
    assert_eq!(fitted(&earlier, &with_rules(&chosen)).route(1, TIME), "60000");
}
