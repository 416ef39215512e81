//! What each response of the service means for its key and for another key of its order.

use super::*;
use crate::http::classify::{
    AddressCorrection, Challenge, Meaning, Origin, PaymentHeaders, Statuses, UpstreamResponse,
    meaning,
};
use crate::http::hint::Hint;
use crate::record::key_standing::{KeyStanding, Standing};
use crate::record::{Outcome, Response};
use crate::wire::{Message as _, decode_record, record_v1};

fn means(response: UpstreamResponse<'_>, status: u16) -> Meaning {
    meaning(Origin::Upstream(status), &response, HOLD, &Statuses::default())
}

/// Parses and classifies a status with an optional `Idempotency-Outcome` value, as in `503 retryable`.
pub(super) fn read(answer: &str) -> (u16, Meaning) {
    let (status, word) = answer.split_at(3);
    let status = status.parse().unwrap();
    let outcome = Some(word.as_bytes());
    let correction = (word == " slash").then_some(AddressCorrection::TrailingSlash);
    (status, means(UpstreamResponse { outcome, correction, ..<_>::default() }, status))
}

/// A final response with `status`. A 307 redirects to the test request that pays with card number 7.
pub(super) fn result(status: u16, kind: FinalKind) -> Sealed {
    let redirect = (status == 307).then(|| Box::new(Redirect { from: [1; 32], to: [7; 32] }));
    Sealed { status, kind, redirect, shows_no_work: true, ..outcome(1) }
}

impl Store {
    /// Reports `answer` as the attempt's response. The report and the record round-trip through their wire formats.
    pub(super) fn gets(&mut self, ticket: &Ticket, answer: &str) {
        let event = match read(answer) {
            (status, Meaning::Final(kind)) => {
                FilterEvent::Complete { ticket: ticket.clone(), outcome: result(status, kind) }
            }
            (status, Meaning::Failed(kind)) => {
                FilterEvent::Fail(Fail { status: Some(status), ..failure(ticket, kind) })
            }
        };
        let operation = Operation {
            identity: Identity([0; 32]),
            event: Event::Filter { void_after: START, event },
        };
        self.apply(&decode_operation(encode_operation(operation).unwrap()).unwrap().event);
        assert_eq!(decode_record(&encode_record(self.the_record().clone())).ok(), self.record);
    }

    /// Claims the order with a new key and another card. Returns "paid", "pending", "unknown" or "runs".
    pub(super) fn other_key(&mut self) -> &'static str {
        let reply = self.claim(order_claim(99, "other", 9, HOLD));
        if let Reply::NotClaimed(Verdict::OrderCompleted { status }) = reply {
            return if status == 202 { "pending" } else { "paid" };
        }
        if let Reply::NotClaimed(Verdict::Held { .. }) = reply {
            assert_eq!(self.state(), "held");
            return "unknown";
        }
        granted(reply);
        "runs"
    }
}

/// The service's responses to one key's requests, and what another key of the same order then gets.
pub(super) const HISTORIES: [(&[&str], &str); 29] = [
    (&["201"], "paid"),
    (&["303"], "paid"),
    (&["302 succeeded"], "paid"),
    (&["409 Succeeded"], "paid"),
    (&["202"], "pending"),
    (&["200 PENDING"], "pending"),
    (&["402"], "runs"),
    (&["422"], "runs"),
    (&["302 Declined"], "runs"),
    (&["503 not_done"], "runs"),
    (&["200 retryable"], "runs"),
    (&["419"], "runs"),
    (&["428", "422"], "runs"),
    (&["307 slash"], "runs"),
    (&["307 slash", "422"], "runs"),
    (&["503 retryable", "402"], "runs"),
    (&["307", "409 declined"], "runs"),
    (&["307", "201"], "paid"),
    (&["302"], "unknown"),
    (&["307"], "unknown"),
    (&["409"], "unknown"),
    (&["423"], "unknown"),
    (&["500 final"], "unknown"),
    (&["503 Not_Done"], "unknown"),
    (&["503 retryable"], "unknown"),
    (&["503 retryable", "422"], "unknown"),
    (&["503 retryable", "503 not_done"], "unknown"),
    (&["503 retryable", "307 slash", "429"], "unknown"),
    (&["307", "405"], "unknown"),
];

