//! A Latchkey filter with its configuration.

use latchkey_core::config::{Config, Rule};

use super::routes::{RULE, Route, Traffic};
use super::{Filter, Gateway, Guard, Manager};
use crate::finding::Place;

/// What a lint checks: a Latchkey filter with its configuration.
pub(crate) struct Case<'a> {
    pub(crate) gateway: &'a Gateway<'a>,
    pub(crate) guard: &'a Guard<'a>,
    pub(crate) config: &'a Config,
}

impl<'a> Case<'a> {
    /// The routes of the filter's own listener for the rule's requests.
    pub(crate) fn routes(&self, rule: &Rule) -> Vec<Route<'a>> {
        let mut routes = self.gateway.routes(self.guard.manager, Traffic::before(rule));
        // Other routes do without the filter on purpose.
        let ours = self.guard.filter();
        routes.retain(|it| !ours.needs_route() || it.runs(ours));
        routes
    }

    /// The filters between Latchkey and the router that run for some of the rule's requests.
    pub(crate) fn after(&self, rule: &Rule) -> impl Iterator<Item = &'a Filter<'a>> {
        let routes = self.routes(rule);
        let runs = move |it: &Filter<'_>| match routes.as_slice() {
            [] => !it.needs_route(),
            routes => routes.iter().any(|route| route.runs(it)),
        };
        let between = |it: &&Filter<'_>| !it.is_router() && !it.is_for_grpc();
        self.guard.after().iter().filter(between).filter(move |it| runs(it))
    }

    /// A manager's routes for the rule's executions.
    pub(crate) fn routes_in(&self, manager: &Manager<'a>, rule: &Rule) -> Vec<Route<'a>> {
        // With the same routes, an execution takes the route of its request.
        let shared = |it: &Manager<'a>| it.node.text("rds.route_config_name");
        let own = self.guard.manager;
        if std::ptr::eq(manager, own) || shared(own).is_some_and(|it| shared(manager) == Some(it)) {
            return self.routes(rule);
        }
        let names = |it: &Route<'_>| it.node.text(RULE) == Some(rule.name.as_str());
        let by_name = self.routes(rule).iter().any(names);
        self.gateway.routes(manager, Traffic::beyond(rule, by_name))
    }

    /// A place in the filter's own listener.
    pub(crate) fn place(&self, path: &str) -> Place {
        self.place_in(self.guard.manager, path)
    }

    /// A place in another listener.
    pub(crate) fn place_in(&self, manager: &Manager<'_>, path: &str) -> Place {
        self.gateway.place(path, Some(manager.listener_name()))
    }
}
