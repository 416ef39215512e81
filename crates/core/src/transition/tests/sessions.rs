//! Login sessions whose requests run one at a time: which request runs, and which one gets
//! the response of an identical request, as after a double click.

use std::time::Duration;

use super::fixture::{
    HOLD, SECOND, Store, claim, failure, granted, live, outcome, replay, session_claim,
};
use crate::http::classify::Meaning;
use crate::key::identity::Identity;
use crate::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Operation, OperatorReply, Reply, Ticket, Unstored,
    Verdict,
};
use crate::record::counter::Counter;
use crate::record::session::{CookieDigest, SessionRequest};
use crate::record::{FinalKind, Sealed};
use crate::time::{StoreTime, micros};
use crate::transition::{apply, session, standing_after};
use crate::wire::{decode_operation, encode_operation};

const REFUSED: Reply = Reply::NotClaimed(Verdict::MayHavePaid);

/// The claim of `request` by execution `number`.
fn of(number: u8, request: u8) -> Claim {
    session_claim(number, request, SessionRequest::default())
}

/// The claim of a new request under a rule with a cooldown of `seconds`, from a guest if it has a `guest`'s digest.
fn cooling(number: u8, seconds: u64, guest: &[u64]) -> Claim {
    session_claim(
        number,
        number,
        SessionRequest {
            cooldown: Duration::from_secs(seconds),
            guest: guest.to_vec(),
            ..SessionRequest::default()
        },
    )
}

fn lose_response(store: &mut Store, ticket: &Ticket) {
    store.filter(FilterEvent::Fail(Fail {
        subject: ticket.subject.clone(),
        ..failure(ticket, FailKind::Ambiguous)
    }));
}

fn waiting(claim: Claim, age: Duration) -> Claim {
    Claim { waited: true, age, ..claim }
}

fn run(store: &mut Store, claim: &Claim) -> Ticket {
    claim.ticket(granted(store.claim(claim.clone())))
}

fn after_first_request() -> Store {
    let mut store = Store::new();
    let first = run(&mut store, &of(1, 1));
    store.complete(&first);
    store
}

#[test]
fn an_identical_request_in_a_login_session_runs_again_unless_it_overlapped_with_the_first() {
    let mut store = after_first_request();
    assert_eq!(store.claim(waiting(of(2, 1), SECOND)), Reply::NotClaimed(replay(1)));
    run(&mut store, &of(3, 1));
}

#[test]
fn a_resent_claim_of_the_running_execution_is_granted_again() {
    let mut store = Store::new();
    run(&mut store, &of(1, 1));
    assert!(granted(store.claim(of(1, 1))).repeated);
}

#[test]
fn a_double_click_gets_the_first_clicks_response_even_after_another_request() {
    // The first click's request ends 2 µs before the second click's claim: two store operations of 1 µs each.
    for (request, age_us, is_replayed) in [(1, 3, true), (1, 2, false), (3, micros(SECOND), false)]
    {
        let mut store = after_first_request();
        run(&mut store, &of(2, 2));
        let reply = store.claim(waiting(of(3, request), Duration::from_micros(age_us)));
        assert_eq!(reply == Reply::NotClaimed(replay(1)), is_replayed, "{request} {age_us:?}");
    }
}

#[test]
fn a_double_click_whose_claim_was_held_up_gets_the_other_clicks_response() {
    for has_other_request in [false, true] {
        for (age_us, is_replayed) in [(2 * SECOND, true), (SECOND / 2, false)] {
            let mut store = after_first_request();
            store.pass(SECOND);
            if has_other_request {
                let other = run(&mut store, &of(2, 2));
                store.complete(&other);
            }

            let reply = store.claim(Claim { age: age_us, ..of(3, 1) });
            assert_eq!(reply == Reply::NotClaimed(replay(1)), is_replayed, "{age_us:?}: {reply:?}");
        }
    }
}

