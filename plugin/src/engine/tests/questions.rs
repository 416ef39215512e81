//! What clients get under `on_ambiguous: ask`, while the server asks the service if an attempt took effect.

use std::time::Duration;

use latchkey_core::http::classify::{ATTEMPTS_HEADER, DETAILS_HEADER};
use latchkey_core::operation::{Claimed, FailKind, Reply, Verdict};
use latchkey_core::record::{Fence, OnAmbiguous, Outcome, Response, Terms};
use latchkey_core::wire::encode_reply;
use serde_json::{Value, json};

use super::fixture::{Fixture, LEASE, MS, StateCall, answered};
use super::replies::*;
use crate::engine::{CallResult, Input};
use crate::metric::Metric;
use crate::responses::HttpResponse;

const ASKING: Verdict = Verdict::Asking { last_status: Some(503), has_open_call: false };

fn asking_with(change: impl FnOnce(&mut Value)) -> Fixture {
    Fixture::greeted_with(|config| {
        config["rules"][0]["on_ambiguous"] = json!("ask");
        change(&mut config["rules"][0]);
    })
}

fn with_waiting() -> Fixture {
    asking_with(|rule| rule["on_conflict"] = json!({"wait": {"timeout_ms": 5_000}}))
}

fn should_retry(response: &HttpResponse) -> Vec<&[u8]> {
    let headers = response.headers.iter().filter(|(name, _)| name == "x-should-retry");
    headers.map(|(_, value)| value.as_slice()).collect()
}

fn paid() -> Verdict {
    completed(Outcome::Response(Response::new(201, vec![], b"paid".to_vec())))
}

/// Sends a retry while the server is asking the service whether the key's earlier attempt took effect.
fn retry(it: &mut Fixture) -> u32 {
    let stream = it.submit("k1");
    let claim = it.call();
    it.reply(&claim, vec![refused(ASKING)]);
    stream
}

/// Lets a tick pass, and answers heartbeats. Returns a call with operations, if one went out.
fn tick(it: &mut Fixture) -> Option<StateCall> {
    it.pass(5 * MS);
    let (heartbeats, mut calls): (Vec<_>, Vec<_>) =
        it.calls().into_iter().partition(|call| call.operations.is_empty());
    for heartbeat in heartbeats {
        it.reply(&heartbeat, vec![]);
    }
    calls.pop()
}

fn next_claim(it: &mut Fixture) -> StateCall {
    (0..300).find_map(|_| tick(it)).expect("the leader claims again")
}

/// Runs a request as attempt number `sent`, with the policy `on_ambiguous` for unknown outcomes. Returns the
/// kind of failure that is reported to the server, and the client's response.
fn first_response(
    on_ambiguous: OnAmbiguous,
    sent: u32,
    answer: CallResult,
) -> (FailKind, HttpResponse) {
    let mut it = asking_with(|_| {});
    let stream = it.submit("k1");
    let call = it.call();
    let claimed = Claimed {
        earlier_may_have_succeeded: false,
        may_meet_open_call: false,
        earlier_may_have_acted: false,
        repeated: false,
        fence: Fence(FENCE),
        attempt: sent,
        sent,
        lease_left: Duration::from_micros(LEASE),
        candidate: call.claim().candidates[0].clone(),
        terms: Terms { on_ambiguous, ..call.claim().terms },
    };
    it.reply(&call, vec![encode_reply(Reply::Claimed(claimed))]);
    let (execution, _) = it.sent();
    it.upstream(execution, answer);
    let report = it.call();
    it.reply(&report, vec![reported()]);
    (report.fail().kind, it.response(stream).clone())
}

fn unknown_outcomes() -> [(CallResult, u16); 4] {
    let reset = CallResult::Ended { status: None, headers: vec![], body: vec![] };
    [(timed_out(), 504), (reset, 502), (answered(500, b"oops"), 500), (answered(503, b"down"), 503)]
}

#[test]
fn the_first_response_to_an_unknown_outcome_tells_the_client_to_retry() {
    for (answer, status) in unknown_outcomes() {
        let (kind, response) = first_response(OnAmbiguous::Ask, 1, answer);
        assert_eq!((kind, response.status), (FailKind::Ambiguous, status));
        assert_eq!(should_retry(&response), [b"true"], "{status}");
        if response.is_problem {
            let problem: Value = serde_json::from_slice(&response.body).unwrap();
            assert_eq!(problem["retryable"], true);
            assert!(response.retry_after.is_some());
        }
    }
}

#[test]
fn an_unknown_outcome_says_not_to_retry_if_the_server_holds_such_keys_for_an_operator() {
    for (answer, status) in unknown_outcomes() {
        let (_, response) = first_response(OnAmbiguous::Hold, 1, answer);
        assert_eq!(should_retry(&response), [b"false"], "{status}");
    }
}

#[test]
fn the_upstreams_no_retry_header_is_overridden_if_the_server_will_query_the_outcome() {
    let mut answer = answered(500, b"oops");
    if let CallResult::Ended { headers, .. } = &mut answer {
        headers.push(("x-should-retry".to_owned(), b"false".to_vec()));
    }
    let (_, response) = first_response(OnAmbiguous::Ask, 1, answer);
    assert_eq!(should_retry(&response), [b"true"]);
}

