//! Applies a gateway's report on a request: it still runs (Renew), has a final response (Complete),
//! or has none (Fail).
//!
//! A report is first recorded on its attempt, even if it comes after a timeout or a lost lease.
//! Then a success completes the key, whichever attempt has it. A failure changes the key's state
//! only for the latest attempt: "declined" for attempt 1 says nothing about attempt 2, but "paid"
//! is true in any case.
//!
//! An *execution* is a gateway's work on one request, and its *ticket* is its granted claim.
//! `Fenced` tells an execution that it does not own the key, or that its report did not become the
//! result. A *receipt* is any response that may mean success, even a redirect to a result page.
//!
//! `env.is_enabled` is always true in a server. Only tests turn a safeguard off, to show that it is
//! needed.

use super::answer::Answer;
use super::{Env, Safeguard, Step, forgery, verdict};
use crate::fingerprint::Fingerprint;
use crate::operation::{Fail, FailKind, Reply, Ticket, Timing, Verdict};
use crate::record::attempts::{Attempt, Attempts, Call, Fate};
use crate::record::counter::Counter;
use crate::record::order::Try;
use crate::record::{CompletedBy, ExecutionId, Fence, History, Past, Record, Sealed, State};
use crate::time::StoreTime;

/// The execution is still running, and extends its lease.
pub(super) fn renew(record: Option<Record>, ticket: &Ticket, env: &Env) -> Step {
    let Some(mut record) = record else {
        let lease_left = ticket.terms.lease;
        let lease_until = env.now.plus(lease_left);
        let state = State::InProgress { claimed_at: env.now, lease_until };
        let record = restored(ticket, state, env);
        return Step::changed(Some(record), Reply::Renewed { lease_left })
            .counting(Counter::Restored);
    };

    let fingerprint = &ticket.candidate.fingerprint;
    if !owns(&record, ticket.execution, Some(ticket.fence)) {
        return fenced(record, Some(fingerprint), env);
    }

    let lease_left = record.terms.lease;
    let renewed_until = env.now.plus(lease_left);
    match &mut record.state {
        State::InProgress { lease_until, .. } => *lease_until = renewed_until,
        // The key was held because this gateway seemed lost, but it is back.
        State::Held { lost_lease: true, .. } if env.is_enabled(Safeguard::OwnerReturns) => {
            // Treat the attempt as running again, unless the service has meanwhile said that it is
            // done.
            if record.attempt_with(record.fence, env).said_done.is_none() {
                record.attempts.remove(record.fence);
            }
            let running = State::InProgress { claimed_at: env.now, lease_until: renewed_until };
            record.enter(running, env);
        }
        State::Held { .. } | State::Completed { .. } | State::Retryable { .. } => {
            return fenced(record, Some(fingerprint), env);
        }
    }
    Step::changed(Some(record), Reply::Renewed { lease_left })
}

/// Applies an execution's final `outcome`. It becomes the key's result, or is only noted on its
/// attempt. A record that the store has lost is restored.
pub(super) fn complete(
    record: Option<Record>,
    ticket: &Ticket,
    outcome: &Sealed,
    env: &Env,
) -> Step {
    let Some(mut record) = record else {
        let mut record = restored(ticket, completed(ticket, outcome), env);
        // Erase the client's key, as in every completed record, because that key decrypts the
        // outcome.
        record.subject.key = String::new();
        return Step::changed(Some(record), Reply::Reported).counting(Counter::Restored);
    };

    if Fate::of_result(outcome.kind) == Fate::Succeeded {
        forgery::give_back(&mut record, ticket);
    }

    let fingerprint = &ticket.candidate.fingerprint;
    // The key may belong to a different request by now: one with another fingerprint, or the one
    // that has followed this very redirect.
    let is_followed_redirect =
        record.hops().iter().any(|hop| hop.outcome.is_same_response(outcome));
    let has_key_passed_on = *fingerprint != record.candidate.fingerprint || is_followed_redirect;
    if has_key_passed_on {
        return fenced(record, Some(fingerprint), env);
    }

    if let State::Completed { by, .. } = &record.state
        && *by == CompletedBy::Execution(ticket.execution)
    {
        // This execution has completed the key before.
        return Step::unchanged(Some(record), Reply::Reported);
    }

    let is_owner = owns(&record, ticket.execution, Some(ticket.fence));
    let is_running = matches!(record.state, State::InProgress { .. });
    if is_owner && is_running && record.attempts == Attempts::default() {
        // The usual case: the key's only attempt ends. The state has its result, so `attempts` can
        // stay empty.
        record.enter_as_is(completed(ticket, outcome), env);
        return Step::changed(Some(record), Reply::Reported);
    }

    complete_with_history(record, ticket, outcome, env)
}

