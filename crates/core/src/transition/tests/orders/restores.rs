//! Restoring a backup merges an order's keys from the backup with the keys that have run since the data loss.

use super::*;
use crate::data_loss::{ran_twice, suspect};
use crate::transition::tests::fixture::{claim, completed, live};

#[test]
fn a_payment_restored_from_a_backup_stays_when_a_newer_payment_of_the_order_fails() {
    for key in ["a", "b"] {
        for (answer, may_have_paid) in
            [("202", true), ("500", true), ("402", false), ("429", false)]
        {
            let mut store = answered(201);
            let backup = store.record.take().unwrap();
            let second = store.runs(order_claim(2, key, 2, HOLD));
            store.gets(&second, answer);
            assert_eq!(ran_twice(&backup, store.the_record()), may_have_paid, "{answer}");
            let seen = store.seen();
            store.record = joined(&backup, store.the_record());
            assert!(store.seen().revision > seen.revision);
            assert_eq!(joined(&backup, store.the_record()), None, "a second restore");
            assert!(!ran_twice(&backup, store.the_record()));
            store.release(false);
            store.reopen_up_to(&second.candidate.upstream_key, Some(second.fence));
            assert_eq!(store.other_key(), "paid", "{key} {answer}");
        }
    }
}

#[test]
fn a_lost_payment_is_restored_and_reported_as_a_duplicate_even_if_already_suspected() {
    let mut store = answered(201);
    let backup = store.record.take().unwrap();
    let second = store.runs(order_claim(2, "b", 2, HOLD));
    store.complete(&second);
    suspect(store.record.as_mut().unwrap(), backup.execution, backup.fence);
    assert!(ran_twice(&backup, store.the_record()));
    assert_eq!(joined(&backup, store.the_record()).unwrap().payments(), 2);
}

#[test]
fn restoring_a_backup_keeps_the_later_of_two_versions_of_an_orders_key() {
    let (mut store, first) = first_try(HOLD);
    let mut versions = vec![store.the_record().clone()];
    store.gets(&first, "500");
    versions.extend(store.record.clone());
    store.release(false);
    versions.extend(store.record.clone());
    let second = store.runs(order_claim(2, "a", 1, HOLD));
    versions.extend(store.record.clone());
    store.gets(&second, "202");
    versions.extend(store.record.clone());
    store.reopen_up_to("derived-a", Some(second.fence));
    versions.extend(store.record.clone());
    for (old, backup) in versions.iter().enumerate() {
        for (new, present) in versions.iter().enumerate() {
            let state = joined(backup, present).map(|order| (order.tries().count(), order.state));
            assert_eq!(state, (old > new).then(|| (1, backup.state.clone())), "{old} {new}");
            assert!(!ran_twice(backup, present));
        }
    }
}

#[test]
fn a_restore_replaces_a_keys_result_only_with_a_possible_receipt() {
    for (old, new, is_replaced) in [
        (201, 402, true),
        (302, 402, true),
        (201, 201, false),
        (402, 201, false),
        (402, 422, false),
    ] {
        let (mut store, first) = live(HOLD);
        store.answer(&first, old);
        let backup = store.record.take().unwrap();
        let second = store.claimed(2, HOLD);
        store.answer(&second, new);
        assert_eq!(
            joined(&backup, store.the_record()),
            is_replaced.then_some(backup),
            "{old} {new}"
        );
    }
}

#[test]
fn a_key_that_succeeds_again_after_data_loss_has_run_twice_however_many_attempts_it_took() {
    let (mut store, _) = completed();
    let backup = store.record.take().unwrap();
    let second = store.claimed(2, HOLD);
    store.fail(&second, FailKind::NotDone);
    let third = store.claimed(3, HOLD);
    store.complete(&third);
    assert!(ran_twice(&backup, store.the_record()));
}

#[test]
fn restoring_a_lost_result_from_a_backup_unblocks_its_key() {
    let (mut store, first) = live(HOLD);
    let mut before_loss = store.clone();
    before_loss.complete(&first);
    store.pass(LEASE);
    store.refuses(claim(2, HOLD));
    assert_eq!(joined(before_loss.the_record(), store.the_record()), before_loss.record);
}
