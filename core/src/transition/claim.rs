//! Claim: may this request run?

use super::handover::hand_over;
use super::{Env, Safeguard, Step, lease_left_us, verdict};
use crate::budget::Budget;
use crate::key::identity::Identity;
use crate::operation::{Claim, Claimed, Detour, Reply, Verdict};
use crate::record::counter::{Counter, Counts};
use crate::record::listening::Listening;
use crate::record::mark::MarkKind;
use crate::record::{ExecutionId, Fence, History, Record, State, Subject, Terms, Trail};
use crate::strangers::Strangers;
use crate::time::StoreTime;

pub(super) fn claim(record: Option<Record>, claim: &Claim, env: &Env) -> Step {
    let Some(mut record) = record else { return first(claim, env) };
    let equal = claim.is_request_of(&record.candidate);
    if (!equal && env.holds(Safeguard::MismatchFirst)) || record.is_at_other_hop(claim) {
        return different(record, claim, env);
    }
    let tightened = tighten(&mut record, &claim.terms, env);
    let mut step = decide(record, claim, env);
    step.changed |= tightened;
    step
}

/// A request that does not have the key. It changes the record only if it runs.
fn different(record: Record, claim: &Claim, env: &Env) -> Step {
    let redirect = record.hops().iter().rfind(|hop| claim.is_request_of(&hop.candidate));
    let redirect = redirect.map(|hop| Verdict::Completed(hop.outcome.clone()));
    let redirect = redirect.filter(|_| !record.leads_to(claim));
    let refusal = unequal(&record, claim);
    // During a change, gateways must not take a free key from each other.
    let is_changing = refusal == Reply::Refused(Verdict::RuleChanged) && record.unresolved();
    let reply = if let Some(redirect) = redirect {
        Reply::Refused(redirect)
    } else if !is_changing && let Some(mut next) = hand_over(&record, claim, env) {
        tighten(&mut next, &claim.terms, env);
        let step = decide(next, claim, env);
        if let Reply::Claimed(_) = step.reply {
            return step;
        }
        step.reply
    } else if refusal == Reply::Refused(Verdict::Mismatch) && record.may_be_forgery_of(claim) {
        // The event waits for a running forgery, like a duplicate.
        return decide_for_other_delivery(record, env);
    } else {
        refusal
    };
    Step::unchanged(Some(record), reply)
}

/// The reply to an event whose key has another fingerprint, and cannot pass to it now.
fn decide_for_other_delivery(record: Record, env: &Env) -> Step {
    let is_running = matches!(record.state, State::InProgress { .. });
    if is_running && lease_left_us(&record, env) == 0 && record.holds_on_ambiguous() {
        return hold(record, None, true, env);
    }
    refused(record, env)
}

/// Different fingerprints prove a different request only if they were made in the same way.
fn unequal(record: &Record, claim: &Claim) -> Reply {
    if claim.candidates.iter().any(|it| it.has_replaced(&record.candidate)) {
        return Reply::ClaimAgain(Detour::FirstFraming);
    }
    match claim.candidates.iter().find(|it| it.is_comparable(&record.candidate)) {
        None if is_another_endpoint(&record.subject, &claim.subject) => {
            Reply::Refused(Verdict::Mismatch)
        }
        None => Reply::Refused(Verdict::RuleChanged),
        // Older filters send no recipe, and cannot claim again.
        Some(it) if it.recipe != 0 && record.subject.host != claim.subject.host => {
            Reply::ClaimAgain(Detour::Host(record.subject.host.clone()))
        }
        Some(_) => Reply::Refused(Verdict::Mismatch),
    }
}

/// Two rules can have different fingerprints without any change. Some do not store method and path.
fn is_another_endpoint(one: &Subject, other: &Subject) -> bool {
    let are_known = !one.request.is_empty() && !other.request.is_empty();
    if are_known { one.request != other.request } else { one.rule != other.rule }
}

pub(super) fn marked(mark: &MarkKind, claim: &Claim, env: &Env) -> Step {
    let is_it = |digest: &[u8]| claim.candidates.iter().any(|it| it.fingerprint.digest == digest);
    let verdict = match mark {
        MarkKind::Moved(to) if env.void_mark == Some(*to) => return first(claim, env),
        MarkKind::Moved(to) => match claim.previous.iter().position(|it| Identity::of(it) == *to) {
            // Another gateway has put it there since this claim looked.
            Some(at) => return Step::unchanged(None, Reply::ClaimAgain(Detour::Name(at))),
            None => Verdict::RuleChanged,
        },
        MarkKind::Observed { fingerprint, .. } if !is_it(fingerprint) => Verdict::Mismatch,
        MarkKind::Observed { status: Some(status), .. } => Verdict::Observed { status: *status },
        MarkKind::Observed { status: None, .. } => return after_unknown(claim, env),
    };
    Step::unchanged(None, Reply::Refused(verdict))
}

