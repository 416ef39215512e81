//! Sends a worker's background reports, such as statistics and observed requests, to the server. No
//! request waits for them.
//!
//! Each call has an id, and is sent again until a server has taken it. By the id, the server counts
//! a repeated call only once. `Observations` is the message of such a call, whatever reports it
//! has.
//!
//! A *sign of life* is such a call without reports. It tells the server that a worker which has
//! recently had requests can still reach it.

use std::time::Duration;

use latchkey_core::time::micros;
use latchkey_core::wire::state_v1::Observations;
use latchkey_core::wire::{Message as _, SIGN_OF_LIFE_EVERY_S, SIGNS_OF_LIFE_FOR_S};

use crate::engine::CallResult;
use crate::filter::shared::Shared;
use crate::time::Instant;

/// The shortest interval between two calls, unless reports pile up.
const CALL_INTERVAL: Duration = Duration::from_secs(1);

/// One worker's calls with reports. At most one is in flight.
#[derive(Default)]
pub(super) struct Reports {
    /// The root context's random id. A call's id is this id, followed by the call's number.
    root: [u8; 16],
    /// The id under which servers know the worker.
    worker: [u8; 16],
    /// How many calls have got an id.
    calls: u64,
    /// The call that no server has taken yet. Its reports have the ages that they had at
    /// `last_call_at`.
    unconfirmed: Option<Observations>,
    /// Whether that call has reports, and is not only a sign of life.
    call_has_reports: bool,
    is_in_flight: bool,
    last_call_at: Instant,
    /// The worker sends signs of life until this time, because silence would mean that its
    /// requests may be failing.
    signs_of_life_until: Instant,
}

impl Reports {
    pub(super) fn new(root: [u8; 16], worker: [u8; 16]) -> Self {
        Self { root, worker, ..Self::default() }
    }

    /// Whether no call waits for a server's confirmation.
    pub(super) const fn is_empty(&self) -> bool {
        self.unconfirmed.is_none()
    }

    /// Whether any report has not reached a server yet.
    pub(super) fn has_unsent(&self, shared: &Shared) -> bool {
        let is_queued = !shared.results.is_empty() || !shared.observations.is_empty();
        is_queued
            || shared.logins.has_reports()
            || (self.call_has_reports && self.unconfirmed.is_some())
    }

    /// The body of the next call, if one is due: the unconfirmed call again, or else a new one. The
    /// call then counts as in flight, so the caller must send it and call [`Self::call_ended`].
    pub(super) fn next_call(&mut self, shared: &Shared, now: Instant) -> Option<Vec<u8>> {
        let Shared { observations, results, .. } = shared;
        let quiet = now.since(self.last_call_at);
        if !self.may_call(shared, quiet) {
            return None;
        }

        let has_reports =
            results.queued_reports() > 0 || !observations.is_empty() || observations.has_lost();
        let is_sign_of_life_due =
            now < self.signs_of_life_until && quiet >= Duration::from_secs(SIGN_OF_LIFE_EVERY_S);
        if let Some(call) = &mut self.unconfirmed {
            add_to_ages(call, quiet);
        } else if has_reports || is_sign_of_life_due {
            self.unconfirmed = Some(self.new_call(shared, now));
            self.call_has_reports = has_reports;
        }

        let call = self.unconfirmed.as_ref()?;
        self.is_in_flight = true;
        self.last_call_at = now;
        Some(call.encode_to_vec())
    }

    /// Whether a call may go out, `quiet` after the last one did.
    fn may_call(&self, shared: &Shared, quiet: Duration) -> bool {
        if self.is_in_flight {
            return false;
        }
        if quiet >= CALL_INTERVAL {
            return true;
        }

        // A backlog skips the interval, unless an earlier call still has to be sent again.
        self.is_empty()
            && (shared.observations.fills_a_call() || shared.results.queued_reports() > 1)
    }

    /// Takes the queued reports that fit in one call, and gives the call its id.
    fn new_call(&mut self, shared: &Shared, now: Instant) -> Observations {
        self.calls = self.calls.wrapping_add(1);
        let id = [&self.root[..], &self.calls.to_be_bytes()].concat();

        let mut results = shared.results.take_report(now);
        if let Some(report) = &mut results {
            report.id.clone_from(&id);
            if !report.counts.is_empty() {
                self.signs_of_life_until = now.plus(Duration::from_secs(SIGNS_OF_LIFE_FOR_S));
            }
        }

        Observations {
            namespace: shared.config.namespace.clone(),
            results,
            reports_results: true,
            id,
            node: shared.gateway.clone(),
            worker: self.worker.to_vec(),
            ..shared.observations.take(now)
        }
    }

    /// Handles the end of a call. A failed call is kept to be sent again, unless the worker is
    /// draining or the server cannot read it. Then its reports are counted as lost.
    pub(super) fn call_ended(&mut self, shared: &Shared, result: &CallResult, is_draining: bool) {
        self.is_in_flight = false;
        let Some(call) = self.unconfirmed.take() else { return };
        if matches!(result, CallResult::Ended { status: Some(200), .. }) {
            return;
        }

        // A call that no server can read must not block the next ones.
        let is_unreadable = matches!(result, CallResult::Ended { status: Some(400 | 413), .. });
        if is_draining || is_unreadable {
            shared.observations.give_up(&shared.metrics, &call);
        } else {
            self.unconfirmed = Some(call);
        }
    }
}

/// Makes the reports of a `call` that is sent again older by `elapsed`.
fn add_to_ages(call: &mut Observations, elapsed: Duration) {
    for report in call.observations.iter_mut().chain(&mut call.refusals) {
        report.ago_us = report.ago_us.saturating_add(micros(elapsed));
    }
    if let Some(report) = &mut call.results {
        report.ago_us = report.ago_us.saturating_add(micros(elapsed));
    }
}
