//! A gateway is silent if it has stopped reporting, and no new one has started in its place. It is missed if
//! successes have fallen since then: a gateway that reaches no server cannot report its errors.

use std::collections::BTreeMap;
use std::ops::Range;

use latchkey_core::wire::{SIGN_OF_LIFE_EVERY_S, SIGNS_OF_LIFE_FOR_S};
use latchkey_state::endpoint::GatewaySeen;
use latchkey_state::statistics::{Width, WorkerActivity};

use super::Evidence;
use super::measures::ENOUGH;
use super::series::{STEP_S, Series, is_pause, reported_until};
use super::traffic::Traffic;
use crate::monitoring::fleet::REMOVED_AFTER_S;
use crate::monitoring::gateways::without_successor;

/// Three signs of life are missing.
const SILENT_AFTER_S: u64 = 3 * SIGN_OF_LIFE_EVERY_S + STEP_S;
/// Heavy traffic varies by more than chance, so a smaller fall says nothing.
const FALLEN_SHARE: f64 = 0.1;
/// A fall has begun at once if the first of this many parts of its time shows it.
const PARTS: u64 = 3;

#[derive(Debug)]
pub(crate) struct Silent<'a> {
    pub(crate) gateway: &'a str,
    pub(crate) since_s: u64,
    pub(crate) is_missed: bool,
}

impl Evidence {
    pub(crate) fn silent_gateways(&self, fleet: &[GatewaySeen]) -> Vec<Silent<'_>> {
        let has_ended = |calls: &WorkerActivity| {
            calls.last_s + SILENT_AFTER_S
                < self.now_s.min(calls.last_request_s + SIGNS_OF_LIFE_FOR_S)
        };
        let mut silent = Vec::new();
        for (namespace, traffic) in &self.namespaces {
            let ended = traffic.workers.iter().filter(|(_, calls)| has_ended(calls));
            let ended = ended.map(|((node, _), calls)| (node.as_str(), *calls));
            let fleet = fleet.iter().filter(|worker| worker.namespace == *namespace);
            for (gateway, calls) in without_successor(ended, fleet, self.now_s) {
                let is_missed = is_missed(traffic, calls, self.now_s);
                silent.push(Silent { gateway, since_s: calls.last_s, is_missed });
            }
        }
        silent
    }
}

fn is_missed(traffic: &Traffic, calls: WorkerActivity, now_s: u64) -> bool {
    let busy = calls.first_s..calls.last_request_s + STEP_S;
    let was_idle = is_pause(calls.requests, &busy, calls.last_s);
    if was_idle || now_s >= calls.last_s + REMOVED_AFTER_S {
        return false;
    }
    // A client may use only this gateway. It is followed across rules, because a rollout can rename them.
    let mut clients = BTreeMap::<&str, Vec<&Series>>::new();
    for (name, client) in traffic.rules.values().flat_map(|rule| &rule.clients) {
        clients.entry(name).or_default().push(&client.successes);
    }
    let since = Width::TenSeconds.start(calls.last_s) + STEP_S..reported_until(now_s);
    let all = Series::sum_of(traffic.rules.values().map(|rule| &rule.successes));
    let mut regulars =
        clients.into_values().map(Series::sum_of).filter(|own| own.total() >= ENOUGH);
    let ends_with_gateway = |own: &Series| {
        own.since(since.start) == 0 && !own.has_stopped(since.start) && own.has_stopped(since.end)
    };
    has_fallen(&all, &since)
        || ends_with_gateway(&all)
        || regulars.any(|own| ends_with_gateway(&own))
}

/// The fall must have begun at once, unlike the end of the day, and must still last.
fn has_fallen(successes: &Series, since: &Range<u64>) -> bool {
    let usual = successes.usual(since.start).start..since.start;
    let length_s = usual.end.saturating_sub(usual.start).min(since.end - since.start);
    let part_s = (length_s / PARTS).next_multiple_of(STEP_S);
    let first = since.start..since.start + length_s;
    let parts = [since.start..since.start + part_s, since.end - length_s..since.end];
    let fall = |time: &Range<u64>| successes.rate(&usual) - successes.rate(time);
    successes.is_surely_higher(&usual, &first)
        && fall(&first) > FALLEN_SHARE * successes.rate(&usual)
        && parts.iter().all(|time| fall(time) > fall(&first) / 2.0)
}
