//! What a decision about a stuck key does to its record. An operator can let a retry run (release),
//! record the result (resolve), delete the key, or delay its expiry (keep). The upstream service
//! can say whether the request took effect.
//!
//! Each decision carries the version of the record that its author has `seen`. Operators have
//! Release, Resolve, Forget and Keep. A server that [asks the service](crate::questions) is an
//! operator too, and also has Close, `NoteDone` and `StopAsking`.
//!
//! The service's answer applies if no attempt has begun since the server asked, and the key still
//! needs a decision:
//!
//! * **Done** is a Resolve. If it names a success, `NoteDone` first writes that into the record,
//!   whatever has happened to the key. That blocks a released key again, or counts a suspected
//!   duplicate.
//! * **Not done** is a Close: the service promises that no attempt so far takes effect, so a retry
//!   may run. If the closed attempt then reports an error as its outcome, that is rejected. Its
//!   success still counts.
//!
//! `StopAsking` leaves the key to a person, also for later attempts. Like Keep, it changes neither
//! state nor revision. What operators call *delete* is Forget.
//!
//! `env.is_enabled` is always true in a server. Only tests turn a safeguard off, to show that it is
//! needed.

use std::time::Duration;

use super::{Env, Safeguard, Step, lease_left, session, stored_error};
use crate::operation::{OperatorEvent, OperatorReply, Reply, Seen};
use crate::questions::pause_after_close;
use crate::record::attempts::{ClearedBy, Fate};
use crate::record::counter::Counter;
use crate::record::{
    CompletedBy, ExecutionId, Fence, FinalKind, OnAmbiguous, REST, Record, Sealed, State,
};
use crate::time::StoreTime;

/// Applies an operator's decision or the service's answer to the record of one key.
pub(super) fn apply(record: Option<Record>, seen: Seen, event: &OperatorEvent, env: &Env) -> Step {
    let Some(record) = record else {
        return Step::unchanged(None, Reply::Operator(OperatorReply::NotFound));
    };

    match event {
        OperatorEvent::Release { force, accepts_other_keys } => {
            release(record, seen, *force, *accepts_other_keys, env)
        }
        OperatorEvent::Resolve { outcome, force } => resolve(record, seen, outcome, *force, env),
        OperatorEvent::Forget => forget(record, seen, env),
        OperatorEvent::ForgetError { location } => {
            if stored_error::obstacle(&record, *location).is_some() {
                return unchanged(record, OperatorReply::WrongState);
            }
            forget(record, seen, env)
        }
        OperatorEvent::Keep { duration } => keep(record, seen, *duration, env),
        OperatorEvent::Close => close(record, seen, env),
        // Only an order can be reopened, and `order::apply` handles that before it gets here.
        OperatorEvent::Reopen { .. } => unchanged(record, OperatorReply::NotFound),
        OperatorEvent::StopAsking => stop_asking(record, seen, env),
        OperatorEvent::NoteDone { execution, status, kind, is_order_paid_twice } => {
            let done = DoneAnswer {
                execution: *execution,
                fence: seen.fence,
                status: *status,
                kind: *kind,
                is_order_paid_twice: *is_order_paid_twice,
            };
            note_done(record, &done, env)
        }
    }
}

/// Lets the next retry run, and resets the count for `attempts_max`.
fn release(
    mut record: Record,
    seen: Seen,
    force: bool,
    accepts_other_keys: bool,
    env: &Env,
) -> Step {
    let is_as_seen = is_as_seen(&record, seen, env);
    let (last_status, unknown) = match &record.state {
        State::Completed { .. } => return unchanged(record, OperatorReply::AlreadyCompleted),
        State::Retryable { released: true, .. } => {
            return unchanged(record, OperatorReply::AlreadyReleased);
        }
        _ if !is_as_seen => return unchanged(record, OperatorReply::Changed),
        State::InProgress { .. } if !force && is_live(&record, env) => {
            return unchanged(record, OperatorReply::Live);
        }
        State::InProgress { .. } => (None, true),
        State::Retryable { last_status, unknown, .. } => (*last_status, *unknown),
        State::Held { last_status, .. } => (*last_status, true),
    };

    // If the retry would run even without this release, the operator got no warning. Then an
    // attempt that may still run must not be marked as having had no effect.
    let was_blocked = !record.lets_retry_run(env.now);
    record.note_unreported_attempt(env);
    record.attempts.clear(ClearedBy::Operator, |attempt| {
        let may_still_run = attempt.may_run_until().is_some_and(|until| until > env.now);
        was_blocked || !may_still_run
    });
    record.attempts.was_held |= was_blocked;
    if accepts_other_keys {
        record.attempts.other_keys_accepted_at = env.now;
    }

    // `attempts_max` limits the `sent` attempts, less those that the service has `closed`.
    record.sent = 0;
    record.closed = 0;
    // The time 0 has always passed, so the retry may run at once.
    let not_before = StoreTime(0);
    record.enter(State::Retryable { last_status, not_before, unknown, released: true }, env);
    Step::changed(Some(record), Reply::Operator(OperatorReply::Released))
}