/// An observed request with an unknown result was the key's first attempt.
fn after_unknown(claim: &Claim, env: &Env) -> Step {
    let mut step = first(claim, env);
    let Some(mut record) = step.record.take() else { return step };
    record.execution = ExecutionId([0; 16]);
    record.state =
        State::Retryable { last_status: None, not_before: env.now, unknown: true, released: false };
    Step { changed: true, ..decide(record, claim, env) }
}

fn decide(record: Record, claim: &Claim, env: &Env) -> Step {
    let own = record.execution == claim.execution;
    let once = env.holds(Safeguard::ClaimsOnce);
    let past = once && record.history.has(&claim.execution);
    match &record.state {
        State::InProgress { .. } if own && once => repeated(record, env),
        State::InProgress { .. } if lease_left_us(&record, env) > 0 => refused(record, env),
        State::InProgress { .. } if past => spent(record),
        State::InProgress { .. } if record.holds_on_ambiguous() => hold(record, None, true, env),
        State::InProgress { .. } => take_over(record, claim, env),
        State::Completed { .. } => refused(record, env),
        State::Retryable { .. } | State::Held { .. } if (own && once) || past => spent(record),
        State::Retryable { last_status, unknown: true, released: false, .. }
            if record.holds_on_ambiguous() =>
        {
            // The old terms allowed a re-execution, but this claim has made them stricter.
            let last_status = *last_status;
            hold(record, last_status, false, env)
        }
        State::Retryable { released: false, .. } if claim.waited => refused(record, env),
        State::Retryable { not_before, .. } if *not_before > env.now => refused(record, env),
        State::Retryable { last_status, unknown, .. } => {
            let (last_status, unknown) = (*last_status, *unknown);
            again(record, claim, last_status, unknown, env)
        }
        State::Held { .. } => refused(record, env),
    }
}

/// A key that was never seen, or whose retention is over.
fn first(claim: &Claim, env: &Env) -> Step {
    let Some(candidate) = claim.candidates.first().cloned() else {
        return Step::unchanged(None, Reply::Refused(Verdict::Mismatch));
    };
    if claim.heeds_loss && env.has_loss {
        return Step::unchanged(None, Reply::Suspended);
    }
    let record = Record {
        subject: claim.subject.clone(),
        candidate,
        terms: claim.terms,
        execution: claim.execution,
        gateway: claim.gateway.clone(),
        fence: next_fence(Fence(0), env),
        attempt: 1,
        sent: 1,
        revision: 1,
        created_at: env.now,
        changed_at: env.now,
        history: History::default(),
        state: in_progress(&claim.terms, env),
        trail: (!claim.is_of_older_filter()).then(Trail::default),
        listening: Listening::default(),
        timed_out_at: None,
        kept_until: StoreTime(0),
    };
    let reply = Reply::Claimed(claimed(&record, env));
    Step::changed(Some(record), reply)
}

/// The owner did not get its answer and asks again. Its lease is the record's: an outage extends
/// it for others, not for the owner.
fn repeated(mut record: Record, env: &Env) -> Step {
    let by_record = env.holds(Safeguard::OwnLeaseByRecord);
    let left_us =
        if by_record { record.lease_left_us(env.now) } else { lease_left_us(&record, env) };
    let lost = left_us == 0;
    if lost && let State::InProgress { lease_until, .. } = &mut record.state {
        *lease_until = env.now.plus(record.terms.lease_us);
    }
    let lease_left_us = if lost { record.terms.lease_us } else { left_us };
    let claimed = Claimed { repeated: true, lease_left_us, ..claimed(&record, env) };
    let reply = Reply::Claimed(claimed);
    Step { record: Some(record), changed: lost, reply, counts: Counts::default() }
}

/// The outcome is unknown, and the terms say not to guess.
fn hold(mut record: Record, last_status: Option<u16>, lost_lease: bool, env: &Env) -> Step {
    record.enter(State::Held { last_status, lost_lease }, env);
    let reply = Reply::Refused(verdict(&record, env));
    Step::changed(Some(record), reply).counting(Counter::Holds)
}

/// A lease was lost, and the terms say to execute again.
fn take_over(record: Record, claim: &Claim, env: &Env) -> Step {
    let step = again(record, claim, None, true, env);
    match step.reply {
        Reply::Claimed(_) => step.counting(Counter::TakeOvers),
        Reply::Refused(_)
        | Reply::Unpaid(_)
        | Reply::Suspended
        | Reply::ClaimAgain(_)
        | Reply::Renewed { .. }
        | Reply::Settled
        | Reply::Fenced(_)
        | Reply::Gone
        | Reply::Void
        | Reply::Operator(_) => step,
    }
}

