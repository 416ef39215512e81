//! Joining two copies of a key that have gone different ways.

use super::fixture::{
    HOLD, REEXECUTE, SECOND, Store, claim, failure, granted, order_claim, session_claim,
};
use crate::data_loss::{Keys, joined, only_adds_decision, ran_twice};
use crate::operation::{Claim, Fail, FailKind, FilterEvent, Reply};

fn attempt(store: &mut Store, claim: &Claim, succeeds: bool) {
    let ticket = claim.ticket(granted(store.claim(claim.clone())));
    let failure = failure(&ticket, FailKind::Ambiguous);
    let reply = if succeeds {
        store.complete(&ticket)
    } else {
        store.filter(FilterEvent::Fail(Fail { subject: ticket.subject, ..failure }))
    };
    assert_eq!(reply, Reply::Reported);
}

#[test]
fn a_release_in_an_old_copy_does_not_free_a_later_attempt() {
    let of_key = [1, 2, 3].map(|number| claim(number, HOLD));
    let of_order = [1, 2, 3].map(|number| order_claim(number, "key", 1, HOLD));
    for [first, second, retry] in [of_key, of_order] {
        for succeeds in [false, true] {
            let mut live = Store::new();
            attempt(&mut live, &first, false);
            let mut copy = live.clone();

            live.release(true);
            attempt(&mut live, &second, succeeds);
            copy.pass(SECOND);
            copy.release(true);
            granted(copy.clone().claim(retry.clone()));

            assert_eq!(joined(copy.the_record(), live.the_record()), None);
            copy.record = Some(joined(live.the_record(), copy.the_record()).unwrap());
            assert!(matches!(copy.claim(retry.clone()), Reply::NotClaimed(_)));
        }
    }
}

#[test]
fn a_move_notices_each_decision_about_a_held_key_in_a_copy() {
    let decisions: [fn(&mut Store) -> _; 3] =
        [|store| store.release(true), |store| store.resolve(true), Store::resolve_as_failed];

    for first in [claim(1, HOLD), order_claim(1, "key", 1, HOLD)] {
        for decide in decisions {
            let mut live = Store::new();
            attempt(&mut live, &first, false);
            let mut copy = live.clone();
            assert_eq!(Keys::compare(live.the_record(), copy.the_record()), Keys::AllInOther);

            copy.pass(SECOND);
            decide(&mut copy);
            let (held, decided) = (live.the_record(), copy.the_record());
            assert_eq!(Keys::compare(held, decided), Keys::SomeDecidedInOther);
            assert_eq!(Keys::compare(decided, decided), Keys::AllInOther);
            assert_eq!(Keys::compare(decided, held), Keys::SomeDecidedHere);
        }
    }
}

#[test]
fn a_merge_takes_the_retry_of_a_released_key_but_not_the_release_alone() {
    let of_key = [1, 2].map(|number| claim(number, HOLD));
    let of_order = [1, 2].map(|number| order_claim(number, "key", 1, HOLD));
    for [first, retry] in [of_key, of_order] {
        let mut live = Store::new();
        attempt(&mut live, &first, false);
        let mut copy = live.clone();
        copy.pass(SECOND);
        copy.release(true);
        assert!(only_adds_decision(copy.the_record(), live.the_record()));

        attempt(&mut copy, &retry, true);
        assert!(!only_adds_decision(copy.the_record(), live.the_record()));
        assert_eq!(Keys::compare(copy.the_record(), live.the_record()), Keys::SomeOnlyHere);
    }
}

#[test]
fn a_failure_from_an_old_copy_does_not_erase_a_later_attempt() {
    let of_key = [1, 2].map(|number| claim(number, HOLD));
    let of_order = [1, 2].map(|number| order_claim(number, "key", 1, HOLD));
    for [first, second] in [of_key, of_order] {
        let mut live = Store::new();
        attempt(&mut live, &first, false);
        let mut copy = live.clone();
        live.release(true);
        attempt(&mut live, &second, false);

        copy.pass(SECOND);
        copy.resolve_as_failed();
        assert_eq!(joined(copy.the_record(), live.the_record()), None);
        assert!(joined(live.the_record(), copy.the_record()).unwrap().unresolved());
    }
}