#[test]
fn a_request_that_came_after_its_twins_unstored_receipt_neither_gets_it_nor_runs() {
    for (status, age_s, is_replayed) in [(201, 1, false), (201, 3, true), (402, 1, true)] {
        let mut store = Store::new();
        let first = run(&mut store, &of(1, 1));
        let kind = FinalKind::of(status, None);
        let outcome = Sealed { status, kind, answered_by: Some(store.env.now), ..outcome(1) };
        store.pass(2 * SECOND);
        store.filter(FilterEvent::Complete { ticket: first, outcome: outcome.clone() });

        let replay = Reply::NotClaimed(Verdict::Completed(outcome));
        let reply = store.claim(waiting(of(2, 1), age_s * SECOND));
        assert_eq!(reply, if is_replayed { replay } else { REFUSED }, "{status}, {age_s} s");
    }
}

#[test]
fn a_response_that_is_too_large_to_store_keeps_its_meaning_on_the_way_to_the_session() {
    for (status, starts_cooldown) in [(201, true), (303, true), (402, false)] {
        let mut store = Store::new();
        let Ticket { execution, fence, subject, .. } = run(&mut store, &cooling(1, 60, &[]));
        let identity = Identity::of(&subject);
        let kind = FinalKind::of(status, None);
        let event = FilterEvent::Unstored(Unstored { execution, fence, status, kind, subject });
        let event = Event::Filter { void_after: StoreTime(u64::MAX), event };
        let sent = Operation { identity, event };

        let received = decode_operation(encode_operation(sent.clone()).unwrap()).unwrap();
        assert_eq!(received, sent);
        assert_eq!(store.apply(&received.event), Reply::Reported);

        let next = store.claim(cooling(2, 60, &[]));
        assert_eq!(next == REFUSED, starts_cooldown, "{status}: {next:?}");
    }
}

#[test]
fn a_login_session_stores_at_most_16_earlier_responses_and_1_mib_in_total() {
    for (bytes, kept) in [(1, 16), (512 * 1024, 2)] {
        let mut store = Store::new();
        for number in 1..=20 {
            let ticket = run(&mut store, &of(number, number));
            let outcome = Sealed { text: vec![0; bytes], ..outcome(number) };
            store.filter(FilterEvent::Complete { ticket, outcome });
        }
        assert_eq!(store.the_record().trail.as_ref().unwrap().answered.len(), kept);
    }
}

#[test]
fn a_login_session_does_not_store_a_failure_that_has_no_response() {
    let never_sent = Meaning::Failed(FailKind::NeverSent);
    assert_eq!(session::meaning(never_sent, None), never_sent);
}

#[test]
fn the_reply_to_a_claim_has_a_payment_state_for_a_key_but_not_for_a_login_session() {
    let mut busy = Store::new();
    run(&mut busy, &of(1, 1));
    for (store, claim, has_standing) in
        [(busy, of(2, 1), false), (live(HOLD).0, claim(2, HOLD), true)]
    {
        let event =
            Event::Filter { void_after: StoreTime(u64::MAX), event: FilterEvent::Claim(claim) };
        let step = apply(store.record, &event, &store.env);
        assert!(matches!(step.reply, Reply::NotClaimed(Verdict::InProgress { .. })));
        assert_eq!(standing_after(&event, &step).is_some(), has_standing);
    }
}

#[test]
fn only_a_response_that_may_have_paid_starts_a_cooldown() {
    for (status, may_have_paid) in [
        (201, true),
        (202, true),
        (303, true),
        (409, true),
        (500, true),
        (402, false),
        (422, false),
    ] {
        let mut store = Store::new();
        let first = run(&mut store, &cooling(1, 60, &[]));
        store.answer(&first, status);
        assert_eq!(store.claim(cooling(2, 60, &[])) == REFUSED, may_have_paid, "{status}");
    }
}

