//! Adds a request from observe mode to its record as an attempt. The request has already run, so it
//! cannot be rejected.
//!
//! After such an attempt's unknown outcome, the key stays retryable. Only the next enforced claim
//! may hold the key for an operator. So the key needs no operator until it blocks a request.
//!
//! A *run* is such a request, and its *fate* is whether it has taken effect. Under `once_per`, a
//! record is an order, and has one *try* for each key that has tried to pay it. A plain key's
//! record is its own only try.
//!
//! A run's `result` is `Ok` for any final response, even a decline, and `Err` for a failed attempt.

use crate::fingerprint::later_upstream_key;
use crate::record::attempts::{Attempt, Call, Fate};
use crate::record::journal::{CannotTell, ObservedRun};
use crate::record::session::Ended;
use crate::record::{
    CompletedBy, ExecutionId, Fence, FinalKind, Record, Sealed, State, Strangers, SubjectKind,
    Terms,
};
use crate::transition::handover::hand_over;
use crate::transition::order::{is_own, rearrange, with_upstream_key_of};
use crate::transition::session::earlier;
use crate::transition::{Env, claim, forgery};

/// The most keys that an order records in observe mode, where no backoff limits them. Further
/// requests count as attempts of the last key.
const TRIES_MAX: usize = 64;

/// How firmly a key's state stops retries, from weakest to strongest. A request in observe mode
/// replaces only a weaker state.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Strength {
    /// Nothing stops a retry.
    RetryRuns,
    /// A final response without an effect, such as a decline.
    Failed,
    /// The request may have had an effect.
    MayHaveActed,
    /// The key has no result, but no retry may run, as when it waits for an operator.
    Blocked,
    /// A redirect that may lead to the page of a successful payment.
    MayBeReceipt,
    Pending,
    Succeeded,
    /// An enforced request is running, and its client waits for its own response.
    Running,
}

impl Strength {
    const fn of_result(outcome: &Sealed) -> Self {
        match outcome.kind {
            FinalKind::Succeeded => Self::Succeeded,
            FinalKind::Pending => Self::Pending,
            FinalKind::Redirected if outcome.may_be_receipt() => Self::MayBeReceipt,
            FinalKind::Redirected | FinalKind::Unclear => Self::MayHaveActed,
            FinalKind::Declined | FinalKind::Refused | FinalKind::Moved => Self::Failed,
        }
    }

    fn of_record(record: &Record, env: &Env) -> Self {
        match &record.state {
            State::Completed { outcome, .. } => Self::of_result(outcome),
            State::InProgress { lease_until, .. } if env.now <= *lease_until => Self::Running,
            _ if record.lets_retry_run(env.now) => Self::RetryRuns,
            State::InProgress { .. } | State::Retryable { .. } | State::Held { .. } => {
                Self::Blocked
            }
        }
    }

    fn of_run(run: &ObservedRun) -> Self {
        match &run.result {
            Ok(outcome) => Self::of_result(outcome),
            Err(_) if run.fate().may_have_acted() => Self::MayHaveActed,
            Err(_) => Self::RetryRuns,
        }
    }
}

impl ObservedRun {
    /// Whether the request has taken effect at the service.
    #[must_use]
    pub fn fate(&self) -> Fate {
        match &self.result {
            Ok(outcome) => Fate::of_result(outcome.kind),
            Err(fail) => Fate::of_failure(fail.kind, fail.status),
        }
    }

    /// Whether the request counts as having run, in the search for duplicates: its response may
    /// mean success, or none came. An error response does not count. It may hide a success, but
    /// usually the request did nothing.
    pub(super) fn has_run(&self) -> bool {
        if self.may_be_unsent() {
            return false;
        }
        match &self.result {
            Ok(outcome) => outcome.may_be_receipt(),
            Err(fail) => self.fate() == Fate::MayRun && fail.status.is_none(),
        }
    }

    /// Whether Envoy has retried the request, and could not send its last try. Envoy does not
    /// report its earlier tries, so none of them may have reached the service.
    pub(super) fn may_be_unsent(&self) -> bool {
        self.cannot_tell == Some(CannotTell::EnvoyRetried)
            && !self.is_resent
            && self.status().is_none()
    }

    pub(super) fn status(&self) -> Option<u16> {
        match &self.result {
            Ok(outcome) => Some(outcome.status),
            Err(fail) => fail.status,
        }
    }
}