/// Applies an `outcome` that comes late, or to a key with other attempts. It is noted on its
/// attempt, and becomes the key's result only if it outranks what the record has.
fn complete_with_history(mut record: Record, ticket: &Ticket, outcome: &Sealed, env: &Env) -> Step {
    let answer = Answer::of_result(outcome);
    let is_owner = owns(&record, ticket.execution, Some(ticket.fence));
    let is_running = matches!(record.state, State::InProgress { .. });

    // If an execution that has lost the key may have succeeded, the request may have run twice. The
    // exception is an error for an attempt that the service has declared "not done", and so has
    // promised to reject.
    let may_be_receipt = outcome.may_be_receipt();
    let is_error_after_not_done =
        !may_be_receipt && record.attempt_with(ticket.fence, env).is_closed();
    let may_be_duplicate = !is_owner && answer.fate.may_be_success() && !is_error_after_not_done;
    let is_newly_suspected =
        may_be_duplicate && record.history.suspect(ticket.execution, ticket.fence);

    let is_success = answer.fate == Fate::Succeeded;
    // Never true in a server: see `takes_success`.
    let is_ignored = is_success && !takes_success(&record, is_owner, env);
    let is_newly_noted = !is_ignored && record.note_answer(ticket.fence, answer, env);

    // A success replaces any result but another success. A possible receipt replaces any result but
    // another one. Any other response counts only from the latest attempt, for a key without a
    // result.
    let becomes_result = if is_success {
        !is_ignored && !record.has_stored_success()
    } else if may_be_receipt {
        // This redirect may lead to a successful payment's receipt page, so store it, and let no
        // further attempt run.
        !record.may_have_stored_receipt()
    } else {
        let is_latest =
            is_owner || (!is_running && !env.is_enabled(Safeguard::FailureOfLatestOnly));
        is_latest && record.unresolved() && !is_error_after_not_done
    };

    let mut step = if becomes_result {
        store_result(record, ticket, outcome, env)
    } else {
        fenced(record, Some(&ticket.candidate.fingerprint), env)
    };
    step.changed |= is_newly_noted || is_newly_suspected;
    step.counts.add(Counter::SuspectedDuplicates, is_newly_suspected.into());
    step
}

/// Makes `outcome` the key's result. If it is a failure and the key is known to have succeeded, it
/// must not be replayed, so the key is held instead.
fn store_result(mut record: Record, ticket: &Ticket, outcome: &Sealed, env: &Env) -> Step {
    if !outcome.may_be_receipt() && record.known_success().is_some() {
        let is_newly_held = hold_for_known_success(&mut record, Some(outcome.status), env);
        let mut step = fenced(record, Some(&ticket.candidate.fingerprint), env);
        step.changed = is_newly_held;
        step.counts.add(Counter::Holds, is_newly_held.into());
        return step;
    }

    record.enter(completed(ticket, outcome), env);
    Step::changed(Some(record), Reply::Reported)
}

fn completed(ticket: &Ticket, outcome: &Sealed) -> State {
    State::Completed { outcome: outcome.clone(), by: CompletedBy::Execution(ticket.execution) }
}

