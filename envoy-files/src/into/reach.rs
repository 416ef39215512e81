//! `envoy-config --into`: finds a rule's *reach*, the routes that its requests can take with any
//! spelling of the path.

use latchkey_core::config::Rule;

use super::plan::Target;
use crate::read::{ANY_METHOD, Overlap, RULE, Route, Traffic, overlap};

/// The routes of a rule, each in the order of the file.
#[derive(Default)]
pub(super) struct Reach<'a> {
    /// For requests that spell the path as the rule does.
    pub(super) routes: Vec<Route<'a>>,
    /// For other spellings. The filter guards `/V1/Payments` too, and Envoy may give it a later
    /// route.
    pub(super) fallbacks: Vec<Route<'a>>,
    /// The other routes of the same virtual hosts. `/public/../v1/payments` takes that of
    /// `/public`.
    pub(super) others: Vec<Route<'a>>,
}

impl<'a> Reach<'a> {
    /// Sorts the routes of the target's connection manager for `rule`. If the manager already has
    /// Latchkey, routes that disable the filter do not count.
    pub(super) fn of(target: &Target<'a>, rule: &Rule) -> Self {
        let gateway = target.gateway;
        let manager = target.manager;
        let runs = |route: &Route<'_>| target.guard.is_none_or(|guard| route.runs(guard.filter()));
        let mut routes = gateway.routes(manager, Traffic::before(rule));
        routes.retain(runs);

        // A header can override a request's method, so conditions on the method exclude no route.
        let mut any_method = rule.clone();
        any_method.matches.methods = ANY_METHOD.map(str::to_owned).to_vec();
        let mut fallbacks = Vec::new();
        let mut others = Vec::new();
        for route in gateway.all_routes(manager).unwrap_or_default() {
            let shares_host = routes.iter().any(|own| own.host.path() == route.host.path());
            // On a route that names a rule in its metadata, the path does not choose the rule.
            let is_matched_by_path = route.node.text(RULE).is_none() && runs(&route);
            if !shares_host
                || !is_matched_by_path
                || rule.matches.paths.is_empty()
                || has(&routes, &route)
            {
                continue;
            }
            let mut paths = rule.matches.paths.iter();
            if paths.any(|path| overlap(&route.node, &any_method, Some(path)) != Overlap::None) {
                fallbacks.push(route);
            } else {
                others.push(route);
            }
        }
        Self { routes, fallbacks, others }
    }

    /// Its routes and its fallbacks.
    pub(super) fn all(&self) -> impl Iterator<Item = &Route<'a>> + Clone {
        self.routes.iter().chain(&self.fallbacks)
    }
}

pub(super) fn has(routes: &[Route<'_>], route: &Route<'_>) -> bool {
    routes.iter().any(|other| other.node.path() == route.node.path())
}
