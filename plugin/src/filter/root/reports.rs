//! Delivers all background reports in one way: a call has an id, and is sent again until a server has taken it.

use latchkey_core::time::SECOND_US;
use latchkey_core::wire::state_v1::{Observations, ObservationsReply};
use latchkey_core::wire::{Message as _, SIGN_OF_LIFE_EVERY_S, SIGNS_OF_LIFE_FOR_S};

use crate::engine::CallResult;
use crate::filter::shared::Shared;

/// The shortest interval between two calls, unless reports pile up.
const GATHER_US: u64 = SECOND_US;

/// How often a worker warns that the server's version is too old for `once_per`.
const WARNING_EVERY_US: u64 = 60 * SECOND_US;

const SERVER_TOO_OLD: &str = "latchkey: the server is too old for `once_per`. It ignores the orders of observed \
    requests, so it counts no order that was paid twice, and does not protect these orders once the rule \
    enforces. Upgrade all Latchkey servers";

/// One worker's calls with reports. One is under way at a time.
#[derive(Default)]
pub(super) struct Reports {
    worker: [u8; 16],
    calls: u64,
    /// The call that no server has taken yet. Each `ago_us` in it is a time on the worker's clock, and no age.
    unconfirmed: Option<Observations>,
    is_under_way: bool,
    last_call_us: u64,
    /// Until then, silence would mean that this worker's requests may be failing.
    shows_life_until_us: u64,
    /// Whether the last reply came from a server up to 0.6.0, which would count observations twice.
    is_server_old: bool,
    next_warning_us: u64,
}

impl Reports {
    pub(super) fn new(worker: [u8; 16]) -> Self {
        Self { worker, ..Self::default() }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.unconfirmed.is_none()
    }

    /// The body of the next call, if one is due.
    pub(super) fn next_call(&mut self, shared: &Shared, now_us: u64) -> Option<Vec<u8>> {
        let Shared { observations, results, .. } = shared;
        let quiet_us = now_us.saturating_sub(self.last_call_us);
        let piles_up =
            self.is_empty() && (observations.fills_a_call() || results.queued_reports() > 1);
        if self.is_under_way || quiet_us < GATHER_US && !piles_up {
            return None;
        }
        let has_news =
            results.queued_reports() > 0 || !observations.is_empty() || observations.has_lost();
        let shows_life =
            now_us < self.shows_life_until_us && quiet_us >= SIGN_OF_LIFE_EVERY_S * SECOND_US;
        if self.is_empty() && (has_news || shows_life) {
            self.unconfirmed = Some(self.gather(shared, now_us));
        }
        let mut call = self.unconfirmed.clone()?;
        let times =
            call.observations.iter_mut().chain(&mut call.refusals).map(|report| &mut report.ago_us);
        for time_us in times.chain(call.results.iter_mut().map(|report| &mut report.ago_us)) {
            *time_us = now_us.saturating_sub(*time_us);
        }
        (self.is_under_way, self.last_call_us) = (true, now_us);
        Some(call.encode_to_vec())
    }

    fn gather(&mut self, shared: &Shared, now_us: u64) -> Observations {
        self.calls = self.calls.wrapping_add(1);
        let id = [&self.worker[..], &self.calls.to_be_bytes()].concat();
        let mut results = shared.results.take_report();
        if let Some(report) = &mut results {
            report.id.clone_from(&id);
            if !report.counts.is_empty() {
                self.shows_life_until_us = now_us.saturating_add(SIGNS_OF_LIFE_FOR_S * SECOND_US);
            }
        }
        Observations {
            namespace: shared.config.namespace.clone(),
            results: results.into_iter().collect(),
            reports_results: true,
            id,
            node: shared.gateway.clone(),
            worker: self.worker.to_vec(),
            ..shared.observations.take()
        }
    }

    /// Handles the end of a call. Returns a warning to log, if there is one.
    pub(super) fn ended(
        &mut self,
        shared: &Shared,
        answer: &CallResult,
        is_draining: bool,
        now_us: u64,
    ) -> Option<&'static str> {
        self.is_under_way = false;
        let mut call = self.unconfirmed.take()?;
        if let CallResult::Ended { status: Some(200), body, .. } = answer {
            return self.note_reply(&call, body, now_us);
        }
        // A call that no server can read must not block the next ones.
        if is_draining || matches!(answer, CallResult::Ended { status: Some(400 | 413), .. }) {
            shared.observations.give_up(&shared.metrics, &call);
        } else if self.is_server_old {
            let (results, refusals) =
                (std::mem::take(&mut call.results), std::mem::take(&mut call.refusals));
            shared.observations.give_up(&shared.metrics, &call);
            let Observations { namespace, id, node, worker, .. } = call;
            self.unconfirmed = Some(Observations {
                namespace,
                id,
                node,
                worker,
                results,
                refusals,
                reports_results: true,
                ..Observations::default()
            });
        } else {
            self.unconfirmed = Some(call);
        }
        None
    }

    fn note_reply(
        &mut self,
        call: &Observations,
        reply: &[u8],
        now_us: u64,
    ) -> Option<&'static str> {
        let reply = ObservationsReply::decode(reply).unwrap_or_default();
        self.is_server_old = !reply.counts_once;
        let has_orders = call.observations.iter().any(|observation| observation.order.is_some());
        if !has_orders || reply.knows_orders || now_us < self.next_warning_us {
            return None;
        }
        self.next_warning_us = now_us.saturating_add(WARNING_EVERY_US);
        Some(SERVER_TOO_OLD)
    }
}

#[cfg(test)]
mod tests {
    use latchkey_core::wire::state_v1::{Observation, ObservedOrder};

    use super::*;

    #[test]
    fn the_filter_warns_once_a_minute_if_the_server_ignores_order_numbers_in_observe_mode() {
        let mut reports = Reports::default();
        let mut call = |order: Option<ObservedOrder>, reply: &[u8], now_s: u64| {
            let observations = vec![Observation { order, ..Observation::default() }];
            reports.note_reply(
                &Observations { observations, ..Observations::default() },
                reply,
                now_s.saturating_mul(SECOND_US),
            )
        };
        let order = || Some(ObservedOrder::default());
        let new_reply = ObservationsReply { knows_orders: true, counts_once: true }.encode_to_vec();
        assert_eq!(call(None, b"", 1), None);
        assert_eq!(call(order(), &new_reply, 2), None);
        assert_eq!(call(order(), b"", 3), Some(SERVER_TOO_OLD));
        assert_eq!(call(order(), b"", 62), None);
        assert_eq!(call(order(), b"", 63), Some(SERVER_TOO_OLD));
    }
}
