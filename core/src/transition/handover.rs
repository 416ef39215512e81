//! When a key passes to a different request: it is free, or the request follows its redirect.

use super::{Env, Safeguard, forgery};
use crate::fingerprint::{Candidate, Fingerprint};
use crate::operation::{Claim, Verdict};
use crate::record::{HOPS_MAX, Hop, Record, Sealed, State, Trail};

/// The largest redirect that a record keeps, since every renewal writes it again.
const HOP_BYTES_MAX: usize = 32 * 1024;

/// The record as if it waited for a retry of `claim`. `None` if the key stays with its request.
pub(super) fn hand_over(record: &Record, claim: &Claim, env: &Env) -> Option<Record> {
    let trail = record.trail.as_ref()?;
    let has_claimed = record.execution == claim.execution || record.history.has(&claim.execution);
    let may_pass = match &record.state {
        _ if record.may_be_forgery_of(claim) => forgery::gives_way(record, env),
        State::Retryable { unknown: false, .. } => {
            !record.may_have_acted() || !env.holds(Safeguard::EffectsRemembered)
        }
        State::Completed { outcome, .. } => follows(outcome, trail, claim),
        State::Retryable { .. } | State::InProgress { .. } | State::Held { .. } => false,
    };
    if !may_pass || has_claimed || claim.waited || claim.is_of_older_filter() {
        return None;
    }
    // The upstream's derived key stays.
    let has_secret = |it: &&Candidate| {
        it.derived_key == record.candidate.derived_key
            && it.fingerprint.secret == record.candidate.fingerprint.secret
    };
    let candidate = claim.candidates.iter().find(has_secret)?;
    let mut next = Record { subject: claim.subject.clone(), sent: 0, ..record.clone() };
    if env.holds(Safeguard::FingerprintReplaced) {
        next.candidate = candidate.clone();
    }
    if let State::Completed { outcome, .. } = &record.state {
        let hop = Hop { candidate: record.candidate.clone(), outcome: outcome.clone() };
        next.trail.as_mut()?.hops.push(hop);
        next.note_effect();
        let (last_status, not_before) = (Some(outcome.status), env.now);
        next.state = State::Retryable { last_status, not_before, unknown: false, released: false };
    }
    Some(next)
}

/// A redirect that leads back lets nothing run again.
fn follows(outcome: &Sealed, trail: &Trail, claim: &Claim) -> bool {
    let Some(redirect) = &outcome.redirect else { return false };
    let earlier = trail.hops.iter().filter_map(|hop| hop.outcome.redirect.as_ref());
    claim.deliveries.contains(&redirect.to)
        && earlier.chain([redirect]).all(|it| it.from != redirect.to)
        && trail.hops.len() < HOPS_MAX
        && outcome.text.len() <= HOP_BYTES_MAX
}

impl Record {
    /// The replay for a request that was redirected before the key passed on.
    pub(super) fn redirect_of(&self, fingerprint: &Fingerprint) -> Option<Verdict> {
        let hop = self.hops().iter().rfind(|hop| hop.candidate.fingerprint == *fingerprint)?;
        Some(Verdict::Completed(hop.outcome.clone()))
    }

    /// Whether `claim` follows the stored redirect, and has its fingerprint too.
    pub(super) fn leads_to(&self, claim: &Claim) -> bool {
        let (State::Completed { outcome, .. }, Some(trail)) = (&self.state, &self.trail) else {
            return false;
        };
        follows(outcome, trail, claim) && claim.is_request_of(&self.candidate)
    }

    /// A fingerprint can leave out what a redirect changes, such as the host. Then the delivery
    /// tells the hops apart.
    pub(super) fn is_at_other_hop(&self, claim: &Claim) -> bool {
        let last = self.hops().last().and_then(|hop| hop.outcome.redirect.as_ref());
        let is_behind = self.unresolved()
            && self.redirect_of(&self.candidate.fingerprint).is_some()
            && last.is_some_and(|it| !claim.deliveries.contains(&it.to));
        is_behind || (self.leads_to(claim) && !claim.waited)
    }

    pub(super) fn hops(&self) -> &[Hop] {
        self.trail.as_ref().map_or(&[], |trail| &trail.hops)
    }

    /// Whether the last response asked for the next request, which then needs no budget. The limit
    /// stops a client that never pays.
    pub(super) fn invites(&self) -> bool {
        let State::Retryable { last_status: Some(status), unknown: false, .. } = self.state else {
            return false;
        };
        matches!(status, 307 | 308 | 402) && self.attempt as usize <= HOPS_MAX
    }

    /// Whether an attempt may have had an effect, apart from what the state says.
    pub(crate) fn may_have_acted(&self) -> bool {
        self.trail.as_ref().is_none_or(|trail| trail.may_have_acted)
            || self.history.iter().any(|past| past.suspected)
    }

    /// From now on, the key is never free.
    pub(super) fn note_effect(&mut self) {
        if let Some(trail) = &mut self.trail {
            trail.may_have_acted = true;
        }
    }
}
