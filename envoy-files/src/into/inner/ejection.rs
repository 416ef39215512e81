//! `envoy-config --into`: after which time outlier detection counts a call as a failure.
//!
//! That is the route's timeout, as without Latchkey. But a user who gives a rule a longer timeout
//! expects payments to take that long, so these must not eject their host.
//!
//! The filter sends its calls through a generated internal listener with copies of the routes. Each
//! copy has this *time* as its per-try timeout.

use std::collections::BTreeSet;

use latchkey_core::config::{EXECUTE_TIMEOUT_DEFAULT_MS, EXECUTE_TIMEOUT_MAX_MS, Execute, Rule};
use serde_json::{Value, json};

use super::monitoring::failure_ms;
use super::mutations::overwrite;
use crate::execution::HEDGE;
use crate::into::plan::Target;
use crate::into::reach::{Reach, has};
use crate::node::Node;
use crate::read::{Inner, Route};
use crate::rules::execute_cluster;

/// How `latchkey check` names the improvement if [`waits_longer`].
pub(in crate::into) const GAIN: &str = "outlier detection that ejects no host for a slow success";

/// In the listener's metadata: the rules whose timeouts the user has chosen.
const CHOSEN: &str = "chosen_timeouts";

/// The JSON pointer, within a copied route, to the per-try timeout that [`Ejection::report`] sets.
const TIME: &str =
    "/typed_per_filter_config/latchkey_execute/mutations/request_mutations/1/append/header/value";

/// Envoy's timer starts later than the filter's, and must fire before the filter hangs up. So it is
/// set shorter by a *head start*: a tenth of the timeout, and at most this.
const HEAD_START_MAX_MS: u64 = 1_000;

/// A timeout that the user has given a rule.
struct Chosen<'a> {
    rule: String,
    routes: Vec<Route<'a>>,
    /// The time after which a call under this rule counts as its host's failure.
    failure_ms: u64,
}

/// Chooses the time for each copied route. The default uses only the routes' own timeouts.
#[derive(Default)]
pub(super) struct Ejection<'a> {
    chosen: Vec<Chosen<'a>>,
    /// The rules whose timeouts have replaced that of a route.
    applied: BTreeSet<String>,
}

impl<'a> Ejection<'a> {
    /// Collects the timeouts that the user, and not an earlier run, has written into the rules.
    pub(super) fn by_rules(target: &Target<'a>) -> Self {
        let written = target.rules.json();
        let mut ejection = Self::default();
        for (index, rule) in target.config.rules.iter().enumerate() {
            let Execute::Detached { listen_ms, .. } = rule.execute else { continue };
            let Some(timeout_ms) = written["rules"][index]["execute"]["timeout_ms"].as_u64() else {
                continue;
            };
            let routes = Reach::of(target, rule).routes;
            if is_filled_in(target, rule, &routes, timeout_ms) {
                continue;
            }

            // The filter hangs up `listen_ms` after the timeout, having waited for a late response.
            // Only the rest of the head start is taken from the timeout: 30 s gives 29 s without
            // that wait, and 30 s with a wait of 1 s or more.
            let listen_ms = if target.config.limits.listening_max == 0 { 0 } else { listen_ms };
            let head_start_ms = (timeout_ms / 10).min(HEAD_START_MAX_MS);
            let failure_ms = timeout_ms - head_start_ms.saturating_sub(listen_ms.into());
            ejection.chosen.push(Chosen { rule: rule.name.clone(), routes, failure_ms });
        }
        ejection
    }

    /// Lets the `copy` of a route report a timeout, and still wait for the response.
    ///
    /// With hedging, a per-try timeout ends no request, and without a retry policy Envoy sends no
    /// second one. On all other routes, the listener turns this timeout off.
    pub(super) fn report(&mut self, target: &Target<'_>, route: &Route<'_>, copy: &mut Value) {
        let Some(route_ms) = failure_ms(target, route) else { return };

        let mut longest_ms = route_ms;
        for chosen in &self.chosen {
            if chosen.failure_ms > route_ms && has(&chosen.routes, route) {
                longest_ms = longest_ms.max(chosen.failure_ms);
                self.applied.insert(chosen.rule.clone());
            }
        }

        copy["typed_per_filter_config"]["latchkey_execute"] = json!({
            "@type": "type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutationPerRoute",
            "mutations": { "request_mutations": [
                overwrite(HEDGE, "true"),
                overwrite("x-envoy-upstream-rq-per-try-timeout-ms", &longest_ms.to_string()),
            ] },
        });
    }

    /// Records the user's choices for a later run without `--config`.
    pub(super) fn record(self, listener: &mut Value) {
        if !self.applied.is_empty() {
            listener["metadata"]["filter_metadata"]["latchkey"][CHOSEN] = json!(self.applied);
        }
    }
}

/// Whether an earlier run has copied this timeout from a route into the rule.
fn is_filled_in(target: &Target<'_>, rule: &Rule, routes: &[Route<'_>], timeout_ms: u64) -> bool {
    if target.has_rules_file || timeout_ms <= EXECUTE_TIMEOUT_DEFAULT_MS.into() {
        return false;
    }

    let mut timeouts = routes.iter().filter_map(|route| route.node.milliseconds("route.timeout"));
    timeouts.any(|route_ms| route_ms.min(EXECUTE_TIMEOUT_MAX_MS.into()) == timeout_ms)
        && !is_recorded(target, rule)
}

/// Whether the file's internal listener lists the rule in [`CHOSEN`].
fn is_recorded(target: &Target<'_>, rule: &Rule) -> bool {
    let Some((cluster, _)) = execute_cluster(rule) else { return false };
    let Inner::Managers(managers) = target.gateway.inner(cluster) else { return false };

    let field = format!("metadata.filter_metadata.latchkey.{CHOSEN}");
    managers.iter().any(|manager| manager.listener.texts(&field).contains(&rule.name.as_str()))
}

/// The JSON pointers of the times that are longer in `listener` than in the `other` one.
fn longer_times(listener: &Value, other: &Value) -> Vec<String> {
    const HOSTS: &str = "/filter_chains/0/filters/0/typed_config/route_config/virtual_hosts";
    let hosts = listener.pointer(HOSTS).and_then(Value::as_array).into_iter().flatten();

    let mut pointers = Vec::new();
    for (host_index, host) in hosts.enumerate() {
        for route_index in 0..Node::root(host).items("routes").len() {
            let pointer = format!("{HOSTS}/{host_index}/routes/{route_index}{TIME}");
            if let Some(own_ms) = time_at(listener, &pointer)
                && let Some(other_ms) = time_at(other, &pointer)
                && own_ms > other_ms
            {
                pointers.push(pointer);
            }
        }
    }
    pointers
}

fn time_at(listener: &Value, pointer: &str) -> Option<u64> {
    listener.pointer(pointer)?.as_str()?.parse().ok()
}

/// Whether the `new` listener gives some host more time than the `old` one.
pub(in crate::into) fn waits_longer(new: &Value, old: &Value) -> bool {
    !longer_times(new, old).is_empty()
}

/// Gives the `wanted` listener each longer time of the `actual` one, which a rule may have caused.
pub(in crate::into) fn allow_longer_times(wanted: &mut Value, actual: &Value) {
    for pointer in longer_times(actual, wanted) {
        if let Some(time) = wanted.pointer_mut(&pointer)
            && let Some(longer) = actual.pointer(&pointer)
        {
            time.clone_from(longer);
        }
    }
}
