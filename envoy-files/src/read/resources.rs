//! Collects listeners, routes and clusters from a bootstrap, an xDS file or a `/config_dump`.

use super::{Gateway, Manager, Node};
use crate::yaml::{FILES, Yaml};

/// The listener in our manifests for Istio that only keeps the filter's VM alive. No request can
/// reach it.
const VM_LISTENER: &str = "latchkey_vm";

impl<'a> Gateway<'a> {
    /// Reads `yaml`. `document` is its name in messages.
    pub(crate) fn new(document: &'a str, yaml: &'a Yaml) -> Self {
        // Each value that is needed but cannot be read gets recorded in `yaml.unreadable`.
        let root = Node::noting(&yaml.value, &yaml.unreadable);
        if root.get("configs").is_some() {
            return Self::of_dump(document, yaml, &root);
        }

        // The xDS files that were passed with a bootstrap are attached to its root, under `FILES`.
        let files = [vec![root.clone()], root.items(FILES)].concat();
        let resources: Vec<_> = files.iter().flat_map(|file| file.items("resources")).collect();
        let named = |kind: &str| {
            resources.iter().filter(|resource| resource.kind() == Some(kind)).cloned().collect()
        };
        let all =
            |list: &str, kind: &str| -> Vec<Node<'a>> { [root.items(list), named(kind)].concat() };

        let bootstrap = root.get("static_resources").or(root.get("dynamic_resources"));
        let bootstrap = bootstrap.map(|_| root.clone());
        let extensions: Vec<_> = named("TypedExtensionConfig");

        Self {
            document,
            yaml,
            are_complete: bootstrap.is_some() && root.get("dynamic_resources").is_none(),
            bootstrap,
            is_dump: false,
            rejected_updates: Vec::new(),
            draining: Vec::new(),
            draining_listeners: 0,
            managers: managers(&all("static_resources.listeners", "Listener"), &extensions),
            clusters: all("static_resources.clusters", "Cluster"),
            route_configs: all("static_resources.route_configs", "RouteConfiguration"),
            extensions,
        }
    }

    fn of_dump(document: &'a str, yaml: &'a Yaml, root: &Node<'a>) -> Self {
        let sections = root.items("configs");
        let section = |kind: &str| sections.iter().find(|section| section.kind() == Some(kind));
        // The resources in the section of this `kind`. Each pair names a list there, and the field
        // of its entries that has the resource.
        let all = |kind: &str, lists: &[(&str, &str)]| -> Vec<Node<'a>> {
            let entries = |(list, field): &(&str, &str)| -> Vec<_> {
                let entries = section(kind).map(|dump| dump.items(list)).unwrap_or_default();
                entries.iter().filter_map(|entry| entry.at(field)).collect()
            };
            lists.iter().flat_map(entries).collect()
        };

        let listeners = "ListenersConfigDump";
        let clusters = "ClustersConfigDump";
        let extensions = all("EcdsConfigDump", &[("ecds_filters", "ecds_filter")]);
        let draining = all(listeners, &[("dynamic_listeners", "draining_state.listener")]);
        let active =
            [("static_listeners", "listener"), ("dynamic_listeners", "active_state.listener")];

        Self {
            document,
            yaml,
            bootstrap: section("BootstrapConfigDump").and_then(|dump| dump.get("bootstrap")),
            are_complete: section(listeners).is_some() && section(clusters).is_some(),
            is_dump: true,
            rejected_updates: all(listeners, &[("dynamic_listeners", "error_state")]),
            draining_listeners: draining.len(),
            draining: managers(&draining, &extensions),
            managers: managers(&all(listeners, &active), &extensions),
            clusters: all(
                clusters,
                &[("static_clusters", "cluster"), ("dynamic_active_clusters", "cluster")],
            ),
            route_configs: all("RoutesConfigDump", &[("dynamic_route_configs", "route_config")]),
            extensions,
        }
    }
}

fn managers<'a>(listeners: &[Node<'a>], extensions: &[Node<'a>]) -> Vec<Manager<'a>> {
    let serving = listeners.iter().filter(|listener| listener.text("name") != Some(VM_LISTENER));
    serving.flat_map(|listener| Manager::all_of(listener, extensions)).collect()
}
