//! What requests in observe mode (not enforced) leave in their records. The simulation checks
//! their forecasts, which say what enforcing would have answered.

use std::time::Duration;

use super::meanings::{HISTORIES, claims, read, result};
use super::*;
use crate::budget::{Budget, Limits};
use crate::http::classify::Meaning;
use crate::record::attempts::{Call, Fate};
use crate::record::journal::{CannotTell, ObservedRun, RUNS_MAX};
use crate::record::session::SessionRequest;
use crate::record::{Strangers, Subject, SubjectKind};
use crate::transition::apply_to_placeholder;
use crate::transition::observed::{self, Answer, News, ObservedAs};
use crate::transition::tests::fixture::{claim, subject};
use crate::wire::decode_record;

/// A request in observe mode that got `answer`. Execution n begins in second n, and takes half a second.
fn run(claim: Claim, answer: &str) -> ObservedRun {
    let began_at = START.plus(Duration::from_secs(u64::from(claim.execution.0[0])));
    let result = match read(answer) {
        (status, Meaning::Final(kind)) => Ok(result(status, kind)),
        (status, Meaning::Failed(kind)) => {
            Err(Fail::observed(kind, Some(status).filter(|status| *status > 0), Duration::ZERO))
        }
    };
    let ended_at = began_at.plus(SECOND / 2);
    ObservedRun {
        claim,
        began_at,
        ended_at,
        result,
        may_mean_running: false,
        wait_ms: 0,
        is_rejected: false,
        is_resent: false,
        cannot_tell: None,
    }
}

const NO_RESPONSE: &str = "000";

fn key_claim(number: u8, policy: OnAmbiguous) -> Claim {
    Claim { deliveries: vec![[1; 32]], ..claim(number, policy) }
}

impl Store {
    fn observes(&mut self, run: ObservedRun) -> Vec<News> {
        self.env.now = self.env.now.max(run.ended_at);
        let before = self.record.as_ref().map(|record| record.revision);
        let news = observed::note(&mut self.record, run, &self.env);
        assert!(news.is_empty() || Some(self.seen().revision) > before);
        assert_eq!(decode_record(&encode_record(self.the_record().clone())).ok(), self.record);
        news
    }
}

#[test]
fn an_order_from_observe_mode_blocks_keys_in_enforce_mode_but_needs_no_operator_before_that() {
    for (answers, expected) in HISTORIES {
        for is_reversed in [false, true] {
            let (mut store, mut reports) = (Store::new(), claims(answers));
            if is_reversed {
                reports.reverse();
            }
            for (claim, answer) in reports {
                store.observes(run(claim.clone(), answer));
                assert_eq!(store.observes(run(claim, answer)), [], "a copy of a report");
            }
            assert!(store.state() != "held" && !store.the_record().is_undecided(), "{answers:?}");
            assert_eq!(store.other_key(), expected, "{answers:?}");
            if expected != "runs" {
                assert_eq!(
                    store.reopen_up_to("a", Some(store.seen().fence)),
                    OperatorReply::Reopened
                );
                assert_eq!(store.other_key(), "runs", "{answers:?}");
            }
        }
    }
}

#[test]
fn a_key_in_observe_mode_keeps_the_response_closest_to_a_success() {
    let weakest_first = ["429", "402", "500", "302", "202", "201"];
    for (place, weak) in weakest_first.iter().enumerate() {
        for strong in &weakest_first[place..] {
            for [first, second] in [[weak, strong], [strong, weak]] {
                let mut store = Store::new();
                store.observes(run(key_claim(1, HOLD), first));
                store.observes(run(key_claim(2, HOLD), second));
                let record = store.the_record().clone();
                assert_eq!(record.last_status(), Some(read(strong).0), "{first} {second}");
                let has_key = encode_record(record.clone()).windows(2).any(|text| text == b"k1");
                assert_eq!(has_key, record.unresolved(), "a result removes the key");
                assert_eq!(
                    matches!(store.claim(key_claim(3, HOLD)), Reply::Claimed(_)),
                    *strong == "429"
                );
            }
        }
    }
}

