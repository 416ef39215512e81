//! What `--into` makes of a file. `tests/tests/gateway/platforms/existing_envoy/` runs the results.

use latchkey_envoy_files::{Fitted, IntoError, IntoRequest, check, into, remove};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, document, filter, ids, jwt};

pub(crate) const RULES: &str = r#"{ "rules": [{ "paths": ["/v1/payments"], "client": { "jwt_claim": "sub" }, "on_conflict": { "reject": {} } }] }"#;

pub(crate) const LINTS: [&str; 6] = [
    "field-inherited",
    "file-outdated",
    "rules-outdated",
    "protection-dropped",
    "upgrade-skips-filter",
    "rule-timeout-below-route",
];

/// A user's Envoy without Latchkey: `jwt_authn`, one route and one cluster.
pub(crate) fn envoy() -> Bootstrap {
    let mut authentication = jwt("/", &json!({ "provider_name": "a" }));
    authentication["typed_config"]["providers"]["a"] = json!({ "issuer": "login" });
    let route = json!({ "match": { "prefix": "/" }, "route": { "cluster": "payments" } });
    let manager = json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
        "http_filters": [authentication, filter("router", "router.v3.Router")],
        "route_config": { "virtual_hosts": [{ "name": "api", "domains": ["*"], "routes": [route] }] },
    });
    let chain = json!({ "filters": [{ "name": "http", "typed_config": manager }] });
    Bootstrap(json!({ "static_resources": {
        "listeners": [{ "name": "edge", "filter_chains": [chain] }],
        "clusters": [{ "name": "payments" }],
    } }))
}

pub(crate) fn with_rules(rules: &str) -> IntoRequest {
    IntoRequest { rules: Some(document("rules.json", rules)), ..IntoRequest::default() }
}

