//! Lists the gateways that have called this server, which needs no store, or those of all servers.
//! It also tells the status page whether a rollout is stuck, and which gateways have ended without
//! a successor.
//!
//! A gateway is an Envoy, and `node` is its name. Each of its workers calls the servers on its own,
//! and is *live* if it has called lately.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use futures_util::TryFutureExt as _;
use latchkey_api::gateways::{GatewayList, GatewayQuery, GatewayRule, GatewayWorker};
use latchkey_core::time::DAY_S;
use latchkey_state::endpoint::{GATEWAY_LIVE, GatewaySeen};
use latchkey_state::statistics::WorkerActivity;

use super::evidence::Evidence;
use super::fleet;
use crate::Admin;
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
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
        return Ok(Json(of_all_servers(&admin, &scope).await?));
    }
    Ok(Json(describe(own_workers(&admin, &scope))))
}

fn own_workers(admin: &Admin, scope: &Scope) -> Vec<GatewaySeen> {
    let mut workers = admin.endpoint.gateways().list();
    workers.retain(|worker| scope.has(&worker.namespace));
    workers
}

async fn of_all_servers(admin: &Admin, scope: &Scope) -> ApiResult<GatewayList> {
    let (shared, evidence) =
        tokio::try_join!(fleet::read(admin, scope).err_into(), Evidence::read(admin, scope))?;
    let mut shared = shared.unwrap_or_default();
    shared.sort_by(|one, other| (&one.node, &one.worker).cmp(&(&other.node, &other.worker)));

    // Servers share a worker only for minutes. This server remembers its own ones for a day.
    let shared_ids: BTreeSet<_> = shared.iter().map(|worker| &worker.worker).collect();
    let mut known = own_workers(admin, scope);
    known.retain(|worker| !shared_ids.contains(&worker.worker));
    known.extend(shared.iter().cloned());
    let mut silent_workers: Vec<_> =
        not_restarted(&known).into_iter().cloned().map(describe_worker).collect();

    // The statistics outlast a server's restart, but have only the name of a gateway. The status
    // reads them too, so each gateway that it calls silent is listed.
    for silent in evidence.silent_gateways(&shared, DAY_S) {
        if silent_workers.iter().all(|worker| worker.node != silent.gateway) {
            silent_workers.push(GatewayWorker {
                node: silent.gateway.to_owned(),
                namespace: silent.namespace.to_owned(),
                silent_s: evidence.now_s.saturating_sub(silent.since_s),
                ..GatewayWorker::default()
            });
        }
    }
    silent_workers
        .sort_by(|one, other| (&one.node, &one.worker).cmp(&(&other.node, &other.worker)));

    Ok(GatewayList { silent_workers, ..describe(shared) })
}

/// The silent `workers` in whose place no worker with the same name has started. Replicas often
/// share a name, so each new worker replaces only one.
fn not_restarted(workers: &[GatewaySeen]) -> Vec<&GatewaySeen> {
    let mut newest_first = Vec::from_iter(workers);
    newest_first.sort_by_key(|worker| Reverse(worker.first_seen));
    let mut successors = BTreeMap::<_, VecDeque<&GatewaySeen>>::new();
    for worker in newest_first {
        successors.entry((&worker.namespace, &worker.node)).or_default().push_back(worker);
    }

    let mut silent: Vec<_> = workers.iter().filter(|worker| !is_live(worker)).collect();
    silent.sort_by_key(|worker| Reverse(worker.last_seen));
    silent.retain(|ended| {
        let successors = successors.entry((&ended.namespace, &ended.node)).or_default();
        let restart = successors.pop_front_if(|newest| {
            newest.first_seen > ended.first_seen
                && newest.first_seen + Duration::from_secs(HANDOVER_S) >= ended.last_seen
        });
        restart.is_none()
    });
    silent
}

pub(super) fn is_live(worker: &GatewaySeen) -> bool {
    worker.silence() <= GATEWAY_LIVE
}

pub(super) fn describe(seen: Vec<GatewaySeen>) -> GatewayList {
    let rules = rules(&seen);
    let workers = seen.into_iter().map(describe_worker).collect();
    GatewayList { workers, rules, silent_workers: Vec::new() }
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

    /// A worker with this gateway's name, start and end.
    fn worker(&(node, start_s, end_s): &(&str, u64, u64)) -> GatewaySeen {
        let instant =
            |at_s: u64| tokio::time::Instant::now().into_std() - Duration::from_secs(NOW_S - at_s);
        let rule = if node == "hooks" { "events" } else { "payments" };
        GatewaySeen {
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
        }
    }

    /// How many gateways are silent. Only the workers that have ended had requests.
    fn silent(workers: &[(&str, u64, u64)]) -> usize {
        let mut ended = Vec::new();
        for &(node, start_s, end_s) in workers {
            if end_s < NOW_S {
                ended.push((node, WorkerActivity::from([start_s + 5, end_s, end_s, 100])));
            }
        }
        let fleet: Vec<_> = workers.iter().map(worker).collect();
        without_successor(ended.into_iter(), fleet.iter(), NOW_S).len()
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_worker_is_listed_unless_a_new_one_with_its_name_has_replaced_it() {
        for (what, others, expected) in [
            ("alone", vec![], 1),
            ("a restart", vec![("a", 700, NOW_S)], 0),
            ("a handover", vec![("a", 490, NOW_S)], 0),
            ("two restarts", vec![("a", 510, 700), ("a", 710, NOW_S)], 0),
            ("a restart that ends too", vec![("a", 510, 700)], 1),
            ("an older replica", vec![("a", 0, NOW_S)], 1),
            ("a newer replica", vec![("a", 300, NOW_S)], 1),
            ("one restart for two replicas", vec![("a", 0, 600), ("a", 700, NOW_S)], 1),
            ("a new name", vec![("b", 490, NOW_S)], 1),
        ] {
            let workers: Vec<_> = others.iter().chain(&[("a", 0, 500)]).map(worker).collect();
            assert_eq!(not_restarted(&workers).len(), expected, "{what}");
        }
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
