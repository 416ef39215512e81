//! What the end of a request does to its login session, whose requests take turns under
//! `one_at_a_time`.
//!
//! Only the running request's report changes the state. A late answer to an earlier request, whose
//! end nobody had seen, changes only what the session remembers of that request.
//!
//! An end is *unseen* if no response came. The session then stays *locked* for a while. A
//! *cooldown* is the time after a possible payment in which the next request is refused.
//!
//! The record's `trail` has what the session remembers: in `ended` the requests that may have paid,
//! and in `answered` the last responses. A fencing token (`fence`) identifies a request, and is
//! also the time at which it began. `Reply::Gone` tells the gateway that the session does not wait
//! for its report.

use std::time::Duration;

use super::{earlier, is_running};
use crate::operation::{Fail, FailKind, Reply, Ticket, Timing, Unstored};
use crate::record::attempts::{Fate, SERVICE_WORKS};
use crate::record::counter::Counter;
use crate::record::session::{Answered, Ended, Unknown};
use crate::record::{CompletedBy, ExecutionId, Fence, FinalKind, Record, Sealed, State, Subject};
use crate::time::StoreTime;
use crate::transition::{Env, Step, report as key_report};

/// Stores a request's final response: as the session's state if that request is the running one,
/// and otherwise among the last responses.
pub(super) fn complete(
    mut record: Option<Record>,
    ticket: &Ticket,
    outcome: &Sealed,
    env: &Env,
) -> Step {
    if record.is_none() && ticket.subject.has_cooldown() {
        // The store has lost the session, but the cooldown must still begin. A renewal restores the
        // record from the `ticket`, which is the granted claim.
        record = key_report::renew(None, ticket, env).record;
    }
    let Some(mut record) = record else { return Step::unchanged(None, Reply::Gone) };
    let Some(fence) = awaited_fence(&record, ticket.execution) else {
        // The client still gets the response.
        return Step::unchanged(Some(record), Reply::Gone);
    };

    if is_running(&record, ticket.execution) {
        let by = CompletedBy::Execution(ticket.execution);
        record.enter_as_is(State::Completed { outcome: outcome.clone(), by }, env);
    } else {
        let answered = &mut record.trail.get_or_insert_default().answered;
        answered.push(Answered {
            candidate: ticket.candidate.clone(),
            outcome: outcome.clone(),
            at: env.now,
        });
        earlier::trim_responses(answered, env.now);
    }

    let response = Ended::seen(ticket.execution, fence, &ticket.subject, env.now);
    note_response(record, response, outcome.kind, &ticket.subject)
}

/// Applies the report of a request without a final response. If the service may still work on
/// it, that is an unseen end. Otherwise the request is over, and no longer blocks the session.
pub(super) fn fail(record: Option<Record>, fail: &Fail, env: &Env) -> Step {
    let Some(mut record) = record else { return Step::unchanged(None, Reply::Gone) };
    let Some(fence) = awaited_fence(&record, fail.execution) else {
        return Step::unchanged(Some(record), Reply::Gone);
    };

    let kind = match Fate::of_failure(fail.kind, fail.status) {
        Fate::MayRun => return note_unseen_end(record, fail, env),
        Fate::NoEffect | Fate::Declined => FinalKind::Refused,
        Fate::Partial | Fate::Unknown | Fate::Succeeded => FinalKind::Unclear,
    };
    if is_running(&record, fail.execution) {
        unlock(&mut record, fail.status, fail.kind == FailKind::Ambiguous, env);
    }

    let response = Ended::seen(fail.execution, fence, &fail.subject, env.now);
    note_response(record, response, kind, &fail.subject)
}

/// Applies a final response that could not be stored. It counts like a stored one, but no double
/// click gets it.
pub(super) fn unstored(record: Option<Record>, report: &Unstored, env: &Env) -> Step {
    let Some(mut record) = record else { return Step::unchanged(None, Reply::Gone) };
    let Some(fence) = awaited_fence(&record, report.execution) else {
        return Step::unchanged(Some(record), Reply::Gone);
    };

    if is_running(&record, report.execution) {
        unlock(&mut record, Some(report.status), false, env);
    }

    let response = Ended::seen(report.execution, fence, &report.subject, env.now);
    note_response(record, response, report.kind, &report.subject)
}

/// Ends the running request without a stored response, so that the next one may run.
fn unlock(record: &mut Record, last_status: Option<u16>, unknown: bool, env: &Env) {
    // `sent` counts attempts towards `attempts_max`, which does not apply to a session.
    record.sent = 0;
    let retryable = State::Retryable { last_status, not_before: env.now, unknown, released: false };
    record.enter_as_is(retryable, env);
}

