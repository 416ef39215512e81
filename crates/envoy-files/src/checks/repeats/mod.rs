//! `latchkey check`: finds retry, hedge, mirror and internal redirect policies by which Envoy could
//! send a request upstream twice, although Latchkey has allowed it to run once.
//!
//! Under an *attached* rule, a request goes on to Envoy's router. Under a *detached* rule, the
//! filter sends it itself: to an internal listener, or straight to the route's cluster (*direct*).

mod refused_streams;
mod unkeyed;

use latchkey_core::config::{Execute, ExecuteTo, RuleMode};
use latchkey_core::request::headers::{NO_PER_TRY_TIMEOUT, SENT_ONCE};

pub(crate) use self::unkeyed::Retries;
use super::{Case, Findings, Lint, Place, executing};
use crate::execution::{Edit, HeaderChange, Side, header_changes, levels};
use crate::node::Node;
use crate::read::{Dots, Manager, Route, http_options};

/// The `retry_on` conditions under which the upstream has not seen the request, so that a retry is
/// safe. HAProxy is the exception: it can refuse a stream that it has passed on.
const UNSENT: [&str; 3] = ["connect-failure", "refused-stream", "reset-before-request"];

/// The advice for an internal listener that may retry. It must set `x-envoy-max-retries` again,
/// because the router that carries the filter's call consumes the filter's header.
const ADD_HEADER_ADVICE: &str = "the header_mutation filter that `latchkey envoy-config` prints, \
    which sets `x-envoy-max-retries: 0`. No route may change that header, because another \
    spelling of a guarded path can take any route";

const SEPARATE_ROUTE_ADVICE: &str = "a separate route for guarded requests, without this policy";

/// Turns a field's path into the place of a finding.
type PlaceOf<'a> = &'a dyn Fn(&str) -> Place;

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    unkeyed::check(case, found);
    refused_streams::check(case, found);
    for rule in &case.config.rules {
        for manager in executing(case, rule) {
            for route in case.routes_in(manager, rule).iter().filter(|route| route.forwards()) {
                check_route(case, &rule.execute, manager, route, found);
            }

            // `/V1/Payments` is guarded too, and may take a route that turns retries on again.
            if manager.restores_context() {
                let mut others = case.routes_of_other_spellings(rule, Dots::in_listener(manager));
                others.retain(|route| !router_gets(SENT_ONCE, &rule.execute, manager, route));
                for route in others.iter().filter(|route| route.forwards()) {
                    check_retries_and_hedges(case, manager, route, found);
                }
            }
        }

        // A direct execution calls the route's cluster, which can have its own policies.
        if matches!(rule.execute, Execute::Detached { to: ExecuteTo::Direct, .. }) {
            for route in case.routes(rule) {
                check_cluster_mirrors(case, &route, found);
            }
        }
    }
}

/// Checks one route of the `manager` that sends a rule's requests upstream.
fn check_route(
    case: &Case<'_>,
    execute: &Execute,
    manager: &Manager<'_>,
    route: &Route<'_>,
    found: &mut Findings,
) {
    let place = |path: &str| case.place_in(manager, path);

    let mirrors = route
        .inherited("request_mirror_policies")
        .or_else(|| route.config.get("request_mirror_policies"));
    check_mirrors(mirrors, &place, found);
    check_redirects(route, &place, found);
    check_cluster_mirrors(case, route, found);

    // `SENT_ONCE` is `x-envoy-max-retries: 0`, which turns retries and hedging off. Some hedging
    // ignores it, and only ends with `NO_PER_TRY_TIMEOUT`, which turns the per-try timeout off.
    if !router_gets(SENT_ONCE, execute, manager, route) {
        check_retries_and_hedges(case, manager, route, found);
    } else if !router_gets(NO_PER_TRY_TIMEOUT, execute, manager, route) {
        check_unlimited_hedges(case, route, &place, found);
    }
}

/// Reports retries and hedging under rules that only observe. The filter does not change their
/// requests, so Envoy repeats them as it does without Latchkey.
pub(super) fn check_observed(case: &Case<'_>, found: &mut Findings) {
    for rule in case.config.rules.iter().filter(|rule| rule.mode == RuleMode::Observe) {
        let mut add = |place: Place, how: &str| {
            let what =
                format!("Envoy can send a request of the rule `{}` twice ({how})", rule.name);
            let instead =
                format!("`retry_on: {}` without hedging, or enforce the rule", UNSENT.join(","));
            found.add(Lint::ObservedRetries, place, what, instead);
        };

        for route in case.routes(rule).iter().filter(|route| route.forwards()) {
            let describe =
                |policy: &Node<'_>| format!("retry_on: {}", conditions(policy).join(","));
            if let Some(policy) = route.inherited("retry_policy").filter(repeats_sent_requests) {
                add(case.place(policy.path()), &describe(&policy));
            }
            for options in cluster_options(case, route) {
                if let Some(policy) = options.get("retry_policy").filter(repeats_sent_requests) {
                    add(case.gateway.place(policy.path(), None), &describe(&policy));
                }
            }

            let hedging = route.inherited("hedge_policy");
            if let Some(policy) =
                hedging.filter(|policy| policy.is_true("hedge_on_per_try_timeout"))
            {
                add(case.place(policy.path()), "hedge_on_per_try_timeout");
            }
        }
    }
}

fn conditions<'a>(policy: &Node<'a>) -> Vec<&'a str> {
    let on = policy.text("retry_on").unwrap_or_default();
    on.split(',').map(str::trim).filter(|condition| !condition.is_empty()).collect()
}

