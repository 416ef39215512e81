//! The engine calls again after a call that provably did not reach the service.

use std::time::Duration;

use latchkey_core::operation::{FailKind, Timing, Verdict};
use latchkey_core::record::Outcome;
use serde_json::{Value, json};

use super::fixture::{Fixture, LEASE, MS, answered};
use super::replies::{Running, claimed, connection_refused, fenced, local, reported};
use crate::engine::{Call, CallResult, Input};
use crate::metric::Metric;

const PAUSE: u64 = 100 * MS;
const RESET: &str = "upstream connect error or disconnect/reset before headers. ";

fn with_execute(execute: Value) -> Fixture {
    Fixture::greeted_with(|config| config["rules"][0]["execute"] = execute)
}

fn refuse(fixture: &mut Fixture, running: &Running) {
    fixture.upstream(running.execution, connection_refused());
}

/// A request whose first three calls were refused.
fn paused(fixture: &mut Fixture) -> Running {
    let running = fixture.running("k1");
    for _ in 0..2 {
        refuse(fixture, &running);
        fixture.sent();
    }
    refuse(fixture, &running);
    assert!(fixture.is_quiet());
    running
}

fn assert_key_is_free(fixture: &mut Fixture, running: &Running) {
    let report = fixture.call();
    assert_eq!((report.fail().kind, report.fail().timing), (FailKind::NeverSent, Timing::InTime));
    fixture.reply(&report, vec![reported()]);
    assert_eq!(fixture.response(running.stream).status, 503);
    assert_eq!(fixture.engine.long_calls(), 0);
    fixture.assert_idle();
}

#[test]
fn a_repeat_is_the_same_attempt_with_the_rest_of_its_time() {
    let mut fixture = Fixture::greeted();
    let running = fixture.running("k1");
    fixture.pass(700 * MS);
    refuse(&mut fixture, &running);
    let rest = Call { timeout_ms: running.call.timeout_ms - 700, ..running.call };
    assert_eq!(fixture.sent(), (running.execution, rest));
    fixture.pass(2 * PAUSE);
    assert!(fixture.is_quiet(), "the server hears nothing, and an open call is not repeated");
    fixture.upstream(running.execution, answered(201, b"paid"));
    let completion = fixture.call();
    fixture.reply(&completion, vec![reported()]);
    assert_eq!(fixture.response(running.stream).status, 201);
    assert_eq!(fixture.counted(Metric::FirstExecutions), 1);
    assert_eq!(fixture.counted(Metric::Reexecutions), 0);
    fixture.assert_idle();
}

#[test]
fn after_four_repeats_that_outlast_a_restart_of_one_second_the_key_is_free() {
    let mut fixture = Fixture::greeted();
    let running = paused(&mut fixture);
    fixture.pass(PAUSE - 1);
    assert!(fixture.is_quiet());
    fixture.pass(1);
    fixture.sent();
    refuse(&mut fixture, &running);

    fixture.pass(1_000 * MS);
    assert!(fixture.nothing_sent());
    fixture.pass(PAUSE);
    fixture.sent();
    refuse(&mut fixture, &running);
    assert_key_is_free(&mut fixture, &running);
}

/// Whether a call is repeated after `answer`. An earlier call was refused, which proves nothing about this one.
fn is_repeated(execute: Value, answer: CallResult) -> bool {
    let mut fixture = with_execute(execute);
    let running = fixture.running("k1");
    refuse(&mut fixture, &running);
    fixture.sent();
    fixture.upstream(running.execution, answer);
    fixture.pass(2 * PAUSE);
    !fixture.nothing_sent()
}

#[test]
fn each_direct_call_needs_its_own_proof() {
    let reset = |reason: &str| local(503, &format!("{RESET}reset reason: {reason}"));
    let failure = "reset reason: remote connection failure";
    for (answer, is_proof) in [
        (reset("local connection failure"), true),
        (reset("connection timeout"), true),
        (reset("remote refused stream reset"), false),
        (reset("overflow"), false),
        (reset("connection termination"), false),
        (reset("remote reset"), false),
        (local(503, &format!("{RESET}retried and the latest {failure}")), false),
        (local(503, "no healthy upstream"), false),
        (local(504, "upstream request timeout"), false),
        // A second Envoy says this, or a service relays it after it has charged.
        (answered(503, format!("{RESET}{failure}").as_bytes()), false),
        (CallResult::NotDispatched, false),
    ] {
        let case = format!("{answer:?}");
        assert_eq!(is_repeated(json!({"direct": true}), answer), is_proof, "{case}");
    }
}

