//! What *Claim* does in each state of a record.

use std::time::Duration;

use crate::budget::{Budget, Limits};
use crate::operation::{Claim, FailKind, FilterEvent, Reply, Verdict};
use crate::record::{Fence, OnAmbiguous, State};
use crate::transition::tests::fixture::*;

fn in_progress(age: Duration, lease_left: Duration) -> Reply {
    Reply::NotClaimed(Verdict::InProgress { age, lease_left })
}

#[test]
fn a_new_key_is_claimed_as_attempt_1_with_the_current_time_as_its_fencing_token() {
    let mut store = Store::new();
    let claimed = granted(store.claim(claim(1, REEXECUTE)));
    assert_eq!(claimed.fence, Fence(START.0 + 1));
    assert_eq!((claimed.attempt, claimed.sent), (1, 1));
    assert_eq!((claimed.lease_left, claimed.repeated), (LEASE, false));
    assert_eq!(claimed.candidate, candidate(1));
    assert_eq!(claimed.terms, terms(REEXECUTE));
    let record = store.the_record();
    assert_eq!((record.execution, record.revision), (execution(1), 1));
    assert_eq!(record.subject, subject());
    assert_eq!(record.gateway, "gateway-1");
}

#[test]
fn a_claim_without_any_fingerprint_cannot_open_a_record() {
    let mut store = Store::new();
    let mut bare = claim(1, REEXECUTE);
    bare.candidates.clear();
    assert_eq!(store.claim(bare), Reply::NotClaimed(Verdict::Mismatch(Vec::new())));
    assert_eq!(store.state(), "absent");
}

#[test]
fn the_owner_of_a_live_lease_gets_the_same_claim_again_and_nothing_changes() {
    let (mut store, ticket) = live(REEXECUTE);
    store.pass(SECOND);
    let again = granted(store.claim(claim(1, REEXECUTE)));
    assert_eq!((again.fence, again.attempt, again.sent), (ticket.fence, 1, 1));
    assert!(again.repeated);
    assert_eq!(
        again.lease_left,
        LEASE - SECOND - Duration::from_micros(1),
        "a repeat does not prolong the lease"
    );
    assert!(!store.changed);
}

#[test]
fn another_claim_on_a_live_lease_gets_its_age_and_remaining_time() {
    for policy in [REEXECUTE, HOLD] {
        let (mut store, _) = live(policy);
        store.pass(4 * SECOND - Duration::from_micros(1));
        let told = store.claim(claim(2, policy));
        assert_eq!(told, in_progress(4 * SECOND, LEASE - 4 * SECOND));
        assert!(!store.changed);
    }
}

#[test]
fn the_owner_of_a_lost_lease_gets_its_claim_back_with_a_new_lease() {
    for policy in [REEXECUTE, HOLD] {
        let (mut store, ticket) = lost(policy);
        let again = granted(store.claim(claim(1, policy)));
        assert_eq!((again.fence, again.attempt, again.sent), (ticket.fence, 1, 1));
        assert_eq!((again.lease_left, again.repeated), (LEASE, true));
        assert_eq!(store.seen().revision, 1, "as after a renewal");
        assert_eq!(
            store.claim(claim(2, policy)),
            in_progress(LEASE + Duration::from_micros(2), LEASE - Duration::from_micros(1))
        );
    }
}

#[test]
fn a_lost_lease_is_taken_over_under_reexecute_and_counts_as_a_suspected_duplicate() {
    let (mut store, ticket) = lost(REEXECUTE);
    let next = granted(store.claim(claim(2, REEXECUTE)));
    assert!(next.fence > ticket.fence);
    assert_eq!((next.attempt, next.sent), (2, 2));
    assert_eq!(next.lease_left, LEASE);
    assert_eq!(store.owner(), (execution(2), next.fence));
    assert_eq!((store.counts.take_overs, store.counts.suspected_duplicates), (1, 1));
}

