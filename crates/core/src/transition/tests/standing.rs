//! What follows from a key's attempts: whether the key has paid (its standing), how long
//! an attempt may still run, and which responses contradict the stored result.

use std::time::Duration;

use super::fixture::*;
use crate::http::classify::Word;
use crate::operation::{
    Fail, FailKind, FilterEvent, OperatorReply, Reply, Ticket, Timing, Verdict,
};
use crate::record::Sealed;
use crate::record::attempts::{Attempt, Attempts, Fate, SERVICE_WORKS};
use crate::record::key_standing::KeyStanding;
use crate::record::key_standing::Standing::{Declined, Running, Succeeded, Unknown, WaitsForRetry};
use crate::record::{Fence, FinalKind, HISTORY_MAX};
use crate::time::micros;

const LISTENS: Duration = Duration::from_secs(60);
const TIMED_OUT: Timing = Timing::TimedOut { listens: LISTENS };

/// Attempt 2 runs under `reexecute`, and nobody has seen the end of attempt 1.
fn after_unknown() -> (Store, Ticket, Ticket) {
    let (mut store, first) = lost(REEXECUTE);
    let second = store.claimed(2, REEXECUTE);
    (store, first, second)
}

fn may_run_for(store: &Store) -> Option<Duration> {
    let now = store.env.now;
    store.the_record().may_run_until(now).map(|until| until.since(now))
}

fn contradicts_result(store: &Store, ticket: &Ticket) -> bool {
    store.the_record().attempts.get(ticket.fence).is_some_and(|it| it.contradicts_result)
}

// --- whether a key counts as succeeded, declined or unknown ---

#[test]
fn the_final_response_decides_whether_a_key_paid_unless_an_earlier_attempt_may_have_paid() {
    // Columns: the status, whether the service says `declined`, what the key counts as
    // if this is its only attempt, and what it counts as after an unknown attempt.
    let table = [
        (201, false, Succeeded, Succeeded),
        (303, false, Succeeded, Succeeded),
        (402, false, Declined, Declined),
        (302, false, Unknown, Unknown),
        (307, false, Unknown, Unknown),
        (409, false, Unknown, Unknown),
        (422, false, Declined, Unknown),
        (422, true, Declined, Declined),
        (200, true, Declined, Declined),
        (408, false, Unknown, Unknown),
        (500, false, Unknown, Unknown),
    ];
    for (status, is_said_declined, alone, after_an_unknown_attempt) in table {
        let (retried, _, second) = after_unknown();
        for ((mut store, ticket), expected) in
            [(live(REEXECUTE), alone), ((retried, second), after_an_unknown_attempt)]
        {
            let outcome = Sealed {
                status,
                kind: FinalKind::of(status, is_said_declined.then_some(Word::Declined)),
                ..outcome(1)
            };
            store.filter(FilterEvent::Complete { ticket, outcome });
            assert_eq!(store.standing(), expected, "{status}, {is_said_declined}: {store:?}");
        }
    }
}

#[test]
fn a_client_is_told_that_a_redirects_outcome_is_unknown_except_that_303_is_a_success() {
    for (status, standing) in
        [(301, Unknown), (302, Unknown), (303, Succeeded), (307, Unknown), (308, Unknown)]
    {
        let (mut store, ticket) = live(HOLD);
        store.filter(FilterEvent::Complete {
            ticket,
            outcome: Sealed { status, kind: FinalKind::of(status, None), ..outcome(1) },
        });
        let heard = KeyStanding::of(store.the_record());
        assert_eq!(heard, KeyStanding { standing, status: Some(status) });
    }
}

#[test]
fn an_attempt_without_a_result_leaves_the_key_unknown_if_any_attempt_may_have_paid() {
    let table = [
        (FailKind::NeverSent, WaitsForRetry),
        (FailKind::NotDone, WaitsForRetry),
        (FailKind::SendAgain, WaitsForRetry),
        (FailKind::Unavailable, Unknown),
        (FailKind::Ambiguous, Unknown),
    ];
    for (kind, alone) in table {
        let (mut store, first) = live(REEXECUTE);
        assert_eq!(store.standing(), Running);
        store.fail(&first, kind);
        assert_eq!(store.standing(), alone, "{kind:?}");

        let (mut store, _, second) = after_unknown();
        store.fail(&second, kind);
        assert_eq!(store.standing(), Unknown, "{kind:?}");
    }
}

#[test]
fn a_422_becomes_a_decline_once_the_earlier_attempt_is_known_to_have_done_nothing() {
    let (mut store, first, second) = after_unknown();
    assert!(granted(store.claim(claim(2, REEXECUTE))).earlier_may_have_succeeded);
    store.answer(&second, 422);
    let seen = store.seen();
    store.fail(&first, FailKind::NeverSent);
    assert_eq!(store.standing(), Declined);
    assert_ne!(store.seen(), seen, "the label's history takes only a later revision");
}

