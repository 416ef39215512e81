//! Slow operations do not block others, and calls are pipelined when latency is high.

use latchkey_core::operation::{FilterEvent, Reply};
use latchkey_core::record::Outcome;
use latchkey_core::wire::encode_reply;

use super::fixture::{Fixture, MS, StateCall, answered};
use super::replies::*;
use crate::engine::Input;

fn with_a_large_outcome() -> Fixture {
    let mut it = Fixture::greeted_with(|json| {
        json["rules"][0]["store"]["response_body_max_bytes"] = 100_000.into()
    });
    let execution = it.running("k1").execution;
    it.upstream(execution, answered(201, &vec![b'a'; 100_000]));
    it
}

/// Acts as the server for 30 s. Calls that `passes` rejects time out. Returns all calls except heartbeats.
fn serve(it: &mut Fixture, passes: impl Fn(&StateCall) -> bool) -> Vec<StateCall> {
    let mut all = Vec::new();
    for _ in 0..300 {
        for call in it.calls() {
            match call.operations.len() {
                1.. if !passes(&call) => it.end(&call, timed_out()),
                1 if call.is_renewal() => it.reply(&call, vec![renewed()]),
                count => it.reply(&call, vec![reported(); count]),
            }
            all.push(call);
        }
        it.pass(100 * MS);
    }
    all.retain(|call| !call.operations.is_empty());
    all
}

fn has_body(call: &StateCall) -> bool {
    call.is_completion() && matches!(call.outcome(), Outcome::Response(_))
}

#[test]
fn a_large_response_that_never_reaches_the_server_is_resent_with_no_body_and_a_new_salt() {
    let mut it = with_a_large_outcome();
    let calls = serve(&mut it, |call| !has_body(call));
    assert_eq!(calls.iter().filter(|call| has_body(call)).count(), 4);
    assert_eq!(calls.last().unwrap().outcome(), Outcome::Tombstone { status: 201, location: None });
    let salt = |call: &StateCall| {
        let FilterEvent::Complete { outcome, .. } = call.event() else { panic!("no outcome") };
        outcome.salt
    };
    assert_ne!(calls.first().map(salt), calls.last().map(salt));
    assert_eq!((it.response(1).body.len(), it.engine.executions_in_flight()), (100_000, 0));
}

#[test]
fn a_large_response_is_still_stored_with_its_body_after_a_server_outage() {
    let mut it = with_a_large_outcome();
    serve(&mut it, |_| false);
    assert!(has_body(serve(&mut it, |_| true).last().unwrap()));
}

#[test]
fn the_backlog_of_an_outage_does_not_block_new_claims_and_needs_few_calls() {
    let mut it = Fixture::greeted();
    let inputs = (0..200).map(|at| it.submission(&format!("k{at}"), b"")).collect();
    it.feed_all(inputs);
    serve(&mut it, |_| false);
    it.pass(3_000 * MS);
    let leftover = &it.call();
    it.submit("new");
    it.end_outage();
    let [new] = &it.calls()[..] else { panic!("not one call") };
    assert_eq!(new.keys(), ["new"]);
    it.reply(new, vec![unreadable()]);
    it.reply(leftover, vec![reported(); leftover.operations.len()]);
    assert_eq!((serve(&mut it, |_| true).len(), it.engine.executions_in_flight()), (1, 0));
}

#[test]
fn claims_that_must_be_charged_to_a_retry_budget_are_batched_in_their_own_call() {
    let mut it = Fixture::greeted();
    let inputs = ["k1", "k2"].map(|key| it.submission(key, b""));
    it.feed_all(inputs.into());
    let call = it.call();
    it.submit("other");
    it.reply(
        &call,
        vec![encode_reply(Reply::NeedsRetryToken(latchkey_core::budget::Budget::default())); 2],
    );
    assert_eq!(it.call().keys(), ["other"]);
    assert_eq!(it.call().keys(), ["k1", "k2"]);
}

#[test]
fn claims_are_pipelined_when_latency_is_high() {
    let mut it = Fixture::new(|_| {});
    it.feed(Input::Tick);
    let greeting = it.call();
    it.pass(200 * MS);
    it.reply(&greeting, vec![]);
    for at in 0..8 {
        it.submit(&format!("k{at}"));
        it.pass(25 * MS);
    }
    assert_eq!(it.calls().len(), 8);
}