/// Returns `record` with the observe-mode request `run` added as an attempt.
pub(crate) fn add(record: Option<Record>, run: &ObservedRun, env: &Env) -> Option<Record> {
    let record = record.filter(|record| !record.has_expired(run.began_at, env.is_clock_in_doubt));

    // An attempt's fencing token is the time of its claim, but must exceed the tokens of all
    // earlier attempts.
    let highest = record.as_ref().map_or(Fence(0), highest_fence);
    let fence = Fence(run.began_at.0.max(highest.0.saturating_add(1)));
    let env = &Env { now: run.ended_at, ..*env };

    match run.claim.subject.kind {
        SubjectKind::Key => add_to_try(record, run, fence, env),
        SubjectKind::Order { .. } => {
            rearrange(record, |tries| add_to_order(tries, run, fence, env))
        }
        SubjectKind::Session(_) => add_to_session(record, run, fence, env),
    }
}

/// The highest fencing token of all keys in `record`, and of all their attempts.
fn highest_fence(record: &Record) -> Fence {
    let attempts = record.tries().flat_map(|tried| tried.attempts.iter());
    attempts.map(|attempt| attempt.fence).fold(record.latest_fence(), Fence::max)
}

/// Adds `run` to the try of its key, or as a new try, and moves that try to the end of `tries`.
fn add_to_order(tries: &mut Vec<Record>, run: &ObservedRun, fence: Fence, env: &Env) {
    let own = tries.iter().rposition(|tried| is_own(tried, &run.claim));
    let is_full = tries.len() >= TRIES_MAX;
    let tried = match own {
        Some(index) => Some(tries.remove(index)),
        None if !is_full => None,
        // The order is full. A request that may have paid joins the last key, and any other is
        // dropped.
        None if run.fate().may_have_acted() => tries.pop(),
        None => return,
    };
    if let Some(updated) = add_to_try(tried, run, fence, env) {
        tries.push(updated);
    }
}

/// Adds `run` to a login session under `one_at_a_time`. The record describes the request that ends
/// last. It also keeps each customer's *cooldown*: the time after a possible payment in which
/// enforcing would refuse the next request.
fn add_to_session(
    record: Option<Record>,
    run: &ObservedRun,
    fence: Fence,
    env: &Env,
) -> Option<Record> {
    let mut session = match record {
        Some(session) if ends_after(&session, run, env) => session,
        replaced => {
            let mut session = add_to_try(None, run, fence, env)?;
            if let Some(replaced) = replaced {
                session.trail.get_or_insert_default().ended = earlier::ended(&replaced, env);
            }
            session
        }
    };

    if run.claim.subject.has_cooldown() && run.fate().may_have_acted() {
        let cooldown = Ended::seen(ExecutionId::OBSERVED, fence, &run.claim.subject, run.ended_at);
        add_cooldown(&mut session.trail.get_or_insert_default().ended, cooldown);
    }
    Some(session)
}

/// Nothing stops observed requests, so a customer's new `cooldown` replaces the last one in the
/// session's list of `ended` requests. A request with an unknown outcome stays.
fn add_cooldown(ended: &mut Vec<Ended>, cooldown: Ended) {
    ended.retain(|last| {
        let is_same_customer = last.guest == cooldown.guest;
        let is_replaced = is_same_customer && last.cooldown_until <= cooldown.cooldown_until;
        last.unknown.is_some() || !is_replaced
    });
    if ended.len() < TRIES_MAX {
        ended.push(cooldown);
    }
}

/// Whether the request in the `session` record has ended after `run`, or still blocks the session.
fn ends_after(session: &Record, run: &ObservedRun, env: &Env) -> bool {
    let is_taken =
        matches!(session.state, State::InProgress { .. }) && !session.is_past_session(env.now);
    session.changed_at > run.ended_at || is_taken
}

/// Lists `run` as an attempt of one key, whose record is `tried`, or new. The key's state becomes
/// that of `run` only if [`Strength`] allows it. `None` if no record can be made of the run's
/// claim.
fn add_to_try(tried: Option<Record>, run: &ObservedRun, fence: Fence, env: &Env) -> Option<Record> {
    let mut tried = match tried {
        Some(tried) => with_latest_attempt_listed(tried, run, env),
        None => without_attempts(run, fence)?,
    };

    let mut strength = Strength::of_record(&tried, env);
    // The decline of one card says nothing about another card that has had the same key. So if a
    // different request may have had an effect, this run's failure must not replace its state.
    if !is_same_request(&tried, run) && tried.may_have_acted() {
        strength = strength.max(Strength::Failed);
        if run.fate().may_have_acted() {
            tried.attempts.set_fate(Fate::Unknown, |attempt| attempt.fate == Fate::Partial);
        }
    }

    let number = append_attempt(&mut tried, run, fence, env);
    // After this failure the service may know the key, so no different request may take it.
    if run.result.as_ref().is_err_and(|fail| fail.kind.binds_key()) {
        tried.bind_to_request();
    }

    // A state that lets a retry run gives way to any request, even to one that is no stronger.
    if strength == Strength::RetryRuns || strength < Strength::of_run(run) {
        take_over(&mut tried, run, env);
        tried.fence = fence;
        tried.attempt = number;
    }
    if tried.may_have_acted() {
        // Never ask the service: it got no upstream key in observe mode, and would say "not done"
        // although it has paid.
        tried.leave_to_person();
    }
    Some(tried)
}

