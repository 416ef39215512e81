//! Defaults for known clients and senders.

use serde_json::{Value, json};

use super::*;
use crate::fingerprint::BodyMode;
use crate::http::problem::{ErrorFormat, Kind};

fn rule(fields: &Value) -> Result<Rule, String> {
    let mut config = example();
    let rule = config["rules"][0].as_object_mut().unwrap();
    rule.extend(fields.as_object().unwrap().clone());
    read(&config).map(|mut config| config.rules.remove(0))
}

#[test]
fn every_rule_profile_and_webhook_source_has_valid_defaults() {
    for profile in ["stripe", "acp", "ucp", "events"] {
        rule(&json!({ "profile": profile })).unwrap();
    }
    for source in Source::ALL {
        let rule = rule(&json!({ "source": source })).unwrap();
        assert_eq!(rule.key.upstream, UpstreamKey::Client, "signed headers pass unchanged");
        assert_eq!(rule.fingerprints[0].body, BodyMode::Ignore);
        assert!(rule.terms.held_ttl >= rule.terms.ttl);
    }
    assert!(rule(&json!({ "profile": "other" })).unwrap_err().starts_with("rules[0].profile: "));
}

#[test]
fn a_rules_own_fields_override_its_profile() {
    let acp = rule(
        &json!({"profile": "acp", "key": {"scope": "client"}, "on_mismatch": {"status": 409}}),
    );
    let acp = acp.unwrap();
    assert_eq!((acp.key.scope, acp.key.syntax), (KeyScope::Client, KeySyntax::Opaque));
    assert_eq!((acp.mismatch_status, acp.responses.errors), (409, ErrorFormat::Acp));
    assert_eq!(acp.retry.budget.rule, None);
}

#[test]
fn errors_in_a_rule_with_a_profile_name_the_field() {
    let error = rule(&json!({"profile": "acp", "key": {"length_max": "long"}})).unwrap_err();
    assert!(error.starts_with("rules[0].key.length_max: "), "{error}");
}

#[test]
fn a_rules_own_key_and_on_conflict_override_the_defaults_of_its_webhook_source() {
    let key = |source, key| rule(&json!({ "source": source, "key": key })).unwrap().key;
    let own = key("pubsub-push", json!({ "header": "x-id" }));
    assert_eq!((own.headers, own.forms), (vec!["x-id".to_owned()], vec![]));
    assert_eq!(
        key("standard-webhooks", json!({ "also": ["x-id"] })).headers,
        ["webhook-id", "x-id"]
    );
    assert_eq!(
        key("cloud-events", json!({ "parts": ["x-id"] })).forms,
        [[Part::Header("x-id".into())]]
    );
    assert_eq!(key("cloud-events", json!({ "also": [] })), key("cloud-events", json!({})));
    let wait_ms = |fields| rule(&fields).unwrap().on_conflict.wait_ms;
    assert_eq!(wait_ms(json!({ "source": "sns" })), 30_000);
    assert_eq!(wait_ms(json!({ "source": "sns", "on_conflict": { "reject": {} } })), 0);
}

#[test]
fn a_rule_with_its_own_key_location_requires_a_key_even_if_its_profile_does_not() {
    for (field, name) in [("profile", "stripe"), ("source", "cloud-events"), ("source", "slack")] {
        let requires = |key| rule(&json!({ field: name, "key": key })).unwrap().key.required;
        assert!(!requires(json!({})), "{name}");
        assert!(requires(json!({ "header": "x-id" })) && requires(json!({ "also": ["x-id"] })));
        assert!(requires(json!({ "body": "id" })) && requires(json!({ "parts": ["x-id"] })));
        assert!(!requires(json!({ "header": "x-id", "required": false })), "{name}");
    }
}

#[test]
fn errors_in_the_key_parts_setting_name_the_invalid_field() {
    for (key, field) in [
        (json!({ "parts": ["a"], "header": "b" }), "parts: does not work"),
        (json!({ "fallback": [["a"]] }), "parts: has 0 entries"),
        (json!({ "parts": ["a", "body"] }), "parts: ends with `body`"),
        (json!({ "parts": ["body.id"] }), "parts[0]: write `body:id`"),
        (json!({ "parts": ["event.id"] }), "parts[0]: write `body:event.id`"),
        (json!({ "parts": ["body:$.id"] }), "parts[0]: write names"),
        (json!({ "parts": ["body:/event/id"] }), "parts[0]: write names"),
        (json!({ "parts": ["body:events[0].id"] }), "parts[0]: write names"),
        (json!({ "parts": ["a", "form:id"] }), "parts[1]: is not a part"),
        (json!({ "query": "id", "header": "b" }), "query: does not work"),
        (json!({ "parts": ["a"], "fallback": [["b", "a"]] }), "fallback[0]: has no effect"),
    ] {
        let error = rule(&json!({ "key": key })).unwrap_err();
        assert!(error.starts_with(&format!("rules[0].key.{field}")), "{error}");
    }
}

#[test]
fn a_webhook_rejection_is_permanent_if_no_retry_can_pass_or_the_sender_never_retries() {
    let kinds = [Kind::PayloadTooLarge, Kind::StateUnavailable, Kind::RequestInProgress];
    let of =
        |source| kinds.map(|it| rule(&json!({ "source": source })).unwrap().refuses_for_good(it));
    assert_eq!(of("sns"), [true, false, false]);
    assert_eq!(of("github-events"), [true, true, false]);
}

#[test]
fn a_rules_outcomes_setting_overrides_the_defaults_of_its_profile_or_webhook_source() {
    let stripe = rule(&json!({"profile": "stripe", "outcomes": {"retryable": [500]}})).unwrap();
    assert_eq!((stripe.statuses.finals, stripe.statuses.retryable), (vec![], vec![500]));
    let events = rule(&json!({"source": "sns", "outcomes": {"final": [410]}})).unwrap().statuses;
    assert_eq!(events.finals, [410]);
    assert!(events.retryable.contains(&409) && !events.retryable.contains(&410));
}

#[test]
fn fingerprint_body_ignore_needs_the_key_scope_url() {
    let error = rule(&json!({"fingerprint": {"body": "ignore"}})).unwrap_err();
    assert!(error.starts_with("rules[0].fingerprint.body: "), "{error}");
}

#[test]
fn no_profile_or_webhook_source_lists_a_timeout_status_as_final_or_retryable() {
    let profiles = ["stripe", "acp", "ucp"].map(|it| json!({ "profile": it }));
    for fields in profiles.into_iter().chain([json!({ "source": "sns" })]) {
        let Statuses { finals, retryable, .. } = rule(&fields).unwrap().statuses;
        for status in [408, 444, 460, 499, 504, 524] {
            assert!(
                !finals.contains(&status) && !retryable.contains(&status),
                "{fields}: {status}"
            );
        }
    }
}

#[test]
fn the_stripe_profile_does_not_change_the_keys_of_events() {
    let key = |fields| rule(&fields).unwrap().key;
    assert_eq!(key(json!({"profile": "stripe", "source": "sns"})), key(json!({"source": "sns"})));
}

#[test]
fn fingerprint_settings_without_an_effect_are_errors() {
    let error = rule(&json!({"source": "sns", "fingerprint": {"host": "ignore"}})).unwrap_err();
    assert!(error.starts_with("rules[0].fingerprint.host: "), "{error}");
    let error = rule(&json!({"fingerprint": {"body_exclude": ["id"]}})).unwrap_err();
    assert!(error.starts_with("rules[0].fingerprint.body_exclude: "), "{error}");
}
