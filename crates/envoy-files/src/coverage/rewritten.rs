//! `latchkey check`: finds rules that list a path as the service gets it, after a route's rewrite.
//! A rule sees the path that the client sent, so it misses these requests.
//!
//! It works on example requests. `Probed` is a route with the examples that took it.

use latchkey_core::config::{PathMatch, Rule};

use super::listener::{Listener, Probed, Request, forwarding};
use super::listing::coverage;
use super::path_rewrite::Rewrite;
use super::{has_method, has_path, path_text};
use crate::finding::Findings;
use crate::finding::route_list::Coverage;
use crate::lint::Lint;
use crate::read::Gateway;

/// A route that sends the unguarded path `from` to its service as `to`.
pub(super) struct Rewritten<'r> {
    listener: &'r str,
    route: &'r Probed<'r>,
    pub(super) from: String,
    pub(super) to: String,
}

/// A route that rewrites an unguarded path to this path of the rule.
pub(super) fn rewritten<'r>(
    listeners: &[&'r Listener<'r>],
    rule: &Rule,
    path: &'r PathMatch,
) -> Option<Rewritten<'r>> {
    for listener in listeners {
        for route in listener.routes() {
            let Some(rewrite) =
                route.rewrite.as_ref().filter(|rewrite| !matches!(rewrite, Rewrite::None))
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
                if has_path(rule, path, &upstream) && listener.verdict(route, &request).passes() {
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
pub(super) fn report_rewritten_paths(
    gateway: &Gateway<'_>,
    listeners: &[&Listener<'_>],
    rule: &Rule,
    found: &mut Findings,
) {
    // A rule's own routes are those that are wholly guarded or observed, unlike a route for `/`.
    let is_own =
        |route: &&Probed<'_>| matches!(coverage(route), Coverage::Guarded | Coverage::Observed);
    let own: Vec<_> = forwarding(listeners)
        .filter(|route| !route.guarded_by(&rule.name).is_empty() && is_own(route))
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
