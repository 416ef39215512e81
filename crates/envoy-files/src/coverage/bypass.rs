//! `latchkey check`: finds routes by which a request that no rule covers (*unguarded*) reaches the
//! same upstream and path as a guarded request. For example, a rule has `/payments`, and a route
//! rewrites `/old/payments` to that path.
//!
//! It works on the example requests that each route has taken (`Probed::taken`). `open` is a route
//! that lets some examples pass without a rule, and `guarded` one on which some have a rule. Both are
//! found by their service and by the paths that it gets, so that not all pairs need comparing.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{NO_RULE, Rule};

use super::budget::Budget;
use super::forwarding::{Forwarding, forwardings};
use super::listener::{Listener, Request};
use crate::finding::Findings;
use crate::lint::Lint;
use crate::read::{Gateway, Starts, in_order};

/// The guarded routes that lead to one service. A route is its position among all forwarding routes.
#[derive(Default)]
struct Service<'f> {
    first_route: usize,
    /// Whether all routes decide like the first.
    decides_alike: bool,
    routes_by_start: Starts,
    /// The methods of the guarded examples.
    methods: BTreeSet<&'f str>,
    /// Each upstream path of a guarded example with its routes, in the order of its first route.
    paths: Vec<(&'f str, Vec<usize>)>,
    /// Positions in `paths`.
    paths_by_start: Starts,
    /// Upstream paths that no route has turned out to guard.
    unguarded_paths: BTreeSet<&'f str>,
}

/// Two requests that the service cannot tell apart by their method and path.
struct Bypass<'r> {
    rule: &'r Rule,
    guarded: Request<'r>,
    unguarded: Request<'r>,
}

/// Looks for the bypass of one open route that we report: that of the first guarded route, at the
/// first upstream path.
struct Search<'f> {
    forwardings: &'f [Forwarding<'f>],
    open: &'f Forwarding<'f>,
    budget: &'f Budget,
    /// The first bypass so far, after its guarded route and its upstream path.
    first: Option<((usize, &'f str), Bypass<'f>)>,
}

