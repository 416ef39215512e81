//! Decides on which routes the internal listener may use Envoy's hedging. The filter sends guarded
//! requests upstream through that listener.
//!
//! Outlier detection ejects a host that times out, but the filter still wants a late response. Only
//! hedging reports a timeout and goes on waiting. It must never send the request a second time, so
//! it is only used where nothing can allow a retry.

use crate::node::Node;
use crate::read::{Gateway, NOT_INTERNAL, Route, http_options};

/// This request header makes the router go on waiting after a per-try timeout.
pub(crate) const HEDGE: &str = "x-envoy-hedge-on-per-try-timeout";

/// Whether [`HEDGE`] is safe on this route: no cluster of the route has a retry policy, or can get
/// one while Envoy runs.
///
/// A cluster must also have no upstream filters. They would replace the upstream filter that we add
/// to stop a second try.
pub(crate) fn may_hedge(gateway: &Gateway<'_>, route: &Route<'_>) -> bool {
    let mut choices = route.node.items("route.weighted_clusters.clusters");
    choices.extend(route.node.get("route"));
    let is_static = |name: &str| gateway.cluster(name).is_some() && !gateway.can_replace(name);

    choices.iter().all(|choice| choice.get("cluster_header").is_none())
        && route.clusters().into_iter().all(is_static)
        && gateway
            .clusters_of(route)
            .into_iter()
            .all(|cluster| !has_retry_policy(cluster) && !has_upstream_filters(cluster))
}

fn has_upstream_filters(cluster: &Node<'_>) -> bool {
    let Some(options) = http_options(cluster) else { return false };
    match options.items_if_list("http_filters").as_slice() {
        // Our own filter `NOT_INTERNAL`, followed by Envoy's codec, does not count: `--into`
        // removes it when the cluster's rules leave direct mode.
        [filter, _codec] => filter.text("name") != Some(NOT_INTERNAL),
        filters => !filters.is_empty(),
    }
}

/// Whether the cluster's options have a retry policy, which makes [`HEDGE`] unsafe.
///
/// If a policy's `retriable_request_headers` exclude a request, Envoy hedges it in spite of
/// `x-envoy-max-retries: 0`. We search the text, so that no wrapper can hide a policy.
pub(crate) fn has_retry_policy(cluster: &Node<'_>) -> bool {
    let options = cluster.get("typed_extension_protocol_options");
    let text = options.map(|options| options.value().to_string()).unwrap_or_default();
    text.contains("retry_policy") || text.contains("retryPolicy")
}
