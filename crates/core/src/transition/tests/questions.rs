//! Rules that ask the service whether a request took effect: the operations *Close* and *Stop asking*,
//! when a server asks, and what retries get meanwhile.

use std::time::Duration;

use super::fixture::*;
use crate::budget::{Budget, Limits};
use crate::doubt::{
    Case, Decision, Doubt, Gap, MatchBy, OtherKey, OtherKeys, doubts, doubts_after_answer,
};
use crate::label::Standing;
use crate::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, OperatorEvent, OperatorReply, Reply, Ticket, Timing,
    Verdict,
};
use crate::questions::{PATIENCE, Reason, UnknownOutcome, pause};
use crate::record::placeholder::{Placeholder, PlaceholderKind};
use crate::record::{FinalKind, Sealed, Strangers};
use crate::retention::strangers::Leftover;
use crate::time::StoreTime;
use crate::transition::apply_to_placeholder;
use crate::wire::{
    OperationResult, decode_record, decode_result, encode_record, encode_reply, state_v1,
};

const LISTENS: Duration = Duration::from_secs(300);
const ASKING: Reply =
    Reply::NotClaimed(Verdict::Asking { last_status: None, has_open_call: false });
const HELD: Reply = Reply::NotClaimed(Verdict::Held { last_status: None });

fn failed(status: Option<u16>, timing: Timing) -> (Store, Ticket) {
    let (mut store, ticket) = live(ASK);
    let fail = Fail { status, timing, ..failure(&ticket, FailKind::Ambiguous) };
    assert_eq!(store.filter(FilterEvent::Fail(fail)), Reply::Reported);
    (store, ticket)
}

fn asking() -> (Store, Ticket) {
    failed(None, Timing::InTime)
}

fn listening() -> (Store, Ticket) {
    failed(None, Timing::TimedOut { listens: LISTENS })
}

fn closed() -> (Store, Ticket) {
    let (mut store, ticket) = asking();
    assert_eq!(store.close(), OperatorReply::Released);
    (store, ticket)
}

fn stop_asking(store: &mut Store) -> OperatorReply {
    store.operator(store.seen(), OperatorEvent::StopAsking)
}

fn unknown(store: &Store) -> Option<UnknownOutcome> {
    store.the_record().unknown_outcome(store.env.now, store.env.resumed_at)
}

// --- the `Close` operation: the service answers that an attempt did not take effect ---

#[test]
fn the_services_report_of_no_effect_releases_only_a_key_with_an_unknown_outcome() {
    let cases = [
        (live(ASK), OperatorReply::Live),
        (lost(ASK), OperatorReply::Released),
        (asking(), OperatorReply::Released),
        (held_by_lost_lease(), OperatorReply::Released),
        (retryable(ASK), OperatorReply::WrongState),
        (closed(), OperatorReply::WrongState),
        (completed(), OperatorReply::AlreadyCompleted),
    ];
    for ((mut store, _), expected) in cases {
        let closes = expected == OperatorReply::Released;
        assert_eq!(store.close(), expected, "{store:?}");
        assert_eq!(store.changed, closes, "{store:?}");
        assert!(!closes || store.the_record().is_closed(), "{store:?}");
    }
}

#[test]
fn the_services_answer_about_one_attempt_does_not_affect_the_next_attempt() {
    let (mut store, _) = asking();
    let first = store.seen();
    store.close();
    let second = store.claimed(2, ASK);
    store.fail(&second, FailKind::Ambiguous);
    for event in [OperatorEvent::Close, OperatorEvent::StopAsking] {
        assert_eq!(store.operator(first, event), OperatorReply::Changed);
    }
    assert_eq!(store.claim(claim(3, ASK)), ASKING);
}

#[test]
fn attempts_that_the_service_says_had_no_effect_increase_the_backoff_but_never_run_out() {
    let mut store = Store::new();
    for (number, pause_s) in (1..).zip([0, 1, 2, 4, 8, 16, 20, 20]) {
        let ticket = store.claimed(number, ASK);
        store.fail(&ticket, FailKind::Ambiguous);
        store.close();
        assert_eq!(store.the_record().closed, u32::from(number));
        if pause_s > 0 {
            let too_early =
                Verdict::RetryLater { after: pause_s * SECOND - Duration::from_micros(1) };
            assert_eq!(store.claim(claim(99, ASK)), Reply::NotClaimed(too_early));
        }
        store.pass(pause_s * SECOND);
    }
    assert_eq!(store.counts.suspected_duplicates, 0);

    store.release(false);
    assert_eq!((store.the_record().sent, store.the_record().closed), (0, 0));
}

