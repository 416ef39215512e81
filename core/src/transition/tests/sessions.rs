//! Login sessions whose requests run one at a time: which request runs, and which one gets
//! the response of an identical request, as after a double click.

use super::fixture::{
    HOLD, SECOND, Store, candidate, claim, granted, live, outcome, replay, subject,
};
use crate::http::classify::Meaning;
use crate::operation::{Claim, Event, FailKind, FilterEvent, Reply, Ticket, Verdict};
use crate::record::{Sealed, Subject};
use crate::time::StoreTime;
use crate::transition::{apply, session, standing_after};

/// The claim of `request` by execution `number`.
fn of(number: u8, request: u8) -> Claim {
    let subject = Subject { is_session: true, ..subject() };
    Claim { subject, candidates: vec![candidate(request)], ..claim(number, HOLD) }
}

fn waiting(claim: Claim, age_us: u64) -> Claim {
    Claim { waited: true, age_us, ..claim }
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
    for (request, age_us, is_replayed) in [(1, 3, true), (1, 2, false), (3, SECOND, false)] {
        let mut store = after_first_request();
        run(&mut store, &of(2, 2));
        let reply = store.claim(waiting(of(3, request), age_us));
        assert_eq!(reply == Reply::NotClaimed(replay(1)), is_replayed, "{request} {age_us}");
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
