//! How records expire, and how lost ones are restored.

use std::time::Duration;

use super::fixture::*;
use crate::operation::{
    Claim, Fail, FailKind, FilterEvent, OperatorEvent, OperatorReply, Reply, Ticket, Verdict,
};
use crate::record::State;
use crate::retention::Waiting;
use crate::time::{StoreTime, micros};

#[test]
fn retention_runs_from_the_last_state_change_and_an_expired_key_counts_as_new() {
    let stores = [
        (completed(), TTL, 0),
        // The claim below starts a new attempt that never reports, so the key expires unresolved.
        (retryable(REEXECUTE), TTL, 1),
        (live(REEXECUTE), LEASE + TTL, 1),
        (live(HOLD), LEASE + HELD_TTL, 1),
        (held(), HELD_TTL, 1),
        (held_by_lost_lease(), HELD_TTL, 1),
    ];
    for ((mut store, _), kept_us, expired_unresolved) in stores {
        let end = store.the_record().changed_at.plus(kept_us);
        store.env.now.0 = end.0 - 1;
        let still = store.claim(claim(9, HOLD));
        assert!(!matches!(&still, Reply::Claimed(claimed) if claimed.attempt == 1), "{still:?}");
        store.env.now.0 = end.0 + micros(2 * HELD_TTL);
        assert_eq!(granted(store.claim(claim(8, HOLD))).attempt, 1, "as if it was never seen");
        assert_eq!(store.counts.expired_unresolved, expired_unresolved);
    }
}

#[test]
fn a_record_is_there_up_to_the_last_microsecond_of_its_retention() {
    let (mut store, _) = completed();
    let end = store.the_record().expires_at();
    store.env.now.0 = end.0 - 1;
    assert_eq!(store.claim(claim(2, REEXECUTE)), Reply::NotClaimed(replay(1)));
    assert_eq!(store.env.now, end);
    granted(store.claim(claim(2, REEXECUTE)));
}

#[test]
fn any_operation_on_an_expired_unresolved_record_deletes_it_and_counts_the_expiry() {
    let (mut store, first) = held();
    let seen = store.seen();
    store.pass(HELD_TTL + Duration::from_micros(1));
    let mut other = store.clone();
    let release = release(false);
    assert_eq!(store.operator(seen, release), OperatorReply::NotFound);
    assert!(store.changed);
    assert_eq!((store.state(), store.counts.expired_unresolved), ("absent", 1));
    assert_eq!(other.fail(&first, FailKind::NeverSent), Reply::Gone);
    assert_eq!((other.state(), other.counts.expired_unresolved), ("absent", 1));
}

#[test]
fn a_renewal_keeps_a_long_execution_from_expiring() {
    let (mut store, first) = live(REEXECUTE);
    for _ in 0..4 {
        store.pass(TTL);
        store.renew(&first);
    }
    assert_eq!(store.owner(), (execution(1), first.fence));
    assert_eq!(store.counts.restored, 0);
}

// --- retention of stuck keys, whose clients have no final response ---

/// A key that is limited to one attempt, with that attempt running.
fn on_last_attempt() -> (Store, Ticket) {
    let (mut store, mut only) = (Store::new(), claim(1, REEXECUTE));
    only.terms.attempts_max = 1;
    let claimed = granted(store.claim(only));
    (store, ticket(1, &claimed))
}

fn out_of_attempts() -> (Store, Ticket) {
    let (mut store, only) = on_last_attempt();
    store.fail(&only, FailKind::Ambiguous);
    (store, only)
}

fn retention(store: &Store) -> Duration {
    store.the_record().expires_at().since(store.the_record().changed_at)
}

fn keep(store: &mut Store, duration: Duration) -> OperatorReply {
    store.operator(store.seen(), OperatorEvent::Keep { duration })
}

#[test]
fn a_resolved_key_is_retained_as_long_as_one_held_for_an_operator() {
    let (mut released, _) = held();
    released.release(false);
    for mut store in [held().0, lost(REEXECUTE).0, out_of_attempts().0, released] {
        assert_eq!(store.resolve(false), OperatorReply::Resolved);
        assert_eq!(retention(&store), HELD_TTL);
    }
}

#[test]
fn a_stuck_key_keeps_its_longer_retention_when_the_upstreams_response_finally_arrives() {
    for (mut store, first) in [held(), held_by_lost_lease(), out_of_attempts()] {
        store.complete(&first);
        assert_eq!((store.state(), retention(&store)), ("completed", HELD_TTL));
    }
}

#[test]
fn a_key_out_of_attempts_is_kept_as_long_as_one_held_for_an_operator() {
    let (mut by_stricter_rule, first) = live(REEXECUTE);
    by_stricter_rule.fail(&first, FailKind::Ambiguous);
    let mut stricter = claim(2, REEXECUTE);
    stricter.terms.attempts_max = 1;
    by_stricter_rule.claim(stricter);
    for mut store in [out_of_attempts().0, by_stricter_rule] {
        assert_eq!(retention(&store), HELD_TTL);
        store.pass(2 * TTL);
        assert!(matches!(
            store.claim(claim(3, REEXECUTE)),
            Reply::NotClaimed(Verdict::Exhausted { .. })
        ));
        store.release(false);
        assert_eq!(retention(&store), TTL, "like any key that waits for its retry");
    }
}

