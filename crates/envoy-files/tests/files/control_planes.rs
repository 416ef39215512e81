//! Configurations in the shape that Envoy Gateway and Istio make, read from Envoy's `/config_dump`.

use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, filter, ids, remove};

const FILTER_CONFIG: &str = "type.googleapis.com/envoy.config.route.v3.FilterConfig";

/// A dump alone does not show whether the filter has loaded.
const NO_STATISTICS: &str = "not-judged";

/// What Envoy's `/config_dump` shows if control planes send these listeners and clusters.
pub(crate) fn dump(mut it: Bootstrap) -> Bootstrap {
    let resources = it.at("static_resources").take();
    let section = |kind: &str, list: &str, entries: Vec<Value>| json!({ "@type": format!("type.googleapis.com/envoy.admin.v3.{kind}"), list: entries });
    let all = |list: &str, named: &dyn Fn(&Value) -> Value| {
        resources[list].as_array().into_iter().flatten().map(named).collect()
    };
    let listeners = all("listeners", &|it| json!({ "active_state": { "listener": it } }));
    let clusters: Vec<Value> = all("clusters", &|it| json!({ "cluster": it }));
    let is_ours = |it: &Value| it["cluster"]["name"].as_str().unwrap().starts_with("latchkey");
    let (ours, clusters): (Vec<_>, Vec<_>) = clusters.into_iter().partition(is_ours);
    let mut clusters = section("ClustersConfigDump", "dynamic_active_clusters", clusters);
    clusters["static_clusters"] = ours.into();
    let routes = all("route_configs", &|it| json!({ "route_config": it }));
    let filters = all("extensions", &|it| json!({ "ecds_filter": it }));
    Bootstrap(json!({ "configs": [
        {
            "@type": "type.googleapis.com/envoy.admin.v3.BootstrapConfigDump",
            "bootstrap": it.0,
        },
        clusters,
        section("EcdsConfigDump", "ecds_filters", filters),
        section("ListenersConfigDump", "dynamic_listeners", listeners),
        section("RoutesConfigDump", "dynamic_route_configs", routes),
    ] }))
}

/// Both listeners use the same routes, which a control plane sends.
fn share_routes(it: &mut Bootstrap) {
    let mut routes = it.manager(0, "route_config").take();
    routes["name"] = json!("all");
    *it.at("static_resources.route_configs") = json!([routes]);
    for listener in [0, 1] {
        remove(it.manager(listener, ""), "route_config");
        *it.manager(listener, "rds.route_config_name") = json!("all");
    }
}

/// Envoy Gateway disables the filters of policies, and enables them on routes.
fn envoy_gateway() -> Bootstrap {
    let mut it = Bootstrap::new();
    let enabled = json!({ "@type": FILTER_CONFIG, "config": {} });
    let mut authentication = it.filters(0)[0]["typed_config"].clone();
    let kind =
        "type.googleapis.com/envoy.extensions.filters.http.api_key_auth.v3.ApiKeyAuthPerRoute";
    authentication["@type"] = json!(kind);
    *it.route(0, "typed_per_filter_config") =
        json!({ "latchkey": enabled, "envoy.filters.http.api_key_auth": authentication });
    for at in [0, 1] {
        it.filters(0)[at]["disabled"] = json!(true);
    }
    remove(&mut it.filters(0)[0]["typed_config"], "forwarding");
    // They do nothing for routes without a configuration, or without gRPC.
    it.filters(0).insert(2, filter("rbac", "rbac.v3.RBAC"));
    it.filters(0).insert(3, filter("stats", "grpc_stats.v3.FilterConfig"));
    share_routes(&mut it);
    it
}

#[test]
fn a_dump_has_the_findings_of_its_files() {
    assert_eq!(dump(Bootstrap::new()).ids(), [NO_STATISTICS]);
    let mut it = Bootstrap::new();
    *it.plugin("failure_policy") = json!("FAIL_OPEN");
    it.rule(|rule| rule["execute"]["cluster"] = json!("b"));
    *it.at("bootstrap_extensions") = json!([]);
    assert_eq!(
        ids(&dump(it).findings()),
        ["failure-policy-open", "cluster-missing", NO_STATISTICS]
    );
}

#[test]
fn routes_can_enable_filters() {
    assert_eq!(dump(envoy_gateway()).ids(), [NO_STATISTICS]);
}

#[test]
fn routes_without_the_filter_can_have_any_settings() {
    let mut it = envoy_gateway();
    let hosts = it.at("static_resources.route_configs.0.virtual_hosts").as_array_mut().unwrap();
    let action = json!({ "cluster": "payments", "request_mirror_policies": [{ "cluster": "b" }] });
    let routes = json!([{ "match": { "prefix": "/" }, "route": action }]);
    hosts.insert(0, json!({ "name": "shop", "domains": ["shop.example"], "routes": routes }));
    assert_eq!(dump(it).ids(), [NO_STATISTICS]);
}

#[test]
fn a_filter_that_no_route_enables_is_not_there() {
    let mut it = envoy_gateway();
    let route = "static_resources.route_configs.0.virtual_hosts.0.routes.0";
    remove(it.at(&format!("{route}.typed_per_filter_config")), "latchkey");
    assert_eq!(dump(it).ids(), ["filter-not-found"]);
}

#[test]
fn authentication_must_run_on_the_route() {
    let mut it = envoy_gateway();
    let route = "static_resources.route_configs.0.virtual_hosts.0.routes.0";
    let own = it.at(&format!("{route}.typed_per_filter_config"));
    remove(own, "envoy.filters.http.api_key_auth");
    own["rbac"] = json!({ "rbac": { "rules": {} } });
    assert_eq!(dump(it).ids(), ["authentication-after", "client-forgeable", NO_STATISTICS]);
}

#[test]
fn listeners_can_name_filters_that_istio_sends() {
    let mut it = Bootstrap::new();
    let mut sent = it.filters(0)[1].clone();
    sent["@type"] = json!("type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig");
    it.filters(0)[1] = json!({ "name": "latchkey", "config_discovery": {} });
    *it.at("static_resources.extensions") = json!([sent]);
    assert_eq!(dump(it.clone()).ids(), [NO_STATISTICS]);
    *it.at("static_resources.extensions.0.typed_config.config.failure_policy") = json!("FAIL_OPEN");
    assert_eq!(dump(it.clone()).ids(), ["failure-policy-open", NO_STATISTICS]);
    // The image could not be downloaded.
    it.at("static_resources.extensions.0")["typed_config"] =
        filter("", "rbac.v3.RBAC")["typed_config"].take();
    assert_eq!(dump(it).ids(), ["filter-not-found"]);
}
