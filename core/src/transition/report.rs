//! Renew, Complete and Fail: what an execution reports.

use super::{Env, Safeguard, Step, verdict};
use crate::fingerprint::Fingerprint;
use crate::http::classify::status::may_hide_success;
use crate::operation::{Fail, FailKind, Reply, Ticket, Timing, Verdict};
use crate::record::counter::Counter;
use crate::record::listening::{Listening, OpenCall};
use crate::record::{CompletedBy, ExecutionId, Fence, History, Record, Sealed, State};
use crate::time::StoreTime;

/// The execution is still running, and extends its lease.
pub(super) fn renew(record: Option<Record>, ticket: &Ticket, env: &Env) -> Step {
    let Some(mut record) = record else {
        let lease_left_us = ticket.terms.lease_us;
        let lease_until = env.now.plus(lease_left_us);
        let state = State::InProgress { claimed_at: env.now, lease_until };
        let record = restored(ticket, state, env);
        return Step::changed(Some(record), Reply::Renewed { lease_left_us })
            .counting(Counter::Restored);
    };
    let fingerprint = &ticket.candidate.fingerprint;
    if !owns(&record, ticket.execution, Some(ticket.fence)) {
        return fenced(record, Some(fingerprint), env);
    }
    let lease_left_us = record.terms.lease_us;
    let renewed_until = env.now.plus(lease_left_us);
    match &mut record.state {
        State::InProgress { lease_until, .. } => *lease_until = renewed_until,
        State::Held { lost_lease: true, .. } if env.holds(Safeguard::OwnerReturns) => {
            record
                .enter(State::InProgress { claimed_at: env.now, lease_until: renewed_until }, env);
        }
        State::Held { .. } | State::Completed { .. } | State::Retryable { .. } => {
            return fenced(record, Some(fingerprint), env);
        }
    }
    Step::changed(Some(record), Reply::Renewed { lease_left_us })
}

/// The execution has a final outcome.
pub(super) fn complete(
    record: Option<Record>,
    ticket: &Ticket,
    outcome: &Sealed,
    env: &Env,
) -> Step {
    let by = CompletedBy::Execution(ticket.execution);
    let completed = || State::Completed { outcome: outcome.clone(), by };
    let Some(mut record) = record else {
        let mut record = restored(ticket, completed(), env);
        // As in every completed record: the client's key would decrypt the outcome.
        record.subject.key = String::new();
        return Step::changed(Some(record), Reply::Reported).counting(Counter::Restored);
    };

    let fingerprint = &ticket.candidate.fingerprint;
    let is_followed_redirect =
        record.hops().iter().any(|hop| hop.outcome.is_same_response(outcome));
    let has_key_passed_on = *fingerprint != record.candidate.fingerprint || is_followed_redirect;
    if has_key_passed_on {
        return fenced(record, Some(fingerprint), env);
    }

    if let State::Completed { outcome: stored, by: stored_by } = &record.state
        && *stored_by == by
    {
        // This execution has completed the key before.
        if ticket.is_late && adds_body(outcome, stored) {
            record.enter(completed(), env);
            return Step::changed(Some(record), Reply::Reported);
        }
        return Step::unchanged(Some(record), Reply::Reported);
    }

    if is_rejection_of_closed_attempt(&record, ticket, outcome) {
        return fenced(record, Some(fingerprint), env);
    }

    // An outcome from an execution that has lost the key means that the request may have run twice.
    let is_owner = owns(&record, ticket.execution, Some(ticket.fence));
    let is_newly_suspected = !is_owner && record.history.suspect(ticket.execution, ticket.fence);
    let mut step = if accepts_outcome(&record.state, is_owner, ticket, env) {
        record.enter(completed(), env);
        Step::changed(Some(record), Reply::Reported)
    } else {
        fenced(record, Some(fingerprint), env)
    };
    if is_newly_suspected {
        step.changed = true;
        step.counts.add(Counter::SuspectedDuplicates, 1);
    }
    step
}

/// The service has closed attempt 1, and rejects it with 409 when it arrives after all. That is not the
/// result of the key: attempt 2 may run, or may have paid already.
const fn is_rejection_of_closed_attempt(
    record: &Record,
    ticket: &Ticket,
    outcome: &Sealed,
) -> bool {
    // An attempt that begins after a close has a higher `sent` than all closed ones.
    let is_closed = record.closed > 0 && ticket.sent <= record.closed;
    is_closed && outcome.status >= 400
}

/// Whether a key in `state` takes the outcome of the execution with `ticket` as its result.
fn accepts_outcome(state: &State, is_owner: bool, ticket: &Ticket, env: &Env) -> bool {
    match state {
        State::Completed { .. } => false,
        State::InProgress { .. } => {
            is_owner || (ticket.is_late && env.holds(Safeguard::LateSuccessOvertakes))
        }
        State::Retryable { .. } | State::Held { .. } => {
            is_owner || env.holds(Safeguard::LateSuccessKept)
        }
    }
}

/// The execution of a streamed response reports its status first, and later the whole response.
/// Both outcomes are encrypted, so their lengths tell them apart. A repeated report changes nothing.
fn adds_body(outcome: &Sealed, stored: &Sealed) -> bool {
    outcome.status == stored.status
        && outcome.redirect == stored.redirect
        && outcome.text.len() > stored.text.len()
}

