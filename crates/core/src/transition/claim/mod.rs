//! Decides a *claim*, by which a gateway asks whether a request may run. If not, the client gets a
//! replay or an error.
//!
//! [`decide`] answers that for the request that has the key. [`attempt`] grants the claim,
//! [`other_request`] handles a different request, and [`moved`] handles a key that has moved to
//! another name in the store.
//!
//! An *execution* is a gateway's work on one request, and owns the key for a *lease*. *Terms* are
//! the rule's settings that are stored with the key. `holds_on_ambiguous` is true if they forbid a
//! retry after an unknown outcome. `env.is_enabled` is always true in a server. Only tests turn a
//! safeguard off, to show that it is needed.

mod attempt;
mod moved;
mod other_request;

pub(super) use moved::claim_moved_key;

use std::time::Duration;

use attempt::LastAttempt;

use super::{Env, Safeguard, Step, forgery, lease_left, verdict};
use crate::operation::{Claim, Reply, Verdict};
use crate::record::counter::Counter;
use crate::record::{Record, State, Strangers, Terms};

/// Decides `claim` for the key with this `record`, which is `None` for a new key.
pub(super) fn claim(record: Option<Record>, claim: &Claim, env: &Env) -> Step {
    let Some(mut record) = record else { return attempt::first(claim, env) };

    // The stored result refuses a webhook with another body, which may have been forged. Decide as
    // if that refusal were retryable, and keep it unless this claim is granted.
    if let Some(freed) = forgery::without_refusal(&record, claim, env) {
        let step = self::claim(Some(freed), claim, env);
        let is_granted = matches!(step.reply, Reply::Claimed(_));
        return if is_granted { step } else { Step::unchanged(Some(record), step.reply) };
    }

    let has_other_fingerprint =
        !claim.is_request_of(&record.candidate) && env.is_enabled(Safeguard::MismatchFirst);
    // Two steps (hops) of a chain of redirects are different requests, even with one fingerprint.
    if has_other_fingerprint || record.is_at_other_hop(claim) {
        return other_request::claim(record, claim, env);
    }

    let are_terms_stricter = tighten_terms(&mut record, &claim.terms, env);
    if are_terms_stricter {
        // The server may now ask the service about this key, and needs the rule's `outcomes` to
        // read the answer.
        record.take_outcomes_of(claim);
    }

    let mut step = decide(record, claim, env);
    step.changed |= are_terms_stricter;
    step
}

impl Record {
    /// Copies the rule's `outcomes` setting from `claim`. Keeps the stored setting if the claim has
    /// none, as from a gateway with an older configuration.
    fn take_outcomes_of(&mut self, claim: &Claim) {
        if claim.subject.outcomes.is_some() {
            self.subject.outcomes.clone_from(&claim.subject.outcomes);
        }
    }
}

/// Decides a claim whose fingerprint matches the record.
fn decide(record: Record, claim: &Claim, env: &Env) -> Step {
    // The network can repeat a claim, so the record may know the claim's execution already.
    let claims_once = env.is_enabled(Safeguard::ClaimsOnce);
    let is_latest_execution = claims_once && record.execution == claim.execution;
    let is_past_execution = claims_once && record.history.has(&claim.execution);
    let has_claimed_before = is_latest_execution || is_past_execution;

    match record.state {
        State::Completed { .. } => not_claimed(record, env),

        State::InProgress { .. } if is_latest_execution => attempt::grant_again(record, env),
        State::InProgress { .. } if lease_left(&record, env) > Duration::ZERO => {
            not_claimed(record, env)
        }
        // In the next three cases, the owner has lost its lease.
        State::InProgress { .. } if is_past_execution => spent(record),
        State::InProgress { .. } if record.holds_on_ambiguous() => {
            hold(record, State::Held { last_status: None, lost_lease: true }, env)
        }
        State::InProgress { .. } => attempt::take_over(record, claim, env),

        State::Held { .. } | State::Retryable { .. } if has_claimed_before => spent(record),
        State::Held { .. } => not_claimed(record, env),
        State::Retryable { last_status, not_before, unknown, released } => {
            if unknown && !released && record.holds_on_ambiguous() {
                // The key's old settings allowed a re-execution, but this claim has made them
                // stricter.
                return hold(record, State::Held { last_status, lost_lease: false }, env);
            }

            // Duplicates that waited for the failed attempt share its failure, so that a burst of
            // them does not use up the attempts. They do run after an operator's release, or the
            // service's "not done" (`is_closed`).
            let has_waited_for_the_failure = claim.waited && !released && !record.is_closed();
            let is_too_early = env.now < not_before;
            if has_waited_for_the_failure || is_too_early {
                return not_claimed(record, env);
            }

            let last_attempt = LastAttempt { status: last_status, may_have_succeeded: unknown };
            attempt::next(record, claim, last_attempt, env)
        }
    }
}

/// Holds the key for an operator, because the outcome is unknown and the rule forbids a retry.
fn hold(mut record: Record, held: State, env: &Env) -> Step {
    record.enter(held, env);
    let reply = Reply::NotClaimed(verdict(&record, env));
    Step::changed(Some(record), reply).counting(Counter::Holds)
}

/// The request does not run, and its client gets what the record says.
fn not_claimed(record: Record, env: &Env) -> Step {
    let reply = Reply::NotClaimed(verdict(&record, env));
    Step::unchanged(Some(record), reply)
}

/// Rejects a claim whose execution has owned the key before: an execution never gets the key twice.
fn spent(record: Record) -> Step {
    Step::unchanged(Some(record), Reply::NotClaimed(Verdict::Spent))
}

/// Gives a key without a result the strictest of its stored settings and the `claimed` ones.
/// Returns whether they changed.
fn tighten_terms(record: &mut Record, claimed: &Terms, env: &Env) -> bool {
    if !record.unresolved() || !env.is_enabled(Safeguard::StrictestTerms) {
        return false;
    }

    let strictest = Terms {
        on_ambiguous: record.terms.on_ambiguous.max(claimed.on_ambiguous),
        attempts_max: record.terms.attempts_max.min(claimed.attempts_max),
        strangers: Strangers::strictest(record.terms.strangers, claimed.strangers),
        second_person: record.terms.second_person || claimed.second_person,
        ..record.terms
    };
    if strictest == record.terms {
        return false;
    }

    record.terms = strictest;
    record.revision = record.revision.saturating_add(1);
    true
}
