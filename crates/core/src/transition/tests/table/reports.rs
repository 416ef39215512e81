//! What a gateway's *Renew*, *Complete* and *Fail* do in each state of a record.

use std::time::Duration;

use crate::operation::{Fail, FailKind, FilterEvent, Reply, Ticket, Verdict};
use crate::record::{CompletedBy, Sealed, State};
use crate::transition::tests::fixture::*;

const EVERY_KIND: [FailKind; 3] = [FailKind::NeverSent, FailKind::NotDone, FailKind::Ambiguous];

/// A key that execution 2 has taken over after the lease of execution 1 expired, with the tickets of both.
fn taken_over() -> (Store, Ticket, Ticket) {
    let (mut store, first) = lost(REEXECUTE);
    let second = store.claimed(2, REEXECUTE);
    (store, first, second)
}

fn running(store: &Store) -> Reply {
    let record = store.the_record();
    let State::InProgress { claimed_at, lease_until, .. } = &record.state else {
        panic!("{record:?}")
    };
    Reply::Fenced(Verdict::InProgress {
        age: store.env.now.since(*claimed_at),
        lease_left: lease_until.since(store.env.now),
    })
}

fn completed_by(store: &Store) -> (&Sealed, CompletedBy) {
    let record = store.the_record();
    let State::Completed { outcome, by } = &record.state else { panic!("{record:?}") };
    (outcome, *by)
}

// --- Renew: an execution extends its lease ---

#[test]
fn renewing_a_record_that_the_store_lost_restores_it() {
    let (mut store, first) = live(HOLD);
    store.lose();
    assert_eq!(store.renew(&first), Reply::Renewed { lease_left: LEASE });
    let record = store.the_record();
    assert_eq!((record.execution, record.fence), (first.execution, first.fence));
    assert_eq!((record.attempt, record.sent), (1, 1));
    assert_eq!((&record.candidate, record.terms), (&first.candidate, first.terms));
    assert_eq!(store.counts.restored, 1);
    let told = store.claim(claim(2, HOLD));
    assert_eq!(
        told,
        Reply::NotClaimed(Verdict::InProgress {
            age: Duration::from_micros(1),
            lease_left: LEASE - Duration::from_micros(1)
        })
    );
}

#[test]
fn the_owner_renews_its_lease_live_or_lost_without_a_new_revision() {
    for (mut store, first) in [live(HOLD), lost(HOLD), live(REEXECUTE), lost(REEXECUTE)] {
        store.pass(SECOND);
        let seen = store.seen();
        assert_eq!(store.renew(&first), Reply::Renewed { lease_left: LEASE });
        assert_eq!(store.seen(), seen);
        store.pass(LEASE - Duration::from_micros(2));
        let told = store.claim(claim(2, HOLD));
        let age_us = store.env.now.since(store.the_record().created_at);
        assert_eq!(
            told,
            Reply::NotClaimed(Verdict::InProgress {
                age: age_us,
                lease_left: Duration::from_micros(1)
            })
        );
    }
}

#[test]
fn a_replaced_execution_cannot_renew() {
    let (mut store, first, _) = taken_over();
    assert_eq!(store.renew(&first), running(&store));
    assert!(!store.changed);
    store.pass(LEASE);
    assert_eq!(store.renew(&first), running(&store), "a lost lease is still another's");
}

#[test]
fn an_operation_with_the_owners_execution_id_but_another_fencing_token_is_rejected() {
    let (mut store, mut first) = live(REEXECUTE);
    first.fence.0 -= 1;
    assert_eq!(store.renew(&first), running(&store));
    assert_eq!(store.answer(&first, 402), running(&store));
    let (mut store, mut first) = live(REEXECUTE);
    first.fence.0 += 1;
    assert_eq!(store.fail(&first, FailKind::NeverSent), running(&store));
}

#[test]
fn an_ended_execution_cannot_renew_its_lease() {
    let (mut store, first) = completed();
    assert_eq!(store.renew(&first), Reply::Fenced(replay(1)));
    let (mut store, first) = retryable(REEXECUTE);
    assert_eq!(store.renew(&first), Reply::Fenced(Verdict::RetryLater { after: Duration::ZERO }));
    let (mut store, first) = held();
    assert_eq!(store.renew(&first), Reply::Fenced(Verdict::Held { last_status: None }));
    assert!(!store.changed);
}