#[test]
fn a_retry_in_observe_mode_is_classified_by_its_result_and_what_enforce_mode_would_answer() {
    let unknown = Some("idempotency-outcome-unknown");
    for (policy, first, second, code, finding) in [
        (HOLD, "201", "201", Some("replay"), Some(ObservedAs::Prevented)),
        (HOLD, "201", NO_RESPONSE, Some("replay"), Some(ObservedAs::Prevented)),
        (HOLD, "201", "504", Some("replay"), None),
        (HOLD, "402", "402", Some("replay"), None),
        (HOLD, "402", "201", Some("replay"), Some(ObservedAs::Blocked)),
        (HOLD, "500", "201", unknown, Some(ObservedAs::Blocked)),
        (HOLD, NO_RESPONSE, "201", unknown, Some(ObservedAs::Prevented)),
        (HOLD, "429", "201", None, None),
        (REEXECUTE, NO_RESPONSE, "201", None, Some(ObservedAs::Allowed)),
        (REEXECUTE, "500", "201", None, None),
    ] {
        let mut store = Store::new();
        store.observes(run(key_claim(1, policy), first));
        let forecast = store.observes(run(key_claim(2, policy), second)).remove(0).forecast;
        let found = (forecast.answer.unwrap().code(), forecast.finding, forecast.pays_again);
        assert_eq!(found, (code, finding, false), "{first} {second}");
    }
}

#[test]
fn observe_mode_counts_an_orders_second_success_as_a_second_payment_with_any_key_or_none() {
    for (first, second) in [("a", "a"), ("a", "b"), ("a", ""), ("", "")] {
        for (card, answer) in [(1, "201"), (2, "201"), (1, "302"), (2, "402")] {
            let mut store = Store::new();
            store.observes(run(order_claim(1, first, 1, HOLD), "201"));
            let forecast =
                store.observes(run(order_claim(2, second, card, HOLD), answer)).remove(0).forecast;
            let finding = match (second, card, answer) {
                ("a", 1, _) => Some(ObservedAs::Prevented),
                ("a", ..) => Some(ObservedAs::KeyReused),
                (.., "402") => Some(ObservedAs::Blocked),
                _ => None,
            };
            assert_eq!(
                (forecast.pays_again, forecast.finding),
                (answer == "201", finding),
                "{second} {card} {answer}"
            );
            assert_eq!(store.the_record().payments(), 1 + usize::from(answer == "201"));
        }
    }
}

#[test]
fn a_request_that_envoy_retried_without_a_connection_is_not_known_to_have_run() {
    let retried = Some(CannotTell::EnvoyRetried);
    let mut store = Store::new();
    for (number, answer, finding) in [
        (1, NO_RESPONSE, None),
        (2, NO_RESPONSE, None),
        (3, "201", None),
        (4, "201", Some(ObservedAs::Prevented)),
    ] {
        let request = ObservedRun { cannot_tell: retried, ..run(key_claim(number, HOLD), answer) };
        let forecast = store.observes(request).remove(0).forecast;
        assert_eq!((forecast.cannot_tell, forecast.finding), (retried, finding), "{number}");
    }
}

#[test]
fn an_observe_mode_forecast_is_uncertain_after_a_hang_up_or_if_the_service_would_be_asked() {
    let hung_up = Some(CannotTell::HungUp);
    for (policy, cannot_tell, expected) in [
        (REEXECUTE, hung_up, hung_up),
        (ASK, None, Some(CannotTell::ServiceDecides)),
        (HOLD, None, None),
    ] {
        let mut store = Store::new();
        store.observes(ObservedRun { cannot_tell, ..run(key_claim(1, policy), NO_RESPONSE) });
        assert_ne!(
            store.the_record().terms.on_ambiguous,
            ASK,
            "the service never saw its upstream key"
        );
        let forecast = store.observes(run(key_claim(2, policy), "201")).remove(0).forecast;
        assert_eq!(
            (forecast.cannot_tell, forecast.finding),
            (expected, Some(ObservedAs::Prevented))
        );
    }
}

#[test]
fn a_success_from_observe_mode_becomes_unknown_when_the_rules_outcomes_setting_changes() {
    let under = |outcomes, mut claim: Claim| {
        claim.terms.outcomes = outcomes;
        claim
    };
    for (then, now, answer, is_held) in [
        (1, 2, "200", true),
        (1, 1, "200", false),
        (0, 2, "200", false),
        (1, 0, "200", false),
        (1, 2, "402", false),
    ] {
        for key in ["a", "b"] {
            let mut store = Store::new();
            store.observes(run(under(then, order_claim(1, "a", 1, REEXECUTE)), answer));
            let next = under(now, order_claim(2, key, 1, REEXECUTE));
            let foretold =
                store.clone().observes(run(next.clone(), "200")).remove(0).forecast.answer.unwrap();
            assert_eq!(foretold.code() == Some("idempotency-outcome-unknown"), is_held);
            store.claim(next.clone());
            assert_eq!(store.state() == "held", is_held, "{then} {now} {key}");
            if is_held {
                assert!(store.the_record().paid_try().is_none());
                store.resolve(false);
                assert_eq!(store.refuses(next), replay(99));
            }
        }
    }
}

