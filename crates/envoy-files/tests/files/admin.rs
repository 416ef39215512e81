//! An admin endpoint that allows only some paths.

use serde_json::{Value, json};

use crate::bootstrap::Bootstrap;

fn with_allowed(paths: Value) -> Bootstrap {
    let mut envoy = Bootstrap::plain();
    *envoy.at("admin.allow_paths") = paths;
    envoy
}

#[test]
fn the_finding_names_the_entries_that_the_drain_lacks() {
    let mut envoy = with_allowed(json!([
        { "prefix": "/config_dump" },
        { "exact": "/healthcheck/fail" },
        { "exact": "/stats" },
    ]));
    let findings = envoy.findings();
    let [finding] = findings.all() else { panic!("{:#?}", findings.all()) };
    assert!(finding.what.ends_with(" /drain_listeners, /stats, /quitquitquit, /server_info"));

    let entries = format!("[{}]", finding.instead.split('`').nth(1).unwrap());
    let entries: Vec<Value> = serde_saphyr::from_str(&entries).unwrap();
    envoy.at("admin.allow_paths").as_array_mut().unwrap().extend(entries);
    assert_eq!(envoy.ids(), [""; 0]);
}

#[test]
fn each_kind_of_matcher_can_allow_the_drain() {
    for (paths, allows) in [
        (json!([]), true),
        (json!([{ "prefix": "/" }]), true),
        (json!([{ "contains": "/" }]), true),
        (json!([{ "safe_regex": { "regex": "/[cdhqs].*" } }]), true),
        (json!([{ "safe_regex": { "regex": "/[a-z_/]+" } }]), false),
        (json!([{ "safe_regex": { "regex": "/[cdhs].*" } }, { "suffix": "quit" }]), true),
        (json!([{ "safe_regex": { "regex": "/[cdhs].*" } }, { "prefix": "/Q" }]), false),
        (
            json!([{ "safe_regex": { "regex": "/[cdhs].*" } }, { "prefix": "/Q", "ignore_case": true }]),
            true,
        ),
    ] {
        assert_eq!(with_allowed(paths.clone()).ids().is_empty(), allows, "{paths}");
    }
}
