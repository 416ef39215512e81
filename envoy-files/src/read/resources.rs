//! Collects listeners, routes and clusters from a bootstrap, an xDS file or a `/config_dump`.

use super::Node;
use crate::yaml::FILES;

/// The resources of a bootstrap, of a file for discovery, or of Envoy's `/config_dump`.
pub(super) struct Resources<'a> {
    pub(super) bootstrap: Option<Node<'a>>,
    /// Whether Envoy has no clusters and listeners from other sources.
    pub(super) are_complete: bool,
    pub(super) is_dump: bool,
    pub(super) listeners: Vec<Node<'a>>,
    /// Listeners that were replaced, and still serve their open connections.
    pub(super) draining_listeners: Vec<Node<'a>>,
    /// The `error_state` of each listener whose last update Envoy has rejected.
    pub(super) rejected_updates: Vec<Node<'a>>,
    pub(super) clusters: Vec<Node<'a>>,
    pub(super) route_configs: Vec<Node<'a>>,
    /// Filters that listeners only name (`config_discovery`).
    pub(super) extensions: Vec<Node<'a>>,
}

impl<'a> Resources<'a> {
    pub(super) fn of(root: &Node<'a>) -> Self {
        if root.get("configs").is_some() { Self::of_dump(root) } else { Self::of_file(root) }
    }

    fn of_file(root: &Node<'a>) -> Self {
        let files = [vec![root.clone()], root.items(FILES)].concat();
        let resources: Vec<_> = files.iter().flat_map(|it| it.items("resources")).collect();
        let named =
            |kind: &str| resources.iter().filter(|it| it.kind() == Some(kind)).cloned().collect();
        let all =
            |list: &str, kind: &str| -> Vec<Node<'a>> { [root.items(list), named(kind)].concat() };
        let bootstrap = root.get("static_resources").or(root.get("dynamic_resources"));
        let bootstrap = bootstrap.map(|_| root.clone());
        Self {
            are_complete: bootstrap.is_some() && root.get("dynamic_resources").is_none(),
            bootstrap,
            is_dump: false,
            rejected_updates: Vec::new(),
            draining_listeners: Vec::new(),
            listeners: all("static_resources.listeners", "Listener"),
            clusters: all("static_resources.clusters", "Cluster"),
            route_configs: all("static_resources.route_configs", "RouteConfiguration"),
            extensions: named("TypedExtensionConfig"),
        }
    }

    fn of_dump(root: &Node<'a>) -> Self {
        let sections = root.items("configs");
        let section = |kind: &str| sections.iter().find(|it| it.kind() == Some(kind));
        let all = |kind: &str, lists: &[(&str, &str)]| -> Vec<Node<'a>> {
            let entries = |(list, field): &(&str, &str)| -> Vec<_> {
                let entries = section(kind).map(|it| it.items(list)).unwrap_or_default();
                entries.iter().filter_map(|it| it.at(field)).collect()
            };
            lists.iter().flat_map(entries).collect()
        };
        let (listeners, clusters) = ("ListenersConfigDump", "ClustersConfigDump");
        Self {
            bootstrap: section("BootstrapConfigDump").and_then(|it| it.get("bootstrap")),
            are_complete: section(listeners).is_some() && section(clusters).is_some(),
            is_dump: true,
            rejected_updates: all(listeners, &[("dynamic_listeners", "error_state")]),
            draining_listeners: all(listeners, &[("dynamic_listeners", "draining_state.listener")]),
            listeners: all(
                listeners,
                &[("static_listeners", "listener"), ("dynamic_listeners", "active_state.listener")],
            ),
            clusters: all(
                clusters,
                &[("static_clusters", "cluster"), ("dynamic_active_clusters", "cluster")],
            ),
            route_configs: all("RoutesConfigDump", &[("dynamic_route_configs", "route_config")]),
            extensions: all("EcdsConfigDump", &[("ecds_filters", "ecds_filter")]),
        }
    }
}