fn is_same_request(tried: &Record, run: &ObservedRun) -> bool {
    let stored = &tried.candidate.fingerprint;
    run.claim.candidates.iter().any(|candidate| candidate.fingerprint == *stored)
}

/// Lists `run` as the next attempt of `tried`, and returns that attempt's number.
fn append_attempt(tried: &mut Record, run: &ObservedRun, fence: Fence, env: &Env) -> u32 {
    let numbers = tried.attempts.iter().map(|attempt| attempt.number);
    let number = numbers.fold(tried.attempt, u32::max).saturating_add(1);
    tried.attempts.put(Attempt {
        fate: run.fate(),
        status: run.status(),
        call: Call::Ended,
        ..Attempt::unreported(fence, number, env.now)
    });
    number
}

/// A new, retryable record for the request of `run`, with no attempts yet.
fn without_attempts(run: &ObservedRun, fence: Fence) -> Option<Record> {
    let mut record =
        claim::claim(None, &run.claim, &Env { now: run.began_at, ..Env::default() }).record?;
    if record.is_order() && record.try_key().is_none() {
        // Make the upstream key unique. Operators identify each payment of an order by its derived
        // key, which requests without an idempotency key would otherwise share.
        record.candidate.upstream_key =
            later_upstream_key(&record.candidate.upstream_key, fence.0 as u32);
    }

    let state = State::Retryable {
        last_status: None,
        not_before: run.began_at,
        unknown: false,
        released: false,
    };
    Some(Record { execution: ExecutionId::OBSERVED, attempt: 0, sent: 0, state, ..record })
}

/// Copies the result of `tried` into its `attempts`, because `run` may replace that result or
/// follow its redirect. Also passes the key on to `run`, where enforce mode would.
fn with_latest_attempt_listed(mut tried: Record, run: &ObservedRun, env: &Env) -> Record {
    tried.complete_old_fingerprint(&run.claim);
    let State::Completed { outcome, by } = &tried.state else { return tried };
    if *by != CompletedBy::Operator && tried.attempts.iter().next().is_none() {
        tried.attempts.put(Attempt {
            fate: Fate::of_result(outcome.kind),
            status: Some(outcome.status),
            call: Call::Ended,
            ..tried.attempt_with(tried.fence, env)
        });
    }

    // As in enforce mode, the key passes to this request if it follows the stored redirect, or if
    // the stored result has refused a webhook with another body.
    let claim = with_upstream_key_of(&tried.candidate, &run.claim);
    if let Some(freed) = forgery::without_refusal(&tried, &claim, env) {
        return freed;
    }
    hand_over(&tried, &claim, env).unwrap_or(tried)
}

/// Makes the observe-mode request `run` the owner of the key.
fn take_over(tried: &mut Record, run: &ObservedRun, env: &Env) {
    let ObservedRun { claim, result, .. } = run;
    tried.note_unreported_attempt(env);
    if !tried.is_observed() {
        tried.history.remember(tried.execution, tried.fence);
        tried.bind_to_request();
    }

    if let Some(candidate) = claim.candidates.first() {
        if candidate.fingerprint.secret != tried.candidate.fingerprint.secret {
            tried.candidate.upstream_key.clone_from(&candidate.upstream_key);
        }
        tried.candidate.fingerprint = candidate.fingerprint.clone();
        tried.candidate.recipe = candidate.recipe;
    }

    tried.terms = Terms {
        on_ambiguous: tried.terms.on_ambiguous.max(claim.terms.on_ambiguous),
        strangers: Strangers::strictest(tried.terms.strangers, claim.terms.strangers),
        second_person: tried.terms.second_person || claim.terms.second_person,
        ..claim.terms
    };
    tried.execution = ExecutionId::OBSERVED;
    tried.sent = 0;
    tried.closed = 0;
    tried.subject.clone_from(&claim.subject);
    tried.gateway.clone_from(&claim.gateway);
    if let Some(fields) = &mut tried.of_order {
        fields.own_state = None;
        fields.is_reopened = false;
    }

    let state = match result {
        Ok(outcome) => State::Completed {
            outcome: outcome.clone(),
            by: CompletedBy::Execution(ExecutionId::OBSERVED),
        },
        Err(fail) => State::Retryable {
            last_status: fail.status,
            not_before: env.now,
            unknown: tried.may_have_succeeded(),
            released: false,
        },
    };
    tried.enter_as_is(state, env);
}
