//! When a gateway must send a *brief* claim again in full.
//!
//! Hashing is the dearest part of a claim, and most keys are new. So a request's first claim is
//! brief: it has no digests for redirects, and may have only the fingerprint that a new record would
//! get. The server decides a brief claim only if the full one would be decided alike.

use crate::operation::{Claim, Event, FilterEvent};
use crate::record::Record;

/// Whether `event` is a brief claim that `record` may answer differently from the full claim.
pub(super) fn is_too_brief(record: Option<&Record>, event: &Event) -> bool {
    let (Some(record), Event::Filter { event: FilterEvent::Claim(claim), .. }) = (record, event)
    else {
        return false;
    };
    if !claim.is_brief {
        return false;
    }

    let may_lack_fingerprint = claim.may_omit_fingerprints()
        && !record.tries().all(|tried| has_fingerprint_of(claim, tried));
    record.needs_deliveries() || may_lack_fingerprint
}

/// Whether `claim` has the stored fingerprint, made with the same settings. Further fingerprints
/// then change nothing.
fn has_fingerprint_of(claim: &Claim, tried: &Record) -> bool {
    let stored = &tried.candidate;
    claim
        .candidates
        .iter()
        .any(|own| own.recipe == stored.recipe && own.fingerprint == stored.fingerprint)
}
