//! Collects listeners, routes and clusters from a bootstrap, an xDS file or a `/config_dump`.

use super::{Gateway, Index, Manager, Node};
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
        let of_kind = |kind: &str| resources_of_kind(&resources, kind);
        let all = |static_list: &str, kind: &str| [root.items(static_list), of_kind(kind)].concat();

        let bootstrap = root.get("static_resources").or(root.get("dynamic_resources"));
        let bootstrap = bootstrap.map(|_| root.clone());
        let extensions = of_kind("TypedExtensionConfig");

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
            index: Index::default(),
        }
    }

    fn of_dump(document: &'a str, yaml: &'a Yaml, root: &Node<'a>) -> Self {
        let sections = root.items("configs");
        let listeners = Section::find(&sections, "ListenersConfigDump");
        let clusters = Section::find(&sections, "ClustersConfigDump");
        let routes = Section::find(&sections, "RoutesConfigDump");

        let extensions =
            Section::find(&sections, "EcdsConfigDump").resources("ecds_filters", "ecds_filter");
        let draining = listeners.resources("dynamic_listeners", "draining_state.listener");
        let mut active = listeners.resources("static_listeners", "listener");
        active.extend(listeners.resources("dynamic_listeners", "active_state.listener"));
        let mut all_clusters = clusters.resources("static_clusters", "cluster");
        all_clusters.extend(clusters.resources("dynamic_active_clusters", "cluster"));

        Self {
            document,
            yaml,
            bootstrap: Section::find(&sections, "BootstrapConfigDump")
                .node
                .and_then(|dump| dump.get("bootstrap")),
            are_complete: listeners.node.is_some() && clusters.node.is_some(),
            is_dump: true,
            rejected_updates: listeners.resources("dynamic_listeners", "error_state"),
            draining_listeners: draining.len(),
            draining: managers(&draining, &extensions),
            managers: managers(&active, &extensions),
            clusters: all_clusters,
            route_configs: routes.resources("dynamic_route_configs", "route_config"),
            extensions,
            index: Index::default(),
        }
    }
}

/// An item of a dump's `configs`.
struct Section<'a> {
    /// `None` if the dump lacks this section.
    node: Option<Node<'a>>,
}

impl<'a> Section<'a> {
    fn find(sections: &[Node<'a>], kind: &str) -> Self {
        Self { node: sections.iter().find(|section| section.kind() == Some(kind)).cloned() }
    }

    /// The resource in `field` of each entry of `list`.
    fn resources(&self, list: &str, field: &str) -> Vec<Node<'a>> {
        let Some(node) = &self.node else { return Vec::new() };
        node.items(list).iter().filter_map(|entry| entry.at(field)).collect()
    }
}

fn resources_of_kind<'a>(resources: &[Node<'a>], kind: &str) -> Vec<Node<'a>> {
    resources.iter().filter(|resource| resource.kind() == Some(kind)).cloned().collect()
}

fn managers<'a>(listeners: &[Node<'a>], extensions: &[Node<'a>]) -> Vec<Manager<'a>> {
    let serving = listeners.iter().filter(|listener| listener.text("name") != Some(VM_LISTENER));
    serving.flat_map(|listener| Manager::all_of(listener, extensions)).collect()
}
