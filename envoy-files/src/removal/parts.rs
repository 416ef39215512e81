//! `envoy-config --remove`: finds the filters, clusters, listeners and other parts that Latchkey has added.

use serde_json::Value;

use super::address::Address;
use super::record;
use crate::checks::EARLY;
use crate::edit::{Change, Step, path_of_steps};
use crate::node::Node;
use crate::read::{
    GIVEN_ROUTE_NAME, Gateway, HEADER_REMOVAL, Manager, NOT_INTERNAL, REPLY_MAPPER, http_options,
    is_generated,
};

/// Says whether the user had the part with this address and value before Latchkey.
pub(super) type IsUsers<'f> = dyn FnMut(&Address, &Value) -> bool + 'f;

/// The changes that remove Latchkey's parts, and the lists and maps that only hold them. With a
/// `listener`, those in that listener.
pub(super) fn removals(
    gateway: &Gateway<'_>,
    root: &Value,
    listener: Option<&str>,
    is_users: &mut IsUsers<'_>,
) -> Vec<Change> {
    let mut ours = Vec::new();
    for manager in &gateway.managers {
        if listener.is_none_or(|it| it == manager.listener_name()) {
            ours.extend(in_manager(gateway, manager));
        }
    }
    if listener.is_none() {
        ours.extend(shared(gateway));
    }
    let ours: Vec<&str> = ours.iter().map(Node::path).collect();
    let mut search = Search { root, ours: &ours, is_users, steps: Vec::new() };
    search.within(root, "").0
}

fn in_manager<'a>(gateway: &Gateway<'a>, manager: &Manager<'a>) -> Vec<Node<'a>> {
    let upgrades = manager.upgrades.iter().flat_map(|it| &it.filters);
    let filters = manager.filters.iter().chain(upgrades);
    let filters: Vec<_> =
        filters.filter(|it| it.is_carrier() || it.our_plugin().is_some()).collect();
    let mut ours: Vec<Node<'a>> = filters.iter().map(|it| it.node.clone()).collect();

    let starts = |node: &Node<'_>, field: &str, start: &str| {
        node.text(field).is_some_and(|it| it.starts_with(start))
    };
    let removals = manager.node.items(EARLY).into_iter();
    ours.extend(removals.filter(|it| starts(it, "name", HEADER_REMOVAL)));
    let mappers = manager.node.items("local_reply_config.mappers").into_iter();
    ours.extend(mappers.filter(|it| starts(it, "filter.extension_filter.name", REPLY_MAPPER)));

    for route in gateway.all_routes(manager).unwrap_or_default() {
        ours.extend(
            route.node.get("name").filter(|_| starts(&route.node, "name", GIVEN_ROUTE_NAME)),
        );
        ours.extend(route.node.at("metadata.filter_metadata.latchkey"));
        for level in [&route.node, &route.host, &route.config] {
            let configs = level.entries("typed_per_filter_config").into_iter();
            let configs = configs.filter(|(name, _)| filters.iter().any(|it| it.name() == *name));
            ours.extend(configs.map(|(_, config)| config));
        }
    }
    ours.extend(manager.chain.at("metadata.filter_metadata.latchkey"));
    ours
}

/// The clusters, internal listeners and extension that all Latchkey filters share.
fn shared<'a>(gateway: &Gateway<'a>) -> Vec<Node<'a>> {
    let listeners = gateway.bootstrap.iter().flat_map(|it| it.items("static_resources.listeners"));
    let (mut ours, users): (Vec<_>, Vec<_>) = listeners.partition(is_generated);
    let users = users.iter().chain(gateway.managers.iter().map(|it| &it.listener));
    let has_own_internal =
        users.filter(|it| !is_generated(it)).any(|it| it.get("internal_listener").is_some());
    if !ours.is_empty() && !has_own_internal {
        let extensions = gateway.bootstrap.iter().flat_map(|it| it.items("bootstrap_extensions"));
        ours.extend(extensions.filter(|it| it.typed_config_of("InternalListener").is_some()));
    }

    let routes = gateway.managers.iter().filter_map(|it| gateway.all_routes(it)).flatten();
    let routed: Vec<&str> = routes.flat_map(|it| it.clusters()).collect();
    let of_state = record::state_clusters(gateway);
    for cluster in gateway.clusters() {
        let name = cluster.text("name").unwrap_or_default();
        let is_state = of_state.iter().any(|it| it == name) && !routed.contains(&name);
        if is_state || is_generated(cluster) {
            ours.push(cluster.clone());
        }
        ours.extend(cluster.at(record::FIELD));
        let filters = http_options(cluster).map(|it| it.items("http_filters")).unwrap_or_default();
        if let Some(filter) = filters.iter().find(|it| it.text("name") == Some(NOT_INTERNAL)) {
            // Without other filters, Envoy needs no `upstream_codec` either.
            ours.extend(if filters.len() == 2 { filters.clone() } else { vec![filter.clone()] });
        }
    }
    ours
}

struct Search<'s, 'f> {
    root: &'s Value,
    ours: &'s [&'s str],
    is_users: &'s mut IsUsers<'f>,
    /// The way to the current value.
    steps: Vec<Step>,
}

impl Search<'_, '_> {
    /// The changes within the value at `path`, and whether they leave it empty.
    fn within(&mut self, parent: &Value, path: &str) -> (Vec<Change>, bool) {
        let fields = parent.as_object().into_iter().flatten();
        let fields = fields.map(|(name, value)| (Step::Field(name.clone()), value));
        let items = parent.as_array().into_iter().flatten().enumerate();
        let members: Vec<_> = fields.chain(items.map(|(at, it)| (Step::Item(at), it))).collect();
        let (mut changes, mut is_emptied) = (Vec::new(), !members.is_empty());
        for (step, value) in members {
            let path = match &step {
                Step::Field(name) if path.is_empty() => name.clone(),
                Step::Field(name) => format!("{path}.{name}"),
                Step::Item(index) => format!("{path}[{index}]"),
            };
            if !self.ours.iter().any(|it| it.starts_with(&path)) {
                is_emptied = false;
                continue;
            }
            self.steps.push(step);
            let (below, is_empty) = self.within(value, &path);
            let may_go = is_empty || self.ours.contains(&path.as_str());
            if may_go && !(self.is_users)(&Address::of(self.root, &self.steps), value) {
                changes.push(Change::remove(path_of_steps(&self.steps)));
            } else {
                changes.extend(below);
                is_emptied = false;
            }
            self.steps.pop();
        }
        (changes, is_emptied)
    }
}
