//! What the commands make of a recorded dump after one more change to its Envoy.

use latchkey_envoy_files::{Document, Output, Stage};
use serde_json::{Value, json};

use crate::bootstrap::document;
use crate::dumps::assert_refused;
use crate::recorded::{errors, print, read};

struct Dump(Value);

impl Dump {
    /// A recording after its drain time.
    fn of(form: &str, name: &str) -> Self {
        let text = read(form, &format!("{name}.json")).replace("draining_state", "drained_state");
        Self(serde_json::from_str(&text).unwrap())
    }

    /// The value of the first field with this name.
    fn field(&mut self, name: &str) -> &mut Value {
        find(&mut self.0, name).unwrap()
    }

    fn listener(&mut self, name: &str) -> &mut Value {
        let all = self.field("dynamic_listeners").as_array_mut().unwrap();
        all.iter_mut().find(|it| it["name"] == name).unwrap()
    }

    fn document(&self) -> Document {
        document("dump.json", &self.0.to_string())
    }

    fn errors(&self) -> Vec<&'static str> {
        let mut ids: Vec<_> = errors(&self.document()).iter().map(|it| it.lint.id()).collect();
        ids.dedup();
        ids
    }

    fn second_stage(&self, form: &str, fields: &Value) -> Output {
        print(form, self.document(), Some(Stage::Switch), fields)
    }
}

