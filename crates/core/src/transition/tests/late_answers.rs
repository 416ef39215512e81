//! What a response that the service sends after the timeout (a late answer) does to a key.

use std::time::Duration;

use super::fixture::*;
use crate::operation::{
    Event, Fail, FailKind, FilterEvent, OperatorReply, Reply, Ticket, Timing, Verdict,
};
use crate::record::attempts::{Attempt, Call, ClearedBy};
use crate::record::{FinalKind, OnAmbiguous, Redirect, Sealed, State};
use crate::time::{StoreTime, micros};
use crate::transition::{apply, standing_after};
use crate::wire::{decode_record, encode_record};

const LISTENS: Duration = Duration::from_secs(300);

fn time_out(store: &mut Store, ticket: &Ticket) -> Reply {
    let timing = Timing::TimedOut { listens: LISTENS };
    store.filter(FilterEvent::Fail(Fail { timing, ..failure(ticket, FailKind::Ambiguous) }))
}

fn timed_out(on_ambiguous: OnAmbiguous) -> (Store, Ticket) {
    let (mut store, ticket) = live(on_ambiguous);
    assert_eq!(time_out(&mut store, &ticket), Reply::Reported);
    (store, ticket)
}

fn late_outcome(store: &mut Store, ticket: &Ticket, status: u16) -> Reply {
    let outcome =
        Sealed { status, kind: FinalKind::of(status, None), ..outcome(ticket.execution.0[0]) };
    store.filter(FilterEvent::Complete { ticket: ticket.clone(), outcome })
}

fn late_failure(store: &mut Store, ticket: &Ticket, kind: FailKind, status: Option<u16>) -> Reply {
    store.filter(FilterEvent::Fail(Fail { timing: Timing::Late, status, ..failure(ticket, kind) }))
}

fn listens_for(store: &Store) -> Option<u64> {
    let now = store.env.now;
    store.the_record().listening_at(now).map(|until| until.since(now)).map(micros)
}

#[test]
fn a_record_stores_until_when_the_gateway_waits_for_the_response_to_a_timed_out_call() {
    let (mut store, ticket) = timed_out(HOLD);
    assert_eq!((store.state(), listens_for(&store)), ("held", Some(micros(LISTENS))));
    let record = store.the_record().clone();
    assert_eq!(decode_record(&encode_record(record.clone())), Ok(record));
    assert_eq!(time_out(&mut store, &ticket), Reply::Reported);
    assert!(!store.changed, "a copy does not extend it");
    store.pass(LISTENS);
    assert_eq!(listens_for(&store), None);
}

#[test]
fn a_gateway_that_had_lost_its_lease_also_waits_for_a_late_answer() {
    let (mut store, ticket) = held_by_lost_lease();
    assert_eq!(time_out(&mut store, &ticket), Reply::Reported);
    assert_eq!((store.state(), listens_for(&store)), ("held", Some(micros(LISTENS))));
}

#[test]
fn a_late_final_answer_completes_the_key_also_after_a_release() {
    for (on_ambiguous, is_released) in [(HOLD, false), (HOLD, true), (REEXECUTE, false)] {
        for status in [201, 303, 402] {
            let (mut store, ticket) = timed_out(on_ambiguous);
            if is_released {
                assert_eq!(store.release(false), OperatorReply::Released);
            }
            assert_eq!(late_outcome(&mut store, &ticket, status), Reply::Reported);
            let replay = Verdict::Completed(Sealed {
                status,
                kind: FinalKind::of(status, None),
                ..outcome(1)
            });
            assert_eq!(store.claim(claim(2, on_ambiguous)), Reply::NotClaimed(replay));
            assert_eq!((listens_for(&store), store.counts.suspected_duplicates), (None, 0));
        }
    }
}

#[test]
fn a_timed_out_attempt_that_later_reports_no_effect_allows_a_retry_and_uses_up_no_attempt() {
    for on_ambiguous in [HOLD, REEXECUTE] {
        for (kind, status) in [(FailKind::NotDone, Some(429)), (FailKind::NeverSent, None)] {
            let (mut store, ticket) = timed_out(on_ambiguous);
            assert_eq!(late_failure(&mut store, &ticket, kind, status), Reply::Reported);
            assert_eq!(listens_for(&store), None);
            assert_eq!(late_failure(&mut store, &ticket, kind, status), Reply::Reported);
            assert!(!store.changed, "a copy changes nothing");
            assert_eq!(store.claimed(2, on_ambiguous).sent, 1);
            assert_eq!(store.counts.suspected_duplicates, 0);
        }
    }
}

