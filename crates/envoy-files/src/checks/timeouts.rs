//! `latchkey check`: whether Envoy's route and stream timeouts fit the time that each rule gives
//! the upstream.
//!
//! Under an *attached* rule, a request goes on to Envoy's router. Under a *detached* rule, the
//! filter sends it itself, often through an internal listener (`inner`). *Outer* is the client's
//! listener.

use latchkey_core::config::{EXECUTE_TIMEOUT_DEFAULT_MS, EXECUTE_TIMEOUT_MAX_MS, Execute, Rule};

use super::{Case, Findings, Lint, executing};
use crate::node::Node;
use crate::read::{Manager, Route, http_options, is_generated};
use crate::rules::{client_wait_ms, execute_cluster};

/// Envoy's default (`RouteAction.timeout`).
pub(super) const ROUTE_TIMEOUT_DEFAULT_MS: u64 = 15_000;

/// Envoy's default (`HttpConnectionManager.stream_idle_timeout`).
pub(crate) const STREAM_IDLE_DEFAULT_MS: u64 = 300_000;

/// This request header overrides the timeout of every route.
const NO_ROUTE_TIMEOUT: (&str, &str) = ("x-envoy-upstream-rq-timeout-ms", "0");

/// How much longer than a client's longest wait a suggested or raised timeout is.
pub(crate) const MARGIN_MS: u64 = 30_000;

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    check_outer(case, found);
    for rule in &case.config.rules {
        if rule.execute == Execute::Attached {
            check_attached(case, rule, found);
        }
        check_endless_routes(case, rule, found);

        let Some((_, timeout_ms)) = execute_cluster(rule) else { continue };
        for inner in executing(case, rule) {
            check_listener_limits(case, inner, timeout_ms.into(), found);
            check_route_limits(case, inner, rule, timeout_ms.into(), found);
            check_listening(case, inner, rule, found);
            if is_generated(&inner.listener) {
                check_replaced_timeout(case, rule, timeout_ms.into(), found);
            }
        }
    }
}

/// Notes a route without a timeout, whose calls now end at a time that nobody has chosen for them.
fn check_endless_routes(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    let Execute::Detached { timeout_ms, .. } = rule.execute else { return };
    let routes = case.routes(rule);
    let has_timeout = |route: &Route<'_>, ms| route.node.milliseconds("route.timeout") == Some(ms);
    let Some(endless) = routes.iter().find(|route| has_timeout(route, 0)) else { return };

    let embedded = case.guard.filter().our_rules().unwrap_or_default();
    let index = case.config.rules.iter().position(|other| other.name == rule.name);
    let rules = embedded["rules"].as_array().map(Vec::as_slice).unwrap_or_default();
    let named = rules.iter().find(|written| written["name"] == rule.name.as_str());
    let Some(written) = named.or_else(|| rules.get(index?)) else { return };
    let is_written = timeout_ms != EXECUTE_TIMEOUT_DEFAULT_MS
        || written.pointer("/execute/timeout_ms").is_some();
    // `--into` copies the longest timeout of the other routes into the rule.
    let is_copied = timeout_ms > EXECUTE_TIMEOUT_DEFAULT_MS
        && routes.iter().any(|route| has_timeout(route, timeout_ms.into()));
    if is_written && !is_copied {
        return;
    }

    let time = seconds(timeout_ms.into());
    let what = format!("this route has no timeout, but the rule `{}` waits {time}", rule.name);
    let instead = "`execute.timeout_ms` in the rule, as long as a request can take";
    let place = case.place(&endless.node.path_of("route.timeout"));
    found.add(Lint::RuleTimeoutMissing, place, what, instead);
}

/// Reports a rule whose `timeout_ms` is below its route's timeout. `--into` copies the route's
/// timeout into the rule, but later cannot tell that copy from a user's choice, so it does not
/// update it when the route changes.
fn check_replaced_timeout(case: &Case<'_>, rule: &Rule, timeout_ms: u64, found: &mut Findings) {
    for route in case.routes(rule) {
        let Some(limit) = Limit::of(&route.node, "route.timeout", None) else { continue };
        let wanted_ms = limit.ms.min(EXECUTE_TIMEOUT_MAX_MS.into());
        if wanted_ms > timeout_ms {
            let name = &rule.name;
            let own = seconds(timeout_ms);
            let of_route = seconds(limit.ms);
            let what = format!("the rule `{name}` waits {own}, but its route waits {of_route}");
            let instead = format!("`\"timeout_ms\": {wanted_ms}` in the rule's `execute`");
            found.add(Lint::RuleTimeoutBelowRoute, case.place(&limit.path), what, instead);
        }
    }
}

