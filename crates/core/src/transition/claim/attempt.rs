//! Grants a claim: starts the key's first or next attempt, if `attempts_max` and the retry budgets
//! allow that.
//!
//! A *claim* asks for the right to run a key's request. Its *execution* then owns the key for a
//! *lease*. A *held* key blocks retries until an operator or the service decides it. A *label* is
//! the user's own name for the operation, such as an order number, which other keys may share.
//!
//! `env.is_enabled` is always true in a server. Only tests turn a safeguard off, to show that it is
//! needed.

use std::time::Duration;

use crate::budget::Budget;
use crate::operation::{Claim, Claimed, Reply, Verdict};
use crate::record::attempts::{Attempts, ClearedBy};
use crate::record::counter::{Counter, Counts};
use crate::record::order::Try;
use crate::record::{Fence, History, OnAmbiguous, Record, State, Terms, Trail};
use crate::time::StoreTime;
use crate::transition::{Env, OtherKeysVerdict, Safeguard, Step, duplicates, lease_left, verdict};

/// How long a client waits while another key with its label may be paying.
const OTHER_KEY_PAUSE: Duration = Duration::from_secs(2);

/// No retry budget has to grant a token.
const NO_BUDGET: Budget = Budget { rule: None, client: None };

/// How the attempt before a claim has ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct LastAttempt {
    /// The upstream's status, if it gave one.
    pub(super) status: Option<u16>,
    pub(super) may_have_succeeded: bool,
}

/// The first attempt of a key that was never seen, or whose retention is over.
pub(super) fn first(claim: &Claim, env: &Env) -> Step {
    let Some(candidate) = claim.candidates.first().cloned() else {
        return Step::unchanged(None, Reply::NotClaimed(Verdict::Mismatch(Vec::new())));
    };
    if claim.only_looks {
        return Step::unchanged(None, Reply::NotClaimed(Verdict::Spent));
    }
    // The store has lost data, so this key may only look new.
    if claim.heeds_loss && env.has_loss {
        return Step::unchanged(None, Reply::Suspended);
    }
    // Too many of the rule's webhook events wait for an operator's decision.
    if env.is_full {
        return Step::unchanged(None, Reply::Full);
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
        // While its trail shows no effect, the key may pass to a different request.
        trail: Some(Trail::default()),
        attempts: Attempts::default(),
        kept_until: StoreTime(0),
        closed: 0,
        of_order: Try::new(&claim.subject),
        journal: None,
    };
    let reply = Reply::Claimed(claimed(&record, env));
    Step::changed(Some(record), reply)
}

/// The owner has not got the reply to its claim, and claims again. No new attempt starts.
pub(super) fn grant_again(mut record: Record, env: &Env) -> Step {
    // The function `lease_left` extends the lease after an outage of the store, for competing
    // claims. The owner must go by the stored lease, which the record's method returns.
    let mut own_lease_left = if env.is_enabled(Safeguard::OwnLeaseByRecord) {
        record.lease_left(env.now)
    } else {
        lease_left(&record, env)
    };

    let restarts_lease = own_lease_left == Duration::ZERO;
    if restarts_lease {
        own_lease_left = record.terms.lease;
        if let State::InProgress { lease_until, .. } = &mut record.state {
            *lease_until = env.now.plus(own_lease_left);
        }
    }

    let claimed = Claimed { repeated: true, lease_left: own_lease_left, ..claimed(&record, env) };
    let reply = Reply::Claimed(claimed);
    Step { record: Some(record), changed: restarts_lease, reply, counts: Counts::default() }
}

/// Another execution has lost its lease, and the key's settings say to execute again.
pub(super) fn take_over(record: Record, claim: &Claim, env: &Env) -> Step {
    let lost_attempt = LastAttempt { status: None, may_have_succeeded: true };
    let step = next(record, claim, lost_attempt, env);
    let is_granted = matches!(step.reply, Reply::Claimed(_));
    if is_granted { step.counting(Counter::TakeOvers) } else { step }
}

/// Starts the key's next attempt, if there may be one.
pub(super) fn next(mut record: Record, claim: &Claim, last: LastAttempt, env: &Env) -> Step {
    let other_keys = if record.looks_at_other_keys() && env.is_enabled(Safeguard::OtherKeysCount) {
        env.other_keys
    } else {
        OtherKeysVerdict::Run
    };
    if other_keys == OtherKeysVerdict::Hold {
        // Leave the key to an operator. The service cannot know of the label's other key, so asking
        // it would not help.
        record.terms.on_ambiguous = OnAmbiguous::Hold;
    }
    // An attempt that is known to have succeeded holds the key too: nothing may run after it.
    if other_keys == OtherKeysVerdict::Hold || record.known_success().is_some() {
        let held = State::Held { last_status: last.status, lost_lease: false };
        return super::hold(record, held, env);
    }
    if other_keys == OtherKeysVerdict::Wait {
        let wait = Verdict::RetryLater { after: OTHER_KEY_PAUSE };
        return Step::unchanged(Some(record), Reply::NotClaimed(wait));
    }

    if let Some(reply) = obstacle_to_next(&record, claim, last, env) {
        return Step::unchanged(Some(record), reply);
    }
    grant_next(record, claim, last, env)
}