/// Pairs each response in `answers` with the claim of the request that gets it. All claims use key `a`.
pub(super) fn claims<'a>(answers: &[&'a str]) -> Vec<(Claim, &'a str)> {
    let claim = |(place, answer): (usize, &&'a str)| {
        let is_redirected = answers[..place].iter().any(|earlier| earlier.starts_with("307"));
        (order_claim(place as u8 + 1, "a", if is_redirected { 7 } else { 1 }, HOLD), *answer)
    };
    answers.iter().enumerate().map(claim).collect()
}

fn after(answers: &[&str]) -> Store {
    let mut store = Store::new();
    for (claim, answer) in claims(answers) {
        let ticket = store.runs(claim);
        store.gets(&ticket, answer);
    }
    store
}

#[test]
fn another_key_of_an_order_runs_only_if_no_attempt_may_have_had_an_effect() {
    for (answers, expected) in HISTORIES {
        let mut store = after(answers);
        assert_eq!(store.other_key(), expected, "{answers:?}");
        if expected == "unknown" {
            let mut asked = store.clone();
            store.release(false);
            asked.close();
            asked.pass(LEASE);
            assert_eq!((store.other_key(), asked.other_key()), ("runs", "runs"), "{answers:?}");
        }
    }
}

#[test]
fn many_later_attempts_do_not_evict_the_attempt_that_may_have_had_an_effect() {
    let answers = [&["503 retryable"], &["429"; 40][..], &["422"]].concat();
    assert_eq!(after(&answers).other_key(), "unknown");
}

#[test]
fn only_an_attempt_that_did_nothing_frees_its_key_for_another_request() {
    for (answer, is_free) in [("500 not_done", true), ("500 retryable", false), ("419", false)] {
        let reply = after(&[answer]).claim(order_claim(2, "a", 2, HOLD));
        assert_eq!(matches!(reply, Reply::Claimed(_)), is_free, "{answer}");
    }
    assert_eq!(
        after(&["307 succeeded"]).refuses(order_claim(2, "a", 7, HOLD)),
        Verdict::Mismatch(Vec::new())
    );
}

#[test]
fn an_error_after_an_envoy_retry_a_redirect_or_a_payment_receipt_does_not_rule_out_an_effect() {
    let plain =
        UpstreamResponse { correction: Some(AddressCorrection::TrailingSlash), ..<_>::default() };
    let (retried, redirected) = (
        UpstreamResponse { attempts: Some(b"2"), ..plain },
        UpstreamResponse { redirected: true, ..plain },
    );
    for response in [
        retried,
        redirected,
        UpstreamResponse {
            payment: PaymentHeaders { was_sent: false, has_receipt: true },
            ..plain
        },
    ] {
        assert_eq!(means(response, 404), Meaning::Final(FinalKind::Unclear));
        assert_eq!(means(response, 307), Meaning::Final(FinalKind::Redirected));
        assert_eq!(means(response, 402), Meaning::Final(FinalKind::Declined));
        let not_done = UpstreamResponse { outcome: Some(b"not_done"), ..response };
        assert_eq!(means(not_done, 503), Meaning::Failed(FailKind::SendAgain));
    }
    let declined = UpstreamResponse { outcome: Some(b"declined"), ..redirected };
    assert_eq!(means(declined, 200), Meaning::Final(FinalKind::Unclear));
    let challenged = UpstreamResponse { challenge: Some(Challenge::WithRejection), ..plain };
    assert_eq!(means(challenged, 404), Meaning::Failed(FailKind::NeedsHeader));
    assert_eq!(means(challenged, 424), Meaning::Failed(FailKind::SendAgain));
}

#[test]
fn the_key_status_that_a_client_gets_is_202_for_any_pending_result() {
    for (answer, has_hint) in [("202", false), ("200 pending", true)] {
        let store = after(&[answer]);
        let key = KeyStanding::of(store.the_record());
        assert_eq!(key, KeyStanding { standing: Standing::Succeeded, status: Some(202) });
        assert_eq!(
            Hint::for_result(key, read(answer).0).is_some_and(|hint| hint.is_pending),
            has_hint
        );
        assert!(store.the_record().is_pending());
    }
    assert!(!after(&["202 succeeded"]).the_record().is_pending());
}