/// Finds attached routes with Envoy's default timeout, or with no deadline at all. A time that the
/// user has chosen in `timeout` is not reported, since it limits unguarded requests alike.
fn check_attached(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    for route in case.routes(rule).iter().filter(|route| route.forwards()) {
        if route.node.at("route.timeout").is_none() {
            let default = seconds(ROUTE_TIMEOUT_DEFAULT_MS);
            let what = format!("Envoy ends attempts of the rule `{}` after {default}", rule.name);
            let place = case.place(&route.node.path_of("route.timeout"));
            found.add(
                Lint::AttachedTimeoutDefault,
                place,
                what,
                "timeout: 30s, or as long as a request can take",
            );
        } else if let Some(lost) = lost_deadline(case, route) {
            let time = seconds(lost.ms);
            let what = format!(
                "the `per_try_timeout` of {time} does not end attempts of the rule `{}`",
                rule.name
            );
            let instead = format!("timeout: {time}, or as long as a request can take");
            let place = case.place(&route.node.path_of("route.timeout"));
            found.add(Lint::AttachedTimeoutMissing, place, what, instead);
        }
    }
}

/// The `per_try_timeout` that the filter turns off, if the route has no other deadline.
/// A stream's idle timeout does not count: each stream has one, usually of minutes.
fn lost_deadline(case: &Case<'_>, route: &Route<'_>) -> Option<Limit> {
    const DURATION: &str = "common_http_protocol_options.max_stream_duration";

    // A route's duration replaces the listener's, also if it is 0.
    let of_route = route.node.milliseconds("route.max_stream_duration.max_stream_duration");
    let duration_ms = of_route.or_else(|| case.guard.manager.node.milliseconds(DURATION));
    if route.node.milliseconds("route.timeout") != Some(0) || duration_ms.unwrap_or(0) != 0 {
        return None;
    }

    // A cluster's own retry policy replaces the route's, and its stream duration is a deadline too.
    let clusters = case.gateway.clusters_of(route);
    if clusters.is_empty() {
        return only_per_try_timeout(&route.inherited("retry_policy")?);
    }
    clusters.into_iter().find_map(|cluster| {
        let options = http_options(cluster).unwrap_or_else(|| cluster.clone());
        if Limit::of(&options, DURATION, None).is_some() {
            return None;
        }
        let policy = options.get("retry_policy").or_else(|| route.inherited("retry_policy"))?;
        only_per_try_timeout(&policy)
    })
}

/// The policy's `per_try_timeout`, unless a `per_try_idle_timeout` ends attempts too.
fn only_per_try_timeout(policy: &Node<'_>) -> Option<Limit> {
    if Limit::of(policy, "per_try_idle_timeout", None).is_some() {
        return None;
    }
    Limit::of(policy, "per_try_timeout", None)
}

/// Checks the timeouts of the client's own listener. They must outlast the client's longest wait.
/// Envoy takes a timeout of 0 as off.
fn check_outer(case: &Case<'_>, found: &mut Findings) {
    let manager = &case.guard.manager.node;
    let longest = case.config.rules.iter().map(client_wait_ms).max().unwrap_or_default();
    let instead = |field: &str| {
        let last = field.rsplit('.').next().unwrap_or_default();
        format!("{last}: {}", seconds(longest.saturating_add(MARGIN_MS)))
    };

    let field = "stream_idle_timeout";
    let has_request_timeout = manager.milliseconds("request_timeout").is_some_and(|ms| ms != 0);
    if manager.milliseconds(field) == Some(0) && !has_request_timeout {
        let what = "stream_idle_timeout is off, and there is no request_timeout";
        let place = case.place(&manager.path_of(field));
        found.add(Lint::OuterTimeoutMissing, place, what, instead(field));
    }

    let limits = [
        ("request_timeout", None),
        ("stream_idle_timeout", Some(STREAM_IDLE_DEFAULT_MS)),
        ("common_http_protocol_options.max_stream_duration", None),
    ];
    for (field, default) in limits {
        let limit = manager.milliseconds(field).or(default);
        if let Some(limit) = limit.filter(|ms| *ms != 0 && *ms <= longest) {
            let place = case.place(&manager.path_of(field));
            found.add(
                Lint::OuterTimeoutTooShort,
                place,
                too_short(field, limit, longest),
                instead(field),
            );
        }
    }

    for rule in &case.config.rules {
        for route in case.routes(rule) {
            let field = "route.idle_timeout";
            let limit = route.node.milliseconds(field).filter(|ms| *ms != 0);
            if let Some(limit) = limit.filter(|ms| *ms <= client_wait_ms(rule)) {
                let place = case.place(&route.node.path_of(field));
                let what = too_short("idle_timeout", limit, client_wait_ms(rule));
                found.add(Lint::OuterTimeoutTooShort, place, what, instead(field));
            }
        }
    }
}

