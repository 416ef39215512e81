//! Recognises a Latchkey filter that the user has set up by hand. `envoy-config --into` changes only
//! the rules of such a filter and generates no internal listener, so findings need other advice.

use latchkey_core::config::Config;

use crate::read::{Case, Gateway, Guard, is_generated};
use crate::rules::execute_cluster;

/// The advice for a setup by hand whose rule needs an internal listener.
pub(crate) const WRITE_LISTENER: &str = "an internal listener like the one in \
    `deploy/execute-listener.yaml`, with your routes. In the rule's `execute`, name its `cluster` \
    instead of `direct`. You have set up Latchkey by hand, so `envoy-config` generates no listener";

/// Who writes a filter's internal listener.
pub(crate) enum Author {
    /// `envoy-config --into`.
    Into,
    /// The manifests of `envoy-config --for`, under Envoy Gateway or Istio.
    Manifests,
    User,
}

/// Whether the user has built something around the filter that `--into` would not. `guard` is the
/// filter that the listener already has, and `config` has the rules that it should get.
pub(crate) fn is_hand_written(
    gateway: &Gateway<'_>,
    guard: Option<&Guard<'_>>,
    config: &Config,
) -> bool {
    own_cluster(gateway, guard, config).is_some()
        || guard.is_some_and(|guard| is_unusual(gateway, guard))
}

/// Whether `--into` leaves the filter's surroundings alone, whatever clusters the file has for it.
pub(super) fn is_unusual(gateway: &Gateway<'_>, guard: &Guard<'_>) -> bool {
    let manager = guard.manager;
    let ours = manager.filters.iter().filter(|filter| filter.our_plugin().is_some());
    let is_elsewhere = |cluster: &String| gateway.cluster(cluster).is_none();
    ours.count() > 1
        || guard.filter().kind != "Wasm"
        || guard.filter().needs_route()
        || manager.unsupported_routes().is_some()
        || (manager.node.get("rds").is_some() && execute_clusters(guard).iter().any(is_elsewhere))
}

/// The cluster through which the rules call the upstream, if the user wrote it, and not `--into`.
pub(crate) fn own_cluster(
    gateway: &Gateway<'_>,
    guard: Option<&Guard<'_>>,
    config: &Config,
) -> Option<String> {
    let requested = config.rules.iter().filter_map(execute_cluster);
    let mut names: Vec<String> = requested.map(|(name, _)| name.to_owned()).collect();
    names.extend(guard.into_iter().flat_map(execute_clusters));
    let is_own =
        |name: &String| gateway.cluster(name).is_some_and(|cluster| !is_generated(cluster));
    names.into_iter().find(is_own)
}

/// The clusters of the internal listeners through which this filter calls upstreams.
pub(crate) fn execute_clusters(guard: &Guard<'_>) -> Vec<String> {
    let config = guard.config();
    let rules = config.iter().flat_map(|config| &config.rules);
    rules.filter_map(execute_cluster).map(|(cluster, _)| cluster.to_owned()).collect()
}

pub(crate) fn author(case: &Case<'_>) -> Author {
    if case.gateway.control_plane().is_some() {
        Author::Manifests
    } else if is_hand_written(case.gateway, Some(case.guard), case.config) {
        Author::User
    } else {
        Author::Into
    }
}
