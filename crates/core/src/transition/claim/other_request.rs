//! Handles a claim that reuses a key for a different request.
//!
//! A *claim* asks for the right to run a request. Requests are compared by *fingerprint*, a digest
//! of what a retry must repeat. A claim has several (`candidates`), one for each secret and version
//! of the settings. A different request usually gets `Mismatch`, but takes the key if the earlier
//! request had no effect, was redirected to it, or may be a forged webhook.

use std::time::Duration;

use super::{decide, hold, not_claimed, tighten_terms};
use crate::operation::{Claim, Detour, Reply, Verdict};
use crate::record::{Record, State, Subject};
use crate::transition::handover::hand_over;
use crate::transition::{Env, Step, forgery, lease_left};

/// Decides a claim that reuses a key for a different request. The record changes only if that
/// request gets the key and runs. The one exception: if a webhook finds that a possibly forged
/// delivery has lost its lease, the key can be held for an operator.
pub(super) fn claim(record: Record, claim: &Claim, env: &Env) -> Step {
    if let Some(replay) = replay_of_redirect(&record, claim) {
        return Step::unchanged(Some(record), Reply::NotClaimed(replay));
    }

    let reply = reply_to_other_fingerprint(&record, claim);
    // While a rule change rolls out, old and new gateways compute different fingerprints. They must
    // not take the key from each other, even if its request has had no effect.
    let is_rule_changing = reply == Reply::NotClaimed(Verdict::RuleChanged) && record.unresolved();
    if !is_rule_changing && let Some(mut handed_over) = hand_over(&record, claim, env) {
        tighten_terms(&mut handed_over, &claim.terms, env);
        let step = decide(handed_over, claim, env);
        if let Reply::Claimed(_) = step.reply {
            return step;
        }
        // The new request is not allowed to run now, so the key still belongs to the request that
        // used it before.
        return Step::unchanged(Some(record), step.reply);
    }

    if matches!(reply, Reply::NotClaimed(Verdict::Mismatch(_)))
        && forgery::may_be_forgery_of(&record, claim)
    {
        return wait_behind_forgery(record, env);
    }
    Step::unchanged(Some(record), reply)
}

/// `POST /a` got a 307, and the key passed to `POST /b`. A retry of `POST /a` gets the 307 again.
fn replay_of_redirect(record: &Record, claim: &Claim) -> Option<Verdict> {
    let hop = record.hops().iter().rfind(|hop| claim.is_request_of(&hop.candidate))?;
    if record.leads_to(claim) {
        // No replay: the claim has the fingerprint of an earlier redirected request, but follows
        // the latest redirect.
        return None;
    }
    Some(Verdict::Completed(hop.outcome.clone()))
}

/// Answers a webhook whose key is still taken by an earlier, possibly forged delivery. The webhook
/// is treated as a duplicate, not as a fingerprint mismatch.
fn wait_behind_forgery(record: Record, env: &Env) -> Step {
    let is_in_progress = matches!(record.state, State::InProgress { .. });
    let is_lease_lost = is_in_progress && lease_left(&record, env) == Duration::ZERO;
    if is_lease_lost && record.holds_on_ambiguous() {
        return hold(record, State::Held { last_status: None, lost_lease: true }, env);
    }
    not_claimed(record, env)
}

/// The reply to a claim whose fingerprints differ from the stored one: a mismatch, "the rule has
/// changed", or a request to claim again in another form. Different fingerprints prove a different
/// request only if they were made in the same way.
fn reply_to_other_fingerprint(record: &Record, claim: &Claim) -> Reply {
    let stored = &record.candidate;
    // The stored fingerprint has the first format. Ask for one in that format.
    if claim.candidates.iter().any(|candidate| candidate.has_replaced(stored)) {
        return Reply::ClaimAgain(Detour::FirstFraming);
    }

    // Comparable fingerprints have the same secret and settings. Without one, a request to the same
    // endpoint may be a true retry, which must not be told that its key was reused.
    let comparable = claim.candidates.iter().find(|candidate| candidate.is_comparable(stored));
    let Some(comparable) = comparable else {
        if is_another_endpoint(&record.subject, &claim.subject) {
            return Reply::NotClaimed(Verdict::Mismatch(claim.differences(stored)));
        }
        return Reply::NotClaimed(Verdict::RuleChanged);
    };

    // A fingerprint in the first format has no checksum of its settings (`recipe`), and the filter
    // cannot hash it again for another host.
    let can_claim_again = comparable.recipe != 0;
    if can_claim_again && record.subject.host != claim.subject.host {
        // The fingerprints may differ only in how the requests spell their host.
        return Reply::ClaimAgain(Detour::Host(record.subject.host.clone()));
    }
    Reply::NotClaimed(Verdict::Mismatch(claim.differences(stored)))
}

/// Whether the key is reused at another endpoint. Two rules can make different fingerprints
/// although no rule has changed. Some rules do not store method and path, and then the rules' names
/// decide.
fn is_another_endpoint(stored: &Subject, claimed: &Subject) -> bool {
    let are_requests_known = !stored.request.is_empty() && !claimed.request.is_empty();
    if are_requests_known { stored.request != claimed.request } else { stored.rule != claimed.rule }
}