#[test]
fn the_last_allowed_attempt_extends_its_keys_retention_if_its_lease_expires_not_on_success() {
    let (mut lost, only) = on_last_attempt();
    let mut completed = lost.clone();
    assert!(!lost.the_record().is_out_of_attempts(lost.env.now, StoreTime(0)));
    lost.pass(LEASE + 2 * TTL);
    assert!(lost.the_record().is_out_of_attempts(lost.env.now, StoreTime(0)));
    assert!(matches!(
        lost.claim(claim(2, REEXECUTE)),
        Reply::NotClaimed(Verdict::Exhausted { .. })
    ));
    completed.complete(&only);
    assert_eq!(retention(&completed), TTL);
}

#[test]
fn retention_extended_by_an_operator_survives_every_later_change() {
    let changes: [fn(&mut Store); 4] = [
        |_| {},
        |store| assert_eq!(store.resolve(false), OperatorReply::Resolved),
        |store| assert_eq!(store.release(false), OperatorReply::Released),
        |store| {
            store.release(false);
            let retry = store.claimed(2, HOLD);
            store.fail(&retry, FailKind::Ambiguous);
        },
    ];
    for change in changes {
        for (mut store, _) in [held(), lost(HOLD), lost(REEXECUTE), out_of_attempts()] {
            let (seen, until) = (store.seen(), store.env.now.plus(3 * HELD_TTL));
            assert_eq!(keep(&mut store, 3 * HELD_TTL), OperatorReply::Kept);
            assert_eq!(keep(&mut store, TTL), OperatorReply::Kept, "which shortens nothing");
            assert_eq!(store.seen(), seen, "a proposal stays valid");
            change(&mut store);
            assert!(store.the_record().expires_at() >= until);
        }
    }
}

#[test]
fn an_operator_cannot_extend_the_retention_of_a_key_that_has_changed_or_completed() {
    let (mut store, _) = held();
    let seen = store.seen();
    store.release(false);
    assert_eq!(store.operator(seen, OperatorEvent::Keep { duration: TTL }), OperatorReply::Changed);
    assert_eq!(keep(&mut completed().0, TTL), OperatorReply::AlreadyCompleted);
}

#[test]
fn an_expired_key_counts_as_unresolved_only_if_it_may_have_had_an_effect() {
    use FailKind::{Ambiguous, NeverSent, NotDone};
    for (attempts, is_released, waiting, counted) in [
        (&[NotDone, NeverSent][..], false, Waiting::WithoutEffect, 0),
        (&[Ambiguous], false, Waiting::Unconfirmed, 1),
        (&[Ambiguous, NotDone], false, Waiting::Unconfirmed, 1),
        (&[Ambiguous], true, Waiting::Unconfirmed, 0),
    ] {
        let mut store = Store::new();
        for (number, kind) in (1..).zip(attempts) {
            let of_current_filter = Claim { deliveries: vec![[1; 32]], ..claim(number, REEXECUTE) };
            let ticket = ticket(number, &granted(store.claim(of_current_filter)));
            let fail = Fail { status: Some(429), ..failure(&ticket, *kind) };
            store.filter(FilterEvent::Fail(fail));
        }
        if is_released {
            store.release(false);
        }
        assert_eq!(store.the_record().waiting(), Some(waiting), "{attempts:?}");
        store.pass(2 * TTL);
        assert_eq!(granted(store.claim(claim(9, REEXECUTE))).attempt, 1);
        assert_eq!(store.counts.expired_unresolved, counted, "{attempts:?}");
    }
}

#[test]
fn stuck_and_resolved_keys_do_not_expire_while_the_stores_clock_is_distrusted() {
    let (mut resolved, _) = held();
    resolved.resolve(false);
    for mut store in [held().0, lost(HOLD).0, out_of_attempts().0, resolved] {
        store.pass(100 * HELD_TTL);
        store.env.is_clock_in_doubt = true;
        assert!(matches!(store.claim(claim(9, HOLD)), Reply::NotClaimed(_)), "{store:?}");
    }
}

// --- records that a gateway's report restores after data loss ---

#[test]
fn a_record_restored_by_a_lease_renewal_keeps_its_owner_fencing_token_and_attempt_count() {
    let (mut store, _) = lost(REEXECUTE);
    let second = store.claimed(2, REEXECUTE);
    store.lose();
    store.renew(&second);
    assert_eq!(store.owner(), (execution(2), second.fence));
    store.pass(LEASE);
    let third = granted(store.claim(claim(3, REEXECUTE)));
    assert!(third.fence > second.fence);
    assert_eq!((third.attempt, third.sent), (3, 3));
    let State::InProgress { .. } = store.the_record().state else { panic!("{store:?}") };
}

#[test]
fn an_operators_action_is_rejected_if_the_record_was_lost_and_recreated_since_they_read_it() {
    let (mut store, first) = live(REEXECUTE);
    let seen = store.seen();
    store.lose();
    store.complete(&first);
    assert_eq!(store.seen().fence, seen.fence);
    assert_eq!(store.operator(seen, OperatorEvent::Forget), OperatorReply::Changed);
    assert_eq!(store.state(), "completed");
}