/// The next attempt, if there may be one. `unknown` is whether the last one may have succeeded.
fn again(
    mut record: Record,
    claim: &Claim,
    last_status: Option<u16>,
    unknown: bool,
    env: &Env,
) -> Step {
    if record.has_used_all_attempts() && env.holds(Safeguard::AttemptsLimited) {
        return Step::unchanged(Some(record), Reply::Refused(Verdict::Exhausted { last_status }));
    }
    // The attempt that succeeded may be what the store has lost.
    if claim.heeds_loss && env.has_loss {
        return Step::unchanged(Some(record), Reply::Suspended);
    }
    let payers = payers(&record, claim.budget);
    if payers != Budget::default() {
        return Step::unchanged(Some(record), Reply::Unpaid(payers));
    }
    let is_released = matches!(record.state, State::Retryable { released: true, .. });
    let mut counts = Counts::default();
    // An operator has checked a released key. If its last attempt reports a success after all, that counts.
    if unknown && !is_released {
        record.suspect_latest(&mut counts);
    }
    if unknown || record.may_have_acted() || claim.is_of_older_filter() {
        record.note_effect();
    }
    record.history.remember(record.execution, record.fence);
    record.execution = claim.execution;
    record.gateway.clone_from(&claim.gateway);
    record.subject.request_id.clone_from(&claim.subject.request_id);
    if record.subject.label.is_empty() {
        record.subject.label.clone_from(&claim.subject.label);
    }
    record.fence = next_fence(record.fence, env);
    record.attempt = record.attempt.saturating_add(1);
    record.sent = record.sent.saturating_add(1);
    // The record keeps its strictness. The latest claim sets the durations.
    record.terms.lease_us = claim.terms.lease_us;
    if let (Some(stored), Some(claimed)) = (&mut record.terms.strangers, claim.terms.strangers) {
        stored.keys_max = claimed.keys_max;
    }
    // Another rule must not shorten the retention of a redirect.
    let least_us = if record.hops().is_empty() { 0 } else { record.terms.ttl_us };
    record.terms.ttl_us = claim.terms.ttl_us.max(least_us);
    record.terms.held_ttl_us = claim.terms.held_ttl_us.max(least_us);
    let state = in_progress(&record.terms, env);
    record.enter(state, env);
    let reply = Reply::Claimed(claimed(&record, env));
    Step { record: Some(record), changed: true, reply, counts }
}

/// Which of a claim's budgets pay for the next attempt.
fn payers(record: &Record, budget: Budget) -> Budget {
    match record.state {
        // Each release allows one attempt, so operators limit these and not the budget.
        State::Retryable { released: true, .. } => Budget::default(),
        _ if record.invites() => Budget::default(),
        // If only forgeries were refused so far, this is the real event's first delivery.
        State::Retryable { last_status: Some(_), unknown: false, .. }
            if record.terms.allows_forged_events() && !record.may_have_acted() =>
        {
            Budget::default()
        }
        // The last attempt was never sent, which is not the client's fault. The rule's budget still
        // protects a service that has just come back.
        State::Retryable { last_status: None, unknown: false, .. } => {
            Budget { client: None, ..budget }
        }
        State::Retryable { .. }
        | State::InProgress { .. }
        | State::Completed { .. }
        | State::Held { .. } => budget,
    }
}

fn refused(record: Record, env: &Env) -> Step {
    let reply = Reply::Refused(verdict(&record, env));
    Step::unchanged(Some(record), reply)
}

fn spent(record: Record) -> Step {
    Step::unchanged(Some(record), Reply::Refused(Verdict::Spent))
}

/// Terms only ever become stricter. True if they did.
fn tighten(record: &mut Record, terms: &Terms, env: &Env) -> bool {
    let resolved = !record.unresolved();
    if resolved || !env.holds(Safeguard::StrictestTerms) {
        return false;
    }
    let strictest = Terms {
        on_ambiguous: record.terms.on_ambiguous.max(terms.on_ambiguous),
        attempts_max: record.terms.attempts_max.min(terms.attempts_max),
        strangers: Strangers::strictest(record.terms.strangers, terms.strangers),
        second_person: record.terms.second_person || terms.second_person,
        ..record.terms
    };
    if strictest == record.terms {
        return false;
    }
    record.terms = strictest;
    record.revision = record.revision.saturating_add(1);
    true
}

fn in_progress(terms: &Terms, env: &Env) -> State {
    let lease_until = env.now.plus(terms.lease_us);
    State::InProgress { claimed_at: env.now, lease_until }
}

fn claimed(record: &Record, env: &Env) -> Claimed {
    Claimed {
        fence: record.fence,
        attempt: record.attempt,
        sent: record.sent,
        repeated: false,
        lease_left_us: record.lease_left_us(env.now),
        candidate: record.candidate.clone(),
        terms: record.terms,
    }
}

/// At least the clock, so that a deleted or expired key never reuses a fence that is still in use.
fn next_fence(previous: Fence, env: &Env) -> Fence {
    let clock = if env.holds(Safeguard::FenceNeverRestarts) { env.now } else { StoreTime(0) };
    Fence(previous.0.saturating_add(1).max(clock.0))
}
