//! Tests how a rule's JSON is converted to the types that the filter works with.

use std::time::Duration;

use serde_json::{Value, json};

use super::*;
use crate::fingerprint::BodyMode;

/// Reads the only rule, with `field` set to `value`.
fn rule(field: &str, value: Value) -> Rule {
    changed(&format!("/rules/0/{field}"), value).unwrap().rules.remove(0)
}

#[test]
fn rules_guard_the_non_idempotent_http_methods_by_default() {
    assert_eq!(rule("match", json!({"path_exact": "/x"})).matches.methods, ["POST", "PATCH"]);
}

#[test]
fn a_rule_without_a_path_is_found_by_its_name_alone() {
    for matches in [json!({}), json!({"methods": ["PUT"]})] {
        let config = changed("/rules/0/match", matches).unwrap();
        assert_eq!(config.rules[0].matches.paths, []);
        for method in ["POST", "PUT"] {
            assert!(!guards(&config, method, "api.example", "/payments"));
        }
        assert_eq!(config.rule_named(b"payments").map(|(at, _)| at), Some(0));
        assert!(config.rule_named(b"Payments").is_none());
    }
    let mut config = example();
    config["rules"][0].as_object_mut().unwrap().remove("match");
    assert_eq!(read(&config).unwrap().rules[0].matches.paths, []);
}

#[test]
fn a_rule_applies_only_if_host_path_and_method_all_match() {
    let matches = json!({"methods": ["PUT"], "hosts": ["*.Example"], "path_regex": "/p/[0-9]+"});
    let config = changed("/rules/0/match", matches).unwrap();
    let guarded = |method, host, path| guards(&config, method, host, path);
    assert!(guarded("PUT", "api.example:443", "/p/1?x"));
    assert!(!guarded("POST", "api.example", "/p/1"));
    assert!(!guarded("PUT", "example", "/p/1"));
    assert!(!guarded("PUT", "api.example", "/p/x"));
}

#[test]
fn key_header_names_are_lowercased_and_the_preferred_header_comes_first() {
    let key = json!({"header": "Request-Id", "also": ["X-Key"], "upstream": "client"});
    let key = rule("key", key).key;
    assert_eq!(key.headers, ["request-id", "x-key"]);
    assert_eq!(key.upstream, UpstreamKey::Client);
}

#[test]
fn a_client_can_be_identified_by_jwt_claim_uri_san_or_a_fixed_name() {
    let named = |client: Value| rule("client", client).client;
    let claim = |payload: &str| {
        let claim = "sub".to_owned();
        ClientName::JwtClaim { payload: payload.to_owned(), claim }
    };
    assert_eq!(named(json!({"jwt_claim": "sub"})).name, claim("jwt_payload"));
    assert_eq!(named(json!({"jwt_claim": "sub", "jwt_payload": "p"})).name, claim("p"));
    assert_eq!(named(json!({"uri_san": true})).name, ClientName::UriSan);
    assert_eq!(named(json!({"fixed": "a"})).name, ClientName::Fixed("a".to_owned()));
    for (written, missing) in [
        ("reject", MissingClient::Reject),
        ("anonymous", MissingClient::Anonymous),
        ("bypass", MissingClient::Bypass),
    ] {
        assert_eq!(named(json!({"uri_san": true, "missing": written})).missing, missing);
    }
}

#[test]
fn the_current_fingerprint_recipe_comes_before_the_previous_ones() {
    let fingerprint = json!({
        "body": "json",
        "headers": ["X-Version"],
        "previous": [{"query_exclude": ["Sig"]}, {}]
    });
    let plain = Recipe { has_default_formats: true, ..Recipe::default() };
    let headers = vec!["x-version".to_owned()];
    let present = Recipe { body: BodyMode::Json, headers, ..plain.clone() };
    let before = Recipe { query_exclude: vec!["Sig".to_owned()], ..plain.clone() };
    assert_eq!(rule("fingerprint", fingerprint).fingerprints, [present, before, plain]);
}

#[test]
fn at_most_eight_combinations_of_fingerprint_settings_and_secrets_are_allowed() {
    let mut config = example();
    config["secrets"] = json!([{"id": "1", "env": "A"}, {"id": "2", "env": "B"}]);
    config["rules"][0]["fingerprint"] = json!({"previous": [{}, {}, {}]});
    assert_eq!(read(&config).unwrap().rules[0].fingerprints.len(), 4);
    config["rules"][0]["fingerprint"] = json!({"previous": [{}, {}, {}, {}]});
    assert_eq!(
        read(&config).unwrap_err(),
        "rules[0].fingerprint.previous: 10 fingerprints, 5 for each secret. At most 8 are \
         allowed. Remove those that no unexpired key uses"
    );
}