#[test]
fn a_keys_outcome_is_no_longer_unknown_after_a_release_or_the_services_report_of_no_effect() {
    for clear in [|store: &mut Store| store.release(false), Store::close] {
        let (mut store, _) = held();
        assert_eq!(store.standing(), Unknown);
        clear(&mut store);
        assert_eq!(store.standing(), WaitsForRetry);
        let second = store.claimed(2, HOLD);
        store.answer(&second, 422);
        assert_eq!(store.standing(), Declined);
    }
}

#[test]
fn releasing_a_retryable_key_leaves_its_outcome_unknown_if_its_attempt_may_still_be_running() {
    for (waited_us, expected) in [(0, Unknown), (micros(SERVICE_WORKS), WaitsForRetry)] {
        let (mut store, first) = live(REEXECUTE);
        store.fail(&first, FailKind::Ambiguous);
        store.pass(Duration::from_micros(waited_us));
        store.release(false);
        assert_eq!(store.standing(), expected);
    }
}

#[test]
fn an_attempts_failure_does_not_become_the_keys_result_after_a_newer_attempt_has_run() {
    let (mut store, first, second) = after_unknown();
    store.fail(&second, FailKind::Ambiguous);
    assert!(matches!(store.answer(&first, 402), Reply::Fenced(Verdict::RetryLater { .. })));
    assert_eq!((store.state(), store.standing()), ("retryable", Unknown));
}

#[test]
fn after_the_service_reports_success_no_attempt_starts_and_no_failure_is_stored() {
    for decline in [None, Some(402)] {
        let (mut store, first, second) = after_unknown();
        store.note_done(&first);
        match decline {
            Some(status) => store.answer(&second, status),
            None => store.fail(&second, FailKind::NotDone),
        };
        assert_eq!((store.state(), store.standing()), ("held", Succeeded));
        assert!(matches!(store.claim(claim(3, REEXECUTE)), Reply::NotClaimed(_)));
    }
}

#[test]
fn a_stored_failure_is_no_longer_replayed_after_the_service_reports_success() {
    let (mut store, first) = held();
    store.resolve_as_failed();
    store.note_done(&first);
    assert_eq!(store.claim(claim(2, HOLD)), Reply::NotClaimed(Verdict::Observed { status: 200 }));
    let expected = KeyStanding { standing: Succeeded, status: Some(200) };
    assert_eq!(KeyStanding::of(store.the_record()), expected);
}

#[test]
fn a_422_after_an_unknown_attempt_is_not_a_decline_in_a_record_restored_after_data_loss() {
    let (mut store, _, second) = after_unknown();
    store.lose();
    store.answer(&second, 422);
    assert_eq!(store.standing(), Unknown);
}

#[test]
fn an_attempt_from_before_a_release_reporting_no_effect_does_not_lower_the_new_attempt_count() {
    let (mut store, first) = live(REEXECUTE);
    store.unknown(&first, TIMED_OUT, None);
    store.pass(LISTENS);
    store.release(false);
    store.claimed(2, REEXECUTE);
    let refusal = Fail { timing: Timing::Late, ..failure(&first, FailKind::NotDone) };
    store.filter(FilterEvent::Fail(refusal));
    assert_eq!(store.the_record().sent, 1);
}

#[test]
fn a_full_list_of_attempts_keeps_those_that_may_have_paid() {
    let attempt = |fence, fate| Attempt { fate, ..Attempt::unreported(Fence(fence), 0, START) };
    let mut attempts = Attempts::default();
    attempts.put(attempt(1, Fate::Succeeded));
    attempts.put(attempt(2, Fate::Unknown));
    for fence in 3..40 {
        attempts.put(attempt(fence, Fate::NoEffect));
    }
    assert_eq!(attempts.iter().count(), HISTORY_MAX);
    assert!([1, 2, 39].iter().all(|fence| attempts.get(Fence(*fence)).is_some()));
}

// --- the service may work on an attempt for five minutes after the last contact ---

#[test]
fn an_attempt_counts_as_possibly_running_for_five_minutes_after_any_unknown_outcome_but_a_500() {
    let table = [
        (Timing::InTime, None, Some(SERVICE_WORKS)),
        (Timing::InTime, Some(502), Some(SERVICE_WORKS)),
        (Timing::HungUp, None, Some(SERVICE_WORKS)),
        (TIMED_OUT, None, Some(LISTENS + SERVICE_WORKS)),
        (Timing::InTime, Some(500), None),
    ];
    for (timing, status, expected) in table {
        let (mut store, ticket) = live(HOLD);
        store.pass(SECOND);
        store.unknown(&ticket, timing, status);
        assert_eq!(may_run_for(&store), expected, "{timing:?}, {status:?}");
    }
}