/// The fencing token of `execution`, if the session does not know its end yet.
fn awaited_fence(record: &Record, execution: ExecutionId) -> Option<Fence> {
    if is_running(record, execution) {
        return Some(record.fence);
    }
    let mut unseen = record.ended().iter().filter(|earlier| earlier.is_unseen());
    unseen.find(|earlier| earlier.execution == execution).map(|earlier| earlier.fence)
}

/// Lists the running request as an unseen end. The record stays in progress, which is the lock.
fn note_unseen_end(mut record: Record, fail: &Fail, env: &Env) -> Step {
    if !is_running(&record, fail.execution) {
        return Step::unchanged(Some(record), Reply::Gone);
    }

    // The lock ends five minutes (`SERVICE_WORKS`) after the lease, so the lease usually ends
    // now. If the gateway waits for a late answer for longer, say 7 minutes, the lease gets the
    // other 2.
    let lease = match fail.timing {
        Timing::TimedOut { listens } => listens.saturating_sub(SERVICE_WORKS),
        Timing::InTime | Timing::HungUp => Duration::ZERO,
        Timing::Late => return Step::unchanged(Some(record), Reply::Reported),
    };
    if let State::InProgress { lease_until, .. } = &mut record.state {
        *lease_until = env.now.plus(lease);
    }

    if record.ended().iter().all(|earlier| earlier.fence != record.fence) {
        let unseen = Ended::unseen(&record, env.now);
        record.trail.get_or_insert_default().ended.push(unseen);
        // An operator who has seen the request running has got no warning about its unknown
        // outcome. A new revision rejects a decision from that stale view.
        record.revision = record.revision.saturating_add(1);
    }
    Step::changed(Some(record), Reply::Reported)
}

/// Starts the cooldown of a response that may have paid, and finds the requests that a success may
/// repeat.
fn note_response(
    mut record: Record,
    mut response: Ended,
    kind: FinalKind,
    subject: &Subject,
) -> Step {
    let is_latest = record.fence == response.fence;
    let ended = &mut record.trail.get_or_insert_default().ended;
    let old_entry = ended.extract_if(.., |earlier| earlier.fence == response.fence).last();

    // An answer usually clears its request's unknown outcome. But if the lock has ended and the
    // next request has begun, it comes too late for that.
    response.unknown = match old_entry {
        Some(old_entry) if !is_latest && !old_entry.locks_at(response.at) => old_entry.unknown,
        Some(_) | None => None,
    };

    // A shop usually answers a payment with a redirect to its receipt, so a redirect counts as a
    // success. But if the rule has `outcomes.succeeded`, this redirect has not fitted it, and is
    // unclear.
    let is_unclear_redirect =
        kind == FinalKind::Redirected && subject.session_request().names_success;
    if kind == FinalKind::Unclear || is_unclear_redirect {
        response.unknown.get_or_insert_with(|| Unknown::new(subject, None));
    }

    let is_success = kind.may_be_receipt() && !is_unclear_redirect;
    let duplicates = if is_success { note_success(&mut response, ended, subject) } else { 0 };

    let matters_later =
        subject.has_cooldown() || !response.set_cookies.is_empty() || response.unknown.is_some();
    if Fate::of_result(kind).may_have_acted() && matters_later {
        ended.push(response);
    }

    let mut step = Step::changed(Some(record), Reply::Reported);
    step.counts.add(Counter::SuspectedDuplicates, duplicates);
    step
}

/// Marks the customer's earlier requests with an unknown outcome as repeated by `success`. Returns
/// the number of suspected duplicates.
fn note_success(success: &mut Ended, ended: &mut [Ended], subject: &Subject) -> u64 {
    let mut duplicates = 0;

    if let Some(own) = &mut success.unknown
        && own.locked_until == Unknown::RELEASED
    {
        // An operator has released this request, but it has paid. So it counts as an unseen end
        // again, with a lock that ran out when the request began. If its retry has succeeded too
        // (`repeated_by`), that is a duplicate.
        own.locked_until = Some(StoreTime(success.fence.0));
        duplicates += u64::from(own.repeated_by.is_some());
    }

    for earlier in ended {
        if earlier.fence < success.fence
            && earlier.concerns(subject.session_request())
            && let Some(unknown) = &mut earlier.unknown
            && unknown.repeated_by.is_none()
        {
            unknown.repeated_by = Some(success.fence);
            duplicates += u64::from(unknown.is_alarming());
        }
    }
    duplicates
}
