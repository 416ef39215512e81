//! Lets a real webhook event take its key from an earlier delivery that may be forged. The event's
//! id is the key, and anyone can send it. Only the service can tell which delivery is real.
//!
//! An attacker can send the id `evt_1` with another content type. The record then has the
//! attacker's fingerprint, and the real `evt_1` would be a mismatch. Instead, the real event takes
//! the key over wherever a retry of the attacker's request could run.
//!
//! A *fingerprint* is a digest of the parts of a request that a retry must repeat.

use std::time::Duration;

use super::{Env, lease_left};
use crate::operation::{Claim, Ticket};
use crate::record::attempts::{Attempt, Call, Fate};
use crate::record::{Record, State};

/// Whether the earlier attempts in `record` may be forgeries of the webhook event in `claim`.
pub(super) fn may_be_forgery_of(record: &Record, claim: &Claim) -> bool {
    record.unresolved() && record.terms.allows_forged_events() && claim.terms.allows_forged_events()
}

/// Whether a webhook delivery with another fingerprint may take the key of `record`. It may after a
/// known failure or an operator's release. After an unknown outcome or a lost gateway, it may only
/// if the rule lets a request run twice.
pub(super) fn gives_way(record: &Record, env: &Env) -> bool {
    let may_run_twice = !record.holds_on_ambiguous();
    match &record.state {
        State::Retryable { unknown, released, .. } => may_run_twice || !unknown || *released,
        State::InProgress { .. } => may_run_twice && lease_left(record, env) == Duration::ZERO,
        State::Completed { .. } | State::Held { .. } => false,
    }
}

/// If the stored result refuses a webhook with another body than that of `claim`, returns a
/// retryable copy of `record`.
///
/// `None` if the refusal stays: it is for this very body, or an earlier attempt may have succeeded
/// and the rule forbids a retry then.
pub(super) fn without_refusal(record: &Record, claim: &Claim, env: &Env) -> Option<Record> {
    let State::Completed { outcome, .. } = &record.state else { return None };
    // `only_for` is a digest of the refused body, and `deliveries` has those of the claim's body.
    let refused_body = outcome.only_for.as_deref()?;
    if claim.deliveries.contains(refused_body) {
        return None;
    }

    let status = Some(outcome.status);
    let mut freed = record.clone();
    let refused = record.attempt_with(record.fence, env);
    freed.attempts.put(Attempt { fate: Fate::NoEffect, status, call: Call::Ended, ..refused });
    if freed.holds_on_ambiguous() && freed.may_have_succeeded() {
        return None;
    }

    // Completing the record erased the client's key, so take the key from the claim.
    freed.subject.key.clone_from(&claim.subject.key);
    // The refused attempt does not count towards `attempts_max`.
    freed.sent = freed.sent.saturating_sub(1);
    freed.state = State::Retryable {
        last_status: status,
        not_before: env.now,
        unknown: false,
        released: false,
    };
    Some(freed)
}

/// Gives the key back to the delivery of `ticket`, by restoring its fingerprint and host. Call this
/// when that delivery reports a success: it was the real one, and a forgery may have taken its key
/// meanwhile.
pub(super) fn give_back(record: &mut Record, ticket: &Ticket) {
    if record.unresolved() && record.terms.allows_forged_events() {
        record.candidate = ticket.candidate.clone();
        record.subject.host.clone_from(&ticket.subject.host);
    }
}
