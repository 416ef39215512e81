//! Nothing is sent before its claim is granted, and no claim is left behind.

use latchkey_core::http::retry_after::RetryAfter;
use latchkey_core::operation::{Event, FailKind};
use latchkey_core::time::StoreTime;

use super::fixture::{AHEAD, Fixture, LEASE, MS, PATIENCE, TIMEOUT, answered};
use super::replies::*;
use crate::engine::CallResult;
use crate::metric::Metric;

const STATE_UNAVAILABLE: &str = "state_unavailable";

#[test]
fn a_claim_is_not_sent_before_the_stores_clock_is_known() {
    let mut it = Fixture::new(|_| {});
    let stream = it.submit("k1");
    let greeting = it.call();
    assert!(greeting.operations.is_empty(), "a greeting asks for nothing");
    assert_eq!(
        (greeting.gateway.node.as_str(), greeting.gateway.executions_in_flight),
        ("gateway-1", 1)
    );
    it.pass(100 * MS);
    assert!(it.is_quiet());
    it.reply(&greeting, vec![]);
    let claim = it.call();
    assert_eq!(claim.claim().subject.key, "k1");
    let Event::Filter { void_after, .. } = claim.operations[0].event else { panic!("a filter's") };
    assert_eq!(void_after, StoreTime(AHEAD + it.now + TIMEOUT), "void when the call times out");
    assert!(it.waits(stream) && it.is_quiet());
}

#[test]
fn fetching_the_stores_time_is_retried_and_the_client_gets_an_error_at_its_deadline() {
    let mut it = Fixture::new(|_| {});
    let stream = it.submit("k1");
    let mut greetings = 0;
    while it.waits(stream) {
        for call in it.calls() {
            assert!(call.operations.is_empty());
            greetings += 1;
            it.end(&call, connection_refused());
        }
        it.pass(5 * MS);
    }
    assert!((5..=7).contains(&greetings), "one each quarter of a second: {greetings}");
    assert_eq!(it.now, 1_000 + PATIENCE);
    assert_eq!(it.response(stream).outcome, STATE_UNAVAILABLE);
    assert_eq!(it.engine.executions_in_flight(), 0, "nothing was claimed, nothing is to be said");
    assert_eq!(it.engine.usage().bytes, 0);
}

#[test]
fn nothing_is_sent_before_its_claim_is_granted() {
    let mut it = Fixture::greeted();
    it.submit("k1");
    let claim = it.call();
    it.pass(TIMEOUT - MS);
    assert!(it.is_quiet(), "neither the upstream nor the server again");
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    it.sent();
    assert!(it.is_quiet());
}

#[test]
fn a_claim_granted_after_its_lease_expired_is_repeated_before_the_request_is_sent() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k1");
    let first = it.call();
    it.pass(200 * MS);
    it.reply(&first, vec![claimed(&first, 200 * MS)]);
    assert!(it.nothing_sent(), "the lease is over at this very moment");
    let second = it.call();
    assert_eq!(second.claim(), first.claim(), "the same execution asks again");
    it.pass(200 * MS);
    it.reply(&second, vec![claimed(&second, 200 * MS + 1)]);
    it.sent();
    assert!(it.is_quiet() && it.waits(stream));
    assert_eq!(it.counted(Metric::FirstExecutions), 1, "counted when it was started");
}

#[test]
fn a_request_whose_leases_all_arrive_expired_gives_up_and_withdraws_its_claim() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k1");
    let id = loop {
        let claim = it.call();
        it.pass(100 * MS);
        if !it.waits(stream) {
            break claim;
        }
        it.reply(&claim, vec![claimed(&claim, MS)]);
    };
    assert_eq!(it.response(stream).outcome, STATE_UNAVAILABLE);
    it.reply(&id, vec![claimed(&id, LEASE)]);
    assert!(it.nothing_sent(), "even with a claim: the client got an error");
    let fail = it.call();
    assert_eq!(fail.fail().kind, FailKind::NeverSent);
    it.reply(&fail, vec![reported()]);
    it.assert_idle();
}

#[test]
fn a_claim_granted_after_its_lease_expired_is_withdrawn_without_its_fencing_token() {
    let mut it = Fixture::greeted();
    it.submit("k1");
    let late = it.call();
    it.pass(MS);
    it.reply(&late, vec![claimed(&late, MS)]);
    let again = it.call();
    it.end(&again, timed_out());
    it.pass(PATIENCE);
    let claim = it.call();
    claim.claim();
    it.end(&claim, timed_out());
    it.pass(TIMEOUT);
    assert_eq!(it.call().fail().fence, None, "its fence may not be the highest any more");
}

