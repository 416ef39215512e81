//! Servers up to 0.4.0 stored no list of attempts, and dropped it when they changed a record. Such
//! a record's attempts are derived from its state and its [`OlderFields`].
//!
//! An attempt's *fate* is what it has done at the service, and its *fence* is also the time of its
//! claim. An attempt is *cleared* if an operator or the service has declared that it had no effect.
//! A past execution is *suspected* if a retry ran while its outcome was unknown. The older fields
//! lack the numbers of earlier attempts, so these get 0 for "unknown".

use crate::operation::FailKind;
use crate::record::attempts::{Attempt, Attempts, Call, ClearedBy, Fate};
use crate::record::{CompletedBy, Fence, FinalKind, Record, State};
use crate::time::StoreTime;
use crate::wire::record_v1 as wire;

/// The record fields in which those servers tracked a key's attempts, besides its state and its
/// earlier executions.
pub(crate) struct OlderFields {
    /// The calls that have timed out, and whose gateways still wait for a late answer.
    pub(crate) listening: Vec<wire::OpenCall>,
    /// The latest timeout of an attempt that may still run. 0 if there is none.
    pub(crate) timed_out_at_us: u64,
    /// Whether the service has said that the key's request has succeeded.
    pub(crate) is_said_done: bool,
}

impl OlderFields {
    /// Reconstructs the list of attempts for a `record` that was stored without one.
    pub(crate) fn attempts_of(&self, record: &Record) -> Attempts {
        let mut attempts = Attempts::default();
        for past in record.history.iter().filter(|past| past.suspected) {
            let earlier = Attempt::unreported(past.fence, 0, StoreTime(past.fence.0));
            attempts.put(Attempt { fate: Fate::Unknown, ..earlier });
        }
        if let Some(latest) = latest_attempt(record) {
            attempts.put(latest);
        }
        self.add_timeouts(record, &mut attempts);

        if self.is_said_done {
            add_done_answer(record, &mut attempts);
        }

        let is_released = matches!(record.state, State::Retryable { released: true, .. });
        if is_released {
            attempts.clear(ClearedBy::Operator, |_| true);
        } else if is_resolved_as_failed(record) {
            // An operator's "failed" does not clear an attempt of which the service said "done"
            // only afterwards. The older fields show that order in one way: a "done" after a
            // recorded failure flags its attempt as a suspected duplicate.
            let is_done_later =
                self.is_said_done && record.history.iter().any(|past| past.suspected);
            attempts.clear(ClearedBy::Operator, |attempt| {
                attempt.said_done.is_none() || !is_done_later
            });
        }

        attempts.was_held =
            is_released || record.closed > 0 || matches!(record.state, State::Held { .. });
        if is_released {
            // Assume that the operator released the key in spite of what other keys of the same
            // order had done.
            attempts.other_keys_accepted_at = record.changed_at;
        }

        attempts
    }

    /// Marks the attempts that have timed out as possibly still running.
    fn add_timeouts(&self, record: &Record, attempts: &mut Attempts) {
        let at = StoreTime(self.timed_out_at_us);
        for open in &self.listening {
            let call = Call::Open { until: StoreTime(open.until_us) };
            add_timeout(attempts, Fence(open.fence), call, at);
        }

        let has_hung_up = self.listening.is_empty() && self.timed_out_at_us > 0;
        if has_hung_up && let Some(fence) = likely_timed_out(record, attempts) {
            add_timeout(attempts, fence, Call::HungUp, at);
        }
    }
}

/// A timeout without an open call names no attempt. Assume the latest one that may have succeeded,
/// or else the last one in the history.
fn likely_timed_out(record: &Record, attempts: &Attempts) -> Option<Fence> {
    match attempts.iter().rfind(|attempt| attempt.fate.may_be_success()) {
        Some(latest_unknown) => Some(latest_unknown.fence),
        None => record.history.iter().last().map(|past| past.fence),
    }
}

fn add_timeout(attempts: &mut Attempts, fence: Fence, call: Call, at: StoreTime) {
    // An earlier attempt that was not flagged as a suspected duplicate must have been released by
    // an operator.
    let released =
        Attempt { cleared_by: Some(ClearedBy::Operator), ..Attempt::unreported(fence, 0, at) };
    let attempt = attempts.get(fence).copied().unwrap_or(released);
    attempts.put(Attempt { fate: Fate::MayRun, call, at, ..attempt });
}

const fn is_resolved_as_failed(record: &Record) -> bool {
    matches!(
        &record.state,
        State::Completed { outcome, by: CompletedBy::Operator } if outcome.kind.is_failure()
    )
}

/// Marks the attempt of which the service has said "done" as succeeded.
fn add_done_answer(record: &Record, attempts: &mut Attempts) {
    // If an attempt is running now, the service's "done" answer was about the attempt before it.
    let is_running = matches!(record.state, State::InProgress { .. });
    let fence = match record.history.iter().last() {
        Some(earlier) if is_running => earlier.fence,
        Some(_) | None => record.fence,
    };

    let known = attempts.get(fence).copied();
    let attempt = known.unwrap_or(Attempt::unreported(fence, 0, record.changed_at));
    attempts.put(Attempt {
        fate: Fate::Succeeded,
        // The older fields lack the status that the service has reported.
        said_done: Some(200),
        cleared_by: None,
        ..attempt
    });
}

/// Corrects the results of attempts that version 0.5.0 has stored. That version recorded partial
/// work on an order in the flag `is_unfinished`, and took a 302 for a success.
pub(crate) fn correct_older_fates(record: &mut Record, is_unfinished: bool) {
    if is_unfinished {
        record.attempts.set_fate(Fate::Partial, |attempt| attempt.fate == Fate::NoEffect);
    }

    if let State::Completed { outcome, .. } = &record.state
        && outcome.kind == FinalKind::Redirected
    {
        let redirect = Some(outcome.status);
        record.attempts.set_fate(Fate::Unknown, |attempt| {
            attempt.fate == Fate::Succeeded && attempt.said_done.or(attempt.status) == redirect
        });
    }
}

/// Derives the latest attempt from the state of a record that was stored without a list of
/// attempts. `None` if it is running or has completed the key, since it then needs no entry.
pub(crate) fn latest_attempt(record: &Record) -> Option<Attempt> {
    let unreported = Attempt::unreported(record.fence, record.attempt, record.changed_at);
    let ended = |fate, status| Attempt { fate, status, call: Call::Ended, ..unreported };

    Some(match record.state {
        State::InProgress { .. } | State::Completed { .. } => return None,
        State::Held { lost_lease: true, .. } => unreported,
        State::Held { last_status, .. } | State::Retryable { last_status, unknown: true, .. } => {
            ended(Fate::of_failure(FailKind::Ambiguous, last_status), last_status)
        }
        // No response has come, and the service has said "not done" of every attempt that was sent.
        State::Retryable { last_status: None, not_before: StoreTime(0), .. }
            if record.closed > 0 && record.closed == record.sent =>
        {
            Attempt { cleared_by: Some(ClearedBy::Service), ..unreported }
        }
        // Under `reexecute`, a 503 lets a retry run although the service may still be working.
        State::Retryable { last_status: status @ Some(503), .. }
            if !record.terms.on_ambiguous.holds() =>
        {
            ended(Fate::of_failure(FailKind::Unavailable, status), status)
        }
        State::Retryable { last_status, .. } => ended(Fate::NoEffect, last_status),
    })
}
