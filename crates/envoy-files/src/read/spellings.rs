//! Finds the routes that a rule's requests take if they spell their path in another way. A rule for
//! `/v1/payments` also guards `/V1/payments` and `/public/../v1/payments`.

use std::collections::HashSet;

use latchkey_core::config::Rule;

use super::{
    ANY_METHOD, Gateway, Manager, Matcher, Overlap, RULE, Route, Traffic, is_generated, overlap,
};

/// Whether a path with the segment `..` can reach the router.
///
/// Envoy's `normalize_path` does not stop it. That setting leaves `/public/%2e%2e;/v1/payments`
/// alone, which a Java server reads as `/v1/payments`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dots {
    /// Such a request can take any route with a prefix.
    Pass,
    Stop,
}

impl Dots {
    /// For an internal listener. Only the one that `--into` generates refuses such a path.
    pub(crate) fn in_listener(inner: &Manager<'_>) -> Self {
        if is_generated(&inner.listener) { Self::Stop } else { Self::Pass }
    }
}

impl<'a> Gateway<'a> {
    /// The routes of `manager` that other spellings can take. They may include the usual ones.
    pub(crate) fn routes_of_other_spellings(
        &self,
        manager: &Manager<'a>,
        rule: &Rule,
        dots: Dots,
    ) -> Vec<Route<'a>> {
        let Some(config) = self.route_config(manager) else { return Vec::new() };
        let hosts = if rule.matches.hosts.is_empty() {
            config.items("virtual_hosts")
        } else {
            let usual = self.routes(manager, Traffic::before(rule));
            Route::one_per_host(&usual).map(|route| route.host.clone()).collect()
        };

        let has_dots = dots == Dots::Pass && !rule.matches.paths.is_empty();
        let mut routes = Vec::new();
        for host in &hosts {
            let near = self.routes_near(&config, host, rule).into_iter();
            let fallbacks: Vec<_> = near.filter(|route| is_fallback(route, rule)).collect();
            if !has_dots {
                routes.extend(fallbacks);
                continue;
            }

            let fallbacks: HashSet<_> = fallbacks.iter().map(|route| route.node.id()).collect();
            routes.extend(Route::all_of(&config, host).into_iter().filter(|route| {
                let exact = route.node.at("match.path").or(route.node.at("match.connect_matcher"));
                exact.is_none() || fallbacks.contains(&route.node.id())
            }));
        }
        routes.retain(|route| route.node.text(RULE).is_none());
        routes
    }
}

/// Whether the route takes the rule's requests that earlier routes miss, even without a `..`.
fn is_fallback(route: &Route<'_>, rule: &Rule) -> bool {
    // A header can override a request's method, so conditions on the method exclude no route.
    let mut any_method = rule.clone();
    any_method.matches.methods.extend(ANY_METHOD.map(str::to_owned));
    let method = Matcher::of(&route.node).and_then(|matcher| matcher.only_method());
    any_method.matches.methods.extend(method.map(str::to_owned));

    let mut paths = rule.matches.paths.iter();
    paths.any(|path| overlap(&route.node, &any_method, Some(path)) != Overlap::None)
}