/// Applies the service's "not done": the next retry may run, as if the attempts so far had never
/// reached the service. Backoff slows down a payment that always fails.
fn close(mut record: Record, seen: Seen, env: &Env) -> Step {
    let is_as_seen = is_as_seen(&record, seen, env);
    match &record.state {
        State::Completed { .. } => return unchanged(record, OperatorReply::AlreadyCompleted),
        _ if !is_as_seen => return unchanged(record, OperatorReply::Changed),
        State::InProgress { .. } if lease_left(&record, env) > Duration::ZERO => {
            return unchanged(record, OperatorReply::Live);
        }
        State::Retryable { .. } => return unchanged(record, OperatorReply::WrongState),
        State::InProgress { .. } | State::Held { .. } => {}
    }

    record.note_unreported_attempt(env);
    record.attempts.clear(ClearedBy::Service, |attempt| attempt.fate != Fate::Succeeded);
    if env.is_enabled(Safeguard::ClosedAttemptsAreFree) {
        // Closed attempts do not count towards `attempts_max`.
        record.closed = record.sent;
    }
    // The service has recorded the key for this request, so a different request must not reuse the
    // key.
    record.bind_to_request();

    let not_before = match pause_after_close(record.closed) {
        Duration::ZERO => StoreTime(0),
        pause => env.now.plus(pause),
    };
    let retryable =
        State::Retryable { last_status: None, not_before, unknown: false, released: false };
    record.enter(retryable, env);
    Step::changed(Some(record), Reply::Operator(OperatorReply::Released))
}

/// The service's answer that the attempt of `execution` has taken effect.
struct DoneAnswer {
    execution: ExecutionId,
    fence: Fence,
    status: u16,
    kind: FinalKind,
    /// Whether another key with the same label has paid too, or is running.
    is_order_paid_twice: bool,
}

/// Remembers a success that only the service knows of, and undoes what was decided without it.
///
/// An operator releases `order-7` while the server is asking the service about it, and then the
/// service says "done". If no retry has come yet, retries are blocked again. Otherwise the order
/// may have been paid twice, which counts as a suspected duplicate.
fn note_done(mut record: Record, done: &DoneAnswer, env: &Env) -> Step {
    let is_latest_attempt = record.execution == done.execution;
    if !is_latest_attempt && !record.history.has(&done.execution) {
        // The key was deleted, and another request has it now.
        return unchanged(record, OperatorReply::Changed);
    }

    // Only the service's first "done" answer can undo an operator's decision. An operator who
    // decided after that answer already knew of it.
    let is_first_done = !record.is_said_done();
    // A client that got a failure may pay again with a new key.
    let has_failed = !record.unresolved() && !record.may_have_stored_receipt();
    let may_run_twice = has_failed || !is_latest_attempt;
    let is_duplicate = done.is_order_paid_twice || (is_first_done && may_run_twice);
    let is_newly_suspected = is_duplicate && record.history.suspect(done.execution, done.fence);
    if !is_first_done && !is_newly_suspected {
        return unchanged(record, OperatorReply::NotedDone);
    }

    if is_first_done {
        mark_attempt_done(&mut record, done, env);
    }
    record.bind_to_request();

    // The retry would pay again, so block it.
    if is_first_done && let State::Retryable { last_status, .. } = record.state {
        record.sent = record.sent.max(1);
        record.closed = 0;
        record.enter(State::Held { last_status, lost_lease: false }, env);
    } else {
        // Raise the revision, so that an operator's decision based on a stale view of the record is
        // rejected.
        record.revision = record.revision.saturating_add(1);
    }

    let step = Step::changed(Some(record), Reply::Operator(OperatorReply::NotedDone));
    if is_newly_suspected { step.counting(Counter::SuspectedDuplicates) } else { step }
}

fn mark_attempt_done(record: &mut Record, done: &DoneAnswer, env: &Env) {
    let mut attempt = record.attempt_with(done.fence, env);
    let was_said_not_done = attempt.is_closed();
    attempt.contradicts_result |= was_said_not_done;
    if attempt.fate != Fate::Succeeded {
        attempt.fate = Fate::of_result(done.kind);
    }
    attempt.cleared_by = None;
    attempt.said_done = Some(done.status);
    attempt.at = env.now;
    record.attempts.put(attempt);
}

