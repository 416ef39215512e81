//! `latchkey check`: finds rules, and paths of rules, that no request reaches through Envoy's
//! routes.
//!
//! It works on example requests. `Probed` is a route with the examples that took it, and a
//! `Version` is one Latchkey filter's configuration. A route can also *name* a rule in its
//! metadata.

use latchkey_core::config::{PathMatch, Rule};

use super::listener::{Listener, Probed, Request, RouteVerdict, forwarding};
use super::rewritten::{Rewritten, report_rewritten_paths, rewritten};
use super::{has_method, has_path, host_text, path_text};
use crate::change::Version;
use crate::finding::Findings;
use crate::lint::Lint;
use crate::read::Gateway;
use crate::rules::covers;

/// Whether requests reach a rule.
enum Reachability<'r> {
    /// Requests reach each of its paths, or come from a route that names the rule.
    Reached,
    /// Another lint reports why requests miss the rule.
    ReportedElsewhere,
    /// The rule has no paths, and no route that names it gives it a request.
    UnreachedWithoutPaths,
    /// No request reaches these paths of the rule. There is at least one.
    UnreachedPaths(Vec<&'r PathMatch>),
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

            let (what, instead) = match reachability(&listeners, rule) {
                Reachability::Reached | Reachability::ReportedElsewhere => {
                    report_rewritten_paths(gateway, &listeners, rule, found);
                    continue;
                }
                Reachability::UnreachedWithoutPaths => explain_without_paths(rule),
                Reachability::UnreachedPaths(paths) => explain_paths(&listeners, rule, &paths),
            };
            let place = (filter.place)(&format!("rules[{index}]"));
            found.add(Lint::RuleUnreached, place, what, instead);
        }
    }
}

fn has_rule(listener: &Listener<'_>, rule: &Rule) -> bool {
    let mut rules = listener.filters.iter().flat_map(|(_, version)| &version.config.rules);
    rules.any(|own| own.name == rule.name)
}

fn reachability<'r>(listeners: &[&Listener<'_>], rule: &'r Rule) -> Reachability<'r> {
    let mut unreached: Vec<&PathMatch> = rule.matches.paths.iter().collect();
    for route in forwarding(listeners) {
        let guarded = route.guarded_by(&rule.name);
        let is_named = route.choice.rule == Some(rule.name.as_str());
        // A rule that a route names gets that route's requests, whatever paths it lists.
        if is_named && !guarded.is_empty() {
            return Reachability::Reached;
        }
        if route.has_special_verdict && has_other_lint(listeners, route, rule) {
            return Reachability::ReportedElsewhere;
        }

        unreached.retain(|path| !guarded.iter().any(|request| has_path(rule, path, request)));
    }

    if rule.matches.paths.is_empty() {
        Reachability::UnreachedWithoutPaths
    } else if unreached.is_empty() {
        Reachability::Reached
    } else {
        Reachability::UnreachedPaths(unreached)
    }
}

/// Whether `route-names-no-rule` or `filter-off-on-route` explains an example of this route.
fn has_other_lint(listeners: &[&Listener<'_>], route: &Probed<'_>, rule: &Rule) -> bool {
    let is_meant_for_rule = |request: &Request<'_>| match route.choice.rule {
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
fn explain_without_paths(rule: &Rule) -> (String, String) {
    let name = &rule.name;
    let naming = format!("`metadata: {{ filter_metadata: {{ latchkey: {{ rule: {name:?} }} }} }}`");
    let what =
        format!("the rule `{name}` has no path, and no route that takes its requests names it");
    (what, format!("`\"paths\"` in the rule, or {naming} on a route"))
}

/// What is wrong, and what to do. `unreached` is not empty.
fn explain_paths(
    listeners: &[&Listener<'_>],
    rule: &Rule,
    unreached: &[&PathMatch],
) -> (String, String) {
    let name = &rule.name;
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

    (what, advice(listeners, rule, unreached[0]))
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
