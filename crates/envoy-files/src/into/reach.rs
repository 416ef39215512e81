//! `envoy-config --into`: finds a rule's *reach*, the routes that its requests can take with any
//! spelling of the path.

use std::collections::HashSet;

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
    has_paths: bool,
}

impl<'a> Reach<'a> {
    /// Sorts the routes of the target's connection manager for `rule`. If the manager already has
    /// Latchkey, routes that disable the filter do not count.
    pub(super) fn of(target: &Target<'a>, rule: &Rule) -> Self {
        let mut routes = target.gateway.routes(target.manager, Traffic::before(rule));
        routes.retain(|route| runs_filter(target, route));

        // A header can override a request's method, so conditions on the method exclude no route.
        let mut any_method = rule.clone();
        any_method.matches.methods = ANY_METHOD.map(str::to_owned).to_vec();
        let overlaps = |route: &Route<'_>| {
            let mut paths = rule.matches.paths.iter();
            paths.any(|path| overlap(&route.node, &any_method, Some(path)) != Overlap::None)
        };

        let known: HashSet<_> = routes.iter().map(|route| route.node.id()).collect();
        let mut fallbacks = Vec::new();
        for Route { config, host, .. } in Route::one_per_host(&routes) {
            fallbacks.extend(target.gateway.routes_near(config, host, rule).into_iter().filter(
                |route| {
                    !known.contains(&route.node.id())
                        && is_matched_by_path(target, route)
                        && overlaps(route)
                },
            ));
        }
        Self { routes, fallbacks, has_paths: !rule.matches.paths.is_empty() }
    }

    /// The other routes of the same virtual hosts. `/public/../v1/payments` takes that of `/public`.
    pub(super) fn others(&self, target: &Target<'_>) -> Vec<Route<'a>> {
        if !self.has_paths {
            return Vec::new();
        }
        let known: HashSet<_> = self.all().map(|route| route.node.id()).collect();
        let all =
            Route::one_per_host(&self.routes).flat_map(|own| Route::all_of(&own.config, &own.host));
        all.filter(|route| !known.contains(&route.node.id()) && is_matched_by_path(target, route))
            .collect()
    }

    /// Its routes and its fallbacks.
    pub(super) fn all(&self) -> impl Iterator<Item = &Route<'a>> + Clone {
        self.routes.iter().chain(&self.fallbacks)
    }
}

fn runs_filter(target: &Target<'_>, route: &Route<'_>) -> bool {
    target.guard.is_none_or(|guard| route.runs(guard.filter()))
}

/// On a route that names a rule in its metadata, the path does not choose the rule.
fn is_matched_by_path(target: &Target<'_>, route: &Route<'_>) -> bool {
    route.node.text(RULE).is_none() && runs_filter(target, route)
}