#[test]
fn an_order_stays_blocked_if_the_service_reports_a_redirect_as_the_attempts_result() {
    let (mut store, ticket) = first_try(ASK);
    store.gets(&ticket, "500");
    let (execution, status, kind) = (ticket.execution, 302, FinalKind::Redirected);
    store.operator(
        store.seen(),
        OperatorEvent::NoteDone { execution, status, kind, is_order_paid_twice: false },
    );
    assert_eq!(store.the_record().kind_of_resolution(kind, false), None);
    assert_eq!(store.the_record().kind_of_resolution(kind, true), Some(kind));
    store.operator(
        store.seen(),
        OperatorEvent::Resolve { outcome: result(status, kind), force: false },
    );
    assert_eq!(store.other_key(), "unknown");
    assert_eq!(status_of(&store.refuses(order_claim(2, "a", 1, ASK))), Some(302));
}

#[test]
fn a_302_that_arrives_after_a_release_blocks_the_order_again_because_it_may_have_paid() {
    let (mut store, first) = first_try(HOLD);
    store.gets(&first, "504");
    store.release(false);
    let second = store.runs(order_claim(2, "a", 1, HOLD));
    store.gets(&second, "422");
    store.gets(&first, "302");
    assert_eq!(status_of(&store.refuses(order_claim(3, "a", 1, HOLD))), Some(302));
    assert_eq!(store.other_key(), "unknown");
}

#[test]
fn order_results_stored_without_their_kind_are_classified_when_read() {
    type Change = fn(&mut record_v1::Record, &mut crate::wire::state_v1::Sealed);
    let cases: [(&[&str], Change, &str); 6] = [
        (&["202"], |_, _| {}, "pending"),
        (&["200 declined"], |_, _| {}, "runs"),
        (&["429", "422"], |_, _| {}, "runs"),
        (
            &["429", "422"],
            |order, _| order.of_order.as_mut().unwrap().is_unfinished = true,
            "unknown",
        ),
        (&["422"], |_, outcome| outcome.shows_no_work = false, "unknown"),
        (&["429", "302 succeeded"], |_, _| {}, "unknown"),
    ];
    for (answers, change, expected) in cases {
        let mut store = after(answers);
        let bytes = encode_record(store.the_record().clone());
        let mut message = record_v1::Record::decode(&bytes[1..]).unwrap();
        let Some(record_v1::record::State::Completed(mut state)) = message.state.take() else {
            panic!("no result")
        };
        let outcome = state.outcome.as_mut().unwrap();
        outcome.is_said_declined = outcome.kind() == state_v1::FinalKind::Declined;
        outcome.kind = 0;
        change(&mut message, outcome);
        message.state = Some(record_v1::record::State::Completed(state));
        store.record = decode_record(&[&bytes[..1], &message.encode_to_vec()].concat()).ok();
        assert_eq!(store.other_key(), expected, "{answers:?}");
    }
}

#[test]
fn an_operator_resolving_with_an_ambiguous_error_declines_a_key_but_is_refused_for_an_order() {
    use FinalKind::{Declined, Redirected, Refused, Succeeded, Unclear};
    let (order, key) = (answered(409), crate::transition::tests::fixture::completed().0);
    for (kind, is_answer, of_order, of_key) in [
        (Succeeded, false, Some(Succeeded), Succeeded),
        (Refused, false, Some(Refused), Refused),
        (Redirected, false, None, Redirected),
        (Redirected, true, Some(Redirected), Redirected),
        (Unclear, false, None, Declined),
        (Unclear, true, None, Unclear),
    ] {
        let stored =
            [&order, &key].map(|store| store.the_record().kind_of_resolution(kind, is_answer));
        assert_eq!(stored, [of_order, Some(of_key)], "{kind:?} {is_answer}");
    }
}

#[test]
fn a_response_supplied_to_resolve_a_key_is_classified_like_an_upstream_response() {
    for answer in ["201", "202", "302", "422", "200 declined", "200 pending", "302 succeeded"] {
        let (status, direct) = read(answer);
        let headers = vec![("idempotency-outcome".to_owned(), answer.as_bytes()[3..].to_vec())];
        let supplied = Outcome::Response(Response::new(status, headers, Vec::new()));
        assert_eq!(Meaning::Final(supplied.kind()), direct, "{answer}");
    }
}
