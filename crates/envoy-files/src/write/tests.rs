//! Tests what `latchkey envoy-config` generates, and that the files in `deploy/` match the templates.

use std::net::SocketAddr;

use latchkey_core::config::Config;
use serde_json::{Value, json};

use super::tls::StateTls;
use super::*;
use crate::yaml::Yaml;
use crate::{Findings, human};

const BOOTSTRAP: &str = include_str!("../../../../deploy/envoy.yaml");
const EXECUTE_LISTENER: &str = include_str!("../../../../deploy/execute-listener.yaml");

fn checked(text: String) -> Findings {
    check(None, Some(&Document { name: "envoy.yaml".to_owned(), text })).unwrap()
}

fn render(values: &Values, document: Option<&Document>) -> Result<String, InputError> {
    bootstrap::render(values, document.unwrap_or(&super::default_rules(None)?), Variant::USUAL)
}

/// The values in `deploy/envoy.yaml`, with a private API key.
fn values() -> Values {
    let endpoint = |text: &str| text.parse().unwrap();
    Values {
        api_keys: vec![("acme".to_owned(), "a-key-of-their-own".to_owned())],
        listen: "127.0.0.1:10000".parse().unwrap(),
        upstream: endpoint("127.0.0.1:8080"),
        upstream_tls: None,
        state: endpoint("127.0.0.1:7070"),
        state_tls: None,
        filter: "latchkey_plugin.wasm".to_owned(),
    }
}

/// The output for this configuration of the filter.
fn rendered(config: &str) -> Result<String, String> {
    let document = Document { name: "filter.json".to_owned(), text: config.to_owned() };
    render(&values(), Some(&document)).map_err(|error| error.to_string())
}

/// The lines that differ from the files in `deploy/`.
fn changed(text: &str) -> String {
    let before: Vec<&str> = BOOTSTRAP.lines().chain(EXECUTE_LISTENER.lines()).collect();
    let lines = text.lines().filter(|line| !before.contains(line) && !line.contains("their-own"));
    lines.map(|line| format!("{}\n", line.trim_start())).collect()
}

/// Compares a file in `deploy/` with `text`. With `LATCHKEY_UPDATE`, writes the file first.
fn assert_deployed(name: &str, text: &str) {
    let file = format!("{}/../../deploy/{name}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("LATCHKEY_UPDATE").is_some() {
        std::fs::write(&file, text).unwrap();
    }
    assert!(
        std::fs::read_to_string(&file).unwrap_or_default() == text,
        "deploy/{name} differs from its template in crates/envoy-files/src/write/templates. Make your \
         change there, and run `LATCHKEY_UPDATE=1 cargo test -p latchkey-envoy-files`"
    );
}

#[test]
fn deploy_has_the_output_for_the_default_values() {
    let text = render(&Values { api_keys: Vec::new(), ..values() }, None).unwrap();
    assert_deployed("envoy.yaml", &text);
    assert_eq!(ids(&text), ["api-key-public"]);
}

#[test]
fn deploy_has_the_parts_that_users_add_by_hand() {
    let state = "latchkey.internal:7070".parse().unwrap();
    let values = json!({
        "surroundings": { "execute_cluster": "latchkey_execute" },
        "tls": StateTls::new(&state, "/etc/envoy/state-tls"),
    });
    for (file, name) in [
        ("execute-listener.yaml", "by-hand/execute-listener.yaml"),
        ("state-tls/authority.yaml", "by-hand/tls-authority.yaml"),
        ("state-tls/certificate.yaml", "by-hand/tls-certificate.yaml"),
        ("state-tls/cluster.yaml", "by-hand/tls-cluster.yaml"),
    ] {
        assert_deployed(file, &template::render(name, &values).unwrap());
    }
}

