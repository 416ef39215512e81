//! Routes that match what a filter changes.

use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, filter};

const ERROR: &str = "route-changes";
const WARNING: &str = "route-may-change";
pub(crate) const LINTS: [&str; 2] = [ERROR, WARNING];

/// The findings about routes, if a route has these conditions and the first filter is this one.
fn found(
    mut envoy: Bootstrap,
    conditions: &Value,
    kind: &str,
    config: &Value,
) -> Vec<&'static str> {
    let mut first = filter("first", kind);
    first["typed_config"].as_object_mut().unwrap().extend(config.as_object().unwrap().clone());
    envoy.filters(0).insert(0, first);
    let mut route = json!({ "match": conditions, "route": { "cluster": "payments" } });
    route["match"]["prefix"] = json!("/");
    envoy
        .manager(0, "route_config.virtual_hosts.0.routes")
        .as_array_mut()
        .unwrap()
        .insert(0, route);
    envoy.ids().into_iter().filter(|it| LINTS.contains(it)).collect()
}

fn header(name: &str) -> Value {
    json!({ "headers": [{ "name": name }] })
}

#[test]
fn a_filter_may_not_change_what_routes_match_unless_it_clears_the_route() {
    const MUTATION: &str = "header_mutation.v3.HeaderMutation";
    const JWT: &str = "jwt_authn.v3.JwtAuthentication";
    const AUTHZ: &str = "ext_authz.v3.ExtAuthz";
    const LUA: &str = "lua.v3.Lua";
    let plan = header("X-Plan");
    let metadata = json!({ "dynamic_metadata": [{ "filter": "shop" }] });
    let query = json!({ "query_parameters": [{ "name": "plan" }] });
    let claims = json!([{ "header_name": "x-plan" }]);
    let allowed = json!({ "allowed_upstream_headers": { "patterns": [{ "prefix": "x-p" }] } });
    let removal = "function envoy_on_request(it) it:headers():remove('x-plan') end";
    let note =
        "function envoy_on_request(it) it:streamInfo():dynamicMetadata():set('shop', 'a', 1) end";
    #[rustfmt::skip]
    let cases = [
        (&plan, MUTATION, json!({ "mutations": { "request_mutations": [{ "remove": "x-plan" }] } }), Some(ERROR)),
        (&plan, MUTATION, json!({ "mutations": { "request_mutations": [{ "remove": "x-plan-b" }] } }), None),
        (&plan, MUTATION, json!({ "mutations": { "response_mutations": [{ "remove": "x-plan" }] } }), None),
        (&query, MUTATION, json!({ "mutations": { "query_parameter_mutations": [{ "remove": "plan" }] } }), Some(ERROR)),
        (&plan, JWT, json!({ "providers": { "a": { "claim_to_headers": claims } } }), Some(ERROR)),
        (&plan, JWT, json!({ "providers": { "a": { "claim_to_headers": claims, "clear_route_cache": true } } }), None),
        (&header("authorization"), JWT, json!({ "providers": { "a": {} } }), Some(ERROR)),
        (&header("authorization"), JWT, json!({ "providers": { "a": { "forward": true } } }), None),
        (&plan, AUTHZ, json!({ "http_service": { "authorization_response": allowed } }), Some(ERROR)),
        (&header("x-other"), AUTHZ, json!({ "http_service": { "authorization_response": allowed } }), None),
        (&plan, AUTHZ, json!({ "grpc_service": {} }), Some(WARNING)),
        (&plan, AUTHZ, json!({ "grpc_service": {}, "clear_route_cache": true }), None),
        (&plan, LUA, json!({ "inline_code": removal }), None),
        (&plan, LUA, json!({ "inline_code": removal, "clear_route_cache": false }), Some(ERROR)),
        (&metadata, LUA, json!({ "inline_code": note }), Some(ERROR)),
        (&metadata, "set_metadata.v3.Config", json!({ "metadata": [{ "metadata_namespace": "shop" }] }), Some(ERROR)),
    ];
    for (conditions, kind, config, expected) in cases {
        let found = found(Bootstrap::new(), conditions, kind, &config);
        assert_eq!(found, expected.as_slice(), "{kind} {config}");
    }
}

#[test]
fn routes_may_not_match_what_latchkey_changes_before_the_router() {
    let with = |envoy, name| found(envoy, &header(name), "buffer.v3.Buffer", &json!({}));
    let attached = || {
        let mut envoy = Bootstrap::new();
        envoy.execute_attached();
        envoy
    };
    assert_eq!(with(Bootstrap::new(), "idempotency-attempt"), [ERROR]);
    assert_eq!(with(Bootstrap::new(), "accept-encoding"), [""; 0]);
    assert_eq!(with(attached(), "accept-encoding"), [ERROR]);
    assert_eq!(with(attached(), "idempotency-key"), [""; 0]);
}

#[test]
fn a_route_may_not_refuse_by_a_key_that_a_direct_rule_replaces() {
    let mut envoy = Bootstrap::new();
    envoy.execute_directly();
    let key = json!({ "name": "idempotency-key", "string_match": { "prefix": "bad-" } });
    let conditions = json!({ "prefix": "/", "headers": [key] });
    let routes = envoy.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap();
    routes.insert(0, json!({ "match": conditions, "direct_response": { "status": 403 } }));
    assert!(envoy.ids().contains(&ERROR), "{:?}", envoy.ids());
}