#[test]
fn a_payment_in_observe_mode_marks_an_order_paid_even_if_it_was_created_in_enforce_mode() {
    for key in ["a", "b"] {
        for answer in ["402", "429", "500", "302"] {
            let (mut store, ticket) = first_try(HOLD);
            store.gets(&ticket, answer);
            store.observes(run(order_claim(2, key, 1, HOLD), "201"));
            assert_eq!(store.other_key(), "paid", "{key} {answer}");
        }
        let mut store = answered(201);
        store.observes(run(order_claim(2, key, 1, HOLD), "201"));
        assert_eq!(store.the_record().payments(), 2);
        assert_eq!(store.refuses(order_claim(3, "a", 1, HOLD)), replay(1));
    }
}

#[test]
fn an_order_stays_small_and_keeps_its_payment_however_many_requests_are_observed() {
    let mut store = Store::new();
    for number in 1..=90 {
        store.observes(run(
            order_claim(number, &number.to_string(), 1, HOLD),
            if number == 70 { "201" } else { "402" },
        ));
    }
    let order = store.the_record();
    assert_eq!((order.tries().count(), order.journal.as_ref().unwrap().runs.len()), (64, RUNS_MAX));
    assert_eq!(store.other_key(), "paid");
}

#[test]
fn in_observe_mode_an_unknown_outcome_counts_towards_the_attempt_limit_but_a_429_does_not() {
    for (answer, attempt, sent) in [("429", 1, 1), ("419", 2, 1), ("500", 2, 2)] {
        let mut store = Store::new();
        store.observes(run(key_claim(1, REEXECUTE), answer));
        let ticket = store.runs(key_claim(2, REEXECUTE));
        assert_eq!((ticket.attempt, ticket.sent), (attempt, sent), "{answer}");
    }
}

#[test]
fn an_order_from_an_older_versions_observe_mode_becomes_a_record_that_can_be_reopened() {
    let kind = PlaceholderKind::Observed {
        namespace: "prod".to_owned(),
        fingerprint: vec![1; 32],
        status: Some(202),
    };
    let placeholder = Placeholder { until: START.plus(TTL), kind };
    assert_eq!(placeholder.record(Subject::default(), START), None, "another namespace");
    let mut later = order_claim(1, "b", 2, HOLD);
    (later.subject.request_id, later.terms.outcomes) = ("later".to_owned(), 7);
    let adopted = placeholder.record_for(&later, START).unwrap();
    assert_eq!((adopted.subject.request_id.as_str(), adopted.terms.outcomes), ("", 0));
    for (previous, rule) in [(vec![], "payments"), (vec![Subject::default()], "")] {
        let event = FilterEvent::Claim(Claim { previous, ..order_claim(1, "b", 2, HOLD) });
        let step = apply_to_placeholder(
            &placeholder,
            &Event::Filter { void_after: START, event },
            &Store::new().env,
        );
        assert_eq!(
            (step.changed, step.reply),
            (true, Reply::NotClaimed(Verdict::OrderCompleted { status: 202 }))
        );
        let order = step.record.unwrap();
        assert_eq!(
            (order.expires_at(), order.subject.rule.as_str(), order.try_key()),
            (placeholder.until, rule, None)
        );
        let mut store = Store { record: Some(order.clone()), ..Store::new() };
        assert_eq!(store.refuses(order_claim(2, "c", 1, HOLD)), Verdict::Observed { status: 202 });
        assert_eq!(store.reopen(order.upstream_key()), OperatorReply::Reopened);
        assert_eq!(store.other_key(), "runs");
    }
}

