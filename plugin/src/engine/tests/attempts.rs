//! What a later attempt takes over from its key's record, and what its client learns about earlier attempts.

use std::time::Duration;

use latchkey_core::operation::{Claimed, Reply, Verdict};
use latchkey_core::record::key_standing::{KeyStanding, Standing};
use latchkey_core::wire::{encode_reply, with_key_standing};
use serde_json::{Value, json};

use super::fixture::{Fixture, LEASE, answered};
use super::replies::{Running, grant, refused, reported};
use crate::engine::{CallResult, Input};

fn with_rule(field: &str, value: Value) -> Fixture {
    Fixture::greeted_with(|config| config["rules"][0][field] = value)
}

fn running_with(fixture: &mut Fixture, change: impl FnOnce(&mut Claimed)) -> Running {
    let stream = fixture.submit("k1");
    let claim = fixture.call();
    let mut granted = grant(&claim, 0, LEASE);
    change(&mut granted);
    fixture.reply(&claim, vec![encode_reply(Reply::Claimed(granted))]);
    let (execution, call) = fixture.sent();
    Running { stream, execution, call }
}

fn finish(fixture: &mut Fixture, running: &Running, answer: CallResult) {
    fixture.upstream(running.execution, answer);
    let report = fixture.call();
    fixture.reply(&report, vec![reported()]);
}

fn standing(fixture: &Fixture, stream: u32) -> Option<&str> {
    let mut headers = fixture.response(stream).headers.iter();
    headers
        .find(|(name, _)| name == "idempotency-key-standing")
        .map(|(_, value)| str::from_utf8(value).unwrap())
}

#[test]
fn the_record_decides_which_key_the_service_gets_whatever_the_rule_says_now() {
    for upstream in ["derived", "client"] {
        for derives_key in [true, false] {
            let mut fixture = with_rule("key", json!({ "upstream": upstream }));
            let running =
                running_with(&mut fixture, |granted| granted.terms.derives_key = Some(derives_key));
            let headers = &running.call.headers;
            let keys = headers.iter().filter(|(name, _)| name == "idempotency-key");
            let are_derived: Vec<bool> = keys.map(|(_, key)| key != "k1").collect();
            assert_eq!(are_derived, [derives_key], "{upstream}: {headers:?}");
            assert!(headers.iter().any(|(name, _)| name == "x-note"));
        }
    }
}

#[test]
fn a_refusal_is_no_decline_after_an_attempt_that_may_have_acted() {
    for (has_acted, expected) in [(false, None), (true, Some("unknown"))] {
        let mut fixture = Fixture::greeted();
        let running =
            running_with(&mut fixture, |granted| granted.earlier_may_have_acted = has_acted);
        finish(&mut fixture, &running, answered(422, b"expired"));
        assert_eq!(standing(&fixture, running.stream), expected);
    }
}

#[test]
fn only_a_success_reaches_its_client_before_it_is_stored() {
    for (status, waits) in [(201, false), (402, true), (429, true)] {
        let mut fixture = with_rule("store", json!({ "answer": "at_once" }));
        let running = fixture.running("k1");
        fixture.upstream(running.execution, answered(status, b""));
        assert_eq!(fixture.waits(running.stream), waits, "{status}");
    }
}

#[test]
fn a_refused_request_gets_the_standing_that_the_server_has_sent() {
    let mut fixture = Fixture::greeted();
    let stream = fixture.submit("k1");
    let claim = fixture.call();
    let key = KeyStanding { standing: Standing::Unknown, status: None };
    let in_progress =
        refused(Verdict::InProgress { age: Duration::ZERO, lease_left: Duration::from_micros(1) });
    fixture.reply(&claim, vec![with_key_standing(in_progress, Some(key))]);
    assert_eq!(standing(&fixture, stream), Some("unknown"));
}

#[test]
fn a_duplicate_whose_client_has_left_does_not_wait_to_take_over() {
    let mut fixture = with_rule("on_conflict", json!({ "wait": {} }));
    let stream = fixture.submit("k1");
    let claim = fixture.call();
    fixture.feed(Input::StreamGone { stream });
    fixture.reply(
        &claim,
        vec![refused(Verdict::InProgress {
            age: Duration::ZERO,
            lease_left: Duration::from_micros(1),
        })],
    );
    fixture.assert_idle();
}
