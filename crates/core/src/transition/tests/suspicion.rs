//! A suspected duplicate execution is counted, once.

use super::fixture::*;
use crate::operation::{Event, FailKind, FilterEvent};
use crate::record::Strangers;
use crate::transition::apply;
use crate::transition::duplicates::{Cause, Finding};

#[test]
fn an_execution_counts_as_a_suspected_duplicate_once_however_often_it_reports() {
    let (mut store, first) = lost(REEXECUTE);
    let second = store.claimed(2, REEXECUTE);
    assert_eq!(store.counts.suspected_duplicates, 1, "taken over");
    store.complete(&first);
    store.complete(&first);
    store.complete(&second);
    store.complete(&first);
    assert_eq!(store.counts.suspected_duplicates, 1);
    assert!(!store.changed, "a repeat has nothing left to write");
}

#[test]
fn a_repeated_late_success_of_a_replaced_execution_counts_as_one_suspected_duplicate() {
    let (mut store, first) = retryable(REEXECUTE);
    store.claimed(2, REEXECUTE);
    assert_eq!(store.counts.suspected_duplicates, 0);
    store.complete(&first);
    assert!(store.changed, "the suspicion is written");
    assert_eq!(store.counts.suspected_duplicates, 1);
    store.complete(&first);
    assert!(!store.changed);
    assert_eq!(store.counts.suspected_duplicates, 1);
}

#[test]
fn each_takeover_of_a_lost_lease_counts_as_one_suspected_duplicate() {
    let (mut store, first) = lost(REEXECUTE);
    let second = store.claimed(2, REEXECUTE);
    store.pass(LEASE);
    let third = store.claimed(3, REEXECUTE);
    assert_eq!((store.counts.suspected_duplicates, store.counts.take_overs), (2, 2));
    for ticket in [&third, &second, &first] {
        store.complete(ticket);
    }
    assert_eq!(store.counts.suspected_duplicates, 2);
}

#[test]
fn a_retry_is_reported_as_a_suspected_duplicate_with_its_cause_and_again_on_a_resent_claim() {
    let (mut unknown, first) = live(REEXECUTE);
    unknown.fail(&first, FailKind::Ambiguous);
    for (Store { record, env, .. }, cause) in
        [(unknown, Cause::UnknownOutcome), (lost(REEXECUTE).0, Cause::GatewayLost)]
    {
        let retry =
            Event::Filter { void_after: env.now, event: FilterEvent::Claim(claim(2, REEXECUTE)) };
        let step = apply(record, &retry, &env);
        let finding = Finding { cause, fence: step.record.as_ref().unwrap().fence, at: env.now };
        assert_eq!(Finding::in_step(&retry, None, &step, env.now), Some(finding));
        let copy = apply(step.record, &retry, &env);
        assert_eq!(
            Finding::in_step(&retry, None, &copy, env.now),
            Some(Finding { cause: Cause::UnknownOutcome, ..finding })
        );
    }
}

#[test]
fn only_duplicates_that_unauthenticated_senders_can_cause_have_a_daily_reporting_limit() {
    let mut record = completed().0.record.unwrap();
    record.terms.strangers = Some(Strangers { keys_max: 1, is_certain: true, are_events: true });
    let limit = |cause| Finding::of_latest_attempt(&record, cause, START).daily_limit(&record);
    assert_eq!([Cause::UnknownOutcome, Cause::OrderPaidTwice].map(limit), [Some(1), None]);
}

#[test]
fn a_success_that_the_service_confirms_is_a_suspected_duplicate_only_if_a_retry_has_run_since() {
    let (mut store, first) = held();
    store.note_done(&first);
    assert_eq!(store.counts.suspected_duplicates, 0);

    let (mut store, first) = retryable(HOLD);
    store.claimed(2, HOLD);
    store.note_done(&first);
    assert_eq!(store.counts.suspected_duplicates, 1);
}
