//! Tests that an outage of the servers uses up no limit, and ends with the first reply.

use latchkey_core::operation::FilterEvent;

use crate::engine::tests::fixture::{
    Fixture, LEASE, MS, PATIENCE, StateCall, TIMEOUT, answered, event,
};
use crate::engine::tests::replies::*;
use crate::metric::Metric;

fn worker(on_state_failure: &str) -> Fixture {
    Fixture::greeted_with(|json| {
        json["limits"]["executions_max"] = 4.into();
        json["rules"][0]["on_state_failure"] = on_state_failure.into();
        json["rules"][0]["key"]["required"] = false.into();
    })
}

/// Each call times out. Returns the calls.
fn time_out_for(it: &mut Fixture, us: u64) -> Vec<StateCall> {
    let mut all = Vec::new();
    for _ in 0..us / TIMEOUT {
        let calls = it.calls();
        it.pass(TIMEOUT);
        calls.iter().for_each(|call| it.end(call, timed_out()));
        all.extend(calls);
    }
    all
}

fn claims_in(calls: &[StateCall]) -> usize {
    let operations = calls.iter().flat_map(|call| &call.operations);
    operations.filter(|operation| matches!(event(operation), FilterEvent::Claim(_))).count()
}

#[test]
fn in_a_long_outage_each_request_waits_as_long_as_the_first_and_sends_no_claim() {
    for on_state_failure in ["pass", "reject"] {
        let mut it = worker(on_state_failure);
        for round in 0..20 {
            let streams: Vec<_> = (0..10).map(|at| it.submit(&format!("k{round}-{at}"))).collect();
            let mut calls = time_out_for(&mut it, PATIENCE - TIMEOUT);
            assert_eq!(it.counted(Metric::StateFailures), 10 * round);
            calls.extend(time_out_for(&mut it, TIMEOUT));

            assert!(round == 0 || claims_in(&calls) == 0, "round {round}");
            for stream in streams {
                if on_state_failure == "pass" {
                    assert!(it.passes.contains(&stream));
                } else {
                    assert_eq!(it.response(stream).outcome, "state_unavailable");
                }
            }
        }
        assert_eq!(it.counted(Metric::Overloads), 0);
    }
}

#[test]
fn a_request_claims_as_soon_as_a_probe_succeeds_and_an_earlier_claim_is_withdrawn() {
    let mut it = worker("reject");
    it.submit("before");
    time_out_for(&mut it, 2 * PATIENCE);
    let mut open = it.calls();

    it.submit("during");
    it.end_outage();
    let claim = it.call();
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    it.sent();

    it.pass(1_000 * MS);
    open.extend(it.calls());
    assert_eq!(open[0].fail().fence, None);
}

#[test]
fn a_server_that_fails_every_other_call_is_no_outage() {
    let mut it = worker("pass");
    for number in 0..20 {
        it.submit(&format!("k{number}"));
        let first = it.call();
        assert_eq!(first.operations.len(), 1);
        it.end(&first, connection_refused());
        it.pass(200 * MS);
        let second = it.call();
        it.reply(&second, vec![retry_later()]);
    }
    assert!(it.passes.is_empty());
}

#[test]
fn operations_that_fail_within_replies_are_no_outage() {
    let mut it = worker("reject");
    it.submit("on-a-failed-shard");
    for _ in 0..10 {
        it.calls().iter().for_each(|call| it.reply(call, vec![failed()]));
        it.pass(TIMEOUT);
    }

    it.calls();
    it.submit("on-another-shard");
    assert_eq!(it.call().keys(), ["on-another-shard"]);
}

#[test]
fn a_request_that_overload_has_kept_waiting_until_an_outage_does_not_pass() {
    let mut it = worker("pass");
    let streams: Vec<_> = (0..6).map(|number| it.submit(&format!("k{number}"))).collect();
    let first = it.call();
    it.pass(100 * MS);
    it.reply(&first, vec![retry_later()]);

    time_out_for(&mut it, 2 * PATIENCE);
    assert_eq!(it.response(streams[5]).outcome, "gateway_overloaded");
}

#[test]
fn a_request_that_a_slow_service_has_kept_waiting_until_an_outage_does_not_pass() {
    let mut it = worker("pass");
    let running: Vec<_> = (0..4).map(|number| it.running(&format!("k{number}"))).collect();
    let before = it.submit("before");

    it.upstream(running[0].execution, answered(201, b"paid"));
    let during = it.submit("during");
    time_out_for(&mut it, 2 * PATIENCE);
    assert_eq!(it.response(before).outcome, "gateway_overloaded");
    assert_eq!(it.passes, [during]);
}
