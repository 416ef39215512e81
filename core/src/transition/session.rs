//! Under `one_at_a_time`, the requests of one login session run one after the other, and nothing else is promised.
//!
//! The record is in progress while the service may work, and free in every other state. Each request starts it anew
//! as a first attempt, so no budget, pause or limit applies. If nobody sees the end of a request, the record stays in
//! progress until a late answer comes, or until it expires. So it never needs an operator.

use super::{Env, Step, claim as key_claim, report, verdict};
use crate::http::classify::Meaning;
use crate::operation::{Claim, Fail, FailKind, FilterEvent, Reply, Timing, Verdict};
use crate::record::attempts::{Fate, SERVICE_WORKS_US};
use crate::record::session::Answered;
use crate::record::{CompletedBy, Fence, FinalKind, Record, State, Trail};

/// How long a login session keeps an earlier response, in µs. A waiting request polls at least once a second.
const ANSWERED_US: u64 = 10_000_000;

/// How many earlier responses a login session keeps, since each request rewrites them. A double click whose response
/// was dropped runs again.
const ANSWERED_MAX: usize = 16;
const ANSWERED_BYTES_MAX: usize = 1024 * 1024;

/// Classifies the service's response under a `one_at_a_time` rule. If the service has finished the request,
/// even an error response is stored, to be replayed after a double click.
#[must_use]
pub fn meaning(for_key: Meaning, status: Option<u16>) -> Meaning {
    match for_key {
        Meaning::Failed(kind) if status.is_some() => match Fate::of_failure(kind, status) {
            Fate::MayRun => for_key,
            Fate::NoEffect => Meaning::Final(FinalKind::Refused),
            Fate::Declined | Fate::Partial | Fate::Unknown | Fate::Succeeded => {
                Meaning::Final(FinalKind::Unclear)
            }
        },
        Meaning::Failed(_) | Meaning::Final(_) => for_key,
    }
}

pub(super) fn apply(record: Option<Record>, event: &FilterEvent, env: &Env) -> Step {
    let is_running = |record: &Record, execution| {
        record.execution == execution && matches!(record.state, State::InProgress { .. })
    };
    match (record, event) {
        (None, FilterEvent::Claim(claim)) => key_claim::claim(None, claim, env),
        (Some(record), FilterEvent::Claim(claim)) if is_running(&record, claim.execution) => {
            key_claim::claim(Some(record), claim, env)
        }
        (Some(record), FilterEvent::Claim(claim)) => self::claim(record, claim, env),
        (record, FilterEvent::Renew(ticket)) => report::renew(record, ticket, env),
        (Some(mut record), FilterEvent::Complete { ticket, outcome })
            if is_running(&record, ticket.execution) =>
        {
            record.enter_as_is(
                State::Completed {
                    outcome: outcome.clone(),
                    by: CompletedBy::Execution(ticket.execution),
                },
                env,
            );
            Step::changed(Some(record), Reply::Reported)
        }
        (Some(record), FilterEvent::Fail(fail)) if is_running(&record, fail.execution) => {
            self::fail(record, fail, env)
        }
        // This request no longer has the login session's lock, so store nothing. Its client still gets the response.
        (record, FilterEvent::Complete { .. } | FilterEvent::Fail(_)) => {
            Step::unchanged(record, Reply::Gone)
        }
    }
}

fn claim(mut record: Record, claim: &Claim, env: &Env) -> Step {
    if let Some(verdict) = obstacle(&record, claim, env) {
        return Step::unchanged(Some(record), Reply::NotClaimed(verdict));
    }
    let mut step = key_claim::claim(None, claim, env);
    let (Some(next), Reply::Claimed(claimed)) = (&mut step.record, &mut step.reply) else {
        return Step::unchanged(Some(record), step.reply);
    };
    next.fence = next.fence.max(Fence(record.fence.0.saturating_add(1)));
    claimed.fence = next.fence;
    (next.revision, next.created_at) = (record.revision.saturating_add(1), record.created_at);
    next.history = std::mem::take(&mut record.history);
    next.history.remember(record.execution, record.fence);
    next.trail = Some(Trail { answered: last_responses(record, env), ..Trail::default() });
    step
}

/// Why the request of `claim` does not run now. A request gets a replay only if it overlapped with
/// an identical request.
fn obstacle(record: &Record, claim: &Claim, env: &Env) -> Option<Verdict> {
    if record.knows(claim.execution) {
        return Some(Verdict::Spent);
    }
    // `age_us` omits the claim's network latency. That errs on the safe side: no response from
    // before the request is replayed.
    let has_overlapped = |ended_at| env.now.since(ended_at) < claim.age_us;
    let mut earlier = record.trail.iter().flat_map(|trail| &trail.answered);
    if let Some(twin) = earlier.find(|earlier| {
        claim.waited && has_overlapped(earlier.at) && claim.is_request_of(&earlier.candidate)
    }) {
        return Some(Verdict::Completed(twin.outcome.clone()));
    }
    match &record.state {
        State::InProgress { .. } => Some(verdict(record, env)),
        State::Completed { outcome, .. }
            if claim.waited && !record.is_observed() && claim.is_request_of(&record.candidate) =>
        {
            Some(Verdict::Completed(outcome.clone()))
        }
        State::Completed { .. } | State::Retryable { .. } | State::Held { .. } => None,
    }
}

/// The responses that a login session keeps for double clicks when its next request begins.
fn last_responses(record: Record, env: &Env) -> Vec<Answered> {
    let is_observed = record.is_observed();
    let mut answered = record.trail.map(|trail| trail.answered).unwrap_or_default();
    if let State::Completed { outcome, .. } = record.state
        && !is_observed
    {
        answered.push(Answered { candidate: record.candidate, outcome, at: record.changed_at });
    }
    answered.retain(|earlier| env.now.since(earlier.at) <= ANSWERED_US);
    while answered.len() > ANSWERED_MAX
        || answered.iter().map(|earlier| earlier.outcome.text.len()).sum::<usize>()
            > ANSWERED_BYTES_MAX
    {
        answered.remove(0);
    }
    answered
}

fn fail(mut record: Record, fail: &Fail, env: &Env) -> Step {
    if Fate::of_failure(fail.kind, fail.status) != Fate::MayRun {
        record.sent = 0;
        let unknown = fail.kind == FailKind::Ambiguous;
        record.enter_as_is(
            State::Retryable {
                last_status: fail.status,
                not_before: env.now,
                unknown,
                released: false,
            },
            env,
        );
        return Step::changed(Some(record), Reply::Reported);
    }
    // The login session's lock expires five minutes after its lease, but not while its gateway waits for a late answer.
    let lease_us = match fail.timing {
        Timing::TimedOut { listens_us } => listens_us.saturating_sub(SERVICE_WORKS_US),
        Timing::InTime | Timing::HungUp => 0,
        Timing::Late => return Step::unchanged(Some(record), Reply::Reported),
    };
    if let State::InProgress { lease_until, .. } = &mut record.state {
        *lease_until = env.now.plus(lease_us);
    }
    Step::changed(Some(record), Reply::Reported)
}