/// Reports each open route that shares a service and an upstream path with a guarded route. Stops
/// silently when the `budget` of work is spent, which the caller reports.
pub(super) fn check(
    gateway: &Gateway<'_>,
    listeners: &[Listener<'_>],
    budget: &Budget,
    found: &mut Findings,
) {
    let forwardings = forwardings(gateway, listeners);
    let mut services = services(&forwardings);

    for open in &forwardings {
        let mut search = Search { forwardings: &forwardings, open, budget, first: None };
        for name in &open.services {
            if let Some(service) = services.get_mut(name.as_str())
                && !service.methods.is_disjoint(&open.passed.methods)
                && !(service.decides_alike && forwardings[service.first_route].decides_like(open))
            {
                search.try_guarded_paths(service);
                search.try_open_paths(service);
            }
        }

        if let Some((_, bypass)) = search.first {
            report(gateway, open, &bypass, found);
        }
        if budget.is_spent() {
            return;
        }
    }
}

/// The services that have a guarded route, by each of their names.
fn services<'f>(forwardings: &'f [Forwarding<'f>]) -> BTreeMap<&'f str, Service<'f>> {
    let mut services = BTreeMap::new();
    let mut path_positions = BTreeMap::new();
    for (route, guarded) in forwardings.iter().enumerate() {
        for name in guarded.services.iter().filter(|_| !guarded.guarded.paths.is_empty()) {
            let new = Service { first_route: route, decides_alike: true, ..Service::default() };
            let service = services.entry(name.as_str()).or_insert(new);
            service.decides_alike &= forwardings[service.first_route].decides_like(guarded);
            service.methods.extend(&guarded.guarded.methods);
            for start in BTreeSet::from(guarded.starts()) {
                service.routes_by_start.insert(start, route);
            }

            for path in guarded.guarded.paths.keys() {
                let position = *path_positions.entry((name, path)).or_insert(service.paths.len());
                if position == service.paths.len() {
                    service.paths.push((path, Vec::new()));
                    service.paths_by_start.insert(path, position);
                }
                service.paths[position].1.push(route);
            }
        }
    }
    services
}

impl<'f> Search<'f> {
    /// Tries the upstream paths of the guarded examples.
    fn try_guarded_paths(&mut self, service: &Service<'f>) {
        let starts = BTreeSet::from(self.open.starts());
        for position in in_order(starts.iter().map(|start| service.paths_by_start.around(start))) {
            let (upstream, routes) = &service.paths[position];
            if !self.would_be_first(routes[0], "") || self.budget.is_spent() {
                return;
            }
            if self.would_be_first(routes[0], upstream) {
                let passed = self.open.passed_at(upstream, &service.methods, self.budget);
                self.try_routes(routes, upstream, &passed);
            }
        }
    }

    /// Tries the upstream paths of the open route's own examples.
    fn try_open_paths(&mut self, service: &mut Service<'f>) {
        for upstream in self.open.passed.paths.keys().map(String::as_str) {
            if !self.would_be_first(service.first_route, upstream) || self.budget.is_spent() {
                return;
            }
            if service.unguarded_paths.contains(upstream) {
                continue;
            }

            let routes = service.routes_by_start.before(upstream);
            if routes.first().is_some_and(|route| self.would_be_first(*route, upstream)) {
                let passed = self.open.passed_at(upstream, &service.methods, self.budget);
                if self.try_routes(&routes, upstream, &passed) == Guarding::NoRoute {
                    service.unguarded_paths.insert(upstream);
                }
            }
        }
    }

    /// Looks for one of the guarded `routes` that a request in `passed` bypasses at `upstream`.
    fn try_routes(
        &mut self,
        routes: &[usize],
        upstream: &'f str,
        passed: &[Request<'f>],
    ) -> Guarding {
        let mut guarding = Guarding::NoRoute;
        for &route in routes {
            if passed.is_empty() || !self.would_be_first(route, upstream) || self.budget.is_spent()
            {
                return Guarding::Possible;
            }
            if self.forwardings[route].decides_like(self.open) {
                guarding = Guarding::Possible;
                continue;
            }

            for (guarded, rule) in self.forwardings[route].guarded_at(upstream, self.budget) {
                guarding = Guarding::Possible;
                // Leave out a virtual host for `*` next to a rule with `hosts`. The lint
                // `hosts-open` reports that.
                let skips_any_host =
                    !rule.matches.hosts.is_empty() && self.open.listener.has_filter();
                let unguarded = passed.iter().find(|request| {
                    request.method == guarded.method && !(skips_any_host && request.host == "*")
                });
                if let Some(unguarded) = unguarded.cloned() {
                    self.first = Some(((route, upstream), Bypass { rule, guarded, unguarded }));
                    return guarding;
                }
            }
        }
        guarding
    }

    fn would_be_first(&self, route: usize, upstream: &str) -> bool {
        self.first.as_ref().is_none_or(|(first, _)| (route, upstream) < *first)
    }
}

/// Whether some routes guard an upstream path.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Guarding {
    NoRoute,
    Possible,
}

fn report(gateway: &Gateway<'_>, open: &Forwarding<'_>, bypass: &Bypass<'_>, found: &mut Findings) {
    let Bypass { rule, guarded, unguarded } = bypass;
    let name = &rule.name;
    let what = format!(
        "`{} {}{}` is unguarded, and reaches the same service and path as `{}{}` of the rule \
         `{name}`",
        unguarded.method,
        shown(&unguarded.host),
        unguarded.path,
        shown(&guarded.host),
        guarded.path
    );

    let at_guarded_host = Request { host: guarded.host.clone(), ..unguarded.clone() };
    let guard = if !open.listener.has_filter() {
        "add the Latchkey filter to this listener, as `envoy-config --into` does with `--listener`"
            .to_owned()
    } else if rule.matches.paths.is_empty() {
        format!("name the rule `{name}` in this route's metadata")
    } else if rule.matches.matches(&at_guarded_host.target()) && !rule.matches.hosts.is_empty() {
        format!("add the host `{}` to the rule", unguarded.host)
    } else {
        format!("add the path `{}` to the rule", unguarded.path)
    };
    let instead = format!(
        "{guard}. If this is intended, give the route `metadata: {{ filter_metadata: {{ latchkey: \
         {{ rule: \"{NO_RULE}\" }} }} }}`"
    );

    let place =
        gateway.place(open.route.route.node.path(), Some(open.listener.manager.listener_name()));
    found.add(Lint::RouteBypassesRule, place, what, instead);
}

/// The host for a message. Empty for the wildcard `*`.
fn shown(host: &str) -> &str {
    if host == "*" { "" } else { host }
}