fn too_short(field: &str, limit: u64, longest: u64) -> String {
    let field = field.rsplit('.').next().unwrap_or_default();
    format!("{field} of {} is not above the {longest} ms that a client can wait", seconds(limit))
}

/// A timeout that ends a call on its way to the service.
struct Limit {
    path: String,
    ms: u64,
}

impl Limit {
    /// The timeout in `field`, or else `default`. `None` if that is missing or 0, which means off.
    fn of(node: &Node<'_>, field: &str, default: Option<u64>) -> Option<Self> {
        let ms = node.milliseconds(field).or(default).filter(|ms| *ms != 0)?;
        Some(Self { path: node.path_of(field), ms })
    }

    /// The line that turns it off.
    fn off(&self) -> String {
        format!("{}: 0s", self.path.rsplit('.').next().unwrap_or_default())
    }
}

fn limits_of_listener(inner: &Manager<'_>) -> Vec<Limit> {
    let fields = [
        ("stream_idle_timeout", Some(STREAM_IDLE_DEFAULT_MS)),
        ("common_http_protocol_options.max_stream_duration", None),
    ];
    fields
        .into_iter()
        .filter_map(|(field, default)| Limit::of(&inner.node, field, default))
        .collect()
}

fn limits_of_routes<'a>(case: &Case<'a>, inner: &Manager<'a>, rule: &Rule) -> Vec<Limit> {
    let mut fields =
        vec![("route.idle_timeout", None), ("route.max_stream_duration.max_stream_duration", None)];
    if !inner.sets("request_mutations", NO_ROUTE_TIMEOUT) {
        fields.insert(0, ("route.timeout", Some(ROUTE_TIMEOUT_DEFAULT_MS)));
    }

    let mut limits = Vec::new();
    for route in case.routes_in(inner, rule).iter().filter(|route| route.forwards()) {
        limits.extend(
            fields.iter().filter_map(|(field, default)| Limit::of(&route.node, field, *default)),
        );
    }
    limits
}

fn check_listener_limits<'a>(
    case: &Case<'a>,
    inner: &Manager<'a>,
    timeout_ms: u64,
    found: &mut Findings,
) {
    for limit in limits_of_listener(inner).iter().filter(|limit| limit.ms <= timeout_ms) {
        let what =
            format!("{} is not above execute.timeout_ms ({timeout_ms} ms)", seconds(limit.ms));
        found.add(Lint::InnerTimeoutTooShort, case.place_in(inner, &limit.path), what, limit.off());
    }
}

/// Finds limits that allow the rule's timeout, but cut short its *listening*: the wait for a late
/// response after that timeout. Shorter limits are errors, which other checks report.
fn check_listening<'a>(case: &Case<'a>, inner: &Manager<'a>, rule: &Rule, found: &mut Findings) {
    let Execute::Detached { timeout_ms, listen_ms, .. } = rule.execute else { return };
    let whole_ms = u64::from(timeout_ms) + u64::from(listen_ms);
    let limits = limits_of_listener(inner).into_iter().chain(limits_of_routes(case, inner, rule));
    for limit in limits.filter(|limit| u64::from(timeout_ms) < limit.ms && limit.ms < whole_ms) {
        let what = format!(
            "{} is less than the execute.timeout_ms and listen_ms of `{}` together ({})",
            seconds(limit.ms),
            rule.name,
            seconds(whole_ms)
        );
        found.add(Lint::ListeningCutShort, case.place_in(inner, &limit.path), what, limit.off());
    }
}

fn check_route_limits<'a>(
    case: &Case<'a>,
    inner: &Manager<'a>,
    rule: &Rule,
    timeout_ms: u64,
    found: &mut Findings,
) {
    for limit in limits_of_routes(case, inner, rule).iter().filter(|limit| limit.ms < timeout_ms) {
        let what = format!(
            "{} is less than the execute.timeout_ms of `{}` ({timeout_ms} ms)",
            seconds(limit.ms),
            rule.name
        );
        found.add(Lint::RouteTimeoutTooShort, case.place_in(inner, &limit.path), what, limit.off());
    }
}

/// A protobuf duration.
fn seconds(ms: u64) -> String {
    match ms % 1_000 {
        0 => format!("{}s", ms / 1_000),
        rest => format!("{}.{rest:03}s", ms / 1_000),
    }
}