/// The execution has ended without a final outcome.
pub(super) fn fail(record: Option<Record>, fail: &Fail, env: &Env) -> Step {
    let Some(record) = record else { return Step::unchanged(None, Reply::Gone) };
    // An execution without a fence never got the reply to its claim, so it cannot have sent anything.
    let is_plausible = fail.fence.is_some() || fail.kind == FailKind::NeverSent;
    if !is_plausible || !owns(&record, fail.execution, fail.fence) {
        return fenced(record, fail.fingerprint.as_ref(), env);
    }
    match &record.state {
        State::InProgress { .. } => end_attempt(record, fail, env),
        State::Held { lost_lease: true, .. } if env.holds(Safeguard::OwnerReturns) => {
            match fail.kind {
                FailKind::NeverSent | FailKind::Retryable | FailKind::SendAgain => {
                    end_attempt(record, fail, env)
                }
                FailKind::Ambiguous => still_held(record, fail, env),
            }
        }
        // The attempt has ended already, by an earlier copy of this report or by an operator.
        State::Held { .. } | State::Retryable { .. } => {
            Step::unchanged(Some(record), Reply::Reported)
        }
        State::Completed { .. } => fenced(record, fail.fingerprint.as_ref(), env),
    }
}

/// The owner of a lost lease is back, but does not know the outcome either.
fn still_held(mut record: Record, fail: &Fail, env: &Env) -> Step {
    let Some(call) = open_call(&record, fail, env) else {
        return Step::unchanged(Some(record), Reply::Reported);
    };
    record.listening.begin(call);
    record.timed_out_at = Some(env.now);
    record.enter(State::Held { last_status: None, lost_lease: false }, env);
    Step::changed(Some(record), Reply::Reported)
}

/// The call on which the gateway still listens, if `fail` reports a timeout.
fn open_call(record: &Record, fail: &Fail, env: &Env) -> Option<OpenCall> {
    let Timing::TimedOut { listens_us } = fail.timing else { return None };
    Some(OpenCall { fence: record.fence, until: env.now.plus(listens_us) })
}

/// Whether the gateway has stopped waiting for the service, or a proxy behind the gateway has.
pub(super) const fn is_timeout(fail: &Fail) -> bool {
    // Cloudflare's 524 means the same as 504.
    matches!(fail.timing, Timing::TimedOut { .. } | Timing::HungUp)
        || matches!(fail.status, Some(504 | 524))
}

/// Ends the key's latest attempt as `fail` says. The key then waits for a retry, or is held.
pub(super) fn end_attempt(mut record: Record, fail: &Fail, env: &Env) -> Step {
    if let Some(call) = open_call(&record, fail, env) {
        record.listening.begin(call);
    }
    if is_timeout(fail) {
        record.timed_out_at = Some(env.now);
    }
    let last_status = fail.status;
    let unknown = match fail.kind {
        // Neither has had an effect, so it costs the client no attempt.
        FailKind::NeverSent | FailKind::Retryable => {
            record.sent = record.sent.saturating_sub(1);
            // A rule may risk a retry after a 503, but that is no proof.
            if last_status.is_some_and(may_hide_success) {
                record.note_effect();
            }
            false
        }
        // The upstream wants the retry, but has not said that another request may take the key.
        FailKind::SendAgain => {
            record.sent = record.sent.saturating_sub(1);
            record.note_effect();
            false
        }
        FailKind::Ambiguous if record.holds_on_ambiguous() => {
            record.enter(State::Held { last_status, lost_lease: false }, env);
            return Step::changed(Some(record), Reply::Reported).counting(Counter::Holds);
        }
        FailKind::Ambiguous => true,
    };
    let not_before = env.now.plus(fail.retry_after_us);
    record.enter(State::Retryable { last_status, not_before, unknown, released: false }, env);
    Step::changed(Some(record), Reply::Reported)
}

/// Whether `execution` made the key's latest claim. If the execution knows its fence, that must match too.
pub(super) fn owns(record: &Record, execution: ExecutionId, fence: Option<Fence>) -> bool {
    record.execution == execution && fence.is_none_or(|fence| fence == record.fence)
}

/// The reply to an execution that no longer owns the key. It compares fingerprints like a claim, so
/// that a response only goes to its own request.
pub(super) fn fenced(record: Record, fingerprint: Option<&Fingerprint>, env: &Env) -> Step {
    let verdict = match fingerprint {
        Some(fingerprint) if *fingerprint == record.candidate.fingerprint => verdict(&record, env),
        Some(fingerprint) => record.redirect_of(fingerprint).unwrap_or(Verdict::Mismatch),
        None => Verdict::Mismatch,
    };
    Step::unchanged(Some(record), Reply::Fenced(verdict))
}

/// Restores a record that the store has lost, from its execution's ticket. The revision comes from the clock, so an
/// operator's view from before the loss does not match.
fn restored(ticket: &Ticket, state: State, env: &Env) -> Record {
    Record {
        subject: ticket.subject.clone(),
        candidate: ticket.candidate.clone(),
        terms: ticket.terms,
        execution: ticket.execution,
        gateway: ticket.gateway.clone(),
        fence: ticket.fence,
        attempt: ticket.attempt,
        sent: ticket.sent,
        revision: env.now.0,
        created_at: env.now,
        changed_at: env.now,
        history: History::default(),
        state,
        trail: None,
        listening: Listening::default(),
        timed_out_at: None,
        kept_until: StoreTime(0),
        closed: 0,
        is_said_done: false,
    }
}