#[test]
fn the_owner_resumes_a_key_blocked_by_its_expired_lease_by_renewing_the_lease() {
    let (mut store, first) = held_by_lost_lease();
    let seen = store.seen();
    assert_eq!(store.renew(&first), Reply::Renewed { lease_left: LEASE });
    assert_eq!(store.state(), "in progress");
    assert_eq!(store.owner(), (execution(1), first.fence));
    assert!(store.seen().revision > seen.revision, "an operator who saw it held is out of date");
}

#[test]
fn only_the_owners_renewal_resumes_a_key_blocked_by_an_expired_lease() {
    let (mut store, mut other) = held_by_lost_lease();
    other.execution = execution(2);
    assert_eq!(store.renew(&other), Reply::Fenced(Verdict::Held { last_status: None }));
}

// --- Complete: an execution reports its final outcome ---

#[test]
fn completing_a_record_that_the_store_lost_restores_it() {
    let (mut store, first) = live(REEXECUTE);
    store.lose();
    assert_eq!(store.complete(&first), Reply::Reported);
    assert_eq!(completed_by(&store), (&outcome(1), CompletedBy::Execution(execution(1))));
    assert_eq!(store.counts.restored, 1);
    assert_eq!(store.claim(claim(2, REEXECUTE)), Reply::NotClaimed(replay(1)));
}

#[test]
fn the_owner_completes_its_key_whether_its_lease_is_live_or_lost() {
    for (mut store, first) in [live(HOLD), lost(HOLD), live(REEXECUTE), lost(REEXECUTE)] {
        assert_eq!(store.complete(&first), Reply::Reported);
        assert_eq!(completed_by(&store), (&outcome(1), CompletedBy::Execution(execution(1))));
        assert_eq!(store.counts.suspected_duplicates, 0);
    }
}

#[test]
fn a_decline_from_a_superseded_execution_is_rejected_and_adds_no_second_suspected_duplicate() {
    let (mut store, first, second) = taken_over();
    assert_eq!(store.counts.suspected_duplicates, 1, "by the take-over");
    assert_eq!(store.answer(&first, 402), running(&store));
    assert_eq!(store.counts.suspected_duplicates, 1, "the same execution is counted once");
    assert_eq!(store.owner(), (execution(2), second.fence));
}

#[test]
fn a_replaced_executions_success_is_stored_and_counts_no_second_suspected_duplicate() {
    let (mut store, first, second) = taken_over();
    assert_eq!(store.complete(&first), Reply::Reported);
    assert_eq!(store.complete(&second), Reply::Fenced(replay(1)));
    assert_eq!(store.counts.suspected_duplicates, 1, "by the take-over");
}

#[test]
fn only_the_execution_that_completed_a_key_may_repeat_its_completion() {
    let (mut store, first, second) = taken_over();
    assert_eq!(store.complete(&second), Reply::Reported);
    assert_eq!(store.complete(&second), Reply::Reported);
    assert!(!store.changed);
    assert_eq!(store.complete(&first), Reply::Fenced(replay(2)));
    assert_eq!(completed_by(&store), (&outcome(2), CompletedBy::Execution(execution(2))));
}

#[test]
fn a_repeated_completion_keeps_the_outcome_that_was_stored_first() {
    let (mut store, ticket) = completed();
    let complete = FilterEvent::Complete { ticket, outcome: outcome(7) };
    assert_eq!(store.filter(complete), Reply::Reported);
    assert_eq!(store.claim(claim(2, REEXECUTE)), Reply::NotClaimed(replay(1)));
}

#[test]
fn an_execution_that_succeeds_after_an_operator_resolved_its_key_gets_the_operators_outcome() {
    let (mut store, first) = held();
    store.resolve(false);
    assert_eq!(store.complete(&first), Reply::Fenced(replay(99)));
    assert_eq!(completed_by(&store), (&outcome(99), CompletedBy::Operator));
}