#[test]
fn in_observe_mode_another_cards_decline_does_not_erase_the_same_keys_possible_charge() {
    for later in [&["402"][..], &["429", "402"], &["503 retryable", "402"]] {
        for (card, is_free) in [(1, true), (2, false)] {
            let mut store = Store::new();
            store.observes(run(order_claim(1, "a", 1, HOLD), "503 retryable"));
            for (answer, number) in later.iter().zip(2..) {
                store.observes(run(order_claim(number, "a", card, HOLD), answer));
            }
            assert_eq!(store.other_key() == "runs", is_free, "{later:?}, card {card}");
        }
    }
}

#[test]
fn a_success_in_observe_mode_outranks_a_running_requests_decline_but_not_its_success() {
    for claim in [|number| key_claim(number, HOLD), |number| order_claim(number, "a", 1, HOLD)] {
        for status in [201, 402] {
            let mut store = Store::new();
            let running = store.runs(claim(1));
            store.observes(run(claim(2), "201"));
            assert_eq!(store.answer(&running, status) == Reply::Reported, status == 201);
            assert!(store.the_record().paid_try().is_some(), "{status}");
        }
    }
}

#[test]
fn in_observe_mode_the_upstream_key_is_the_clients_key_and_is_logged_only_for_orders() {
    for (claim, shown, logged) in
        [(key_claim(1, HOLD), "k1", ""), (order_claim(1, "a", 1, HOLD), "a", "a")]
    {
        let mut store = Store::new();
        store.observes(run(claim, "500"));
        let record = store.the_record();
        assert_eq!((record.upstream_key(), record.loggable_upstream_key()), (shown, logged));
    }
}

#[test]
fn a_key_in_observe_mode_keeps_its_creation_time_and_its_strictest_settings() {
    let (mut store, mut first) = (Store::new(), run(key_claim(1, HOLD), "500"));
    first.claim.terms.second_person = true;
    store.observes(first.clone());
    let mut laxer = key_claim(2, REEXECUTE);
    laxer.terms.strangers = Some(Strangers { keys_max: 1, is_certain: true, are_events: false });
    store.observes(run(laxer, "201"));
    let record = store.the_record();
    assert_eq!((record.terms.on_ambiguous, record.terms.strangers), (HOLD, None));
    assert_eq!((record.created_at, record.terms.second_person), (first.began_at, true));
}

#[test]
fn observe_mode_forecasts_a_replay_for_a_waiting_duplicate_only_if_a_result_came_in_time() {
    for (answer, wait_ms, code) in [
        ("201", 1_001, "replay"),
        ("201", 1_000, "idempotency-request-in-progress"),
        ("500", 1_001, "idempotency-retry-later"),
    ] {
        let mut store = Store::new();
        store.observes(ObservedRun {
            ended_at: START.plus(3 * SECOND),
            ..run(key_claim(1, REEXECUTE), answer)
        });
        let news = store.observes(ObservedRun { wait_ms, ..run(key_claim(2, REEXECUTE), "201") });
        assert_eq!(news[0].forecast.answer.unwrap().code(), Some(code));
    }
}

#[test]
fn a_payment_restored_from_a_backup_survives_the_next_request_in_observe_mode() {
    let (mut backup, mut store) = (Store::new(), Store::new());
    backup.observes(run(order_claim(1, "a", 1, HOLD), "201"));
    store.observes(run(order_claim(2, "b", 2, HOLD), "202"));
    store.record = joined(backup.the_record(), store.the_record());
    store.observes(run(order_claim(3, "c", 3, HOLD), "402"));
    assert_eq!(store.the_record().payments(), 2);
}

#[test]
fn an_enforced_attempt_and_its_retry_in_observe_mode_are_both_recorded_as_ended() {
    let mut store = answered(402);
    store.observes(run(order_claim(2, "a", 1, HOLD), "201"));
    let listed: Vec<_> = store
        .the_record()
        .attempts
        .iter()
        .map(|attempt| (attempt.fate, attempt.status, attempt.call))
        .collect();
    assert_eq!(
        listed,
        [(Fate::Declined, Some(402), Call::Ended), (Fate::Succeeded, Some(201), Call::Ended)]
    );
}

#[test]
fn a_decline_in_observe_mode_stays_a_decline_under_a_limit_of_one_attempt() {
    let (mut store, mut only) = (Store::new(), key_claim(1, HOLD));
    only.terms.attempts_max = 1;
    store.observes(run(only, "402"));
    assert_eq!(store.standing(), Standing::Declined);
}

