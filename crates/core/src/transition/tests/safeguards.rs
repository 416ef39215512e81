//! Single cases for the safety rules (`Safeguard`) of a record's state transitions.

use std::time::Duration;

use super::fixture::*;
use crate::fingerprint::Candidate;
use crate::operation::{
    Claim, Fail, FailKind, FilterEvent, OperatorEvent, OperatorReply, Reply, Verdict,
};
use crate::record::{Fence, HISTORY_MAX, OnAmbiguous};
use crate::time::micros;
use crate::transition::swap;
use crate::transition::verdict;

fn mismatch() -> Reply {
    Reply::NotClaimed(Verdict::Mismatch(Vec::new()))
}

/// Another request under the same key, with stricter settings.
fn other_request(number: u8) -> Claim {
    let mut other = claim(number, HOLD);
    other.candidates = vec![candidate(2)];
    other.terms.attempts_max = 1;
    other
}

// --- the fingerprint is compared before anything else ---

#[test]
fn another_request_is_a_mismatch_and_changes_nothing_once_the_key_may_have_had_an_effect() {
    let (mut failed, ticket) = live(REEXECUTE);
    failed.fail(&ticket, FailKind::Ambiguous);
    let stores = [
        live(REEXECUTE),
        lost(REEXECUTE),
        lost(HOLD),
        completed(),
        (failed, ticket),
        held(),
        held_by_lost_lease(),
    ];
    for (mut store, _) in stores {
        assert_eq!(store.claim(other_request(3)), mismatch());
        assert!(!store.changed, "neither the state nor the terms: {store:?}");
        assert_eq!(store.claim(other_request(1)), mismatch(), "also to the owner's own id");
        assert!(!store.changed);
    }
}

#[test]
fn a_claim_without_any_fingerprint_matches_nothing() {
    let (mut store, _) = completed();
    let mut bare = claim(2, REEXECUTE);
    bare.candidates.clear();
    assert_eq!(store.claim(bare), Reply::NotClaimed(Verdict::RuleChanged));
}

#[test]
fn a_record_matches_under_any_of_a_gateways_secrets_and_keeps_its_original_fingerprint() {
    let of = |secret: &str, request: u8| {
        let mut candidate = candidate(request);
        secret.clone_into(&mut candidate.fingerprint.secret);
        candidate.upstream_key = format!("derived-{secret}");
        candidate
    };
    let rotating = |number: u8, candidates: Vec<Candidate>| {
        let mut claim = claim(number, REEXECUTE);
        claim.candidates = candidates;
        claim
    };
    let mut store = Store::new();
    let first = granted(store.claim(rotating(1, vec![of("old", 1)])));
    store.fail(&ticket(1, &first), FailKind::NotDone);
    let next = granted(store.claim(rotating(2, vec![of("new", 1), of("old", 1)])));
    assert_eq!(next.candidate, of("old", 1), "every execution carries the same derived key");
    assert_eq!(
        store.claim(rotating(3, vec![of("new", 1)])),
        Reply::NotClaimed(Verdict::RuleChanged)
    );
}

// --- an execution is granted a claim only once ---

#[test]
fn a_replaced_execution_never_claims_again() {
    let (mut store, _) = lost(REEXECUTE);
    let second = store.claimed(2, REEXECUTE);
    store.pass(LEASE);
    assert_eq!(store.claim(claim(1, REEXECUTE)), Reply::NotClaimed(Verdict::Spent));
    store.fail(&second, FailKind::NotDone);
    assert_eq!(store.claim(claim(1, REEXECUTE)), Reply::NotClaimed(Verdict::Spent));
    assert_eq!(store.owner(), (execution(2), second.fence));
}

#[test]
fn an_execution_whose_claim_was_refused_may_claim_again() {
    let (mut store, first) = live(REEXECUTE);
    store.claim(claim(2, REEXECUTE));
    store.fail(&first, FailKind::NotDone);
    assert_eq!(granted(store.claim(claim(2, REEXECUTE))).attempt, 2);
}

