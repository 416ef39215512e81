//! The engine stores a known outcome however long that takes, and the client gets it in time.

use std::time::Duration;

use latchkey_core::operation::{FailKind, Verdict};
use latchkey_core::record::{Outcome, Response};

use super::fixture::{Fixture, LEASE, MS, PATIENCE, StateCall, TIMEOUT, answered};
use super::replies::*;
use crate::metric::Metric;
use crate::responses::HttpResponse;

fn is_unstored(answer: &HttpResponse) -> bool {
    answer.headers.contains(&("idempotency-status".to_owned(), b"unstored".to_vec()))
}

/// An engine whose lease is so long that no renewal happens during the test.
fn long_lease() -> Fixture {
    Fixture::greeted_with(|json| json["rules"][0]["lease_ms"] = 60_000.into())
}

fn stored_body(call: &StateCall) -> Vec<u8> {
    let Outcome::Response(response) = call.outcome() else { panic!("a response") };
    response.body
}

#[test]
fn an_unacknowledged_outcome_is_returned_as_unstored_and_stored_later() {
    let mut it = long_lease();
    let (running, mut completion) = it.completing("k1");
    let start = it.now;
    for _ in 0..4 {
        it.end(&completion, timed_out());
        it.pass(PATIENCE / 2);
        completion = it.call();
        assert!(completion.is_completion());
        assert_eq!(it.waits(running.stream), it.now < start + PATIENCE);
    }
    let answer = it.response(running.stream);
    assert_eq!((answer.status, answer.body.as_slice()), (201, &b"paid"[..]));
    assert!(is_unstored(answer));
    assert_eq!(stored_body(&completion), b"paid", "the body is still there to be stored");
    assert_eq!(it.counted(Metric::Unstored), 1);
    it.reply(&completion, vec![reported()]);
    it.response(running.stream);
    it.assert_idle();
}

/// An engine that answers clients before their responses are stored (`store.answer: at_once`).
fn at_once() -> Fixture {
    Fixture::greeted_with(|json| json["rules"][0]["store"]["answer"] = "at_once".into())
}

#[test]
fn a_rule_can_answer_at_once_and_store_the_outcome_meanwhile() {
    let mut it = at_once();
    let (running, completion) = it.completing("k1");
    let answer = it.response(running.stream);
    assert_eq!((answer.status, answer.body.as_slice()), (201, &b"paid"[..]));
    assert!(!is_unstored(answer), "nothing is wrong");
    assert_eq!(stored_body(&completion), b"paid");
    it.end(&completion, timed_out());
    it.pass(TIMEOUT);
    let again = it.call();
    assert_eq!(stored_body(&again), b"paid", "it goes on until it is stored");
    it.reply(&again, vec![reported()]);
    it.response(running.stream);
    assert_eq!(it.counted(Metric::Unstored), 0);
    it.assert_idle();
}

#[test]
fn a_claim_does_not_wait_while_another_keys_outcome_is_stored_in_the_background() {
    let mut it = at_once();
    let (_, completion) = it.completing("k1");
    it.submit("k2");
    let claim = it.call();
    assert_eq!(claim.keys(), ["k2"]);
    it.reply(&completion, vec![reported()]);
    it.reply(&claim, vec![retry_later()]);
    it.assert_idle();
}

#[test]
fn an_outcome_that_is_not_stored_in_time_is_counted_even_if_its_client_has_it() {
    let mut it = at_once();
    let (running, completion) = it.completing("k1");
    it.pass(2 * PATIENCE);
    assert_eq!(it.counted(Metric::Unstored), 1);
    it.reply(&completion, vec![reported()]);
    assert!(!is_unstored(it.response(running.stream)));
    it.assert_idle();
}

#[test]
fn a_request_that_lost_its_claim_is_not_answered_before_the_server_replies() {
    let mut it = at_once();
    let running = it.running("k1");
    it.pass(LEASE / 3);
    let renewal = it.call();
    it.reply(&renewal, vec![fenced(Verdict::Mismatch(Vec::new()))]);
    it.upstream(running.execution, answered(201, b"paid"));
    assert!(it.waits(running.stream));
    let completion = it.call();
    it.reply(&completion, vec![fenced(Verdict::Mismatch(Vec::new()))]);
    assert_eq!(it.response(running.stream).status, 422, "the record counts");
    it.assert_idle();
}

#[test]
fn a_failed_execution_is_stored_before_its_client_can_retry() {
    let mut it = at_once();
    let running = it.running("k1");
    it.upstream(running.execution, answered(429, b"slow down"));
    let fail = it.call();
    assert!(it.waits(running.stream));
    it.reply(&fail, vec![reported()]);
    assert_eq!(it.response(running.stream).status, 429);
    it.assert_idle();
}

