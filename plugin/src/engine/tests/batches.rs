//! Tests of batching operations into calls to the server, and of calls that fail for some or all operations.

use latchkey_core::wire::{Message, NOT_APPLIED_HEADER, encode_operation};

use super::fixture::{Fixture, LEASE, MS, SECOND_CALL, TIMEOUT, answered};
use super::replies::*;
use crate::engine::{CallResult, Input};
use crate::metric::{Metric, Unguarded};

/// Submits one request for each key, all at the same moment.
fn submit_all(it: &mut Fixture, keys: &[&str]) {
    let inputs = keys.iter().map(|key| it.submission(key, b"pay")).collect();
    it.feed_all(inputs);
}

#[test]
fn an_oversized_reply_of_the_server_is_rejected_with_a_warning() {
    let mut it = Fixture::greeted();
    it.submit("k1");
    let call = it.call();
    it.end(&call, answered(200, &[0x12, 0].repeat(5 << 20)));
    assert!(it.nothing_sent());
    assert_eq!(it.warnings.len(), 1);
}

#[test]
fn simultaneous_operations_are_batched_in_one_call() {
    let mut it = Fixture::greeted();
    submit_all(&mut it, &["k1", "k2", "k3"]);
    let call = it.call();
    assert_eq!(call.keys(), ["k1", "k2", "k3"]);
    assert_eq!(call.gateway.executions_in_flight, 3);
    assert!(it.is_quiet());
}

#[test]
fn counts_of_requests_without_a_key_or_a_claim_are_resent_to_the_server_until_a_call_succeeds() {
    let counted =
        |call: &super::fixture::StateCall| (call.gateway.unkeyed, call.gateway.state_failures);
    let mut it = Fixture::greeted();
    let unguarded = Unguarded::default().with(Metric::Unkeyed).with(Metric::Replays);
    it.engine.report_unguarded(unguarded.with(Metric::StateFailures).with(Metric::Unkeyed));
    it.submit("k1");
    let first = it.call();
    assert_eq!(counted(&first), (2, 1));
    it.submit("k2");
    it.pass(SECOND_CALL);
    let second = it.call();
    assert_eq!(counted(&second), (0, 0), "already reported");
    it.end(&first, connection_refused());
    it.reply(&second, vec![retry_later()]);
    it.engine.report_unguarded(Unguarded::default().with(Metric::Unkeyed));
    it.pass(TIMEOUT);
    let third = it.call();
    assert_eq!(
        counted(&third),
        (3, 1),
        "the second call got no response, and there is more to tell"
    );
    it.reply(&third, vec![retry_later()]);
    it.submit("k3");
    assert_eq!(counted(&it.call()), (0, 0));
}

#[test]
fn operations_queue_for_the_next_batch_while_a_recent_call_is_in_flight() {
    let mut it = Fixture::greeted();
    submit_all(&mut it, &["k1", "k2"]);
    let first = it.call();
    it.submit("k3");
    it.submit("k4");
    it.pass(SECOND_CALL - MS);
    assert!(it.is_quiet());
    it.reply(&first, vec![retry_later(), retry_later()]);
    assert_eq!(it.call().keys(), ["k3", "k4"]);
}

#[test]
fn on_a_grpc_stream_operations_wait_for_the_call_in_flight_only_under_load() {
    let cases = [(true, 1, false), (true, 6, false), (true, 7, true), (false, 1, true)];
    for (is_open, under_way, waits) in cases {
        let mut it = Fixture::greeted();
        it.engine.set_state_stream(is_open);
        let inputs = (0..under_way).map(|at| it.submission(&format!("k{at}"), b"")).collect();
        it.feed_all(inputs);
        it.call();
        it.submit("next");
        assert_eq!(it.is_quiet(), waits, "behind {under_way}");
    }
}

/// An engine under load: the server has just answered a batch of twelve claims, and four more are queued.
fn after_a_busy_call() -> Fixture {
    let mut it = Fixture::greeted();
    let inputs = (0..12).map(|at| it.submission(&format!("k{at}"), b"")).collect();
    it.feed_all(inputs);
    let call = it.call();
    for at in 12..16 {
        it.submit(&format!("k{at}"));
    }
    it.reply(&call, (0..12).map(|_| retry_later()).collect());
    assert!(it.is_quiet(), "those who were answered will ask again");
    it
}

#[test]
fn under_load_the_next_batch_waits_until_most_clients_have_sent_another_request() {
    let mut it = after_a_busy_call();
    for at in 16..23 {
        it.submit(&format!("k{at}"));
        assert!(it.is_quiet());
    }
    it.submit("last");
    assert_eq!(it.call().operations.len(), 12);
}