/// Stops asking the service whether the key's request took effect. The record's revision stays, so
/// that a decision that the server has proposed for approval remains valid.
fn stop_asking(mut record: Record, seen: Seen, env: &Env) -> Step {
    if !record.unresolved() {
        return unchanged(record, OperatorReply::AlreadyCompleted);
    }
    if !is_as_seen(&record, seen, env) {
        return unchanged(record, OperatorReply::Changed);
    }
    if record.terms.on_ambiguous != OnAmbiguous::Ask {
        return unchanged(record, OperatorReply::StoppedAsking);
    }

    record.leave_to_person();
    Step::changed(Some(record), Reply::Operator(OperatorReply::StoppedAsking))
}

/// Stores the operator's `outcome` as the result of the key.
fn resolve(mut record: Record, seen: Seen, outcome: &Sealed, force: bool, env: &Env) -> Step {
    let is_as_seen = is_as_seen(&record, seen, env);
    match &record.state {
        State::Completed { .. } => return unchanged(record, OperatorReply::AlreadyCompleted),
        _ if !is_as_seen => return unchanged(record, OperatorReply::Changed),
        State::InProgress { .. } if !force && is_live(&record, env) => {
            return unchanged(record, OperatorReply::Live);
        }
        State::InProgress { .. } | State::Retryable { .. } | State::Held { .. } => {}
    }

    if Fate::of_result(outcome.kind) == Fate::Unknown && record.is_order() {
        // Stop asking the service. It would give the same unclear answer, so only a person can free
        // the order.
        record.leave_to_person();
    }
    // The operator's "failed" speaks for all attempts, so each counts as having had no effect.
    if outcome.kind.is_failure() {
        record.note_unreported_attempt(env);
        record.attempts.clear(ClearedBy::Operator, |_| true);
    }

    let outcome = outcome.clone();
    record.enter(State::Completed { outcome, by: CompletedBy::Operator }, env);
    Step::changed(Some(record), Reply::Operator(OperatorReply::Resolved))
}

/// Deletes a key that is neither running nor held for an operator.
fn forget(record: Record, seen: Seen, env: &Env) -> Step {
    if !is_as_seen(&record, seen, env) {
        return unchanged(record, OperatorReply::Changed);
    }

    // The key's next fencing token comes from a server's clock. The pause makes sure that it is
    // above the deleted record's, even if the servers' clocks differ.
    let is_at_rest =
        env.now.since(record.changed_at) >= REST || !env.is_enabled(Safeguard::DeletedAtRest);
    match &record.state {
        State::Completed { .. } | State::Retryable { .. } if !is_at_rest => {
            unchanged(record, OperatorReply::TooSoon)
        }
        State::Completed { .. } | State::Retryable { .. } => {
            Step::changed(None, Reply::Operator(OperatorReply::Forgotten))
        }
        State::InProgress { .. } | State::Held { .. } => {
            unchanged(record, OperatorReply::WrongState)
        }
    }
}

/// Extends the retention of a key without a result. The record's revision stays, so that changes
/// that operators have proposed or previewed remain valid.
fn keep(mut record: Record, seen: Seen, duration: Duration, env: &Env) -> Step {
    if !record.unresolved() {
        return unchanged(record, OperatorReply::AlreadyCompleted);
    }
    if !is_as_seen(&record, seen, env) {
        return unchanged(record, OperatorReply::Changed);
    }

    let until = env.now.plus(duration);
    if until <= record.kept_until {
        return unchanged(record, OperatorReply::Kept);
    }
    record.kept_until = until;
    Step::changed(Some(record), Reply::Operator(OperatorReply::Kept))
}

/// Whether a gateway still runs the request. A session stays in progress after that, for its lock.
fn is_live(record: &Record, env: &Env) -> bool {
    lease_left(record, env) > Duration::ZERO && session::Entry::of_unseen_end(record, env).is_none()
}

/// Whether the record is still what the operator saw.
fn is_as_seen(record: &Record, seen: Seen, env: &Env) -> bool {
    let is_same_revision =
        record.revision == seen.revision || !env.is_enabled(Safeguard::RevisionCompared);
    record.fence == seen.fence && is_same_revision
}

fn unchanged(record: Record, reply: OperatorReply) -> Step {
    Step::unchanged(Some(record), Reply::Operator(reply))
}
