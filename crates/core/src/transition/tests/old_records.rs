//! Records that a server up to 0.4.0 has written. They have no list of attempts.

use std::time::Duration;

use super::fixture::*;
use crate::doubt::{Case, Decision, Doubt, OtherKeys, doubts};
use crate::label::Standing::{self, Declined, Succeeded, Unknown, WaitsForRetry};
use crate::operation::{Fail, FailKind, FilterEvent, Reply, Ticket, Timing, Verdict};
use crate::record::OnAmbiguous;
use crate::record::placeholder::{Placeholder, PlaceholderKind};
use crate::wire::{Message, WireError, decode_record, encode_record, record_v1};

const TIMED_OUT: Timing = Timing::TimedOut { listens: Duration::from_mins(1) };

/// A copy of `store` as such a server has left it.
fn rewritten(store: &Store) -> Store {
    let bytes = encode_record(store.the_record().clone());
    assert_eq!(decode_record(&bytes).as_ref(), Ok(store.the_record()));
    let mut older = record_v1::Record::decode(&bytes[1..]).unwrap();
    older.attempts = None;
    older.is_said_done = store.the_record().is_said_done();
    for attempt in store.the_record().attempts.iter().filter(|_| store.the_record().unresolved()) {
        if let Some(until) = attempt.listens_until() {
            older.listening.push(record_v1::OpenCall { fence: attempt.fence.0, until_us: until.0 });
        }
        if attempt.has_timed_out() && attempt.may_run_until().is_some() {
            older.timed_out_at_us = older.timed_out_at_us.max(attempt.at.0);
        }
    }
    let record = decode_record(&[vec![1], older.encode_to_vec()].concat()).unwrap();
    Store { record: Some(record), ..store.clone() }
}

fn after<T>((mut store, ticket): (Store, Ticket), act: impl Fn(&mut Store, &Ticket) -> T) -> Store {
    act(&mut store, &ticket);
    store
}

fn unknown(on_ambiguous: OnAmbiguous, timing: Timing, status: Option<u16>) -> Store {
    after(live(on_ambiguous), |store, ticket| store.unknown(ticket, timing, status))
}

fn against_release(store: &Store) -> Vec<Doubt> {
    let (record, others) = (store.the_record(), &OtherKeys::default());
    doubts(&Case { record, decision: Decision::Release, evidence: None, others }, store.env.now)
}

fn standing_after_refused_retry(mut store: Store) -> Standing {
    let second = store.claimed(2, REEXECUTE);
    store = rewritten(&store);
    store.answer(&second, 422);
    rewritten(&store).standing()
}

#[test]
fn a_key_rewritten_by_an_older_server_keeps_its_state_warnings_and_reply_to_retries() {
    let table = [
        (completed().0, Succeeded),
        (after(live(HOLD), |store, ticket| store.answer(ticket, 422)), Declined),
        (retryable(HOLD).0, WaitsForRetry),
        (held().0, Unknown),
        (held_by_lost_lease().0, Unknown),
        (unknown(HOLD, Timing::InTime, Some(500)), Unknown),
        (unknown(HOLD, Timing::InTime, Some(504)), Unknown),
        (unknown(HOLD, Timing::HungUp, None), Unknown),
        (unknown(HOLD, TIMED_OUT, None), Unknown),
        (unknown(REEXECUTE, TIMED_OUT, None), Unknown),
        (unknown(REEXECUTE, Timing::InTime, None), Unknown),
        (after(held(), |store, _| store.release(false)), WaitsForRetry),
        (after(held(), |store, _| store.close()), WaitsForRetry),
        (after(held(), |store, _| store.resolve_as_failed()), Declined),
        (after(held(), Store::note_done), Succeeded),
    ];
    for (mut store, expected) in table {
        let mut older = rewritten(&store);
        assert_eq!((store.standing(), older.standing()), (expected, expected), "{store:?}");
        let names =
            |store| Vec::from_iter(against_release(store).iter().map(std::mem::discriminant));
        assert_eq!(names(&older), names(&store), "{store:?}");
        let may_run_until = |store: &Store| store.the_record().may_run_until(store.env.now);
        if store.the_record().unresolved() {
            assert!(may_run_until(&older) >= may_run_until(&store), "{store:?}");
        }
        let mut reply = store.claim(claim(3, REEXECUTE));
        let older_reply = older.claim(claim(3, REEXECUTE));
        // An older server does not record that an upstream call has ended, so its reply may tell the gateway to check
        // whether an earlier call is still open.
        if let (Reply::Claimed(claimed), Reply::Claimed(older)) = (&mut reply, &older_reply) {
            claimed.may_meet_open_call |= older.may_meet_open_call;
        }
        assert_eq!(older_reply, reply);
    }
}

