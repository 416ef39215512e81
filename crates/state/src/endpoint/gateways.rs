//! Gateways that have called this server.
//!
//! Each worker introduces itself with every batch. The list is in memory and only for operators.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_core::hex;
use latchkey_core::time::{DAY_S, MINUTE_S};
use latchkey_core::wire::TEXT_BYTES_MAX;
use latchkey_core::wire::state_v1::Gateway;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::rule_modes::{Configurations, RuleModes};

/// The most workers that are remembered; the one that was silent for longest is dropped for a
/// new one. More than any fleet has on one server, and under 4 MiB.
pub const GATEWAYS_MAX: usize = 4096;

/// The longest worker id and configuration hash, in bytes: a SHA-512.
pub(super) const ID_BYTES_MAX: usize = 64;

/// How long a worker counts as live after its last batch. Workers with executions renew their
/// leases several times within it.
pub const GATEWAY_LIVE: Duration = Duration::from_secs(60);

/// How long a worker that has stopped calling is still shown to operators. After a night, you can
/// still see which gateway has stopped.
const GONE_AFTER: Duration = Duration::from_secs(DAY_S);

/// How long a worker that has stopped calling is still shown to operators if its gateway has a live
/// worker, instead of [`GONE_AFTER`]. Each restart or listener reload makes new workers.
const REPLACED_AFTER: Duration = Duration::from_secs(10 * MINUTE_S);

/// The Envoy workers that have called this server.
#[derive(Debug, Default)]
pub struct Gateways {
    workers: Mutex<HashMap<WorkerId, Worker>>,
    configurations: Mutex<Configurations>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct WorkerId {
    /// The gateway's name.
    node: String,
    worker: Vec<u8>,
}

#[derive(Debug)]
struct Worker {
    filter_version: String,
    configuration_hash: Vec<u8>,
    namespace: String,
    executions_in_flight: u32,
    timeout_ms: u32,
    revision: RevisionState,
    last_seen: Instant,
    first_seen: Instant,
}

/// How a worker is doing with its file of rules, which can change while it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RevisionState {
    /// Rises with each change. Only the worker's newest rules count.
    pub generation: u32,
    /// Whether the filter has rejected the file's latest rules.
    pub has_rejected_rules: bool,
    /// Whether requests that its old rules have observed are still running or unreported.
    pub finishes_observing: bool,
}

/// An Envoy worker that has called this server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewaySeen {
    /// The gateway's name.
    pub node: String,
    /// The worker's id, in hexadecimal.
    pub worker: String,
    /// The version of the worker's filter.
    pub filter_version: String,
    /// The hash of the worker's configuration, in hexadecimal.
    pub configuration_hash: String,
    /// The namespace of the worker's keys.
    pub namespace: String,
    /// The worker's rules. `None` until a worker with the same configuration has reported their
    /// names.
    pub rules: Option<Arc<RuleModes>>,
    /// How many executions the worker had in flight when it last called.
    pub executions_in_flight: u32,
    /// How the worker is doing with its file of rules.
    pub revision: RevisionState,
    /// When the worker last called.
    pub last_seen: Instant,
    /// When the worker first called this server with these rules.
    pub first_seen: Instant,
}

impl GatewaySeen {
    /// How long ago the worker last called.
    #[must_use]
    pub fn silence(&self) -> Duration {
        self.silence_at(now())
    }

    /// How long ago the worker first called.
    #[must_use]
    pub fn age(&self) -> Duration {
        now().saturating_duration_since(self.first_seen)
    }

    fn silence_at(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.last_seen)
    }

    /// What all workers of one gateway have in common.
    fn namespace_and_node(&self) -> (String, String) {
        (self.namespace.clone(), self.node.clone())
    }
}

/// The runtime's clock, which the simulation controls.
pub(super) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// The workers that have called within [`GATEWAY_LIVE`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LiveGateways {
    /// How many workers are live.
    pub workers: u64,
    /// How many executions the live Envoy workers have in flight.
    pub executions_in_flight: u64,
}

// === impl Gateways ===

