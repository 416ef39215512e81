//! Lists the gateways that have called this server, which needs no store. It also tells the status
//! page whether a rollout is stuck, and which gateways have ended without a successor.
//!
//! A gateway is an Envoy, and `node` is its name. Each of its workers calls the servers on its own,
//! and is *live* if it has called lately.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use latchkey_api::gateways::{GatewayList, GatewayQuery, GatewayRule, GatewayWorker};
use latchkey_state::endpoint::{GATEWAY_LIVE, GatewaySeen};
use latchkey_state::statistics::WorkerActivity;

use super::fleet;
use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::QueryParams;

const ROLLOUT_MAX: Duration = Duration::from_secs(15 * 60);

/// A gateway can still get requests for this long after its successor has started.
const HANDOVER_S: u64 = 20;

/// List the gateways that have called this server in the last day
#[utoipa::path(
    get, path = "/gateways", operation_id = "list_gateways", tag = "gateways", params(GatewayQuery),
    responses((status = 200, body = GatewayList), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<GatewayQuery>,
) -> ApiResult<Json<GatewayList>> {
    let scope = actor.sees();
    if query.all_servers == Some(true) {
        let mut workers = fleet::read(&admin, &scope).await?.unwrap_or_default();
        workers.sort_by(|one, other| (&one.node, &one.worker).cmp(&(&other.node, &other.worker)));
        return Ok(Json(describe(workers)));
    }

    let mut workers = admin.endpoint.gateways().list();
    workers.retain(|worker| scope.has(&worker.namespace));
    Ok(Json(describe(workers)))
}

pub(super) fn is_live(worker: &GatewaySeen) -> bool {
    worker.silence() <= GATEWAY_LIVE
}

pub(super) fn describe(seen: Vec<GatewaySeen>) -> GatewayList {
    let rules = rules(&seen);
    GatewayList { workers: seen.into_iter().map(describe_worker).collect(), rules }
}

fn describe_worker(seen: GatewaySeen) -> GatewayWorker {
    let modes = seen.rules.as_deref().cloned().unwrap_or_default();
    let mut enforcing_rules = modes.enforcing;
    enforcing_rules.retain(|rule| !modes.paused_rules.contains(rule));

    GatewayWorker {
        live: is_live(&seen),
        silent_s: seen.silence().as_secs(),
        node: seen.node,
        worker: seen.worker,
        filter_version: seen.filter_version,
        configuration_hash: seen.configuration_hash,
        executions_in_flight: seen.executions_in_flight,
        namespace: seen.namespace,
        observing_rules: modes.observing,
        enforcing_rules,
        finishes_observing: seen.revision.finishes_observing,
    }
}

/// How many live workers enforce each rule, and how many only observe it.
fn rules(seen: &[GatewaySeen]) -> Vec<GatewayRule> {
    let mut workers = BTreeMap::<(&str, bool), usize>::new();
    for modes in
        seen.iter().filter(|worker| is_live(worker)).filter_map(|worker| worker.rules.as_deref())
    {
        for (names, observes) in [(&modes.enforcing, false), (&modes.observing, true)] {
            for name in names {
                *workers.entry((name, observes)).or_default() += 1;
            }
        }
    }
    let rule = |((rule, observes), workers): ((&str, bool), usize)| GatewayRule {
        rule: rule.to_owned(),
        observes,
        workers,
    };
    workers.into_iter().map(rule).collect()
}

/// Whether two configurations or versions each have a live worker that is older than a rollout
/// takes.
pub(super) fn is_rollout_stuck(seen: &[GatewaySeen]) -> bool {
    let old = seen.iter().filter(|worker| {
        is_live(worker) && worker.last_seen.duration_since(worker.first_seen) >= ROLLOUT_MAX
    });
    let variants: BTreeSet<_> =
        old.map(|worker| (&worker.configuration_hash, &worker.filter_version)).collect();
    variants.len() > 1
}

/// The gateways of these `ended` workers, each with its workers' joined activity, unless a
/// successor in `fleet` has started in its place. A successor is one of these:
///
/// * A live worker with the same name that started at about the time of the end, or later. An older
///   one is not enough, because replicas often share a name.
/// * A gateway with another name that started then, and has one of the same rules. It replaces only
///   one gateway, so that one good pod does not hide the others of its rollout.
pub(super) fn without_successor<'a, 'b>(
    ended: impl Iterator<Item = (&'a str, WorkerActivity)>,
    fleet: impl Iterator<Item = &'b GatewaySeen>,
    now_s: u64,
) -> Vec<(&'a str, WorkerActivity)> {
    let mut successors = Successors::among(fleet, now_s);

    let mut gateways = BTreeMap::<&str, WorkerActivity>::new();
    for (node, calls) in ended {
        if !successors.has_one_with_same_name(node, &calls) {
            gateways.entry(node).and_modify(|all| all.join(calls)).or_insert(calls);
        }
    }

    // A gateway that has ended too counts as a successor only if it is among `gateways`, so that it
    // needs a successor of its own.
    let Successors { first_starts, live_starts, .. } = &mut successors;
    first_starts.retain(|node, _| live_starts.contains_key(*node) || gateways.contains_key(*node));

    let mut gateways = Vec::from_iter(gateways);
    gateways.sort_by_key(|(_, calls)| Reverse(calls.last_request_s));
    gateways.retain(|(node, calls)| !successors.take_one_with_other_name(node, calls));
    gateways
}

/// The gateways that can have taken the place of ended ones, by name.
#[derive(Default)]
struct Successors<'a> {
    /// When each gateway's oldest worker started, in s.
    first_starts: BTreeMap<&'a str, u64>,
    /// When its newest live worker started, in s.
    live_starts: BTreeMap<&'a str, u64>,
    rules: BTreeMap<&'a str, BTreeSet<&'a String>>,
}