#[test]
fn the_last_executions_are_remembered_in_a_bounded_history() {
    let mut store = Store::new();
    for number in 0..40 {
        let mut next = claim(number, REEXECUTE);
        next.terms.attempts_max = 100;
        let claimed = granted(store.claim(next));
        store.fail(&ticket(number, &claimed), FailKind::NotDone);
    }
    assert_eq!(store.the_record().history.iter().len(), HISTORY_MAX);
    for number in 40 - HISTORY_MAX as u8..40 {
        assert_eq!(store.claim(claim(number, REEXECUTE)), Reply::NotClaimed(Verdict::Spent));
    }
}

// --- the fencing token never restarts ---

#[test]
fn the_fencing_token_keeps_rising_after_a_key_is_deleted() {
    let (mut store, first) = retryable(REEXECUTE);
    assert_eq!(store.forget(), OperatorReply::Forgotten);
    let next = granted(store.claim(claim(2, REEXECUTE)));
    assert!(next.fence > first.fence);
    assert_eq!((next.attempt, next.sent), (1, 1), "it is another operation now");
}

#[test]
fn the_fencing_token_keeps_rising_after_the_record_expires() {
    let (mut store, first) = completed();
    store.pass(TTL + Duration::from_micros(2));
    assert!(store.claimed(2, REEXECUTE).fence > first.fence);
}

#[test]
fn the_fencing_token_rises_even_if_the_clock_stands_still_or_goes_back() {
    let (mut store, first) = retryable(REEXECUTE);
    store.release(false);
    store.env.now.0 -= micros(3_600 * SECOND);
    assert_eq!(store.claimed(2, REEXECUTE).fence, Fence(first.fence.0 + 1));
}

// --- an operator's change needs the fencing token and revision that the operator saw ---

#[test]
fn an_operators_action_is_rejected_if_the_fencing_token_changed_since_they_read_the_key() {
    let (mut store, _) = lost(REEXECUTE);
    let seen = store.seen();
    store.claimed(2, REEXECUTE);
    store.pass(LEASE);
    for force in [false, true] {
        let release = release(force);
        assert_eq!(store.operator(seen, release), OperatorReply::Changed);
        let resolve = OperatorEvent::Resolve { outcome: outcome(99), force };
        assert_eq!(store.operator(seen, resolve), OperatorReply::Changed);
    }
    assert_eq!(store.operator(seen, OperatorEvent::Forget), OperatorReply::Changed);
    assert!(!store.changed);
}

#[test]
fn an_operators_action_is_rejected_if_the_keys_state_changed_but_its_fencing_token_did_not() {
    let (mut store, first) = live(HOLD);
    let seen = store.seen();
    store.fail(&first, FailKind::Ambiguous);
    assert_eq!(store.seen().fence, seen.fence);
    let release = release(true);
    assert_eq!(store.operator(seen, release), OperatorReply::Changed);
}

#[test]
fn every_transition_but_a_renewal_raises_the_revision() {
    let (mut store, first) = live(REEXECUTE);
    assert_eq!(store.seen().revision, 1);
    store.renew(&first);
    assert_eq!(store.seen().revision, 1);
    store.claim(claim(2, HOLD));
    assert_eq!(store.seen().revision, 2, "stricter terms");
    store.pass(LEASE);
    store.claim(claim(2, HOLD));
    assert_eq!(store.seen().revision, 3, "held");
    store.renew(&first);
    assert_eq!(store.seen().revision, 4, "back in progress");
    store.fail(&first, FailKind::NotDone);
    assert_eq!(store.seen().revision, 5, "retryable");
    store.claimed(3, HOLD);
    assert_eq!(store.seen().revision, 6, "claimed");
    store.release(true);
    assert_eq!(store.seen().revision, 7, "released");
    store.resolve(false);
    assert_eq!(store.seen().revision, 8, "resolved");
}

// --- a key keeps the strictest settings of all its claims ---