#[test]
fn a_failure_from_an_old_copy_still_stops_a_retry_if_nothing_has_run() {
    let mut live = Store::new();
    attempt(&mut live, &claim(1, HOLD), false);
    let mut copy = live.clone();
    live.release(true);
    let ticket = claim(2, HOLD).ticket(granted(live.claim(claim(2, HOLD))));
    live.filter(FilterEvent::Fail(failure(&ticket, FailKind::NotDone)));

    copy.pass(SECOND);
    copy.resolve_as_failed();
    assert!(!joined(copy.the_record(), live.the_record()).unwrap().unresolved());
    assert!(!only_adds_decision(copy.the_record(), live.the_record()));
}

#[test]
fn a_merge_leaves_out_a_failure_for_a_request_that_may_have_run() {
    let mut live = Store::new();
    attempt(&mut live, &claim(1, REEXECUTE), false);
    let mut copy = live.clone();

    copy.pass(SECOND);
    copy.resolve_as_failed();
    assert!(only_adds_decision(copy.the_record(), live.the_record()));
}

#[test]
fn a_redirect_that_may_be_a_receipt_is_merged_like_a_success() {
    let mut live = Store::new();
    attempt(&mut live, &claim(1, REEXECUTE), false);
    let mut copy = live.clone();

    copy.pass(SECOND);
    copy.resolve_with(302);
    assert!(!only_adds_decision(copy.the_record(), live.the_record()));

    live.pass(2 * SECOND);
    attempt(&mut live, &claim(2, REEXECUTE), false);
    let restored = joined(live.the_record(), copy.the_record());
    assert!(restored.is_none_or(|record| !record.unresolved()));
}

#[test]
fn a_possible_receipt_outranks_whatever_a_store_has_done_without_it() {
    let of_key = [1, 2, 3].map(|number| claim(number, HOLD));
    let of_order = [1, 2, 3].map(|number| order_claim(number, "key", 1, HOLD));
    for [first, second, retry] in [of_key, of_order] {
        for status in [201, 302] {
            let mut live = Store::new();
            let ticket = first.ticket(granted(live.claim(first.clone())));
            let mut backup = live.clone();
            backup.answer(&ticket, status);
            let backup = backup.the_record();

            live.pass(SECOND);
            let failure = failure(&ticket, FailKind::Ambiguous);
            live.filter(FilterEvent::Fail(Fail { subject: ticket.subject, ..failure }));
            let mut failed = live.clone();
            failed.resolve_as_failed();
            live.release(true);
            let released = live.clone();
            attempt(&mut live, &second, false);

            for (mut store, has_run_again) in [(failed, false), (released, false), (live, true)] {
                assert_eq!(ran_twice(backup, store.the_record()), has_run_again);
                store.record = joined(backup, store.the_record());
                assert_eq!(store.the_record().own_state(), backup.own_state());
                assert!(matches!(store.claim(retry.clone()), Reply::NotClaimed(_)));
            }
        }
    }
}

#[test]
fn a_sessions_next_purchase_is_neither_replaced_by_the_last_receipt_nor_its_duplicate() {
    let [first, second] = [1, 2].map(|number| session_claim(number, number, <_>::default()));
    let mut live = Store::new();
    attempt(&mut live, &first, true);
    let backup = live.the_record().clone();

    live.pass(SECOND);
    let mut stores = [(); 4].map(|()| live.clone());
    let [running, locked, paid, declined] = &mut stores;
    granted(running.claim(second.clone()));
    attempt(locked, &second, false);
    attempt(paid, &second, true);
    let ticket = second.ticket(granted(declined.claim(second.clone())));
    declined.answer(&ticket, 402);

    for store in stores {
        assert_eq!(joined(&backup, store.the_record()), None);
        assert!(!ran_twice(&backup, store.the_record()));
    }
}

#[test]
fn a_merge_takes_a_result_without_which_a_retry_would_run() {
    let mut live = Store::new();
    granted(live.claim(claim(1, REEXECUTE)));
    let mut copy = live.clone();

    copy.pass(SECOND);
    copy.resolve(true);
    assert!(!only_adds_decision(copy.the_record(), live.the_record()));
    assert!(joined(copy.the_record(), live.the_record()).is_some());
}
