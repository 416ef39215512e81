//! When a key passes to a different request: it is free, or the request follows its redirect.
//!
//! * `POST /payments` with the key `order-7` gets 401, which had no effect. The key is *free*, so
//!   the client may correct its request and send it with `order-7` again.
//! * `POST /payments` gets a 307 to `/v2/payments`. The first request becomes a [`Hop`] of the
//!   record, and the key passes to `POST /v2/payments`.
//!
//! A claim's `deliveries` are keyed digests of its request's method, URL and body. A stored
//! redirect has two such digests: `from` for the redirected request, and `to` for the same request
//! at the new URL.
//!
//! `env.is_enabled` is always true in a server. Only tests turn a safeguard off, to show that it is
//! needed.

use super::{Env, Safeguard, forgery};
use crate::fingerprint::{Candidate, Fingerprint};
use crate::operation::{Claim, Verdict};
use crate::record::attempts::{Attempt, Call, Fate};
use crate::record::{HOPS_MAX, Hop, Record, Sealed, State, Trail};

/// The size limit of a redirect response that a record keeps, since every lease renewal rewrites
/// that response.
const HOP_BYTES_MAX: usize = 32 * 1024;

/// A retryable copy of `record` that belongs to the request in `claim`. `None` if the key stays
/// with its request.
pub(super) fn hand_over(record: &Record, claim: &Claim, env: &Env) -> Option<Record> {
    // Only `trail` says whether an earlier attempt had an effect. Old records lack it, and so do
    // records that were restored after data loss.
    let trail = record.trail.as_ref()?;
    if !may_pass_on(record, trail, claim, env) || !may_take_key(record, claim) {
        return None;
    }
    let candidate = candidate_with_same_secret(record, claim)?;

    // The new request starts with no attempts counted towards `attempts_max`.
    let mut handed_over =
        Record { subject: claim.subject.clone(), sent: 0, closed: 0, ..record.clone() };
    if env.is_enabled(Safeguard::FingerprintReplaced) {
        handed_over.candidate = candidate.clone();
    }
    // If the key has no result, the copy is ready. If it is completed, its result is a redirect
    // that the claim follows, and becomes a hop.
    let State::Completed { outcome: redirect, .. } = &record.state else {
        return Some(handed_over);
    };

    let hop = Hop { candidate: record.candidate.clone(), outcome: redirect.clone() };
    handed_over.trail.as_mut()?.hops.push(hop);
    correct_redirected_attempts(&mut handed_over, record, redirect, env);

    handed_over.bind_to_request();
    handed_over.state = State::Retryable {
        last_status: Some(redirect.status),
        not_before: env.now,
        unknown: false,
        released: false,
    };
    Some(handed_over)
}

/// A redirect that the client follows is not a success. So this corrects every attempt that got
/// `redirect` in `handed_over`, the copy of `record`.
fn correct_redirected_attempts(
    handed_over: &mut Record,
    record: &Record,
    redirect: &Sealed,
    env: &Env,
) {
    let fate = fate_once_followed(redirect);
    let status = Some(redirect.status);
    if record.attempts.get(record.fence).is_none() {
        let latest = record.attempt_with(record.fence, env);
        handed_over.attempts.put(Attempt { fate, status, call: Call::Ended, ..latest });
    }
    handed_over
        .attempts
        .set_fate(fate, |attempt| attempt.status == status && attempt.fate.may_be_success());
}

/// The effect of an attempt whose redirect the client has followed. A handler may do its work
/// before it redirects. A 302 is safe: it is followed only to another scheme or port.
const fn fate_once_followed(redirect: &Sealed) -> Fate {
    let may_have_acted = Fate::of_result(redirect.kind).may_have_acted() && redirect.status != 302;
    if may_have_acted { Fate::Partial } else { Fate::NoEffect }
}

/// Whether the key's state allows a different request, the one in `claim`, to take the key over.
fn may_pass_on(record: &Record, trail: &Trail, claim: &Claim, env: &Env) -> bool {
    if forgery::may_be_forgery_of(record, claim) {
        return forgery::gives_way(record, env);
    }
    match &record.state {
        State::Retryable { unknown: false, .. } => {
            !record.is_bound_to_request() || !env.is_enabled(Safeguard::EffectsRemembered)
        }
        State::Completed { outcome, .. } => follows_redirect(outcome, trail, claim),
        State::Retryable { .. } | State::InProgress { .. } | State::Held { .. } => false,
    }
}

/// Whether `claim` is of a kind that can take a key from another request. These cannot: a late copy
/// of an earlier claim, and a duplicate that has waited.
fn may_take_key(record: &Record, claim: &Claim) -> bool {
    let has_claimed_before = record.knows(claim.execution);
    !has_claimed_before && !claim.waited
}