#[test]
fn later_claims_only_make_a_keys_settings_stricter() {
    let (mut store, _) = live(REEXECUTE);
    let of = |on_ambiguous: OnAmbiguous, attempts_max: u32| {
        let mut claim = claim(2, on_ambiguous);
        claim.terms.attempts_max = attempts_max;
        claim
    };
    let in_force = |store: &Store| {
        let terms = store.the_record().terms;
        (terms.on_ambiguous, terms.attempts_max)
    };
    store.claim(of(REEXECUTE, 9));
    assert_eq!(in_force(&store), (REEXECUTE, 5));
    store.claim(of(HOLD, 9));
    assert_eq!(in_force(&store), (HOLD, 5));
    store.claim(of(REEXECUTE, 2));
    assert_eq!(in_force(&store), (HOLD, 2));
    store.pass(LEASE);
    assert_eq!(
        store.claim(of(REEXECUTE, 9)),
        Reply::NotClaimed(Verdict::Held { last_status: None })
    );
}

#[test]
fn a_rule_that_blocks_unknown_outcomes_also_blocks_a_key_that_lost_its_lease_under_reexecute() {
    let (mut store, _) = lost(REEXECUTE);
    let held = Reply::NotClaimed(Verdict::Held { last_status: None });
    assert_eq!(store.claim(claim(2, HOLD)), held);
    assert_eq!(store.claim(claim(3, REEXECUTE)), held);
}

#[test]
fn a_rule_that_blocks_unknown_outcomes_also_blocks_one_that_a_laxer_rule_left_retryable() {
    let (mut store, first) = live(REEXECUTE);
    let fail =
        Fail { status: Some(504), retry_after: SECOND, ..failure(&first, FailKind::Ambiguous) };
    store.filter(FilterEvent::Fail(fail));
    let held = Reply::NotClaimed(Verdict::Held { last_status: Some(504) });
    assert_eq!(store.claim(claim(2, HOLD)), held);
    assert_eq!(store.claim(claim(3, REEXECUTE)), held);
    assert_eq!(store.counts.holds, 1);
    assert_eq!(store.complete(&first), Reply::Reported, "its outcome is still welcome");
}

#[test]
fn a_released_key_runs_although_its_rule_blocks_retries_of_unknown_outcomes() {
    let (mut store, first) = live(REEXECUTE);
    store.fail(&first, FailKind::Ambiguous);
    store.release(false);
    assert_eq!(granted(store.claim(claim(2, HOLD))).attempt, 2);
}

#[test]
fn a_claim_does_not_change_the_settings_of_a_completed_key() {
    let (mut store, _) = completed();
    store.claim(claim(2, HOLD));
    assert!(!store.changed);
}

#[test]
fn the_latest_claim_sets_the_keys_lease_and_retention() {
    let (mut store, _) = retryable(REEXECUTE);
    let mut shorter = claim(2, REEXECUTE);
    shorter.terms.lease = SECOND;
    shorter.terms.ttl = 60 * SECOND;
    assert_eq!(granted(store.claim(shorter)).lease_left, SECOND);
    assert_eq!(store.the_record().terms.ttl, 60 * SECOND);
}

// --- an outage is not a lost lease ---

#[test]
fn after_a_store_outage_no_running_key_is_taken_over_until_a_whole_lease_has_passed() {
    for policy in [REEXECUTE, HOLD] {
        let (mut store, first) = live(policy);
        store.outage(10 * LEASE);
        let Reply::NotClaimed(Verdict::InProgress { lease_left: lease_left_us, .. }) =
            store.claim(claim(2, policy))
        else {
            panic!("taken over")
        };
        assert_eq!(lease_left_us, LEASE - Duration::from_micros(1));
        assert_eq!(store.release(false), OperatorReply::Live, "nor by an operator");
        let mut other = store.clone();
        assert_eq!(store.complete(&first), Reply::Reported, "its owner is back");
        other.pass(LEASE);
        let late = other.claim(claim(2, policy));
        assert!(!matches!(late, Reply::NotClaimed(Verdict::InProgress { .. })), "{late:?}");
    }
}

#[test]
fn a_store_outage_does_not_extend_the_lease_that_is_reported_to_its_owner() {
    let (mut store, _) = live(REEXECUTE);
    store.outage(LEASE / 2);
    let again = granted(store.claim(claim(1, REEXECUTE)));
    assert_eq!(again.lease_left, LEASE / 2 - Duration::from_micros(1));
    assert!(!store.changed);
}

