//! Which listeners get Latchkey, and all changes to the file.

use latchkey_core::config::Config;
use serde_json::Value;

use super::reach::Reach;
use super::{IntoRequest, clusters, filters, inner, limits, manager, resources, rules};
use crate::edit::{Action, Change};
use crate::finding::{Findings, Place};
use crate::input::{Document, InputError};
use crate::lint::Lint;
use crate::read::{Gateway, Guard, Manager};

/// What has to change, or why nothing can.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) changes: Vec<Change>,
    pub(super) reasons: Vec<String>,
    pub(super) refusals: Findings,
    /// The configuration and the WebAssembly file of the first Latchkey filter.
    pub(super) first_filter: Option<(Document, String)>,
    /// The end of each refusal's advice, if Latchkey goes into several listeners.
    pub(super) other_way_out: &'static str,
    /// The internal listeners of the new file.
    pub(super) inner: Vec<inner::Listener>,
    /// The clusters of the state endpoint in the new file.
    pub(super) state_clusters: Vec<String>,
    /// The clusters that the planned filters call directly.
    pub(super) direct_clusters: Vec<String>,
    /// Whether the file has Latchkey filters whose executions are not planned here.
    pub(super) has_other_filters: bool,
}

/// A connection manager that gets Latchkey, or has it.
pub(super) struct Target<'a> {
    pub(super) gateway: &'a Gateway<'a>,
    pub(super) manager: &'a Manager<'a>,
    /// The Latchkey filter that it already has.
    pub(super) guard: Option<&'a Guard<'a>>,
    /// The filter's configuration, before `execute` is chosen.
    pub(super) rules: Document,
    pub(super) config: Config,
}

impl Target<'_> {
    pub(super) fn place(&self, path: &str) -> Place {
        self.gateway.place(path, Some(self.manager.listener_name()))
    }

    /// How a reason names a field of the user's file.
    pub(super) fn line(&self, path: &str) -> String {
        self.place(path).line.map_or_else(|| path.to_owned(), |line| format!("line {line}"))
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
    pub(super) fn new<'a>(
        gateway: &'a Gateway<'a>,
        envoy: &Document,
        request: &IntoRequest,
        listening_max: Option<u64>,
    ) -> Result<Self, InputError> {
        let mut plan = Self::default();
        let guards = gateway.guards();
        if !plan.is_editable(gateway, envoy) {
            return Ok(plan);
        }
        let mut targets = plan.targets(gateway, &guards, envoy, request)?;
        if let Some(listening_max) = listening_max {
            for target in &mut targets {
                limits::lower_listening(target, listening_max, &mut plan)?;
            }
        }
        let listener = |it: &Target<'_>| it.manager.listener.path().to_owned();
        if targets.iter().any(|it| listener(it) != listener(&targets[0])) {
            plan.other_way_out =
                ". If this listener gets no payments, name another with `--listener`";
        }
        // These filters stay as they are, and keep the internal listeners that they call.
        let is_target =
            |it: &Guard<'_>| targets.iter().any(|to| std::ptr::eq(to.manager, it.manager));
        let others = guards.iter().filter(|it| !is_target(it));
        plan.has_other_filters = others.clone().next().is_some();
        let kept: Vec<String> = others.flat_map(rules::execute_clusters).collect();
        for target in &targets {
            manager::plan(target, request, &kept, &mut plan)?;
        }
        clusters::remove_unused_filters(gateway, &mut plan);
        resources::plan(gateway, request, &kept, &mut plan)?;
        Ok(plan)
    }

    /// Adds a change, unless the same field is already set. Rules and listeners share clusters and routes.
    pub(super) fn change(&mut self, change: Change) {
        let is_same = |it: &Change| it.path == change.path && matches!(it.action, Action::Set(_));
        if !self.changes.iter().any(is_same) {
            self.changes.push(change);
        }
    }

    /// Takes back the value that a change has set, to add something to it.
    pub(super) fn take(&mut self, path: &str) -> Option<Value> {
        let at = self.changes.iter().position(|it| it.path == path)?;
        match self.changes.remove(at).action {
            Action::Set(value) => Some(value),
            Action::Insert { .. } | Action::Remove => None,
        }
    }

    pub(super) fn explain(&mut self, reason: String) {
        if !self.reasons.contains(&reason) {
            self.reasons.push(reason);
        }
    }

    pub(super) fn refuse(&mut self, lint: Lint, place: Place, what: &str, instead: &str) {
        self.refusals.add(lint, place, what, format!("{instead}{}", self.other_way_out));
    }

    fn is_editable(&mut self, gateway: &Gateway<'_>, envoy: &Document) -> bool {
        let is_bootstrap = gateway.bootstrap.as_ref().is_some_and(|it| it.path().is_empty());
        if is_bootstrap && !gateway.managers.is_empty() {
            return true;
        }
        let is_dynamic =
            gateway.may_have_more() && (is_bootstrap || envoy.text.contains("resources"));
        let (path, what, instead) = if is_dynamic || !gateway.managers.is_empty() {
            let what = "the listeners are not in `static_resources`, but come from files or a control \
                        plane (LDS)";
            ("dynamic_resources", what, DYNAMIC)
        } else {
            let what = "no listener in `static_resources` has an HTTP connection manager";
            (
                "static_resources.listeners",
                what,
                "the file of the Envoy that handles your HTTP requests",
            )
        };
        let place = gateway.place(path, None);
        self.refuse(
            Lint::CannotBeAdded,
            Place { line: place.line.or(Some(1)), ..place },
            what,
            instead,
        );
        false
    }

    fn targets<'a>(
        &mut self,
        gateway: &'a Gateway<'a>,
        guards: &'a [Guard<'a>],
        envoy: &Document,
        request: &IntoRequest,
    ) -> Result<Vec<Target<'a>>, InputError> {
        let mut targets = Vec::new();
        let mut unreached = None;
        for manager in candidates(gateway, guards, envoy, request)? {
            let guard = guards.iter().find(|it| std::ptr::eq(it.manager, manager));
            let rules = rules::for_manager(guard, guards, envoy, request)?;
            let target = Target { gateway, manager, guard, config: rules.config()?, rules };
            if guard.is_some() || is_reached(&target) {
                targets.push(target);
            } else {
                unreached.get_or_insert(target);
            }
        }
        if let (None, Some(target)) = (targets.first(), unreached) {
            self.refuse_unreached(&target);
        }
        Ok(targets)
    }

    fn refuse_unreached(&mut self, target: &Target<'_>) {
        let place = target.place(&target.manager.node.path_of("route_config"));
        let paths = rules::paths(&target.config);
        let what = format!("no route in this file sends requests for {paths} to a cluster");
        let instead = match target.gateway.may_have_more() {
            true => DYNAMIC,
            false => "the paths that your clients call, before any rewrite",
        };
        self.refuse(Lint::CannotBeAdded, place, &what, instead);
    }
}

