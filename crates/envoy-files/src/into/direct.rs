//! `envoy-config --into`: decides whether the filter can call a route's cluster itself (*direct*)
//! without changing what the upstream gets. Otherwise the call needs an internal listener with the
//! user's routes.

use latchkey_core::config::Rule;

use super::filters;
use super::plan::Target;
use super::reach::Reach;
use super::request::IntoRequest;
use crate::execution::{Side, first_effect, header_changes, levels};
use crate::node::Node;
use crate::read::{Filter, Route, http_options, is_generated};

/// Settings of the router that change no request and no response.
const ROUTER: [&str; 2] = ["dynamic_stats", "start_child_span"];

/// Settings of a connection manager that a direct call would miss, or make ineffective.
const MANAGER: [&str; 2] = ["tracing", "scheme_header_transformation"];

/// Fields of a cluster that treat a direct call like every other request.
const CLUSTER: [&str; 23] = [
    "alt_stat_name",
    "circuit_breakers",
    "common_lb_config",
    "connect_timeout",
    "dns_lookup_family",
    "dns_refresh_rate",
    "eds_cluster_config",
    "health_checks",
    "ignore_health_on_host_removal",
    "lb_policy",
    "least_request_lb_config",
    "load_assignment",
    "metadata",
    "name",
    "outlier_detection",
    "per_connection_buffer_limit_bytes",
    "respect_dns_ttl",
    "round_robin_lb_config",
    "track_cluster_stats",
    "transport_socket",
    "type",
    "typed_extension_protocol_options",
    "upstream_connection_options",
];

/// Fields of a cluster's HTTP options that treat a direct call like every other request.
const OPTIONS: [&str; 4] =
    ["auto_config", "common_http_protocol_options", "explicit_http_config", "http_filters"];

/// Whether a direct call would differ from the client's request, on any route that the rule's
/// requests can take (`reach`).
pub(super) fn needs_listener(target: &Target<'_>, reach: &Reach<'_>) -> bool {
    let forwarding = || reach.all().filter(|route| route.forwards());
    let clusters: Vec<&str> = forwarding().flat_map(Route::clusters).collect();
    let skips_setting = !reach.routes.iter().all(Route::forwards)
        || forwarding().find_map(first_effect).is_some()
        || has_manager_setting(target)
        || clusters.iter().any(|name| target.gateway.cluster(name).is_none_or(has_cluster_setting));
    if skips_setting {
        return true;
    }

    // A guarded path with `..` in it can take one of the other routes.
    let skips_other_route = reach.others(target).iter().any(|route| {
        let changes = |level: &Node<'_>| !header_changes(level, Side::Request).is_empty();
        let has_other_cluster = route.clusters().iter().any(|name| !clusters.contains(name));
        route.forwards() && (has_other_cluster || levels(route).iter().any(changes))
    });
    needs_mark(target, &clusters) || skips_other_route
}

/// Whether one of the `clusters` may rely on `x-envoy-internal`.
///
/// Envoy marks a direct call with that header. Only its cluster can remove the mark, and then removes
/// it from all requests: also those of internal clients, and the calls of other filters.
pub(super) fn needs_mark(target: &Target<'_>, clusters: &[&str]) -> bool {
    let mut of_user = target.gateway.managers.iter().filter(|it| !is_generated(&it.listener));
    of_user.any(|manager| {
        manager.node.get("internal_address_config").is_some()
            || filters::of_user(manager)
                .any(|filter| clusters.iter().any(|name| calls(filter, name)))
    })
}

/// Whether the user has asked for direct calls for this rule.
///
/// In the user's own `--config` file, `direct` is enough. In Envoy's file, an earlier run may have
/// written `direct`, so it only counts together with `"mode": "detached"`.
pub(super) fn is_chosen(target: &Target<'_>, rule: &Rule, request: &IntoRequest) -> bool {
    let index = target.config.rules.iter().position(|other| other.name == rule.name);
    let execute = &target.rules.json()["rules"][index.unwrap_or_default()]["execute"];
    let is_from_config = request.rules.is_some() && !request.is_from_flags;
    execute["direct"] == true && (is_from_config || execute["mode"] == "detached")
}

/// Whether a filter names the cluster, in its settings or in a script.
fn calls(filter: &Filter<'_>, cluster: &str) -> bool {
    // Unify the quotes, so that `httpCall('auth'` in a script reads as `httpCall("auth"`.
    let settings = filter.node.value().to_string().replace('\\', "").replace('\'', "\"");
    ["cluster\":", "cluster_name\":", "clusterName\":", "httpCall("]
        .iter()
        .any(|start| settings.contains(&format!("{start}\"{cluster}\"")))
}

/// Whether the connection manager or its router has a setting that a direct call would miss.
fn has_manager_setting(target: &Target<'_>) -> bool {
    let router = target.manager.filters.last().and_then(|router| router.config());
    router.is_some_and(|router| has_other_field(&router, &ROUTER))
        || MANAGER.iter().any(|field| target.manager.node.get(field).is_some())
}

/// Whether the cluster has a setting that may treat a direct call differently.
fn has_cluster_setting(cluster: &Node<'_>) -> bool {
    // The filter's call has a hash of its own, which would send all requests to one host.
    let hashes = matches!(cluster.text("lb_policy"), Some("RING_HASH" | "MAGLEV"));
    let options = http_options(cluster);
    // If the user has upstream filters, we cannot add ours that removes `x-envoy-internal` without
    // changing more. A list that already removes that header is fine.
    let filters = options.as_ref().and_then(|options| options.get("http_filters"));
    hashes
        || filters.is_some_and(|list| !list.value().to_string().contains("x-envoy-internal"))
        || has_other_field(cluster, &CLUSTER)
        || options.is_some_and(|options| has_other_field(&options, &OPTIONS))
}

fn has_other_field(message: &Node<'_>, harmless: &[&str]) -> bool {
    message.fields().into_iter().any(|(name, _)| !harmless.contains(&name.as_str()))
}
