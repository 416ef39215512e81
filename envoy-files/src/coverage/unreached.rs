//! `latchkey check`: finds rules, and paths of rules, that no request reaches through Envoy's
//! routes.
//!
//! It works on example requests. `Probed` is a route with the examples that took it, and a
//! `Version` is one Latchkey filter's configuration. A route can also *name* a rule in its
//! metadata.

use latchkey_core::config::{PathMatch, Rule};

use super::listener::{Listener, Probed, Request, RouteVerdict};
use super::listing::coverage;
use super::upstream::Rewrite;
use super::{has_path, host_text, path_text};
use crate::change::Version;
use crate::finding::Findings;
use crate::finding::route_list::Coverage;
use crate::lint::Lint;
use crate::read::{Gateway, RULE};
use crate::rules::covers;

/// A route that sends the unguarded path `from` to its service as `to`.
struct Rewritten<'r> {
    listener: &'r str,
    route: &'r Probed<'r>,
    from: String,
    to: String,
}

pub(super) fn check(
    gateway: &Gateway<'_>,
    listeners: &[Listener<'_>],
    filters: &[Version<'_>],
    found: &mut Findings,
) {
    let mut checked = Vec::new();
    for filter in filters {
        for (index, rule) in filter.config.rules.iter().enumerate() {
            if checked.contains(&rule) {
                continue;
            }
            checked.push(rule);

            // Listeners often share their rules, and each has routes for only some of them.
            let listeners: Vec<_> =
                listeners.iter().filter(|listener| has_rule(listener, rule)).collect();
            let earlier_rules = &filter.config.rules[..index];
            let is_shadowed =
                earlier_rules.iter().any(|earlier| covers(&earlier.matches, &rule.matches));
            // Another lint reports a shadowed rule. And without all examples, a rule only seems
            // unreached.
            if is_shadowed || !listeners.iter().all(|listener| listener.is_complete()) {
                continue;
            }

            if let Some(unreached) = unreached_paths(&listeners, rule) {
                let (what, instead) = explain(&listeners, rule, &unreached);
                let place = (filter.place)(&format!("rules[{index}]"));
                found.add(Lint::RuleUnreached, place, what, instead);
            } else {
                reached_by_chance(gateway, &listeners, rule, found);
            }
        }
    }
}

fn has_rule(listener: &Listener<'_>, rule: &Rule) -> bool {
    let mut rules = listener.filters.iter().flat_map(|(_, version)| &version.config.rules);
    rules.any(|own| own.name == rule.name)
}

fn forwarding<'r>(listeners: &[&'r Listener<'r>]) -> impl Iterator<Item = &'r Probed<'r>> {
    listeners.iter().flat_map(|listener| listener.routes()).filter(|probed| probed.route.forwards())
}

/// The paths of the rule that no request reaches. The list is empty for an unreached rule that has
/// no paths. `None` if requests reach each path, or if another lint says why they do not.
fn unreached_paths<'r>(listeners: &[&Listener<'_>], rule: &'r Rule) -> Option<Vec<&'r PathMatch>> {
    let mut unreached: Vec<&PathMatch> = rule.matches.paths.iter().collect();
    for route in forwarding(listeners) {
        let guarded = route.guarded_by(&rule.name);
        let is_named = route.route.node.text(RULE) == Some(rule.name.as_str());
        // A rule that a route names gets that route's requests, whatever paths it lists.
        if (is_named && !guarded.is_empty()) || has_other_lint(listeners, route, rule) {
            return None;
        }

        unreached.retain(|path| !guarded.iter().any(|request| has_path(rule, path, request)));
    }

    let reaches_all_paths = !rule.matches.paths.is_empty() && unreached.is_empty();
    if reaches_all_paths { None } else { Some(unreached) }
}

/// Whether `route-names-no-rule` or `filter-off-on-route` explains an example of this route.
fn has_other_lint(listeners: &[&Listener<'_>], route: &Probed<'_>, rule: &Rule) -> bool {
    let is_meant_for_rule = |request: &Request<'_>| match route.route.node.text(RULE) {
        Some(name) => name == rule.name,
        None => rule.matches.matches(&request.target()),
    };
    route.taken.iter().any(|(request, verdict)| match verdict {
        RouteVerdict::UnknownRule => true,
        // `filter-off-on-route` is silent if the filter is off unless a route enables it.
        RouteVerdict::Off => !is_off_by_default(listeners) && is_meant_for_rule(request),
        RouteVerdict::Rule(_) | RouteVerdict::Pass | RouteVerdict::Reject => false,
    })
}

