//! Clients that hang up, idle gateways, and draining gateways.

use super::fixture::{Fixture, LEASE, MS, PATIENCE, TIMEOUT, answered};
use super::replies::*;
use crate::engine::Input;

const HEARTBEAT: u64 = 10_000 * MS;

#[test]
fn an_execution_renews_its_lease_and_stores_its_outcome_after_the_client_hangs_up() {
    let mut it = Fixture::greeted();
    let running = it.running("k1");
    it.feed(Input::StreamGone { stream: running.stream });
    it.pass(LEASE / 3);
    let renewal = it.call();
    assert!(renewal.is_renewal(), "its lease is kept");
    it.reply(&renewal, vec![renewed()]);
    it.upstream(running.execution, answered(201, b"paid"));
    let completion = it.call();
    assert!(completion.is_completion(), "its outcome is stored");
    it.reply(&completion, vec![reported()]);
    assert!(it.waits(running.stream));
    it.assert_idle();
}

#[test]
fn a_request_still_runs_if_its_client_hangs_up_during_the_claim() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k1");
    let claim = it.call();
    it.feed(Input::StreamGone { stream });
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    let (execution, _) = it.sent();
    it.upstream(execution, answered(201, b"paid"));
    let completion = it.call();
    it.feed(Input::StreamGone { stream });
    it.pass(PATIENCE);
    it.reply(&completion, vec![reported()]);
    assert!(it.answers.is_empty());
    it.assert_idle();
}

#[test]
fn an_idle_gateway_sends_a_heartbeat_every_ten_seconds() {
    let mut it = Fixture::greeted();
    let mut greetings = Vec::new();
    let start = it.now;
    for _ in 0..4 {
        it.pass(HEARTBEAT - MS);
        assert!(it.is_quiet());
        it.pass(MS);
        let greeting = it.call();
        assert!(greeting.operations.is_empty());
        greetings.push(it.now - start);
        it.reply(&greeting, vec![]);
    }
    assert_eq!(greetings, [1, 2, 3, 4].map(|at| at * HEARTBEAT));
}

#[test]
fn any_call_to_the_server_postpones_the_gateways_next_heartbeat() {
    let mut it = Fixture::greeted();
    it.pass(HEARTBEAT / 2);
    let (_, completion) = it.completing("k1");
    it.reply(&completion, vec![reported()]);
    it.pass(HEARTBEAT - MS);
    it.assert_idle();
}

#[test]
fn a_failed_heartbeat_keeps_the_estimate_of_the_stores_clock() {
    let mut it = Fixture::greeted();
    it.pass(HEARTBEAT);
    let greeting = it.call();
    it.end(&greeting, timed_out());
    it.running("k1");
}

#[test]
fn a_200_without_a_valid_latchkey_reply_does_not_count_as_reaching_the_server() {
    for body in ["", "OK", "{}"] {
        let mut it = Fixture::greeted();
        assert_eq!(it.engine.take_server_reached(), Some(true));
        it.pass(HEARTBEAT);
        let heartbeat = it.call();
        it.end(&heartbeat, answered(200, body.as_bytes()));
        assert_eq!(it.engine.take_server_reached(), Some(false), "{body}");
    }
}

#[test]
fn a_draining_gateway_sends_no_heartbeats() {
    let mut it = Fixture::greeted();
    it.engine.drain();
    it.pass(3 * HEARTBEAT);
    it.assert_idle();
}

#[test]
fn a_draining_gateway_is_idle_once_the_server_has_acknowledged_all_outcomes() {
    let mut it = Fixture::greeted();
    let running = it.running("k1");
    it.engine.drain();
    assert!(!it.engine.is_idle());
    it.pass(LEASE / 3);
    let renewal = it.call();
    it.reply(&renewal, vec![renewed()]);
    it.upstream(running.execution, answered(201, b"paid"));
    let completion = it.call();
    it.end(&completion, timed_out());
    it.pass(TIMEOUT);
    assert!(!it.engine.is_idle(), "an outcome that is not heard is something under way");
    let again = it.call();
    assert!(!it.engine.is_idle());
    it.reply(&again, vec![reported()]);
    it.response(running.stream);
    it.assert_idle();
}

#[test]
fn draining_does_not_wait_for_the_servers_first_reply() {
    let mut it = Fixture::new(|_| {});
    it.feed(Input::Tick);
    let greeting = it.call();
    it.engine.drain();
    assert!(!it.engine.is_idle(), "its greeting is under way");
    it.pass(TIMEOUT);
    it.end(&greeting, timed_out());
    it.assert_idle();
    it.pass(HEARTBEAT);
    it.assert_idle();
}

#[test]
fn draining_before_the_servers_first_reply_still_executes_waiting_requests() {
    let mut it = Fixture::new(|_| {});
    let stream = it.submit("k1");
    it.engine.drain();
    let greeting = it.call();
    it.end(&greeting, connection_refused());
    it.pass(TIMEOUT);
    let greeting = it.call();
    it.reply(&greeting, vec![]);
    let claim = it.call();
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    let (execution, _) = it.sent();
    it.upstream(execution, answered(201, b"paid"));
    let completion = it.call();
    it.reply(&completion, vec![reported()]);
    assert_eq!(it.response(stream).status, 201);
    it.assert_idle();
}

#[test]
fn draining_before_the_servers_first_reply_still_answers_waiting_clients() {
    let mut it = Fixture::new(|_| {});
    let stream = it.submit("k1");
    it.engine.drain();
    while it.waits(stream) {
        for greeting in it.calls() {
            it.end(&greeting, timed_out());
        }
        it.pass(5 * MS);
    }
    assert_eq!(it.response(stream).outcome, "state_unavailable");
    for greeting in it.calls() {
        it.end(&greeting, timed_out());
    }
    it.assert_idle();
}
