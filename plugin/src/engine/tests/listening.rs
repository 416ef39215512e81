//! After the rule's timeout, the engine keeps waiting for the upstream's response.

use latchkey_core::operation::{FailKind, FilterEvent, Timing, Verdict};
use serde_json::{Value, json};

use super::fixture::{Fixture, MS, StateCall, answered};
use super::replies::{Running, fenced, reported};
use crate::engine::CallResult;
use crate::metric::Metric;

const TIMEOUT_MS: u32 = 1_000;
const LISTEN_MS: u32 = 60_000;

fn listening(change: impl FnOnce(&mut Value)) -> Fixture {
    Fixture::greeted_with(|config| {
        config["rules"][0]["execute"] =
            json!({"direct": true, "timeout_ms": TIMEOUT_MS, "listen_ms": LISTEN_MS});
        change(config);
    })
}

/// Runs a request until the rule's timeout. Returns the request, and the call that reports the timeout to the server.
fn timing_out(it: &mut Fixture, key: &str) -> (Running, StateCall) {
    let running = it.running(key);
    it.pass(u64::from(TIMEOUT_MS) * MS);
    (running, it.call())
}

fn timed_out(it: &mut Fixture, key: &str) -> Running {
    let (running, report) = timing_out(it, key);
    it.reply(&report, vec![reported()]);
    running
}

fn is_late_completion(call: &StateCall) -> bool {
    matches!(call.event(), FilterEvent::Complete { ticket, .. } if ticket.is_late)
}

#[test]
fn the_client_gets_the_usual_timeout_error_while_the_call_stays_open_for_a_late_response() {
    let mut it = listening(|_| {});
    let (running, report) = timing_out(&mut it, "k1");
    assert_eq!(running.call.timeout_ms, TIMEOUT_MS + LISTEN_MS);
    let listens = Timing::TimedOut { listens_us: u64::from(LISTEN_MS) * MS };
    assert_eq!((report.fail().kind, report.fail().timing), (FailKind::Ambiguous, listens));
    it.reply(&report, vec![reported()]);

    let mut deaf = listening(|config| config["rules"][0]["execute"]["listen_ms"] = json!(0));
    let other = deaf.running("k1");
    assert_eq!(other.call.timeout_ms, TIMEOUT_MS);
    let body = b"upstream request timeout".to_vec();
    deaf.upstream(other.execution, CallResult::Ended { status: Some(504), headers: vec![], body });
    let report = deaf.call();
    assert_eq!(report.fail().timing, Timing::HungUp);
    deaf.reply(&report, vec![reported()]);
    assert_eq!(it.response(running.stream), deaf.response(other.stream));
    deaf.assert_idle();
}

#[test]
fn a_success_after_the_timeout_is_stored_and_no_lease_is_renewed_meanwhile() {
    let mut it = listening(|_| {});
    let running = timed_out(&mut it, "k1");
    assert_eq!((it.engine.executions_in_flight(), it.engine.executions_listening()), (0, 1));
    assert!(!it.engine.is_idle(), "a replaced configuration goes on listening");
    it.pass(8_000 * MS);
    assert!(it.is_quiet());
    it.upstream(running.execution, answered(201, b"paid"));
    let completion = it.call();
    assert!(is_late_completion(&completion));
    assert_eq!(completion.outcome().status(), 201);
    it.reply(&completion, vec![reported()]);
    assert_eq!(it.response(running.stream).status, 504);
    assert_eq!((it.counted(Metric::Ambiguous), it.counted(Metric::LateAnswers)), (1, 1));
    assert_eq!((it.engine.long_calls(), it.engine.executions_listening()), (0, 0));
    it.assert_idle();
}

#[test]
fn a_late_upstream_response_is_reported_only_after_the_server_acknowledges_the_timeout() {
    let mut it = listening(|_| {});
    let (running, report) = timing_out(&mut it, "k1");
    let before = it.engine.usage().bytes;
    it.upstream(running.execution, answered(201, &[b'x'; 900]));
    assert!(it.is_quiet(), "one operation at a time");
    assert!(it.engine.usage().bytes >= before + 900);
    it.reply(&report, vec![reported()]);
    it.pass(50 * MS);
    let completion = it.call();
    assert!(is_late_completion(&completion));
    it.reply(&completion, vec![reported()]);
    it.assert_idle();
}

#[test]
fn failures_after_the_timeout_are_reported_but_the_late_answers_metric_omits_unknown_outcomes() {
    let broken = CallResult::Ended { status: None, headers: vec![], body: vec![] };
    for (answer, kind, counted) in [
        (answered(429, b""), FailKind::NotDone, 1),
        (answered(500, b""), FailKind::Ambiguous, 0),
        (broken, FailKind::Ambiguous, 0),
    ] {
        let mut it = listening(|_| {});
        let running = timed_out(&mut it, "k1");
        it.upstream(running.execution, answer);
        let report = it.call();
        assert_eq!((report.fail().kind, report.fail().timing), (kind, Timing::Late));
        it.reply(&report, vec![fenced(Verdict::RetryLater { after_us: 0 })]);
        assert_eq!((it.counted(Metric::LateAnswers), it.counted(Metric::Fenced)), (counted, 0));
        it.assert_idle();
    }
}

#[test]
fn an_execution_that_lost_its_claim_still_reports_a_late_response() {
    let mut it = listening(|_| {});
    let (running, report) = timing_out(&mut it, "k1");
    it.reply(&report, vec![fenced(Verdict::InProgress { age_us: 0, lease_left_us: 1 })]);
    it.upstream(running.execution, answered(201, b"paid"));
    assert!(is_late_completion(&it.call()));
}

#[test]
fn calls_that_wait_for_a_late_response_have_their_own_limit_and_block_no_new_request() {
    let mut it = listening(|config| {
        config["limits"] = json!({"executions_max": 1, "listening_max": 3});
    });
    it.engine.set_long_calls_elsewhere(1);
    let first = timed_out(&mut it, "k1");
    timed_out(&mut it, "k2");
    let (third, completion) = it.completing("k3");
    assert_eq!(third.call.timeout_ms, TIMEOUT_MS, "Envoy ends this call at the timeout");
    it.reply(&completion, vec![reported()]);
    it.upstream(first.execution, answered(201, b"paid"));
    let completion = it.call();
    it.reply(&completion, vec![reported()]);
    assert_eq!(it.running("k4").call.timeout_ms, TIMEOUT_MS + LISTEN_MS);
}