#[test]
fn a_cooldown_lasts_its_time_also_if_another_rule_uses_the_session() {
    let mut store = Store::new();
    let first = run(&mut store, &cooling(1, 7_200, &[]));
    store.complete(&first);
    let end = store.env.now.plus(7_200 * SECOND);
    let without_cooldown = run(&mut store, &of(2, 2));
    store.complete(&without_cooldown);
    assert_eq!(store.the_record().expires_at(), end);
    store.pass(end.since(store.env.now) - Duration::from_micros(2));
    assert_eq!(store.claim(cooling(3, 7_200, &[])), REFUSED);
    run(&mut store, &cooling(3, 7_200, &[]));
}

#[test]
fn a_cooldown_begins_although_the_store_has_lost_the_running_request() {
    let mut store = Store::new();
    let first = run(&mut store, &cooling(1, 60, &[]));
    store.lose();
    store.complete(&first);
    assert_eq!(store.claim(cooling(2, 60, &[])), REFUSED);
}

#[test]
fn after_an_unseen_end_a_cooldown_lasts_at_least_as_long_as_the_lock() {
    for (cooldown_s, refused_s) in [(60, 300), (900, 900)] {
        for is_gateway_lost in [false, true] {
            let mut store = Store::new();
            let first = run(&mut store, &cooling(1, cooldown_s, &[]));
            if is_gateway_lost {
                store.pass(first.terms.lease);
            } else {
                lose_response(&mut store, &first);
            }
            for seconds in [1, refused_s - 2] {
                store.pass(Duration::from_secs(seconds));
                assert_eq!(store.claim(cooling(2, cooldown_s, &[])), REFUSED);
            }
            store.pass(SECOND);
            run(&mut store, &cooling(2, cooldown_s, &[]));
        }
    }
}

#[test]
fn a_guests_unseen_end_locks_only_that_guest_until_its_late_answer() {
    let mut store = Store::new();
    let first = run(&mut store, &cooling(1, 0, &[7]));
    lose_response(&mut store, &first);
    let other_guest = run(&mut store, &cooling(2, 0, &[8]));
    store.complete(&other_guest);
    assert_eq!(store.counts.get(Counter::SuspectedDuplicates), 0);
    let with_new_secret = cooling(3, 0, &[9, 7]);
    assert!(matches!(
        store.claim(with_new_secret.clone()),
        Reply::NotClaimed(Verdict::InProgress { .. })
    ));
    store.answer(&first, 402);
    run(&mut store, &with_new_secret);
}

#[test]
fn a_session_with_too_many_guests_turns_the_next_away_and_forgets_none() {
    let mut store = Store::new();
    for guest in 0..1024 {
        let ticket = run(&mut store, &cooling((guest % 250) as u8, 60, &[guest]));
        store.complete(&ticket);
    }
    assert_eq!(store.claim(cooling(255, 60, &[0])), REFUSED);
    assert!(matches!(
        store.claim(cooling(255, 60, &[1024])),
        Reply::NotClaimed(Verdict::RetryLater { .. })
    ));
}

#[test]
fn a_waiting_request_is_refused_only_for_a_cookie_that_it_carries_with_another_value() {
    for (name, value, is_stale) in [(1, 2, true), (1, 0, true), (1, 1, false), (2, 2, false)] {
        let request = SessionRequest {
            cookies: vec![CookieDigest { name: 1, value: 1 }],
            set_cookies: vec![CookieDigest { name, value }],
            ..SessionRequest::default()
        };
        let mut store = Store::new();
        let first = run(&mut store, &session_claim(1, 1, request.clone()));
        store.complete(&first);
        assert_eq!(
            store.claim(waiting(session_claim(2, 2, request), Duration::ZERO)) == REFUSED,
            is_stale,
            "{name} {value}"
        );
    }
}