#[test]
fn after_an_older_servers_write_a_422_is_a_decline_only_if_earlier_attempts_had_no_effect() {
    assert_eq!(standing_after_refused_retry(lost(REEXECUTE).0), Unknown);
    assert_eq!(standing_after_refused_retry(unknown(REEXECUTE, Timing::HungUp, None)), Unknown);
    assert_eq!(standing_after_refused_retry(retryable(REEXECUTE).0), Declined);
    let released = after(held(), |store, _| store.release(false));
    assert_eq!(standing_after_refused_retry(released), Declined);
}

#[test]
fn a_422_after_a_503_is_not_a_decline_even_after_an_older_servers_write() {
    let store = after(live(REEXECUTE), |store, ticket| {
        let fail = Fail { status: Some(503), ..failure(ticket, FailKind::Unavailable) };
        store.filter(FilterEvent::Fail(fail))
    });
    let mut store = rewritten(&store);
    let second = store.claimed(2, REEXECUTE);
    store.answer(&second, 422);
    assert_eq!(store.standing(), Unknown);
}

#[test]
fn a_success_confirmed_by_the_service_overrides_an_operator_after_an_older_servers_write() {
    let (mut store, ticket) = held();
    store.resolve_as_failed();
    store.note_done(&ticket);
    assert_eq!(rewritten(&store).standing(), Succeeded);
}

#[test]
fn a_409_of_an_attempt_known_to_have_no_effect_is_not_stored_after_an_older_servers_write() {
    let (mut store, first) = lost(ASK);
    store.close();
    let mut store = rewritten(&store);
    assert!(matches!(store.answer(&first, 409), Reply::Fenced(Verdict::RetryLater { .. })));
}

#[test]
fn a_released_key_still_checks_its_orders_other_keys_after_an_older_servers_write() {
    let store = rewritten(&after(held(), |store, _| store.release(false)));
    let attempts = &store.the_record().attempts;
    assert_eq!((attempts.was_held, attempts.other_keys_accepted_at), (true, store.env.now));
}

#[test]
fn a_record_whose_only_attempt_is_running_or_has_succeeded_stores_no_attempt_list() {
    for (store, _) in [live(HOLD), completed()] {
        let bytes = encode_record(store.the_record().clone());
        assert_eq!(record_v1::Record::decode(&bytes[1..]).unwrap().attempts, None);
    }
}

#[test]
fn a_record_is_read_with_the_first_byte_of_each_release_and_with_no_later_one() {
    let record = held().0.the_record().clone();
    let mut bytes = encode_record(record.clone());
    for format in 1..=4 {
        bytes[0] = format;
        assert_eq!(decode_record(&bytes).as_ref(), Ok(&record));
    }
    bytes[0] = 5;
    assert_eq!(decode_record(&bytes), Err(WireError::Format(5)));
}

#[test]
fn the_key_of_an_observed_placeholder_never_passes_to_another_request() {
    for status in [None, Some(400), Some(201)] {
        let kind = PlaceholderKind::Observed {
            namespace: subject().namespace,
            fingerprint: vec![1; 32],
            status,
        };
        let record = Placeholder { until: START.plus(TTL), kind }.record(subject(), START).unwrap();
        assert!(record.is_bound_to_request(), "{status:?}");
    }
}