#[test]
fn a_key_whose_lease_expired_is_held_for_an_operator_under_the_hold_policy() {
    let (mut store, ticket) = held_by_lost_lease();
    assert_eq!(store.the_record().state, State::Held { last_status: None, lost_lease: true });
    assert_eq!(store.owner(), (execution(1), ticket.fence), "the owner may still come back");
    assert_eq!((store.counts.holds, store.counts.suspected_duplicates), (1, 0));
    let again = store.claim(claim(3, HOLD));
    assert_eq!(again, Reply::NotClaimed(Verdict::Held { last_status: None }));
    assert_eq!(store.counts.holds, 1, "counted as it happens, not as it is told");
}

#[test]
fn a_completed_key_is_replayed_to_all_executions_including_its_own() {
    let (mut store, _) = completed();
    for number in [1, 2] {
        assert_eq!(store.claim(claim(number, REEXECUTE)), Reply::NotClaimed(replay(1)));
        assert!(!store.changed);
    }
}

#[test]
fn an_execution_that_ended_never_executes_again() {
    let (mut store, _) = retryable(REEXECUTE);
    assert_eq!(store.claim(claim(1, REEXECUTE)), Reply::NotClaimed(Verdict::Spent));
    assert!(!store.changed);
    for (mut store, _) in [held(), held_by_lost_lease()] {
        assert_eq!(store.claim(claim(1, HOLD)), Reply::NotClaimed(Verdict::Spent));
        assert!(!store.changed);
    }
}

#[test]
fn a_retry_before_its_retry_after_is_told_how_long_to_wait() {
    let (mut store, ticket) = live(REEXECUTE);
    let fail =
        crate::operation::Fail { retry_after: 5 * SECOND, ..failure(&ticket, FailKind::NotDone) };
    store.filter(crate::operation::FilterEvent::Fail(fail));
    store.pass(2 * SECOND - Duration::from_micros(1));
    let later = Verdict::RetryLater { after: 3 * SECOND };
    assert_eq!(store.claim(claim(2, REEXECUTE)), Reply::NotClaimed(later));
    assert!(!store.changed);
    store.pass(3 * SECOND - Duration::from_micros(1));
    granted(store.claim(claim(2, REEXECUTE)));
}

#[test]
fn a_retryable_key_is_claimed_as_the_next_attempt() {
    for policy in [REEXECUTE, HOLD] {
        let (mut store, ticket) = retryable(policy);
        let next = granted(store.claim(claim(2, policy)));
        assert!(next.fence > ticket.fence);
        assert_eq!((next.attempt, next.sent), (2, 1), "a refusal costs no attempt");
        assert_eq!(store.counts.suspected_duplicates, 0, "the upstream said that it did nothing");
        assert_eq!(store.counts.take_overs, 0, "nothing was taken from anybody");
    }
}

#[test]
fn a_client_that_waited_for_an_execution_that_failed_does_not_start_the_next() {
    let waited = |number| Claim { waited: true, ..claim(number, REEXECUTE) };
    let (mut store, _) = retryable(REEXECUTE);
    assert_eq!(
        store.claim(waited(2)),
        Reply::NotClaimed(Verdict::RetryLater { after: Duration::ZERO })
    );
    granted(store.claim(claim(3, REEXECUTE)));
    // An expired lease, unlike a reported failure, lets a waiting duplicate take over the key.
    store.pass(60 * SECOND);
    granted(store.claim(waited(2)));
}

#[test]
fn a_key_at_its_attempt_limit_does_not_run_again() {
    let mut store = Store::new();
    let mut once = claim(1, REEXECUTE);
    once.terms.attempts_max = 1;
    let first = ticket(1, &granted(store.claim(once)));
    let fail = crate::operation::Fail { status: Some(500), ..failure(&first, FailKind::Ambiguous) };
    store.filter(crate::operation::FilterEvent::Fail(fail));
    let exhausted = Reply::NotClaimed(Verdict::Exhausted { last_status: Some(500) });
    assert_eq!(store.claim(claim(2, REEXECUTE)), exhausted);
    assert!(!store.changed);
}