#[test]
fn under_load_the_next_batch_is_delayed_by_at_most_a_millisecond() {
    let mut it = after_a_busy_call();
    assert!(it.engine.is_gathering(it.instant()), "it needs a tick in a moment");
    it.pass(MS);
    assert_eq!(it.call().operations.len(), 4);
    assert!(!it.engine.is_gathering(it.instant()));
}

#[test]
fn a_large_batch_is_sent_without_waiting_for_the_call_in_flight() {
    let mut it = Fixture::greeted();
    submit_all(&mut it, &["first", "second"]);
    it.call();
    for at in 1..48 {
        it.submit(&format!("k{at}"));
        assert!(it.is_quiet());
    }
    it.submit("k48");
    assert_eq!(it.call().operations.len(), 48);
}

#[test]
fn operations_queue_for_the_next_batch_while_two_calls_are_in_flight() {
    let mut it = Fixture::greeted();
    it.submit("k1");
    it.submit("k2");
    it.pass(SECOND_CALL);
    for key in ["k3", "k4", "k5"] {
        it.submit(key);
    }
    let (first, second) = (it.call(), it.call());
    assert_eq!((first.keys(), second.keys()), (vec!["k1".to_owned()], vec!["k2".to_owned()]));
    it.pass(100 * MS);
    assert!(it.is_quiet());
    it.reply(&second, vec![retry_later()]);
    assert_eq!(it.call().keys(), ["k3", "k4", "k5"]);
    it.submit("k6");
    it.pass(SECOND_CALL);
    assert!(it.is_quiet(), "again two are under way");
    it.reply(&first, vec![retry_later()]);
    assert_eq!(it.call().keys(), ["k6"]);
}

#[test]
fn a_call_to_the_server_carries_256_operations_at_most() {
    let mut it = Fixture::greeted();
    let inputs = (0..400).map(|at| it.submission(&format!("k{at}"), b"")).collect();
    it.feed_all(inputs);
    let sizes: Vec<_> = it.calls().iter().map(|call| call.operations.len()).collect();
    assert_eq!(sizes, [256, 144]);
}

#[test]
fn a_batch_stays_below_the_servers_size_limit_however_large_the_responses_are() {
    const LARGEST: usize = 3 * 1024 * 1024;
    let mut it = Fixture::greeted_with(|json| {
        json["rules"][0]["store"]["response_body_max_bytes"] = LARGEST.into();
    });
    let sizes = [880_000, LARGEST, LARGEST];
    let running = ["k1", "k2", "k3"].map(|key| it.running(key).execution);
    let answers = running.iter().zip(sizes).map(|(execution, size)| Input::UpstreamAnswered {
        execution: *execution,
        answer: answered(201, &vec![b'a'; size]),
    });
    it.feed_all(answers.collect());
    let calls = it.calls();
    assert_eq!(calls.iter().map(|call| call.operations.len()).collect::<Vec<_>>(), [2, 1]);
    for call in calls {
        let operations =
            call.operations.iter().map(|operation| encode_operation(operation.clone()).unwrap());
        let bytes: usize = operations.map(|operation| operation.encoded_len()).sum();
        assert!(bytes < 4 * 1024 * 1024 - 4096, "{bytes}");
    }
}

#[test]
fn a_bad_or_missing_result_does_not_affect_the_rest_of_its_batch() {
    let mut it = Fixture::greeted();
    submit_all(&mut it, &["k1", "k2", "k3", "k4"]);
    let call = it.call();
    let (one, three) = (claimed_at(&call, 0, LEASE), claimed_at(&call, 2, LEASE));
    it.reply(&call, vec![one, undecodable(), three]);
    it.sent();
    it.sent();
    assert!(it.is_quiet());
    it.pass(TIMEOUT);
    let again = it.call();
    assert_eq!(again.keys(), ["k2", "k4"], "the bad one and the missing one");
    let results = vec![claimed_at(&again, 0, LEASE), claimed_at(&again, 1, LEASE), reported()];
    it.reply(&again, results);
    it.sent();
    it.sent();
    assert!(it.is_quiet(), "one result too many is ignored");
}