#[test]
fn a_500_after_the_timeout_ends_the_gateways_wait_and_the_key_stays_held_for_an_operator() {
    let (mut store, ticket) = timed_out(HOLD);
    assert_eq!(late_failure(&mut store, &ticket, FailKind::Ambiguous, Some(500)), Reply::Reported);
    let held = State::Held { last_status: Some(500), lost_lease: false };
    assert_eq!((&store.the_record().state, listens_for(&store)), (&held, None));
    assert_eq!(store.counts.holds, 1);
}

#[test]
fn a_timed_out_attempts_success_becomes_the_keys_result_even_while_a_later_attempt_runs() {
    let (mut store, first) = timed_out(REEXECUTE);
    store.pass(LISTENS);
    let second = store.claimed(2, REEXECUTE);
    assert_eq!(late_outcome(&mut store, &first, 201), Reply::Reported);
    assert_eq!(store.complete(&second), Reply::Fenced(replay(1)));
    assert_eq!(store.counts.suspected_duplicates, 1);
}

#[test]
fn a_late_success_after_a_release_and_a_retry_is_a_suspected_duplicate() {
    let (mut store, first) = timed_out(HOLD);
    store.release(false);
    let second = store.claimed(2, HOLD);
    store.complete(&second);
    assert_eq!(late_outcome(&mut store, &first, 201), Reply::Fenced(replay(2)));
    assert_eq!(store.counts.suspected_duplicates, 1);
}

#[test]
fn a_late_failure_or_redirect_does_not_decide_the_key_once_a_newer_attempt_has_started() {
    let answers: [fn(&mut Store, &Ticket) -> Reply; 4] = [
        |store, first| late_outcome(store, first, 402),
        |store, first| {
            let redirect = Some(Box::new(Redirect { from: [1; 32], to: [2; 32] }));
            let outcome = Sealed { status: 307, kind: FinalKind::Moved, redirect, ..outcome(1) };
            store.filter(FilterEvent::Complete { ticket: first.clone(), outcome })
        },
        |store, first| late_failure(store, first, FailKind::NotDone, Some(429)),
        |store, first| late_failure(store, first, FailKind::NeverSent, None),
    ];
    for answer in answers {
        for second_is_unknown in [false, true] {
            let (mut store, first) = timed_out(HOLD);
            store.release(false);
            let second = store.claimed(2, HOLD);
            if second_is_unknown {
                store.fail(&second, FailKind::Ambiguous);
            }
            let before = store.the_record().state.clone();
            assert!(matches!(answer(&mut store, &first), Reply::Fenced(_)));
            assert_eq!((&store.the_record().state, listens_for(&store)), (&before, None));
            assert_eq!(store.counts.suspected_duplicates, 0);
        }
    }
}

#[test]
fn a_key_awaits_a_response_until_its_last_timed_out_upstream_call_has_ended() {
    let (mut store, first) = timed_out(REEXECUTE);
    store.release(false);
    let second = store.claimed(2, REEXECUTE);
    assert!(listens_for(&store).is_some(), "the retry does not end the listening");
    time_out(&mut store, &second);
    late_failure(&mut store, &second, FailKind::Ambiguous, None);
    assert!(listens_for(&store).is_some());
    late_failure(&mut store, &first, FailKind::Ambiguous, None);
    assert_eq!(listens_for(&store), None);
}

#[test]
fn a_late_answer_does_not_replace_what_an_operator_has_resolved() {
    let (mut store, ticket) = timed_out(HOLD);
    assert_eq!(store.resolve(false), OperatorReply::Resolved);
    assert_eq!(late_outcome(&mut store, &ticket, 201), Reply::Fenced(replay(99)));
}

#[test]
fn an_executions_second_report_never_replaces_its_stored_response() {
    let (mut store, ticket) = live(HOLD);
    for reported in [outcome(1), Sealed { text: vec![1; 8], ..outcome(1) }] {
        store.filter(FilterEvent::Complete { ticket: ticket.clone(), outcome: reported });
        assert_eq!(store.claim(claim(2, HOLD)), Reply::NotClaimed(Verdict::Completed(outcome(1))));
    }
}

#[test]
fn a_timed_out_call_counts_as_open_until_the_wait_ends_or_an_operator_releases_the_key() {
    let (mut store, _) = timed_out(HOLD);
    let (now, end) = (store.env.now, store.env.now.plus(LISTENS));
    let may_be_open =
        |store: &Store| store.the_record().attempts.iter().any(|attempt| attempt.may_be_open(now));
    assert_eq!([now, end].map(|at| store.the_record().open_call_until(at)), [Some(end), None]);
    assert!(may_be_open(&store));
    store.release(false);
    assert_eq!((may_be_open(&store), store.the_record().open_call_until(now)), (false, None));
}

