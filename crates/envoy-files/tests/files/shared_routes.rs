//! The user's routes stand once: the internal listener has them by an alias, or repeats them in JSON.

use latchkey_envoy_files::{IntoRequest, check};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, document, ids};
use crate::into::{RULES, direct_rules, envoy, fitted, rules, run, with_rules};
use crate::removal::{OWN, added, removed};

pub(crate) const LINTS: [&str; 1] = ["routes-copied"];

const ALIAS: &str = "route_config: *latchkey_routes";

/// Two listeners. `SECOND` stands for the second one's connection manager.
const TWO: &str = r#"static_resources:
  clusters: [{ name: payments }]
  listeners:
  - name: one
    filter_chains:
    - filters:
      - name: http
        typed_config: &manager
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          http_filters: [{ name: router, typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router } }]
          route_config: ROUTES
  - name: two
    filter_chains:
    - filters:
      - name: http
        typed_config: SECOND
"#;
const ROUTES: &str = r#"{ virtual_hosts: [{ name: api, domains: ["*"], routes: [{ match: { prefix: / }, route: { cluster: payments } }] }] }"#;

fn errors(text: &str) -> Vec<&'static str> {
    let found = check(None, Some(&document("envoy.yaml", text))).unwrap();
    if found.exit_code(false) == 0 { Vec::new() } else { ids(&found) }
}

#[test]
fn an_edit_of_a_yaml_route_reaches_the_internal_listener_without_a_command() {
    let new = added(OWN, &with_rules(RULES));
    assert_eq!((new.matches("virtual_hosts:").count(), new.matches(ALIAS).count()), (1, 1));

    let edited = new.replace("prefix_rewrite: /,", "prefix_rewrite: /v2/,");
    assert_eq!(errors(&edited), [""; 0]);
    assert_eq!(added(&edited, &IntoRequest::default()), edited);
    let mut parsed = Bootstrap(serde_saphyr::from_str(&edited).unwrap());
    let last = parsed.at("static_resources.listeners").as_array().unwrap().len() - 1;
    assert!(parsed.manager(last, "route_config").to_string().contains("/v2/"));
    assert_eq!(removed(&new).text, OWN);
    assert!(removed(&edited).text.contains("prefix_rewrite: /v2/,"));
}

#[test]
fn the_anchor_goes_with_the_internal_listener() {
    let attached = IntoRequest { attached: true, ..with_rules(RULES) };
    let new = added(&added(OWN, &with_rules(RULES)), &attached);
    assert!(!new.contains("latchkey_routes"), "{new}");
}