/// The way out for listeners and routes that are not in the file.
pub(super) const DYNAMIC: &str = "a bootstrap file with its listeners and routes in `static_resources`. \
    For Envoy Gateway or Istio, use `latchkey envoy-config --for`. With another control plane, add the \
    parts that `latchkey envoy-config` prints there";

/// The managers that the user may mean.
fn candidates<'a>(
    gateway: &'a Gateway<'a>,
    guards: &[Guard<'a>],
    envoy: &Document,
    request: &IntoRequest,
) -> Result<Vec<&'a Manager<'a>>, InputError> {
    let own = gateway.managers.iter().filter(|it| !inner::is_generated(&it.listener));
    if let Some(name) = &request.listener {
        let named: Vec<_> = own.clone().filter(|it| it.listener_name() == name).collect();
        if named.is_empty() {
            let mut names: Vec<_> = own.map(|it| format!("`{}`", it.listener_name())).collect();
            names.dedup();
            let reason =
                format!("no HTTP listener is named `{name}`. Choose from {}", names.join(", "));
            return Err(InputError::whole(&envoy.name, reason));
        }
        return Ok(named);
    }
    // A user who has added Latchkey to some listeners has left out the others on purpose.
    let has_latchkey =
        |it: &Manager<'_>| guards.iter().any(|of| of.manager.listener.path() == it.listener.path());
    if !guards.is_empty() {
        return Ok(own.filter(|it| has_latchkey(it)).collect());
    }
    // Requests reach an internal listener through another one, which gets Latchkey.
    let (internal, outer): (Vec<_>, Vec<_>) =
        own.partition(|it| it.listener.get("internal_listener").is_some());
    Ok(if outer.is_empty() { internal } else { outer })
}

/// Whether the manager may send a rule's requests to a service. One that only redirects needs no filter.
fn is_reached(target: &Target<'_>) -> bool {
    let manager = target.manager;
    if filters::has_unknown_routes(manager) || filters::changes_paths(manager) {
        return true;
    }
    let mut reaches = target.config.rules.iter().map(|rule| Reach::of(target, rule));
    reaches.any(|reach| reach.routes.iter().any(|route| route.forwards()))
}