#[test]
fn a_client_waits_three_call_timeouts_for_its_outcome_to_be_stored() {
    let mut it = Fixture::greeted();
    let (running, completion) = it.completing("k1");
    it.pass(PATIENCE - MS);
    assert!(it.waits(running.stream));
    it.pass(MS);
    assert!(is_unstored(it.response(running.stream)));
    it.reply(&completion, vec![reported()]);
    it.assert_idle();
}

#[test]
fn a_response_stored_just_in_time_does_not_get_the_unstored_header() {
    let mut it = Fixture::greeted();
    let (running, completion) = it.completing("k1");
    it.end(&completion, connection_refused());
    it.pass(TIMEOUT);
    let again = it.call();
    assert_eq!(stored_body(&again), b"paid");
    it.reply(&again, vec![reported()]);
    assert!(!is_unstored(it.response(running.stream)));
    assert_eq!(it.response(running.stream).body, b"paid");
    it.assert_idle();
}

#[test]
fn an_upstream_failure_is_returned_at_the_clients_deadline_and_storing_it_is_retried() {
    let mut it = long_lease();
    let running = it.running("k1");
    it.upstream(running.execution, answered(429, b"slow down"));
    for _ in 0..4 {
        let call = it.call();
        assert_eq!(call.fail().kind, FailKind::NotDone);
        it.end(&call, timed_out());
        it.pass(PATIENCE / 2);
    }
    let answer = it.response(running.stream);
    assert_eq!((answer.status, answer.body.as_slice()), (429, &b"slow down"[..]));
    let call = it.call();
    it.reply(&call, vec![reported()]);
    it.assert_idle();
}

#[test]
fn an_outcome_that_reached_the_server_after_its_deadline_is_resent_with_backoff() {
    let mut it = Fixture::greeted();
    let (running, completion) = it.completing("k1");
    it.reply(&completion, vec![void()]);
    assert!(it.is_quiet());
    it.pass(100 * MS);
    let again = it.call();
    assert_eq!(stored_body(&again), b"paid");
    assert!(it.waits(running.stream));
}

#[test]
fn a_request_that_lost_its_claim_is_answered_from_the_keys_record() {
    let response = Response::new(200, vec![], b"the other's".to_vec());
    let verdicts = [
        (completed(Outcome::Response(response)), 200, Metric::Replays),
        (Verdict::Held { last_status: None }, 409, Metric::Held),
        (
            Verdict::InProgress {
                age: Duration::from_micros(1),
                lease_left: Duration::from_micros(1),
            },
            409,
            Metric::Conflicts,
        ),
        (Verdict::Mismatch(Vec::new()), 422, Metric::Mismatches),
        (Verdict::Spent, 503, Metric::RetryLater),
    ];
    for (verdict, status, metric) in verdicts {
        for result in [fenced(verdict.clone()), refused(verdict)] {
            let mut it = Fixture::greeted();
            let (running, completion) = it.completing("k1");
            it.reply(&completion, vec![result]);
            let answer = it.response(running.stream);
            assert_eq!(answer.status, status);
            assert_ne!(answer.body, b"paid");
            assert_eq!((it.counted(Metric::Fenced), it.counted(metric)), (1, 1));
            it.assert_idle();
        }
    }
}

#[test]
fn the_client_gets_the_upstreams_response_if_the_record_no_longer_exists() {
    let mut it = Fixture::greeted();
    let running = it.running("k1");
    it.upstream(running.execution, answered(429, b"slow down"));
    let call = it.call();
    it.reply(&call, vec![gone()]);
    let answer = it.response(running.stream);
    assert_eq!(answer.status, 429);
    assert!(!is_unstored(answer));
    it.assert_idle();
}

#[test]
fn with_an_unreadable_record_the_outcome_is_returned_as_unstored() {
    let mut it = Fixture::greeted();
    let (running, completion) = it.completing("k1");
    it.reply(&completion, vec![unreadable()]);
    let answer = it.response(running.stream);
    assert_eq!((answer.status, answer.body.as_slice()), (201, &b"paid"[..]));
    assert!(is_unstored(answer));
    it.pass(5 * TIMEOUT);
    it.assert_idle();
}

#[test]
fn a_response_that_could_not_be_stored_counts_only_once_in_the_unstored_metric() {
    let mut it = Fixture::greeted();
    let (running, completion) = it.completing("k1");
    it.pass(PATIENCE);
    it.response(running.stream);
    it.reply(&completion, vec![unreadable()]);
    assert_eq!(it.counted(Metric::Unstored), 1);
    it.assert_idle();
}
