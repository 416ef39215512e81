//! Completes a fingerprint of which a version up to 0.5.0 has kept only the digest in observe mode.

use crate::operation::Claim;
use crate::record::journal::ObservedRun;
use crate::record::{CompletedBy, Record, State};

/// The version of a fingerprint of which only the digest is known.
pub(super) const UNKNOWN_VERSION: u32 = 0;

/// If `record` has only the digest of its fingerprint, fills in the rest from `claim`, so that
/// requests can be compared with the record and an operator can resolve it.
pub(crate) fn complete_record(record: &mut Record, claim: &Claim) {
    let stored = &record.candidate.fingerprint;
    let is_resolved = matches!(record.state, State::Completed { by: CompletedBy::Operator, .. });
    if stored.version != UNKNOWN_VERSION || is_resolved {
        return;
    }

    let digest = stored.digest;
    let same = claim.candidates.iter().find(|candidate| candidate.fingerprint.digest == digest);
    let Some(mut candidate) = same.or(claim.candidates.first()).cloned() else { return };
    // The claim is a different request. Keep the stored digest, so that the two still differ.
    if same.is_none() {
        candidate.fingerprint.version = UNKNOWN_VERSION;
        candidate.fingerprint.digest = digest;
    }

    if record.is_order() {
        candidate.derived_key.clone_from(&record.candidate.derived_key);
    } else if record.subject.label.is_empty() {
        record.subject.label.clone_from(&claim.subject.label);
    }
    record.candidate = candidate;

    record.subject.order = claim.subject.order.or(record.subject.order);
    record.subject.scope = claim.subject.scope;
    record.subject.host.clone_from(&claim.subject.host);
    record.terms.held_ttl_us = record.terms.held_ttl_us.max(claim.terms.held_ttl_us);
    record.terms.second_person |= claim.terms.second_person;
}

/// If an older filter sent only the fingerprint's digest, copies the rest from `record`, so that
/// both can be compared.
pub(crate) fn complete_fingerprint(run: &mut ObservedRun, record: Option<&Record>) {
    if let Some(record) = record
        && let [own] = run.claim.candidates.as_mut_slice()
        && own.fingerprint.version == UNKNOWN_VERSION
    {
        let digest = own.fingerprint.digest;
        *own = record.candidate.clone();
        own.fingerprint.digest = digest;
    }
}