#[test]
fn the_upstream_call_is_detached_from_the_client_unless_the_mode_is_attached() {
    let execute = |value| rule("execute", value).execute;
    let to = ExecuteTo::Direct;
    assert_eq!(
        execute(json!({"direct": true})),
        Execute::Detached { to, timeout_ms: 30_000, listen_ms: 300_000 }
    );
    assert_eq!(execute(json!({"mode": "attached"})), Execute::Attached);
}

/// How long a rule with these `fields` waits for a late response after the upstream timeout, in ms.
fn listen_ms(on_ambiguous: &str, fields: &Value) -> u32 {
    let mut config = example();
    config["rules"][0]["on_ambiguous"] = json!(on_ambiguous);
    for (name, value) in fields.as_object().unwrap() {
        config["rules"][0][name] = value.clone();
    }
    match read(&config).unwrap().rules.remove(0).execute {
        Execute::Detached { listen_ms, .. } => listen_ms,
        Execute::Attached => 0,
    }
}

#[test]
fn a_rule_that_reexecutes_waits_for_late_answers_only_if_configured() {
    for fields in [json!({}), json!({"profile": "acp"}), json!({"execute": {"direct": true}})] {
        assert_eq!(listen_ms("reexecute", &fields), 0, "{fields}");
        assert_eq!(listen_ms("hold", &fields), 300_000, "{fields}");
        assert_eq!(listen_ms("ask", &fields), 300_000, "{fields}");
    }
    assert_eq!(listen_ms("reexecute", &json!({"execute": {"listen_ms": 5_000}})), 5_000);
}

#[test]
fn a_webhook_rule_waits_for_the_upstreams_response_after_a_timeout_by_default() {
    let own_sender = json!({"profile": "events", "key": {"header": "x-event-id"}});
    for mut fields in [json!({"source": "sns"}), own_sender] {
        assert_eq!(listen_ms("reexecute", &fields), 300_000, "{fields}");
        fields["execute"] = json!({"listen_ms": 0});
        assert_eq!(listen_ms("reexecute", &fields), 0, "{fields}");
    }
}

#[test]
fn on_conflict_configures_whether_a_concurrent_duplicate_is_rejected_or_waits() {
    let on_conflict = |value| {
        let OnConflict { wait_ms, retry_after_s } = rule("on_conflict", value).on_conflict;
        (wait_ms, retry_after_s)
    };
    assert_eq!(on_conflict(json!({"reject": {}})), (0, 1));
    assert_eq!(on_conflict(json!({"reject": {"retry_after_s": 7}})), (0, 7));
    assert_eq!(on_conflict(json!({"wait": {}})), (35_000, 1));
    assert_eq!(on_conflict(json!({"wait": {"timeout_ms": 5, "retry_after_s": 7}})), (5, 7));
}

#[test]
fn the_status_for_a_reused_key_can_be_422_409_or_400() {
    for status in [422, 409, 400] {
        assert_eq!(rule("on_mismatch", json!({"status": status})).mismatch_status, status);
    }
}

#[test]
fn the_outcomes_setting_can_list_http_statuses_as_final_retryable_or_ambiguous() {
    let outcomes = json!({"final": [200, 503], "retryable": [300, 409], "ambiguous": [599]});
    let Statuses { finals, retryable, ambiguous, .. } = rule("outcomes", outcomes).statuses;
    assert_eq!((finals, retryable, ambiguous), (vec![200, 503], vec![300, 409], vec![599]));
}

#[test]
fn requests_may_pass_during_a_server_outage_only_if_keys_are_optional() {
    let mut config = example();
    config["rules"][0]["on_state_failure"] = json!("pass");
    assert!(read(&config).is_err());
    config["rules"][0]["key"] = json!({"required": false});
    assert!(read(&config).unwrap().rules[0].passes_without_state());
}

#[test]
fn a_fixed_client_has_no_default_budget_unless_it_sends_events() {
    for (fields, has_budget) in [
        (json!({}), false),
        (json!({"profile": "stripe", "retry": {"attempts_max": 3}}), false),
        (json!({"retry": {"client_budget": {}}}), true),
        (json!({"profile": "events"}), true),
        (json!({"source": "stripe-events"}), true),
    ] {
        let mut written = fields.clone();
        written["paths"] = json!(["/"]);
        written["client"] = json!({"fixed": "api"});
        let rule = read(&json!({"rules": [written]})).unwrap().rules.remove(0);
        assert_eq!(rule.retry.budget.client.is_some(), has_budget, "{fields}");
    }
}

