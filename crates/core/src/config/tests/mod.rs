//! Valid configurations, and the errors for invalid ones.

mod conditions;
mod errors;
mod orders;
mod parts;
mod profiles;
mod properties;
mod rules;
mod shape;
mod short;

use std::time::Duration;

use serde_json::{Value, json};

use super::*;
use crate::fingerprint::Recipe;
use crate::http::classify::Statuses;
use crate::key::KeySyntax;

fn example() -> Value {
    json!({
        "namespace": "prod",
        "secrets": [{"id": "2026-12", "env": "LATCHKEY_SECRET"}],
        "state": {"cluster": "latchkey"},
        "rules": [{
            "name": "payments",
            "match": {"methods": ["POST"], "path_prefix": "/payments"},
            "client": {"header": "X-Client-Id"},
            "execute": {"mode": "detached", "cluster": "latchkey_execute"},
            "on_ambiguous": "hold"
        }]
    })
}

fn read(value: &Value) -> Result<Config, String> {
    Config::from_json(value.to_string().as_bytes()).map_err(|error| error.to_string())
}

/// Parses a configuration whose only rule has these `fields`, and returns that rule.
fn rule_with(mut fields: Value) -> Result<Rule, String> {
    profile::merge(&mut fields, json!({ "name": "a", "client": { "header": "x-client" } }));
    read(&json!({ "rules": [fields] })).map(|mut config| config.rules.remove(0))
}

fn only_error(text: &str) -> ConfigError {
    let errors = Config::from_json(text.as_bytes()).unwrap_err();
    assert_eq!(errors.iter().count(), 1, "{errors}");
    errors.iter().next().unwrap().clone()
}

/// Parses the example configuration with the field at the JSON `pointer` set to `value`.
fn changed(pointer: &str, value: Value) -> Result<Config, String> {
    let mut config = example();
    let (parent, field) = pointer.rsplit_once('/').unwrap();
    let parent = config.pointer_mut(parent).unwrap();
    parent.as_object_mut().unwrap().insert(field.to_owned(), value);
    read(&config)
}

/// Whether a rule guards this request.
fn guards(config: &Config, method: &str, host: &str, path: &str) -> bool {
    let target = Target::new(vec![method.as_bytes()], host.as_bytes(), path.as_bytes());
    config.rule_for(&target).is_some()
}

/// The example configuration from the documentation.
fn documented() -> Value {
    serde_json::from_str(include_str!("../../../../../docs/examples/filter.json")).unwrap()
}

#[test]
fn the_example_of_observe_mode_is_valid() {
    let example = include_str!("../../../../../docs/examples/observe.json");
    let config = Config::from_json(example.as_bytes()).unwrap();
    assert!(config.rules.iter().all(|rule| rule.mode == RuleMode::Observe));
}

#[test]
fn a_minimal_configuration_gets_defaults() {
    let config = read(&example()).unwrap();
    let rule = &config.rules[0];
    assert_eq!(
        rule.client,
        ClientRule {
            is_credential: false,
            name: ClientName::Header("x-client-id".to_owned()),
            missing: MissingClient::Reject,
            realm: None,
            other_realms: Vec::new(),
        }
    );
    assert_eq!(
        (rule.terms.lease, rule.terms.ttl),
        (Duration::from_secs(15), Duration::from_hours(24))
    );
    assert_eq!((rule.key.length_max, rule.key.required), (255, true));
    assert_eq!(rule.key.headers, ["idempotency-key"]);
    assert_eq!((rule.key.syntax, rule.key.upstream), (KeySyntax::Lenient, UpstreamKey::Derived));
    assert_eq!(rule.fingerprints, [Recipe { has_default_formats: true, ..Recipe::default() }]);
    let to = ExecuteTo::Cluster("latchkey_execute".to_owned());
    assert_eq!(rule.execute, Execute::Detached { to, timeout_ms: 30_000, listen_ms: 300_000 });
    assert_eq!(rule.on_conflict, OnConflict { wait_ms: 35_000, retry_after_s: 1 });
    assert_eq!((rule.mismatch_status, rule.on_state_failure), (422, OnStateFailure::Reject));
    assert_eq!(rule.statuses, Statuses::default());
    assert_eq!((rule.store.set_cookie, rule.store.no_store), (false, NoStore::Ignore));
    assert_eq!(config.state.timeout_ms, 500);
    let Limits { executions_max, bytes_max, waiters_max, client_percent, listening_max } =
        config.limits;
    assert_eq!(listening_max, 512);
    assert_eq!((executions_max, bytes_max, waiters_max), (4096, 134_217_728, 1024));
    assert_eq!(client_percent, 50);
}

#[test]
fn a_json_schema_reference_in_the_configuration_is_accepted_and_ignored() {
    assert_eq!(changed("/$schema", json!("filter.schema.json")), read(&example()));
}

#[test]
fn a_rule_matches_requests_by_method_and_path_prefix() {
    let config = read(&example()).unwrap();
    assert!(guards(&config, "POST", "", "/payments/1?x"));
    assert!(!guards(&config, "GET", "", "/payments"));
    assert!(!guards(&config, "POST", "", "/payment"));
}

#[test]
fn held_ttl_must_outlast_the_time_for_asking_the_service_about_an_unknown_outcome() {
    let asking = |held_ttl_s: u32| {
        let mut config = example();
        config["rules"][0]["on_ambiguous"] = json!("ask");
        config["rules"][0]["execute"]["listen_ms"] = json!(60_000);
        config["rules"][0]["ttl_s"] = json!(600);
        config["rules"][0]["held_ttl_s"] = json!(held_ttl_s);
        read(&config)
    };
    assert!(asking(3_660).is_ok());
    let error = asking(3_659).unwrap_err();
    assert!(error.starts_with("rules[0].held_ttl_s: 3659 s is too short"), "{error}");
    assert!(changed("/rules/0/on_ambiguous", json!("ask")).is_ok(), "the defaults are long enough");
}

#[test]
fn duplicate_rule_names_are_rejected() {
    let mut config = example();
    let rule = config["rules"][0].clone();
    config["rules"].as_array_mut().unwrap().push(rule);
    assert_eq!(read(&config).unwrap_err(), "rules[1].name: `payments` is a duplicate");
}

#[test]
fn trailing_text_after_the_configuration_is_an_error() {
    assert!(Config::from_json(format!("{} x", example()).as_bytes()).is_err());
}

#[test]
fn invalid_json_gives_a_configuration_error_that_names_no_field() {
    for text in ["", "rules:", "{", "{rules", "[]"] {
        let error = only_error(text);
        assert_eq!(error.path, ".", "{text}: {error}");
    }
}