/// Whether the record accepts a success that a gateway reports. Always true, unless a test disables
/// a safeguard.
fn takes_success(record: &Record, is_owner: bool, env: &Env) -> bool {
    match record.state {
        State::Completed { .. } => env.is_enabled(Safeguard::SuccessOutranks),
        State::InProgress { .. } => is_owner || env.is_enabled(Safeguard::SuccessOutranks),
        State::Retryable { .. } | State::Held { .. } => {
            is_owner || env.is_enabled(Safeguard::LateSuccessKept)
        }
    }
}

/// Blocks the retries of a key that is known to have succeeded, but has no response to replay. The
/// service's next answer or an operator supplies the response. Returns false if the key was in
/// `State::Held` already.
pub(super) fn hold_for_known_success(
    record: &mut Record,
    last_status: Option<u16>,
    env: &Env,
) -> bool {
    if matches!(record.state, State::Held { .. }) {
        return false;
    }
    record.enter(State::Held { last_status, lost_lease: false }, env);
    true
}

/// Applies the report that an execution has ended without a final outcome, or has timed out and
/// still waits for a late answer. The key then usually waits for a retry, or is *held*: its retries
/// are blocked until an operator or the service decides.
pub(super) fn fail(record: Option<Record>, fail: &Fail, env: &Env) -> Step {
    let Some(mut record) = record else { return Step::unchanged(None, Reply::Gone) };
    // An execution without a fencing token never got the reply to its claim, so it cannot have sent
    // anything.
    if fail.fence.is_none() && fail.kind != FailKind::NeverSent {
        return fenced(record, fail.fingerprint.as_ref(), env);
    }

    let answer = Answer::of_failure(fail, env);
    if !owns(&record, fail.execution, fail.fence) {
        let is_newly_noted = note_earlier_failure(&mut record, fail, answer, env);
        return Step { changed: is_newly_noted, ..fenced(record, fail.fingerprint.as_ref(), env) };
    }

    let reporter = CompletedBy::Execution(fail.execution);
    let has_result = matches!(record.state, State::Completed { by, .. } if by == reporter);
    let is_newly_noted = !has_result && record.note_answer(record.fence, answer, env);

    if matches!(record.state, State::InProgress { .. }) {
        return end_attempt(record, fail, env);
    }
    if matches!(record.state, State::Completed { .. }) {
        return Step { changed: is_newly_noted, ..fenced(record, fail.fingerprint.as_ref(), env) };
    }

    if is_newly_noted && is_awaited(&record, fail, env) {
        if fail.kind != FailKind::Ambiguous {
            return end_attempt(record, fail, env);
        }
        stay_unknown(&mut record, fail, env);
    }
    Step { changed: is_newly_noted, ..Step::unchanged(Some(record), Reply::Reported) }
}

/// Whether `fail` may still change the state of a key that has left `InProgress`: it brings the
/// response after a timeout, or comes from a gateway that seemed lost.
fn is_awaited(record: &Record, fail: &Fail, env: &Env) -> bool {
    let is_late = fail.timing == Timing::Late && env.is_enabled(Safeguard::LateAnswerDecides);
    match record.state {
        State::Held { lost_lease, .. } => {
            is_late || (lost_lease && env.is_enabled(Safeguard::OwnerReturns))
        }
        // A late failure does not change a released key, because an operator has decided it.
        State::Retryable { unknown, released, .. } => is_late && unknown && !released,
        State::InProgress { .. } | State::Completed { .. } => false,
    }
}

/// Notes the failure of an attempt that is no longer the latest. Returns whether the record has
/// changed.
fn note_earlier_failure(record: &mut Record, fail: &Fail, answer: Answer, env: &Env) -> bool {
    let reporter = record.history.iter().find(|past| {
        past.execution == fail.execution && fail.fence.is_none_or(|fence| fence == past.fence)
    });
    let Some(&Past { fence, suspected, .. }) = reporter else { return false };
    let Some(&before) = record.attempts.get(fence) else { return false };

    if !record.note_answer(fence, answer, env) {
        return false;
    }

    // Skip attempts from before an operator's release: they are not suspected duplicates, and no
    // longer count towards the attempt limit.
    let was_counted = suspected && before.counted_fate() == Fate::MayRun;
    if was_counted && !answer.fate.may_be_success() {
        // The attempt counted towards `attempts_max` while its outcome was unknown. Undo that.
        record.sent = record.sent.saturating_sub(1).max(record.closed);
    }
    true
}