#[test]
fn an_upstream_409_to_a_second_attempt_is_retryable_if_the_rule_queries_unknown_outcomes() {
    let (kind, _) = first_response(OnAmbiguous::Ask, 2, answered(409, b"locked"));
    assert_eq!(kind, FailKind::SendAgain);
}

#[test]
fn a_forwarded_request_with_an_unknown_outcome_tells_the_client_to_retry() {
    let mut it = asking_with(|rule| rule["execute"] = json!({"mode": "attached"}));
    it.submit("k1");
    let claim = it.call();
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    let (_, execution, _) = it.forwards.pop().unwrap();
    let headers = [(DETAILS_HEADER, "via_upstream"), (ATTEMPTS_HEADER, "1")];
    let headers = headers.map(|(name, value)| (name.to_owned(), value.as_bytes().to_vec())).into();
    let answer = CallResult::Ended { status: Some(500), headers, body: vec![] };
    it.feed(Input::Responded { execution, answer, whole: true, is_paused: true });
    let report = it.call();
    it.reply(&report, vec![reported()]);
    assert_eq!(it.retry_advice, [Some(true)]);
}

#[test]
fn a_retry_while_the_service_is_asked_for_the_outcome_gets_409_but_skips_the_conflict_metric() {
    let mut it = asking_with(|_| {});
    let stream = retry(&mut it);
    let response = it.response(stream);
    assert_eq!((response.status, response.outcome), (409, "request_in_progress"));
    assert_eq!((it.counted(Metric::Asking), it.counted(Metric::Conflicts)), (1, 0));
    it.assert_idle();
}

#[test]
fn a_waiting_retry_gets_the_response_once_the_service_confirms_the_first_attempt() {
    let mut it = with_waiting();
    let stream = retry(&mut it);
    assert!(it.waits(stream));
    let claim = next_claim(&mut it);
    it.reply(&claim, vec![refused(paid())]);
    assert_eq!(it.response(stream).body, b"paid");
    it.assert_idle();
}

#[test]
fn if_the_service_reports_no_effect_one_waiting_retry_runs_and_the_rest_get_its_response() {
    let mut it = with_waiting();
    let streams = [retry(&mut it), it.submit("k1")];
    let claim = next_claim(&mut it);
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    let (execution, _) = it.sent();
    assert!(it.nothing_sent());
    it.upstream(execution, answered(201, b"paid"));
    let completion = it.call();
    it.reply(&completion, vec![reported()]);
    assert_eq!(streams.map(|stream| it.response(stream).outcome), ["executed", "replayed"]);
}

#[test]
fn a_waiting_retry_gets_outcome_unknown_once_the_key_is_held_for_an_operator() {
    let mut it = with_waiting();
    let stream = retry(&mut it);
    let claim = next_claim(&mut it);
    it.reply(&claim, vec![refused(Verdict::Held { last_status: None })]);
    assert_eq!(it.response(stream).outcome, "outcome_unknown");
    assert_eq!(should_retry(it.response(stream)), [b"false"]);
}

#[test]
fn a_retry_whose_wait_times_out_is_told_that_the_service_is_still_being_asked_for_the_outcome() {
    let mut it = with_waiting();
    let stream = retry(&mut it);
    while it.waits(stream) {
        if let Some(claim) = tick(&mut it) {
            it.reply(&claim, vec![refused(ASKING)]);
        }
    }
    assert_eq!(should_retry(it.response(stream)), [b"true"]);
    assert_eq!((it.counted(Metric::Asking), it.counted(Metric::Conflicts)), (1, 0));
}

#[test]
fn a_duplicate_keeps_waiting_if_the_request_on_its_worker_ends_with_an_unknown_outcome() {
    let mut it = with_waiting();
    let running = it.running("k1");
    let duplicate = it.submit("k1");
    let claim = it.call();
    it.reply(
        &claim,
        vec![refused(Verdict::InProgress {
            age: Duration::from_micros(1),
            lease_left: Duration::from_micros(LEASE),
        })],
    );
    it.upstream(running.execution, answered(500, b"oops"));
    let report = it.call();
    it.reply(&report, vec![reported()]);
    assert_eq!(it.response(running.stream).status, 500);
    for verdict in [ASKING, paid()] {
        assert!(it.waits(duplicate));
        let claim = next_claim(&mut it);
        it.reply(&claim, vec![refused(verdict)]);
    }
    assert_eq!(it.response(duplicate).status, 201);
}

#[test]
fn a_retry_while_the_service_is_asked_is_a_conflict_only_if_the_first_call_is_still_open() {
    for has_open_call in [false, true] {
        let mut fixture = with_waiting();
        let leader = fixture.submit("k1");
        let claim = fixture.call();
        fixture.reply(&claim, vec![refused(Verdict::Asking { last_status: None, has_open_call })]);
        let follower = fixture.submit("k1");
        let expected = if has_open_call { vec![leader, follower] } else { Vec::new() };
        assert_eq!(fixture.conflicts, expected);
    }
}