#[test]
fn a_late_success_of_the_last_execution_is_stored_and_is_not_a_duplicate() {
    for (mut store, first) in [retryable(REEXECUTE), held(), held_by_lost_lease()] {
        assert_eq!(store.complete(&first), Reply::Reported);
        assert_eq!(completed_by(&store), (&outcome(1), CompletedBy::Execution(execution(1))));
        assert_eq!(store.counts.suspected_duplicates, 0);
    }
}

#[test]
fn a_late_success_of_an_earlier_execution_is_stored_and_counts_as_one_suspected_duplicate() {
    // Start with a known failure. After an unknown outcome, the next claim would already count a suspected duplicate.
    let (mut store, first) = retryable(HOLD);
    let second = store.claimed(2, HOLD);
    for kind in [FailKind::NotDone, FailKind::Ambiguous] {
        let mut store = store.clone();
        assert_eq!(store.fail(&second, kind), Reply::Reported);
        assert_eq!(store.counts.suspected_duplicates, 0);
        assert_eq!(store.complete(&first), Reply::Reported);
        assert_eq!(store.complete(&first), Reply::Reported);
        assert_eq!(store.counts.suspected_duplicates, 1);
        assert_eq!(completed_by(&store), (&outcome(1), CompletedBy::Execution(execution(1))));
    }
}

// --- Fail: an execution reports that it has no final outcome ---

#[test]
fn a_failure_report_for_a_missing_record_gets_the_reply_gone() {
    let (mut store, first) = live(REEXECUTE);
    store.lose();
    for kind in EVERY_KIND {
        assert_eq!(store.fail(&first, kind), Reply::Gone);
        assert_eq!(store.state(), "absent");
    }
}

#[test]
fn an_owner_whose_upstream_did_nothing_makes_the_key_retryable_even_after_a_lost_lease() {
    for (mut store, first) in [live(HOLD), lost(HOLD), live(REEXECUTE), lost(REEXECUTE)] {
        let fail =
            Fail { status: Some(429), retry_after: SECOND, ..failure(&first, FailKind::NotDone) };
        assert_eq!(store.filter(FilterEvent::Fail(fail)), Reply::Reported);
        let State::Retryable { last_status, not_before, unknown, released } =
            store.the_record().state
        else {
            panic!("{store:?}")
        };
        assert_eq!((last_status, unknown, released), (Some(429), false, false));
        assert_eq!(not_before, store.env.now.plus(SECOND));
        assert_eq!(store.the_record().sent, 0);
    }
}

#[test]
fn an_execution_that_was_never_sent_upstream_does_not_count_towards_the_attempt_limit() {
    for (mut store, first) in [live(HOLD), lost(REEXECUTE)] {
        assert_eq!(store.fail(&first, FailKind::NeverSent), Reply::Reported);
        assert_eq!(store.fail(&first, FailKind::NeverSent), Reply::Reported);
        assert_eq!((store.state(), store.the_record().sent), ("retryable", 0));
        let next = granted(store.claim(claim(2, HOLD)));
        assert_eq!((next.attempt, next.sent), (2, 1), "attempts are numbered all the same");
    }
}

#[test]
fn an_unknown_outcome_is_retried_under_reexecute_and_the_retry_is_a_suspected_duplicate() {
    for (mut store, first) in [live(REEXECUTE), lost(REEXECUTE)] {
        assert_eq!(store.fail(&first, FailKind::Ambiguous), Reply::Reported);
        assert_eq!(store.state(), "retryable");
        assert_eq!(store.counts.suspected_duplicates, 0, "nothing was executed twice so far");
        granted(store.claim(claim(2, REEXECUTE)));
        assert_eq!((store.counts.suspected_duplicates, store.counts.take_overs), (1, 0));
    }
}

#[test]
fn a_key_with_an_unknown_outcome_is_held_for_an_operator_under_the_hold_policy() {
    for (mut store, first) in [live(HOLD), lost(HOLD)] {
        let fail = Fail { status: Some(504), ..failure(&first, FailKind::Ambiguous) };
        assert_eq!(store.filter(FilterEvent::Fail(fail)), Reply::Reported);
        let state = &store.the_record().state;
        assert_eq!(*state, State::Held { last_status: Some(504), lost_lease: false });
        assert_eq!(store.counts.holds, 1);
        let told = store.claim(claim(2, HOLD));
        assert_eq!(told, Reply::NotClaimed(Verdict::Held { last_status: Some(504) }));
    }
}

