//! Renew, Complete and Fail: what an execution reports.

use super::{Env, Safeguard, Step, verdict};
use crate::fingerprint::Fingerprint;
use crate::http::classify::status::may_hide_success;
use crate::operation::{Fail, FailKind, Reply, Ticket, Timing, Verdict};
use crate::record::counter::{Counter, Counts};
use crate::record::listening::{Listening, OpenCall};
use crate::record::{CompletedBy, ExecutionId, Fence, History, Record, Sealed, State};
use crate::time::StoreTime;

pub(super) fn renew(record: Option<Record>, ticket: &Ticket, env: &Env) -> Step {
    let Some(mut record) = record else {
        let lease_left_us = ticket.terms.lease_us;
        let lease_until = env.now.plus(lease_left_us);
        let state = State::InProgress { claimed_at: env.now, lease_until };
        let record = restored(ticket, state, env);
        return Step::changed(Some(record), Reply::Renewed { lease_left_us })
            .counting(Counter::Restored);
    };
    if !owns(&record, ticket.execution, Some(ticket.fence)) {
        return fenced(record, Some(&ticket.candidate.fingerprint), Counts::default(), env);
    }
    let lease_us = record.terms.lease_us;
    let renewed = Reply::Renewed { lease_left_us: lease_us };
    match &mut record.state {
        State::InProgress { lease_until, .. } => {
            *lease_until = env.now.plus(lease_us);
            Step::changed(Some(record), renewed)
        }
        State::Held { lost_lease: true, .. } if env.holds(Safeguard::OwnerReturns) => {
            let lease_until = env.now.plus(lease_us);
            record.enter(State::InProgress { claimed_at: env.now, lease_until }, env);
            Step::changed(Some(record), renewed)
        }
        State::Held { .. } | State::Completed { .. } | State::Retryable { .. } => {
            fenced(record, Some(&ticket.candidate.fingerprint), Counts::default(), env)
        }
    }
}

pub(super) fn complete(
    record: Option<Record>,
    ticket: &Ticket,
    outcome: &Sealed,
    env: &Env,
) -> Step {
    let by = CompletedBy::Execution(ticket.execution);
    let Some(mut record) = record else {
        let mut record = restored(ticket, State::Completed { outcome: outcome.clone(), by }, env);
        record.subject.key = String::new();
        return Step::changed(Some(record), Reply::Settled).counting(Counter::Restored);
    };
    let fingerprint = &ticket.candidate.fingerprint;
    let is_followed = record.hops().iter().any(|hop| hop.outcome == *outcome);
    if *fingerprint != record.candidate.fingerprint || is_followed {
        // The key belongs to another request now.
        return fenced(record, Some(fingerprint), Counts::default(), env);
    }
    let own = owns(&record, ticket.execution, Some(ticket.fence));
    let keep = match &record.state {
        State::InProgress { .. } => {
            own || (ticket.is_late && env.holds(Safeguard::LateSuccessOvertakes))
        }
        State::Completed { by: before, outcome: stored } if *before == by => {
            if !(ticket.is_late && adds_body(outcome, stored)) {
                return Step::unchanged(Some(record), Reply::Settled);
            }
            record.enter(State::Completed { outcome: outcome.clone(), by }, env);
            return Step::changed(Some(record), Reply::Settled);
        }
        State::Completed { .. } => false,
        State::Retryable { .. } | State::Held { .. } => {
            own || env.holds(Safeguard::LateSuccessKept)
        }
    };
    let mut counts = Counts::default();
    let suspected = !own && record.history.suspect(ticket.execution, ticket.fence);
    if suspected {
        counts.add(Counter::SuspectedDuplicates, 1);
    }
    if keep {
        record.enter(State::Completed { outcome: outcome.clone(), by }, env);
        return Step { record: Some(record), changed: true, reply: Reply::Settled, counts };
    }
    let mut step = fenced(record, Some(fingerprint), counts, env);
    step.changed |= suspected;
    step
}

/// The execution of a streamed response reports its status first, and all of it once it has ended.
/// Both are encrypted, so their lengths tell them apart. A repeated report changes nothing.
fn adds_body(outcome: &Sealed, stored: &Sealed) -> bool {
    (outcome.status, &outcome.redirect) == (stored.status, &stored.redirect)
        && outcome.text.len() > stored.text.len()
}

pub(super) fn fail(record: Option<Record>, fail: &Fail, env: &Env) -> Step {
    let Some(record) = record else { return Step::unchanged(None, Reply::Gone) };
    let own = owns(&record, fail.execution, fail.fence)
        && (fail.fence.is_some() || fail.kind == FailKind::NeverSent);
    if !own {
        return fenced(record, fail.fingerprint.as_ref(), Counts::default(), env);
    }
    match &record.state {
        State::InProgress { .. } => end(record, fail, env),
        State::Held { lost_lease: true, .. } if env.holds(Safeguard::OwnerReturns) => {
            match fail.kind {
                FailKind::NeverSent | FailKind::Retryable | FailKind::SendAgain => {
                    end(record, fail, env)
                }
                FailKind::Ambiguous => still_held(record, fail, env),
            }
        }
        State::Held { .. } | State::Retryable { .. } => {
            Step::unchanged(Some(record), Reply::Settled)
        }
        State::Completed { .. } => {
            fenced(record, fail.fingerprint.as_ref(), Counts::default(), env)
        }
    }
}

/// The owner of a lost lease is back, but does not know the outcome either.
fn still_held(mut record: Record, fail: &Fail, env: &Env) -> Step {
    let Some(call) = open_call(&record, fail, env) else {
        return Step::unchanged(Some(record), Reply::Settled);
    };
    record.listening.begin(call);
    record.timed_out_at = Some(env.now);
    record.enter(State::Held { last_status: None, lost_lease: false }, env);
    Step::changed(Some(record), Reply::Settled)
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

/// The present execution is over, as `fail` says.
pub(super) fn end(mut record: Record, fail: &Fail, env: &Env) -> Step {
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
            return Step::changed(Some(record), Reply::Settled).counting(Counter::Holds);
        }
        FailKind::Ambiguous => true,
    };
    let not_before = env.now.plus(fail.retry_after_us);
    record.enter(State::Retryable { last_status, not_before, unknown, released: false }, env);
    Step::changed(Some(record), Reply::Settled)
}

/// Own means the execution id and the fence, where the fence is known.
pub(super) fn owns(record: &Record, execution: ExecutionId, fence: Option<Fence>) -> bool {
    record.execution == execution && fence.is_none_or(|fence| fence == record.fence)
}

/// The reply to an execution that no longer owns the key. It compares fingerprints like a claim, so
/// that a response only goes to its own request.
pub(super) fn fenced(
    record: Record,
    fingerprint: Option<&Fingerprint>,
    counts: Counts,
    env: &Env,
) -> Step {
    let equal = fingerprint.is_some_and(|it| *it == record.candidate.fingerprint);
    let verdict = if equal {
        verdict(&record, env)
    } else {
        fingerprint.and_then(|it| record.redirect_of(it)).unwrap_or(Verdict::Mismatch)
    };
    Step { record: Some(record), changed: false, reply: Reply::Fenced(verdict), counts }
}

/// Restores a record from its execution's ticket. The revision comes from the clock, so an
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
    }
}
