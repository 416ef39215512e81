//! `envoy-config --remove`: finds the filters, clusters, listeners and other parts that Latchkey
//! has added.

use serde_json::Value;

use super::address::Address;
use super::record;
use crate::checks::EARLY;
use crate::edit::{Change, Step, path_of_steps};
use crate::node::Node;
use crate::read::{
    DRAW, GIVEN_ROUTE_NAME, Gateway, HEADER_REMOVAL, Manager, NOT_INTERNAL, REPLY_MAPPER, START_V8,
    http_options, is_generated,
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
        if listener.is_none_or(|name| name == manager.listener_name()) {
            ours.extend(in_manager(gateway, manager));
        }
    }
    if listener.is_none() {
        ours.extend(shared(gateway));
    }

    let ours: Vec<&str> = ours.iter().map(Node::path).collect();
    let mut search = Search { root, ours: &ours, is_users, steps: Vec::new() };
    search.within(root, "").changes
}

/// Latchkey's parts in one connection manager: its filters, header removals and reply mappers, and
/// the names, metadata and per-filter settings that it gave to routes.
fn in_manager<'a>(gateway: &Gateway<'a>, manager: &Manager<'a>) -> Vec<Node<'a>> {
    let upgrades = manager.upgrades.iter().flat_map(|upgrade| &upgrade.filters);
    let filters = manager.filters.iter().chain(upgrades);
    let filters: Vec<_> = filters.filter(|filter| !filter.is_from_user()).collect();
    let mut ours: Vec<Node<'a>> = filters.iter().map(|filter| filter.node.clone()).collect();

    let starts = |node: &Node<'_>, field: &str, start: &str| {
        node.text(field).is_some_and(|text| text.starts_with(start))
    };
    let removals = manager.node.items(EARLY).into_iter();
    let is_ours = |extension: &Node<'_>| {
        starts(extension, "name", HEADER_REMOVAL) || extension.text("name") == Some(DRAW)
    };
    ours.extend(removals.filter(is_ours));
    let mappers = manager.node.items("local_reply_config.mappers").into_iter();
    ours.extend(
        mappers.filter(|mapper| starts(mapper, "filter.extension_filter.name", REPLY_MAPPER)),
    );

    for route in gateway.all_routes(manager).unwrap_or_default() {
        if let Some(name) = route.node.get("name")
            && starts(&route.node, "name", GIVEN_ROUTE_NAME)
        {
            ours.push(name);
        }
        ours.extend(route.node.at("metadata.filter_metadata.latchkey"));
        for level in [&route.node, &route.host, &route.config] {
            let configs = level.entries("typed_per_filter_config").into_iter();
            let configs =
                configs.filter(|(name, _)| filters.iter().any(|filter| filter.name() == *name));
            ours.extend(configs.map(|(_, config)| config));
        }
    }

    ours.extend(manager.chain.at("metadata.filter_metadata.latchkey"));
    ours
}

/// The clusters, internal listeners and extension that all Latchkey filters share.
fn shared<'a>(gateway: &Gateway<'a>) -> Vec<Node<'a>> {
    let mut ours = listeners_and_extensions(gateway);
    ours.extend(in_clusters(gateway));
    ours
}

/// The generated listeners and the empty Wasm module. Also the extension for internal listeners,
/// unless the user has one too.
fn listeners_and_extensions<'a>(gateway: &Gateway<'a>) -> Vec<Node<'a>> {
    let (mut ours, others): (Vec<_>, Vec<_>) =
        gateway.listeners().into_iter().partition(is_generated);
    let user_has_internal =
        others.iter().any(|listener| listener.get("internal_listener").is_some());
    let has_added_internal = !ours.is_empty() && !user_has_internal;

    for extension in gateway.bootstrap.iter().flat_map(|root| root.items("bootstrap_extensions")) {
        let is_internal = extension.typed_config_of("InternalListener").is_some();
        let is_module = extension.text("typed_config.config.name") == Some(START_V8);
        if is_module || (is_internal && has_added_internal) {
            ours.push(extension);
        }
    }
    ours
}

/// Latchkey's clusters, the undo record, and Latchkey's upstream filters in the user's clusters.
fn in_clusters<'a>(gateway: &Gateway<'a>) -> Vec<Node<'a>> {
    let mut ours = Vec::new();
    let routes =
        gateway.managers.iter().filter_map(|manager| gateway.all_routes(manager)).flatten();
    let routed: Vec<&str> = routes.flat_map(|route| route.clusters()).collect();
    let of_state = record::state_clusters(gateway);
    for cluster in gateway.clusters() {
        let name = cluster.text("name").unwrap_or_default();
        // The cluster of Latchkey's servers stays if one of the user's routes leads to it.
        let is_state = of_state.iter().any(|state| state == name) && !routed.contains(&name);
        if is_state || is_generated(cluster) {
            ours.push(cluster.clone());
        }

        ours.extend(cluster.at(record::FIELD));
        let filters =
            http_options(cluster).map(|options| options.items("http_filters")).unwrap_or_default();
        if let Some(filter) =
            filters.iter().find(|filter| filter.text("name") == Some(NOT_INTERNAL))
        {
            // Two filters are ours and the `upstream_codec` that must end each list. Envoy needs no
            // codec without other filters, so both go.
            ours.extend(if filters.len() == 2 { filters.clone() } else { vec![filter.clone()] });
        }
    }
    ours
}

/// Walks the configuration, and turns the paths in `ours` into removals. A list or map that would
/// be left empty is removed as a whole, unless the user had it before.
struct Search<'s, 'f> {
    root: &'s Value,
    ours: &'s [&'s str],
    is_users: &'s mut IsUsers<'f>,
    /// The way to the current value.
    steps: Vec<Step>,
}

/// What a search removes within one value.
struct Removals {
    changes: Vec<Change>,
    /// Whether the changes leave the value empty.
    is_emptied: bool,
}

impl Search<'_, '_> {
    /// Searches `parent`, which is the value at `path`.
    fn within(&mut self, parent: &Value, path: &str) -> Removals {
        let members = members(parent);

        let mut changes = Vec::new();
        let mut is_emptied = !members.is_empty();
        for (step, value) in members {
            let path = match &step {
                Step::Field(name) if path.is_empty() => name.clone(),
                Step::Field(name) => format!("{path}.{name}"),
                Step::Item(index) => format!("{path}[{index}]"),
            };
            if !self.ours.iter().any(|own| own.starts_with(&path)) {
                is_emptied = false;
                continue;
            }

            self.steps.push(step);
            let below = self.within(value, &path);
            let may_go = below.is_emptied || self.ours.contains(&path.as_str());
            if may_go && !(self.is_users)(&Address::of(self.root, &self.steps), value) {
                changes.push(Change::remove(path_of_steps(&self.steps)));
            } else {
                changes.extend(below.changes);
                is_emptied = false;
            }
            self.steps.pop();
        }

        Removals { changes, is_emptied }
    }
}

/// The fields of a map, or the items of a list, each with the step that leads to it.
fn members(parent: &Value) -> Vec<(Step, &Value)> {
    match parent {
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (Step::Field(name.clone()), value)).collect()
        }
        Value::Array(items) => {
            items.iter().enumerate().map(|(index, item)| (Step::Item(index), item)).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}
