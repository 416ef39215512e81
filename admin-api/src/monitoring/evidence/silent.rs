//! Detects gateways that had traffic and have stopped reporting, and whether that traffic is now missing.
//!
//! Gateways do not sign off, and one that reaches no server cannot report its errors. So only the other gateways can
//! show that all is well, by taking its requests.

use std::collections::BTreeMap;

use latchkey_core::wire::{SIGN_OF_LIFE_EVERY_S, SIGNS_OF_LIFE_FOR_S};
use latchkey_state::statistics::{Width, WorkerActivity};

use super::series::{OVERDUE_GAPS, STEP_S, Series, USUAL_S, patience_s, reported_until, seconds};
use super::traffic::Traffic;

/// A worker is silent after it has left out this many signs of life.
const SILENT_AFTER_S: u64 = 3 * SIGN_OF_LIFE_EVERY_S + STEP_S;

/// After this time, a silent gateway counts as removed.
const REMOVED_AFTER_S: u64 = 15 * 60;

/// A gateway that has stopped reporting while it had requests.
#[derive(Debug)]
pub(crate) struct Silent<'a> {
    pub(crate) gateway: &'a str,
    pub(crate) since_s: u64,
    /// Whether its requests are missing, and it is too early to count it as removed.
    pub(crate) is_missed: bool,
}

impl Traffic {
    pub(crate) fn silent_gateways(&self, now_s: u64) -> Vec<Silent<'_>> {
        let mut gateways = BTreeMap::<&str, WorkerActivity>::new();
        for ((node, _), calls) in &self.workers {
            let owes_call =
                calls.last_s + SILENT_AFTER_S < calls.last_request_s + SIGNS_OF_LIFE_FOR_S;
            if owes_call
                && now_s > calls.last_s + SILENT_AFTER_S
                && !self.has_restarted(node, calls.last_s)
            {
                gateways.entry(node).and_modify(|all| all.join(*calls)).or_insert(*calls);
            }
        }
        let all = Series::sum_of(
            self.rules.values().filter(|_| !gateways.is_empty()).map(|rule| &rule.successes),
        );
        let judge = |(gateway, calls): (_, WorkerActivity)| {
            let gap_s =
                seconds(&(calls.first_s..calls.last_request_s + STEP_S)) / calls.requests as f64;
            let had_traffic = calls.last_s <= calls.last_request_s + patience_s(gap_s);
            let is_missed = had_traffic
                && now_s < calls.last_s + REMOVED_AFTER_S
                && self.is_traffic_missing(&all, calls.last_s, now_s);
            Silent { gateway, since_s: calls.last_s, is_missed }
        };
        gateways.into_iter().map(judge).collect()
    }

    /// A restart and a new configuration give a gateway new workers.
    fn has_restarted(&self, node: &str, since_s: u64) -> bool {
        self.workers.range((node.to_owned(), 0)..=(node.to_owned(), u32::MAX)).any(|(_, calls)| {
            calls.first_s + STEP_S >= since_s && calls.last_s > since_s + SIGN_OF_LIFE_EVERY_S
        })
    }

    /// Whether `all` successes have fallen at `since_s`, or those of a client that used only this gateway have stopped.
    fn is_traffic_missing(&self, all: &Series, since_s: u64, now_s: u64) -> bool {
        let (from_s, end_s) = (Width::TenSeconds.start(since_s) + STEP_S, reported_until(now_s));
        let has_fallen = all.usual(from_s, USUAL_S).is_some_and(|usual| {
            let length_s = ((120.0 / all.rate(&usual)) as u64).max(90).next_multiple_of(STEP_S);
            let (first, latest) = (
                from_s..(from_s + length_s).min(end_s),
                end_s.saturating_sub(length_s).max(from_s)..end_s,
            );
            let fallen = all.rate(&usual) - all.rate(&first);
            let has_stopped = all.sum(&first) == 0 && fallen * seconds(&first) >= OVERDUE_GAPS;
            // A fall that began later has another cause, such as the end of the day.
            let start = from_s..from_s + (seconds(&first) as u64 / 3).next_multiple_of(STEP_S);
            let is_low = |time| all.rate(time) < all.rate(&usual) - fallen / 2.0;
            (has_stopped || all.is_surely_higher(&usual, &first))
                && is_low(&start)
                && is_low(&latest)
        });
        let mut stops = self.rules.values().flat_map(|rule| rule.stopped_clients(now_s));
        has_fallen
            || stops.any(|(stop, successes, _)| {
                successes.sum(&stop.usual) >= 10 && stop.at_s <= from_s && stop.is_near(since_s)
            })
    }
}
