//! A claim under a name that has a mark instead of a record.

use super::{attempt, decide};
use crate::key::identity::Identity;
use crate::operation::{Claim, Detour, Reply, Verdict};
use crate::record::attempts::{Attempt, Call, Fate};
use crate::record::mark::MarkKind;
use crate::record::{ExecutionId, OnAmbiguous, State};
use crate::transition::{Env, Step};

pub(in crate::transition) fn claim_marked_name(mark: &MarkKind, claim: &Claim, env: &Env) -> Step {
    match mark {
        MarkKind::Moved(target) => claim_moved_key(*target, claim, env),
        MarkKind::Order { digest, .. } => {
            Step::unchanged(None, Reply::ClaimAgain(Detour::Order(Some(*digest))))
        }
        MarkKind::Observed { fingerprint, status, .. } => {
            claim_observed_key(fingerprint, *status, claim, env)
        }
    }
}

/// The mark says that the key's record belongs under the name `target`.
fn claim_moved_key(target: Identity, claim: &Claim, env: &Env) -> Step {
    if env.void_mark == Some(target) {
        return attempt::first(claim, env);
    }
    let known_as = claim.previous.iter().position(|previous| Identity::of(previous) == target);
    let reply = match known_as {
        Some(index) => Reply::ClaimAgain(Detour::Name(index)),
        None => Reply::NotClaimed(Verdict::RuleChanged),
    };
    Step::unchanged(None, reply)
}

/// The mark says that a request with `digest` ran while its rule only observed.
fn claim_observed_key(digest: &[u8], status: Option<u16>, claim: &Claim, env: &Env) -> Step {
    let is_same_request =
        claim.candidates.iter().any(|candidate| candidate.fingerprint.digest == digest);
    if !is_same_request {
        let verdict = match (claim.subject.order, status) {
            (None, _) => Verdict::Mismatch,
            (Some(_), Some(status)) => Verdict::OrderCompleted { status },
            (Some(_), None) => Verdict::Held { last_status: None },
        };
        return Step::unchanged(None, Reply::NotClaimed(verdict));
    }
    match status {
        Some(status) => Step::unchanged(None, Reply::NotClaimed(Verdict::Observed { status })),
        None => retry_after_unknown_result(claim, env),
    }
}

/// The observed request was the key's first attempt, and its result is unknown. This makes the record
/// that such an attempt would have left, and treats the claim as a retry.
fn retry_after_unknown_result(claim: &Claim, env: &Env) -> Step {
    let mut first_attempt = attempt::first(claim, env);
    let Some(mut record) = first_attempt.record.take() else { return first_attempt };
    // The observed request had no execution id, and the claim must not take that attempt for its own.
    record.execution = ExecutionId::OBSERVED;
    // The service got the observed request without this record's derived key and fence. It would answer
    // "not done" although that request has paid, so a person decides.
    if record.terms.on_ambiguous == OnAmbiguous::Ask {
        record.terms.on_ambiguous = OnAmbiguous::Hold;
    }
    let observed = Attempt::unreported(record.fence, record.attempt, env.now);
    record.attempts.put(Attempt { fate: Fate::Unknown, call: Call::Ended, ..observed });
    record.state =
        State::Retryable { last_status: None, not_before: env.now, unknown: true, released: false };
    Step { changed: true, ..decide(record, claim, env) }
}