#[test]
fn a_claim_that_arrived_after_its_deadline_is_retried_with_backoff() {
    let mut it = Fixture::greeted();
    it.submit("k1");
    let claim = it.call();
    it.reply(&claim, vec![void()]);
    assert!(it.is_quiet(), "a store whose clock never agrees is not asked forever");
    it.pass(100 * MS);
    assert_eq!(it.call().claim(), claim.claim());
}

#[test]
fn a_claim_without_a_usable_reply_is_retried_only_after_its_deadline() {
    let results = [
        vec![failed()],
        vec![],
        vec![undecodable()],
        vec![reported()],
        vec![renewed()],
        vec![gone()],
    ];
    for results in results {
        let case = format!("{results:?}");
        let mut it = Fixture::greeted();
        it.submit("k1");
        let claim = it.call();
        it.pass(10 * MS);
        it.reply(&claim, results);
        it.pass(TIMEOUT - 11 * MS);
        assert!(it.is_quiet(), "a copy could still act: {case}");
        it.pass(MS);
        let again = it.call();
        assert_eq!(again.claim(), claim.claim(), "{case}");
        it.reply(&again, vec![claimed(&again, LEASE)]);
        it.sent();
    }
}

#[test]
fn a_claim_that_may_have_arrived_is_withdrawn_until_acknowledged() {
    let garbage = answered(200, b"\xff\xff\xff");
    let nothing = CallResult::Ended { status: None, headers: vec![], body: vec![] };
    let ambiguous = [timed_out(), garbage, nothing, answered(500, b""), answered(401, b"")];
    for first in ambiguous {
        let mut it = Fixture::greeted();
        let stream = it.submit("k1");
        let claim = it.call();
        let execution = claim.claim().execution;
        it.end(&claim, first);
        it.pass(PATIENCE);
        assert_eq!(it.response(stream).outcome, STATE_UNAVAILABLE);
        let second = it.call();
        it.end(&second, timed_out());
        for _ in 0..5 {
            it.pass(2 * TIMEOUT);
            let call = it.call();
            let fail = call.fail();
            assert_eq!((fail.execution, fail.kind), (execution, FailKind::NeverSent));
            assert_eq!((fail.fence, fail.status), (None, None));
            it.end(&call, timed_out());
        }
        it.pass(2 * TIMEOUT);
        let heard = it.call();
        it.reply(&heard, vec![gone()]);
        assert_eq!(it.counted(Metric::StateFailures), 1);
        it.assert_idle();
    }
}

#[test]
fn a_claim_that_cannot_reach_the_server_is_retried_until_the_clients_deadline() {
    for refused in
        [connection_refused, || local(503, "no healthy upstream"), || CallResult::NotDispatched]
    {
        let mut it = Fixture::greeted();
        let stream = it.submit("k1");
        let (mut tries, start) = (0, it.now);
        while it.waits(stream) {
            for call in it.calls() {
                call.claim();
                tries += 1;
                it.end(&call, refused());
            }
            it.pass(5 * MS);
        }
        assert_eq!(it.now - start, PATIENCE);
        assert!((5..=8).contains(&tries), "soon, with pauses that double: {tries}");
        let answer = it.response(stream);
        assert_eq!((answer.status, answer.outcome), (503, STATE_UNAVAILABLE));
        assert_eq!(answer.retry_after, Some(RetryAfter { least_s: 1, most_s: 8 }));
        assert_eq!(it.counted(Metric::StateCallsFailed), tries);
        it.pass(5 * TIMEOUT);
        it.assert_idle();
    }
}

#[test]
fn after_the_clients_timeout_a_claim_is_withdrawn_only_if_it_may_have_arrived() {
    let mut it = Fixture::greeted();
    it.submit("k1");
    let claim = it.call();
    it.pass(PATIENCE);
    it.end(&claim, connection_refused());
    it.pass(5 * TIMEOUT);
    it.assert_idle();

    it.submit("k2");
    let claim = it.call();
    it.pass(PATIENCE);
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    let call = it.call();
    assert_eq!(call.fail().fence.map(|fence| fence.0), Some(FENCE), "granted after all");
    assert!(call.fail().fingerprint.is_some());
    it.reply(&call, vec![reported()]);
    assert!(it.nothing_sent());
    it.assert_idle();
}

#[test]
fn a_claim_with_a_reply_of_the_wrong_kind_is_withdrawn_in_case_it_was_applied() {
    let mut it = Fixture::greeted();
    it.submit("k1");
    it.pass(PATIENCE - 10 * MS);
    let claim = it.call();
    it.reply(&claim, vec![renewed()]);
    it.pass(2 * TIMEOUT);
    let call = it.call();
    assert_eq!((call.fail().kind, call.fail().fence), (FailKind::NeverSent, None));
    it.reply(&call, vec![gone()]);
    it.assert_idle();
}
