//! Late answers: what an execution reports if the upstream answers after the timeout.
//!
//! The execution has already reported an unknown outcome. While it is the key's latest attempt, its
//! answer decides the key as if it had come in time. Once a later attempt has started, only a success
//! counts: "declined" for attempt 1 says nothing about attempt 2, but "paid" is true in any case.

use super::report::{self, fenced, owns};
use super::{Env, Safeguard, Step, forgery};
use crate::operation::{Fail, FailKind, Reply, Ticket};
use crate::record::{Record, Sealed, State};

pub(super) fn complete(
    record: Option<Record>,
    ticket: &Ticket,
    outcome: &Sealed,
    env: &Env,
) -> Step {
    let Some(mut record) = record else { return report::complete(None, ticket, outcome, env) };
    let was_listening = record.listening.end(ticket.fence);
    let is_latest_attempt = owns(&record, ticket.execution, Some(ticket.fence));
    let is_success = (200..300).contains(&outcome.status);
    if is_success {
        forgery::give_back(&mut record, ticket);
    }
    let mut step = if is_latest_attempt || is_success {
        report::complete(Some(record), ticket, outcome, env)
    } else {
        fenced(record, Some(&ticket.candidate.fingerprint), env)
    };
    // The record has lost an open call, whatever else has happened to it.
    step.changed |= was_listening;
    step
}

pub(super) fn fail(record: Option<Record>, fail: &Fail, env: &Env) -> Step {
    let Some(mut record) = record else { return report::fail(None, fail, env) };
    let Some(fence) = fail.fence else { return report::fail(Some(record), fail, env) };
    let was_listening = record.listening.end(fence);
    let is_latest_attempt = owns(&record, fail.execution, Some(fence));
    if was_listening && is_latest_attempt && fail.status.is_some() {
        // The service has answered, so it no longer works on the request, unless a proxy gave up too.
        record.timed_out_at = report::is_timeout(fail).then_some(env.now);
    }
    // After a release, an operator has decided the key.
    let is_outcome_unknown = matches!(
        record.state,
        State::Held { .. } | State::Retryable { unknown: true, released: false, .. }
    );
    let decides_key =
        is_latest_attempt && is_outcome_unknown && env.holds(Safeguard::LateAnswerDecides);
    let is_ambiguous = fail.kind == FailKind::Ambiguous;
    let mut step = if decides_key && !is_ambiguous {
        report::end_attempt(record, fail, env)
    } else if decides_key && was_listening {
        stays_unknown(record, fail, env)
    } else {
        report::fail(Some(record), fail, env)
    };
    // The record has lost an open call, whatever else has happened to it.
    step.changed |= was_listening;
    step
}

/// The answer leaves the outcome unknown, as a 500 does. Operators see its status.
fn stays_unknown(mut record: Record, fail: &Fail, env: &Env) -> Step {
    let mut state = record.state.clone();
    if let State::Held { last_status, .. } | State::Retryable { last_status, .. } = &mut state
        && fail.status.is_some()
    {
        *last_status = fail.status;
        record.enter(state, env);
    }
    Step::changed(Some(record), Reply::Reported)
}