#[test]
fn a_success_is_suspected_only_within_an_hour_after_an_unseen_end() {
    for (minutes, suspected) in [(59, 1), (61, 0)] {
        let mut store = Store::new();
        let first = run(&mut store, &of(1, 1));
        lose_response(&mut store, &first);
        store.pass(minutes * 60 * SECOND);
        for (number, status) in [(2, 402), (3, 201), (4, 201)] {
            let next = run(&mut store, &of(number, number));
            store.answer(&next, status);
        }
        assert_eq!(store.counts.get(Counter::SuspectedDuplicates), suspected);
    }
}

#[test]
fn an_operators_paid_starts_a_cooldown_and_a_release_or_a_failure_starts_none() {
    let paid: fn(&mut Store) -> OperatorReply = |store| store.resolve(false);
    for (decide, runs) in
        [(paid, false), (Store::resolve_as_failed, true), (|store| store.release(false), true)]
    {
        let mut store = Store::new();
        let first = run(&mut store, &cooling(1, 60, &[]));
        assert_eq!(decide(&mut store), OperatorReply::Live);
        lose_response(&mut store, &first);
        assert_ne!(decide(&mut store), OperatorReply::Live);
        assert_eq!(matches!(store.claim(cooling(2, 60, &[])), Reply::Claimed(_)), runs);
    }
}

#[test]
fn after_an_outage_a_guests_gateway_has_one_lease_to_come_back() {
    let mut store = Store::new();
    let first = run(&mut store, &cooling(1, 0, &[7]));
    store.outage(60 * SECOND);
    let other_guest = cooling(2, 0, &[8]);
    assert!(matches!(
        store.claim(other_guest.clone()),
        Reply::NotClaimed(Verdict::InProgress { .. })
    ));
    store.pass(first.terms.lease);
    run(&mut store, &other_guest);
}

/// A session that 0.7.0 has stored takes a cart's short number for a guest's placeholder.
#[test]
fn old_and_new_filters_share_the_lock_and_the_cooldown_of_a_short_cart() {
    for (first, second) in [(&[7][..], &[][..]), (&[], &[7])] {
        for cooldown_s in [0, 60] {
            let mut store = Store::new();
            let ticket = run(&mut store, &cooling(1, cooldown_s, first));
            lose_response(&mut store, &ticket);
            assert!(matches!(store.claim(cooling(2, cooldown_s, second)), Reply::NotClaimed(_)));
        }
    }
}

#[test]
fn a_released_request_raises_one_alarm_only_if_it_succeeds_next_to_its_retry() {
    for (status, alarms) in [(201, 1), (500, 0), (402, 0)] {
        for has_retry_ended in [false, true] {
            let mut store = Store::new();
            let first = run(&mut store, &cooling(1, 60, &[]));
            store.release(true);
            let retry = run(&mut store, &cooling(2, 60, &[]));
            if has_retry_ended {
                store.complete(&retry);
            }
            for _copy in 0..2 {
                store.answer(&first, status);
                store.complete(&retry);
            }
            assert_eq!(store.counts.get(Counter::SuspectedDuplicates), alarms, "{status}");
        }
    }
}

#[test]
fn a_refused_report_leaves_its_unknown_request_in_the_list_of_duplicates() {
    let mut store = Store::new();
    let ticket = run(&mut store, &of(1, 1));
    let failure = Fail { subject: ticket.subject.clone(), ..failure(&ticket, FailKind::Ambiguous) };
    let report = FilterEvent::Fail(Fail { status: Some(500), ..failure });
    assert_eq!(store.filter(report.clone()), Reply::Reported);

    // The gateway has missed that reply, and reports again.
    let event = Event::Filter { void_after: StoreTime(u64::MAX), event: report };
    let listed = session::Entry::before(&event, store.the_record(), &store.env).unwrap();
    let step = apply(Some(store.the_record().clone()), &event, &store.env);

    assert_eq!(step.reply, Reply::Gone);
    assert_eq!(session::Entry::changes(Some(listed.clone()), &event, &step, &store.env), [listed]);
}
