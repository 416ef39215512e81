//! What an operation does if the store has no record under the key's name, but a [`Placeholder`]: a
//! pointer to where the record is, or an older version's note that the request has run in observe
//! mode.

use super::{Env, Step, apply, claim};
use crate::operation::{Detour, Event, FilterEvent, Reply};
use crate::record::placeholder::{Placeholder, PlaceholderKind};

/// Applies `event` to a key for which the store has a `placeholder` instead of a record. The
/// placeholder is replaced only if the returned step has `changed` set.
#[must_use]
pub fn apply_to_placeholder(placeholder: &Placeholder, event: &Event, env: &Env) -> Step {
    let Event::Filter { event: FilterEvent::Claim(claim), .. } = event else {
        return apply(None, event, env);
    };
    // An expired placeholder, or one from another namespace, is like an empty name.
    if !placeholder.counts(&claim.subject.namespace, env.now) {
        return apply(None, event, env);
    }

    match placeholder.kind {
        PlaceholderKind::Moved(target) => claim::claim_moved_key(target, claim, env),
        // The key belongs to an order, so the gateway must claim that order instead.
        PlaceholderKind::Order { digest, .. } => {
            Step::unchanged(None, Reply::ClaimAgain(Detour::Order(Some(digest))))
        }
        // A record from observe mode needs the digests that recognise a followed redirect.
        PlaceholderKind::Observed { .. } if claim.is_brief => {
            Step::unchanged(None, Reply::ClaimAgain(Detour::InFull))
        }
        PlaceholderKind::Observed { .. } => {
            let step = apply(placeholder.record_for(claim, env.now), event, env);
            // Store the order's record in any case: operators must be able to find an order
            // that has stopped a request.
            Step { changed: step.changed || claim.subject.is_order(), ..step }
        }
    }
}
