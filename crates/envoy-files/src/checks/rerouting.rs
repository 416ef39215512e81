//! `latchkey check`: whether the Latchkey filter can move a request to another route by clearing
//! the route cache.
//!
//! Envoy chooses the route again whenever a Wasm filter changes a request header, and any client
//! can cause that by sending `idempotency-attempt`. Suppose that a route for `x-preview` needs no
//! token, and a filter then removes `x-preview`. The request goes on to the usual route, without a
//! token.

use latchkey_core::config::{ClientName, Execute, Rule};
use latchkey_core::request::headers::{NOT_ENCODED, RETRY_CONTROLS, SENT_ONCE, is_forged, ours};

use super::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::{Answer, Filter, Input, RULE, Route};
use crate::rules::is_direct;

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let routes = case.gateway.all_routes(case.guard.manager).unwrap_or_default();
    for of_host in routes.chunk_by(|one, next| one.host.path() == next.host.path()) {
        if !of_host.iter().any(|route| route.runs(case.guard.filter())) {
            continue;
        }

        // What the routes of this virtual host match on: each `Input`, such as a header, with the
        // `Node` of the matcher that reads it.
        let mut conditions = Vec::new();
        for route in of_host {
            let mut inputs = route.inputs();
            inputs.retain(|(input, node)| !keeps_out_clients(case, route, input, node));
            for (input, node) in &inputs {
                by_latchkey(case, route, input, node, found);
            }
            conditions.extend(inputs);
        }

        for index in 0..case.guard.before().len() {
            by_filter(case, index, of_host, &conditions, found);
        }
    }
}

/// Whether `node` requires the client header to be absent, on a route that names a rule. A webhook
/// sender's route keeps out forged client names this way. Filters add that header only to requests
/// that have passed authentication.
fn keeps_out_clients(case: &Case<'_>, route: &Route<'_>, input: &Input, node: &Node<'_>) -> bool {
    let Input::Header(name) = input else { return false };
    let mut clients = case.config.rules.iter().flat_map(Rule::clients);
    route.node.text(RULE).is_some()
        && node.get("present_match").is_some()
        && !node.is_true("present_match")
        && !node.is_true("invert_match")
        && clients
            .any(|client| matches!(&client.name, ClientName::Header(header) if header == name))
}

/// Reports the route `conditions` whose input an earlier filter changes without clearing the route
/// cache itself. `index` is its position among the filters before Latchkey.
fn by_filter<'a>(
    case: &Case<'a>,
    index: usize,
    routes: &[Route<'a>],
    conditions: &[(Input, Node<'a>)],
    found: &mut Findings,
) {
    let Some((filter, later)) = case.guard.before()[index..].split_first() else { return };
    // Carriers are Latchkey's own helper filters.
    if filter.is_carrier() || !routes.iter().any(|route| route.runs(filter)) {
        return;
    }

    // If a later filter clears the route cache anyway, these requests may change their route
    // without Latchkey too.
    let is_chosen_again = later.iter().any(|later| {
        later.clears_route() && routes.iter().all(|route| route.per_filter(later.name()).is_none())
    });

    let configs = filter.configs_on(routes);
    for (input, node) in conditions {
        let changes = configs.iter().map(|config| filter.changes_silently(config, input)).max();
        let (lint, verb) = match changes.unwrap_or(Answer::No) {
            Answer::No => continue,
            Answer::Yes if is_chosen_again => (Lint::RouteMayChange, "changes"),
            Answer::Yes => (Lint::RouteChanges, "changes"),
            Answer::Unknown => (Lint::RouteMayChange, "may change"),
        };

        let name = filter.name();
        let input = input.describe();
        let what = format!("`{name}` {verb} {input} after Envoy has chosen a route by it");
        found.add(lint, case.place(node.path()), what, advice(filter));
    }
}

fn advice(filter: &Filter<'_>) -> &'static str {
    match filter.kind {
        "JwtAuthentication" => {
            "`clear_route_cache: true` in the provider, if routes should see its claims. If they \
             match the token itself, `forward: true`"
        }
        "ExtAuthz" | "Lua" => {
            "`clear_route_cache: true` in the filter, if routes should see the change. Otherwise, \
             another name for what the filter changes"
        }
        _ => {
            "change headers with the routes' `request_headers_to_add` and \
             `request_headers_to_remove`. If routes should see the change, make it in the \
             manager's `early_header_mutation_extensions`"
        }
    }
}

/// Finds a condition on a header that Latchkey itself changes in requests that go on to the router.
fn by_latchkey(
    case: &Case<'_>,
    route: &Route<'_>,
    input: &Input,
    node: &Node<'_>,
    found: &mut Findings,
) {
    let Input::Header(name) = input else { return };
    let name = name.as_str();
    // Under an *attached* rule, a request goes on to the router, and Latchkey replaces these
    // headers. The key's header stays, but can get another value.
    let is_replaced = [NOT_ENCODED.0, SENT_ONCE.0].contains(&name)
        || RETRY_CONTROLS.contains(&name)
        || (name == ours::KEY && node.get("present_match").is_none() && has_value(node));

    let takes_route = |rule: &Rule| {
        // A direct rule leaves a route without a cluster to the router too.
        (rule.execute == Execute::Attached || (is_direct(rule) && !route.forwards()))
            && case.routes(rule).iter().any(|rule_route| rule_route.node.id() == route.node.id())
    };

    // `is_forged`: the header is one of Latchkey's own, which no client may send.
    if is_forged(name) || (is_replaced && case.config.rules.iter().any(takes_route)) {
        let what =
            format!("Latchkey changes the header `{name}` after Envoy has chosen a route by it");
        let place = case.place(node.path());
        found.add(Lint::RouteChanges, place, what, "a condition on another header");
    }
}

/// Whether a header matcher compares the value. A matcher with only a name tests whether the header
/// exists.
fn has_value(condition: &Node<'_>) -> bool {
    let mut fields = condition.value().as_object().into_iter().flatten();
    fields.any(|(name, _)| name != "name" && !name.starts_with("invert"))
}