fn repeats_sent_requests(policy: &Node<'_>) -> bool {
    conditions(policy).iter().any(|condition| !UNSENT.contains(condition))
}

fn request_changes<'a>(route: &Route<'a>) -> impl Iterator<Item = HeaderChange<'a>> {
    levels(route).into_iter().flat_map(|level| header_changes(&level, Side::Request))
}

/// Whether the router gets this `header`, given as its name and value.
fn router_gets(
    header: (&str, &str),
    execute: &Execute,
    manager: &Manager<'_>,
    route: &Route<'_>,
) -> bool {
    let (name, value) = header;

    // A route changes headers after all filters, so it has the last word.
    let changes: Vec<_> = request_changes(route).filter(|change| change.name == name).collect();
    if !changes.is_empty() {
        return changes
            .iter()
            .all(|change| change.edit == Edit::Overwrite && change.value == value);
    }

    // In attached mode, the filter sets the header.
    *execute == Execute::Attached || manager.sets("request_mutations", header)
}

/// Finds hedging for which Envoy ignores [`SENT_ONCE`]. That happens to a request which a retry
/// policy's `retriable_request_headers` exclude from retries.
fn check_unlimited_hedges(
    case: &Case<'_>,
    route: &Route<'_>,
    place: PlaceOf<'_>,
    found: &mut Findings,
) {
    let Some(hedging) = route.inherited("hedge_policy") else { return };
    let limits_retries_by_header = |policy: Option<Node<'_>>| {
        policy.is_some_and(|policy| policy.get("retriable_request_headers").is_some())
    };

    let mut may_exclude = limits_retries_by_header(route.inherited("retry_policy"));
    for options in cluster_options(case, route) {
        may_exclude |= limits_retries_by_header(options.get("retry_policy"));
    }
    if may_exclude {
        let what = "Envoy hedges guarded requests that `retriable_request_headers` exclude";
        found.add(Lint::RouteHedges, place(hedging.path()), what, SEPARATE_ROUTE_ADVICE);
    }
}

fn check_cluster_mirrors(case: &Case<'_>, route: &Route<'_>, found: &mut Findings) {
    let place = |path: &str| case.gateway.place(path, None);
    for options in cluster_options(case, route) {
        check_mirrors(options.get("request_mirror_policies"), &place, found);
    }
}

/// The HTTP options of the route's clusters. Since Envoy 1.37, they can have retry and mirror
/// policies too.
fn cluster_options<'a>(case: &Case<'a>, route: &Route<'_>) -> Vec<Node<'a>> {
    let clusters = route.clusters().into_iter().filter_map(|name| case.gateway.cluster(name));
    clusters.filter_map(http_options).collect()
}

fn check_retries(policy: Option<Node<'_>>, place: PlaceOf<'_>, found: &mut Findings) {
    let Some(policy) = policy.filter(|policy| !conditions(policy).is_empty()) else { return };
    let what = format!("retry_on: {}", conditions(&policy).join(","));
    if repeats_sent_requests(&policy) {
        found.add(Lint::RouteRetries, place(policy.path()), what, ADD_HEADER_ADVICE);
    } else {
        found.add(Lint::RouteRetriesUnsent, place(policy.path()), what, "no change is needed");
    }
}

fn check_mirrors(policies: Option<Node<'_>>, place: PlaceOf<'_>, found: &mut Findings) {
    let is_empty = |list: &Node<'_>| list.value().as_array().is_some_and(Vec::is_empty);
    if let Some(policies) = policies.filter(|list| !is_empty(list)) {
        let what = "Envoy mirrors guarded requests";
        found.add(Lint::RouteMirrors, place(policies.path()), what, SEPARATE_ROUTE_ADVICE);
    }
}

/// A header such as `x-envoy-retry-on` that the route adds.
fn added_retry_condition<'a>(route: &Route<'a>) -> Option<Node<'a>> {
    let mut added = request_changes(route).filter(|change| change.edit != Edit::Remove);
    added
        .find(|change| {
            change.name.starts_with("x-envoy-retry-") || change.name.starts_with("x-envoy-hedge-")
        })
        .map(|change| change.node)
}

/// Checks a route on which the router does not get [`SENT_ONCE`].
fn check_retries_and_hedges(
    case: &Case<'_>,
    manager: &Manager<'_>,
    route: &Route<'_>,
    found: &mut Findings,
) {
    let place = |path: &str| case.place_in(manager, path);

    check_retries(route.inherited("retry_policy"), &place, found);
    if let Some(header) = added_retry_condition(route) {
        let what = "the route adds a header that makes Envoy retry";
        found.add(Lint::RouteRetries, place(header.path()), what, ADD_HEADER_ADVICE);
    }
    if let Some(policy) = route.inherited("hedge_policy") {
        let what = "Envoy hedges guarded requests";
        found.add(Lint::RouteHedges, place(policy.path()), what, ADD_HEADER_ADVICE);
    }

    let cluster_place = |path: &str| case.gateway.place(path, None);
    for options in cluster_options(case, route) {
        check_retries(options.get("retry_policy"), &cluster_place, found);
    }
}

fn check_redirects(route: &Route<'_>, place: PlaceOf<'_>, found: &mut Findings) {
    if let Some(policy) = route.node.at("route.internal_redirect_policy") {
        let what = "Envoy follows redirects of guarded requests";
        found.add(Lint::RouteRedirects, place(policy.path()), what, SEPARATE_ROUTE_ADVICE);
    }
}
