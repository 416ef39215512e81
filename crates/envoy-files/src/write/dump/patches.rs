//! `envoy-config --for`: the clusters that the manifests *patch*. Envoy adds `x-envoy-internal` to a
//! direct call, and a service may trust that header. The patch adds a filter that removes it.

use std::collections::BTreeSet;

use latchkey_core::config::Rule;

use crate::node::Node;
use crate::planner::{Reach, Scope, can_patch, needs_internal_header};
use crate::read::{NOT_INTERNAL, Route, http_options};
use crate::rules::is_direct;
use crate::write::site::{DirectCluster, Running};

/// The clusters to patch for the direct calls of these rules. If one of them cannot be patched, the
/// list is empty, and none is.
///
/// While the running filter calls directly, the list also has the clusters that are patched
/// already. Without its patch, Envoy would replace such a cluster, and cut its calls.
pub(super) fn direct_clusters<'a>(
    scope: &Scope<'_>,
    rules: impl Iterator<Item = &'a Rule>,
    running: &Running,
) -> Vec<DirectCluster> {
    let mut names = BTreeSet::new();
    for rule in rules {
        names.extend(Reach::of(scope, rule).all().flat_map(Route::clusters));

        // `/help/../payments` is a direct call to the cluster of `/help`. If we may not patch that
        // cluster, the rule's own clusters still get their patches.
        if is_direct(rule) {
            for name in scope.routes_of_other_spellings(rule).iter().flat_map(Route::clusters) {
                let is_patchable = scope.gateway.cluster(name).is_some_and(can_patch);
                if is_patchable && !needs_internal_header(scope.gateway, &[name]) {
                    names.insert(name);
                }
            }
        }
    }
    let patched = scope
        .gateway
        .clusters()
        .iter()
        .filter(|cluster| running.calls_directly && is_patched(cluster));
    names.extend(patched.filter_map(|cluster| cluster.text("name")));

    let mut all = Vec::new();
    for name in names {
        // Envoy Gateway names a cluster that does not exist if a route has no valid backend.
        let Some(cluster) = scope.gateway.cluster(name) else { continue };
        if !can_patch(cluster) {
            return Vec::new();
        }
        let http1 = "explicit_http_config.http_protocol_options";
        let speaks_http1 = http_options(cluster).is_none_or(|options| options.at(http1).is_some());
        all.push(DirectCluster { name: name.to_owned(), speaks_http1 });
    }
    all
}

/// Whether our manifests have patched this cluster to remove `x-envoy-internal`, which Envoy adds
/// to direct calls. A sidecar's manifests that were printed without a dump name the filter for that
/// `not_internal`.
pub(super) fn is_patched(cluster: &Node<'_>) -> bool {
    let filters =
        http_options(cluster).map(|options| options.items("http_filters")).unwrap_or_default();
    filters.iter().any(|filter| matches!(filter.text("name"), Some(NOT_INTERNAL | "not_internal")))
}