fn is_off_by_default(listeners: &[&Listener<'_>]) -> bool {
    let mut filters = listeners.iter().flat_map(|listener| &listener.filters);
    filters.any(|(guard, _)| guard.filter().needs_route())
}

/// What is wrong, and what to do.
fn explain(listeners: &[&Listener<'_>], rule: &Rule, unreached: &[&PathMatch]) -> (String, String) {
    let name = &rule.name;
    let naming = format!("`metadata: {{ filter_metadata: {{ latchkey: {{ rule: {name:?} }} }} }}`");
    let Some(first) = unreached.first() else {
        let what =
            format!("the rule `{name}` has no path, and no route that takes its requests names it");
        return (what, format!("`\"paths\"` in the rule, or {naming} on a route"));
    };

    let paths: Vec<String> =
        unreached.iter().map(|path| format!("`{}`", path_text(path))).collect();
    let what = format!("no request reaches the rule `{name}` at {}", paths.join(", "));

    if let Some(Rewritten { from, to, .. }) =
        unreached.iter().find_map(|path| rewritten(listeners, rule, path))
    {
        let instead = format!(
            "the path `{from}`. A route rewrites it to `{to}`, but a rule sees the path that the \
             client sent"
        );
        return (what, instead);
    }

    (what, advice(listeners, rule, first))
}

/// What to do about a `path` of the rule that no request reaches, and that no rewrite explains.
fn advice(listeners: &[&Listener<'_>], rule: &Rule, path: &PathMatch) -> String {
    let taken: Vec<_> = forwarding(listeners)
        .flat_map(|route| &route.taken)
        .filter(|(request, _)| has_method(rule, request) && has_path(rule, path, request))
        .collect();
    // An example that the rule matches, but did not get. Its verdict says where it went.
    let other = taken.iter().find(|(request, _)| rule.matches.matches(&request.target()));

    match other {
        Some((_, RouteVerdict::Rule(other))) => {
            format!(
                "remove the path, or take it from the rule `{}`, which gets these requests",
                other.name
            )
        }
        Some(_) => {
            "enable the filter on the route of these requests, and remove `rule: off` from it"
                .to_owned()
        }
        None if !taken.is_empty() => {
            let hosts: Vec<String> = rule.matches.hosts.iter().map(host_text).collect();
            format!(
                "a host from the list of routes. No route has this path at {}",
                hosts.join(", ")
            )
        }
        None => format!(
            "a path from the list of routes. No route forwards {} with this path",
            rule.matches.methods.join(" or ")
        ),
    }
}

fn has_method(rule: &Rule, request: &Request<'_>) -> bool {
    rule.matches.methods.iter().any(|method| method == request.method)
}

/// A route that rewrites an unguarded path to this path of the rule.
fn rewritten<'r>(
    listeners: &[&'r Listener<'r>],
    rule: &Rule,
    path: &'r PathMatch,
) -> Option<Rewritten<'r>> {
    for listener in listeners {
        for route in listener.routes() {
            let Some(rewrite) =
                Rewrite::of(route).filter(|rewrite| !matches!(rewrite, Rewrite::None))
            else {
                continue;
            };
            let Some(example) = route.passed().find(|request| has_method(rule, request)) else {
                continue;
            };

            let mut sources = match path {
                PathMatch::Prefix(path) | PathMatch::Exact(path) => rewrite.sources(route, path),
                PathMatch::Regex(regex) => regex
                    .template()
                    .map(|template| rewrite.sources(route, template))
                    .unwrap_or_default(),
            };
            sources.push(example.path.clone());

            for from in sources {
                let request = Request { path: from, ..example.clone() };
                let upstream = Request { path: rewrite.apply(&request.path), ..example.clone() };
                if listener.verdict(route, &request).passes() && has_path(rule, path, &upstream) {
                    let listener = listener.manager.listener_name();
                    return Some(Rewritten {
                        listener,
                        route,
                        from: request.path,
                        to: upstream.path,
                    });
                }
            }
        }
    }
    None
}

/// Reports a rule that lists a path after its rewrite, although some route reaches that path.
///
/// Say that the route for payments is `/v1/payments`, and rewrites its path to `/payments`. A rule
/// for `/payments` misses these requests, yet looks reached, because a route for `/` matches it.
fn reached_by_chance(
    gateway: &Gateway<'_>,
    listeners: &[&Listener<'_>],
    rule: &Rule,
    found: &mut Findings,
) {
    // A rule's own routes are those that are wholly guarded or observed, unlike a route for `/`.
    let is_own =
        |route: &&Probed<'_>| matches!(coverage(route), Coverage::Guarded | Coverage::Observed);
    let own: Vec<_> = forwarding(listeners)
        .filter(is_own)
        .flat_map(|route| route.guarded_by(&rule.name))
        .collect();

    for path in &rule.matches.paths {
        if own.iter().any(|request| has_path(rule, path, request)) || path_text(path) == "/*" {
            continue;
        }
        let Some(Rewritten { listener, route, from, to }) = rewritten(listeners, rule, path) else {
            continue;
        };

        // Count only a route that is made for this path: its first example is that path. A wider
        // route, such as `/shop/` to `/`, also has `/shop/payments`, but may lead to another
        // service.
        if route.passed().next().is_some_and(|first| first.path == from) {
            let what = format!(
                "this route rewrites the unguarded `{from}` to `{to}`, which the rule `{}` names",
                rule.name
            );
            let place = gateway.place(route.route.node.path(), Some(listener));
            found.add(
                Lint::RouteBypassesRule,
                place,
                what,
                format!("the path `{from}` in the rule"),
            );
        }
    }
}
