//! Claims that the server does not grant.

use std::time::Duration;

use latchkey_core::operation::{FailKind, Verdict};
use latchkey_core::record::{FinalKind, Outcome, Response};
use latchkey_core::seal::Sealed;

use super::fixture::{Fixture, LEASE, MS, SECOND_CALL, TIMEOUT};
use super::replies::*;
use crate::metric::Metric;

#[test]
fn each_kind_of_refused_claim_has_its_status_and_metric_and_sends_nothing_upstream() {
    let response = Response::new(201, vec![], b"paid".to_vec());
    let verdicts = [
        (
            Verdict::InProgress {
                age: Duration::from_micros(1),
                lease_left: Duration::from_micros(1),
            },
            409,
            Metric::Conflicts,
        ),
        (completed(Outcome::Response(response)), 201, Metric::Replays),
        (completed(Outcome::Tombstone { status: 201, location: None }), 409, Metric::Replays),
        (Verdict::RetryLater { after: Duration::from_micros(1) }, 503, Metric::RetryLater),
        (Verdict::Exhausted { last_status: None }, 409, Metric::Exhausted),
        (Verdict::Held { last_status: None }, 409, Metric::Held),
    ];
    for (verdict, status, metric) in verdicts {
        let mut it = Fixture::greeted();
        let stream = it.submit("k1");
        let claim = it.call();
        it.reply(&claim, vec![refused(verdict)]);
        assert_eq!(it.response(stream).status, status);
        assert_eq!(it.counts, [metric]);
        it.pass(5 * TIMEOUT);
        it.assert_idle();
    }
}

#[test]
fn a_replay_is_the_stored_response() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k1");
    let claim = it.call();
    let headers = vec![("location".to_owned(), b"/payments/1".to_vec())];
    let response = Response::new(201, headers.clone(), b"paid".to_vec());
    it.reply(&claim, vec![refused(completed(Outcome::Response(response)))]);
    let answer = it.response(stream);
    assert_eq!(answer.body, b"paid");
    assert_eq!(answer.headers[0], headers[0]);
    assert_eq!(answer.headers[1], ("idempotent-replayed".to_owned(), b"true".to_vec()));
}

#[test]
fn a_forged_outcome_reaches_no_client_and_nothing_is_executed() {
    let Verdict::Completed(good) = completed(Outcome::Tombstone { status: 201, location: None })
    else {
        panic!("a completion")
    };
    let mut text = good.text.clone();
    text[0] ^= 1;
    let forged = [
        Sealed { text, ..good.clone() },
        Sealed { status: 200, kind: FinalKind::of(200, None), ..good.clone() },
        Sealed { secret: "none".to_owned(), ..good },
    ];
    for sealed in forged {
        let mut it = Fixture::greeted();
        let stream = it.submit("k1");
        let claim = it.call();
        it.reply(&claim, vec![refused(Verdict::Completed(sealed))]);
        assert_eq!(it.response(stream).status, 503);
        assert_eq!(it.counts, [Metric::Forged, Metric::StateFailures]);
        assert_eq!(it.warnings.len(), 1);
        it.pass(5 * TIMEOUT);
        it.assert_idle();
    }
}

#[test]
fn an_outcome_of_another_key_reaches_no_client() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k2");
    let claim = it.call();
    let swapped = completed(Outcome::Tombstone { status: 201, location: None });
    it.reply(&claim, vec![refused(swapped)]);
    assert_eq!(it.response(stream).status, 503);
    assert_eq!(it.counted(Metric::Forged), 1);
}

#[test]
fn if_the_reply_granting_a_claim_was_lost_the_withdrawal_repeats_until_acknowledged() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k1");
    let claim = it.call();
    let execution = claim.claim().execution;
    it.reply(&claim, vec![refused(Verdict::Spent)]);
    let answer = it.response(stream);
    assert_eq!((answer.status, answer.outcome), (503, "retry_later"));
    for _ in 0..5 {
        let call = it.call();
        let fail = call.fail();
        assert_eq!((fail.execution, fail.fence), (execution, None));
        assert_eq!(fail.kind, FailKind::NeverSent);
        it.end(&call, timed_out());
        it.pass(2 * TIMEOUT);
    }
    let heard = it.call();
    it.reply(&heard, vec![reported()]);
    it.assert_idle();
}

#[test]
fn withdrawing_a_claim_is_retried_only_if_it_failed_or_missed_its_deadline() {
    let heard = [reported(), gone(), fenced(Verdict::Spent), fenced(Verdict::Mismatch(Vec::new()))];
    for answer in heard {
        let mut it = Fixture::greeted();
        it.submit("k1");
        let claim = it.call();
        it.reply(&claim, vec![refused(Verdict::Spent)]);
        let call = it.call();
        it.reply(&call, vec![void()]);
        assert!(it.is_quiet(), "after a pause");
        it.pass(TIMEOUT);
        let call = it.call();
        it.reply(&call, vec![failed()]);
        it.pass(TIMEOUT);
        let call = it.call();
        it.reply(&call, vec![answer]);
        it.pass(5 * TIMEOUT);
        it.assert_idle();
    }
}

#[test]
fn a_claim_refused_after_the_clients_timeout_needs_no_withdrawal_and_is_not_counted() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k1");
    let claim = it.call();
    it.pass(3 * TIMEOUT);
    assert_eq!(it.response(stream).outcome, "state_unavailable");
    it.reply(&claim, vec![refused(Verdict::Mismatch(Vec::new()))]);
    assert_eq!(it.counted(Metric::Mismatches), 0, "no client got that");
    it.assert_idle();
}

#[test]
fn an_operation_is_resent_in_its_own_batch_if_the_server_asks_for_that() {
    let mut it = Fixture::greeted();
    let inputs = vec![it.submission("k1", b""), it.submission("k2", b""), it.submission("k3", b"")];
    it.feed_all(inputs);
    let all = it.call();
    assert_eq!(all.keys(), ["k1", "k2", "k3"]);
    let mut blocker = vec![it.submission("k4", b"")];
    it.feed_all(std::mem::take(&mut blocker));
    it.pass(SECOND_CALL);
    let other = it.call();
    it.reply(&all, vec![claimed_at(&all, 0, LEASE), alone(), alone()]);
    it.sent();
    it.pass(SECOND_CALL);
    let first = it.call();
    assert_eq!(first.keys(), ["k2"]);
    it.reply(&other, vec![claimed(&other, LEASE)]);
    it.pass(SECOND_CALL);
    let second = it.call();
    assert_eq!(second.keys(), ["k3"]);
    it.reply(&second, vec![claimed(&second, LEASE)]);
    it.reply(&first, vec![claimed(&first, LEASE)]);
    for _ in 0..3 {
        it.sent();
    }
    assert!(it.is_quiet());
}

#[test]
fn an_unreadable_record_prevents_execution() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k1");
    let claim = it.call();
    it.reply(&claim, vec![unreadable()]);
    let answer = it.response(stream);
    assert_eq!((answer.status, answer.outcome), (503, "state_unavailable"));
    assert_eq!(it.warnings, ["unreadable record: version 9"]);
    it.pass(5 * TIMEOUT);
    it.assert_idle();
}

#[test]
fn warnings_are_logged_once_a_second() {
    let mut it = Fixture::greeted();
    for _ in 0..200 {
        it.submit("k1");
        for call in it.calls() {
            it.end(&call, connection_refused());
        }
        it.pass(10 * MS);
    }
    assert_eq!(it.warnings.len(), 2, "{:?}", it.warnings);
    assert!(it.warnings[0].starts_with("a call to the state failed: status 503"));
}