#[test]
fn an_attempt_counts_as_possibly_running_for_five_minutes_after_its_lease_despite_retries() {
    for on_ambiguous in [HOLD, REEXECUTE] {
        let (mut store, _) = live(on_ambiguous);
        let expected = Some(store.env.now.plus(LEASE + SERVICE_WORKS));
        assert_eq!(may_run_for(&store), None);
        store.pass(LEASE + 100 * SECOND);
        assert_eq!(store.the_record().may_run_until(store.env.now), expected);
        store.claim(claim(2, on_ambiguous));
        assert_eq!(store.the_record().may_run_until(store.env.now), expected);
    }
}

#[test]
fn a_503_after_a_timeout_resets_only_once_how_long_the_attempt_counts_as_possibly_running() {
    let (mut store, ticket) = live(HOLD);
    store.unknown(&ticket, TIMED_OUT, None);
    store.pass(LISTENS / 2);
    store.unknown(&ticket, Timing::Late, Some(503));
    assert_eq!(may_run_for(&store), Some(SERVICE_WORKS));
    store.unknown(&ticket, Timing::Late, Some(503));
    assert!(!store.changed);
}

#[test]
fn an_attempt_may_still_be_running_after_a_release_but_not_once_the_service_reports_no_effect() {
    let (mut released, _) = held();
    let mut closed = released.clone();
    released.release(false);
    closed.close();
    assert_eq!(
        (may_run_for(&released), may_run_for(&closed)),
        (Some(SERVICE_WORKS - Duration::from_micros(1)), None)
    );
}

// --- a gateway still waits for a response after its timeout ---

#[test]
fn a_retry_gets_in_progress_while_the_gateway_still_waits_for_a_timed_out_call() {
    let ends: [fn(&mut Store, &Ticket); 3] = [
        |store, _| store.pass(LISTENS),
        |store, first| drop(store.unknown(first, Timing::Late, None)),
        |store, _| assert_eq!(store.release(false), OperatorReply::Released),
    ];
    for end in ends {
        let (mut store, first) = live(REEXECUTE);
        store.unknown(&first, TIMED_OUT, None);
        let running = Verdict::InProgress {
            age: Duration::from_micros(2),
            lease_left: LISTENS - Duration::from_micros(1),
        };
        assert_eq!(store.claim(claim(2, REEXECUTE)), Reply::NotClaimed(running));
        end(&mut store, &first);
        assert_eq!(store.claimed(2, REEXECUTE).attempt, 2);
    }
}

// --- responses that contradict the stored result ---

#[test]
fn a_success_replaces_a_stored_failure_and_is_marked_as_a_contradiction() {
    let (mut refused, earlier, second) = after_unknown();
    refused.answer(&second, 402);
    let (mut resolved, only) = held_by_lost_lease();
    resolved.resolve_as_failed();
    for (mut store, first) in [(refused, earlier), (resolved, only)] {
        assert_eq!(store.standing(), Declined);
        assert_eq!(store.complete(&first), Reply::Reported);
        assert_eq!(store.claim(claim(3, HOLD)), Reply::NotClaimed(replay(1)));
        assert!(contradicts_result(&store, &first));
    }
}

#[test]
fn a_decline_after_a_resolve_as_paid_is_marked_as_a_contradiction_and_keeps_the_result() {
    let (mut store, first) = held_by_lost_lease();
    store.resolve(false);
    let seen = store.seen();
    assert_eq!(store.answer(&first, 402), Reply::Fenced(replay(99)));
    assert!(contradicts_result(&store, &first));
    assert_ne!(store.seen(), seen);
}

#[test]
fn a_decline_does_not_contradict_a_stored_success_if_another_attempt_may_have_paid() {
    let successes: [fn(&mut Store, &Ticket); 2] = [
        |store, first| drop(store.complete(first)),
        |store, _| assert_eq!(store.resolve(true), OperatorReply::Resolved),
    ];
    for succeed in successes {
        let (mut store, first, second) = after_unknown();
        succeed(&mut store, &first);
        store.answer(&second, 402);
        assert_eq!((store.standing(), contradicts_result(&store, &second)), (Succeeded, false));
    }
}

#[test]
fn a_key_counts_as_succeeded_even_if_its_stored_success_is_from_an_earlier_attempt() {
    let (mut store, _) = completed();
    store.record.as_mut().unwrap().execution = execution(2);
    assert_eq!(store.standing(), Succeeded);
}
