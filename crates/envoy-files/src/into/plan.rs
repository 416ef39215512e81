//! `envoy-config --into`: a `Plan` collects the edits with their explanations, or the reasons to
//! refuse. A `Target` is an HTTP connection manager that gets the Latchkey filter, or already has
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use latchkey_core::config::{Config, Rule};
use serde_json::Value;

use super::clusters::Unmarked;
use crate::edit::{Action, Change};
use crate::finding::{Findings, Place};
use crate::input::Document;
use crate::lint::Lint;
use crate::node::Node;
use crate::read::{Gateway, Guard, Manager};
use crate::yaml::FILES;

/// A generated internal listener.
pub(super) struct InternalListener {
    /// Its name, and that of its cluster.
    pub(super) name: String,
    pub(super) value: Value,
    pub(super) cluster: Value,
    /// The path of the table of routes that it repeats. `None` if routes come by RDS.
    pub(super) table: Option<String>,
    /// The path of the list in a file for discovery that has the client's listener. `None` if that
    /// listener is in the bootstrap.
    pub(super) discovered_in: Option<String>,
}

/// What has to change, or why nothing can.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) changes: Vec<Change>,
    /// Sentences that tell the user what was chosen or changed.
    pub(super) reasons: Vec<String>,
    /// Sentences that each run repeats, because they are about a risk that lasts.
    pub(super) warnings: BTreeSet<String>,
    /// The fields of the user's own listeners and clusters that change. The user gets their
    /// names, and `docs/envoy-files.md` explains each.
    pub(super) adjusted: BTreeSet<&'static str>,
    /// The limits and timeouts that change, each with its old and its new value.
    pub(super) limits: BTreeSet<String>,
    /// Whether some routes come by RDS, and are not in the files.
    pub(super) lacks_routes: bool,
    /// What the changes improve in a file that already has Latchkey, each as a noun.
    /// `latchkey check` lists them.
    pub(super) gains: BTreeSet<&'static str>,
    pub(super) refusals: Findings,
    /// The configuration of the first Latchkey filter, and the path of its WebAssembly file.
    pub(super) first_filter: Option<(Document, String)>,
    /// The end of each refusal's advice, if Latchkey goes into several listeners.
    pub(super) other_way_out: &'static str,
    /// Whether Latchkey goes into several filter chains.
    pub(super) has_several_chains: bool,
    /// The listeners that route a rule's requests but get no filter, as a sentence names them.
    pub(super) unguarded_listeners: Vec<String>,
    /// The paths of the connection managers that get a header for their weighted clusters.
    pub(super) drawing_managers: BTreeSet<String>,
    /// The internal listeners of the new file.
    pub(super) inner: Vec<InternalListener>,
    /// The clusters of the state endpoint in the new file.
    pub(super) state_clusters: Vec<String>,
    /// The clusters that the planned filters call themselves.
    pub(super) called_clusters: BTreeMap<String, Unmarked>,
    /// Whether the file has Latchkey filters whose calls to upstreams are not planned here. We do
    /// not know which clusters they call.
    pub(super) has_other_filters: bool,
}

/// A connection manager that gets Latchkey, or has it.
pub(super) struct Target<'a> {
    pub(super) gateway: &'a Gateway<'a>,
    pub(super) manager: &'a Manager<'a>,
    /// The Latchkey filter that it already has.
    pub(super) guard: Option<&'a Guard<'a>>,
    /// The filter's configuration, before `--into` chooses how each rule calls the upstream.
    pub(super) rules: Document,
    /// `rules`, parsed.
    pub(super) config: Config,
}

impl Target<'_> {
    /// Whether the user has written `"mode": "detached"` for the rule, and so knows its routes.
    pub(super) fn is_detached_by_choice(&self, rule: &Rule) -> bool {
        let index = self.config.rules.iter().position(|other| other.name == rule.name);
        self.rules.json()["rules"][index.unwrap_or_default()]["execute"]["mode"] == "detached"
    }

    /// Whether the rule has to be attached, because a later route may read a client's certificate.
    pub(super) fn needs_client_connection(&self, rule: &Rule) -> bool {
        self.manager.may_get_certificate_routes() && !self.is_detached_by_choice(rule)
    }

    /// The path of the manager's table of routes. `None` if routes come by RDS.
    pub(super) fn table(&self) -> Option<String> {
        self.manager.node.get("route_config").map(|table| table.path().to_owned())
    }

    /// The path of the list that has the listener, if that is in a file for discovery (LDS).
    pub(super) fn discovered_in(&self) -> Option<&str> {
        let (list, _index) = self.manager.listener.path().rsplit_once('[')?;
        list.starts_with(FILES).then_some(list)
    }

    /// The manager's request for routes by RDS.
    pub(super) fn rds(&self) -> Option<Node<'_>> {
        self.manager.node.get("rds")
    }

    /// Whether the routes come by RDS, and the files do not list all of them.
    pub(super) fn lacks_routes(&self) -> bool {
        let is_list = |config: Node<'_>| {
            let hosts = config.items("virtual_hosts");
            config.get("vhds").is_none() && hosts.iter().all(|host| host.get("matcher").is_none())
        };
        self.rds().is_some() && !self.gateway.route_config(self.manager).is_some_and(is_list)
    }

    pub(super) fn place(&self, path: &str) -> Place {
        self.gateway.place(path, Some(self.manager.listener_name()))
    }

    /// How a reason names a field of the user's file.
    pub(super) fn line(&self, path: &str) -> String {
        let Place { document, line, .. } = self.place(path);
        let is_elsewhere = document != self.place("").document;
        let of_file = if is_elsewhere { format!(" of {document}") } else { String::new() };
        line.map_or_else(|| path.to_owned(), |line| format!("line {line}{of_file}"))
    }

    /// How a reason names the listener.
    pub(super) fn listener(&self) -> String {
        match self.manager.listener_name() {
            "" => format!("the listener in {}", self.line(self.manager.listener.path())),
            name => format!("the listener `{name}`"),
        }
    }
}

impl Plan {
    /// Adds a change, unless the same field is already set. Rules and listeners share clusters and
    /// routes.
    pub(super) fn change(&mut self, change: Change) {
        let is_same = |planned: &Change| {
            planned.path == change.path && matches!(planned.action, Action::Set(_))
        };
        if !self.changes.iter().any(is_same) {
            self.changes.push(change.compact());
        }
    }

    /// Removes the change at `path`. Returns the value that it has set, so that you can add to it.
    pub(super) fn take(&mut self, path: &str) -> Option<Value> {
        let index = self.changes.iter().position(|change| change.path == path)?;
        match self.changes.remove(index).action {
            Action::Set(value) => Some(value),
            Action::Insert { .. } | Action::Remove => None,
        }
    }

    /// Records for the user that the limit in `field` changes.
    pub(super) fn note_limit(&mut self, field: &str, old: impl Display, new: impl Display) {
        self.limits.insert(format!("`{field}` from {old} to {new}"));
    }

    pub(super) fn explain(&mut self, reason: String) {
        if !self.reasons.contains(&reason) {
            self.reasons.push(reason);
        }
    }

    pub(super) fn refuse(&mut self, lint: Lint, place: Place, what: &str, instead: &str) {
        self.refusals.add(lint, place, what, format!("{instead}{}", self.other_way_out));
    }
}