/// A claim under a retry budget: any attempt after the key's first needs a retry token.
fn under_budget(number: u8, on_ambiguous: OnAmbiguous) -> Claim {
    let limits = Limits { ratio_permille: 0, min_per_s: 1, window_s: 10 };
    let budget = Budget { rule: Some(limits), client: Some(limits) };
    Claim { budget, ..claim(number, on_ambiguous) }
}

#[test]
fn a_release_allows_one_attempt_without_a_retry_token() {
    let (mut store, _) = retryable(REEXECUTE);
    store.release(false);
    granted(store.claim(under_budget(2, REEXECUTE)));
    store.pass(LEASE);
    assert!(matches!(store.claim(under_budget(3, REEXECUTE)), Reply::NeedsRetryToken(_)));
}

#[test]
fn only_a_re_execution_needs_a_retry_token_and_changes_nothing_without_one() {
    let mut store = Store::new();
    granted(store.claim(under_budget(1, REEXECUTE)));
    let stores = [lost(REEXECUTE).0, retryable(REEXECUTE).0];
    for mut store in stores {
        let before = store.the_record().clone();
        assert!(matches!(store.claim(under_budget(2, REEXECUTE)), Reply::NeedsRetryToken(_)));
        assert_eq!(store.the_record(), &before);
        assert!(!store.changed);
        let paid = Claim { budget: Budget::default(), ..under_budget(2, REEXECUTE) };
        assert_eq!(granted(store.claim(paid)).attempt, 2);
    }
}

#[test]
fn a_rejected_claim_needs_no_retry_budget() {
    let (mut store, _) = live(REEXECUTE);
    granted(store.claim(under_budget(1, REEXECUTE)));
    let Reply::NotClaimed(Verdict::InProgress { .. }) = store.claim(under_budget(2, REEXECUTE))
    else {
        panic!("a duplicate of what runs was asked to pay");
    };
    let (mut store, _) = held_by_lost_lease();
    let held = Reply::NotClaimed(Verdict::Held { last_status: None });
    assert_eq!(store.claim(under_budget(2, HOLD)), held);
}

#[test]
fn a_lost_lease_is_not_taken_over_once_the_key_has_reached_its_attempt_limit() {
    let mut store = Store::new();
    let mut once = claim(1, REEXECUTE);
    once.terms.attempts_max = 1;
    granted(store.claim(once));
    store.pass(LEASE);
    let exhausted = Reply::NotClaimed(Verdict::Exhausted { last_status: None });
    assert_eq!(store.claim(claim(2, REEXECUTE)), exhausted);
    assert_eq!(store.state(), "in progress", "its owner may still bring the outcome");
}

#[test]
fn a_key_blocked_by_an_unknown_outcome_stays_blocked() {
    for (mut store, _) in [held(), held_by_lost_lease()] {
        for number in [2, 3] {
            let told = store.claim(claim(number, HOLD));
            assert_eq!(told, Reply::NotClaimed(Verdict::Held { last_status: None }));
            assert!(!store.changed);
        }
    }
}

#[test]
fn the_retry_of_an_unsent_request_uses_the_rules_retry_budget_but_not_the_clients() {
    let limits = Some(Limits { ratio_permille: 0, min_per_s: 1, window_s: 10 });
    let both = Budget { rule: limits, client: limits };
    let retry = |kind, status, budget| {
        let (mut store, ticket) = live(HOLD);
        store
            .filter(FilterEvent::Fail(crate::operation::Fail { status, ..failure(&ticket, kind) }));
        store.claim(Claim { budget, ..claim(2, HOLD) })
    };
    assert_eq!(retry(FailKind::NotDone, Some(429), both), Reply::NeedsRetryToken(both));
    assert_eq!(
        retry(FailKind::NeverSent, None, both),
        Reply::NeedsRetryToken(Budget { client: None, ..both })
    );
    assert_eq!(granted(retry(FailKind::NeverSent, None, Budget { rule: None, ..both })).attempt, 2);
}