/// The claim's fingerprint under the record's secret. The service must see the same upstream key as
/// before, and the upstream key depends on the secret.
fn candidate_with_same_secret<'a>(record: &Record, claim: &'a Claim) -> Option<&'a Candidate> {
    let stored = &record.candidate;
    claim.candidates.iter().find(|candidate| {
        candidate.upstream_key == stored.upstream_key
            && candidate.fingerprint.secret == stored.fingerprint.secret
    })
}

/// Whether `outcome` is a redirect to the request in `claim`, and the key may follow that redirect.
fn follows_redirect(outcome: &Sealed, trail: &Trail, claim: &Claim) -> bool {
    let Some(redirect) = &outcome.redirect else { return false };
    if outcome.is_success() || !claim.deliveries.contains(&redirect.to) {
        return false;
    }

    // If `/a` leads to `/b` and `/b` back to `/a`, then `/a` must not run again.
    let earlier_redirects = trail.hops.iter().filter_map(|hop| hop.outcome.redirect.as_ref());
    let leads_back = earlier_redirects.chain([redirect]).any(|taken| taken.from == redirect.to);
    let has_room = trail.hops.len() < HOPS_MAX && outcome.text.len() <= HOP_BYTES_MAX;
    !leads_back && has_room
}

/// Whether `state` has a result that a claim's `deliveries` are compared with: a redirect, or a
/// refusal that is replayed only for one webhook body (`only_for`).
fn has_delivery_digest(state: &State) -> bool {
    let State::Completed { outcome, .. } = state else { return false };
    outcome.redirect.is_some() || outcome.only_for.is_some()
}

impl Record {
    /// Whether a claim on this record needs `deliveries`: the digests of its request's method,
    /// address and body. A gateway leaves them out until a record asks for them. `tries` are the
    /// records of an order's keys, or only this record.
    pub(super) fn needs_deliveries(&self) -> bool {
        self.tries().any(|tried| {
            tried.is_observed()
                || !tried.hops().is_empty()
                || has_delivery_digest(&tried.state)
                || has_delivery_digest(tried.own_state())
        })
    }

    /// The stored redirect to replay to the request with `fingerprint`, after the request that
    /// followed the redirect has taken over the key.
    pub(super) fn redirect_of(&self, fingerprint: &Fingerprint) -> Option<Verdict> {
        let hop = self.hops().iter().rfind(|hop| hop.candidate.fingerprint == *fingerprint)?;
        Some(Verdict::Completed(hop.outcome.clone()))
    }

    /// Whether `claim` follows the stored redirect, and has the same fingerprint as the redirected
    /// request.
    pub(super) fn leads_to(&self, claim: &Claim) -> bool {
        let (State::Completed { outcome, .. }, Some(trail)) = (&self.state, &self.trail) else {
            return false;
        };
        follows_redirect(outcome, trail, claim) && claim.is_request_of(&self.candidate)
    }

    /// Whether `claim` is another request than the record's, although it has the same fingerprint.
    ///
    /// Say that the fingerprint ignores the host, and `a.example/pay` redirects to `b.example/pay`.
    /// Both requests then have one fingerprint, and only their redirect digests (`deliveries`) tell
    /// them apart.
    pub(super) fn is_at_other_hop(&self, claim: &Claim) -> bool {
        // The claim follows the stored redirect, but the key still belongs to the request that was
        // redirected.
        let is_ahead = self.leads_to(claim) && !claim.waited;
        is_ahead || self.has_moved_past(claim)
    }

    /// Whether the key has followed a redirect, and `claim` retries a request from before it with
    /// the same fingerprint.
    fn has_moved_past(&self, claim: &Claim) -> bool {
        let Some(last_hop) = self.hops().last() else { return false };
        let Some(last_redirect) = &last_hop.outcome.redirect else { return false };
        let shares_fingerprint_with_hop =
            self.hops().iter().any(|hop| hop.candidate.fingerprint == self.candidate.fingerprint);
        self.unresolved()
            && shares_fingerprint_with_hop
            && !claim.deliveries.contains(&last_redirect.to)
    }

    /// Whether the last response asked the client for another request: a redirect, or a challenge
    /// to log in or to pay. That request is exempt from retry budgets. The attempt limit stops a
    /// client that never answers a challenge. The record has only the status, so other responses
    /// that ask for another request look like failures here.
    pub(super) fn invites_next_request(&self) -> bool {
        let State::Retryable { last_status: Some(status), unknown: false, .. } = self.state else {
            return false;
        };
        matches!(status, 301 | 302 | 307 | 308 | 401 | 402 | 407)
            && self.attempt as usize <= HOPS_MAX
    }

    /// From now on, no different request may take this key.
    pub(super) fn bind_to_request(&mut self) {
        if let Some(trail) = &mut self.trail {
            trail.is_bound = true;
        }
    }
}
