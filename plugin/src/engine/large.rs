//! Handles an upstream's response that is so large that the call to store it at the server fails.
//! The call is retried with backoff. After too many failures, only the response's status is stored.
//!
//! An *execution* is the filter's work on one request, and its *lease* is the time for which it
//! owns the request's key. After each failure, the execution renews its lease, which is a small
//! call, and tries again only once that has been answered. So an outage of the server counts as one
//! failure, however long it lasts.

use std::time::Duration;

use latchkey_core::network::LARGE_BYTES;
use latchkey_core::record::Outcome;

use super::client::Stored;
use super::execution::{Execution, Failures, OperationState, Report, Stage};
use super::{Command, Engine};
use crate::responses;
use crate::time::Instant;

/// The backoff before each retry of sending a large outcome. The first retry is immediate,
/// because the client may still be waiting. The other delays outlast the time that Envoy needs to
/// stop using a dead server.
const PAUSES: [Duration; 3] = [Duration::ZERO, Duration::from_secs(2), Duration::from_secs(4)];

/// How long large responses are sent to the server one at a time after one has failed.
const SERIAL: Duration = Duration::from_secs(10);

impl Failures {
    pub(super) const fn are_too_many(&self) -> bool {
        self.count > PAUSES.len()
    }
}

impl Execution {
    pub(super) fn is_large(&self) -> bool {
        let Stage::Reporting { report, .. } = &self.stage else { return false };
        let Report::Complete(Outcome::Response(response)) = report else { return false };
        response.body.len() > LARGE_BYTES
    }

    /// Records that a large outcome has failed to reach the server: the execution backs off and
    /// renews its lease. Returns the time until which large outcomes are sent one at a time.
    pub(super) fn note_large_failure(&mut self, now: Instant) -> Instant {
        let Failures { count, pause_until } = &mut self.failures;
        // After the last pause there is no backoff, because the body is about to be dropped.
        let pause = PAUSES.get(*count).copied().unwrap_or_default();
        *pause_until = now.plus(pause);
        *count = count.saturating_add(1);

        self.lease.make_renewal_due(now);
        now.plus(SERIAL)
    }
}

impl Engine {
    /// Drops the body of a large response that has failed to reach the server too often, so that
    /// its status is stored. Call this when a lease renewal was answered: the server is reachable
    /// then, so the size must be the cause.
    pub(super) fn drop_body_if_too_many_failures(&mut self, id: u64, out: &mut Vec<Command>) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        if !execution.failures.are_too_many() || execution.operation != OperationState::Idle {
            return;
        }
        let Some(rule) = self.config.rules.get(execution.rule) else { return };

        // If the client still waits, give it the whole response before the body is dropped.
        execution.answer_with_fresh_response(Stored::NotInTime, out);

        if let Stage::Reporting { report: Report::Complete(outcome), .. } = &mut execution.stage
            && let status = outcome.recorded_status()
            && let Outcome::Response(response) = outcome
        {
            out.push(Command::Warn(format!(
                "a response of {} bytes does not reach the store in time, so only its status is \
                 stored. Increase `state.timeout_ms`",
                response.body.len()
            )));
            // Without a body (`None`), the outcome keeps only the status and `Location`.
            *outcome = responses::outcome(status, &response.headers, None, &rule.store);
        }
    }
}
