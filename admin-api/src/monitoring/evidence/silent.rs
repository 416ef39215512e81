//! Finds the silent gateways for the status page. A gateway (an Envoy) has several workers, each of
//! which calls the servers.
//!
//! A gateway is *silent* if it has stopped calling, and no new one has started in its place. It may
//! only have been removed. It is *missed* if successes have fallen since then. That is the only
//! sign of trouble, because a gateway that reaches no server cannot report its errors.

use std::collections::BTreeMap;

use latchkey_core::wire::{SIGN_OF_LIFE_EVERY_S, SIGNS_OF_LIFE_FOR_S};
use latchkey_state::endpoint::GatewaySeen;
use latchkey_state::statistics::{Width, WorkerActivity};

use super::Evidence;
use super::measures::{ENOUGH, has_lasting_fall};
use super::series::{STEP_S, Series};
use super::traffic::Traffic;
use crate::monitoring::fleet::REMOVED_AFTER_S;
use crate::monitoring::gateways::without_successor;

/// A worker is silent once three of its regular calls (signs of life) are missing.
const SILENT_AFTER_S: u64 = 3 * SIGN_OF_LIFE_EVERY_S + STEP_S;

pub(crate) struct Silent<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) gateway: &'a str,
    pub(crate) since_s: u64,
    pub(crate) is_missed: bool,
}

impl Evidence {
    /// The gateways that have fallen silent in the last `within_s`. `fleet` has the workers that
    /// servers have heard lately. Successors are looked for among them.
    pub(crate) fn silent_gateways(&self, fleet: &[GatewaySeen], within_s: u64) -> Vec<Silent<'_>> {
        // A worker sends signs of life only for a while after its last request. So silence counts
        // only if it began within that time.
        let has_ended = |calls: &WorkerActivity| {
            calls.last_s + SILENT_AFTER_S
                < self.now_s.min(calls.last_request_s + SIGNS_OF_LIFE_FOR_S)
                && self.now_s <= calls.last_s + within_s
        };

        let mut silent = Vec::new();
        for (namespace, traffic) in &self.namespaces {
            let ended = traffic.workers.iter().filter(|(_, calls)| has_ended(calls));
            let ended = ended.map(|((node, _), calls)| (node.as_str(), *calls));
            let fleet = fleet.iter().filter(|worker| worker.namespace == *namespace);
            for (gateway, calls) in without_successor(ended, fleet, self.now_s) {
                let is_missed = self.now_s < calls.last_s + REMOVED_AFTER_S
                    && is_missed(traffic, calls, self.now_s);
                silent.push(Silent { namespace, gateway, since_s: calls.last_s, is_missed });
            }
        }
        silent
    }
}

impl Traffic {
    /// The bucket in which the oldest of the workers that have called last began, or 0. No worker
    /// that runs now has seen a request from before it.
    pub(crate) fn oldest_live_worker_s(&self) -> u64 {
        let last_call_s = self.workers.values().map(|calls| calls.last_s).max().unwrap_or(0);
        let live =
            self.workers.values().filter(|calls| calls.last_s + SILENT_AFTER_S >= last_call_s);
        Width::TenSeconds.start(live.map(|calls| calls.first_s).min().unwrap_or(0))
    }
}

/// Whether successes have fallen or ended since the last of a gateway's `calls`: those of the whole
/// namespace, or of one client.
fn is_missed(traffic: &Traffic, calls: WorkerActivity, now_s: u64) -> bool {
    // A client may use only this gateway. It is followed across rules, because a rollout can rename
    // them.
    let mut clients = BTreeMap::<&str, Vec<&Series>>::new();
    for (name, client) in traffic.rules.values().flat_map(|rule| &rule.clients) {
        clients.entry(name).or_default().push(&client.successes);
    }
    let mut clients = clients.into_values().map(Series::sum_of);

    // The whole buckets after the gateway's last call.
    let since =
        Width::TenSeconds.start(calls.last_s) + STEP_S..Width::TenSeconds.start(now_s - STEP_S / 2);
    let all = Series::sum_of(traffic.rules.values().map(|rule| &rule.successes));
    // Whether these successes were still coming when the gateway fell silent, and none has come
    // since for longer than usual.
    let ends_with_gateway = |own: &Series| {
        own.since(since.start) == 0 && !own.has_stopped(since.start) && own.has_stopped(since.end)
    };

    let before = all.whole_buckets_before(since.start, since.end.saturating_sub(since.start));
    let usual = all.usual(since.start);
    has_lasting_fall(&all, all.rate(&before), &since, usual.end - usual.start)
        || ends_with_gateway(&all)
        || clients.any(|own| own.total() >= ENOUGH && ends_with_gateway(&own))
}