#[test]
fn a_superseded_executions_failure_report_does_not_affect_the_running_execution() {
    for kind in EVERY_KIND {
        let (mut store, first, _) = taken_over();
        assert_eq!(store.fail(&first, kind), running(&store));
        store.pass(LEASE);
        assert_eq!(store.fail(&first, kind), running(&store));
        assert!(!store.changed);
    }
}

#[test]
fn a_failure_does_not_undo_a_completion() {
    for kind in EVERY_KIND {
        let (mut store, first) = completed();
        assert_eq!(store.fail(&first, kind), Reply::Fenced(replay(1)));
        assert!(!store.changed);
    }
}

#[test]
fn a_repeated_failure_report_is_acknowledged_and_changes_nothing() {
    for kind in EVERY_KIND {
        for policy in [REEXECUTE, HOLD] {
            let (mut store, first) = live(policy);
            assert_eq!(store.fail(&first, kind), Reply::Reported);
            store.pass(Duration::from_micros(1));
            assert_eq!(store.fail(&first, kind), Reply::Reported);
            assert!(!store.changed);
        }
    }
}

#[test]
fn an_earlier_executions_failure_is_rejected_if_the_key_is_retryable_or_held_for_an_operator() {
    for end in [FailKind::NotDone, FailKind::Ambiguous] {
        let (mut store, first) = retryable(HOLD);
        let second = store.claimed(2, HOLD);
        store.fail(&second, end);
        for kind in EVERY_KIND {
            let Reply::Fenced(verdict) = store.fail(&first, kind) else { panic!("not fenced") };
            match end {
                FailKind::Ambiguous => assert_eq!(verdict, Verdict::Held { last_status: None }),
                FailKind::NotDone
                | FailKind::NeedsHeader
                | FailKind::SendAgain
                | FailKind::Unavailable
                | FailKind::NeverSent => {
                    assert_eq!(verdict, Verdict::RetryLater { after: Duration::ZERO });
                }
            }
            assert!(!store.changed);
        }
    }
}

#[test]
fn a_key_blocked_by_an_expired_lease_is_retryable_once_its_owner_reports_no_effect() {
    for kind in [FailKind::NeverSent, FailKind::NotDone] {
        let (mut store, first) = held_by_lost_lease();
        assert_eq!(store.fail(&first, kind), Reply::Reported);
        assert_eq!((store.state(), store.the_record().sent), ("retryable", 0));
        granted(store.claim(claim(3, HOLD)));
        assert_eq!(store.counts.suspected_duplicates, 0);
    }
}

#[test]
fn a_key_blocked_by_an_expired_lease_stays_blocked_when_its_owner_reports_an_unknown_outcome() {
    let (mut store, first) = held_by_lost_lease();
    assert_eq!(store.fail(&first, FailKind::Ambiguous), Reply::Reported);
    assert_eq!(store.state(), "held");
    assert_eq!(store.counts.holds, 1, "it was held already");
}

#[test]
fn a_second_failure_report_does_not_unblock_a_key_whose_owner_reported_an_unknown_outcome() {
    for kind in EVERY_KIND {
        let (mut store, first) = held();
        assert_eq!(store.fail(&first, kind), Reply::Reported);
        assert_eq!(store.state(), "held");
        assert!(!store.changed);
    }
}

#[test]
fn a_failure_report_needs_a_fencing_token_unless_the_request_was_never_sent() {
    let (mut store, _) = live(HOLD);
    for kind in [FailKind::NotDone, FailKind::Ambiguous] {
        let fail = Fail { kind, ..unheard(1) };
        assert_eq!(
            store.filter(FilterEvent::Fail(fail)),
            Reply::Fenced(Verdict::Mismatch(Vec::new()))
        );
        assert_eq!(store.state(), "in progress");
    }
    assert_eq!(store.filter(FilterEvent::Fail(unheard(1))), Reply::Reported);
    assert_eq!(store.state(), "retryable");
}
