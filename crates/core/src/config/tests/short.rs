//! The shortest rule, which has only paths and a client.

use serde_json::{Value, json};

use super::*;

fn short(paths: &[&str]) -> Value {
    json!({ "rules": [{ "paths": paths, "client": { "jwt_claim": "sub" } }] })
}

#[test]
fn a_minimal_rule_equals_the_rule_with_its_defaults_written_out() {
    let long = json!({
        "namespace": "default",
        "secrets": [{ "id": "1", "env": "LATCHKEY_SECRET" }],
        "state": { "cluster": "latchkey", "token_env": "LATCHKEY_TOKEN", "token_optional": true },
        "rules": [{
            "name": "default",
            "match": { "path_prefix": "/payments" },
            "client": { "jwt_claim": "sub" },
            "execute": { "direct": true },
            "on_ambiguous": "hold",
        }],
    });
    let mut config = read(&short(&["/payments"])).unwrap();
    assert!(std::mem::take(&mut config.rules[0].has_default_execute));
    assert_eq!(config, read(&long).unwrap());
}

#[test]
fn a_rule_guards_each_of_its_paths_and_match_narrows_them() {
    let mut config = short(&["/v1/payments", "/v1/Refunds"]);
    config["rules"][0]["match"] = json!({ "hosts": ["api.example"] });
    let config = read(&config).unwrap();
    for path in ["/v1/payments", "/v1/payments/7?a", "/v1/refunds"] {
        assert!(guards(&config, "POST", "api.example", path), "{path}");
        assert!(!guards(&config, "POST", "other.example", path), "{path}");
    }
    assert!(!guards(&config, "POST", "api.example", "/v1/orders"));
}

#[test]
fn adding_or_reordering_a_rules_paths_changes_none_of_its_other_settings() {
    let before = read(&short(&["/a"])).unwrap();
    let mut after = read(&short(&["/b", "/a"])).unwrap();
    after.rules[0].matches.paths.remove(0);
    assert_eq!(before, after);
}

#[test]
fn only_one_rule_can_have_the_default_name() {
    let mut config = short(&["/a"]);
    config["rules"] = json!([config["rules"][0], config["rules"][0]]);
    let error = only_error(&config.to_string());
    assert_eq!(error.path, "rules[1].name");
    assert!(error.reason.ends_with("Give this rule its own name"), "{error}");
}

#[test]
fn rule_paths_that_would_match_no_request_are_configuration_errors() {
    let patterns = [
        "/pay/*",
        "/orders/{id/pay",
        "/{}",
        "/{a}/{a}",
        "/{a}{b}",
        "/{a-b}",
        "/{a}}",
        "/orders/:id",
        "/orders/<id>",
        "/(a|b)",
        "/a$",
    ];
    for path in patterns.into_iter().chain(["pay", "/a,/b", "/a ", "/a?b", "/café"]) {
        assert_eq!(only_error(&short(&["/fine", path]).to_string()).path, "rules[0].paths[1]");
    }
    let mut both = short(&["/a"]);
    both["rules"][0]["match"] = json!({ "path_exact": "/b" });
    for config in [short(&[]), both, json!({ "rules": [{ "client": { "fixed": "a" } }] })] {
        assert_eq!(only_error(&config.to_string()).path, "rules[0].paths");
    }
    read(&short(&["/v1/payments:capture", "/odata/$batch", "/odata/Orders("])).unwrap();
}

#[test]
fn a_webhook_source_is_the_default_name_of_its_rule_and_its_client() {
    for source in Source::ALL {
        let config =
            read(&json!({ "rules": [{ "paths": ["/hooks"], "source": source }] })).unwrap();
        let rule = &config.rules[0];
        assert_eq!(json!(rule.name), json!(source));
        assert_eq!(rule.client.name, ClientName::Fixed(rule.name.clone()));
    }
}

#[test]
fn a_rules_previous_client_name_defaults_to_its_previous_webhook_source() {
    let earlier_client = |mut rule: Value| {
        rule["paths"] = json!(["/hooks"]);
        read(&json!({ "rules": [rule] })).unwrap().rules[0].previous[0].client.name.clone()
    };
    let sns = ClientName::Fixed("sns".to_owned());
    assert_eq!(
        earlier_client(json!({ "source": "slack", "previous": [{ "source": "sns" }] })),
        sns
    );
    let named =
        json!({ "source": "sns", "client": { "fixed": "a" }, "previous": [{ "client": null }] });
    assert_eq!(earlier_client(named), sns);
}

#[test]
fn a_configuration_that_sets_the_server_cluster_sends_no_bearer_token_by_default() {
    let token_env = |state| changed("/state", state).unwrap().state.token_env;
    assert_eq!(token_env(json!({ "cluster": "latchkey" })), None);
    assert_eq!(token_env(json!({ "timeout_ms": 900 })).as_deref(), Some("LATCHKEY_TOKEN"));
}