#[test]
fn listeners_share_an_internal_listener_only_if_their_routes_are_written_once() {
    let rules = with_rules(r#"{ "rules": [{ "paths": ["/"], "client": { "fixed": "shop" } }] }"#);
    for (routes, second, aliases) in [
        (ROUTES.to_owned(), "*manager".to_owned(), vec![ALIAS]),
        (ROUTES.to_owned(), "{ <<: *manager }".to_owned(), vec![ALIAS]),
        (format!("&own {ROUTES}"), "*manager".to_owned(), vec!["route_config: *own"]),
        (
            ROUTES.to_owned(),
            format!("{{ <<: *manager, route_config: {ROUTES} }}"),
            vec![ALIAS, "route_config: *latchkey_routes_2"],
        ),
    ] {
        let old = TWO.replace("ROUTES", &routes).replace("SECOND", &second);
        let new = added(&old, &rules);
        let written: Vec<_> =
            new.lines().map(str::trim).filter(|it| it.starts_with("route_config: *")).collect();
        assert_eq!(written, aliases, "{new}");
        assert_eq!(added(&new, &rules), new);
        assert_eq!(removed(&new).text, old);
    }
}

#[test]
fn json_has_the_table_twice_and_check_compares_both() {
    assert!(
        run(&envoy(), &with_rules(RULES)).unwrap().reasons.concat().contains("your routes twice")
    );
    let mut new = fitted(&envoy(), &with_rules(RULES));
    assert_eq!(new.manager(0, "route_config").clone(), *new.manager(1, "route_config"));

    let closed =
        json!({ "match": { "path": "/v1/payments/out" }, "direct_response": { "status": 403 } });
    new.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap().insert(0, closed);
    assert_eq!(new.ids(), ["inner-route-differs"]);
    assert_eq!(fitted(&new, &IntoRequest::default()).route(1, "direct_response.status"), 403);
}

#[test]
fn a_closed_route_is_an_error_if_a_listener_with_routes_of_its_own_still_forwards() {
    let mut copied = Bootstrap::new();
    let closed = json!({ "match": { "path": "/payments" }, "direct_response": { "status": 403 } });
    copied
        .manager(0, "route_config.virtual_hosts.0.routes")
        .as_array_mut()
        .unwrap()
        .insert(0, closed.clone());
    assert_eq!(copied.ids(), ["inner-route-differs"]);
    copied
        .manager(1, "route_config.virtual_hosts.0.routes")
        .as_array_mut()
        .unwrap()
        .insert(0, closed);
    assert!(!copied.ids().contains(&"inner-route-differs"));
}

#[test]
fn a_rule_is_attached_if_its_route_reads_the_clients_connection() {
    let with_header = |value: &str| {
        let mut old = envoy();
        *old.route(0, "route.timeout") = json!("30s");
        *old.route(0, "request_headers_to_add") =
            json!([{ "header": { "key": "x-from", "value": value } }]);
        old
    };
    let execute =
        |old: &Bootstrap| rules(&mut fitted(old, &with_rules(RULES)))["rules"][0]["execute"].take();
    for value in [
        "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%",
        "%DYNAMIC_METADATA(login:sub)%",
        "%REQ(Idempotency-Key)%",
    ] {
        assert_eq!(execute(&with_header(value))["mode"], Value::Null, "{value}");
    }
    for value in [
        "%DOWNSTREAM_PEER_SUBJECT%",
        "%DOWNSTREAM_LOCAL_PORT%",
        "%FILTER_STATE(user)%",
        "%FILTER_CHAIN_NAME%",
    ] {
        assert_eq!(execute(&with_header(value)), json!({ "mode": "attached" }), "{value}");
        assert!(
            run(&with_header(value), &direct_rules())
                .unwrap()
                .reasons
                .concat()
                .contains("is attached")
        );
    }

    let mut later = fitted(&with_header("fixed"), &with_rules(RULES));
    for listener in 0..2 {
        *later.route(listener, "request_headers_to_add.0.header.value") =
            json!("%DOWNSTREAM_PEER_SUBJECT%");
    }
    assert_eq!(later.ids(), ["inner-needs-first-listener"]);
}

#[test]
fn a_route_for_another_spelling_may_not_read_the_connection_of_a_detached_rule() {
    let mut old = envoy();
    let own = json!({ "match": { "prefix": "/v1/payments" }, "route": { "cluster": "payments", "timeout": "30s" } });
    old.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap().insert(0, own);
    let trust_certificate = |file: &mut Bootstrap, listener| {
        *file.manager(listener, "route_config.virtual_hosts.0.routes.1.request_headers_to_add") =
            json!([{ "header": { "key": "x-user", "value": "%DOWNSTREAM_PEER_SUBJECT%" } }]);
    };

    let mut later = fitted(&old, &with_rules(RULES));
    for listener in 0..2 {
        trust_certificate(&mut later, listener);
    }
    assert_eq!(later.ids(), ["inner-needs-first-listener"]);

    trust_certificate(&mut old, 0);
    assert_eq!(
        rules(&mut fitted(&old, &with_rules(RULES)))["rules"][0]["execute"]["mode"],
        "attached"
    );
}

#[test]
fn chance_may_not_choose_between_routes_with_other_settings_of_filters() {
    let mut old = envoy();
    let canary = json!({ "match": { "prefix": "/", "runtime_fraction": {} }, "route": { "cluster": "payments" } });
    old.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap().insert(0, canary);
    run(&old, &with_rules(RULES)).unwrap();

    *old.route(0, "typed_per_filter_config.limit") = json!({ "disabled": true });
    let refusal = format!("{:?}", run(&old, &with_rules(RULES)).unwrap_err());
    assert!(refusal.contains("`runtime_fraction` chooses between"), "{refusal}");

    let mut rest = old.manager(0, "route_config.virtual_hosts.0.routes.0").clone();
    rest["match"] = json!({ "prefix": "/" });
    old.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap().insert(1, rest);
    run(&old, &with_rules(RULES)).unwrap();
}

#[test]
fn a_file_with_copied_routes_has_a_warning_until_it_shares_them() {
    let copied = include_str!("../../../latchkey/tests/changed/listener.after.yaml");
    let findings = |text: &str| check(None, Some(&document("envoy.yaml", text))).unwrap();
    assert!(ids(&findings(copied)).contains(&"routes-copied"));
    assert_eq!(errors(copied), [""; 0]);

    let shared = added(copied, &IntoRequest::default());
    assert!(shared.contains(ALIAS) && !shared.contains("latchkey_carry"), "{shared}");
    assert!(!ids(&findings(&shared)).contains(&"routes-copied"));
}