impl Gateways {
    /// Records that `gateway` called at `now`. Ignores a gateway whose fields are longer than any
    /// filter sends.
    pub(super) fn note(&self, gateway: Gateway, now: Instant) {
        let Gateway {
            node,
            worker,
            filter_version,
            configuration_hash,
            executions_in_flight,
            namespace,
            unkeyed: _,
            state_failures: _,
            sighting: _,
            timeout_ms,
            reports_results: _,
            enforcing_rules: enforcing,
            observing_rules: observing,
            paused_paths,
            paused_rules,
            generation,
            has_rejected_rules,
            finishes_observing,
        } = gateway;

        let text_lengths = [node.len(), filter_version.len(), namespace.len()];
        let id_lengths = [worker.len(), configuration_hash.len()];
        if text_lengths.iter().any(|len| *len > TEXT_BYTES_MAX)
            || id_lengths.iter().any(|len| *len > ID_BYTES_MAX)
        {
            return;
        }

        if !enforcing.is_empty() || !observing.is_empty() {
            let rules = RuleModes { enforcing, observing, paused_paths, paused_rules };
            self.configurations.lock().note(&namespace, &configuration_hash, rules);
        }

        let id = WorkerId { node, worker };
        let mut workers = self.workers.lock();
        if workers.len() >= GATEWAYS_MAX && !workers.contains_key(&id) {
            drop_least_recent(&mut workers);
        }

        let first_seen = match workers.get(&id) {
            // Replaced rules go on calling until their last request has ended.
            Some(known) if known.revision.generation > generation => return,
            Some(known) if known.revision.generation == generation => known.first_seen,
            Some(_) | None => now,
        };
        workers.insert(
            id,
            Worker {
                filter_version,
                configuration_hash,
                namespace,
                executions_in_flight,
                timeout_ms,
                revision: RevisionState { generation, has_rejected_rules, finishes_observing },
                last_seen: now,
                first_seen,
            },
        );
    }

    /// The `state.timeout_ms` of the live workers.
    #[must_use]
    pub fn timeouts_ms(&self) -> BTreeSet<u32> {
        let workers = self.workers.lock();
        let live = workers.values().filter(|worker| worker.last_seen.elapsed() <= GATEWAY_LIVE);
        live.map(|worker| worker.timeout_ms).collect()
    }

    /// The namespaces of all known workers.
    #[must_use]
    pub fn namespaces(&self) -> BTreeSet<String> {
        let workers = self.workers.lock();
        let names: BTreeSet<_> = workers.values().map(|worker| worker.namespace.as_str()).collect();
        names.into_iter().map(str::to_owned).collect()
    }

    /// The workers, sorted by node and worker id, except those that have been silent for too long.
    #[must_use]
    pub fn list(&self) -> Vec<GatewaySeen> {
        self.list_at(now())
    }

    fn list_at(&self, now: Instant) -> Vec<GatewaySeen> {
        let mut list: Vec<_> =
            self.workers.lock().iter().map(|(id, worker)| self.describe(id, worker)).collect();
        remove_gone(&mut list, now);
        list.sort_by(|left, right| (&left.node, &left.worker).cmp(&(&right.node, &right.worker)));
        list
    }

    fn describe(&self, id: &WorkerId, worker: &Worker) -> GatewaySeen {
        GatewaySeen {
            node: id.node.clone(),
            worker: hex::encode(&id.worker),
            filter_version: worker.filter_version.clone(),
            configuration_hash: hex::encode(&worker.configuration_hash),
            namespace: worker.namespace.clone(),
            rules: self.configurations.lock().get(&worker.namespace, &worker.configuration_hash),
            executions_in_flight: worker.executions_in_flight,
            revision: worker.revision,
            last_seen: worker.last_seen,
            first_seen: worker.first_seen,
        }
    }

    /// Counts the workers that are live at `now`, and their executions in flight.
    #[must_use]
    pub fn live(&self, now: Instant) -> LiveGateways {
        let mut live = LiveGateways::default();
        for worker in self.workers.lock().values() {
            if now.saturating_duration_since(worker.last_seen) <= GATEWAY_LIVE {
                live.workers += 1;
                live.executions_in_flight += u64::from(worker.executions_in_flight);
            }
        }
        live
    }
}

/// Removes the workers that have been silent for too long. That is sooner if their gateway has a
/// live worker.
fn remove_gone(list: &mut Vec<GatewaySeen>, now: Instant) {
    let mut live_gateways = BTreeSet::new();
    for worker in &*list {
        if worker.silence_at(now) <= GATEWAY_LIVE {
            live_gateways.insert(worker.namespace_and_node());
        }
    }

    list.retain(|worker| {
        let is_replaced = live_gateways.contains(&worker.namespace_and_node());
        let limit = if is_replaced { REPLACED_AFTER } else { GONE_AFTER };
        worker.silence_at(now) <= limit
    });
}

