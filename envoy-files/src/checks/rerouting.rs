//! Whether Latchkey can move a request to another route.
//!
//! Envoy chooses the route again whenever a Wasm filter changes a request header, and any client can
//! cause that by sending `idempotency-attempt`. Suppose that a route for `x-preview` needs no token,
//! and a filter then removes `x-preview`. The request goes on to the usual route, without a token.

use latchkey_core::config::{ClientName, Execute, Rule};
use latchkey_core::request::headers::{NOT_ENCODED, RETRY_CONTROLS, SENT_ONCE, is_forged, ours};

use super::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::{Changes, Filter, Input, RULE, Route};

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let routes = case.gateway.all_routes(case.guard.manager).unwrap_or_default();
    for of_host in routes.chunk_by(|one, next| one.host.path() == next.host.path()) {
        if !of_host.iter().any(|it| it.runs(case.guard.filter())) {
            continue;
        }
        let mut conditions = Vec::new();
        for route in of_host {
            let mut inputs = route.inputs();
            inputs.retain(|(input, node)| !keeps_out_clients(case, route, input, node));
            for (input, node) in &inputs {
                by_latchkey(case, route, input, node, found);
            }
            conditions.extend(inputs);
        }
        for at in 0..case.guard.before().len() {
            by_filter(case, at, of_host, &conditions, found);
        }
    }
}

/// Whether this is the condition with which a sender's open route rejects a forged client name.
/// Only a request that has passed authentication gets that header.
fn keeps_out_clients(case: &Case<'_>, route: &Route<'_>, input: &Input, node: &Node<'_>) -> bool {
    let Input::Header(name) = input else { return false };
    let mut clients = case.config.rules.iter().flat_map(Rule::clients);
    route.node.text(RULE).is_some()
        && node.get("present_match").is_some()
        && !node.is_true("present_match")
        && !node.is_true("invert_match")
        && clients.any(|it| matches!(&it.name, ClientName::Header(header) if header == name))
}

/// Finds the `conditions` whose input the filter with the index `at` changes.
fn by_filter<'a>(
    case: &Case<'a>,
    at: usize,
    routes: &[Route<'a>],
    conditions: &[(Input, Node<'a>)],
    found: &mut Findings,
) {
    let Some((filter, later)) = case.guard.before()[at..].split_first() else { return };
    if filter.is_carrier() || !routes.iter().any(|it| it.runs(filter)) {
        return;
    }
    // Such a filter may already move all of these requests, so that Latchkey changes nothing.
    let is_chosen_again = later.iter().any(|later| {
        later.clears_route() && routes.iter().all(|it| it.per_filter(later.name()).is_none())
    });
    let configs = filter.configs_on(routes);
    for (input, node) in conditions {
        let changes = configs.iter().map(|it| filter.changes_silently(it, input)).max();
        let (lint, verb) = match changes.unwrap_or(Changes::No) {
            Changes::No => continue,
            Changes::Yes if is_chosen_again => (Lint::RouteMayChange, "changes"),
            Changes::Yes => (Lint::RouteChanges, "changes"),
            Changes::Maybe => (Lint::RouteMayChange, "may change"),
        };
        let (name, input) = (filter.name(), input.describe());
        let what = format!("`{name}` {verb} {input} after Envoy has chosen a route by it");
        found.add(lint, case.place(node.path()), what, way_out(filter));
    }
}

fn way_out(filter: &Filter<'_>) -> &'static str {
    match filter.kind {
        "JwtAuthentication" => {
            "`clear_route_cache: true` in the provider, if routes should see its claims. If they match \
             the token itself, `forward: true`"
        }
        "ExtAuthz" | "Lua" => {
            "`clear_route_cache: true` in the filter, if routes should see the change. Otherwise, \
             another name for what the filter changes"
        }
        _ => {
            "change headers with the routes' `request_headers_to_add` and `request_headers_to_remove`. \
             If routes should see the change, make it in the manager's `early_header_mutation_extensions`"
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
    let is_replaced = [NOT_ENCODED.0, SENT_ONCE.0].contains(&name)
        || RETRY_CONTROLS.contains(&name)
        || (name == ours::KEY && node.get("present_match").is_none() && has_value(node));
    let takes_route = |rule: &Rule| {
        rule.execute == Execute::Attached
            && case.routes(rule).iter().any(|it| it.node.path() == route.node.path())
    };
    if is_forged(name) || (is_replaced && case.config.rules.iter().any(takes_route)) {
        let what =
            format!("Latchkey changes the header `{name}` after Envoy has chosen a route by it");
        found.add(
            Lint::RouteChanges,
            case.place(node.path()),
            what,
            "a condition on another header",
        );
    }
}

/// A condition with only a name asks whether the header exists.
fn has_value(condition: &Node<'_>) -> bool {
    let mut fields = condition.value().as_object().into_iter().flatten();
    fields.any(|(name, _)| name != "name" && !name.starts_with("invert"))
}