fn find<'v>(value: &'v mut Value, name: &str) -> Option<&'v mut Value> {
    match value {
        Value::Array(items) => items.iter_mut().find_map(|item| find(item, name)),
        Value::Object(fields) => fields
            .iter_mut()
            .find_map(|(key, field)| if key == name { Some(field) } else { find(field, name) }),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

fn replaced(value: &Value, old: &str, new: &str) -> Value {
    assert!(value.to_string().contains(old), "{old}");
    serde_json::from_str(&value.to_string().replace(old, new)).unwrap()
}

/// Sets fields of the rule in a listener of Envoy Gateway.
fn change_rule(listener: &mut Value, fields: &Value) {
    let text = &mut find(listener, "configuration").unwrap()["value"];
    let mut config: Value = serde_json::from_str(text.as_str().unwrap()).unwrap();
    let rule = config["rules"][0].as_object_mut().unwrap();
    rule.extend(fields.as_object().unwrap().clone());
    rule.retain(|_, value| !value.is_null());
    *text = config.to_string().into();
}

#[test]
fn a_token_in_the_fingerprint_tells_callers_apart_only_if_envoy_forwards_it() {
    for (name, client) in
        [("prepared", json!({ "fixed": "shop" })), ("two-issuers", json!({ "jwt_claim": "sub" }))]
    {
        let rule = json!({ "client": client, "fingerprint": { "headers": ["authorization"] } });
        let dump = Dump::of("istio-gateway", name);
        assert_refused(&dump.second_stage("istio-gateway", &rule), "clients-collide");
        let forwarding = Dump(replaced(&dump.0, r#""issuer":"#, r#""forward":true,"issuer":"#));
        let printed = forwarding.second_stage("istio-gateway", &rule);
        assert_eq!(printed.code, 0, "{printed:?}");
    }
}

#[test]
fn a_draining_listener_counts_as_unguarded_if_its_rules_guard_less() {
    for (old_rule, expected) in [
        (json!({ "mode": "observe" }), &["draining-unguarded"][..]),
        (json!({ "paths": ["/payments/cards"] }), &["draining-unguarded"]),
        (json!({ "paths": ["/payments", "/refunds"] }), &[]),
        (json!({ "ttl_s": 90_000 }), &[]),
    ] {
        assert_eq!(errors_while_draining(&[&old_rule], &[&json!({})]), expected, "{old_rule}");
    }
}

/// The errors while a listener with the `old` rules drains. Each rule is a change of the recorded rule.
fn errors_while_draining(old: &[&Value], new: &[&Value]) -> Vec<String> {
    let mut dump = Dump::of("envoy-gateway", "installed");
    let listener = dump.listener("default/eg/http");
    listener["draining_state"] = listener["active_state"].clone();
    for (state, changes) in [("draining_state", old), ("active_state", new)] {
        let text = &mut find(&mut listener[state], "configuration").unwrap()["value"];
        let mut config: Value = serde_json::from_str(text.as_str().unwrap()).unwrap();
        let changed = |change: &&Value| {
            let mut rule = config["rules"][0].as_object().unwrap().clone();
            rule.extend(change.as_object().unwrap().clone());
            rule
        };
        config["rules"] = changes.iter().map(changed).collect();
        *text = config.to_string().into();
    }
    dump.errors().iter().map(ToString::to_string).collect()
}

#[test]
fn a_draining_listener_counts_as_unguarded_if_it_finds_no_order_or_another() {
    let by_order = json!({ "once_per": "body:order" });
    for old in [json!({}), json!({ "once_per": "body:cart" })] {
        assert_eq!(errors_while_draining(&[&old], &[&by_order]), ["draining-unguarded"], "{old}");
    }
    assert!(errors_while_draining(&[&by_order], &[&by_order]).is_empty());
}

#[test]
fn a_draining_listeners_rule_does_not_count_behind_an_observing_rule_that_was_removed() {
    let observing = json!({ "name": "cards", "paths": ["/payments/cards"], "mode": "observe" });
    let same = json!({ "name": "payments" });
    let wider = json!({ "name": "payments", "paths": ["/"] });
    for rule in [&same, &wider] {
        let old = [&observing, rule];
        assert_eq!(errors_while_draining(&old, &[&same]), ["draining-unguarded"], "{rule}");
        assert!(errors_while_draining(&old, &[&observing, &same]).is_empty(), "{rule}");
    }
}

#[test]
fn check_fails_after_envoy_has_rejected_an_update_of_a_guarded_listener() {
    let mut dump = Dump::of("envoy-gateway", "installed");
    let listener = dump.listener("default/eg/http");
    listener["error_state"] =
        json!({ "failed_configuration": listener["active_state"]["listener"] });
    assert_eq!(dump.errors(), ["filter-not-loaded"]);
}

#[test]
fn a_rules_regex_needs_the_filter_only_on_routes_that_it_can_match() {
    for (regex, expected) in
        [("/(payments|search)/[0-9]+", &["route-without-filter"][..]), ("/payments/[0-9]+", &[])]
    {
        let mut dump = Dump::of("envoy-gateway", "installed");
        let rule = json!({ "paths": null, "match": { "path_regex": regex } });
        change_rule(&mut dump.listener("default/eg/http")["active_state"], &rule);
        assert_eq!(dump.errors(), expected, "{regex}");
    }
}

#[test]
fn check_fails_if_the_borrowed_routes_treat_another_listeners_payments_differently() {
    let changes: [fn(&mut Value); 3] = [
        |host| host["routes"][0]["route"]["cluster"] = json!("BlackHoleCluster"),
        |host| host["domains"].as_array_mut().unwrap().truncate(1),
        |host| {
            let route = json!({ "match": { "prefix": "/payments/refunds" }, "direct_response": { "status": 403 } });
            host["routes"].as_array_mut().unwrap().insert(0, route);
        },
    ];
    for change in changes {
        let mut dump = Dump::of("istio-gateway", "installed");
        let mut second =
            replaced(&replaced(dump.listener("0.0.0.0_80"), "http.80", "http.81"), "0_80", "0_81");
        second["active_state"]["listener"]["address"]["socket_address"]["port_value"] = json!(81);
        dump.field("dynamic_listeners").as_array_mut().unwrap().push(second);
        let configs = dump.field("dynamic_route_configs").as_array_mut().unwrap();
        configs[0]["route_config"]["virtual_hosts"][0]["domains"] =
            json!(["payments.example", "eu.example"]);
        configs.push(replaced(&configs[0], "http.80", "http.81"));
        assert_eq!(dump.errors(), [""; 0]);
        change(&mut dump.field("dynamic_route_configs")[0]["route_config"]["virtual_hosts"][0]);
        assert_eq!(dump.errors(), ["inner-route-differs"]);
    }
}

#[test]
fn a_sidecars_internal_listener_must_lead_to_the_guarded_port() {
    let [mut installed, mut prepared] =
        ["installed", "prepared"].map(|name| Dump::of("istio-sidecar", name));
    for dump in [&mut installed, &mut prepared] {
        let listener = dump.listener("latchkey_execute");
        *listener = replaced(listener, "8080", "9090");
    }
    assert!(installed.errors().contains(&"inner-route-differs"));
    assert_refused(&installed.second_stage("istio-sidecar", &Value::Null), "another port");
    assert_refused(&prepared.second_stage("istio-sidecar", &Value::Null), "Finish stage 1");
}

#[test]
fn only_policies_that_may_let_a_gateway_pay_speak_against_certificates() {
    let namespace = |name| json!({ "authenticated": { "principal_name": { "safe_regex": { "regex": format!(".*/ns/{name}/.*") } } } });
    for (path, principal, expected) in [
        ("/healthz", json!({ "any": true }), None),
        ("/payments/7", json!({ "any": true }), Some("[clients-collide]")),
        ("/payments", namespace("istio-ingress"), Some("[clients-collide]")),
        ("/payments", namespace("shop"), Some("[client-may-be-gateway]")),
    ] {
        let paths =
            json!({ "or_rules": { "rules": [{ "url_path": { "path": { "exact": path } } }] } });
        let policy = json!({ "permissions": [{ "and_rules": { "rules": [paths] } }], "principals": [principal] });
        let recorded = Dump::of("istio-sidecar", "only-services").0;
        let dump = Dump(replaced(
            &recorded,
            r#""policies":{""#,
            &format!(r#""policies":{{"added":{policy},""#),
        ));
        let printed = dump.second_stage("istio-sidecar", &json!({ "client": { "uri_san": true } }));
        let found = ["[clients-collide]", "[client-may-be-gateway]"]
            .into_iter()
            .find(|id| printed.stderr.contains(id));
        assert_eq!(found, expected, "{path}: {printed:?}");
    }
}
