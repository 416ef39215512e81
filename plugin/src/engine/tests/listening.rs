//! After the rule's timeout, the engine keeps waiting for the upstream's response.

use std::time::Duration;

use latchkey_core::operation::{Claimed, FailKind, FilterEvent, Reply, Timing, Verdict};
use latchkey_core::record::key_standing::{KeyStanding, Standing};
use latchkey_core::wire::{encode_reply, state_v1 as wire, with_key_standing};
use serde_json::{Value, json};

use super::fixture::{Fixture, LEASE, MS, PATIENCE, StateCall, answered};
use super::replies::{Running, fenced, gone, grant, refused, reported};
use crate::engine::{CallResult, Input};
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

fn is_completion(call: &StateCall) -> bool {
    matches!(call.event(), FilterEvent::Complete { .. })
}

#[test]
fn the_client_gets_the_usual_timeout_error_unless_the_server_says_that_retries_wait() {
    let mut it = listening(|_| {});
    let (running, report) = timing_out(&mut it, "k1");
    assert_eq!(running.call.timeout_ms, TIMEOUT_MS + LISTEN_MS);
    let listens = Timing::TimedOut { listens: Duration::from_micros(u64::from(LISTEN_MS) * MS) };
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
    assert_eq!(it.engine.long_calls(), 1);
    assert!(!it.engine.is_idle(), "a replaced configuration goes on listening");
    it.pass(8_000 * MS);
    assert!(it.is_quiet());
    it.upstream(running.execution, answered(201, b"paid"));
    let completion = it.call();
    assert!(is_completion(&completion));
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
    assert!(is_completion(&completion));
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
        it.reply(&report, vec![fenced(Verdict::RetryLater { after: Duration::ZERO })]);
        assert_eq!((it.counted(Metric::LateAnswers), it.counted(Metric::Fenced)), (counted, 0));
        it.assert_idle();
    }
}

