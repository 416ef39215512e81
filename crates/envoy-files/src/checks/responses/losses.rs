//! `latchkey check`: finds cluster settings that can lose an upstream's response: limits on
//! response headers, and HTTP/1 connections without an idle timeout.
//!
//! A *detached* rule makes the filter send requests itself: to an internal listener, or straight to
//! the route's cluster (*direct*).

use latchkey_core::config::{Execute, ExecuteTo, Rule};

use crate::checks::{Case, Findings, Inner, Lint, Place, executing};
use crate::node::Node;
use crate::read::{HTTP_2, HTTP_3, http_options, protocol};
use crate::rules::execute_cluster;

/// A cluster's limits on response headers: the field, Envoy's default, and the margin for the
/// headers that an internal listener adds.
const LIMITS: [(&str, u64, u64); 2] =
    [("max_headers_count", 100, 10), ("max_response_headers_kb", 80, 1)];

const OPTIONS: &str = "common_http_protocol_options";

pub(in crate::checks) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in &case.config.rules {
        let services = services(case, rule);
        for service in &services {
            check_keep_alive(case, service, found);
        }

        if let Some((name, _)) = execute_cluster(rule)
            && let Some(cluster) = case.gateway.cluster(name)
            && let Inner::Managers(_) = case.gateway.inner(name)
        {
            check_limits(case, cluster, &services, found);
        }
    }
}

/// The upstream clusters of the rule's requests in this document.
fn services<'a>(case: &Case<'a>, rule: &Rule) -> Vec<&'a Node<'a>> {
    let managers = match rule.execute {
        Execute::Detached { to: ExecuteTo::Direct, .. } => vec![case.guard.manager],
        Execute::Detached { to: ExecuteTo::Cluster(_), .. } | Execute::Attached => {
            executing(case, rule)
        }
    };
    let routes = managers.into_iter().flat_map(|manager| case.routes_in(manager, rule));
    let names = routes.flat_map(|route| route.clusters());
    names.filter_map(|name| case.gateway.cluster(name)).collect()
}

/// Reports an HTTP/1 cluster without an idle timeout. If the service closes an idle connection just
/// as Envoy reuses it, nobody knows whether the request ran. HTTP/2 needs no timeout, because it
/// reports the requests that a closing connection did not accept.
fn check_keep_alive(case: &Case<'_>, service: &Node<'_>, found: &mut Findings) {
    const FIELD: &str = "idle_timeout";
    let is_newer = protocol(service, HTTP_2).or_else(|| protocol(service, HTTP_3)).is_some();
    let timeout_ms = option(service, |options| options.milliseconds(FIELD)).unwrap_or_default();
    // 0 means that the timeout is off, or is not set.
    if timeout_ms == 0 && !is_newer {
        let name = service.text("name").unwrap_or_default();
        let what = format!("Envoy keeps idle connections to `{name}` for an hour or longer");
        let instead =
            format!("{FIELD}: 1s, which must be less than the service's own keep-alive timeout");
        found.add(Lint::IdleTimeoutMissing, place(case, service, FIELD), what, instead);
    }
}

/// Reports if `cluster`, which leads to the internal listener, accepts fewer response headers than
/// the `services` behind that listener may send. It would drop a response that they have accepted.
fn check_limits(case: &Case<'_>, cluster: &Node<'_>, services: &[&Node<'_>], found: &mut Findings) {
    for (field, default, added) in LIMITS {
        let limit_of = |cluster: &Node<'_>| {
            option(cluster, |options| options.number(field)).unwrap_or(default)
        };
        let largest = services.iter().map(|service| limit_of(service)).max().unwrap_or(default);
        let limit = limit_of(cluster);
        if limit < largest.saturating_add(added) {
            let what = format!("{field} is {limit}, but {largest} for the service's cluster");
            let instead = format!("{field}: {}", largest.saturating_mul(2));
            let place = place(case, cluster, field);
            found.add(Lint::ResponseHeadersLimited, place, what, instead);
        }
    }
}

/// An HTTP option. Older configurations have it on the cluster itself.
fn option<T>(cluster: &Node<'_>, read: impl Fn(&Node<'_>) -> Option<T>) -> Option<T> {
    read(&http_options(cluster).as_ref().unwrap_or(cluster).get(OPTIONS)?)
}

/// The place of that option.
fn place(case: &Case<'_>, cluster: &Node<'_>, field: &str) -> Place {
    let options = http_options(cluster).unwrap_or_else(|| cluster.clone());
    case.gateway.place(&options.path_of(&format!("{OPTIONS}.{field}")), None)
}
