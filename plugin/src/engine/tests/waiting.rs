//! Duplicates that wait for the outcome of a running execution.

use std::time::Duration;

use latchkey_core::operation::{FailKind, Reply, Verdict};
use latchkey_core::record::{Outcome, Response};
use latchkey_core::wire::encode_reply;
use serde_json::json;

use super::fixture::{Fixture, LEASE, MS, TIMEOUT, answered};
use super::replies::*;
use crate::engine::{CallResult, Input};
use crate::metric::Metric;

/// How long a duplicate waits.
const WAIT: u64 = 5_000 * MS;

fn fixture() -> Fixture {
    Fixture::greeted_with(|config| {
        config["rules"][0]["on_conflict"] = json!({"wait": {"timeout_ms": WAIT / MS}});
        config["limits"]["waiters_max"] = json!(3);
    })
}

fn in_progress() -> Verdict {
    Verdict::InProgress { age: Duration::from_micros(1), lease_left: Duration::from_micros(LEASE) }
}

fn paid() -> Verdict {
    let response = Response::new(201, vec![], b"paid".to_vec());
    completed(Outcome::Response(response))
}

/// Submits a duplicate that waits for a request on another worker, and returns its stream's id.
fn waiting(it: &mut Fixture) -> u32 {
    let stream = it.submit("k1");
    let claim = it.call();
    it.reply(&claim, vec![refused(in_progress())]);
    assert!(it.waits(stream) && it.is_quiet());
    stream
}

/// Advances the clock until the first waiting duplicate polls the server again, and returns that call.
fn state_call(it: &mut Fixture) -> super::fixture::StateCall {
    for _ in 0..300 {
        it.pass(5 * MS);
        if let Some(call) = it.calls().into_iter().find(|call| !call.operations.is_empty()) {
            return call;
        }
    }
    panic!("the leader asks again");
}

#[test]
fn two_hundred_duplicates_share_one_poll_and_all_get_the_outcome() {
    let mut it = Fixture::greeted_with(|config| {
        config["rules"][0]["on_conflict"] = json!({"wait": {"timeout_ms": WAIT / MS}});
    });
    let leader = waiting(&mut it);
    let others: Vec<_> = (0..199).map(|_| it.submit("k1")).collect();
    assert!(it.is_quiet(), "who joins does not ask");
    let claim = state_call(&mut it);
    assert_eq!(claim.keys(), ["k1"]);
    it.reply(&claim, vec![refused(paid())]);
    for stream in others.into_iter().chain([leader]) {
        assert_eq!((it.response(stream).status, it.response(stream).outcome), (201, "replayed"));
    }
    assert_eq!((it.counted(Metric::Waits), it.counted(Metric::Replays)), (200, 200));
    it.assert_idle();
}

#[test]
fn a_loss_or_an_unreadable_record_ends_the_wait_of_all_duplicates_at_once() {
    for result in [encode_reply(Reply::Suspended), unreadable()] {
        let mut it = fixture();
        let streams = [waiting(&mut it), it.submit("k1"), it.submit("k1")];
        let claim = state_call(&mut it);
        it.reply(&claim, vec![result]);
        for stream in streams {
            assert_eq!(it.response(stream).outcome, "state_unavailable");
        }
        it.assert_idle();
    }
}

#[test]
fn the_first_waiting_duplicate_polls_the_server_with_backoff_until_its_deadline() {
    let mut it = fixture();
    let stream = waiting(&mut it);
    let mut asks = 0;
    while it.waits(stream) {
        it.pass(5 * MS);
        for call in it.calls() {
            if !call.operations.is_empty() {
                asks += 1;
                it.reply(&call, vec![refused(in_progress())]);
            } else {
                it.reply(&call, vec![]);
            }
        }
    }
    assert!((5..20).contains(&asks), "asked {asks} times in {WAIT} µs");
    assert_eq!(it.response(stream).outcome, "request_in_progress");
    assert_eq!(it.counted(Metric::Conflicts), 1);
    it.assert_idle();
}

#[test]
fn waiting_duplicates_get_an_outcome_from_the_same_worker_without_polling() {
    let mut it = fixture();
    let running = it.running("k1");
    let first = waiting(&mut it);
    let second = it.submit("k1");
    it.upstream(running.execution, answered(201, b"paid"));
    let completion = it.call();
    assert!(completion.is_completion() && it.waits(first));
    it.reply(&completion, vec![reported()]);
    assert_eq!(it.response(running.stream).outcome, "executed");
    for stream in [first, second] {
        assert_eq!(
            (it.response(stream).outcome, &it.response(stream).body[..]),
            ("replayed", &b"paid"[..])
        );
    }
    it.assert_idle();
}

