//! A lease is kept for as long as the execution is its key's owner.

use latchkey_core::operation::{FilterEvent, Verdict};
use latchkey_core::record::Fence;

use super::fixture::{Fixture, LEASE, MS, StateCall, TIMEOUT, answered};
use super::replies::*;

/// Advances the clock by `us`, and answers all renewals and heartbeats at once. Returns the times of the renewals.
fn renewals(it: &mut Fixture, us: u64) -> Vec<u64> {
    let until = it.now + us;
    let mut at = Vec::new();
    while it.now < until {
        it.pass((until - it.now).min(5 * MS));
        for call in it.calls() {
            if call.operations.is_empty() {
                it.reply(&call, vec![]);
            } else {
                assert!(call.is_renewal());
                at.push(it.now);
                it.reply(&call, vec![renewed()]);
            }
        }
    }
    at
}

/// Answers heartbeats until a call with operations is sent, and returns that call.
fn next_call(it: &mut Fixture, within_us: u64) -> StateCall {
    let until = it.now + within_us;
    loop {
        for call in it.calls() {
            if !call.operations.is_empty() {
                return call;
            }
            it.reply(&call, vec![]);
        }
        assert!(it.now < until, "the server was called in time");
        it.pass(5 * MS);
    }
}

#[test]
fn a_lease_is_renewed_after_each_third_of_its_duration_and_no_more_often() {
    let mut it = Fixture::greeted();
    let start = it.now;
    it.running("k1");
    let at = renewals(&mut it, 3 * LEASE);
    let expected: Vec<_> = (1..=9).map(|third| start + third * LEASE / 3).collect();
    assert_eq!(at, expected);
}

#[test]
fn a_lease_renewal_carries_the_key_and_fencing_token_of_its_claim() {
    let mut it = Fixture::greeted();
    it.running("k1");
    let call = next_call(&mut it, LEASE);
    let FilterEvent::Renew(ticket) = call.event() else { panic!("a renewal") };
    assert_eq!((ticket.fence, ticket.subject.key.as_str()), (Fence(FENCE), "k1"));
}

#[test]
fn a_lease_granted_with_little_time_left_is_renewed_no_later_than_its_expiry() {
    let mut it = Fixture::greeted();
    it.submit("k1");
    let claim = it.call();
    it.reply(&claim, vec![claimed(&claim, LEASE / 10)]);
    it.sent();
    it.pass(LEASE / 10 - MS);
    assert!(it.is_quiet());
    it.pass(MS);
    assert!(it.call().is_renewal());
}

#[test]
fn all_leases_that_are_due_are_renewed_in_one_call() {
    let mut it = Fixture::greeted();
    let inputs = vec![it.submission("k1", b""), it.submission("k2", b"")];
    it.feed_all(inputs);
    let claims = it.call();
    it.reply(&claims, vec![claimed_at(&claims, 0, LEASE), claimed_at(&claims, 1, LEASE)]);
    it.pass(LEASE / 3);
    assert_eq!(it.call().keys(), ["k1", "k2"]);
}

#[test]
fn a_lost_lease_renewal_is_retried_after_its_deadline() {
    let mut it = Fixture::greeted();
    it.running("k1");
    for call in [timed_out(), answered(200, b"\xff"), timed_out()] {
        let lost = next_call(&mut it, LEASE);
        assert!(lost.is_renewal());
        it.end(&lost, call);
        it.pass(TIMEOUT - MS);
        assert!(it.is_quiet());
    }
    let lost = next_call(&mut it, TIMEOUT);
    it.reply(&lost, vec![void()]);
    assert!(it.is_quiet(), "after a pause");
    let again = next_call(&mut it, TIMEOUT);
    it.reply(&again, vec![renewed()]);
    assert_eq!(renewals(&mut it, LEASE / 3 - MS).len(), 0);
    assert_eq!(renewals(&mut it, MS).len(), 1);
}

