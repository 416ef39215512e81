//! Calls to the server that got no reply: why they failed, and the backoff before their operations
//! are retried.
//!
//! An *execution* is the filter's work on one request. Its *operations* are its messages to the
//! server, such as the claim of its key. Each has a deadline, after which it is *void*: it can no
//! longer take effect.

use std::time::Duration;

use latchkey_core::http::classify::{Origin, Route, origin};
use latchkey_core::wire::{NOT_APPLIED_HEADER, RawReply, read_reply};

use super::lanes::Batch;
use crate::engine::execution::{Execution, Need, OperationState, Stage};
use crate::engine::{CallResult, Command, Engine};
use crate::metric::Metric;
use crate::time::Instant;

/// The longest backoff before an operation is resent to the server. It is a quarter of the shortest
/// lease, so that a running request renews its lease in time when the server comes back.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The longest backoff between retries of a claim's withdrawal. It is also capped at a sixth of the
/// lease.
const ABANDONED_PAUSE_MAX: Duration = Duration::from_secs(3);

/// The base of the backoff after a failed call to the server. The backoff doubles with each
/// failure.
const PAUSE_MIN: Duration = Duration::from_millis(25);

/// The longest pause after [`CallFailure::NotApplied`] while a client waits. By default that
/// allows about 15 tries, and costs servers 10 connections a second for each worker if all have
/// lost their store.
const NOT_APPLIED_PAUSE_MAX: Duration = Duration::from_millis(100);

/// More doublings of [`PAUSE_MIN`] would only exceed every cap, and could overflow the shift.
const DOUBLINGS_MAX: u32 = 10;

/// Whether a failed call to the server may have taken effect.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CallFailure {
    /// The call did not reach the server, so it can be retried before its deadline has passed.
    NeverSent,
    /// The server has lost its store or is too old, and is done with the call. So the call can be
    /// retried before its deadline has passed. If a proxy has retried the call, an earlier copy may
    /// have reached another server.
    NotApplied,
    /// The operation reached the server after its deadline. If the network delivered it twice, the
    /// first copy may have taken effect.
    Void,
    /// The call may have reached the server, or may still reach it.
    Unknown,
}

/// Why a call to the server got no reply.
pub(in crate::engine) struct CallError {
    failure: CallFailure,
    /// The cause of the failure, for the log.
    message: String,
}

impl Engine {
    /// Handles a failed call to the server: schedules a retry of each operation in `batch`.
    pub(in crate::engine) fn on_batch_failure(
        &mut self,
        batch: Batch,
        error: &CallError,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        // Resend the failed call's request counts with the next call: counting twice is better than
        // losing them.
        self.unreported = self.unreported.plus(batch.reported);
        out.push(Command::Count(Metric::StateCallsFailed));

        // The worker's own delay can explain a timeout, which then says nothing about the server.
        let is_delayed =
            error.failure == CallFailure::Unknown && self.delay.was_slow_since(batch.lost_before);
        let hint = if is_delayed { ". This worker itself was late" } else { "" };
        self.warn(now, &format!("a call to the state failed: {}{hint}", error.message), out);

        self.health.note_failure(self.delay.working(batch.sent_at), is_delayed);

        // Split the failed batch in two, because one of its operations may be the cause. Each
        // further failure halves it again, until the bad operation is alone. But smaller batches
        // would only slow down a worker that is late already.
        let (first_group, second_group) = match error.failure {
            CallFailure::NeverSent | CallFailure::NotApplied | CallFailure::Void => (None, None),
            CallFailure::Unknown if is_delayed => (batch.group, batch.group),
            CallFailure::Unknown => (Some(self.allocate_id()), Some(self.allocate_id())),
        };
        let half = batch.executions.len() / 2;
        for (index, id) in batch.executions.into_iter().enumerate() {
            let group = if index < half { first_group } else { second_group };
            if self.is_debugging {
                self.log_operation(id, "none", now, out);
            }
            self.retry_later(id, error.failure, group, now);
            self.remove_if_finished(id);
        }
    }

    /// Retries an operation that had no effect, usually because it arrived after its deadline. The
    /// backoff avoids a busy loop if the estimate of the store's clock stays wrong.
    pub(in crate::engine) fn retry_void(&mut self, id: u64, now: Instant) {
        self.retry_later(id, CallFailure::Void, None, now);
    }

    /// Retries an operation that got no usable reply, and may have taken effect.
    pub(in crate::engine) fn retry_unanswered(&mut self, id: u64, now: Instant) {
        self.retry_later(id, CallFailure::Unknown, None, now);
    }

