//! `envoy-config --into`: a `Target` is an HTTP connection manager that gets the Latchkey filter, or
//! already has it. Each target is planned alone, because each has rules of its own.

use latchkey_core::config::{Config, Rule};
use serde_json::Value;

use super::request::IntoRequest;
use crate::checks::is_hand_written;
use crate::finding::Place;
use crate::input::Document;
use crate::node::Node;
use crate::planner::{self, FilterRoutes, Mode, Reach, RulePlan, Scope};
use crate::read::{Gateway, Guard, Manager};
use crate::yaml::FILES;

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

impl<'a> Target<'a> {
    /// Plans each of its rules.
    pub(super) fn plan(&self, request: &IntoRequest) -> Vec<RulePlan<'a>> {
        let scope = self.scope();
        let written = self.rules.json();

        let mut plans = Vec::new();
        for (index, rule) in self.config.rules.iter().enumerate() {
            let written_rule = &written["rules"][index];
            let wanted = wanted_mode(rule, written_rule, request);
            plans.push(planner::plan(&scope, rule, written_rule, wanted));
        }
        plans
    }

    /// If the manager already has Latchkey, the routes that disable the filter do not count.
    pub(super) fn scope(&self) -> Scope<'a> {
        let filter_routes =
            self.guard.map_or(FilterRoutes::All, |guard| FilterRoutes::SameAs(guard.filter()));
        Scope {
            gateway: self.gateway,
            managers: vec![self.manager],
            filter_routes,
            control_plane: None,
        }
    }

    pub(super) fn reach(&self, rule: &Rule) -> Reach<'a> {
        Reach::of(&self.scope(), rule)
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

    /// Whether the user has set Latchkey up here, so that `--into` changes only its rules.
    pub(super) fn is_hand_written(&self) -> bool {
        is_hand_written(self.gateway, self.guard, &self.config)
    }

    /// The manager's request for routes by RDS.
    pub(super) fn rds(&self) -> Option<Node<'_>> {
        self.manager.node.get("rds")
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

/// The mode that the user asks for, with a flag or in the rule's JSON, `written`.
fn wanted_mode(rule: &Rule, written: &Value, request: &IntoRequest) -> Mode {
    if request.attached {
        return Mode::Attached;
    }

    // In the user's own `--config` file, `direct` is enough. In Envoy's file, an earlier run may have
    // written `direct`, so it only counts together with `"mode": "detached"`.
    let execute = &written["execute"];
    let is_from_config = request.rules.is_some() && !request.is_from_flags;
    let has_chosen_direct =
        execute["direct"] == true && (is_from_config || execute["mode"] == "detached");

    let mode = Mode::written_in(rule);
    if mode == Mode::Direct && !has_chosen_direct { Mode::InternalListener } else { mode }
}
