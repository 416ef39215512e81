//! `envoy-config --into`: names a connection manager's internal listener, and its cluster.

use latchkey_core::hex;
use sha2::{Digest as _, Sha256};

use crate::checks::execute_clusters;
use crate::into::target::Target;
use crate::node::Node;
use crate::read::{EXECUTE_CLUSTER, Manager, is_generated};

/// The name for a manager's internal listener. `used` has the names of the other Latchkey filters'
/// listeners.
///
/// Under LDS, an open connection keeps its old filter, which calls the newest listener with that
/// name. So the name must never pass to another listener or filter chain, and follows from them
/// alone. Static listeners change only with a restart, so they can keep any name.
pub(in crate::into) fn name(target: &Target<'_>, used: &[&str]) -> String {
    let derived = format!("{EXECUTE_CLUSTER}_{}", short_digest(&identity(target.manager)));
    if target.discovered_in().is_some() {
        return derived;
    }

    let gateway = target.gateway;
    let mut own = target.guard.into_iter().flat_map(execute_clusters);
    if let Some(name) = own.find(|name| {
        !used.contains(&name.as_str()) && gateway.cluster(name).is_some_and(is_generated)
    }) {
        return name;
    }

    let is_taken = used.contains(&EXECUTE_CLUSTER)
        || gateway.cluster(EXECUTE_CLUSTER).is_some()
        || gateway.listeners().iter().any(|other| other.text("name") == Some(EXECUTE_CLUSTER));
    if is_taken { derived } else { EXECUTE_CLUSTER.to_owned() }
}

/// Eight digits that stand for `text` in a name.
pub(in crate::into) fn short_digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..4])
}

/// What tells a manager's listener and filter chain from all others. Each goes by its name. If that
/// is missing or repeated, it goes by the connections that it takes.
fn identity(Manager { listener, chain, .. }: &Manager<'_>) -> String {
    let text =
        |field: Option<Node<'_>>| field.map(|node| node.value().to_string()).unwrap_or_default();
    let of_listener = text(listener.get("name").or_else(|| listener.get("address")));

    let name = chain.text("name").unwrap_or_default();
    let chains = listener.items("filter_chains");
    let is_default = chains.iter().all(|other| other.path() != chain.path());
    let namesakes = chains.iter().filter(|other| other.text("name") == Some(name)).count();
    if is_default {
        format!("{of_listener} default")
    } else if !name.is_empty() && namesakes == 1 {
        format!("{of_listener} {name:?}")
    } else {
        format!("{of_listener} {}", text(chain.get("filter_chain_match")))
    }
}
