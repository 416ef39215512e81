//! Decides whether the filter can call a route's cluster itself (*direct*) without changing what
//! the upstream gets. Otherwise the call needs an internal listener with the user's routes.
//!
//! Envoy adds `x-envoy-internal` to a direct call, and a service may trust that header. So each
//! cluster that the filter calls gets an upstream filter that removes the header.

use std::collections::HashSet;

use latchkey_core::config::Rule;

use super::reach::Reach;
use super::scope::Scope;
use crate::execution::{Side, first_effect, header_changes, levels};
use crate::node::Node;
use crate::read::{
    ControlPlane, Filter, Gateway, Manager, NOT_INTERNAL, Route, http_options, is_generated,
};

/// Settings of a connection manager that its router applies. A direct call misses them, and an
/// internal listener has to repeat them.
pub(crate) const ROUTER_SETTINGS: [&str; 2] = ["scheme_header_transformation", "tracing"];

/// Fields of the router filter that change no request and no response.
const HARMLESS_IN_ROUTER: [&str; 2] = ["dynamic_stats", "start_child_span"];

/// Fields of a cluster that treat a direct call like every other request.
const HARMLESS_IN_CLUSTER: [&str; 23] = [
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
const HARMLESS_IN_OPTIONS: [&str; 4] =
    ["auto_config", "common_http_protocol_options", "explicit_http_config", "http_filters"];

/// The values of `load_balancing_policy` that need nothing from the client's request.
const HARMLESS_POLICIES: [&str; 3] = ["LeastRequest", "Random", "RoundRobin"];

/// Whether a direct call equals the client's request, on each route that the rule's requests can
/// take (`reach`).
pub(super) fn is_safe(scope: &Scope<'_>, rule: &Rule, reach: &Reach<'_>) -> bool {
    let forwarding = || reach.all().filter(|route| route.forwards());
    let names: Vec<&str> = forwarding().flat_map(Route::clusters).collect();
    let clusters = || names.iter().map(|name| scope.gateway.cluster(name));

    // `/help/../payments` is guarded too, and its direct call skips the route of `/help`.
    let mut others = scope.routes_of_other_spellings(rule);
    others.retain(Route::forwards);
    if clusters().flatten().any(balances_by_hash) || others.iter().any(changes_request_headers) {
        return false;
    }

    // Istio writes tracing and many other settings by default, so the conditions below would never
    // hold. The check of the result still refuses a route that a direct call would skip.
    if scope.control_plane == Some(ControlPlane::Istio) {
        return true;
    }

    // A fallback that responds itself is fine, because the filter leaves its requests to the router.
    let skips_route_setting = !reach.routes.iter().all(Route::forwards)
        || forwarding().any(|route| first_effect(route).is_some());

    !skips_route_setting
        && scope.managers.iter().all(|manager| is_harmless_manager(scope, manager))
        && clusters().all(|cluster| cluster.is_some_and(|known| is_harmless_cluster(scope, known)))
        && !needs_internal_header(scope.gateway, &names)
        && !has_neighbour_with_other_cluster(reach, &others, &names)
}

/// The filter's call has a hash of its own, which would send all requests to one host.
fn balances_by_hash(cluster: &Node<'_>) -> bool {
    matches!(cluster.text("lb_policy"), Some("RING_HASH" | "MAGLEV"))
}

/// Whether one of the `others` shares a virtual host with the rule's routes, and leads to a
/// cluster that is not among the rule's `clusters`. That cluster would get `x-envoy-internal`.
///
/// Another virtual host may belong to another direct rule, whose clusters remove that header. So
/// that host rules nothing out, and `latchkey check` reports each cluster that keeps the header.
fn has_neighbour_with_other_cluster(
    reach: &Reach<'_>,
    others: &[Route<'_>],
    clusters: &[&str],
) -> bool {
    let hosts: HashSet<_> = reach.routes.iter().map(|route| route.host.id()).collect();
    let neighbours = others.iter().filter(|route| hosts.contains(&route.host.id()));
    neighbours.flat_map(Route::clusters).any(|name| !clusters.contains(&name))
}

fn changes_request_headers(route: &Route<'_>) -> bool {
    levels(route).iter().any(|level| !header_changes(level, Side::Request).is_empty())
}

/// Whether one of the `clusters` may rely on `x-envoy-internal`.
///
/// Only the cluster can remove that header from a direct call, and it then removes the header from
/// all requests: also those of internal clients, and the calls of other filters.
pub(crate) fn needs_internal_header(gateway: &Gateway<'_>, clusters: &[&str]) -> bool {
    let mut of_user = gateway.managers.iter().filter(|manager| !is_generated(&manager.listener));
    of_user.any(|manager| {
        let mut filters = manager.filters.iter().filter(|filter| filter.is_from_user());
        manager.node.get("internal_address_config").is_some()
            || filters.any(|filter| clusters.iter().any(|name| calls(filter, name)))
    })
}

/// Whether a filter names the cluster, in its settings or in a script.
fn calls(filter: &Filter<'_>, cluster: &str) -> bool {
    // Unify the quotes, so that `httpCall('auth'` in a script reads as `httpCall("auth"`.
    let settings = filter.node.value().to_string().replace('\\', "").replace('\'', "\"");
    ["cluster\":", "cluster_name\":", "clusterName\":", "httpCall("]
        .iter()
        .any(|start| settings.contains(&format!("{start}\"{cluster}\"")))
}

/// Whether a direct call misses no setting of the connection manager or its router.
fn is_harmless_manager(scope: &Scope<'_>, manager: &Manager<'_>) -> bool {
    let router = manager.filters.last().and_then(Filter::config);
    let is_harmless_router =
        router.is_none_or(|router| has_only(scope, &router, &HARMLESS_IN_ROUTER));
    is_harmless_router && ROUTER_SETTINGS.iter().all(|field| manager.node.get(field).is_none())
}

/// Whether the cluster treats a direct call like every other request, and can remove
/// `x-envoy-internal` from it.
fn is_harmless_cluster(scope: &Scope<'_>, cluster: &Node<'_>) -> bool {
    if !has_only(scope, cluster, &HARMLESS_IN_CLUSTER) {
        return false;
    }
    let Some(options) = http_options(cluster) else { return true };

    // If the user has upstream filters, we cannot add ours without changing more. In a file, a list
    // that already removes the header can stay as it is.
    let can_remove_header = if scope.control_plane.is_some() {
        can_patch(cluster)
    } else {
        let filters = options.get("http_filters");
        filters.is_none_or(|list| list.value().to_string().contains("x-envoy-internal"))
    };
    can_remove_header && has_only(scope, &options, &HARMLESS_IN_OPTIONS)
}

/// Whether a manifest can give the cluster the filter that removes `x-envoy-internal`. Its patch
/// would replace the user's upstream filters, and a direct call has no client's protocol to follow.
pub(crate) fn can_patch(cluster: &Node<'_>) -> bool {
    let Some(options) = http_options(cluster) else { return true };
    let is_from_user = |filter: &Node<'_>| {
        filter.text("name") != Some(NOT_INTERNAL)
            && filter.typed_config_of("UpstreamCodec").is_none()
    };
    !options.items("http_filters").iter().any(is_from_user)
        && options.get("use_downstream_protocol_config").is_none()
}

/// Whether each field of `message` is `harmless`, or a default of the control plane.
fn has_only(scope: &Scope<'_>, message: &Node<'_>, harmless: &[&str]) -> bool {
    let is_envoy_gateway = scope.control_plane == Some(ControlPlane::EnvoyGateway);
    message.fields().iter().all(|(name, field)| {
        harmless.contains(&name.as_str())
            || (is_envoy_gateway && is_envoy_gateway_default(name, field))
    })
}

/// Whether Envoy Gateway writes this field for an ordinary route and backend. In a cluster, these
/// are the newer forms of `type`, `lb_policy` and `transport_socket`.
fn is_envoy_gateway_default(name: &str, field: &Node<'_>) -> bool {
    let is_harmless_policy = |policy: &Node<'_>| {
        let config = policy.at("typed_extension_config.typed_config");
        let kind = config.and_then(|config| config.kind());
        kind.is_some_and(|kind| HARMLESS_POLICIES.contains(&kind))
    };
    match name {
        "suppress_envoy_headers" | "transport_socket_matches" => true,
        "cluster_type" => field.typed_config_of("DnsCluster").is_some(),
        "load_balancing_policy" => field.items("policies").iter().all(is_harmless_policy),
        _ => false,
    }
}