#[test]
fn a_lease_renewal_with_a_reply_of_the_wrong_kind_is_retried() {
    for answer in [reported(), gone(), failed(), undecodable()] {
        let mut it = Fixture::greeted();
        it.running("k1");
        let call = next_call(&mut it, LEASE);
        it.reply(&call, vec![answer]);
        assert!(next_call(&mut it, 2 * TIMEOUT).is_renewal());
    }
}

#[test]
fn a_request_that_lost_its_claim_stops_renewing_its_lease_but_still_reports_its_outcome() {
    for answer in
        [fenced(Verdict::Held { last_status: None }), refused(Verdict::Spent), unreadable()]
    {
        let mut it = Fixture::greeted();
        let running = it.running("k1");
        let call = next_call(&mut it, LEASE);
        it.reply(&call, vec![answer]);
        assert!(it.waits(running.stream), "its outcome is not known yet");
        assert_eq!(renewals(&mut it, 3 * LEASE).len(), 0);
        it.upstream(running.execution, answered(201, b"paid"));
        let completion = it.call();
        it.reply(&completion, vec![fenced(Verdict::Held { last_status: None })]);
        assert_eq!(it.response(running.stream).status, 409);
        it.assert_idle();
    }
}

#[test]
fn storing_an_outcome_waits_while_a_lease_renewal_is_in_flight() {
    let mut it = Fixture::greeted();
    let running = it.running("k1");
    let renewal = next_call(&mut it, LEASE);
    it.upstream(running.execution, answered(201, b"paid"));
    it.pass(100 * MS);
    assert!(it.is_quiet(), "one operation at a time");
    it.reply(&renewal, vec![renewed()]);
    let completion = it.call();
    it.reply(&completion, vec![reported()]);
    assert_eq!(it.response(running.stream).status, 201);
    it.assert_idle();
}

#[test]
fn storing_an_outcome_waits_until_a_lost_lease_renewal_can_no_longer_take_effect() {
    let mut it = Fixture::greeted();
    let running = it.running("k1");
    for _ in 0..3 {
        let renewal = next_call(&mut it, LEASE);
        assert!(renewal.is_renewal());
        it.end(&renewal, timed_out());
    }
    it.upstream(running.execution, answered(201, b"paid"));
    it.pass(TIMEOUT - MS);
    assert!(it.is_quiet());
    it.pass(MS);
    assert!(it.call().is_completion());
}

#[test]
fn the_lease_is_renewed_while_the_server_fails_to_store_the_outcome() {
    let mut it = Fixture::greeted();
    let running = it.running("k1");
    it.upstream(running.execution, answered(201, b"paid"));
    let (mut completions, mut renewals, start) = (0, 0, it.now);
    while it.now < start + 3 * LEASE + LEASE / 6 {
        for call in it.calls() {
            if call.is_renewal() {
                renewals += 1;
                it.reply(&call, vec![renewed()]);
            } else {
                assert!(call.is_completion());
                completions += 1;
                it.reply(&call, vec![failed()]);
            }
        }
        it.pass(5 * MS);
    }
    assert!((8..=9).contains(&renewals), "one each third of a lease: {renewals}");
    assert!((15..=25).contains(&completions), "with a second between them: {completions}");
    let last = next_call(&mut it, 3 * TIMEOUT);
    assert!(last.is_completion());
    it.reply(&last, vec![reported()]);
    it.assert_idle();
}

#[test]
fn a_request_that_lost_its_claim_retries_storing_its_outcome_without_renewing_its_lease() {
    let mut it = Fixture::greeted();
    let running = it.running("k1");
    it.upstream(running.execution, answered(201, b"paid"));
    let mut fenced_at = None;
    let start = it.now;
    while it.now < start + 3 * LEASE {
        for call in it.calls() {
            if call.is_renewal() {
                assert_eq!(fenced_at, None, "there is nothing more to renew");
                fenced_at = Some(it.now);
                it.reply(&call, vec![fenced(Verdict::Held { last_status: None })]);
            } else {
                it.reply(&call, vec![failed()]);
            }
        }
        it.pass(5 * MS);
    }
    assert!(fenced_at.is_some());
    assert!(next_call(&mut it, 3 * TIMEOUT).is_completion());
}
