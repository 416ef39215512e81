//! Keys that share a label: the index of keys by label, a key that runs again after it was held for an
//! operator, and second payments of the order.

use std::time::Duration;

use super::fixture::*;
use crate::key::identity::Identity;
use crate::label::Standing::{self, Declined, Running, Succeeded, Unknown, WaitsForRetry};
use crate::label::recheck::{self, LabelPeer};
use crate::label::second_success::second_successes;
use crate::label::{KEYS_MAX, LabelGroup, LabelHistory, LabelledKey};
use crate::operation::{Fail, FailKind, FilterEvent, OperatorEvent, Reply, Verdict};
use crate::record::{FinalKind, Sealed};
use crate::time::{StoreTime, micros};
use crate::transition::OtherKeysVerdict::{Hold, Run, Wait};
use crate::transition::duplicates::Finding;

/// An entry in the index of keys by label. Its key ran, and reached the payment state `standing` at
/// `number` seconds after the test's start.
fn note(number: u8, standing: Standing) -> LabelledKey {
    let at_us = START.plus(u32::from(number) * SECOND).0;
    LabelledKey {
        identity: Identity([number; 32]).to_hex(),
        client: subject().client,
        client_aliases: Vec::new(),
        rule: subject().rule,
        standing,
        at_us: StoreTime(at_us),
        fence: at_us,
        revision: 1,
        until_us: StoreTime(at_us + micros(TTL)),
        may_be_dropped: false,
        is_order: false,
        request: String::new(),
    }
}

/// A key with a label, which an operator has released ten seconds after the start.
fn released(accepts_other_keys: bool) -> Store {
    let (mut store, _) = held();
    store.record.as_mut().unwrap().subject.label = "order-1001".to_owned();
    store.pass(10 * SECOND);
    store.operator(store.seen(), OperatorEvent::Release { force: false, accepts_other_keys });
    store
}

// --- a key runs again after it was held for an operator ---

#[test]
fn a_released_key_runs_again_only_if_no_other_key_of_its_order_may_have_paid() {
    let table = [
        (Succeeded, false, Hold),
        (Running, true, Wait),
        (Unknown, true, Wait),
        (Unknown, false, Hold),
        (WaitsForRetry, true, Run),
        (Declined, false, Run),
    ];
    let (plain, overridden) = (released(false), released(true));
    for (standing, is_open, expected) in table {
        let verdict = |store: &Store, second| {
            let other = LabelPeer { note: note(second, standing), is_open };
            recheck::verdict(store.the_record(), Some(&[other]))
        };
        assert_eq!(verdict(&plain, 5), expected, "{standing:?}");
        assert_eq!(verdict(&overridden, 5), Run, "the operator knew of {standing:?}");
        assert_eq!(verdict(&overridden, 15), expected, "{standing:?} is news");
    }
}

#[test]
fn a_released_key_is_blocked_by_another_keys_newly_known_payment_even_if_a_third_key_runs() {
    let running = LabelPeer { note: note(15, Running), is_open: true };
    let paid_late = LabelledKey { at_us: START.plus(20 * SECOND), ..note(5, Succeeded) };
    let others = [running, LabelPeer { note: paid_late, is_open: false }];
    assert_eq!(recheck::verdict(released(true).the_record(), Some(&others)), Hold);
}

#[test]
fn a_released_key_is_blocked_if_the_service_later_confirms_another_keys_payment_of_the_order() {
    let (mut other, ticket) = held();
    other.pass(20 * SECOND);
    other.note_done(&ticket);
    let note = LabelledKey::of(Identity([2; 32]), other.the_record());
    let others = [LabelPeer { note, is_open: true }];
    assert_eq!(recheck::verdict(released(true).the_record(), Some(&others)), Hold);
}

#[test]
fn a_released_key_is_blocked_if_its_orders_keys_are_unreadable_unless_an_operator_overrides() {
    assert_eq!(recheck::verdict(released(false).the_record(), None), Hold);
    assert_eq!(recheck::verdict(released(true).the_record(), None), Run);
}

#[test]
fn the_orders_other_keys_decide_whether_a_released_keys_retry_waits_or_needs_an_operator() {
    let mut store = released(false);
    store.env.other_keys = Wait;
    assert!(matches!(store.claim(claim(2, HOLD)), Reply::NotClaimed(Verdict::RetryLater { .. })));
    store.env.other_keys = Hold;
    assert_eq!(store.claim(claim(2, HOLD)), Reply::NotClaimed(Verdict::Held { last_status: None }));
}

#[test]
fn an_orders_other_keys_block_neither_an_instalment_nor_a_key_never_held_for_an_operator() {
    let (mut never_held, _) = retryable(HOLD);
    never_held.record.as_mut().unwrap().subject.label = "order-1001".to_owned();
    let mut instalment = released(false);
    instalment.record.as_mut().unwrap().terms.label_repeats = true;
    for mut store in [never_held, instalment] {
        store.env.other_keys = Hold;
        granted(store.claim(claim(2, HOLD)));
    }
}

// --- second payments of one order ---

