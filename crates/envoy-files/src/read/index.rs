//! What a `Gateway` remembers, so that each check can ask for a rule's routes or for a cluster
//! without searching the whole document again.
//!
//! An index must not hide a value that we cannot read, such as `prefix: ${PATH}`. So a route or a
//! cluster with such a value is a candidate in every search, whose reader then notes it.

use std::cell::{OnceCell, RefCell};
use std::collections::HashMap;
use std::hash::Hash;
use std::rc::Rc;

use latchkey_core::config::PathMatch;

use super::matcher::{plain_start, start_of_template};
use super::starts::{Starts, in_order, start_of_regex};
use super::{Gateway, Matcher, RULE};
use crate::node::{Node, NodeId};

/// Each part is filled when it is first needed.
#[derive(Default)]
pub(super) struct Index {
    clusters: OnceCell<Names>,
    hosts: Memo<NodeId, Rc<HostIndex>>,
    equal_values: Memo<[NodeId; 2], bool>,
    pub(super) routes: Memo<RoutesQuery, Rc<[RoutePosition]>>,
}

/// All that the routes of a rule's requests depend on.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct RoutesQuery {
    pub(super) manager: NodeId,
    pub(super) traffic: String,
}

/// A route's place in its table.
#[derive(Clone, Copy)]
pub(super) struct RoutePosition {
    pub(super) host: usize,
    pub(super) route: usize,
}

/// The results of a function, by its argument.
pub(super) struct Memo<K, V>(RefCell<HashMap<K, V>>);

/// Positions in a list, by a name.
#[derive(Default)]
struct Names {
    positions: HashMap<String, Vec<usize>>,
    unreadable: Vec<usize>,
}

/// The positions of a virtual host's routes.
#[derive(Default)]
pub(super) struct HostIndex {
    by_start: Starts,
    /// By the part of each start that a rule's regular expression is compared with.
    by_plain_start: Starts,
    by_named_rule: Names,
}

impl<K, V> Default for Memo<K, V> {
    fn default() -> Self {
        Self(RefCell::default())
    }
}

impl<K: Eq + Hash, V: Clone> Memo<K, V> {
    pub(super) fn get(&self, key: K, compute: impl FnOnce() -> V) -> V {
        if let Some(known) = self.0.borrow().get(&key) {
            return known.clone();
        }
        let value = compute();
        self.0.borrow_mut().insert(key, value.clone());
        value
    }
}

impl Names {
    fn new(nodes: &[Node<'_>], field: &str) -> Self {
        let mut names = Self::default();
        for (position, node) in nodes.iter().enumerate() {
            match node.peek(|node| node.text(field).map(str::to_owned)) {
                Some(Some(name)) => names.positions.entry(name).or_default().push(position),
                Some(None) => {}
                None => names.unreadable.push(position),
            }
        }
        names
    }

    /// The positions that may have this name, in order.
    fn candidates(&self, name: &str) -> Vec<usize> {
        in_order(self.positions.get(name).into_iter().chain([&self.unreadable]))
    }
}

impl HostIndex {
    fn new(host: &Node<'_>) -> Self {
        let routes = host.items("routes");
        let mut index = Self { by_named_rule: Names::new(&routes, RULE), ..Self::default() };
        for (position, route) in routes.iter().enumerate() {
            let starts = route.peek(|route| {
                let matcher = Matcher::of(route)?;
                Some([matcher.common_start(), plain_start(matcher.start())].map(str::to_owned))
            });
            let [start, plain] = starts.flatten().unwrap_or_default();
            index.by_start.insert(&start, position);
            index.by_plain_start.insert(&plain, position);
        }
        index
    }

    /// The routes that may overlap a rule's `path`, in order. `None` stands for any path.
    pub(super) fn near(&self, path: Option<&PathMatch>) -> Vec<usize> {
        let start = match path {
            None => "",
            Some(PathMatch::Prefix(text) | PathMatch::Exact(text)) => text,
            Some(PathMatch::Regex(regex)) => match regex.template() {
                Some(template) => start_of_template(template),
                None => return self.by_plain_start.around(start_of_regex(regex.pattern())),
            },
        };
        // We cannot tell whether a route's pattern matches other characters.
        self.by_start.around(if start.is_ascii() { start } else { "" })
    }

    /// The routes that may name this rule in their metadata, in order.
    pub(super) fn naming(&self, rule: &str) -> Vec<usize> {
        self.by_named_rule.candidates(rule)
    }
}

impl<'a> Gateway<'a> {
    /// The cluster with this name.
    pub(crate) fn cluster(&self, name: &str) -> Option<&Node<'a>> {
        let names = self.index.clusters.get_or_init(|| Names::new(&self.clusters, "name"));
        let mut candidates = names.candidates(name).into_iter().map(|index| &self.clusters[index]);
        candidates.find(|cluster| cluster.text("name") == Some(name))
    }

    pub(super) fn host_index(&self, host: &Node<'a>) -> Rc<HostIndex> {
        self.index.hosts.get(host.id(), || Rc::new(HostIndex::new(host)))
    }

    /// Whether two large parts of this document, such as tables of routes, are equal.
    pub(super) fn are_equal(&self, one: &Node<'a>, other: &Node<'a>) -> bool {
        self.index.equal_values.get([one.id(), other.id()], || one.value() == other.value())
    }
}
