//! `latchkey check`: finds which routes have a rule, which rules have no route, and which routes
//! bypass a rule.
//!
//! The answers come from examples: one request for each kind that routes and rules can tell apart.
//! The filter's own code chooses the rule of each.

mod budget;
mod bypass;
pub(crate) mod differences;
pub(crate) mod filters;
mod forwarding;
mod listener;
mod listing;
mod path_rewrite;
mod path_sources;
mod rewritten;
mod unreached;

use latchkey_core::config::{Host, Match, PathMatch, Rule};

use crate::change::Version;
use crate::finding::Findings;
use crate::finding::route_list::RouteList;
use crate::lint::Lint;
use crate::read::Gateway;
use budget::Budget;
use listener::{Listener, Request};

/// `filters` are the Latchkey filters of `gateway`.
pub(crate) fn check<'a>(
    gateway: &'a Gateway<'a>,
    filters: &'a [Version<'a>],
    found: &mut Findings,
) {
    let mut listeners: Vec<_> = gateway
        .managers
        .iter()
        .filter_map(|manager| Listener::new(gateway, manager, filters))
        .collect();
    let budget = Budget::for_routes(listeners.iter().flat_map(Listener::routes).count());
    // Listeners with a filter get the budget first.
    for has_filter in [true, false] {
        for listener in listeners.iter_mut().filter(|listener| listener.has_filter() == has_filter)
        {
            listener.send_examples(&budget);
        }
    }

    let routes = listeners.iter().flat_map(|listener| listing::routes(gateway, listener));
    found.routes = RouteList::new(routes.collect());
    bypass::check(gateway, &listeners, &budget, found);
    unreached::check(gateway, &listeners, filters, found);

    if budget.is_spent() && !filters.is_empty() {
        let what = "there are too many routes to compare all of them with the rules";
        let instead = "check a document that has only the listeners with Latchkey";
        found.add(Lint::NotJudged, gateway.place("", None), what, instead);
    }
}

fn has_method(rule: &Rule, request: &Request<'_>) -> bool {
    rule.matches.methods.iter().any(|method| method == request.method)
}

/// Whether the request has this one of the rule's paths.
fn has_path(rule: &Rule, path: &PathMatch, request: &Request<'_>) -> bool {
    let only = Match {
        methods: vec![request.method.to_owned()],
        has_keyed_methods: false,
        hosts: Vec::new(),
        paths: vec![path.clone()],
        ignore_case: rule.matches.ignore_case,
        when: None,
    };
    only.matches(&request.target())
}

/// A rule's path as the list shows it.
pub(crate) fn path_text(path: &PathMatch) -> String {
    match path {
        PathMatch::Prefix(prefix) => format!("{prefix}*"),
        PathMatch::Exact(path) => path.clone(),
        PathMatch::Regex(regex) => {
            regex.template().map_or_else(|| format!("~{}", regex.pattern()), str::to_owned)
        }
    }
}

/// A rule's host as it is written. A wildcard is its own example, because no exact name has a `*`.
fn host_text(host: &Host) -> String {
    match host {
        Host::Exact(name) => name.clone(),
        Host::Below(end) => format!("*{end}"),
    }
}
