//! `--into` and `check` for listeners and routes that change while Envoy runs.

use latchkey_envoy_files::{
    Document, Findings, Fitted, IntoError, IntoRequest, check, into, remove,
};
use serde_json::{Value, json};

use crate::bootstrap::{self, Bootstrap, document, ids, transcoder};
use crate::into::{RULES, envoy, fitted, rules, run, with_rules};

pub(crate) const LINTS: [&str; 3] = ["cluster-from-cds", "json-unguarded", "rule-timeout-missing"];

const LISTENER: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";

/// Running Envoys have a cluster of this name, so a change of it costs each user a restart.
const INNER_OF_EDGE: &str = "latchkey_execute_a7ac375a";

fn text(name: &str, value: &Value) -> Document {
    document(name, &format!("{value:#}"))
}

fn parsed(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

fn names(list: &Value) -> Vec<&str> {
    list.as_array().into_iter().flatten().map(|item| item["name"].as_str().unwrap()).collect()
}

fn with_rds(mut envoy: Bootstrap) -> (Bootstrap, Document) {
    let mut routes = envoy.manager(0, "route_config").take();
    bootstrap::remove(envoy.manager(0, ""), "route_config");
    routes["@type"] = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration".into();
    routes["name"] = "api".into();
    // Unseen routes may choose a rule, so `check` wants normalised paths.
    *envoy.manager(0, "normalize_path") = true.into();
    *envoy.manager(0, "merge_slashes") = true.into();
    *envoy.manager(0, "path_with_escaped_slashes_action") = "UNESCAPE_AND_REDIRECT".into();
    let source = json!({ "api_config_source": { "api_type": "GRPC" } });
    *envoy.manager(0, "rds") = json!({ "route_config_name": "api", "config_source": source });
    (envoy, text("rds.json", &json!({ "resources": [routes] })))
}

/// Moves the first listener into a file for LDS.
fn with_lds(mut envoy: Bootstrap) -> (Document, Document) {
    let mut listener = envoy.at("static_resources.listeners").as_array_mut().unwrap().remove(0);
    listener["@type"] = LISTENER.into();
    *envoy.at("dynamic_resources.lds_config.path_config_source.path") = "lds.json".into();
    (text("envoy.json", &envoy.0), text("lds.json", &json!({ "resources": [listener] })))
}

fn run_with(envoy: &Document, resources: &Document, request: IntoRequest) -> Fitted {
    into(envoy, &IntoRequest { resources: vec![resources.clone()], ..request }).unwrap()
}

fn refusals(result: Result<Fitted, IntoError>) -> Findings {
    let Err(IntoError::Refused(findings)) = result else { panic!("{result:?}") };
    *findings
}

/// A filter that calls directly, although its user has not asked for that.
fn direct_by_default() -> Bootstrap {
    let mut direct = fitted(&envoy(), &crate::into::direct_rules());
    direct.rule(|rule| rule["execute"] = json!({ "direct": true }));
    direct
}

fn rewriting() -> Bootstrap {
    let mut envoy = envoy();
    *envoy.route(0, "route.prefix_rewrite") = json!("/a/");
    envoy
}

#[test]
fn routes_that_come_by_rds_are_shared_with_the_users_config_source() {
    let (mut old, routes) = with_rds(envoy());
    let mut new = fitted(&old, &with_rules(RULES));
    assert_eq!(
        rules(&mut new)["rules"][0]["execute"],
        json!({ "cluster": "latchkey_execute", "context": true })
    );
    assert_eq!(new.manager(1, "rds"), old.manager(0, "rds"));
    assert!(run(&old, &with_rules(RULES)).unwrap().lacks_routes);

    let with_routes = run_with(&text("envoy.json", &old.0), &routes, with_rules(RULES));
    assert!(!with_routes.lacks_routes);
    assert_eq!(with_routes.resources[0].text, routes.text);

    *new.manager(0, "rds.route_config_name") = "other".into();
    assert!(new.ids().contains(&"inner-route-differs"));
}

#[test]
fn latchkeys_own_filters_under_rds_are_not_taken_for_a_login() {
    let mut old = rewriting();
    old.filters(0).remove(0);
    let (old, routes) = with_rds(old);
    let rules = r#"{ "rules": [{ "paths": ["/v1/payments"], "client": { "fixed": "shop" }, "key": { "body": "id" } }] }"#;
    let new = run_with(&text("envoy.json", &old.0), &routes, with_rules(rules));
    assert!(new.text.contains("lua.v3.Lua"));
    assert!(ids(&new.findings).contains(&"authentication-missing"));
}

#[test]
fn a_direct_filter_under_rds_gets_the_internal_listener_that_check_advises() {
    let (direct, _) = with_rds(direct_by_default());
    let mut new = fitted(&direct, &IntoRequest::default());
    assert_eq!(
        rules(&mut new)["rules"][0]["execute"],
        json!({ "cluster": "latchkey_execute", "context": true })
    );
}

#[test]
fn unseen_routes_may_repeat_requests_without_a_key() {
    let (old, _) = with_rds(envoy());
    let optional_key = RULES.replace(r#""client""#, r#""key": { "required": false }, "client""#);
    let new = run(&old, &with_rules(&optional_key)).unwrap();
    assert!(new.reasons.join(" ").contains("a route outside these files"), "{:?}", new.reasons);
    assert!(!new.text.contains("keep"));
}

fn ask_for_certificates(envoy: &mut Bootstrap) {
    let tls = json!({ "common_tls_context": { "validation_context": {} } });
    *envoy.chain(0, "transport_socket.typed_config") = tls;
}

#[test]
fn rules_are_attached_if_a_later_route_may_read_a_certificate() {
    let (plain, _) = with_rds(envoy());
    let shared = fitted(&plain, &with_rules(RULES));
    let (direct, _) = with_rds(direct_by_default());

    for (mut old, has_latchkey) in [(plain, false), (shared, true), (direct, true)] {
        ask_for_certificates(&mut old);
        assert_eq!(old.ids().contains(&"execution-differs"), has_latchkey);

        let request = if has_latchkey { IntoRequest::default() } else { with_rules(RULES) };
        let mut new = Bootstrap(parsed(&run(&old, &request).unwrap().text));
        assert_eq!(rules(&mut new)["rules"][0]["execute"], json!({ "mode": "attached" }));
        assert_eq!(new.findings().exit_code(false), 0, "{:?}", new.ids());
    }
}

#[test]
fn a_user_who_shows_the_routes_can_keep_certificates_detached() {
    let (mut old, routes) = with_rds(envoy());
    ask_for_certificates(&mut old);
    let detached = RULES.replace(r#""client""#, r#""execute": { "mode": "detached" }, "client""#);
    assert_eq!(ids(&refusals(run(&old, &with_rules(&detached)))), ["execution-differs"]);

    let new = run_with(&text("envoy.json", &old.0), &routes, with_rules(&detached));
    assert!(new.text.contains("latchkey_execute"));
}

#[test]
fn under_lds_the_copy_is_next_to_its_original_and_a_new_route_needs_no_restart() {
    let (old, old_lds) = with_lds(envoy());
    let first = run_with(&old, &old_lds, with_rules(RULES));
    let mut lds = parsed(&first.resources[0].text);
    assert_eq!(names(&lds["resources"]), ["edge", INNER_OF_EDGE]);
    assert_eq!(names(&parsed(&first.text)["static_resources"]["listeners"]), [""; 0]);
    assert!(!first.can_reload);

    let started = document("envoy.json", &first.text);
    let removed = remove(&started, &first.resources, None).unwrap();
    assert_eq!((removed.text, &removed.resources[0].text), (old.text, &old_lds.text));

    let manager = &mut lds["resources"][0]["filter_chains"][0]["filters"][0]["typed_config"];
    manager["route_config"]["virtual_hosts"][0]["routes"][0]["route"]["prefix_rewrite"] =
        "/b/".into();
    let lds = text("lds.json", &lds);
    let second = run_with(&started, &lds, with_rules(RULES));
    assert_eq!(second.resources[0].text.matches("/b/").count(), 2);
    assert!(second.can_reload);

    let more_paths = RULES.replace(r#""/v1/payments""#, r#""/v1/payments", "/v1/refunds""#);
    assert!(!run_with(&started, &lds, with_rules(&more_paths)).can_reload);
}

#[test]
fn under_lds_an_internal_listeners_name_follows_from_its_listener() {
    let called_by = |listeners: [&str; 2]| {
        let (bootstrap, lds) = with_lds(envoy());
        let mut lds = parsed(&lds.text);
        let mut all = listeners.map(|_| lds["resources"][0].clone());
        for (listener, name) in all.iter_mut().zip(listeners) {
            listener["name"] = name.into();
        }
        lds["resources"] = json!(all);

        let new = run_with(&bootstrap, &text("lds.json", &lds), with_rules(RULES));
        let new = parsed(&new.resources[0].text);
        listeners.map(|name| {
            let all = new["resources"].as_array().unwrap();
            let own = all.iter().find(|listener| listener["name"] == name).unwrap().to_string();
            own.split_once("latchkey_execute_").unwrap().1[..8].to_owned()
        })
    };
    let [a, b] = called_by(["a", "b"]);
    assert_ne!(a, b);
    assert_eq!(called_by(["b", "a"]), [b.clone(), a.clone()]);
    let [other, same] = called_by(["c", "b"]);
    assert!(other != a && same == b);
}

#[test]
fn filter_chains_with_one_name_get_internal_listeners_of_their_own() {
    let (bootstrap, lds) = with_lds(envoy());
    let mut lds = parsed(&lds.text);
    let listener = &mut lds["resources"][0];
    let mut chains = [0; 3].map(|_| listener["filter_chains"][0].clone());
    for (chain, name) in chains.iter_mut().zip(["http", "http", ""]) {
        chain["name"] = name.into();
    }
    chains[0]["filter_chain_match"] = json!({ "destination_port": 1 });
    chains[1]["filter_chain_match"] = json!({ "destination_port": 2 });
    listener["default_filter_chain"] = chains[2].clone();
    listener["filter_chains"] = json!(chains);

    let new = run_with(&bootstrap, &text("lds.json", &lds), with_rules(RULES));
    assert_eq!(names(&parsed(&new.resources[0].text)["resources"]).len(), 5);
}

#[test]
fn a_renamed_listener_leaves_its_old_cluster_for_the_envoys_that_still_have_it() {
    let (old, old_lds) = with_lds(envoy());
    let first = run_with(&old, &old_lds, with_rules(RULES));
    let mut lds = parsed(&first.resources[0].text);
    lds["resources"][0]["name"] = "renamed".into();

    let started = document("envoy.json", &first.text);
    let second = run_with(&started, &text("lds.json", &lds), with_rules(RULES));
    assert!(!second.resources[0].text.contains(INNER_OF_EDGE));
    assert!(second.text.contains(INNER_OF_EDGE) && !second.can_reload);
}

#[test]
fn a_copy_in_the_bootstrap_moves_to_its_original_with_a_restart() {
    let (old, old_lds) = with_lds(fitted(&rewriting(), &with_rules(RULES)));
    let new = run_with(&old, &old_lds, IntoRequest::default());
    assert_eq!(names(&parsed(&new.resources[0].text)["resources"]), ["edge", INNER_OF_EDGE]);
    assert_eq!(names(&parsed(&new.text)["static_resources"]["listeners"]), [""; 0]);
    assert!(!new.can_reload);
}

#[test]
fn a_second_run_guards_a_new_listener_unless_the_user_has_left_it_out() {
    let mut old = fitted(&envoy(), &with_rules(RULES));
    let mut later = envoy().listener(0).take();
    later["name"] = "secure".into();
    old.at("static_resources.listeners").as_array_mut().unwrap().push(later);
    let filters = |text: &str| text.matches("\"vm_id\"").count();

    let both = run(&old, &with_rules(RULES)).unwrap();
    assert_eq!((filters(&both.text), both.warnings), (2, Vec::new()));

    let only = |name: &str| IntoRequest { listener: Some(name.to_owned()), ..with_rules(RULES) };
    let half = Bootstrap(serde_json::from_str(&run(&old, &only("edge")).unwrap().text).unwrap());
    let again = run(&half, &with_rules(RULES)).unwrap();
    assert_eq!(filters(&again.text), 1);
    assert!(again.warnings.join(" ").contains("`--listener secure`"), "{:?}", again.warnings);
    assert_eq!(run(&fitted(&half, &only("secure")), &with_rules(RULES)).unwrap().warnings, [""; 0]);
}

/// The `/config_dump` of an Envoy whose control plane serves everything.
fn served(mut envoy: Bootstrap) -> Findings {
    let mut all = |list: &str, wrap: fn(&Value) -> Value| {
        envoy.at(list).as_array().unwrap().iter().map(wrap).collect::<Vec<_>>()
    };
    let listeners =
        all("static_resources.listeners", |it| json!({ "active_state": { "listener": it } }));
    let clusters = all("static_resources.clusters", |it| json!({ "cluster": it }));
    let bootstrap = json!({
        "dynamic_resources": { "lds_config": { "ads": {} }, "cds_config": { "ads": {} } },
        "bootstrap_extensions": envoy.0["bootstrap_extensions"],
    });

    let kind = |name: &str| format!("type.googleapis.com/envoy.admin.v3.{name}ConfigDump");
    let dump = json!({ "configs": [
        { "@type": kind("Bootstrap"), "bootstrap": bootstrap },
        { "@type": kind("Listeners"), "dynamic_listeners": listeners },
        { "@type": kind("Clusters"), "dynamic_active_clusters": clusters },
    ] });
    check(None, Some(&text("dump.json", &dump))).unwrap()
}

#[test]
fn a_running_envoy_shows_our_clusters_in_cds_and_an_old_copy_with_the_guide_for_it() {
    let mut new = fitted(&rewriting(), &with_rules(RULES));
    assert_eq!(
        ids(&served(Bootstrap(new.0.clone()))),
        ["cluster-from-cds", "cluster-from-cds", "not-judged"]
    );

    *new.route(0, "route.prefix_rewrite") = json!("/b/");
    let found = served(new);
    let old_copy = &found.all()[0];
    assert_eq!(old_copy.lint.id(), "inner-route-differs");
    assert!(
        old_copy.instead.contains("docs/envoy-files.md#your-own-control-plane"),
        "{}",
        old_copy.instead
    );
}

#[test]
fn an_owners_buffer_limit_stays_unless_the_routes_come_by_rds() {
    let mut old = envoy();
    let download = json!({ "match": { "prefix": "/files" }, "route": { "cluster": "payments" } });
    old.manager(0, "route_config.virtual_hosts.0.routes")
        .as_array_mut()
        .unwrap()
        .insert(0, download);
    old.listener(0)["per_connection_buffer_limit_bytes"] = 32_768.into();
    *old.manager(0, "request_timeout") = "0.5s".into();

    let reasons = run(&old, &with_rules(RULES)).unwrap().reasons.join(" ");
    for said in
        ["from 32768 to 2097152 on guarded routes", "`request_timeout` from 0.5s to", "1.37"]
    {
        assert!(reasons.contains(said), "{reasons}");
    }
    let mut new = fitted(&old, &with_rules(RULES));
    assert_eq!(new.listener(0)["per_connection_buffer_limit_bytes"], 32_768);
    let routes = new.manager(0, "route_config.virtual_hosts.0.routes");
    assert_eq!(routes[0].get("request_body_buffer_limit"), None);
    assert_eq!(routes[1]["request_body_buffer_limit"], 2_097_152);

    let mut new = fitted(&with_rds(old).0, &with_rules(RULES));
    assert_eq!(new.listener(0)["per_connection_buffer_limit_bytes"], 2_097_152);
}

#[test]
fn a_route_without_a_timeout_has_a_note_until_its_rule_has_one() {
    let mut old = envoy();
    *old.route(0, "route.timeout") = "0s".into();
    assert_eq!(fitted(&old, &with_rules(RULES)).ids(), ["rule-timeout-missing"]);

    let chosen = RULES.replace(r#""client""#, r#""execute": { "timeout_ms": 30000 }, "client""#);
    assert_eq!(fitted(&old, &with_rules(&chosen)).ids(), [""; 0]);
}

#[test]
fn no_route_is_called_guarded_if_a_later_filter_changes_paths() {
    let mut old = envoy();
    let filter = transcoder();
    let service = format!("/{}/", filter["typed_config"]["services"][0].as_str().unwrap());
    old.filters(0).insert(1, filter);
    *old.route(0, "match.prefix") = service.as_str().into();
    *old.route(0, "route.timeout") = "30s".into();

    let findings = |paths: &[&str]| {
        let rule = json!({ "paths": paths, "client": { "jwt_claim": "sub" }, "execute": { "mode": "attached" } });
        let new = run(&old, &with_rules(&json!({ "rules": [rule] }).to_string())).unwrap();
        check(None, Some(&document("envoy.json", &new.text))).unwrap()
    };
    let only_grpc = findings(&[&service]);
    assert!(ids(&only_grpc).contains(&"json-unguarded"));
    let listed = parsed(&latchkey_envoy_files::json(&only_grpc));
    assert_eq!(listed["routes"][0]["coverage"], "not_judged");
    assert_eq!(findings(&[&service, "/v1/"]).exit_code(true), 0);
}

#[test]
fn a_quota_that_depends_on_the_services_host_is_refused() {
    let mut old = envoy();
    let action =
        json!({ "metadata": { "descriptor_key": "zone", "source": "CLUSTER_LOCALITY_ENTRY" } });
    *old.route(0, "route.rate_limits") = json!([{ "actions": [action] }]);
    fitted(&old, &with_rules(RULES));

    *old.route(0, "route.rate_limits.0.apply_on_stream_done") = true.into();
    assert_eq!(ids(&refusals(run(&old, &with_rules(RULES)))), ["execution-differs"]);
}

#[test]
fn the_route_that_turns_authentication_off_is_named() {
    let mut old = envoy();
    old.filters(0)[0] = bootstrap::filter("keys", "api_key_auth.v3.ApiKeyAuth");
    old.filters(0)[0]["typed_config"]["forwarding"] = json!({ "header": "x-client" });
    let off = json!({ "@type": "type.googleapis.com/envoy.config.route.v3.FilterConfig", "disabled": true });
    let open = json!({
        "match": { "path": "/v1/login" },
        "route": { "cluster": "payments" },
        "typed_per_filter_config": { "keys": off },
    });
    old.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap().insert(0, open);

    let rules = r#"{ "rules": [{ "paths": ["/v1/"], "client": { "header": "x-client" } }] }"#;
    let found = refusals(run(&old, &with_rules(rules)));
    assert!(found.all()[0].place.path.ends_with("routes[0]"), "{:#?}", found.all());

    *old.route(0, "metadata.filter_metadata.latchkey.rule") = "off".into();
    run(&old, &with_rules(rules)).unwrap();
}