/// Keeps the latest attempt's outcome unknown, but stores the newly reported status for operators
/// to see.
fn stay_unknown(record: &mut Record, fail: &Fail, env: &Env) {
    let is_listening =
        matches!(record.attempts.get(record.fence), Some(Attempt { call: Call::Open { .. }, .. }));
    // There is no status to store, and no wait for a late answer to note.
    if fail.status.is_none() && !is_listening {
        return;
    }

    let state = match record.state {
        State::Retryable { not_before, unknown, released, .. } => {
            State::Retryable { last_status: fail.status, not_before, unknown, released }
        }
        State::Held { .. } | State::InProgress { .. } | State::Completed { .. } => {
            State::Held { last_status: fail.status, lost_lease: false }
        }
    };
    record.enter(state, env);
}

/// Ends the key's latest attempt as `fail` says. The key then waits for a retry, or is held for an
/// operator.
fn end_attempt(mut record: Record, fail: &Fail, env: &Env) -> Step {
    let last_status = fail.status;
    let unknown = fail.kind == FailKind::Ambiguous;
    if !unknown {
        // An attempt with a known failure does not count towards `attempts_max`.
        record.sent = record.sent.saturating_sub(1);
        // The service may have stored something for this request, so no different request may take
        // its key.
        if fail.kind.binds_key() {
            record.bind_to_request();
        }
    }

    if record.known_success().is_some() {
        let is_newly_held = hold_for_known_success(&mut record, last_status, env);
        let mut step = Step { changed: true, ..fenced(record, fail.fingerprint.as_ref(), env) };
        step.counts.add(Counter::Holds, is_newly_held.into());
        return step;
    }

    if unknown && record.holds_on_ambiguous() {
        record.enter(State::Held { last_status, lost_lease: false }, env);
        return Step::changed(Some(record), Reply::Reported).counting(Counter::Holds);
    }

    let not_before = env.now.plus(fail.retry_after);
    record.enter(State::Retryable { last_status, not_before, unknown, released: false }, env);
    Step::changed(Some(record), Reply::Reported)
}

/// Whether `execution` made the key's latest claim. If it knows its fencing token, that must match
/// too.
fn owns(record: &Record, execution: ExecutionId, fence: Option<Fence>) -> bool {
    record.execution == execution && fence.is_none_or(|fence| fence == record.fence)
}

/// The reply to an execution that no longer owns the key. It compares fingerprints like a claim, so
/// that a response only goes to its own request.
fn fenced(record: Record, fingerprint: Option<&Fingerprint>, env: &Env) -> Step {
    let verdict = match fingerprint {
        Some(fingerprint) if *fingerprint == record.candidate.fingerprint => verdict(&record, env),
        Some(fingerprint) => {
            record.redirect_of(fingerprint).unwrap_or(Verdict::Mismatch(Vec::new()))
        }
        None => Verdict::Mismatch(Vec::new()),
    };
    Step::unchanged(Some(record), Reply::Fenced(verdict))
}

/// Restores a record that the store has lost, from its execution's ticket. The revision comes from
/// the clock, so an operator's view from before the loss does not match.
fn restored(ticket: &Ticket, state: State, env: &Env) -> Record {
    // The ticket may follow attempts with an unknown outcome. Under `hold` or `ask`, it was granted
    // only because the service has said "not done" about them. Otherwise they are still unknown.
    let mut attempts = Attempts::default();
    if ticket.follows_unknown() && !ticket.terms.on_ambiguous.holds() {
        // The ticket has no details, so one entry stands for them all. Its number, 0, means
        // unknown.
        let earlier_fence = Fence(ticket.fence.0.saturating_sub(1));
        attempts.put(Attempt::unreported(earlier_fence, 0, env.now));
    }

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
        attempts,
        kept_until: StoreTime(0),
        closed: 0,
        of_order: Try::new(&ticket.subject),
        journal: None,
    }
}