pub(crate) fn direct_rules() -> IntoRequest {
    with_rules(&RULES.replace(r#""paths""#, r#""execute": { "direct": true }, "paths""#))
}

pub(crate) fn run(envoy: &Bootstrap, request: &IntoRequest) -> Result<Fitted, IntoError> {
    into(&document("envoy.json", &format!("{:#}", envoy.0)), request)
}

/// The new file. It passes `check --strict`, and a second run changes nothing, with or without rules.
/// If Latchkey is new in it, a removal gives back the old file.
pub(crate) fn fitted(envoy: &Bootstrap, request: &IntoRequest) -> Bootstrap {
    let new = document("envoy.json", &run(envoy, request).unwrap().text);
    let findings = check(None, Some(&new)).unwrap();
    assert_eq!(findings.exit_code(true), 0, "{:#?}", findings.all());
    for again in [request, &IntoRequest::default()] {
        assert_eq!(into(&new, again).unwrap().text, new.text);
    }
    let old = format!("{:#}", envoy.0);
    if !old.contains("latchkey_plugin.wasm") {
        assert_eq!(remove(&new, &[], None).unwrap().text, old);
    }
    Bootstrap(serde_json::from_str(&new.text).unwrap())
}

pub(crate) fn rules(envoy: &mut Bootstrap) -> Value {
    serde_json::from_str(envoy.plugin("configuration.value").as_str().unwrap()).unwrap()
}

#[test]
fn the_limit_of_frames_rises_as_far_as_needed_unless_the_user_has_set_one() {
    const FRAMES: &str = "http2_protocol_options.max_outbound_frames";
    assert_eq!(*fitted(&envoy(), &with_rules(RULES)).manager(0, FRAMES), 70_000);

    let mut few_streams = envoy();
    *few_streams.manager(0, "http2_protocol_options.max_concurrent_streams") = json!(10);
    assert_eq!(*fitted(&few_streams, &with_rules(RULES)).manager(0, FRAMES), 20_520);

    let mut own = envoy();
    *own.manager(0, FRAMES) = json!(5_000);
    let new = run(&own, &with_rules(RULES)).unwrap();
    assert_eq!(*Bootstrap(serde_json::from_str(&new.text).unwrap()).manager(0, FRAMES), 5_000);
    assert!(ids(&new.findings).contains(&"frame-limit-too-low"));
}

#[test]
fn a_provider_keeps_its_key_in_a_request_without_a_body() {
    let derived = RULES.replace(r#""client""#, r#""key": { "upstream": "derived" }, "client""#);
    let asking = RULES.replace(r#""client""#, r#""on_ambiguous": "ask", "client""#);
    for (versions, has_tls, expected, advice) in [
        (vec![&derived], true, json!("derived"), Some("write `operation`")),
        (vec![&derived, &asking], true, json!("derived"), Some("write `operation`")),
        (vec![&derived], false, Value::Null, None),
        (vec![&asking], true, Value::Null, Some("no longer has `Idempotency-Key`")),
    ] {
        let mut file = envoy();
        if has_tls {
            *file.at("static_resources.clusters.0.transport_socket") = json!({ "name": "tls" });
        }
        for version in versions {
            file = fitted(&file, &with_rules(version));
        }
        // A service that removes duplicates must not be told to give up its key.
        let reasons = run(&file, &with_rules(&asking)).unwrap().reasons.concat();
        assert!(!reasons.contains("write `operation`"), "{reasons}");

        let reasons = run(&file, &with_rules(RULES)).unwrap().reasons.concat();
        assert!(advice.is_none_or(|advice| reasons.contains(advice)), "{reasons}");
        let mut last = fitted(&file, &with_rules(RULES));
        assert_eq!(rules(&mut last)["rules"][0]["key"]["upstream"], expected);
    }
}

fn filter_names(envoy: &mut Bootstrap) -> Vec<String> {
    envoy.filters(0).iter().map(|it| it["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_rule_can_ask_for_a_direct_call_if_its_route_changes_nothing() {
    let mut rewriting = envoy();
    *rewriting.route(0, "route.prefix_rewrite") = json!("/a/");
    let reasons = run(&rewriting, &direct_rules()).unwrap().reasons.concat();
    assert!(
        reasons.contains("asks for a direct call, but uses the internal listener"),
        "{reasons}"
    );

    let mut new = fitted(&fitted(&envoy(), &with_rules(RULES)), &direct_rules());
    assert_eq!(
        rules(&mut new)["rules"][0]["execute"],
        json!({ "mode": "detached", "direct": true })
    );
    assert_eq!(filter_names(&mut new), ["jwt", "latchkey", "router"]);
    assert_eq!(new.at("static_resources.listeners").as_array().unwrap().len(), 1);
}

#[test]
fn a_route_that_only_rejects_upgrades_needs_no_internal_listener() {
    let mut old = envoy();
    let not_get =
        json!({ "name": ":method", "string_match": { "exact": "GET" }, "invert_match": true });
    let conditions = json!({ "prefix": "/", "headers": [{ "name": "upgrade", "present_match": true }, not_get] });
    let route = json!({ "match": conditions, "direct_response": { "status": 403 } });
    old.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap().insert(0, route);
    let mut new = fitted(&old, &direct_rules());
    assert_eq!(rules(&mut new)["rules"][0]["execute"]["direct"], true);
}

#[test]
fn an_execution_has_at_least_the_time_of_its_route() {
    let mut old = envoy();
    *old.route(0, "route.timeout") = json!("90s");
    *old.route(0, "route.retry_policy") = json!({ "retry_on": "5xx", "per_try_timeout": "1s" });
    let mut new = fitted(&old, &with_rules(RULES));
    assert_eq!(rules(&mut new)["rules"][0]["execute"]["timeout_ms"], 90_000);
}

#[test]
fn latchkey_moves_behind_a_filter_that_is_added_later() {
    let new = fitted(&envoy(), &with_rules(RULES));
    let mut edited = Bootstrap(new.0);
    edited.filters(0).insert(2, filter("limit", "local_ratelimit.v3.LocalRateLimit"));
    assert_eq!(edited.findings().exit_code(false), 1);
    let names = filter_names(&mut fitted(&edited, &IntoRequest::default())).join(" ");
    assert_eq!(names, "jwt limit latchkey router");
}

#[test]
fn an_attached_latchkey_comes_before_the_grpc_bridges_and_after_authentication() {
    let mut old = envoy();
    *old.route(0, "route.timeout") = json!("30s");
    old.filters(0).insert(1, filter("web", "grpc_web.v3.GrpcWeb"));
    old.filters(0).insert(2, filter("connect", "connect_grpc_bridge.v3.FilterConfig"));
    let rules = r#"{ "rules": [{
        "paths": ["/pay.Pay/Charge"], "client": { "jwt_claim": "sub" }, "execute": { "mode": "attached" }
    }] }"#;
    let mut new = fitted(&old, &with_rules(rules));
    assert_eq!(
        filter_names(&mut new),
        ["jwt", "latchkey_route", "latchkey", "web", "connect", "router"]
    );
}

#[test]
fn observing_differs_from_enforcing_by_one_word() {
    let mut old = envoy();
    *old.route(0, "route.prefix_rewrite") = json!("/a/");
    let mut observing = fitted(&old, &IntoRequest { observe: true, ..with_rules(RULES) });
    assert_eq!(rules(&mut observing)["mode"], "observe");
    assert_eq!(fitted(&observing, &with_rules(RULES)).0, fitted(&old, &with_rules(RULES)).0);
}

#[test]
fn new_rules_keep_the_namespace_and_cannot_lose_stored_keys() {
    let named = RULES.replacen('{', r#"{ "namespace": "shop","#, 1);
    let new = fitted(&envoy(), &with_rules(&named));
    let more = RULES.replace(r#""/v1/payments""#, r#""/v1/payments", "/v1/refunds""#);
    assert_eq!(rules(&mut fitted(&new, &with_rules(&more)))["namespace"], "shop");
    let other_client = with_rules(&RULES.replace("sub", "email"));
    let Err(IntoError::Refused(refusals)) = run(&new, &other_client) else { panic!("accepted") };
    assert_eq!(ids(&refusals), ["keys-forgotten"]);
}

#[test]
fn a_hand_written_internal_listener_stays_as_it_is() {
    let old = Bootstrap::new();
    assert_eq!(fitted(&old, &IntoRequest::default()).0, old.0);
}

#[test]
fn a_listener_that_only_redirects_gets_no_filter() {
    let mut old = envoy();
    let copy = old.listener(0).clone();
    old.at("static_resources.listeners").as_array_mut().unwrap().push(copy);
    *old.manager(1, "route_config.virtual_hosts.0.routes.0") =
        json!({ "match": { "prefix": "/" }, "redirect": { "https_redirect": true } });
    assert_eq!(fitted(&old, &with_rules(RULES)).listener(1), old.listener(1));
}

#[test]
fn envoy_chooses_the_route_again_after_a_script() {
    let mut old = envoy();
    old.filters(0).insert(1, filter("script", "lua.v3.Lua"));
    let conditions = json!({ "prefix": "/", "headers": [{ "name": "x-plan" }] });
    let gold = json!({ "match": conditions, "route": { "cluster": "payments" } });
    old.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap().insert(0, gold);
    let mut new = fitted(&old, &direct_rules());
    assert_eq!(filter_names(&mut new), ["jwt", "script", "latchkey_route", "latchkey", "router"]);
    new.filters(0).remove(2);
    assert_eq!(new.ids(), ["execution-differs"]);
}

#[test]
fn a_gateway_that_enforces_can_go_back_to_observing() {
    let enforcing = fitted(&envoy(), &with_rules(RULES));
    let back = run(&enforcing, &IntoRequest { observe: true, ..with_rules(RULES) }).unwrap();
    assert!(back.dropped.iter().any(|it| it.contains("retries run again")), "{:?}", back.dropped);
    assert_eq!(back.findings.exit_code(false), 0);
}

#[test]
fn a_change_of_mode_is_announced() {
    let observing = fitted(&envoy(), &IntoRequest { observe: true, ..with_rules(RULES) });
    let switch = |request: IntoRequest| {
        let new = run(&observing, &request).unwrap();
        let is_announced =
            new.reasons.iter().any(|reason| reason.contains("enforces, and refuses"));
        (new.rules.text.contains("observe"), is_announced)
    };
    assert_eq!(switch(IntoRequest::default()), (true, false));
    assert_eq!(switch(IntoRequest { enforce: true, ..IntoRequest::default() }), (false, true));
    assert_eq!(switch(with_rules(RULES)), (false, true));
}

#[test]
fn mappers_of_local_replies_do_not_get_the_responses_of_the_service() {
    let mut old = envoy();
    let own = json!({ "filter": { "status_code_filter": {} }, "status_code": 503 });
    *old.manager(0, "local_reply_config.mappers") = json!([own]);
    let mut new = fitted(&old, &with_rules(RULES));
    assert_eq!(new.manager(0, "local_reply_config.mappers.1"), &own);
}

/// A word of the cause, and a change that makes `--into` refuse.
type Refusal = (&'static str, fn(&mut Bootstrap));

#[rustfmt::skip]
const REFUSALS: &[Refusal] = &[
    ("request_mirror_policies", |it| *it.route(0, "route.request_mirror_policies") = json!([{ "cluster": "payments" }])),
    ("internal_redirect_policy", |it| *it.route(0, "route.internal_redirect_policy") = json!({})),
    ("a_future_field", |it| *it.route(0, "route.a_future_field") = json!(true)),
    ("filter_state", |it| *it.route(0, "route.hash_policy") = json!([{ "filter_state": { "key": "a" } }])),
    ("ORIGINAL_DST", |it| *it.at("static_resources.clusters.0.type") = json!("ORIGINAL_DST")),
    ("sticky", |it| it.filters(0).insert(1, filter("sticky", "stateful_session.v3.StatefulSession"))),
    ("the router has no type", |it| it.filters(0)[1]["typed_config"] = json!({})),
    ("jwt_authn", |it| { it.filters(0).remove(0); }),
    ("/v1/payments", |it| *it.route(0, "match.prefix") = json!("/v2/")),
    ("Upgrade: websocket", own_filters_for_websockets),
    ("x-client-id", |it| {
        let claims = json!([{ "claim_name": "sub", "header_name": "x-client-id" }]);
        it.filters(0)[0]["typed_config"]["providers"]["a"]["claim_to_headers"] = claims;
        *it.route(0, "match.headers") = json!([{ "name": "x-client-id" }]);
    }),
    ("scoped_routes", |it| *it.manager(0, "scoped_routes.name") = json!("routes")),
    ("LDS", |it| it.0 = json!({ "dynamic_resources": { "lds_config": {} } })),
    ("each other's responses", |it| {
        let config = &mut it.filters(0)[0]["typed_config"];
        config["providers"]["b"] = json!({ "issuer": "partner" });
        let any = json!([{ "provider_name": "a" }, { "provider_name": "b" }]);
        config["rules"][0]["requires"] = json!({ "requires_any": { "requirements": any } });
    }),
    ("writes `:path`", |it| {
        let mut script = filter("script", "lua.v3.Lua");
        script["typed_config"]["inline_code"] = json!(r#"it:headers():replace(":path", "/pay")"#);
        it.filters(0).insert(1, script);
    }),
];

#[test]
fn a_refusal_names_its_cause_and_line_and_check_has_the_same_error() {
    for (cause, change) in REFUSALS {
        let mut old = envoy();
        change(&mut old);
        let result = run(&old, &with_rules(RULES));
        let Err(IntoError::Refused(refusals)) = result else { panic!("{cause}: {result:?}") };
        let refusal = refusals.all().iter().find(|it| it.what.contains(cause));
        let refusal = refusal.unwrap_or_else(|| panic!("{cause}: {:#?}", refusals.all()));
        assert!(refusal.place.line.is_some(), "{cause}");
        let found = old.findings_with_file(Some(RULES));
        assert!(
            found.all().iter().any(|it| it.what == refusal.what),
            "{cause}: {:#?}",
            found.all()
        );
    }
}

#[test]
fn tls_to_the_server_gives_envoy_the_node_that_it_then_needs() {
    let request = IntoRequest { state_tls: Some("/etc/envoy/tls".to_owned()), ..with_rules(RULES) };
    let mut envoy = envoy();
    assert_eq!(
        fitted(&envoy, &request).0["node"],
        json!({ "id": "gateway-1", "cluster": "gateways" })
    );
    envoy.0["node"] = json!({ "id": "mine" });
    assert_eq!(fitted(&envoy, &request).0["node"], json!({ "id": "mine", "cluster": "gateways" }));
}

fn own_filters_for_websockets(envoy: &mut Bootstrap) {
    let filters = [filter("router", "router.v3.Router")];
    *envoy.manager(0, "upgrade_configs") =
        json!([{ "upgrade_type": "websocket", "filters": filters }]);
}

#[test]
fn an_upgrade_with_its_own_filters_is_an_error_only_where_it_skips_latchkey() {
    let mut new = fitted(&envoy(), &direct_rules());
    own_filters_for_websockets(&mut new);
    assert_eq!(new.ids(), ["upgrade-skips-filter"]);
    *new.manager(0, "upgrade_configs.0.enabled") = json!(false);
    assert_eq!(new.ids(), [""; 0]);
    *new.route(0, "route.upgrade_configs") = json!([{ "upgrade_type": "WebSocket" }]);
    assert_eq!(new.ids(), ["upgrade-skips-filter"]);
    *new.manager(0, "upgrade_configs.0.filters") = json!(new.filters(0).clone());
    assert_eq!(new.ids(), [""; 0]);

    own_filters_for_websockets(&mut new);
    *new.route(0, "route.upgrade_configs.0.enabled") = json!(false);
    assert_eq!(new.ids(), [""; 0]);
}

#[test]
fn a_route_that_now_waits_longer_than_its_rule_is_reported() {
    let mut old = envoy();
    *old.route(0, "route.timeout") = json!("60s");
    let mut new = fitted(&old, &with_rules(RULES));
    for listener in 0..2 {
        *new.route(listener, "route.timeout") = json!("120s");
    }
    assert_eq!(new.ids(), ["rule-timeout-below-route"]);
    assert_eq!(run(&new, &IntoRequest::default()).unwrap().unchanged_findings, 1);

    *old.route(0, "route.timeout") = json!("0s");
    let reasons = run(&old, &with_rules(RULES)).unwrap().reasons;
    assert!(reasons.iter().any(|it| it.contains("has no timeout")), "{reasons:?}");
}

pub(crate) fn with_flags(paths: &[&str]) -> IntoRequest {
    let rules = json!({ "rules": [{ "paths": paths, "client": { "jwt_claim": "sub" } }] });
    IntoRequest { is_from_flags: true, ..with_rules(&rules.to_string()) }
}

#[test]
fn flags_change_only_the_paths_and_the_client_of_one_rule() {
    let client = json!({ "jwt_claim": "sub", "realm": "shop" });
    let written = json!({ "mode": "observe", "rules": [
        { "name": "orders", "paths": ["/v1/orders"], "client": client },
        { "name": "pay", "match": { "path_prefix": "/v1/payments", "methods": ["POST"] }, "client": client, "ttl_s": 604_800 },
    ] });
    let mut old = fitted(&envoy(), &with_rules(&written.to_string()));
    let paths = ["/v1/payments", "/v1/refunds"];
    let mut expected = rules(&mut old);
    expected["rules"][1]["paths"] = json!(paths);
    expected["rules"][1]["match"] = json!({ "methods": ["POST"] });
    assert_eq!(rules(&mut fitted(&old, &with_flags(&paths))), expected);

    for unclear in [&["/v1/new"][..], &["/v1/orders", "/v1/payments"]] {
        assert!(matches!(run(&old, &with_flags(unclear)), Err(IntoError::Input(_))), "{unclear:?}");
    }
}

#[test]
fn an_attached_filter_goes_before_grpc_web_and_after_cors() {
    let request = IntoRequest { attached: true, ..with_rules(RULES) };
    let (bridge, cors) =
        (filter("grpc_web", "grpc_web.v3.GrpcWeb"), filter("cors", "cors.v3.Cors"));
    for added in [[bridge.clone(), cors.clone()], [cors, bridge]] {
        let mut old = envoy();
        old.filters(0).splice(1..1, added);
        *old.route(0, "route.timeout") = json!("30s");
        let names = filter_names(&mut fitted(&old, &request));
        assert_eq!(names[1..], ["cors", "latchkey", "grpc_web", "router"]);
    }
}

#[test]
fn a_refusal_names_the_field_that_makes_the_file_work() {
    const LINE: &str = r#""execute": { "mode": "attached" }"#;
    let mut old = envoy();
    *old.at("static_resources.clusters.0.type") = json!("ORIGINAL_DST");
    let Err(IntoError::Refused(refusals)) = run(&old, &with_rules(RULES)) else {
        panic!("accepted")
    };
    assert!(refusals.all()[0].instead.contains(LINE), "{refusals:?}");
    run(&old, &with_rules(&RULES.replace(r#""paths""#, &format!(r#"{LINE}, "paths""#)))).unwrap();
}

#[test]
fn a_route_with_a_pattern_counts_only_if_a_guarded_request_can_take_it() {
    let with_mirror = |matches: &Value, path: &str| {
        let mut old = envoy();
        let action = json!({ "cluster": "payments", "request_mirror_policies": [{ "cluster": "payments" }] });
        let routes = old.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap();
        routes.insert(0, json!({ "match": matches, "route": action }));
        run(&old, &with_rules(&RULES.replace("/v1/payments", path))).is_ok()
    };
    let regex = |it: &str| json!({ "safe_regex": { "regex": it } });
    let template =
        |it: &str| json!({ "path_match_policy": { "typed_config": { "path_template": it } } });
    for path in ["/v1/payments", "/v1/payments/{id}/capture"] {
        for other in
            [regex("/static/.*"), regex("/(static|v2)/[a-z]+"), template("/files/{name=**}")]
        {
            assert!(with_mirror(&other, path), "{other} with {path}");
        }
        for same in [
            regex(".*"),
            regex("/static/.*|/v[0-9]/pay.*"),
            regex("/V1/PAYMENTS.*"),
            template("/{version}/**"),
        ] {
            assert!(!with_mirror(&same, path), "{same} with {path}");
        }
    }
}
