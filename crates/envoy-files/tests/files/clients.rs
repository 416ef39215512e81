//! Whether one client can get at the keys of another.

use latchkey_envoy_files::{Document, Finding, IntoError, IntoRequest};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, document, filter, ids, remove};
use crate::into::{RULES, envoy, fitted, run, with_rules};

const BY_HEADER: &str = r#"{ "rules": [{ "paths": ["/v1/payments"], "client": { "header": "x-user" }, "on_conflict": { "reject": {} } }] }"#;

/// The only error of `--into`, which `check` has too.
#[track_caller]
fn refusal(old: &Bootstrap, rules: &str) -> Finding {
    let Err(IntoError::Refused(refusals)) = run(old, &with_rules(rules)) else {
        panic!("accepted")
    };
    let [only] = refusals.all() else { panic!("{:#?}", refusals.all()) };
    assert!(old.findings_with_file(Some(rules)).all().iter().any(|it| it.what == only.what));
    only.clone()
}

fn with_settings(kind: &str, settings: &Value) -> Value {
    let mut filter = filter("auth", kind);
    filter["typed_config"].as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());
    filter
}

fn api_keys(key: &str, client: &str) -> Value {
    let settings = json!({
        "credentials": [{ "key": key, "client": client }],
        "key_sources": [{ "header": "x-api-key" }],
        "forwarding": { "header": "x-user" },
    });
    with_settings("api_key_auth.v3.ApiKeyAuth", &settings)
}

fn authz(cluster: &str, returned: &Value) -> Value {
    let service = json!({
        "server_uri": { "cluster": cluster },
        "authorization_response": { "allowed_upstream_headers": { "patterns": [returned] } },
    });
    with_settings("ext_authz.v3.ExtAuthz", &json!({ "http_service": service }))
}

fn script(code: &str) -> Value {
    with_settings("lua.v3.Lua", &json!({ "default_source_code": { "inline_string": code } }))
}

fn behind(authentication: Value) -> Bootstrap {
    let mut it = envoy();
    it.filters(0)[0] = authentication;
    it
}

fn issuer(name: &str) -> Value {
    let mut filter = envoy().filters(0)[0].clone();
    let header = json!([{ "claim_name": "sub", "header_name": "x-user" }]);
    filter["typed_config"]["providers"]["a"] =
        json!({ "issuer": name, "claim_to_headers": header });
    filter
}

fn two_listeners(first: Value, second: Value) -> Bootstrap {
    let (mut it, mut other) = (behind(first), behind(second));
    other.listener(0)["name"] = json!("partners");
    it.at("static_resources.listeners").as_array_mut().unwrap().push(other.listener(0).clone());
    it
}

#[test]
fn names_from_two_sources_cannot_share_keys() {
    let user = json!({ "exact": "x-user" });
    for (first, second, rules) in [
        (issuer("login"), issuer("partner"), RULES),
        (issuer("login"), issuer("partner"), BY_HEADER),
        (issuer("login"), api_keys("a", "alice"), BY_HEADER),
        (api_keys("a", "alice"), api_keys("b", "alice"), BY_HEADER),
        (authz("staff", &user), authz("partners", &user), BY_HEADER),
    ] {
        assert!(run(&two_listeners(first.clone(), first.clone()), &with_rules(rules)).is_ok());
        let mut old = two_listeners(first, second);
        assert_eq!(refusal(&old, rules).lint.id(), "clients-collide");

        let second = old.at("static_resources.listeners").as_array_mut().unwrap().remove(1);
        let chains = old.listener(0)["filter_chains"].as_array_mut().unwrap();
        chains.push(second["filter_chains"][0].clone());
        assert!(refusal(&old, rules).what.contains("another filter chain"));
    }
    fitted(&two_listeners(api_keys("a", "alice"), api_keys("b", "bob")), &with_rules(BY_HEADER));
}