#[test]
fn fills_in_values() {
    let values = Values {
        api_keys: values().api_keys,
        listen: "[::]:8443".parse().unwrap(),
        // The default of another field.
        upstream: "127.0.0.1:7070".parse().unwrap(),
        upstream_tls: None,
        state: "latchkey.internal:7071".parse().unwrap(),
        state_tls: None,
        filter: r#"/etc/envoy/latch "key".wasm"#.to_owned(),
    };
    let text = render(&values, None).unwrap();
    insta::assert_snapshot!(changed(&text), @r#"
    address: { socket_address: { address: "::", port_value: 8443 } }
    code: { local: { filename: "/etc/envoy/latch \"key\".wasm" } } # CHANGE
    "state": { "cluster": "latchkey", "token_env": "LATCHKEY_TOKEN" },
    type: STRICT_DNS
    dns_lookup_family: V4_PREFERRED
    - endpoint: { address: { socket_address: { address: "latchkey.internal", port_value: 7071 } } }
    "#);
    assert_eq!(ids(&text), ["state-without-tls"]);
}

#[test]
fn adds_tls_to_the_state_cluster() {
    let state_tls = Some("/run/certs/".to_owned());
    let by_name = Values { state: "state.internal:7070".parse().unwrap(), state_tls, ..values() };
    let text = render(&by_name, None).unwrap();
    assert_eq!(ids(&text), [""; 0]);
    let envoy = Yaml::read(&text).unwrap().value;
    let context = "/static_resources/clusters/1/transport_socket/typed_config/common_tls_context";
    let context = envoy.pointer(context).unwrap();
    let validation = &context["combined_validation_context"];
    let name = &validation["default_validation_context"]["match_typed_subject_alt_names"][0];
    assert_eq!(name["matcher"]["exact"], "state.internal");
    let path = "/tls_certificate_sds_secret_configs/0/sds_config/path_config_source/path";
    assert_eq!(context.pointer(path).unwrap(), "/run/certs/certificate.yaml");
    let text = render(&Values { state: "[::1]:7070".parse().unwrap(), ..by_name }, None).unwrap();
    assert!(text.contains(r#"san_type: IP_ADDRESS, matcher: { exact: "::1" }"#), "{text}");
}

/// The findings in a configuration of Envoy.
fn ids(text: &str) -> Vec<&'static str> {
    let document = Document { name: "envoy.yaml".to_owned(), text: text.to_owned() };
    let found = check(None, Some(&document)).unwrap();
    found.all().iter().map(|it| it.lint.id()).collect()
}

const CONFIG: &str = r#"{ "namespace": "prod",
  "secrets": [ { "id": "2", "env": "NEW" }, { "id": "1", "env": "OLD" } ],
  "state": { "cluster": "state", "token_env": "TOKEN" },

  "rules": [ {
    "name": "orders",
    "match": { "path_prefix": "/orders" },
    "client": { "header": "X-Tenant" },
    "execute": { "cluster": "inner", "timeout_ms": 420500 },
    "on_ambiguous": "hold", "on_conflict": { "reject": {} },
    "request_body_max_bytes": 4194304
  } ] }
"#;

#[test]
fn adapts_envoy_to_the_filter() {
    let text = rendered(CONFIG).unwrap();
    assert_eq!(ids(&text), ["listener-not-needed"]);
    insta::assert_snapshot!(changed(&text), @r#"
    per_connection_buffer_limit_bytes: 8388608
    request_timeout: 451s
    stream_idle_timeout: 451s
    - name: latchkey_remove_x-tenant
    mutations: [ { remove: x-tenant } ]
    forwarding: { header: x-tenant, hide_credentials: true }
    environment_variables: { host_env_keys: [ NEW, OLD, TOKEN ] }
    { "namespace": "prod",
    "secrets": [ { "id": "2", "env": "NEW" }, { "id": "1", "env": "OLD" } ],
    "state": { "cluster": "state", "token_env": "TOKEN" },
    "rules": [ {
    "name": "orders",
    "match": { "path_prefix": "/orders" },
    "client": { "header": "X-Tenant" },
    "execute": { "cluster": "inner", "timeout_ms": 420500 },
    "on_ambiguous": "hold", "on_conflict": { "reject": {} },
    "request_body_max_bytes": 4194304
    } ] }
    - name: state # the state endpoint of `latchkey serve`
    cluster_name: state
    - name: inner
    cluster_name: inner
    "#);
    let embedded = Yaml::read(&text).unwrap();
    let embedded = embedded.value.pointer(
        "/static_resources/listeners/0/filter_chains/0/filters/0/typed_config/http_filters/1/\
         typed_config/config/configuration/value",
    );
    let config = Config::from_json(embedded.unwrap().as_str().unwrap().as_bytes()).unwrap();
    assert_eq!(config, Config::from_json(CONFIG.as_bytes()).unwrap());
}

#[test]
fn omits_the_internal_listener_if_no_rule_needs_it() {
    let direct = CONFIG.replace(r#""cluster": "inner""#, r#""direct": true"#);
    let text = rendered(&direct).unwrap();
    assert_eq!(ids(&text), [""; 0]);
    assert!(!text.contains("internal_listener") && text.contains("request_timeout: 451s"));
}

/// A configuration with these rules for senders, after the rules of `CONFIG` if it `has_clients`.
fn with_senders(senders: &[Value], has_clients: bool) -> String {
    let mut config: Value = serde_json::from_str(CONFIG).unwrap();
    let rules = config["rules"].as_array_mut().unwrap();
    rules[0]["execute"] = json!({ "direct": true, "timeout_ms": 30_000 });
    rules.retain(|_| has_clients);
    rules.extend(senders.iter().enumerate().map(|(at, matches)| {
        json!({
            "name": format!("hooks-{at}"), "source": "github-events", "match": matches,
            "client": { "fixed": "github" }, "execute": { "direct": true, "timeout_ms": 30_000 },
            "on_ambiguous": "reexecute",
        })
    }));
    config.to_string()
}

#[test]
fn senders_need_no_api_key_and_get_a_buffer_for_their_largest_event() {
    let text = rendered(&with_senders(&[json!({ "path_exact": "/hooks" })], false)).unwrap();
    assert_eq!(ids(&text), [""; 0]);
    assert!(text.contains("disabled: true") && text.contains("limit_bytes: 67108864"), "{text}");
    assert!(text.contains("v3.ApiKeyAuth"), "other routes need an API key");
}

#[test]
fn a_fixed_client_needs_an_api_key() {
    let text = rendered(&CONFIG.replace(r#""header": "X-Tenant""#, r#""fixed": "shop""#)).unwrap();
    assert!(text.contains("v3.ApiKeyAuth") && !text.contains("disabled: true"), "{text}");
}

#[test]
fn routes_of_senders_leave_the_api_keys_of_other_rules_on() {
    let senders = [
        json!({ "path_regex": "/hooks/[a-z]+" }),
        json!({ "path_prefix": "/", "hosts": ["*.localhost"] }),
    ];
    let text = rendered(&with_senders(&senders, true)).unwrap();
    assert_eq!(ids(&text), ["hosts-open"]);
    let (orders, open) = (text.find(r#"prefix: "/orders""#), text.find("disabled: true"));
    assert!(orders.is_some() && orders < open, "{text}");
}

#[test]
fn a_broad_sender_leaves_every_spelling_of_an_earlier_rule_closed() {
    let config = with_senders(&[json!({ "path_prefix": "/" })], true);
    for (kind, closed) in [
        ("path_prefix", &[r#"prefix: "/orders""#][..]),
        ("path_exact", &[r#"path: "/orders""#, r#"path: "/orders/""#]),
        ("path_regex", &["(?:/orders)/?"]),
    ] {
        let own = format!(r#""{kind}":"/orders""#);
        let text = rendered(&config.replace(r#""path_prefix":"/orders""#, &own)).unwrap();
        assert_eq!(ids(&text), [""; 0]);
        let (_, routes) = text.split_once("route_config:").unwrap();
        let (before, open) = routes.split_once(r#"prefix: "/","#).unwrap();
        assert!(closed.iter().all(|it| before.contains(it)), "{routes}");
        assert!(!before.contains("disabled") && open.contains("[^;?]*"), "{routes}");
    }
}

#[test]
fn a_gateway_for_senders_that_other_machines_reach_has_no_api_keys() {
    let text = with_senders(&[json!({ "path_exact": "/hooks" })], false);
    let document = Document { name: "filter.json".to_owned(), text };
    let listen = SocketAddr::from((std::net::Ipv4Addr::UNSPECIFIED, 10000));
    let text =
        render(&Values { api_keys: Vec::new(), listen, ..values() }, Some(&document)).unwrap();
    assert_eq!(ids(&text), [""; 0]);
    let credentials = "/static_resources/listeners/0/filter_chains/0/filters/0/typed_config/\
                       http_filters/0/typed_config/credentials";
    assert_eq!(Yaml::read(&text).unwrap().value.pointer(credentials), Some(&json!([])));
}

#[test]
fn a_gateway_without_authentication_is_reported() {
    let open = |text: Option<String>| {
        let document = text.map(|text| Document { name: "filter.json".to_owned(), text });
        let variant = Variant { authenticates: false, ..Variant::USUAL };
        let document = document.unwrap_or_else(|| super::default_rules(None).unwrap());
        let text = bootstrap::render(&values(), &document, variant).unwrap();
        assert!(!text.contains("api_key_auth"), "{text}");
        ids(&text)
    };
    let senders = with_senders(&[json!({ "path_exact": "/hooks" })], false);
    assert_eq!(open(Some(senders)), ["authentication-missing"]);
    assert_eq!(open(None), ["client-forgeable"]);
}

#[test]
fn the_example_lets_duplicates_wait_for_a_whole_execution() {
    let text = default_rules(None).unwrap().text;
    let config = Config::from_json(text.as_bytes()).unwrap();
    let (rule, written) = (&config.rules[0], serde_json::from_str::<Value>(&text));
    let execution_ms = written.unwrap()["rules"][0]["execute"]["timeout_ms"].as_u64().unwrap();
    assert!(u64::from(rule.on_conflict.wait_ms) > execution_ms);
}

/// The output for these rules, and the connection manager in it.
fn with_rules(rules: &Value) -> (String, Value) {
    let text = rendered(&json!({ "rules": rules }).to_string()).unwrap();
    let manager = "/static_resources/listeners/0/filter_chains/0/filters/0/typed_config";
    let manager = Yaml::read(&text).unwrap().value.pointer(manager).unwrap().clone();
    (text, manager)
}

fn rule(name: &str, client: &Value) -> Value {
    let paths = [format!("/{name}")];
    json!({ "name": name, "paths": paths, "client": client, "on_conflict": { "reject": {} } })
}

#[test]
fn no_kind_of_client_makes_an_error_in_the_output() {
    let clients = [
        json!({ "header": "x-tenant" }),
        json!({ "header": "x-partner" }),
        json!({ "header": "x-forwarded-client-cert" }),
        json!({ "jwt_claim": "sub" }),
        json!({ "jwt_claim": "sub", "jwt_payload": "partners" }),
        json!({ "uri_san": true }),
        json!({ "fixed": "shop" }),
    ];
    let sender = json!({ "source": "github-events", "match": { "path_exact": "/hooks" } });
    for one in &clients {
        for other in &clients {
            let (text, _) = with_rules(&json!([rule("a", one), rule("b", other), sender]));
            let findings = checked(text);
            assert_eq!(findings.exit_code(false), 0, "{one} {other}: {}", human(&findings));
        }
    }
}

#[test]
fn tokens_replace_api_keys_and_have_no_issuer_until_the_user_names_it() {
    let (text, manager) = with_rules(&json!([rule("a", &json!({ "jwt_claim": "sub" }))]));
    // A printed gateway's routes have no timeout, and neither has this rule.
    assert_eq!(ids(&text), ["rule-timeout-missing"]);
    assert!(!text.contains("api_key_auth"), "{text}");
    let filter = &manager["http_filters"][0]["typed_config"];
    let all =
        json!([{ "match": { "prefix": "/" }, "requires": { "provider_name": "jwt_payload" } }]);
    assert_eq!(filter["rules"], all);
    let issuer = &Yaml::read(&text).unwrap().value["static_resources"]["clusters"][2];
    assert!(issuer["name"] == "latchkey_jwks" && issuer["load_assignment"].is_null(), "{issuer}");
}

#[test]
fn an_attached_rule_takes_the_same_route_as_other_requests_and_has_no_timeout_of_15_s() {
    let client = json!({ "header": "x-tenant" });
    let mut attached = rule("streams", &client);
    attached["execute"] = json!({ "mode": "attached" });
    let everything = json!({ "name": "all", "paths": ["/"], "client": client });
    for direct in [rule("payments", &client), everything] {
        let (text, manager) = with_rules(&json!([attached, direct]));
        assert_eq!(checked(text).exit_code(false), 0);
        let routes = manager["route_config"]["virtual_hosts"][0]["routes"].as_array().unwrap();
        let timeouts: Vec<_> = routes.iter().map(|route| &route["route"]["timeout"]).collect();
        assert_eq!(timeouts, ["0s"]);
    }
}

#[test]
fn paths_are_normalised_only_if_another_spelling_could_take_a_senders_route() {
    for (kind, is_normalised) in [("path_exact", false), ("path_prefix", true)] {
        let sender = json!({ "source": "github-events", "match": { kind: "/hooks" } });
        let (text, _) = with_rules(&json!([sender]));
        assert_eq!(text.contains("UNESCAPE_AND_REDIRECT"), is_normalised, "{kind}");
        assert!(!ids(&text).contains(&"path-not-normalised"), "{kind}");
    }
}

#[test]
fn rejects_invalid_configurations() {
    let error = rendered("{}").unwrap_err();
    assert!(error.starts_with("filter.json") && error.contains("rules: is missing"), "{error}");
    let same = CONFIG.replace(r#""cluster": "state""#, r#""cluster": "payments""#);
    insta::assert_snapshot!(rendered(&same).unwrap_err(), @"filter.json: state.cluster: the clusters of the server (`payments`), of attempts (`inner`) and of the upstream (`payments`) need different names");
}

#[test]
fn a_credential_that_names_clients_is_never_overwritten() {
    let text =
        rendered(&CONFIG.replace("X-Tenant", "Authorization").replace("x-tenant", "Authorization"))
            .unwrap();
    assert!(text.contains("Authorization") && !text.contains(": authorization"), "{text}");
}
