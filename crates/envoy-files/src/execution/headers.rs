//! Reads which request and response headers a route adds, overwrites or removes, in Envoy's order.

use latchkey_core::request::headers::is_end_to_end;

use crate::node::Node;
use crate::read::{DRAW, Route};

/// Requests or responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Request,
    Response,
}

/// What a route does to a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Edit {
    Remove,
    /// Adds a line to those that exist.
    Append,
    /// Replaces all lines, or adds the first.
    Overwrite,
    /// The result depends on whether the header exists: `ADD_IF_ABSENT` and `OVERWRITE_IF_EXISTS`.
    Conditional,
}

/// An item of a list such as `request_headers_to_add`.
#[derive(Clone, Debug)]
pub(crate) struct HeaderChange<'a> {
    pub(crate) node: Node<'a>,
    /// In lower case.
    pub(crate) name: String,
    pub(crate) edit: Edit,
    /// A format string. Empty for a removal.
    pub(crate) value: &'a str,
}

impl Side {
    pub(crate) const BOTH: [Self; 2] = [Self::Request, Self::Response];

    pub(crate) const fn to_add(self) -> &'static str {
        match self {
            Self::Request => "request_headers_to_add",
            Self::Response => "response_headers_to_add",
        }
    }

    pub(crate) const fn to_remove(self) -> &'static str {
        match self {
            Self::Request => "request_headers_to_remove",
            Self::Response => "response_headers_to_remove",
        }
    }
}

/// Whether the filter keeps this request header when it sends a request upstream itself. `name` is
/// in lower case.
pub(crate) fn is_forwarded(name: &str) -> bool {
    matches!(name, ":method" | ":path" | ":authority" | ":scheme") || is_end_to_end(name)
}

/// All that can change the headers on a route: its weighted clusters, itself and its parents.
pub(crate) fn levels<'a>(route: &Route<'a>) -> Vec<Node<'a>> {
    let mut levels = route.node.items("route.weighted_clusters.clusters");
    levels.extend([&route.node, &route.host, &route.config].map(Node::clone));
    levels
}

/// The changes of one level, in Envoy's order: it removes first.
pub(crate) fn header_changes<'a>(level: &Node<'a>, side: Side) -> Vec<HeaderChange<'a>> {
    let mut changes = Vec::new();
    // `DRAW` is our own header, which changes nothing for the service.
    for node in level.items(side.to_remove()).into_iter().filter(|node| *node.value() != DRAW) {
        let name = node.value().as_str().unwrap_or_default().to_ascii_lowercase();
        changes.push(HeaderChange { node, name, edit: Edit::Remove, value: "" });
    }
    for node in level.items(side.to_add()) {
        let name = node.text("header.key").unwrap_or_default().to_ascii_lowercase();
        let value = node.text("header.value").unwrap_or_default();
        changes.push(HeaderChange { name, edit: edit_of(&node), value, node });
    }
    changes
}

/// The format strings by which a route changes these `sides`, each with its place.
pub(crate) fn formats<'a>(route: &Route<'a>, sides: &[Side]) -> Vec<(Node<'a>, &'a str)> {
    let mut formats = Vec::new();
    for level in levels(route) {
        let changes = sides.iter().flat_map(|side| header_changes(&level, *side));
        formats.extend(changes.map(|change| (change.node, change.value)));
    }
    if sides.contains(&Side::Request) {
        for field in ["route.path_rewrite", "route.host_rewrite"] {
            formats.extend(route.node.at(field).zip(route.node.text(field)));
        }
    }
    formats
}

fn edit_of(item: &Node<'_>) -> Edit {
    // The older field `append` is true by default.
    if item.get("append").is_some() && !item.is_true("append") {
        return Edit::Overwrite;
    }
    match item.variant("append_action").as_deref() {
        None | Some("APPEND_IF_EXISTS_OR_ADD" | "0") => Edit::Append,
        Some("OVERWRITE_IF_EXISTS_OR_ADD" | "2") => Edit::Overwrite,
        _ => Edit::Conditional,
    }
}
