//! Whether a login session's next request runs under `one_at_a_time`, where its requests must not
//! overlap.
//!
//! A request has an *unseen end* if no response came, and then *locks* the session for a while. A
//! *cooldown* is the time after a possible payment in which the next request is refused. *Guests*
//! are customers who share one session value, and differ only in their other cookies. A *twin* is
//! the same request at the same time, as after a double click.
//!
//! A *claim* is a gateway's request for the right to run. `ended` lists the session's earlier
//! requests that may have paid, and `answered` has its last responses. A fencing token (`fence`)
//! identifies a request, and is also the time at which it began.

use std::time::Duration;

use super::{earlier, is_running};
use crate::operation::{Claim, Reply, Verdict};
use crate::record::attempts::Fate;
use crate::record::session::{Answered, Ended};
use crate::record::{Fence, Record, Sealed, State, Trail};
use crate::time::{SECOND, StoreTime};
use crate::transition::{Env, Step, claim as key_claim, verdict};

/// How many guests of one session can have a cooldown or a lock. Further guests must come back
/// later, because forgetting a guest would end that protection.
const GUESTS_MAX: usize = 1024;

/// Starts the request of `claim` as the session's running one, or replies with what its client gets
/// instead.
pub(super) fn claim(record: Option<Record>, claim: &Claim, env: &Env) -> Step {
    // A new session, or a repeat of the running request's claim, works as for a key.
    let record = match record {
        Some(record) if !is_running(&record, claim.execution) => record,
        absent_or_own => return key_claim::claim(absent_or_own, claim, env),
    };

    let ended = earlier::ended(&record, env);
    if let Some(verdict) = obstacle(&record, &ended, claim, env) {
        return Step::unchanged(Some(record), Reply::NotClaimed(verdict));
    }

    // Start the request as the first attempt of a new record, and then carry over what the session
    // must remember.
    let mut step = key_claim::claim(None, claim, env);
    let (Some(next), Reply::Claimed(claimed)) = (&mut step.record, &mut step.reply) else {
        return Step::unchanged(Some(record), step.reply);
    };

    next.fence = next.fence.max(Fence(record.fence.0.saturating_add(1)));
    claimed.fence = next.fence;
    next.revision = record.revision.saturating_add(1);
    if !record.is_past_session(env.now) {
        next.created_at = record.created_at;
    }
    carry_over(record, ended, next, env.now);
    step
}

/// Moves what the session remembers from its old `record` into the `next` one: past executions,
/// the last responses, and the `ended` requests.
fn carry_over(record: Record, ended: Vec<Ended>, next: &mut Record, now: StoreTime) {
    let is_observed = record.is_observed();
    next.history = record.history;
    next.history.remember(record.execution, record.fence);

    let mut answered = record.trail.map(|trail| trail.answered).unwrap_or_default();
    if let State::Completed { outcome, .. } = record.state
        && !is_observed
    {
        answered.push(Answered { candidate: record.candidate, outcome, at: record.changed_at });
    }
    earlier::trim_responses(&mut answered, now);
    next.trail = Some(Trail { answered, ended, ..Trail::default() });
}

/// What the client gets if the request of `claim` may not run now. `None` if it may run.
fn obstacle(record: &Record, ended: &[Ended], claim: &Claim, env: &Env) -> Option<Verdict> {
    // The network has repeated the claim of a request that is over.
    if record.knows(claim.execution) {
        return Some(Verdict::Spent);
    }
    if let Some(outcome) = response_of_twin(record, claim, env) {
        if may_be_next_purchase(claim, outcome, env) {
            return Some(Verdict::MayHavePaid);
        }
        return Some(Verdict::Completed(outcome.clone()));
    }

    let request = claim.subject.session_request();
    let mut of_same_customer = ended.iter().filter(|earlier| earlier.concerns(request));
    if of_same_customer.clone().any(|earlier| may_pay_again(claim, earlier, record, env)) {
        return Some(Verdict::MayHavePaid);
    }

    // A running request stops all guests. After an unseen end, it stops only requests that may be
    // from the same customer.
    let has_ended = ended.iter().any(|earlier| earlier.fence == record.fence)
        || record.is_past_session(env.now);
    if matches!(record.state, State::InProgress { .. }) && !has_ended {
        return Some(verdict(record, env));
    }
    if let Some(unseen) = of_same_customer.find(|earlier| earlier.locks_at(env.now)) {
        let age = env.now.since(StoreTime(unseen.fence.0));
        return Some(Verdict::InProgress { age, lease_left: Duration::ZERO });
    }

    if ended.len() >= GUESTS_MAX {
        return Some(Verdict::RetryLater { after: SECOND });
    }
    None
}

/// Whether the request of `claim` may repeat the payment of its customer's `earlier` request: it
/// comes during the cooldown, or has overlapped with that request and carries a cookie that the
/// earlier response has changed.
fn may_pay_again(claim: &Claim, earlier: &Ended, record: &Record, env: &Env) -> bool {
    if claim.subject.has_cooldown() && env.now < earlier.cooldown_until {
        return true;
    }

    // A request that has waited has overlapped with the latest one, whatever the clocks say.
    let has_waited_for_it = claim.waited && earlier.fence == record.fence;
    let overlaps = has_waited_for_it || has_overlapped(claim, earlier.at, env);
    overlaps && earlier.outdates(claim.subject.session_request())
}

/// The stored response of an identical request that has overlapped with this one. `None` if there
/// is none: a session replays nothing else.
fn response_of_twin<'a>(record: &'a Record, claim: &Claim, env: &Env) -> Option<&'a Sealed> {
    if !claim.is_late() {
        return None;
    }

    for earlier in record.trail.iter().flat_map(|trail| &trail.answered) {
        if has_overlapped(claim, earlier.at, env) && claim.is_request_of(&earlier.candidate) {
            return Some(&earlier.outcome);
        }
    }

    let State::Completed { outcome, .. } = &record.state else { return None };
    // A claim that an outage has held up has never found its twin running.
    let overlaps = claim.waited || has_overlapped(claim, record.changed_at, env);
    (overlaps && !record.is_observed() && claim.is_request_of(&record.candidate)).then_some(outcome)
}

/// Whether the request of `claim` came after its twin's client had got `outcome`, which an outage
/// had kept from being stored. A replay would then lose a purchase in silence. The request must
/// not run either, because a claim that was held up looks younger than it is.
fn may_be_next_purchase(claim: &Claim, outcome: &Sealed, env: &Env) -> bool {
    let came_later = outcome.answered_by.is_some_and(|at| !has_overlapped(claim, at, env));
    came_later && Fate::of_result(outcome.kind).may_have_acted()
}

/// Whether the request of `claim` had reached its gateway before `ended_at`. `age` omits the
/// claim's network latency, so this can miss an overlap.
fn has_overlapped(claim: &Claim, ended_at: StoreTime, env: &Env) -> bool {
    env.now.since(ended_at) < claim.age
}