/// Notes what the `last` attempt may have done, and gives the key to `claim`.
fn grant_next(mut record: Record, claim: &Claim, last: LastAttempt, env: &Env) -> Step {
    let is_released = duplicates::is_released(&record);
    let mut counts = Counts::default();
    // An operator has checked a released key, so its last attempt is not suspected now. It is
    // counted later if it reports a success after all.
    if last.may_have_succeeded && !is_released {
        record.suspect_latest(&mut counts);
    }
    // The service may know the key by now, so no different request may take it later. A binding
    // that only follows from the key's history is written down too, since that history is bounded.
    if last.may_have_succeeded || record.is_bound_to_request() {
        record.bind_to_request();
    }
    record.note_unreported_attempt(env);
    if !env.is_enabled(Safeguard::UnknownIsRemembered) {
        // Only in tests: forget the earlier attempts, as if an operator had cleared them.
        record.attempts.clear(ClearedBy::Operator, |_| true);
    }

    change_owner(&mut record, claim, env);
    take_latest_limits(&mut record, &claim.terms);
    let state = in_progress(&record.terms, env);
    record.enter_as_is(state, env);

    let reply = Reply::Claimed(claimed(&record, env));
    Step { record: Some(record), changed: true, reply, counts }
}

/// The reply to the claim if the next attempt may not start.
fn obstacle_to_next(record: &Record, claim: &Claim, last: LastAttempt, env: &Env) -> Option<Reply> {
    // An earlier attempt has timed out, but its gateway still waits for the response.
    if record.open_call_until(env.now).is_some() && env.is_enabled(Safeguard::OpenCallBlocksRetries)
    {
        return Some(Reply::NotClaimed(verdict(record, env)));
    }
    if record.has_used_all_attempts() && env.is_enabled(Safeguard::AttemptsLimited) {
        return Some(Reply::NotClaimed(Verdict::Exhausted { last_status: last.status }));
    }
    if claim.only_looks {
        return Some(Reply::NotClaimed(Verdict::Spent));
    }
    // Do not run after the store has lost data, which may include an attempt that succeeded.
    if claim.heeds_loss && env.has_loss {
        return Some(Reply::Suspended);
    }

    let budgets = budgets_for_retry(record, claim.budget);
    let needs_no_token = budgets == NO_BUDGET;
    if needs_no_token { None } else { Some(Reply::NeedsRetryToken(budgets)) }
}

/// Makes the claim's execution the owner of the key, and counts its attempt.
fn change_owner(record: &mut Record, claim: &Claim, env: &Env) {
    record.history.remember(record.execution, record.fence);

    record.execution = claim.execution;
    record.gateway.clone_from(&claim.gateway);
    record.subject.request_id.clone_from(&claim.subject.request_id);
    record.take_outcomes_of(claim);
    if record.subject.label.is_empty() {
        record.subject.label.clone_from(&claim.subject.label);
    }

    record.fence = next_fence(record.fence, env);
    record.attempt = record.attempt.saturating_add(1);
    record.sent = record.sent.saturating_add(1);
}

/// The latest claim sets the lease, the retention and `keys_max`. The record's other settings stay
/// as they are.
fn take_latest_limits(record: &mut Record, claimed: &Terms) {
    record.terms.lease = claimed.lease;
    // `strangers` are the limits for requests without authentication.
    if let Some(stored_limits) = &mut record.terms.strangers
        && let Some(claimed_limits) = claimed.strangers
    {
        stored_limits.keys_max = claimed_limits.keys_max;
    }

    // `hops` are the redirects that the client has followed with this key. A redirect can lead to
    // another rule, which must not shorten the retention of the redirect.
    let retention_min = if record.hops().is_empty() { Duration::ZERO } else { record.terms.ttl };
    record.terms.ttl = claimed.ttl.max(retention_min);
    record.terms.held_ttl = claimed.held_ttl.max(retention_min);
}

/// The retry budgets that must grant a retry token for the next attempt.
fn budgets_for_retry(record: &Record, budget: Budget) -> Budget {
    match record.state {
        // A release allows one attempt, and an operator has approved it, so it needs no retry
        // token.
        State::Retryable { released: true, .. } => NO_BUDGET,
        // The last response asked for this request, as a redirect or a 402 does.
        _ if record.invites_next_request() => NO_BUDGET,
        // The service has refused each delivery of this webhook so far (a status, and nothing
        // unknown). They may all have been forged, and then this is the real one's first delivery.
        State::Retryable { last_status: Some(_), unknown: false, .. }
            if record.terms.allows_forged_events() && !record.is_bound_to_request() =>
        {
            NO_BUDGET
        }
        // Skip the client's retry budget: the last attempt was never sent, which is not the
        // client's fault. The rule's budget still protects a service that has just come back.
        State::Retryable { last_status: None, unknown: false, .. } => {
            Budget { client: None, ..budget }
        }
        State::Retryable { .. }
        | State::InProgress { .. }
        | State::Completed { .. }
        | State::Held { .. } => budget,
    }
}

fn in_progress(terms: &Terms, env: &Env) -> State {
    let lease_until = env.now.plus(terms.lease);
    State::InProgress { claimed_at: env.now, lease_until }
}

/// What the gateway is told when its claim on `record` is granted.
fn claimed(record: &Record, env: &Env) -> Claimed {
    Claimed {
        fence: record.fence,
        attempt: record.attempt,
        sent: record.sent,
        earlier_may_have_succeeded: record.may_have_succeeded(),
        earlier_may_have_acted: record.may_have_acted(),
        may_meet_open_call: record.attempts.iter().any(|attempt| attempt.may_be_open(env.now)),
        repeated: false,
        lease_left: record.lease_left(env.now),
        candidate: record.candidate.clone(),
        terms: record.terms,
    }
}

/// The next fencing token. It is at least the current time in µs, so that a deleted or expired key
/// never reuses a token that is still in use.
fn next_fence(previous: Fence, env: &Env) -> Fence {
    let clock = if env.is_enabled(Safeguard::FenceNeverRestarts) { env.now } else { StoreTime(0) };
    Fence(previous.0.saturating_add(1).max(clock.0))
}