#[test]
fn when_a_request_on_the_same_worker_fails_all_waiting_duplicates_get_its_response() {
    let mut it = fixture();
    let running = it.running("k1");
    let leader = waiting(&mut it);
    let other = it.submit("k1");
    it.upstream(running.execution, answered(429, b"slow down"));
    let fail = it.call();
    assert_eq!(fail.fail().kind, FailKind::NotDone);
    it.reply(&fail, vec![reported()]);
    assert!(it.nothing_sent(), "none of them executes");
    for stream in [leader, other] {
        let answer = it.response(stream);
        assert_eq!((answer.status, answer.body.as_slice()), (429, &b"slow down"[..]));
        assert_eq!(answer.outcome, "retry_later");
    }
    it.assert_idle();
}

#[test]
fn a_request_with_a_different_body_sends_its_own_claim_instead_of_waiting() {
    let mut it = fixture();
    let first = waiting(&mut it);
    let input = it.submission("k1", b"another body");
    it.feed(input);
    let claim = it.call();
    it.reply(&claim, vec![retry_later()]);
    assert!(it.waits(first));
    assert_eq!(it.counted(Metric::RetryLater), 1);
}

#[test]
fn duplicates_over_the_limit_of_waiting_requests_are_rejected_at_once() {
    let mut it = fixture();
    waiting(&mut it);
    let (second, third) = (it.submit("k1"), it.submit("k1"));
    let fourth = it.submit("k1");
    assert!(it.waits(second) && it.waits(third));
    assert_eq!(it.response(fourth).outcome, "request_in_progress");
    assert_eq!(it.counted(Metric::Waits), 3);
}

#[test]
fn when_the_polling_duplicates_client_hangs_up_the_next_duplicate_polls() {
    let mut it = fixture();
    let leader = waiting(&mut it);
    let other = it.submit("k1");
    it.feed(Input::StreamGone { stream: leader });
    let claim = state_call(&mut it);
    it.reply(&claim, vec![refused(paid())]);
    assert_eq!(it.response(other).status, 201);
    it.assert_idle();
}

#[test]
fn a_claim_granted_after_a_waiting_duplicates_client_hung_up_is_withdrawn() {
    let mut it = fixture();
    let leader = waiting(&mut it);
    let claim = state_call(&mut it);
    it.feed(Input::StreamGone { stream: leader });
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    let fail = it.call();
    assert_eq!(fail.fail().kind, FailKind::NeverSent);
    assert!(it.nothing_sent(), "no client waits for it");
    it.reply(&fail, vec![reported()]);
    it.assert_idle();
}

#[test]
fn a_waiting_duplicate_whose_poll_gets_no_reply_times_out_and_sends_nothing_upstream() {
    let mut it = fixture();
    let leader = waiting(&mut it);
    let claim = state_call(&mut it);
    it.end(&claim, timed_out());
    it.pass(WAIT);
    assert_eq!(it.response(leader).outcome, "request_in_progress");
    let fail = it.calls().into_iter().next_back().expect("the end is reported");
    it.reply(&fail, vec![reported()]);
    it.pass(2 * TIMEOUT);
    assert!(it.nothing_sent());
}

#[test]
fn a_waiting_duplicate_gets_a_failure_without_the_first_clients_cookies() {
    let mut it = fixture();
    let running = it.running("k1");
    let leader = waiting(&mut it);
    let CallResult::Ended { status, mut headers, body } = answered(429, b"no") else {
        panic!("it has ended")
    };
    for (name, value) in [("set-cookie", "session=first"), ("retry-after", "3"), ("x-kept", "1")] {
        headers.push((name.to_owned(), value.into()));
    }
    it.upstream(running.execution, CallResult::Ended { status, headers, body });
    let fail = it.call();
    it.reply(&fail, vec![reported()]);
    let answer = it.response(leader);
    let has = |name: &str| answer.headers.iter().any(|(header, _)| header == name);
    assert!(!has("set-cookie") && has("retry-after") && has("x-kept"), "{:?}", answer.headers);
}

#[test]
fn a_retry_does_not_join_waiting_duplicates_whose_last_poll_is_stale() {
    let mut it = fixture();
    let first = waiting(&mut it);
    for _ in 0..6 {
        let claim = state_call(&mut it);
        it.reply(&claim, vec![refused(in_progress())]);
    }
    // The first request fails on another worker, and its client retries on this worker.
    it.pass(300 * MS);
    let retry = it.submit("k1");
    let claim = it.call();
    assert!(!claim.claim().waited);
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    assert!(!it.nothing_sent(), "the retry runs");
    assert!(it.waits(first) && it.waits(retry));
}

#[test]
fn a_waiting_duplicate_keeps_polling_if_its_granted_lease_has_already_expired() {
    let mut it = fixture();
    let leader = waiting(&mut it);
    let claim = state_call(&mut it);
    it.reply(&claim, vec![claimed(&claim, 0)]);
    let again = it.call();
    it.reply(&again, vec![refused(paid())]);
    assert_eq!(it.response(leader).outcome, "replayed");
    let end = it.call();
    assert_eq!(end.fail().kind, FailKind::NeverSent);
    it.reply(&end, vec![reported()]);
    it.assert_idle();
}
