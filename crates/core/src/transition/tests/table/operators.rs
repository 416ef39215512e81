//! What an operator's *Release*, *Resolve* and *Forget* do in each state of a record.

use crate::operation::{FailKind, OperatorEvent, OperatorReply, Reply, Seen, Verdict};
use crate::record::{CompletedBy, Fence, REST, State};
use crate::time::{StoreTime, micros};
use crate::transition::tests::fixture::*;

fn every_event() -> [OperatorEvent; 7] {
    [
        release(false),
        release(true),
        OperatorEvent::Resolve { outcome: outcome(99), force: false },
        OperatorEvent::Resolve { outcome: outcome(99), force: true },
        OperatorEvent::Forget,
        OperatorEvent::Close,
        OperatorEvent::StopAsking,
    ]
}

fn is_released(store: &Store) -> bool {
    matches!(store.the_record().state, State::Retryable { released: true, .. })
}

fn is_resolved(store: &Store) -> bool {
    let resolved = State::Completed { outcome: outcome(99), by: CompletedBy::Operator };
    store.the_record().state == resolved
}

#[test]
fn operations_on_a_missing_key_return_not_found() {
    for event in every_event() {
        let mut store = Store::new();
        let seen = Seen { fence: Fence(1), revision: 1 };
        assert_eq!(store.operator(seen, event), OperatorReply::NotFound);
    }
}

#[test]
fn releasing_or_resolving_a_running_execution_needs_force() {
    for policy in [REEXECUTE, HOLD] {
        let (mut store, _) = live(policy);
        assert_eq!(store.release(false), OperatorReply::Live);
        assert_eq!(store.resolve(false), OperatorReply::Live);
        assert_eq!(store.state(), "in progress");
        let mut other = store.clone();
        assert_eq!(store.release(true), OperatorReply::Released);
        assert!(is_released(&store));
        assert_eq!(other.resolve(true), OperatorReply::Resolved);
        assert!(is_resolved(&other));
    }
}

#[test]
fn an_operator_can_release_or_resolve_a_key_with_an_expired_lease_without_force() {
    for policy in [REEXECUTE, HOLD] {
        let (mut store, _) = lost(policy);
        let mut other = store.clone();
        assert_eq!(store.release(false), OperatorReply::Released);
        assert!(is_released(&store));
        assert_eq!(other.resolve(false), OperatorReply::Resolved);
        assert!(is_resolved(&other));
    }
}

#[test]
fn a_released_key_executes_again_and_is_a_suspected_duplicate_only_after_a_late_success() {
    let (mut store, first) = held();
    assert_eq!(store.release(false), OperatorReply::Released);
    assert_eq!(store.counts.suspected_duplicates, 0);
    let next = granted(store.claim(claim(2, HOLD)));
    assert_eq!(next.attempt, 2);
    assert!(next.fence > first.fence);
    assert_eq!(store.counts.suspected_duplicates, 0);
    store.complete(&first);
    assert_eq!(store.counts.suspected_duplicates, 1, "the operator was wrong");
}

#[test]
fn a_completed_key_is_neither_released_nor_resolved() {
    let (mut store, _) = completed();
    for force in [false, true] {
        assert_eq!(store.release(force), OperatorReply::AlreadyCompleted);
        assert_eq!(store.resolve(force), OperatorReply::AlreadyCompleted);
        assert!(!store.changed);
    }
    assert_eq!(store.claim(claim(2, REEXECUTE)), Reply::NotClaimed(replay(1)));
}