#[test]
fn an_optional_login_lets_in_every_issuer_unless_an_alternative_names_one() {
    let requiring = |requirement: Value| {
        let mut filter = issuer("staff");
        let config = &mut filter["typed_config"];
        config["providers"]["b"] = issuer("partners")["typed_config"]["providers"]["a"].take();
        config["rules"][0]["requires"] = requirement;
        behind(filter)
    };
    let (named, optional) = (json!({ "provider_name": "a" }), json!({ "allow_missing": {} }));

    for (rules, id) in [(RULES, "cannot-be-added"), (BY_HEADER, "clients-collide")] {
        for open in [
            optional.clone(),
            json!({ "allowMissingOrFailed": {} }),
            json!({ "requires_any": { "requirements": [optional] } }),
            json!({ "requires_all": { "requirements": [named, optional] } }),
        ] {
            let refusal = refusal(&requiring(open), rules);
            assert_eq!(refusal.lint.id(), id);
            assert!(refusal.what.contains("each other's responses"));
        }
        let one = requiring(json!({ "requires_any": { "requirements": [named, optional] } }));
        assert!(run(&one, &with_rules(rules)).is_ok());
    }
}

#[test]
fn a_realm_or_a_declaration_lets_two_issuers_in() {
    let mut old = two_listeners(issuer("login"), issuer("partner"));
    let only = |name: &str, rules: &str| IntoRequest {
        listener: Some(name.to_owned()),
        ..with_rules(rules)
    };
    let half = run(&old, &only("edge", RULES)).unwrap();
    let half = Bootstrap(serde_json::from_str(&half.text).unwrap());
    assert!(run(&half, &only("partners", RULES)).is_err());
    fitted(&half, &only("partners", &RULES.replace(r#""sub""#, r#""sub", "realm": "partners""#)));

    for listener in 0..2 {
        *old.chain(listener, "metadata.filter_metadata.latchkey.clients") = json!("shared");
    }
    fitted(&old, &with_rules(RULES));
}

#[test]
fn a_common_api_key_does_not_prove_that_the_other_names_mean_the_same_clients() {
    let with_monitor = |key: &str, client: &str| {
        let mut filter = api_keys(key, client);
        let credentials = filter["typed_config"]["credentials"].as_array_mut().unwrap();
        credentials.push(json!({ "key": "m", "client": "monitor" }));
        filter
    };
    for (key, client, is_in_doubt) in
        [("b", "alice", true), ("a", "alice", false), ("b", "bob", false)]
    {
        let old = two_listeners(with_monitor("a", "alice"), with_monitor(key, client));
        let found = fitted(&old, &with_rules(BY_HEADER)).ids();
        assert_eq!(found.contains(&"clients-may-collide"), is_in_doubt, "{key} of {client}");
    }
}

#[test]
fn two_issuers_in_one_filter_are_one_error() {
    let mut old = behind(issuer("login"));
    let config = &mut old.filters(0)[0]["typed_config"];
    config["providers"]["b"] = issuer("partner")["typed_config"]["providers"]["a"].clone();
    let any = json!([{ "provider_name": "a" }, { "provider_name": "b" }]);
    config["rules"][0]["requires"] = json!({ "requires_any": { "requirements": any } });
    for rules in [RULES, BY_HEADER] {
        assert!(refusal(&old, rules).what.contains("each other's responses"));
    }
}

/// `/v1/` needs authentication, and a later route does not.
fn with_open_route(authentication: Value, matches: &Value) -> Bootstrap {
    let off = json!({ authentication["name"].as_str().unwrap(): { "disabled": true } });
    let mut it = behind(authentication);
    *it.manager(0, "route_config.virtual_hosts.0.routes") = json!([
        { "match": { "prefix": "/v1/" }, "route": { "cluster": "payments" } },
        { "match": matches, "route": { "cluster": "payments" }, "typed_per_filter_config": off },
    ]);
    it
}

#[test]
fn another_spelling_cannot_bring_its_own_name_through_an_open_route() {
    let early = "early_header_mutation_extensions";
    let get = json!([{ "name": ":method", "string_match": { "exact": "GET" } }]);
    let listing = json!({ "path": "/v1/payments", "headers": get });
    for setter in [api_keys("a", "alice"), issuer("login"), authz("a", &json!({ "prefix": "X-U" }))]
    {
        for open in [json!({ "prefix": "/" }), json!({ "prefix": "/public" }), listing.clone()] {
            let mut new = fitted(&with_open_route(setter.clone(), &open), &with_rules(BY_HEADER));
            assert_eq!(
                new.manager(0, early)[0]["typed_config"]["mutations"],
                json!([{ "remove": "x-user" }])
            );
            *new.manager(0, early) = json!([]);
            assert!(new.ids().contains(&"client-forgeable"), "{setter} {open}");

            // Envoy leaves `/public/%2e%2e;/v1/payments` alone, and the filter guards it.
            *new.manager(0, "normalize_path") = json!(true);
            assert!(new.ids().contains(&"client-forgeable"), "{setter} {open}, normalised");
        }
    }
}

const EARLY: &str = "early_header_mutation_extensions";

fn on_request(body: &str) -> Value {
    script(&format!("function envoy_on_request(h) {body} end"))
}

fn is_removed(file: &mut Bootstrap) -> bool {
    file.clone().manager(0, EARLY)[0]["typed_config"]["mutations"]
        == json!([{ "remove": "x-user" }])
}

#[test]
fn a_callers_own_name_is_removed_whatever_sets_it_and_check_objects_unless_it_is_overwritten() {
    let mut reader = authz("a", &json!({ "exact": "x-user" }));
    reader["typed_config"]["allowed_headers"] = json!({ "patterns": [{ "prefix": "x-" }] });
    let token = |field: &str, value: Value| {
        let mut filter = issuer("login");
        filter["typed_config"]["rules"][0][field] = value;
        filter
    };

    for (setter, is_overwritten) in [
        (api_keys("a", "alice"), true),
        (issuer("login"), true),
        (token("match", json!({ "prefix": "/v1" })), false),
        (token("requires", json!({ "allow_missing": {} })), false),
        (authz("a", &json!({ "prefix": "X-U" })), false),
        (reader, false),
        (with_settings("ext_authz.v3.ExtAuthz", &json!({ "grpc_service": {} })), false),
        (on_request("h:headers():replace('x-user', name)"), false),
        (filter("auth", "ext_proc.v3.ExternalProcessor"), false),
        (filter("auth", "wasm.v3.Wasm"), false),
        (filter("auth", "own.v1.Login"), false),
    ] {
        let mut new = fitted(&behind(setter.clone()), &with_rules(BY_HEADER));
        assert!(is_removed(&mut new) && !new.ids().contains(&"client-unproven"), "{setter}");

        remove(new.manager(0, ""), EARLY);
        assert_eq!(new.ids().contains(&"client-forgeable"), !is_overwritten, "{setter}");
        assert!(is_removed(&mut fitted(&new, &IntoRequest::default())), "{setter}");
    }
}

#[test]
fn the_removal_comes_before_the_users_own_early_changes() {
    let mut old = behind(api_keys("a", "alice"));
    *old.manager(0, EARLY) = json!([{ "name": "own" }]);
    assert!(is_removed(&mut fitted(&old, &with_rules(BY_HEADER))));
}

#[test]
fn the_account_that_a_sender_of_events_names_keeps_arriving() {
    let rule =
        json!({ "paths": ["/hooks"], "source": "github-events", "client": { "header": "x-user" } });
    let rules = with_rules(&json!({ "rules": [rule] }).to_string());
    let verifier = on_request("verify(h:headers():get('x-user'))");

    let new = run(&behind(verifier), &rules).unwrap();
    assert!(!new.text.contains(EARLY) && ids(&new.findings).contains(&"not-judged"));
    assert!(run(&behind(api_keys("a", "alice")), &rules).unwrap().text.contains(EARLY));
}

#[test]
fn a_credential_that_names_the_client_stays_and_needs_no_protection() {
    let old = with_open_route(api_keys("a", "alice"), &json!({ "prefix": "/" }));
    let new = run(&old, &with_rules(&BY_HEADER.replace("x-user", "x-api-key"))).unwrap();
    assert!(!new.text.contains("early_header_mutation_extensions"));
}

#[test]
fn a_filter_that_only_reads_the_header_is_refused_until_a_proxy_is_named() {
    let mut service = authz("a", &json!({ "exact": "x-plan" }));
    service["typed_config"]["allowed_headers"] = json!({ "patterns": [{ "exact": "x-user" }] });
    for reader in [service, on_request("verify(h:headers():get('x-user'))")] {
        let old = behind(reader);
        assert!(refusal(&old, BY_HEADER).instead.contains("--client-header-set-by"));
        assert!(!is_removed(&mut fitted(&old, &set_by("nginx", None))));
    }
}

#[test]
fn a_header_that_no_filter_can_set_is_an_error() {
    for unrelated in [
        authz("a", &json!({ "exact": "x-user-id" })),
        authz("a", &json!({ "safe_regex": { "regex": "x-account.*" } })),
        script("function envoy_on_response(h) h:headers():add('x-user', 'b') end"),
        on_request("h:headers():replace('x-tier', 'gold')"),
        with_settings("header_mutation.v3.HeaderMutation", &json!({ "mutations": {} })),
    ] {
        assert_eq!(refusal(&behind(unrelated), BY_HEADER).lint.id(), "client-forgeable");
    }
    for possible in [
        authz("a", &json!({ "suffix": "-user" })),
        on_request("h:headers():replace('X-User', name)"),
        on_request("h:headers():replace('x-' .. field, name)"),
    ] {
        let new = run(&behind(possible), &with_rules(BY_HEADER)).unwrap();
        assert_eq!(ids(&new.findings), [""; 0]);
    }
    for unseen in [
        script("require('login')"),
        with_settings("lua.v3.Lua", &json!({ "default_source_code": { "filename": "a.lua" } })),
    ] {
        let new = run(&behind(unseen), &with_rules(BY_HEADER)).unwrap();
        assert_eq!(ids(&new.findings), ["script-may-change-path"]);
    }
}

fn set_by(proxy: &str, listener: Option<&str>) -> IntoRequest {
    let (client_header_set_by, listener) = (Some(proxy.to_owned()), listener.map(str::to_owned));
    IntoRequest { client_header_set_by, listener, ..with_rules(BY_HEADER) }
}

#[test]
fn a_declared_proxy_in_front_may_name_clients_in_one_header() {
    let mut old = envoy();
    old.filters(0).remove(0);
    assert!(refusal(&old, BY_HEADER).instead.contains("--client-header-set-by"));

    let new = fitted(&old, &set_by("nginx", None));
    assert_eq!(new.ids(), ["client-unproven"]);
    assert!(run(&new, &with_rules(BY_HEADER)).is_ok());
    assert!(run(&new, &with_rules(&BY_HEADER.replace("x-user", "x-other"))).is_err());
}

#[test]
fn a_named_proxy_prevents_our_removal_and_takes_an_earlier_one_away() {
    let old = behind(on_request("h:headers():replace('x-user', name)"));
    let named = fitted(&old, &set_by("nginx", None));
    assert!(!named.0.to_string().contains(EARLY) && named.ids().contains(&"client-unproven"));

    let named_later = fitted(&fitted(&old, &with_rules(BY_HEADER)), &set_by("nginx", None));
    assert_eq!(named_later.0, named.0);
    let guarded = document("envoy.json", &format!("{:#}", named_later.0));
    let restored = latchkey_envoy_files::remove(&guarded, &[], None).unwrap();
    assert_eq!(restored.text, format!("{:#}", old.0));
}

#[test]
fn neither_a_proxy_nor_a_weaker_protection_replaces_the_removal_of_a_filters_header() {
    assert!(is_removed(&mut fitted(&behind(issuer("login")), &set_by("nginx", None))));

    let mut internal = behind(issuer("login"));
    *internal.manager(0, "route_config.internal_only_headers") = json!(["x-user"]);
    assert!(is_removed(&mut fitted(&internal, &with_rules(BY_HEADER))));

    let mut preflights = fitted(&behind(issuer("login")), &with_rules(BY_HEADER));
    *preflights.manager(0, EARLY) = json!([]);
    preflights.filters(0)[0]["typed_config"]["bypass_cors_preflight"] = json!(true);
    assert!(preflights.ids().contains(&"client-forgeable"));
}

#[test]
fn a_proxy_counts_for_no_header_that_the_user_removes() {
    let mut new = envoy();
    new.filters(0).remove(0);
    *new.manager(0, "route_config.internal_only_headers") = json!(["x-user"]);
    let Err(IntoError::Refused(refusals)) = run(&new, &set_by("nginx", None)) else {
        panic!("accepted")
    };
    assert!(refusals.all()[0].instead.contains("this listener removes it"), "{refusals:#?}");
}

#[test]
fn each_trusted_header_gets_a_note_and_loses_the_trust_with_its_rule() {
    let rule = |name: &str| {
        let client = json!({ "header": format!("x-{name}"), "realm": name });
        let paths = [format!("/{name}")];
        json!({ "name": name, "paths": paths, "client": client, "on_conflict": { "reject": {} } })
    };
    let rules = with_rules(&json!({ "rules": [rule("a"), rule("b")] }).to_string());
    let mut old = envoy();
    old.filters(0).remove(0);
    let both = fitted(&old, &IntoRequest { rules: rules.rules.clone(), ..set_by("a\nb", None) });
    assert_eq!(both.ids(), ["client-unproven", "client-unproven"]);
    assert!(run(&both, &rules).unwrap().findings.all().iter().all(|it| !it.what.contains('\n')));

    let without_b = IntoRequest { removed_rules: vec!["b".to_owned()], ..IntoRequest::default() };
    let one = Bootstrap(serde_json::from_str(&run(&both, &without_b).unwrap().text).unwrap());
    assert!(run(&one, &rules).is_err());
}

#[test]
fn a_proxy_is_declared_for_one_listener_at_a_time() {
    let unrelated = script("function envoy_on_response(h) end");
    let old = two_listeners(unrelated.clone(), unrelated);
    let Err(IntoError::Refused(refusals)) = run(&old, &set_by("nginx", None)) else {
        panic!("accepted")
    };
    assert!(refusals.all().iter().all(|it| it.instead.contains("--listener")));

    let half = run(&old, &set_by("nginx", Some("edge"))).unwrap();
    let half = Bootstrap(serde_json::from_str(&half.text).unwrap());
    assert!(run(&half, &set_by("nginx", Some("partners"))).is_ok());
    let Err(IntoError::Refused(refusals)) = run(&half, &set_by("haproxy", Some("partners"))) else {
        panic!("accepted")
    };
    assert_eq!(ids(&refusals), ["clients-collide"]);
}

#[test]
fn a_path_that_needs_no_token_gets_the_missing_rule_as_advice() {
    let mut old = behind(issuer("login"));
    old.filters(0)[0]["typed_config"]["rules"][0]["match"]["prefix"] = json!("/admin");
    for rules in [RULES, BY_HEADER] {
        let advice = refusal(&old, rules).instead;
        assert!(
            advice.contains(r#"prefix: "/v1/payments" }, requires: { provider_name: a }"#),
            "{advice}"
        );
    }
}

#[test]
fn a_cluster_of_the_user_does_not_become_the_state_server_by_its_name() {
    let with_port = |port: u16| {
        let address = json!({ "socket_address": { "address": "127.0.0.1", "port_value": port } });
        let endpoints = json!([{ "lb_endpoints": [{ "endpoint": { "address": address } }] }]);
        let cluster = json!({ "name": "latchkey", "load_assignment": { "endpoints": endpoints } });
        let mut it = envoy();
        it.at("static_resources.clusters").as_array_mut().unwrap().push(cluster);
        it
    };
    assert!(refusal(&with_port(8082), RULES).what.contains("a cluster `latchkey`"));
    let at = |state: &str| IntoRequest { state: Some(state.parse().unwrap()), ..with_rules(RULES) };
    assert!(run(&with_port(8082), &at("127.0.0.1:7070")).is_err());
    assert!(run(&with_port(8082), &at("127.0.0.1:8082")).is_ok());
    assert!(run(&with_port(7070), &with_rules(RULES)).is_ok());
}

#[test]
fn an_error_in_a_flag_names_the_flag_and_no_line() {
    let rules = document(Document::COMMAND_LINE, &RULES.replace("payments", "payments/*"));
    let request = IntoRequest { rules: Some(rules), ..IntoRequest::default() };
    let Err(IntoError::Input(error)) = run(&envoy(), &request) else { panic!("accepted") };
    assert!(error.to_string().starts_with("the command line: --path: "), "{error}");
}

#[test]
fn two_scripts_that_name_clients_may_collide() {
    let login =
        |service: &str| on_request(&format!("h:headers():replace('x-user', ask('{service}'))"));
    for (second, is_in_doubt) in [("staff", false), ("partners", true)] {
        let new = fitted(&two_listeners(login("staff"), login(second)), &with_rules(BY_HEADER));
        assert_eq!(new.ids().contains(&"clients-may-collide"), is_in_doubt);
    }
}

#[test]
fn providers_without_an_issuer_differ_by_their_keys() {
    let mut new = fitted(&behind(issuer("login")), &with_rules(RULES));
    let config = &mut new.filters(0)[0]["typed_config"];
    let provider =
        |file| json!({ "local_jwks": { "filename": file }, "payload_in_metadata": "jwt_payload" });
    config["providers"] = json!({ "a": provider("a.json"), "b": provider("b.json") });
    config["rules"][0]["requires"] = json!({ "allow_missing": {} });
    assert!(new.ids().contains(&"clients-collide"));
}

#[test]
fn an_empty_requirement_sets_no_header() {
    let mut old = behind(issuer("login"));
    old.filters(0)[0]["typed_config"]["rules"][0]["requires"] = json!({});
    assert!(refusal(&old, BY_HEADER).what.contains("asks for no token"));
}

/// Whether `check` warns if the first of two routes has these fields.
fn is_routing_reported(first: &Value, fingerprint: &[&str]) -> bool {
    let mut file = envoy();
    let usual = file.route(0, "").clone();
    let routes = file.manager(0, "route_config.virtual_hosts.0.routes");
    *routes = json!([usual, usual]);
    routes[0].as_object_mut().unwrap().extend(first.as_object().unwrap().clone());

    let mut rules: Value = serde_json::from_str(RULES).unwrap();
    rules["rules"][0]["fingerprint"] = json!({ "headers": fingerprint });
    rules["rules"][0]["execute"] = json!({ "mode": "attached" });
    let new = run(&file, &with_rules(&rules.to_string())).unwrap();
    ids(&new.findings).contains(&"routing-header-ignored")
}

#[test]
fn a_header_that_chooses_the_service_gets_a_warning_unless_the_rule_compares_it() {
    let matching = |list: &str, name: &str, cluster: &str| {
        let conditions = json!([{ "name": name, "string_match": { "exact": "b" } }]);
        json!({ "match": { "prefix": "/", list: conditions }, "route": { "cluster": cluster } })
    };
    let clusters = json!([{ "name": "payments", "weight": 1 }, { "name": "other", "weight": 1 }]);
    let weighted = json!({ "clusters": clusters, "header_name": "x-brand" });

    for (route, compared) in [
        (matching("headers", "X-Brand", "other"), "x-brand"),
        (matching("cookies", "brand", "other"), "cookie:brand"),
        (json!({ "route": { "cluster_header": "x-brand" } }), "x-brand"),
        (json!({ "route": { "weighted_clusters": weighted } }), "x-brand"),
    ] {
        assert!(is_routing_reported(&route, &[]), "{route}");
        assert!(!is_routing_reported(&route, &[compared]), "{route}");
    }
    for (name, cluster) in
        [("x-brand", "payments"), ("x-tenant-id", "other"), ("content-type", "other")]
    {
        assert!(!is_routing_reported(&matching("headers", name, cluster), &[]), "{name}");
    }
}
