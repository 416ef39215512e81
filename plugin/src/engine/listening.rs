//! Waiting ("listening") for an upstream's response that comes after the timeout.
//!
//! An *execution* is the filter's work on one request. At its rule's timeout, it tells the client
//! and the server that the outcome is unknown. With `listen_ms`, the call stays open that much
//! longer, so that a late answer can still settle the outcome.
//!
//! A filter cannot cancel a call or extend its timeout. So while `limits.listening_max` has room, a
//! call gets the long timeout when it is sent, and the engine itself watches the rule's timeout:
//!
//! ```text
//!  executing --timeout--> reporting --acknowledged--> listening --answer--> reporting --> gone
//!                         (unknown; the client is answered)                (the late answer)
//! ```
//!
//! An execution that only listens has no client and no lease. It does not count towards
//! `executions_max` or its client's share, so it never takes the place of a new request.
//!
//! The late answer reaches the server as a second Complete or Fail. The client gets it with a
//! retry.

use std::collections::BTreeSet;

use latchkey_core::config::{Execute, Rule};
use latchkey_core::operation::Timing;
use latchkey_core::record::OnAmbiguous;

use super::execution::{
    Execution, FreshResponse, Listening, NO_DEADLINE, OperationState, Report, Stage,
};
use super::lease::Lease;
use super::report::timeout_may_invite_retry;
use super::{CallResult, Command, Engine, WHOLE_BODY};
use crate::metric::Metric;
use crate::responses::{self, HttpResponse};
use crate::time::{Instant, millis};

/// Counts the upstream calls that may stay open for a late response, which `limits.listening_max`
/// limits.
#[derive(Debug, Default)]
pub(super) struct Allowance {
    /// This engine's executions whose upstream calls have an extended timeout, to get a late
    /// response.
    long_calls: BTreeSet<u64>,
    /// How many upstream calls of this Envoy's other engines have an extended timeout, to get a
    /// late response.
    elsewhere: usize,
    /// How many of this engine's executions have timed out, and only wait for a late response
    /// ([`Stage::Listening`]).
    only_listening: usize,
}

impl Allowance {
    /// Lets the call of execution `id` outlast the rule's timeout, if the rule has `listen_ms` and
    /// fewer than `max` calls do so already. Returns the call's deadlines, or else `Listening::No`.
    pub(super) fn admit(
        &mut self,
        id: u64,
        execute: &Execute,
        max: u32,
        now: Instant,
    ) -> Listening {
        let Execute::Detached { timeout_ms, listen_ms: listen_ms @ 1.., .. } = *execute else {
            return Listening::No;
        };
        if self.long_calls.len().saturating_add(self.elsewhere) >= max as usize {
            return Listening::No;
        }

        self.long_calls.insert(id);
        let timeout_at = now.plus(millis(timeout_ms));
        let until = timeout_at.plus(millis(listen_ms));
        Listening::BeforeTimeout { timeout_at, until }
    }
}

impl Listening {
    /// What a failure that is reported at `now` tells the server about the call: it is still
    /// open after its timeout (`TimedOut`), this is its late answer (`Late`), or no late answer
    /// will follow (`InTime`).
    pub(super) fn timing(&self, now: Instant) -> Timing {
        match self {
            Self::AfterTimeout { until } | Self::Answered { until, .. } if *until > now => {
                Timing::TimedOut { listens: until.since(now) }
            }
            Self::ReportingLate => Timing::Late,
            Self::No
            | Self::BeforeTimeout { .. }
            | Self::AfterTimeout { .. }
            | Self::Answered { .. } => Timing::InTime,
        }
    }

    /// Moves on to `AfterTimeout` if the rule's timeout has passed. Returns true only when it does
    /// so.
    pub(super) fn times_out(&mut self, now: Instant) -> bool {
        let Self::BeforeTimeout { timeout_at, until } = *self else { return false };
        let is_due = now >= timeout_at;
        if is_due {
            *self = Self::AfterTimeout { until };
        }
        is_due
    }
}

impl Engine {
    /// How many executions have timed out, and only wait for the upstream's late response.
    #[must_use]
    pub const fn executions_listening(&self) -> usize {
        self.allowance.only_listening
    }

    /// How many open upstream calls of this engine have an extended timeout, and so count towards
    /// `limits.listening_max`.
    #[must_use]
    pub fn long_calls(&self) -> usize {
        self.allowance.long_calls.len()
    }

    /// Sets how many upstream calls of this Envoy's other engines may outlast their rule's timeout.
    pub const fn set_long_calls_elsewhere(&mut self, calls: usize) {
        self.allowance.elsewhere = calls;
    }

    /// The rule's timeout has passed. The outcome is unknown, as if Envoy had timed out the call.
    pub(super) fn time_out(&mut self, id: u64, now: Instant, out: &mut Vec<Command>) {
        let timeout =
            CallResult::Ended { status: Some(504), headers: Vec::new(), body: Vec::new() };
        self.on_upstream_response(id, timeout, WHOLE_BODY, now, out);
    }