#[test]
fn retry_budgets_apply_by_default_and_a_rule_can_change_or_disable_them() {
    let retry = |value| rule("retry", value).retry;
    let limits = |ratio_permille, min_per_s, window_s| {
        Some(crate::budget::Limits { ratio_permille, min_per_s, window_s })
    };
    let least = retry(json!({}));
    assert_eq!((least.budget.rule, least.budget.client), (limits(100, 10, 10), limits(100, 1, 10)));
    let off = retry(json!({"budget": null, "client_budget": {"ratio": 0.125, "window_s": 60}}));
    assert_eq!((off.budget.rule, off.budget.client), (None, limits(125, 1, 60)));
    // A floating-point rounding error does not count as a fourth decimal.
    for permille in 0..=1000_u32 {
        let ratio = f64::from(permille) / 1000.0;
        let read = retry(json!({"budget": {"ratio": ratio}})).budget.rule;
        assert_eq!(read, limits(permille, 10, 10));
    }
}

#[test]
fn a_lease_below_five_seconds_is_an_error() {
    assert_eq!(rule("lease_ms", json!(5_000)).terms.lease, Duration::from_secs(5));
    assert!(changed("/rules/0/lease_ms", json!(4_999)).is_err());
}

#[test]
fn a_rules_client_and_profile_settings_decide_whether_requests_may_be_unauthenticated() {
    let strangers = |fields: Value, client: &str| {
        let mut config = example();
        config["rules"][0] = json!({
            "name": "rule", "match": {"path_exact": "/x"},
            "execute": {"direct": true}, "on_ambiguous": "reexecute",
        });
        for (name, value) in fields.as_object().unwrap() {
            config["rules"][0][name] = value.clone();
        }
        let config = read(&config).unwrap();
        config.rules[0].terms_for(client).strangers.map(|it| (it.is_certain, it.are_events))
    };
    let (fixed, header) = (json!({"fixed": "a"}), json!({"header": "x-account"}));
    let anonymous = json!({"header": "x-account", "missing": "anonymous"});
    assert_eq!(strangers(json!({"client": fixed, "source": "sns"}), "a"), Some((true, true)));
    assert_eq!(strangers(json!({"client": header, "source": "sns"}), "a"), Some((false, true)));
    assert_eq!(strangers(json!({"client": fixed}), "a"), Some((false, false)));
    assert_eq!(strangers(json!({"client": anonymous}), ""), Some((false, false)));
    assert_eq!(strangers(json!({"client": anonymous}), "a"), None);
    assert_eq!(strangers(json!({"client": header}), "a"), None);
    let open = json!({"client": header, "open_to_strangers": true});
    assert_eq!(strangers(open, "a"), Some((true, false)));
    let closed = json!({"client": fixed, "source": "sns", "open_to_strangers": false});
    assert_eq!(strangers(closed, "a"), None);
}

#[test]
fn observe_mode_cannot_predict_the_outcome_after_a_timeout_hang_up_or_envoy_retry() {
    use crate::http::classify::UpstreamResponse;
    use crate::observe::{cannot_tell, is_resent};
    use crate::record::journal::CannotTell::{EnvoyRetried, HungUp, Timeout};

    let detached = rule("execute", json!({ "cluster": "pay", "timeout_ms": 2_000 }));
    for (status, details, attempts, duration_us, expected, was_resent) in [
        (Some(201), "via_upstream", "1", 2_000_000, None, false),
        (Some(201), "via_upstream", "1", 2_000_001, Some(Timeout), false),
        (Some(504), "via_upstream", "1", 1, None, false),
        (Some(504), "response_timeout", "1", 1, Some(Timeout), false),
        (None, "downstream_remote_disconnect", "1", 1, Some(HungUp), false),
        (Some(201), "via_upstream", "2", 1, Some(EnvoyRetried), true),
        (Some(503), "no_healthy_upstream", "2", 1, Some(EnvoyRetried), false),
    ] {
        let response = UpstreamResponse {
            status,
            details: Some(details.as_bytes()),
            attempts: Some(attempts.as_bytes()),
            ..UpstreamResponse::default()
        };
        assert_eq!(
            (
                cannot_tell(&response, Duration::from_micros(duration_us), &detached),
                is_resent(&response)
            ),
            (expected, was_resent),
            "{status:?} {details}"
        );
    }
}

#[test]
fn a_loss_stops_requests_by_default_unless_the_rule_accepts_repeats() {
    for (field, value, stops) in [
        ("on_ambiguous", "hold", true),
        ("on_ambiguous", "ask", true),
        ("on_ambiguous", "reexecute", false),
        ("on_store_loss", "continue", false),
    ] {
        assert_eq!(rule(field, json!(value)).heeds_loss, stops, "{field}: {value}");
    }
}