#[test]
fn each_call_through_an_internal_listener_needs_its_own_proof() {
    let reset = |reason: &str| format!("upstream_reset_before_response_started{{{reason}}}");
    let text = format!("{RESET}reset reason: remote connection failure");
    let no_processor = format!("ext_proc_error_gRPC_error_14{{{}}}", text.replace(' ', "_"));
    for (details, attempts, is_redirected, is_proof) in [
        (reset("remote_connection_failure|delayed_connect_error"), "1", false, true),
        (reset("connection_timeout"), "1", false, true),
        (reset("remote_refused_stream_reset"), "1", false, true),
        (reset("remote_connection_failure"), "2", false, false),
        (reset("remote_connection_failure"), "0", false, false),
        (reset("remote_connection_failure"), "1", true, false),
        (reset("overflow"), "1", false, false),
        (reset("connection_termination"), "1", false, false),
        ("via_upstream".to_owned(), "1", false, false),
        ("lua_response".to_owned(), "0", false, false),
        ("fault_filter_abort".to_owned(), "0", false, false),
        (no_processor, "0", false, false),
    ] {
        let mut headers = vec![
            ("x-latchkey-details".to_owned(), details.clone().into()),
            ("x-latchkey-attempts".to_owned(), attempts.into()),
            ("x-latchkey-received".to_owned(), "0".into()),
        ];
        headers.extend(is_redirected.then(|| ("x-latchkey-redirected".to_owned(), "http".into())));
        let answer = CallResult::Ended { status: Some(503), headers, body: text.clone().into() };
        assert_eq!(
            is_repeated(json!({"cluster": "inner"}), answer),
            is_proof,
            "{details}, {attempts}"
        );
    }
}

#[test]
fn no_repeat_starts_in_the_second_half_of_the_timeout() {
    let mut fixture = with_execute(json!({"direct": true, "timeout_ms": 1_000}));
    let running = fixture.running("k1");
    fixture.pass(500 * MS - 1);
    refuse(&mut fixture, &running);
    fixture.sent();
    fixture.pass(1);
    refuse(&mut fixture, &running);
    assert_key_is_free(&mut fixture, &running);
}

#[test]
fn a_worker_that_freezes_past_the_timeout_or_the_lease_during_the_pause_frees_the_key() {
    for (timeout_ms, frozen_us) in [(1_000, 1_500 * MS), (60_000, LEASE)] {
        let mut fixture = with_execute(json!({"direct": true, "timeout_ms": timeout_ms}));
        let running = paused(&mut fixture);
        fixture.now += frozen_us;
        fixture.feed(Input::Tick);
        assert_key_is_free(&mut fixture, &running);
    }
}

#[test]
fn an_execution_that_has_lost_its_key_repeats_nothing() {
    let mut fixture = Fixture::greeted();
    let running = fixture.running("k1");
    fixture.pass(LEASE / 3);
    let renewal = fixture.call();
    fixture.reply(&renewal, vec![fenced(Verdict::RetryLater { after: Duration::ZERO })]);
    refuse(&mut fixture, &running);
    assert_key_is_free(&mut fixture, &running);
}

#[test]
fn a_refusal_after_the_timeout_frees_the_key_and_is_not_repeated() {
    let mut fixture = with_execute(json!({"direct": true, "timeout_ms": 1_000}));
    let running = fixture.running("k1");
    fixture.pass(1_000 * MS);
    let timeout = fixture.call();
    fixture.reply(&timeout, vec![reported()]);
    refuse(&mut fixture, &running);
    let late = fixture.call();
    assert_eq!((late.fail().kind, late.fail().timing), (FailKind::NeverSent, Timing::Late));
    assert!(fixture.nothing_sent());
}

fn with_100_kb() -> Fixture {
    Fixture::greeted_with(|config| {
        config["limits"]["bytes_max"] = json!(100_000);
        config["rules"][0]["request_body_max_bytes"] = json!(100_000);
        config["rules"][0]["store"]["response_body_max_bytes"] = json!(100_000);
    })
}

/// Sends a request with a body of this size, and returns its execution.
fn send(fixture: &mut Fixture, key: &str, bytes: usize) -> u64 {
    let input = fixture.submission(key, &vec![b'x'; bytes]);
    fixture.feed(input);
    let claim = fixture.call();
    fixture.reply(&claim, vec![claimed(&claim, LEASE)]);
    fixture.sent().0
}

#[test]
fn the_oldest_kept_requests_give_way_to_new_ones_and_are_sent_once() {
    let mut fixture = with_100_kb();
    let executions: Vec<u64> =
        (0..10).map(|key| send(&mut fixture, &format!("k{key}"), 15_000)).collect();
    for (age, execution) in executions.into_iter().rev().enumerate() {
        fixture.upstream(execution, connection_refused());
        if age < 3 {
            fixture.sent();
        }
        assert!(fixture.nothing_sent(), "{age}");
    }
}

#[test]
fn kept_requests_leave_no_response_unstored() {
    let mut fixture = with_100_kb();
    let kept = send(&mut fixture, "k1", 40_000);
    let other = send(&mut fixture, "k2", 10);
    fixture.upstream(other, answered(201, &vec![b'x'; 90_000]));
    assert!(matches!(fixture.call().outcome(), Outcome::Response(_)));
    fixture.upstream(kept, connection_refused());
    assert!(fixture.nothing_sent());
}

#[test]
fn a_request_that_gives_way_during_its_pause_ends_as_not_sent() {
    let mut fixture = with_100_kb();
    paused(&mut fixture);
    send(&mut fixture, "k2", 60_000);
    assert_eq!(fixture.call().fail().kind, FailKind::NeverSent);
    fixture.pass(2 * PAUSE);
    assert!(fixture.nothing_sent());
}