#[test]
fn each_further_payment_of_an_order_under_one_rule_is_a_duplicate_however_keys_are_sorted() {
    let (store, _) = completed();
    let record = Some(store.the_record());
    let refund = LabelledKey { rule: "refunds".to_owned(), ..note(3, Succeeded) };
    let mut keys = [
        (note(1, Declined), record),
        (note(2, Succeeded), None),
        (refund, record),
        (note(4, Unknown), record),
        (note(5, Succeeded), record),
        (note(6, Succeeded), record),
    ];
    assert!(second_successes("payments", &keys[..4], START).is_empty());
    for _ in 0..2 {
        let found = second_successes("payments", &keys, START);
        let identities = Vec::from_iter(found.iter().map(|second| second.identity));
        assert_eq!(identities, [Identity([5; 32]), Identity([6; 32])]);
        keys.reverse();
    }
}

#[test]
fn a_second_payment_is_reported_identically_if_found_by_order_label_or_by_asking_the_service() {
    let (paid, _) = completed();
    let (mut asked, ticket) = held();
    let execution = ticket.execution;
    let done = OperatorEvent::NoteDone {
        execution,
        status: 200,
        kind: FinalKind::Succeeded,
        is_order_paid_twice: true,
    };
    asked.operator(asked.seen(), done);
    let keys =
        [(note(1, Succeeded), asked.record.as_ref()), (note(2, Succeeded), paid.record.as_ref())];
    let found = second_successes("payments", &keys, START.plus(Duration::from_mins(1)));
    let found = Vec::from_iter(found.iter().map(|second| (second.identity, second.finding)));
    let by_done = Finding::of_second_payment(ticket.fence, START.plus(Duration::from_secs(1)));
    assert_eq!(found, [(Identity([1; 32]), by_done)]);
}

#[test]
fn a_422_after_a_503_is_listed_as_a_possible_second_payment_of_the_order() {
    let (paid, _) = completed();
    for (status, listed) in [(422, 1), (402, 0)] {
        let (mut store, first) = live(REEXECUTE);
        store.filter(FilterEvent::Fail(Fail {
            status: Some(503),
            ..failure(&first, FailKind::Unavailable)
        }));
        let ticket = store.claimed(2, REEXECUTE);
        store.filter(FilterEvent::Complete {
            ticket,
            outcome: Sealed { status, kind: FinalKind::of(status, None), ..outcome(2) },
        });
        let second = (note(2, store.standing()), store.record.as_ref());
        let keys = [(note(1, Succeeded), paid.record.as_ref()), second];
        assert_eq!(second_successes("payments", &keys, START).len(), listed, "{status}");
    }
}

// --- the index of keys by label ---

fn history_of_client(standings: impl IntoIterator<Item = Standing>) -> LabelHistory {
    let mut history = LabelHistory::default();
    for (number, standing) in (1..).zip(standings) {
        history.add_for_client(&note(number, standing));
    }
    history
}

#[test]
fn other_clients_that_fill_an_order_labels_index_do_not_hide_a_clients_keys() {
    let (early, late) = (note(1, Unknown), note(100, Succeeded));
    let mut shared = LabelHistory::default();
    shared.add(&early);
    assert!(shared.for_client(&early).is_empty(), "one history is enough so far");
    for number in 2..40 {
        shared.add(&LabelledKey { client: format!("shop-{number}"), ..note(number, Succeeded) });
    }
    shared.add(&late);
    let mut own = LabelHistory::default();
    for note in shared.for_client(&late) {
        own.add_for_client(&note);
    }
    assert_eq!(own.keys, [early, late.clone()]);

    let order = LabelGroup::new(shared, &own, START);
    assert_eq!((order.keys.len(), order.keys.last()), (KEYS_MAX + 1, Some(&late)));
    assert_eq!((order.lacks_own_keys, order.lacks_other_clients), (false, true));
}

#[test]
fn an_orders_key_index_is_incomplete_until_the_keys_that_an_older_server_omitted_expire() {
    let until = START.plus(TTL);
    let mut shared = LabelHistory { overflows_until_us: Some(until), ..LabelHistory::default() };
    let lacks_own_keys = |shared: &LabelHistory, now: StoreTime| {
        LabelGroup::new(shared.clone(), &LabelHistory::default(), now).lacks_own_keys
    };
    assert!(lacks_own_keys(&shared, until));
    shared.add(&note(1, Running));
    assert_eq!((lacks_own_keys(&shared, START), lacks_own_keys(&shared, until)), (true, false));
}

#[test]
fn a_full_index_of_a_clients_keys_for_an_order_evicts_a_decline_to_add_a_success() {
    let history = history_of_client([Declined; 2 * KEYS_MAX].into_iter().chain([Succeeded]));
    assert_eq!(history.keys.last().map(|key| key.standing), Some(Succeeded));
    assert_eq!((history.keys.len(), history.overflows_until_us), (KEYS_MAX, None));
}

#[test]
fn a_clients_full_order_label_index_keeps_the_latest_success_and_counts_omitted_ones() {
    let mut history = history_of_client([Unknown; KEYS_MAX].into_iter().chain([Succeeded; 3]));
    let latest = note(KEYS_MAX as u8 + 3, Succeeded);
    for repeated in [&latest, &note(KEYS_MAX as u8 + 1, Succeeded)] {
        assert!(!history.add_for_client(repeated));
    }
    let order = LabelGroup::new(LabelHistory::default(), &history, START);
    assert_eq!(order.keys.last(), Some(&latest));
    assert_eq!((order.successes_left_out, order.lacks_own_keys), (2, true));
}