#[test]
fn an_execution_that_lost_its_claim_still_reports_a_late_response() {
    let mut it = listening(|_| {});
    let (running, report) = timing_out(&mut it, "k1");
    it.reply(
        &report,
        vec![fenced(Verdict::InProgress {
            age: Duration::ZERO,
            lease_left: Duration::from_micros(1),
        })],
    );
    it.upstream(running.execution, answered(201, b"paid"));
    assert!(is_completion(&it.call()));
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

fn retries_wait(reply: wire::Result) -> wire::Result {
    with_key_standing(reply, Some(KeyStanding { standing: Standing::Running, status: None }))
}

fn invites_retry(fixture: &Fixture, stream: u32) -> bool {
    let response = fixture.response(stream);
    let has = |name: &str, value: &str| response.headers.contains(&(name.to_owned(), value.into()));
    assert!(response.status == 504 && has("idempotency-key-standing", "unknown"), "{response:?}");
    assert_eq!(has("x-should-retry", "true"), response.retry_after.is_some());
    has("x-should-retry", "true")
}

#[test]
fn a_timeout_invites_a_retry_only_if_the_server_has_the_open_call_and_no_retry_can_pass_unguarded()
{
    for (on_state_failure, reply, invites) in [
        ("reject", Some(retries_wait(reported())), true),
        ("reject", Some(retries_wait(gone())), false),
        ("reject", None, false),
        ("pass", Some(retries_wait(reported())), false),
    ] {
        let mut fixture = listening(|config| {
            config["rules"][0]["key"] = json!({"required": false});
            config["rules"][0]["on_state_failure"] = json!(on_state_failure);
        });
        let (running, report) = timing_out(&mut fixture, "k1");
        match reply {
            Some(reply) => fixture.reply(&report, vec![reply]),
            None => fixture.pass(PATIENCE),
        }
        assert_eq!(invites_retry(&fixture, running.stream), invites, "{on_state_failure}");
    }
}

#[test]
fn no_policy_for_unknown_outcomes_invites_a_retry_that_could_pass_unguarded() {
    for policy in ["ask", "reexecute"] {
        for (on_state_failure, invites) in [("reject", true), ("pass", false)] {
            let mut fixture = listening(|config| {
                let rule = &mut config["rules"][0];
                rule["key"] = json!({ "required": false });
                rule["on_ambiguous"] = json!(policy);
                rule["on_state_failure"] = json!(on_state_failure);
            });
            let (running, report) = timing_out(&mut fixture, "k1");
            fixture.reply(&report, vec![reported()]);
            assert_eq!(invites_retry(&fixture, running.stream), invites, "{policy}");
        }
    }
}

#[test]
fn a_timeout_is_reported_as_an_open_call_also_if_the_late_answer_overtakes_that_report() {
    let mut fixture = listening(|_| {});
    let (running, lost) = timing_out(&mut fixture, "k1");
    fixture.upstream(running.execution, answered(201, b"paid"));
    fixture.reply(&lost, vec![encode_reply(Reply::Void)]);
    fixture.pass(200 * MS);
    assert!(matches!(fixture.call().fail().timing, Timing::TimedOut { .. }));
}

#[test]
fn a_duplicate_waits_through_the_timeout_and_asks_the_server_as_soon_as_the_late_answer_is_stored()
{
    let in_progress = || {
        vec![refused(Verdict::InProgress {
            age: Duration::ZERO,
            lease_left: Duration::from_micros(1),
        })]
    };
    let mut fixture = listening(|config| config["rules"][0]["on_conflict"] = json!({"wait": {}}));
    let running = fixture.running("k1");
    fixture.pass(u64::from(TIMEOUT_MS - 10) * MS);
    let duplicate = fixture.submit("k1");
    let claim = fixture.call();
    fixture.reply(&claim, in_progress());
    fixture.pass(10 * MS);
    let report = fixture.call();
    fixture.reply(&report, vec![retries_wait(reported())]);
    let poll = fixture.call();
    fixture.reply(&poll, in_progress());
    assert!(invites_retry(&fixture, running.stream) && fixture.waits(duplicate));

    fixture.upstream(running.execution, answered(201, b"paid"));
    let completion = fixture.call();
    fixture.reply(&completion, vec![reported()]);
    assert!(fixture.call().claim().waited && fixture.waits(duplicate));
}

#[test]
fn a_granted_retry_is_sent_next_to_an_execution_whose_call_has_ended() {
    let mut fixture = listening(|_| {});
    let first = fixture.running("k1");
    fixture.submit("k1");
    let claim = fixture.call();
    fixture.upstream(first.execution, answered(429, b""));
    let granted = Claimed { attempt: 2, sent: 2, ..grant(&claim, 0, LEASE) };
    fixture.reply(&claim, vec![encode_reply(Reply::Claimed(granted))]);
    assert_ne!(fixture.sent().0, first.execution);
}

/// A server's `may_meet_open_call` can be wrong about a gateway that it has lost.
#[test]
fn a_granted_retry_is_not_sent_while_this_worker_has_an_open_call_for_its_key() {
    for (key, sent, may_meet_open_call, is_sent) in [
        ("k1", 2, false, false),
        ("k1", 1, true, false),
        // An operator has released the key in spite of the open call.
        ("k1", 1, false, true),
        ("k2", 2, true, true),
    ] {
        for start in [timed_out, Fixture::running] {
            let mut fixture = listening(|_| {});
            start(&mut fixture, "k1");
            let retry = fixture.submit(key);
            let claim = fixture.call();
            let granted =
                Claimed { attempt: 2, sent, may_meet_open_call, ..grant(&claim, 0, LEASE) };
            fixture.reply(&claim, vec![encode_reply(Reply::Claimed(granted))]);
            assert_eq!(fixture.nothing_sent(), !is_sent, "{key}, {sent}, {may_meet_open_call}");
            if !is_sent {
                assert_eq!(fixture.response(retry).status, 409);
                assert_eq!(fixture.call().fail().kind, FailKind::NeverSent);
            }
        }
    }
}

#[test]
fn a_worker_that_wakes_when_listening_has_ended_reports_no_open_call() {
    let mut fixture = listening(|config| config["rules"][0]["execute"]["listen_ms"] = json!(100));
    fixture.running("k1");
    fixture.now += u64::from(TIMEOUT_MS + 100) * MS;
    fixture.feed(Input::Tick);
    assert_eq!(fixture.call().fail().timing, Timing::HungUp);
}