#[test]
fn a_failed_batch_that_may_have_reached_the_server_is_retried_in_separate_halves() {
    let mut it = Fixture::greeted();
    submit_all(&mut it, &["k1", "k2", "k3", "k4"]);
    let all = it.call();
    it.end(&all, timed_out());
    it.pass(TIMEOUT - SECOND_CALL);
    let _other = it.submit("k5");
    let other = it.call();
    it.pass(SECOND_CALL);
    let first = it.call();
    assert_eq!(first.keys(), ["k1", "k2"]);
    assert!(it.is_quiet(), "two calls are under way");
    it.reply(&other, vec![retry_later()]);
    it.pass(SECOND_CALL);
    let second = it.call();
    assert_eq!(second.keys(), ["k3", "k4"]);
    it.reply(&second, vec![retry_later(), retry_later()]);
    it.end(&first, timed_out());
    it.pass(TIMEOUT);
    let (one, two) = (it.call(), it.call());
    assert_eq!((one.keys(), two.keys()), (vec!["k1".to_owned()], vec!["k2".to_owned()]));
    it.reply(&one, vec![retry_later()]);
    assert_eq!(it.answers.len(), 4, "one bad operation does not take the others with it");
}

#[test]
fn an_operation_that_fails_every_batch_is_isolated_and_retried_alone() {
    let mut it = Fixture::greeted();
    let poisoned = it.running("bad").execution;
    let others: Vec<_> = ["k1", "k2", "k3"].map(|key| it.running(key).execution).into();
    let all = [vec![poisoned], others].concat();
    let answers = all.iter().map(|execution| Input::UpstreamAnswered {
        execution: *execution,
        answer: answered(201, b"paid"),
    });
    it.feed_all(answers.collect());
    let mut alone = 0;
    for _ in 0..2000 {
        for call in it.calls() {
            if call.operations.is_empty() || !call.keys().contains(&"bad".to_owned()) {
                it.reply(&call, call.operations.iter().map(|_| reported()).collect());
            } else {
                alone = if call.operations.len() == 1 { alone + 1 } else { 0 };
                it.end(&call, timed_out());
            }
        }
        it.pass(5 * MS);
    }
    assert_eq!(it.engine.executions_in_flight(), 1, "the others are reported");
    assert!(alone >= 5, "it is retried: {alone}");
}

#[test]
fn a_batch_that_did_not_reach_the_server_is_retried_whole() {
    for refused in [connection_refused(), CallResult::NotDispatched] {
        let mut it = Fixture::greeted();
        submit_all(&mut it, &["k1", "k2", "k3", "k4"]);
        let call = it.call();
        it.end(&call, refused);
        it.pass(TIMEOUT / 5);
        assert_eq!(it.call().keys(), ["k1", "k2", "k3", "k4"]);
        assert_eq!(it.counts, [Metric::StateCallsFailed]);
    }
}

#[test]
fn a_claim_is_retried_after_ten_refusals_by_servers_that_lost_their_store() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k1");
    for _ in 0..10 {
        let mut not_applied = answered(503, b"");
        if let CallResult::Ended { headers, .. } = &mut not_applied {
            headers.push((NOT_APPLIED_HEADER.to_owned(), b"true".to_vec()));
        }
        let call = it.call();
        it.end(&call, not_applied);
        it.pass(100 * MS);
    }
    let call = it.call();
    it.reply(&call, vec![claimed(&call, LEASE)]);
    it.sent();
    assert!(it.waits(stream));
}

#[test]
fn a_failed_call_logs_its_reason() {
    let token = "the server rejected the token. Check `state.token_env`";
    let cases = [
        (
            CallResult::NotDispatched,
            "Envoy rejected the call. Check that `state.cluster` exists, and its circuit breakers",
        ),
        (answered(401, b""), token),
        (answered(500, b""), "status 500"),
        (CallResult::Ended { status: None, headers: vec![], body: vec![] }, "no answer"),
        (answered(200, b"\xff"), "invalid response"),
    ];
    for (answer, why) in cases {
        let mut it = Fixture::greeted();
        it.submit("k1");
        let call = it.call();
        it.end(&call, answer);
        assert!(it.warnings[0].contains(why), "{:?}", it.warnings);
    }
}

#[test]
fn responses_to_unknown_or_finished_calls_are_ignored() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k1");
    let call = it.call();
    it.feed(Input::StateAnswered { batch: call.batch + 1000, answer: timed_out() });
    it.reply(&call, vec![claimed(&call, LEASE)]);
    let (execution, _) = it.sent();
    it.reply(&call, vec![retry_later()]);
    it.upstream(execution + 1000, answered(201, b""));
    assert!(it.is_quiet() && it.waits(stream));
}

#[test]
fn an_unexpected_or_repeated_upstream_response_is_ignored() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k1");
    let call = it.call();
    for execution in 0..10 {
        it.upstream(execution, answered(201, b"paid"));
    }
    it.reply(&call, vec![claimed(&call, LEASE)]);
    let (execution, _) = it.sent();
    it.upstream(execution, answered(201, b"paid"));
    let completion = it.call();
    it.upstream(execution, answered(500, b"twice"));
    it.reply(&completion, vec![reported()]);
    assert_eq!(it.response(stream).status, 201);
    it.assert_idle();
}
