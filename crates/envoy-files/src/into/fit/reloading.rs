//! `envoy-config --into`: decides whether a running Envoy can load a change by LDS, or needs a
//! restart.

use serde_json::Value;

use crate::read::{CARRIER_BEFORE, Gateway, Guard, is_generated};
use crate::rules::calls_service;
use crate::source::Source;
use crate::yaml::FILES;

/// Whether an Envoy that has started with the `old` files can load the `new` files for discovery.
///
/// It can if only routes have changed. Other rules may need a drain, and Envoy reads Latchkey's
/// clusters and secrets only when it starts.
pub(super) fn can_reload(old: &Source, new: &Source) -> bool {
    let old = Gateway::new(&old.file().name, &old.yaml);
    let new = Gateway::new(&new.file().name, &new.yaml);
    let guards = new.guards();

    let are_discovered =
        guards.iter().all(|guard| guard.manager.listener.path().starts_with(FILES));
    // A direct call needs a filter in its service's cluster, which may be in the bootstrap.
    let mut rules = guards.iter().filter_map(Guard::config).flat_map(|config| config.rules);
    are_discovered
        && !rules.any(|rule| calls_service(&rule))
        && fixed_parts(&old) == fixed_parts(&new)
}

/// The parts that must stay as they are while Envoy runs.
fn fixed_parts<'a>(gateway: &'a Gateway<'a>) -> Vec<Option<&'a Value>> {
    let mut parts = Vec::new();
    for guard in gateway.guards() {
        parts.push(Some(guard.plugin.value()));
        // A draining listener keeps its carriers, whose headers the new internal listener must read.
        let carriers = guard.before().iter().filter(|filter| filter.name() == CARRIER_BEFORE);
        parts.extend(carriers.map(|filter| Some(filter.node.value())));

        let server = guard.config().and_then(|config| gateway.cluster(&config.state.cluster));
        for field in ["load_assignment", "transport_socket"] {
            parts.push(server.and_then(|cluster| Some(cluster.get(field)?.value())));
        }
    }

    let generated = gateway.clusters().iter().filter(|cluster| is_generated(cluster));
    parts.extend(generated.map(|cluster| Some(cluster.value())));
    let listeners =
        gateway.bootstrap.as_ref().and_then(|root| root.at("static_resources.listeners"));
    parts.push(listeners.map(|listeners| listeners.value()));
    parts
}
