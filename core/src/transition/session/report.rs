//! What the end of a request does to its login session, whose requests take turns under `one_at_a_time`.
//!
//! Only the running request's report changes the state. A late answer to an earlier request, whose end nobody had
//! seen, changes only what the session remembers of that request.

use super::{earlier, is_running};
use crate::operation::{Event, Fail, FailKind, FilterEvent, Reply, Ticket, Timing};
use crate::record::attempts::{Fate, SERVICE_WORKS_US};
use crate::record::counter::Counter;
use crate::record::session::{Answered, Ended};
use crate::record::{CompletedBy, ExecutionId, Fence, FinalKind, Record, Sealed, State, Subject};
use crate::time::StoreTime;
use crate::transition::duplicates::{Cause, Finding};
use crate::transition::{Env, Step, report as key_report};

/// A success that has followed a request whose end nobody saw. Both may have paid.
#[derive(Clone, Copy, Debug)]
pub struct Repeat<'a> {
    /// The entry for the list of duplicates. It has the time at which the successful request began.
    pub finding: Finding,
    /// The successful request.
    pub subject: &'a Subject,
    /// The id of the request whose end nobody saw.
    pub earlier_request_id: &'a str,
    /// When that request began.
    pub earlier_at: StoreTime,
}

pub(super) fn complete(
    record: Option<Record>,
    ticket: &Ticket,
    outcome: &Sealed,
    env: &Env,
) -> Step {
    // The store has lost the session, but the cooldown must still begin.
    let record = record.or_else(|| {
        ticket.subject.has_cooldown().then(|| key_report::renew(None, ticket, env).record)?
    });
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
    note_response(
        record,
        Ended::seen(ticket.execution, fence, &ticket.subject, env.now),
        outcome.kind,
        &ticket.subject,
    )
}

pub(super) fn fail(record: Option<Record>, fail: &Fail, env: &Env) -> Step {
    let Some(mut record) = record else { return Step::unchanged(None, Reply::Gone) };
    let Some(fence) = awaited_fence(&record, fail.execution) else {
        return Step::unchanged(Some(record), Reply::Gone);
    };
    let kind = match Fate::of_failure(fail.kind, fail.status) {
        Fate::MayRun => return note_unseen_end(record, fail, env),
        Fate::NoEffect | Fate::Declined => FinalKind::Refused,
        Fate::Partial | Fate::Unknown | Fate::Succeeded => {
            fail.subject.session_request().unstored.unwrap_or(FinalKind::Unclear)
        }
    };
    if is_running(&record, fail.execution) {
        record.sent = 0;
        let (last_status, unknown) = (fail.status, fail.kind == FailKind::Ambiguous);
        record.enter_as_is(
            State::Retryable { last_status, not_before: env.now, unknown, released: false },
            env,
        );
    }
    note_response(
        record,
        Ended::seen(fail.execution, fence, &fail.subject, env.now),
        kind,
        &fail.subject,
    )
}

/// The fencing token of `execution`, if the session does not know its end yet.
fn awaited_fence(record: &Record, execution: ExecutionId) -> Option<Fence> {
    if is_running(record, execution) {
        return Some(record.fence);
    }
    let mut unseen = record.ended().iter().filter(|earlier| earlier.unseen.is_some());
    unseen.find(|earlier| earlier.execution == execution).map(|earlier| earlier.fence)
}

fn note_unseen_end(mut record: Record, fail: &Fail, env: &Env) -> Step {
    // The lock expires five minutes after its lease, but not while the gateway waits for a late answer.
    let lease_us = match fail.timing {
        _ if !is_running(&record, fail.execution) => {
            return Step::unchanged(Some(record), Reply::Gone);
        }
        Timing::TimedOut { listens_us } => listens_us.saturating_sub(SERVICE_WORKS_US),
        Timing::InTime | Timing::HungUp => 0,
        Timing::Late => return Step::unchanged(Some(record), Reply::Reported),
    };
    if let State::InProgress { lease_until, .. } = &mut record.state {
        *lease_until = env.now.plus(lease_us);
    }
    if record.ended().iter().all(|earlier| earlier.fence != record.fence) {
        let unseen = Ended::unseen(&record, env.now);
        record.trail.get_or_insert_default().ended.push(unseen);
    }
    Step::changed(Some(record), Reply::Reported)
}

/// Starts the cooldown of a response that may have paid, and finds the requests that a success may repeat.
fn note_response(
    mut record: Record,
    mut response: Ended,
    kind: FinalKind,
    subject: &Subject,
) -> Step {
    let is_latest = record.fence == response.fence;
    let ended = &mut record.trail.get_or_insert_default().ended;
    let before = ended.extract_if(.., |earlier| earlier.fence == response.fence).last();
    // If the lock has ended and the next request has begun, this answer comes too late to clear anything.
    response.unseen = before
        .filter(|before| !is_latest && !before.locks_at(response.at))
        .and_then(|before| before.unseen);

    let mut repeated = 0;
    for earlier in ended.iter_mut().filter(|_| kind.may_be_receipt()) {
        if earlier.fence < response.fence
            && earlier.concerns(subject.session_request())
            && let Some(unseen) = &mut earlier.unseen
            && unseen.repeated_by.is_none()
        {
            unseen.repeated_by = Some(response.fence);
            repeated += 1;
        }
    }
    let matters_later =
        subject.has_cooldown() || !response.set_cookies.is_empty() || response.unseen.is_some();
    if Fate::of_result(kind).may_have_acted() && matters_later {
        ended.push(response);
    }
    let mut step = Step::changed(Some(record), Reply::Reported);
    step.counts.add(Counter::SuspectedDuplicates, repeated);
    step
}

/// The unseen ends in `record` that the success in `event` has followed. A repeated report gives the same ones, so a
/// server's crash loses no entry.
#[must_use]
pub fn repeats<'a>(event: &'a Event, record: &'a Record) -> Vec<Repeat<'a>> {
    let (fence, subject) = match event {
        Event::Filter { event: FilterEvent::Complete { ticket, .. }, .. } => {
            (ticket.fence, &ticket.subject)
        }
        Event::Filter {
            event: FilterEvent::Fail(Fail { fence: Some(fence), subject, .. }),
            ..
        } => (*fence, subject),
        Event::Filter { .. } | Event::Operator { .. } => return Vec::new(),
    };
    let repeat = |earlier: &'a Ended| {
        let unseen = earlier.unseen.as_ref().filter(|unseen| unseen.repeated_by == Some(fence))?;
        Some(Repeat {
            finding: Finding {
                cause: Cause::UnknownOutcome,
                fence: earlier.fence,
                at: StoreTime(fence.0),
            },
            subject,
            earlier_request_id: &unseen.request_id,
            earlier_at: StoreTime(earlier.fence.0),
        })
    };
    record.ended().iter().filter_map(repeat).collect()
}