#[test]
fn a_retry_after_the_service_reports_no_effect_uses_the_rules_retry_budget_not_the_clients() {
    let limits = Some(Limits { ratio_permille: 100, min_per_s: 1, window_s: 10 });
    let budget = Budget { rule: limits, client: limits };
    let (mut store, _) = closed();
    let reply = store.claim(Claim { budget, ..claim(2, ASK) });
    assert_eq!(reply, Reply::NeedsRetryToken(Budget { rule: limits, client: None }));
}

#[test]
fn only_one_waiting_retry_runs_after_the_service_reports_no_effect_even_if_that_retry_fails() {
    let waiting = |number| Claim { waited: true, ..claim(number, ASK) };
    let (mut store, _) = closed();
    let second = ticket(2, &granted(store.claim(waiting(2))));
    store.fail(&second, FailKind::NeverSent);
    assert_eq!(
        store.claim(waiting(3)),
        Reply::NotClaimed(Verdict::RetryLater { after: Duration::ZERO })
    );
}

#[test]
fn the_services_report_of_no_effect_does_not_free_the_key_for_a_different_request() {
    let request = |number| Claim {
        candidates: vec![candidate(number)],
        deliveries: vec![[number; 32]],
        ..claim(number, ASK)
    };
    let mut store = Store::new();
    let first = ticket(1, &granted(store.claim(request(1))));
    store.fail(&first, FailKind::Ambiguous);
    store.close();
    assert_eq!(store.claim(request(2)), Reply::NotClaimed(Verdict::Mismatch(Vec::new())));
}

#[test]
fn an_attempts_409_is_not_the_keys_result_once_the_service_has_said_that_it_had_no_effect() {
    let (mut store, first) = lost(ASK);
    let rejection = FilterEvent::Complete {
        ticket: first,
        outcome: Sealed { status: 409, kind: FinalKind::of(409, None), ..outcome(1) },
    };
    store.close();
    store.filter(rejection.clone());
    assert_eq!(store.state(), "retryable");

    // Attempt 2 may have paid, so its client must not hear "failed".
    let second = store.claimed(2, ASK);
    store.fail(&second, FailKind::Ambiguous);
    store.filter(rejection);
    assert_eq!((store.state(), store.counts.suspected_duplicates), ("held", 0));
}

#[test]
fn a_retrys_402_is_a_decline_if_the_service_said_that_the_earlier_attempt_had_no_effect() {
    let (mut store, _) = closed();
    let ticket = store.claimed(2, ASK);
    store.filter(FilterEvent::Complete {
        ticket,
        outcome: Sealed { status: 402, kind: FinalKind::of(402, None), ..outcome(2) },
    });
    assert_eq!(Standing::of(store.the_record()), Standing::Declined);
}

#[test]
fn an_attempts_success_is_stored_even_after_the_service_said_that_it_had_no_effect() {
    let (mut store, first) = closed();
    let mut retried = store.clone();
    assert_eq!(store.complete(&first), Reply::Reported);
    assert_eq!(store.claim(claim(2, ASK)), Reply::NotClaimed(replay(1)));

    retried.claimed(2, ASK);
    retried.complete(&first);
    assert_eq!(retried.counts.suspected_duplicates, 1, "the service broke its promise");
}

#[test]
fn a_key_that_the_service_says_had_no_effect_awaits_a_retry_and_does_not_expire_as_unresolved() {
    let (mut store, _) = closed();
    assert_eq!(Standing::of(store.the_record()), Standing::WaitsForRetry);
    assert!(!store.the_record().is_undecided());
    store.pass(TTL);
    assert_eq!(granted(store.claim(claim(2, ASK))).attempt, 1);
    assert_eq!(store.counts.expired_unresolved, 0);
}

#[test]
fn unauthenticated_senders_cannot_fill_the_store_with_keys_the_service_says_had_no_effect() {
    let (mut store, mut stranger) = (Store::new(), claim(1, ASK));
    stranger.terms.strangers = Some(Strangers { keys_max: 1, is_certain: true, are_events: false });
    let first = ticket(1, &granted(store.claim(stranger)));
    store.fail(&first, FailKind::Ambiguous);
    store.close();
    assert_eq!(store.the_record().leftover(), Some(Leftover::Held));
}

#[test]
fn a_record_restored_after_data_loss_keeps_its_attempt_count_and_the_service_is_still_asked() {
    let (mut store, _) = closed();
    let second = store.claimed(2, ASK);
    store.lose();
    store.renew(&second);
    assert_eq!((store.the_record().sent, store.the_record().closed), (2, 0));
    store.pass(LEASE);
    assert_eq!(store.claim(claim(3, ASK)), ASKING);
}