#[test]
fn observe_mode_reports_which_retry_budgets_a_retry_would_have_used() {
    let budget = Budget {
        rule: Some(Limits { ratio_permille: 0, min_per_s: 1, window_s: 10 }),
        client: None,
    };
    let mut store = Store::new();
    store.observes(run(key_claim(1, HOLD), "429"));
    let news = store.observes(run(Claim { budget, ..key_claim(2, HOLD) }, "201"));
    assert_eq!(news[0].forecast.answer, Some(Answer::Runs(budget)));
}

#[test]
fn a_request_observed_out_of_order_corrects_what_enforce_mode_would_answer_to_the_next_one() {
    let mut store = Store::new();
    let before = store.observes(run(key_claim(2, HOLD), "201")).remove(0).forecast;
    let news = store.observes(run(key_claim(1, HOLD), "201"));
    assert_eq!(Vec::from_iter(news.into_iter().map(|news| news.replaces)), [None, Some(before)]);
}

#[test]
fn in_observe_mode_a_409_after_an_attempt_that_may_still_run_is_not_a_final_result() {
    let mut lost = Store::new();
    lost.observes(run(key_claim(1, REEXECUTE), NO_RESPONSE));
    let mut closed = Store::new();
    let first = closed.runs(key_claim(1, ASK));
    closed.gets(&first, "500");
    closed.close();
    for (mut store, policy) in [(lost, REEXECUTE), (closed, ASK)] {
        store.observes(ObservedRun { may_mean_running: true, ..run(key_claim(2, policy), "409") });
        let forecast = store.observes(run(key_claim(9, policy), "201")).remove(0).forecast;
        assert_eq!(forecast.answer.unwrap().code(), None, "{policy:?}");
    }
}

#[test]
fn a_login_sessions_record_in_observe_mode_keeps_the_latest_end_time_of_its_requests() {
    let of = |number| Claim {
        subject: Subject { kind: SubjectKind::Session(SessionRequest::default()), ..subject() },
        ..key_claim(number, HOLD)
    };
    let (mut store, ended_at) = (Store::new(), START.plus(5 * SECOND));
    store.observes(ObservedRun { ended_at, ..run(of(1), "201") });
    store.observes(run(of(2), "201"));
    assert_eq!(store.the_record().changed_at, ended_at);
}

#[test]
fn an_old_versions_observe_mode_entry_without_a_status_becomes_an_ended_unknown_attempt() {
    let kind = PlaceholderKind::Observed {
        namespace: "prod".to_owned(),
        fingerprint: vec![1; 32],
        status: None,
    };
    let record = Placeholder { until: START.plus(TTL), kind }.record(subject(), START).unwrap();
    assert_eq!(Vec::from_iter(record.attempts.iter().map(|attempt| attempt.fate)), [Fate::Unknown]);
    assert_eq!(decode_record(&encode_record(record.clone())).ok(), Some(record));
}

#[test]
fn the_reasons_for_an_uncertain_observe_mode_forecast_are_named_as_in_the_docs() {
    let manual = include_str!("../../../../../../docs/observe.md");
    for reason in [CannotTell::HungUp, CannotTell::RetryBudget, CannotTell::ReportLost] {
        assert!(manual.contains(&format!("| `{}` |", reason.name())), "{reason:?}");
    }
}

#[test]
fn a_decline_in_observe_mode_evicts_no_possible_payment_from_an_order_at_its_key_limit() {
    let mut store = Store::new();
    for number in 1..=64 {
        store.observes(run(order_claim(number, &format!("key-{number}"), 1, HOLD), "500"));
    }
    let attempts = |store: &Store| {
        Vec::from_iter(store.the_record().tries().map(|tried| tried.attempts.clone()))
    };
    let before = attempts(&store);
    store.observes(run(order_claim(65, "declined", 2, HOLD), "402"));
    assert_eq!(attempts(&store), before);
}

#[test]
fn a_report_keeps_whether_envoy_has_resent_a_request_that_got_no_status() {
    for is_resent in [true, false] {
        let result = Err(Fail::observed(FailKind::Ambiguous, None, Duration::ZERO));
        let sent = ObservedRun {
            is_resent,
            result,
            cannot_tell: Some(CannotTell::EnvoyRetried),
            ..run(order_claim(1, "a", 1, HOLD), "201")
        };
        assert_eq!(
            crate::wire::decode_run(crate::wire::encode_run(sent)).unwrap().is_resent,
            is_resent
        );
    }
}
