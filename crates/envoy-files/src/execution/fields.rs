//! Classifies the fields of Envoy's routes (`route_components.proto`), so that `latchkey check` and
//! `envoy-config` know what a request would miss when the filter sends it upstream itself (an
//! *execution*).
//!
//! The *first listener* is the one that the client is connected to. An execution skips its router.
//! It goes straight to the route's cluster (a *direct call*), or through an internal listener.

use super::commands::{Command, commands};
use super::headers::{Side, formats};
use crate::node::Node;
use crate::read::Route;

/// A message in a route configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Level {
    Config,
    Host,
    Route,
    Action,
    WeightedCluster,
}

/// What a field does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It chooses or describes a route, and changes no request.
    Describes,
    /// It changes the request, or where the request goes.
    Changes,
    /// A list of headers to add or to remove.
    Headers,
    /// It holds the next level, or a route's match.
    Nested,
    /// Only the filters of the first listener read it.
    ForFilters,
    /// Retries, hedging, and their buffers. Each execution turns them off, because a request may go
    /// upstream only once each time that the filter claims its key.
    Retries,
    /// A timeout. A direct call skips it.
    Timeout,
    /// It copies the request to another cluster.
    Mirrors,
    /// It follows the service's redirects.
    Redirects,
    /// Latchkey does not know what it does.
    Unknown,
}

impl Level {
    /// What `field` does in a message of this level. `field` is in snake case.
    pub(crate) fn role(self, field: &str) -> Role {
        use Level::{Action, Config, Host, Route, WeightedCluster};
        match (self, field) {
            (_, "name")
            | (
                Config,
                "ignore_port_in_host_matching"
                | "ignore_path_parameters_in_path_matching"
                | "most_specific_header_mutations_wins"
                | "max_direct_response_body_size_bytes"
                | "validate_clusters"
                | "vhost_header",
            )
            | (Host, "domains")
            | (Route, "decorator" | "tracing" | "stat_prefix")
            | (Action, "cluster" | "cluster_not_found_response_code" | "early_data_policy")
            | (WeightedCluster, "weight") => Role::Describes,
            (
                Host,
                "require_tls"
                | "include_request_attempt_count"
                | "include_attempt_count_in_response",
            )
            | (Route, "redirect" | "direct_response")
            | (
                Action | WeightedCluster,
                "cluster_header" | "metadata_match" | "host_rewrite_literal",
            )
            | (
                Action,
                "prefix_rewrite"
                | "regex_rewrite"
                | "path_rewrite_policy"
                | "path_rewrite"
                | "host_rewrite_header"
                | "host_rewrite_path_regex"
                | "host_rewrite"
                | "auto_host_rewrite"
                | "append_x_forwarded_host"
                | "hash_policy"
                | "priority",
            ) => Role::Changes,
            (
                _,
                "request_headers_to_add"
                | "request_headers_to_remove"
                | "response_headers_to_add"
                | "response_headers_to_remove",
            ) => Role::Headers,
            (Config, "virtual_hosts")
            | (Host, "routes")
            | (Route, "match" | "route")
            | (Action, "weighted_clusters") => Role::Nested,
            // Not for a weighted cluster: each listener chooses its own, so the first listener's
            // filters could get the settings of another cluster than the one that is called.
            (Config | Host | Route, "metadata" | "typed_per_filter_config")
            | (Config, "internal_only_headers" | "cluster_specifier_plugins")
            | (Host | Action, "rate_limits" | "cors")
            | (Host, "virtual_clusters")
            | (Action, "include_vh_rate_limits" | "upgrade_configs") => Role::ForFilters,
            (Host | Action, "retry_policy" | "retry_policy_typed_config" | "hedge_policy")
            | (Host | Route, "per_request_buffer_limit_bytes" | "request_body_buffer_limit")
            | (Host, "include_is_timeout_retry_header")
            | (Action, "max_internal_redirects") => Role::Retries,
            (
                Action,
                "timeout"
                | "idle_timeout"
                | "flush_timeout"
                | "max_stream_duration"
                | "max_grpc_timeout"
                | "grpc_timeout_offset",
            ) => Role::Timeout,
            (_, "request_mirror_policies") => Role::Mirrors,
            (Action, "internal_redirect_policy" | "internal_redirect_action") => Role::Redirects,
            _ => Role::Unknown,
        }
    }
}

/// A route and all messages above and below it.
pub(crate) fn messages<'a>(route: &Route<'a>) -> Vec<(Level, Node<'a>)> {
    let mut all = vec![
        (Level::Config, route.config.clone()),
        (Level::Host, route.host.clone()),
        (Level::Route, route.node.clone()),
    ];
    all.extend(route.node.get("route").map(|action| (Level::Action, action)));
    let weighted = route.node.items("route.weighted_clusters.clusters");
    all.extend(weighted.into_iter().map(|cluster| (Level::WeightedCluster, cluster)));
    all
}

/// The first setting of a route that a direct call would skip.
pub(crate) fn first_effect<'a>(route: &Route<'a>) -> Option<Node<'a>> {
    // The most specific setting explains the most.
    for (level, message) in messages(route).into_iter().rev() {
        for (name, field) in message.fields() {
            let matters = match level.role(&name) {
                Role::Describes | Role::ForFilters | Role::Retries => false,
                Role::Nested => name == "weighted_clusters",
                Role::Timeout => field.value() != "0s",
                Role::Changes | Role::Headers | Role::Mirrors | Role::Redirects | Role::Unknown => {
                    true
                }
            };
            if matters {
                return Some(field);
            }
        }
    }
    None
}

/// The conditions of a route that look at the client's connection or at what filters have found.
pub(crate) fn first_listener_conditions<'a>(route: &Node<'a>) -> Vec<Node<'a>> {
    let conditions = ["match.tls_context", "match.dynamic_metadata", "match.filter_state"];
    conditions.iter().filter_map(|field| route.at(field)).collect()
}

/// The first condition of a route that reads the client's connection or filter state.
pub(crate) fn condition_on_connection<'a>(route: &Route<'a>) -> Option<Node<'a>> {
    ["match.tls_context", "match.filter_state"].iter().find_map(|field| route.node.at(field))
}

/// The first change of these `sides` for which a route reads the client's connection or filter
/// state.
pub(crate) fn change_by_connection<'a>(route: &Route<'a>, sides: &[Side]) -> Option<Node<'a>> {
    let reads = |format| commands(format).iter().any(Command::reads_connection);
    formats(route, sides).into_iter().find(|(_, format)| reads(format)).map(|(node, _)| node)
}

/// Whether an item of a `hash_policy` chooses the host by the client's address.
pub(crate) fn hashes_by_address(policy: &Node<'_>) -> bool {
    policy.is_true("connection_properties.source_ip")
}