// --- the server stops asking the service about a key, and leaves the key to an operator ---

#[test]
fn a_key_is_held_for_an_operator_with_the_same_revision_once_the_service_is_no_longer_asked() {
    for (mut store, _) in [asking(), lost(ASK)] {
        let seen = store.seen();
        assert_eq!(stop_asking(&mut store), OperatorReply::StoppedAsking);
        assert_eq!((store.seen(), store.changed), (seen, true));
        assert_eq!(stop_asking(&mut store), OperatorReply::StoppedAsking);
        assert!(!store.changed);
        assert_eq!(store.claim(claim(2, ASK)), HELD);
    }
}

#[test]
fn the_stop_asking_event_changes_nothing_if_the_keys_rule_never_asks_the_service_for_outcomes() {
    let cases = [
        (completed(), OperatorReply::AlreadyCompleted),
        (held(), OperatorReply::StoppedAsking),
        (lost(REEXECUTE), OperatorReply::StoppedAsking),
    ];
    for ((mut store, _), expected) in cases {
        assert_eq!((stop_asking(&mut store), store.changed), (expected, false));
    }
}

#[test]
fn retries_are_told_to_come_back_for_a_limited_time_even_if_no_server_asks_the_service() {
    let (mut store, _) = asking();
    store.pass(PATIENCE - SECOND);
    assert_eq!(store.claim(claim(2, ASK)), ASKING);
    store.pass(SECOND);
    assert_eq!(store.claim(claim(3, ASK)), HELD);
}

#[test]
fn policies_for_unknown_outcomes_get_stricter_from_reexecute_to_ask_to_hold() {
    let cases =
        [(REEXECUTE, ASK, ASKING), (ASK, REEXECUTE, ASKING), (ASK, HOLD, HELD), (HOLD, ASK, HELD)];
    for (first, retry, expected) in cases {
        let (mut store, _) = lost(first);
        assert_eq!(store.claim(claim(2, retry)), expected, "{first:?}, then {retry:?}");
    }
}

#[test]
fn the_service_is_not_asked_about_a_request_that_ran_in_observe_mode() {
    let kind = PlaceholderKind::Observed {
        namespace: subject().namespace,
        fingerprint: candidate(1).fingerprint.digest.to_vec(),
        status: None,
    };
    let placeholder = Placeholder { until: START.plus(TTL), kind };
    let event = FilterEvent::Claim(claim(1, ASK));
    let event = Event::Filter { void_after: StoreTime(u64::MAX), event };
    let step = apply_to_placeholder(&placeholder, &event, &Store::new().env);
    assert_eq!(step.reply, HELD);
    assert_eq!(step.record.unwrap().terms.on_ambiguous, HOLD);
}

// --- when a server asks the service about an unknown outcome ---

#[test]
fn asking_the_service_about_an_attempt_includes_the_reason_why_its_outcome_is_unknown() {
    let cases = [
        (live(ASK), None),
        (closed(), None),
        (completed(), None),
        (lost(REEXECUTE), None),
        (lost(ASK), Some(Reason::GatewayLost)),
        (held_by_lost_lease(), Some(Reason::GatewayLost)),
        (listening(), Some(Reason::Timeout)),
        (failed(Some(504), Timing::InTime), Some(Reason::Timeout)),
        (failed(Some(503), Timing::InTime), Some(Reason::UnclearStatus)),
        (asking(), Some(Reason::NoResponse)),
    ];
    for ((store, _), expected) in cases {
        assert_eq!(unknown(&store).map(|it| it.reason), expected, "{store:?}");
    }
}

#[test]
fn the_service_is_not_asked_while_a_gateway_waits_for_a_late_answer() {
    let (store, _) = listening();
    let (outcome, hangs_up_at) = (unknown(&store).unwrap(), store.env.now.plus(LISTENS));
    assert!(!outcome.may_ask(StoreTime(hangs_up_at.0 - 1)));
    assert!(outcome.may_ask(hangs_up_at));
    let (in_time, overdue) =
        (hangs_up_at.plus(PATIENCE - Duration::from_micros(1)), hangs_up_at.plus(PATIENCE));
    assert!(!outcome.is_overdue(in_time) && outcome.is_overdue(overdue));
    assert_eq!(outcome.pause_after_question(90, in_time), 20 * SECOND);
    assert_eq!(outcome.pause_after_question(90, overdue), 60 * SECOND);
}

#[test]
fn a_store_outage_is_no_reason_to_ask_the_service_about_a_running_key_or_to_free_it() {
    let (mut store, _) = live(ASK);
    store.outage(10 * LEASE);
    assert_eq!(unknown(&store), None);
    assert_eq!(store.close(), OperatorReply::Live);
}