fn drop_least_recent(workers: &mut HashMap<WorkerId, Worker>) {
    let least_recent = workers.iter().min_by_key(|(_, worker)| worker.last_seen);
    if let Some(id) = least_recent.map(|(id, _)| id.clone()) {
        workers.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gateway(node: &str, executions_in_flight: u32) -> Gateway {
        Gateway {
            node: node.to_owned(),
            worker: vec![1],
            filter_version: "1.2.3".to_owned(),
            configuration_hash: vec![0xab],
            executions_in_flight,
            ..Gateway::default()
        }
    }

    #[test]
    fn an_envoy_worker_is_listed_once_with_the_data_of_its_latest_call() {
        let gateways = Gateways::default();
        let now = Instant::now();
        gateways.note(gateway("b", 1), now);
        gateways.note(gateway("a", 1), now);
        gateways.note(gateway("a", 7), now);
        let list = gateways.list();
        let seen: Vec<_> =
            list.iter().map(|it| (it.node.as_str(), it.executions_in_flight)).collect();
        assert_eq!(seen, [("a", 7), ("b", 1)]);
        assert_eq!((list[0].worker.as_str(), list[0].configuration_hash.as_str()), ("01", "ab"));
    }

    #[test]
    fn only_a_workers_newest_rules_count() {
        let (gateways, now) = (Gateways::default(), Instant::now());
        for generation in [1, 2, 1] {
            let configuration_hash = vec![generation];
            let generation = generation.into();
            gateways.note(Gateway { generation, configuration_hash, ..gateway("a", 0) }, now);
        }
        let hashes: Vec<_> = gateways.list().into_iter().map(|it| it.configuration_hash).collect();
        assert_eq!(hashes, ["02"]);
    }

    #[test]
    fn only_workers_that_called_recently_count_as_live() {
        let gateways = Gateways::default();
        let start = Instant::now();
        let later = start + GATEWAY_LIVE + Duration::from_secs(1);
        gateways.note(gateway("a", 3), start);
        gateways.note(gateway("b", 5), later);
        assert_eq!(
            gateways.live(later),
            LiveGateways { workers: 1, executions_in_flight: 5 },
            "a was silent for too long"
        );
    }

    #[test]
    fn a_gateway_leaves_the_list_of_gateways_after_a_day_without_a_call() {
        let (gateways, start) = (Gateways::default(), Instant::now());
        gateways.note(gateway("a", 0), start);
        assert_eq!(gateways.list_at(start + GONE_AFTER).len(), 1);
        assert_eq!(gateways.list_at(start + GONE_AFTER + Duration::from_secs(1)), []);
    }

    #[test]
    fn a_replaced_envoy_worker_leaves_the_list_of_gateways_sooner_than_a_stopped_gateway() {
        let (gateways, start) = (Gateways::default(), Instant::now());
        let later = start + REPLACED_AFTER + Duration::from_secs(1);
        gateways.note(gateway("reloaded", 0), start);
        gateways.note(gateway("stopped", 0), start);
        gateways.note(Gateway { worker: vec![2], ..gateway("reloaded", 0) }, later);
        let list = gateways.list_at(later);
        let names: Vec<_> = list.iter().map(|it| (it.node.as_str(), it.worker.as_str())).collect();
        assert_eq!(names, [("reloaded", "02"), ("stopped", "01")]);
    }

    #[test]
    fn a_full_list_of_gateways_drops_the_least_recently_seen_envoy_worker() {
        let gateways = Gateways::default();
        let start = Instant::now();
        for nth in 0..=GATEWAYS_MAX {
            let at = start + Duration::from_millis(nth as u64);
            gateways.note(gateway(&format!("{nth:05}"), 0), at);
        }
        let list = gateways.list();
        assert_eq!(list.len(), GATEWAYS_MAX);
        assert_eq!(list[0].node, "00001", "the first to call is gone");
    }

    #[test]
    fn a_gateway_whose_name_is_too_long_is_left_out_of_the_list_of_gateways() {
        let gateways = Gateways::default();
        gateways.note(gateway(&"x".repeat(TEXT_BYTES_MAX + 1), 0), Instant::now());
        assert_eq!(gateways.list(), []);
    }
}
