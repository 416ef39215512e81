//! Finds a rule's *reach*: the routes that its requests can take, with any spelling of the path.

use std::collections::HashSet;

use latchkey_core::config::Rule;

use super::scope::Scope;
use crate::node::Node;
use crate::read::{ANY_METHOD, Overlap, RULE, Route, VirtualHosts, overlap};

/// The routes of a rule, each list in the order of the file.
pub(crate) struct Reach<'a> {
    /// For requests that spell the path as the rule does.
    pub(crate) routes: Vec<Route<'a>>,
    /// For other spellings and methods. The filter guards `/V1/Payments` too, and Envoy may give it
    /// a later route.
    pub(crate) fallbacks: Vec<Route<'a>>,
}

impl<'a> Reach<'a> {
    pub(crate) fn of(scope: &Scope<'a>, rule: &Rule) -> Self {
        let managers = scope.managers.iter();
        let routes: Vec<_> = managers.flat_map(|manager| scope.routes_in(manager, rule)).collect();

        // A header can override a request's method, so conditions on the method exclude no route.
        let mut any_method = rule.clone();
        any_method.matches.methods = ANY_METHOD.map(str::to_owned).to_vec();
        let overlaps = |route: &Route<'_>| {
            let mut paths = rule.matches.paths.iter();
            paths.any(|path| overlap(&route.node, &any_method, Some(path)) != Overlap::None)
        };

        let known: HashSet<_> = routes.iter().map(|route| route.node.id()).collect();
        let mut fallbacks = Vec::new();
        for (config, host) in &hosts_of(scope, rule) {
            for route in scope.gateway.routes_near(config, host, rule) {
                let is_new = !known.contains(&route.node.id());
                if is_new && is_matched_by_path(scope, &route) && overlaps(&route) {
                    fallbacks.push(route);
                }
            }
        }
        Self { routes, fallbacks }
    }

    /// Its routes and its fallbacks.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Route<'a>> + Clone {
        self.routes.iter().chain(&self.fallbacks)
    }
}

/// The virtual hosts in which a request's path can choose the rule, each after its route
/// configuration. A rule without paths only gets the routes that name it.
fn hosts_of<'a>(scope: &Scope<'a>, rule: &Rule) -> Vec<(Node<'a>, Node<'a>)> {
    if rule.matches.paths.is_empty() {
        return Vec::new();
    }

    let mut hosts = Vec::new();
    for manager in &scope.managers {
        let Some(config) = scope.gateway.route_config(manager) else { continue };
        for (_, host) in VirtualHosts::new(&manager.node, &config).for_hosts(&rule.matches.hosts) {
            hosts.push((config.clone(), host));
        }
    }
    hosts
}

/// On a route that names a rule in its metadata, the path does not choose the rule.
fn is_matched_by_path(scope: &Scope<'_>, route: &Route<'_>) -> bool {
    route.node.text(RULE).is_none() && scope.runs_on(route)
}