    /// The gateway's own call to the upstream has ended, before or after the rule's timeout.
    pub(super) fn on_upstream_call_ended(
        &mut self,
        id: u64,
        result: CallResult,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        self.allowance.long_calls.remove(&id);

        let Some(execution) = self.executions.get_mut(&id) else { return };
        match execution.listening {
            Listening::No | Listening::BeforeTimeout { .. } => {
                execution.listening = Listening::No;
                self.on_upstream_response(id, result, WHOLE_BODY, now, out);
            }
            Listening::AfterTimeout { .. } => self.on_late_response(id, result, now, out),
            Listening::Answered { .. } | Listening::ReportingLate => {}
        }
    }

    fn on_late_response(
        &mut self,
        id: u64,
        result: CallResult,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        let Some(arrival) = self.arrival(id, &result, WHOLE_BODY, now) else { return };
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };

        execution.note_digests(&result, arrival, &self.secrets);
        // Only the server gets this late response. The client has already got a timeout error.
        let report = execution.interpret(rule, result, arrival).report;
        if !report.is_unknown() {
            out.push(Command::Count(Metric::LateAnswers));
        }

        self.report_late_response(id, report, now);
    }

    /// Reports the upstream's late response, as soon as the server has acknowledged the report of
    /// the timeout.
    fn report_late_response(&mut self, id: u64, report: Report, now: Instant) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        // An execution sends one report at a time. If that of the timeout is still under way, keep
        // this one until `keep_for_late_response` takes it.
        if let Stage::Listening = execution.stage {
            self.allowance.only_listening = self.allowance.only_listening.saturating_sub(1);
            // The execution counts as in flight again. `recount` below adds its bytes.
            self.memory.add_unchecked(execution.client(), 0);
            execution.report_late(report);
            execution.recount(&mut self.memory);
            self.enqueue(id, None, now);
        } else if let Listening::AfterTimeout { until } = execution.listening {
            execution.listening = Listening::Answered { report: Box::new(report), until };
            execution.recount(&mut self.memory);
        }
    }

    /// Execution `id` has reported its outcome or timeout to the server. Returns whether the
    /// execution must be kept, to wait for a late upstream response or to report that response.
    pub(super) fn keep_for_late_response(&mut self, id: u64) -> bool {
        let Some(execution) = self.executions.get_mut(&id) else { return false };
        match std::mem::replace(&mut execution.listening, Listening::No) {
            listening @ Listening::AfterTimeout { .. } => {
                execution.listening = listening;
                execution.stage = Stage::Listening;
                execution.operation = OperationState::Idle;

                // From now on it only listens, so it counts towards no limit of requests or memory.
                let bytes = std::mem::take(&mut execution.bytes);
                self.memory.remove(execution.client(), bytes);
                self.allowance.only_listening = self.allowance.only_listening.saturating_add(1);
                true
            }
            Listening::Answered { report, .. } => {
                // The next tick sends the report of the late response.
                execution.report_late(*report);
                execution.recount(&mut self.memory);
                true
            }
            Listening::No | Listening::BeforeTimeout { .. } | Listening::ReportingLate => false,
        }
    }
}

impl Execution {
    /// Whether the execution reports a response that came after the rule's timeout.
    pub(super) const fn is_late(&self) -> bool {
        matches!(self.listening, Listening::ReportingLate)
    }

    /// Replaces the client's 504 with one that tells it to retry. Call this once the server has
    /// recorded that the upstream call is still open: a retry then waits, and cannot run twice.
    pub(super) fn invite_retry(&mut self, rule: &Rule) {
        // Only `on_ambiguous: hold`, which blocks a key whose outcome is unknown, needs this. The
        // 504 of `reexecute` and `ask` says "retry" anyway.
        let holds =
            self.ticket().is_some_and(|ticket| ticket.terms.on_ambiguous == OnAmbiguous::Hold);
        if !holds || !timeout_may_invite_retry(rule) {
            return;
        }

        if let Stage::Reporting { response: Some(fresh), .. } = &mut self.stage
            && let FreshResponse::FromFilter { response, .. } = fresh
        {
            let problem = responses::unknown_while_listening(rule);
            *response = HttpResponse::problem(&problem, &rule.responses)
                .with_key_standing(self.key_standing, &rule.responses);
        }
    }

    fn report_late(&mut self, report: Report) {
        self.listening = Listening::ReportingLate;
        self.stage = Stage::Reporting { report, response: None, answer_by: NO_DEADLINE };
        self.operation = OperationState::Idle;
        self.tries = 0;
        // The execution gave up its lease when it reported the upstream's timeout to the server.
        self.lease = Lease::NONE;
    }
}