#[test]
fn releasing_a_retryable_key_clears_its_retry_after_and_its_attempt_count() {
    let (mut store, ticket) = live(REEXECUTE);
    let fail = crate::operation::Fail {
        retry_after: 600 * SECOND,
        ..failure(&ticket, FailKind::Ambiguous)
    };
    store.filter(crate::operation::FilterEvent::Fail(fail));
    assert_eq!(store.release(false), OperatorReply::Released);
    assert_eq!(store.the_record().sent, 0);
    let State::Retryable { not_before, unknown, .. } = store.the_record().state else {
        panic!("{store:?}")
    };
    assert_eq!(not_before, StoreTime(0));
    assert!(unknown, "a release does not make the outcome known");
    granted(store.claim(claim(2, REEXECUTE)));
}

#[test]
fn a_key_at_its_attempt_limit_executes_again_once_an_operator_releases_it() {
    let mut store = Store::new();
    let mut once = claim(1, REEXECUTE);
    once.terms.attempts_max = 1;
    let first = ticket(1, &granted(store.claim(once)));
    store.fail(&first, FailKind::Ambiguous);
    assert!(matches!(
        store.claim(claim(2, REEXECUTE)),
        Reply::NotClaimed(Verdict::Exhausted { .. })
    ));
    assert_eq!(store.release(false), OperatorReply::Released);
    assert_eq!(granted(store.claim(claim(2, REEXECUTE))).sent, 1);
}

#[test]
fn a_release_that_is_repeated_says_so_and_changes_nothing() {
    let (mut store, _) = held();
    let seen = store.seen();
    let release = release(false);
    assert_eq!(store.operator(seen, release.clone()), OperatorReply::Released);
    assert_eq!(store.operator(seen, release), OperatorReply::AlreadyReleased);
    assert!(!store.changed);
}

#[test]
fn an_operator_can_resolve_a_key_that_is_retryable_or_blocked_by_an_unknown_outcome() {
    for (mut store, _) in [retryable(REEXECUTE), held(), held_by_lost_lease()] {
        assert_eq!(store.resolve(false), OperatorReply::Resolved);
        assert!(is_resolved(&store));
        assert_eq!(store.claim(claim(3, HOLD)), Reply::NotClaimed(replay(99)));
    }
}

#[test]
fn an_operator_can_release_a_key_blocked_by_an_unknown_outcome() {
    for (mut store, _) in [held(), held_by_lost_lease()] {
        assert_eq!(store.release(false), OperatorReply::Released);
        assert!(is_released(&store));
    }
}

#[test]
fn a_finished_key_can_be_deleted() {
    for (mut store, _) in [completed(), retryable(REEXECUTE)] {
        assert_eq!(store.forget(), OperatorReply::Forgotten);
        assert_eq!(store.state(), "absent");
        granted(store.claim(claim(2, REEXECUTE)));
    }
}

#[test]
fn an_unfinished_key_cannot_be_deleted() {
    for (mut store, _) in [live(HOLD), lost(HOLD), lost(REEXECUTE), held(), held_by_lost_lease()] {
        assert_eq!(store.forget(), OperatorReply::WrongState);
        assert!(!store.changed);
    }
}

#[test]
fn a_key_that_has_just_changed_cannot_be_deleted_yet() {
    for (mut store, _) in [completed(), retryable(REEXECUTE)] {
        store.env.now.0 = store.the_record().changed_at.0 + micros(REST) - 2;
        assert_eq!(store.operator(store.seen(), OperatorEvent::Forget), OperatorReply::TooSoon);
        assert!(!store.changed);
        assert_eq!(store.operator(store.seen(), OperatorEvent::Forget), OperatorReply::Forgotten);
    }
}

#[test]
fn a_completed_record_no_longer_contains_the_plaintext_idempotency_key() {
    let (mut resolved, _) = held();
    assert_eq!(resolved.the_record().subject.key, "k1", "an operator has to decide");
    assert_eq!(resolved.resolve(false), OperatorReply::Resolved);
    let (completed, first) = completed();
    let mut restored = completed.clone();
    restored.record = None;
    assert_eq!(restored.complete(&first), Reply::Reported);
    for store in [resolved, completed, restored] {
        assert_eq!(store.the_record().subject.key, "");
    }
}