#[test]
fn a_store_outage_does_not_shorten_a_lease() {
    let (mut store, _) = live(REEXECUTE);
    store.outage(SECOND);
    let left = store.the_record().lease_until(store.env.resumed_at);
    assert_eq!(left, Some(store.env.now.plus(LEASE)));
    let (mut store, first) = live(REEXECUTE);
    store.outage(SECOND);
    store.pass(SECOND);
    store.renew(&first);
    let left = store.the_record().lease_until(store.env.resumed_at);
    assert_eq!(left, Some(store.env.now.plus(LEASE)));
}

// --- the reply to an execution that has lost its claim carries the key's current state ---

#[test]
fn an_execution_with_a_stale_fencing_token_gets_the_keys_current_state_like_a_refused_claim() {
    let (mut store, first) = lost(REEXECUTE);
    let second = store.claimed(2, REEXECUTE);
    for kind in [FailKind::NotDone, FailKind::Ambiguous] {
        let mut store = store.clone();
        store.fail(&second, kind);
        let Reply::Fenced(told) = store.renew(&first) else { panic!("not fenced") };
        assert_eq!(told, verdict(store.the_record(), &store.env));
    }
    store.complete(&second);
    assert_eq!(store.renew(&first), Reply::Fenced(replay(2)));
    assert_eq!(store.fail(&first, FailKind::Ambiguous), Reply::Fenced(replay(2)));
}

#[test]
fn after_a_key_is_deleted_and_reused_the_old_request_cannot_set_or_read_its_response() {
    // Execution 2 took over from 1. Then the key was deleted, and another request has it now.
    let (mut store, first) = lost(REEXECUTE);
    let second = store.claimed(2, REEXECUTE);
    store.fail(&second, FailKind::NotDone);
    store.forget();
    let other = other_request(3);
    let third = ticket(3, &granted(store.claim(other)));
    let fenced = Reply::Fenced(Verdict::Mismatch(Vec::new()));
    assert_eq!(store.complete(&first), fenced);
    assert_eq!(store.renew(&first), fenced);
    assert_eq!(store.fail(&first, FailKind::Ambiguous), fenced);
    store.complete(&third);
    assert_eq!(store.complete(&first), fenced, "not the other request's response");
    assert_eq!(store.counts.suspected_duplicates, 1, "by the take-over before");
    assert_eq!(store.claim(other_request(4)), Reply::NotClaimed(replay(3)));
}

#[test]
fn a_failure_report_without_a_fingerprint_never_gets_the_stored_response() {
    let (mut store, _) = completed();
    let fenced = Reply::Fenced(Verdict::Mismatch(Vec::new()));
    assert_eq!(store.filter(FilterEvent::Fail(unheard(2))), fenced);
}

#[test]
fn deciding_a_stuck_key_needs_a_second_operators_approval_once_any_claim_has_required_it() {
    let (mut store, _) = held();
    for (number, second_person) in [(2, true), (3, false)] {
        let mut retry = claim(number, HOLD);
        retry.terms.second_person = second_person;
        store.claim(retry);
        assert!(store.the_record().terms.second_person);
    }
}

#[test]
fn a_slow_write_shortens_the_lease_in_the_reply() {
    let (mut store, ticket) = live(HOLD);
    let mut reply = store.renew(&ticket);
    store.pass(SECOND);
    swap::grant_lease(&mut reply, store.the_record(), &store.env);
    assert_eq!(reply, Reply::Renewed { lease_left: LEASE - SECOND });
}

#[test]
fn data_loss_suspends_a_new_key_only_if_its_rule_is_configured_to_stop_after_data_loss() {
    for (heeds_loss, has_loss, is_suspended) in
        [(true, true, true), (true, false, false), (false, true, false)]
    {
        let mut store = Store::new();
        store.env.has_loss = has_loss;
        assert_eq!(
            store.claim(Claim { heeds_loss, ..claim(1, HOLD) }) == Reply::Suspended,
            is_suspended
        );
    }
}