#[test]
fn a_late_answer_does_not_reorder_the_keys_attempts() {
    let (mut store, first) = timed_out(HOLD);
    store.release(false);
    let second = store.claimed(2, HOLD);
    store.fail(&second, FailKind::Ambiguous);
    late_outcome(&mut store, &first, 402);
    let fences: Vec<_> = store.the_record().attempts.iter().map(|attempt| attempt.fence).collect();
    assert_eq!(fences, [first.fence, second.fence]);
}

#[test]
fn a_late_decline_of_a_replaced_attempt_is_recorded_once_and_keeps_the_revision() {
    let (mut store, first) = timed_out(HOLD);
    store.release(false);
    store.claimed(2, HOLD);
    let seen = store.seen();
    for is_news in [true, false] {
        late_outcome(&mut store, &first, 402);
        assert_eq!((store.changed, store.seen()), (is_news, seen));
    }
}

#[test]
fn a_replaced_attempt_that_reports_no_effect_stops_counting_towards_the_attempt_limit() {
    for (kind, reporter, sent) in
        [(FailKind::NotDone, 1, 1), (FailKind::Ambiguous, 1, 2), (FailKind::NotDone, 9, 2)]
    {
        let (mut store, first) = lost(REEXECUTE);
        store.claimed(2, REEXECUTE);
        store.fail(&Ticket { execution: execution(reporter), ..first }, kind);
        assert_eq!(store.the_record().sent, sent, "{kind:?} of execution {reporter}");
    }
}

#[test]
fn the_wait_for_a_timed_out_call_ends_on_a_500_or_when_the_service_reports_no_effect() {
    let (mut store, ticket) = live(HOLD);
    store.unknown(&ticket, Timing::TimedOut { listens: 60 * SECOND }, None);
    let attempt = |store: &Store| store.the_record().attempts.get(ticket.fence).copied().unwrap();
    assert!(attempt(&store).listens_until().is_some());
    let closed = Attempt { cleared_by: Some(ClearedBy::Service), ..attempt(&store) };
    assert_eq!(closed.listens_until(), None);
    store.unknown(&ticket, Timing::Late, Some(500));
    assert_eq!(attempt(&store).call, Call::Ended);
}

#[test]
fn a_failure_after_an_operators_resolve_is_recorded_and_the_key_stays_completed() {
    let (mut store, ticket) = live(HOLD);
    store.resolve(true);
    store.fail(&ticket, FailKind::NotDone);
    assert!(store.changed && store.state() == "completed");
}

#[test]
fn a_retry_of_a_held_key_is_in_progress_for_as_long_as_a_gateway_listens() {
    // A server that does not ask the service treats `ask` as `hold`.
    for on_ambiguous in [HOLD, OnAmbiguous::Ask] {
        let (mut store, _) = timed_out(on_ambiguous);
        let mut retry_after = |us| {
            store.pass(us);
            let mut reply = store.claim(claim(2, on_ambiguous));
            assert_eq!((store.state(), store.changed), ("held", false));
            reply.hold_instead_of_asking();
            reply
        };
        assert!(matches!(
            retry_after(LISTENS - SECOND),
            Reply::NotClaimed(Verdict::InProgress { .. })
        ));
        assert_eq!(retry_after(SECOND), Reply::NotClaimed(Verdict::Held { last_status: None }));
    }
}

#[test]
fn the_reply_to_a_timeout_says_that_retries_wait_only_for_an_open_call_of_an_unreleased_key() {
    let open = Timing::TimedOut { listens: LISTENS };
    for (timing, is_released, retries_wait) in
        [(open, false, true), (open, true, false), (Timing::HungUp, false, false)]
    {
        let (mut store, ticket) = live(HOLD);
        if is_released {
            assert_eq!(store.release(true), OperatorReply::Released);
        }
        let fail = Fail { timing, ..failure(&ticket, FailKind::Ambiguous) };
        let event =
            Event::Filter { void_after: StoreTime(u64::MAX), event: FilterEvent::Fail(fail) };
        let step = apply(Some(store.the_record().clone()), &event, &store.env);
        assert_eq!(step.reply, Reply::Reported);
        assert_eq!(standing_after(&event, &step).is_some(), retries_wait, "{timing:?}");
    }
}