    /// Schedules the retry of an operation that got no reply, for a time when no earlier copy can
    /// take effect any more. It will share a call only with operations of the same `group`, which
    /// is one half of a failed batch.
    ///
    /// Ends the execution instead if its client has given up, and its claim surely was not granted.
    fn retry_later(&mut self, id: u64, failure: CallFailure, group: Option<u64>, now: Instant) {
        let Some(execution) = self.executions.get_mut(&id) else { return };

        let may_have_arrived = failure != CallFailure::NeverSent;
        if may_have_arrived && let OperationState::Sent { need, .. } = execution.operation {
            // The size of a stored response may be the cause, so send large ones singly for a
            // while.
            if need == Need::Report && execution.is_large() {
                self.lanes.serial_until = execution.note_large_failure(now);
            }
            if need == Need::Claim {
                execution.claim_may_have_landed = true;
            }
        }

        if execution.has_nothing_to_report() {
            execution.stage = Stage::Gone;
            return;
        }

        execution.tries = execution.tries.saturating_add(1);
        let pause_ends_at = now.plus(execution.pause());
        let until = match failure {
            // Keep the backoff short: each retry may reach a healthy server, and the client has a
            // short deadline.
            CallFailure::NotApplied if execution.stream.is_some() => {
                pause_ends_at.min(now.plus(NOT_APPLIED_PAUSE_MAX))
            }
            CallFailure::NeverSent | CallFailure::NotApplied | CallFailure::Void => pause_ends_at,
            // The first copy may still be on its way, so wait until it is void.
            CallFailure::Unknown => pause_ends_at.max(execution.void_at),
        };
        execution.operation = OperationState::Paused { until, group };
    }
}

impl Execution {
    /// The exponential backoff before the next call to the server, from the number of calls that
    /// got no reply.
    fn pause(&self) -> Duration {
        let doublings = self.tries.min(DOUBLINGS_MAX);
        // `Abandoning` withdraws a claim whose request was never sent. Until then, the key is
        // blocked.
        let pause_max = if matches!(self.stage, Stage::Abandoning) {
            self.claim.terms.lease.checked_div(6).unwrap_or_default().min(ABANDONED_PAUSE_MAX)
        } else {
            PAUSE_MAX
        };
        PAUSE_MIN.saturating_mul(1 << doublings).min(pause_max)
    }
}

impl CallError {
    fn new(failure: CallFailure, message: impl Into<String>) -> Self {
        Self { failure, message: message.into() }
    }
}

/// The server's reply in `result`, or why there is none.
pub(in crate::engine) fn read_call_result(result: CallResult) -> Result<RawReply, CallError> {
    // Some of Envoy's own errors, such as a refused connection, prove that nothing was sent.
    let failure_by_origin = match origin(Route::Direct, &result.facts()) {
        Origin::NeverSent => CallFailure::NeverSent,
        Origin::Upstream(_) | Origin::Filter(_) | Origin::Unknown => CallFailure::Unknown,
    };
    let CallResult::Ended { status, headers, body } = result else {
        return Err(CallError::new(
            CallFailure::NeverSent,
            "Envoy rejected the call. Check that `state.cluster` exists, and its circuit breakers",
        ));
    };

    let is_not_applied = headers.iter().any(|(name, _)| name == NOT_APPLIED_HEADER);
    let failure = if is_not_applied { CallFailure::NotApplied } else { failure_by_origin };

    match status {
        Some(200) => decode_reply(&body),
        Some(401) => {
            Err(CallError::new(failure, "the server rejected the token. Check `state.token_env`"))
        }
        // Whoever has answered does not know the path, and so has applied nothing.
        Some(404) => Err(CallError::new(
            CallFailure::NeverSent,
            "status 404. Upgrade the server first, and check `state.cluster`",
        )),
        Some(504) => Err(CallError::new(
            failure_by_origin,
            "status 504, no answer within `state.timeout_ms`. Long or slow links need more",
        )),
        Some(status) => {
            let message = format!("status {status}{}", reason(&body).unwrap_or_default());
            Err(CallError::new(failure, message))
        }
        None => Err(CallError::new(failure_by_origin, "no answer")),
    }
}

/// The server's reply in the `body` of a response with status 200.
fn decode_reply(body: &[u8]) -> Result<RawReply, CallError> {
    match read_reply(body) {
        // Only our server sends `now_us`. One that does not ask for deliveries also misreads other
        // operations, so no request goes upstream even if it has granted a claim.
        Ok(reply) if reply.now_us > 0 && !reply.asks_for_deliveries => Err(CallError::new(
            CallFailure::NotApplied,
            "the server is too old for this filter. Upgrade all servers first",
        )),
        Ok(reply) => Ok(reply),
        Err(cause) => {
            Err(CallError::new(CallFailure::Unknown, format!("invalid response: {cause}")))
        }
    }
}

/// Extracts the cause from the body of an error of the server or Envoy. The status is 503 for a
/// full disk, a dead store and a dead server alike.
///
/// For example, `{"detail":"disk full","status":503}` gives `: disk full`.
fn reason(body: &[u8]) -> Option<String> {
    const BYTES_MAX: usize = 1024;
    let body = String::from_utf8_lossy(body.get(..BYTES_MAX).unwrap_or(body));

    // The server sends problem details as JSON, which may be truncated here. Envoy sends plain
    // text.
    let text = match body.split(r#""detail":""#).nth(1) {
        Some(from_detail) => {
            let detail = from_detail.split(r#"",""#).next().unwrap_or(from_detail);
            detail.trim_end_matches(['"', '}'])
        }
        None => &*body,
    };
    if text.is_empty() {
        return None;
    }

    Some(format!(": {}", text.replace(char::is_control, " ")))
}
