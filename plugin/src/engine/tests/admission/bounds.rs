//! Tests that the engine counts, limits and frees the memory of requests in flight.

use latchkey_core::http::retry_after::RetryAfter;
use latchkey_core::operation::Verdict;
use latchkey_core::record::Outcome;

use crate::engine::Input;
use crate::engine::tests::fixture::{Fixture, LEASE, PATIENCE, SECOND_CALL, answered};
use crate::engine::tests::replies::*;
use crate::metric::Metric;

const OVERLOADED: &str = "gateway_overloaded";

/// The memory of a request with a body of `bytes`, including its headers.
fn whole(it: &Fixture, bytes: usize) -> u64 {
    it.request("k1", &vec![b'a'; bytes]).bytes()
}

fn bounded(bytes_max: u64) -> Fixture {
    Fixture::greeted_with(|json| {
        json["limits"]["bytes_max"] = bytes_max.into();
        json["rules"][0]["store"]["response_body_max_bytes"] = 1_000_000.into();
    })
}

#[test]
fn requests_over_the_limit_of_concurrent_executions_are_rejected_before_they_claim_a_key() {
    let mut it = Fixture::greeted_with(|json| json["limits"]["executions_max"] = 2.into());
    let (running, _) = (it.running("k1"), it.running("k2"));
    let third = it.submit("k3");
    it.pass(PATIENCE);
    let answer = it.response(third);
    assert_eq!((answer.status, answer.outcome), (503, OVERLOADED));
    assert_eq!(answer.retry_after, Some(RetryAfter { least_s: 1, most_s: 8 }));
    assert!(it.is_quiet());
    assert_eq!(it.counted(Metric::Overloads), 1);
    it.upstream(running.execution, answered(201, b"paid"));
    let completion = it.call();
    let fourth = it.submit("k4");
    assert_eq!(it.response(fourth).outcome, OVERLOADED, "one that is not reported counts too");
    it.reply(&completion, vec![reported()]);
    it.running("k5");
}

#[test]
fn a_request_over_the_memory_limit_is_rejected_before_it_claims_its_key() {
    let room = 2 * whole(&Fixture::greeted(), 1000);
    for (bytes_max, fits) in [(room, true), (room - 1, false)] {
        let mut it = bounded(bytes_max);
        let (one, two) = (it.submission("k1", &[b'a'; 1000]), it.submission("k2", &[b'a'; 1000]));
        it.feed_all(vec![one, two]);
        assert!(it.waits(1));
        assert_eq!(it.waits(2), fits);
        assert_eq!(it.call().operations.len(), if fits { 2 } else { 1 });
        assert_eq!(it.engine.usage().bytes, if fits { room } else { room / 2 });
    }
}

#[test]
fn a_request_stops_counting_towards_the_memory_limit_once_it_is_sent_upstream() {
    let mut it = bounded(1_000_000);
    let input = it.submission("k1", &[b'a'; 1000]);
    it.feed(input);
    assert_eq!(it.engine.usage().bytes, whole(&it, 1000));
    let claim = it.call();
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    let (execution, _) = it.sent();
    assert_eq!(it.engine.usage().bytes, 0);
    it.upstream(execution, answered(201, &[b'a'; 500]));
    assert_eq!(it.engine.usage().bytes, 500, "the answer is in memory once, to store and to tell");
    let completion = it.call();
    it.reply(&completion, vec![reported()]);
    it.assert_idle();
}

#[test]
fn memory_is_released_however_an_execution_ends() {
    let mut it = bounded(1_000_000);
    it.submit("refused");
    let claim = it.call();
    it.reply(&claim, vec![retry_later()]);
    it.assert_idle();

    it.submit("unreadable");
    let claim = it.call();
    it.reply(&claim, vec![unreadable()]);
    it.assert_idle();

    it.submit("given-up");
    let claim = it.call();
    it.pass(PATIENCE);
    assert_eq!(it.engine.usage().bytes, 0, "nothing of it will be sent any more");
    it.end(&claim, connection_refused());
    it.assert_idle();

    let running = it.running("unstored");
    it.upstream(running.execution, answered(201, &[b'a'; 500]));
    let completion = it.call();
    it.pass(PATIENCE);
    assert_eq!(it.engine.usage().bytes, 500, "still to be stored");
    it.reply(&completion, vec![fenced(Verdict::Mismatch(Vec::new()))]);
    it.assert_idle();

    let running = it.running("failed");
    it.upstream(running.execution, answered(429, &[b'a'; 500]));
    assert_eq!(it.engine.usage().bytes, 500);
    let fail = it.call();
    it.pass(PATIENCE);
    assert_eq!(it.engine.usage().bytes, 0, "told, and not to be stored");
    it.reply(&fail, vec![reported()]);
    it.assert_idle();
}

#[test]
fn a_response_over_the_memory_limit_is_returned_at_once_and_stored_without_its_body() {
    let mut it = bounded(10_000);
    let (first, second) = (it.running("k1"), it.running("k2"));
    it.upstream(first.execution, answered(200, &[b'a'; 6_000]));
    let completion = it.call();
    assert!(it.waits(first.stream), "there is room for one");
    it.upstream(second.execution, answered(201, &[b'b'; 6_000]));
    let answer = it.response(second.stream);
    assert_eq!((answer.status, answer.body.len()), (201, 6_000));
    assert!(answer.headers.contains(&("idempotency-status".to_owned(), b"unstored".to_vec())));
    assert_eq!(it.engine.usage().bytes, 6_000);
    it.pass(SECOND_CALL);
    let tombstone = it.call();
    assert_eq!(tombstone.outcome(), Outcome::Tombstone { status: 201, location: None });
    it.reply(&tombstone, vec![reported()]);
    it.reply(&completion, vec![reported()]);
    assert_eq!(it.response(first.stream).body.len(), 6_000);
    assert_eq!(it.counted(Metric::Unstored), 1);
    it.assert_idle();
}

#[test]
fn an_error_response_over_the_memory_limit_is_returned_at_once_and_reported_to_the_server() {
    let mut it = bounded(1_000);
    let running = it.running("k1");
    it.upstream(running.execution, answered(429, &[b'a'; 1_001]));
    assert_eq!(it.response(running.stream).status, 429);
    assert_eq!(it.engine.usage().bytes, 0);
    let fail = it.call();
    assert_eq!(fail.fail().status, Some(429));
    it.reply(&fail, vec![reported()]);
    it.assert_idle();
}

#[test]
fn a_request_rejected_early_by_a_full_worker_counts_in_the_overload_metric() {
    let mut it = Fixture::greeted();
    it.feed(Input::Overloaded);
    assert_eq!(it.counts, [Metric::Overloads]);
}