impl<'a> Successors<'a> {
    fn among(fleet: impl Iterator<Item = &'a GatewaySeen>, now_s: u64) -> Self {
        let mut fleet: Vec<_> = fleet.collect();
        fleet.sort_by_key(|worker| worker.first_seen);

        let mut successors = Self::default();
        for worker in fleet {
            let node = worker.node.as_str();
            if let Some(modes) = &worker.rules {
                let rules = successors.rules.entry(node).or_default();
                rules.extend(modes.enforcing.iter().chain(&modes.observing));
            }

            let start_s = now_s.saturating_sub(worker.age().as_secs());
            successors.first_starts.entry(node).or_insert(start_s);
            if is_live(worker) {
                successors.live_starts.insert(node, start_s);
            }
        }
        successors
    }

    fn has_one_with_same_name(&self, node: &str, calls: &WorkerActivity) -> bool {
        self.live_starts.get(node).is_some_and(|start_s| can_follow(*start_s, calls))
    }

    /// Uses up a successor for the gateway `node`. Returns whether there was one.
    fn take_one_with_other_name(&mut self, node: &str, calls: &WorkerActivity) -> bool {
        let found = self.first_starts.iter().find(|&(&name, &start_s)| {
            name != node && self.may_share_a_rule(name, node) && can_follow(start_s, calls)
        });
        let Some((&successor, _)) = found else { return false };

        self.first_starts.remove(successor);
        true
    }

    fn may_share_a_rule(&self, one: &str, other: &str) -> bool {
        match (self.rules.get(one), self.rules.get(other)) {
            (Some(one), Some(other)) => !one.is_disjoint(other),
            _ => true,
        }
    }
}

/// Whether a worker that started at `start_s` can have taken over from the one with these `calls`.
const fn can_follow(start_s: u64, calls: &WorkerActivity) -> bool {
    start_s >= calls.first_s && start_s + HANDOVER_S >= calls.last_request_s
}

#[cfg(test)]
mod tests {
    use latchkey_state::endpoint::{RevisionState, RuleModes};

    use super::*;

    const NOW_S: u64 = 1_000;

    /// How many gateways are silent. Each worker has its name, start and end. Only those that have ended had requests.
    fn silent(workers: &[(&str, u64, u64)]) -> usize {
        let instant =
            |at_s: u64| tokio::time::Instant::now().into_std() - Duration::from_secs(NOW_S - at_s);
        let mut ended = Vec::new();
        let mut fleet = Vec::new();
        for &(node, start_s, end_s) in workers {
            if end_s < NOW_S {
                ended.push((node, WorkerActivity::from([start_s + 5, end_s, end_s, 100])));
            }
            let rule = if node == "hooks" { "events" } else { "payments" };
            fleet.push(GatewaySeen {
                node: node.to_owned(),
                worker: String::new(),
                filter_version: String::new(),
                configuration_hash: String::new(),
                namespace: String::new(),
                rules: Some(Arc::new(RuleModes {
                    enforcing: vec![rule.to_owned()],
                    ..RuleModes::default()
                })),
                revision: RevisionState::default(),
                executions_in_flight: 0,
                last_seen: instant(end_s),
                first_seen: instant(start_s),
            });
        }
        without_successor(ended.into_iter(), fleet.iter(), NOW_S).len()
    }

    #[tokio::test(start_paused = true)]
    async fn a_gateway_is_not_silent_if_another_has_started_in_its_place() {
        for (what, others, expected) in [
            ("a restart", vec![("a", 700, NOW_S)], 0),
            ("a new name", vec![("b", 490, NOW_S)], 0),
            ("a new gateway with other rules", vec![("hooks", 490, NOW_S)], 1),
            ("two rollouts", vec![("b", 500, 700), ("c", 700, NOW_S)], 0),
            ("a replica with the same name", vec![("a", 0, NOW_S)], 1),
            ("an earlier scale-up", vec![("b", 300, NOW_S)], 1),
            ("another gateway's restart", vec![("b", 0, 600), ("b", 600, NOW_S)], 1),
            ("one new gateway for two", vec![("b", 0, 500), ("c", 500, NOW_S)], 1),
            ("a successor that ends too", vec![("b", 500, 700)], 1),
        ] {
            assert_eq!(silent(&[vec![("a", 0, 500)], others].concat()), expected, "{what}");
        }
    }
}