#[test]
fn the_backoff_for_asking_the_service_about_an_outcome_doubles_up_to_twenty_seconds() {
    let pauses = [0, 1, 2, 3, 5, 6, u32::MAX].map(|count| pause(count).as_secs());
    assert_eq!(pauses, [1, 1, 2, 4, 16, 20, 20]);
}

// --- the service answers that an attempt took effect ("done") ---

#[test]
fn a_key_is_blocked_again_if_the_service_reports_success_after_reporting_no_effect() {
    let (mut store, ticket) = closed();
    assert_eq!(store.note_done(&ticket), OperatorReply::NotedDone);
    assert_eq!(store.filter(FilterEvent::Claim(claim(2, ASK))), ASKING);
    assert!(store.the_record().is_undecided());
    assert_eq!(Standing::of(store.the_record()), Standing::Succeeded);
    let record = store.the_record().clone();
    assert_eq!(decode_record(&encode_record(record.clone())).unwrap(), record);
}

#[test]
fn the_service_repeating_its_report_of_success_does_not_undo_an_operators_release() {
    let (mut store, ticket) = asking();
    store.note_done(&ticket);
    assert_eq!(store.release(false), OperatorReply::Released);
    let released = store.the_record().clone();
    store.note_done(&ticket);
    assert_eq!(*store.the_record(), released);
}

#[test]
fn the_services_report_of_success_for_an_unknown_execution_changes_nothing() {
    let (mut store, ticket) = asking();
    let stranger = Ticket { execution: execution(9), ..ticket };
    assert_eq!(store.note_done(&stranger), OperatorReply::Changed);
    assert!(!store.the_record().is_said_done());
}

// --- warnings before acting on the service's answer about an unknown outcome ---

#[test]
fn the_services_answer_ends_the_warning_that_it_may_still_be_working_unless_a_call_is_open() {
    let others = OtherKeys::default();
    for decision in [Decision::Release, Decision::Resolve(FinalKind::Declined)] {
        for ((store, _), remaining) in [(lost(ASK), 0), (listening(), 1)] {
            let case =
                Case { record: store.the_record(), decision, evidence: None, others: &others };
            assert!(matches!(doubts(&case, store.env.now)[..], [Doubt::StillWorking { .. }]));
            assert_eq!(doubts_after_answer(&case, store.env.now).len(), remaining);
        }
    }
}

#[test]
fn an_orders_other_keys_raise_warnings_if_the_service_reports_no_effect_but_not_on_success() {
    let (store, _) = asking();
    let paid = OtherKey {
        shares: MatchBy::Label,
        is_same_namespace: true,
        is_same_client: true,
        is_same_rule: true,
        is_other_step: false,
        is_order: false,
        standing: Standing::Succeeded,
        at: store.env.now,
        identity: None,
    };
    let others = OtherKeys { keys: vec![paid.clone()], gap: Some(Gap::Unreadable) };
    let against = |decision| {
        let case = Case { record: store.the_record(), decision, evidence: None, others: &others };
        doubts_after_answer(&case, store.env.now)
    };
    let expected = [Doubt::OtherKeySucceeded(paid), Doubt::CannotCheck(Gap::Unreadable)];
    assert_eq!(against(Decision::Release), expected);
    assert_eq!(against(Decision::Resolve(FinalKind::Succeeded)), []);
}

#[test]
fn a_stored_record_keeps_its_policy_and_the_services_reports_of_no_effect() {
    let record = closed().0.the_record().clone();
    assert_eq!(decode_record(&encode_record(record.clone())), Ok(record));
}

#[test]
fn a_key_that_the_service_is_asked_about_travels_as_held_and_asking() {
    let reply = Reply::NotClaimed(Verdict::Asking { last_status: Some(503), has_open_call: false });
    let message = encode_reply(reply.clone());
    assert_eq!(decode_result(message.clone()), Ok(OperationResult::Reply(reply)));

    let held = state_v1::Held { last_status: 503, is_asking: true, has_open_call: false };
    let verdict = state_v1::Verdict { kind: Some(state_v1::verdict::Kind::Held(held)) };
    assert_eq!(message.kind, Some(state_v1::result::Kind::Refused(verdict)));
}

#[test]
fn the_service_reporting_success_after_reporting_no_effect_is_recorded_as_a_contradiction() {
    let (mut store, ticket) = live(ASK);
    store.fail(&ticket, FailKind::Ambiguous);
    store.close();
    store.note_done(&ticket);
    assert!(store.the_record().attempts.get(ticket.fence).unwrap().contradicts_result);
}
