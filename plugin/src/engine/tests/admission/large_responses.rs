//! A request reserves memory for its response, and waits before its claim if that does not fit.

use latchkey_core::operation::{FilterEvent, Operation};
use latchkey_core::record::ExecutionId;
use latchkey_core::time::micros;

use crate::engine::Input;
use crate::engine::admission::delay::OVERLOAD_WAIT_MAX;
use crate::engine::tests::fixture::{Fixture, LEASE, MS, PATIENCE, answered, event, secrets};
use crate::engine::tests::replies::*;
use crate::request::{Decision, Headers, admit};

const EXPORT: usize = 300_000;

/// Three exports fit.
fn worker() -> Fixture {
    Fixture::greeted_with(|json| {
        json["limits"]["bytes_max"] = 1_000_000.into();
        json["limits"]["executions_max"] = 100.into();
        json["rules"][0]["lease_ms"] = 60_000.into();
        json["rules"][0]["store"]["response_body_max_bytes"] = EXPORT.into();
    })
}

impl Fixture {
    /// Submits `count` requests, whose streams have the numbers from `first` on.
    fn post(&mut self, path: &str, first: u32, count: u32) {
        let submit = |stream: u32| {
            let key = format!("key-{stream}");
            let lines = [(":method", "POST"), (":path", path), ("idempotency-key", &key)];
            let headers = Headers(lines.map(|(name, value)| (name.into(), value.into())).into());
            let config = self.engine.config();
            let Decision::Guard(plan) = admit(config, headers, &()).decision else { panic!() };
            let id = ExecutionId(u128::from(stream).to_be_bytes());
            let request = plan.complete(config, &secrets(), id, "", Vec::new()).unwrap().unwrap();
            Input::Submit { stream, request: Box::new(request), cluster: Some("api".to_owned()) }
        };
        self.feed_all((first..first + count).map(submit).collect());
    }

    /// Grants all claims that have been made, and returns their executions.
    fn grant_all(&mut self) -> Vec<u64> {
        for call in self.calls() {
            let grants = (0..call.operations.len()).map(|at| claimed_at(&call, at, 10 * LEASE));
            self.reply(&call, grants.collect());
        }
        std::iter::from_fn(|| (!self.nothing_sent()).then(|| self.sent().0)).collect()
    }

    fn finish(&mut self, execution: u64, status: u16, bytes: usize) {
        self.upstream(execution, answered(status, &vec![0; bytes]));
        let report = self.call();
        self.reply(&report, vec![reported()]);
    }

    fn see(&mut self, path: &str, status: u16, bytes: usize) {
        self.post(path, 1_000 + self.answers.len() as u32, 1);
        let execution = self.grant_all()[0];
        self.finish(execution, status, bytes);
    }
}

#[test]
fn a_request_waits_before_its_claim_until_its_response_fits() {
    let mut it = worker();
    it.see("/payments/1/export", 200, EXPORT);
    it.post("/payments/2/export", 1, 5);
    let running = it.grant_all();
    assert_eq!(running.len(), 3);

    // A slow service is no stall.
    it.pass(2 * PATIENCE);
    assert!(it.grant_all().is_empty() && (1..=5).all(|stream| it.waits(stream)));

    it.finish(running[0], 200, EXPORT);
    it.pass(5 * MS);
    assert_eq!(it.grant_all().len(), 1);

    for _ in 0..micros(OVERLOAD_WAIT_MAX) / (100 * MS) {
        it.pass(100 * MS);
        assert!(it.grant_all().is_empty());
    }
    assert_eq!(it.response(5).outcome, "gateway_overloaded");
}

#[test]
fn small_payments_of_the_same_rule_and_client_pass_the_waiting_exports() {
    let mut it = worker();
    it.see("/payments", 201, 100);
    it.see("/payments/export", 200, EXPORT);
    it.post("/payments/export", 1, 50);
    assert_eq!(it.grant_all().len(), 3);

    it.post("/payments", 100, 90);
    assert_eq!(it.grant_all().len(), 90);
}

#[test]
fn an_export_gets_its_turn_among_payments_that_fill_all_places() {
    let mut it = worker();
    it.see("/payments", 201, 100);
    it.see("/payments/export", 200, EXPORT);
    it.post("/payments/export", 1, 4);
    let exports = it.grant_all();
    it.pass(MS);
    it.post("/payments", 100, 200);
    let payments = it.grant_all();
    assert_eq!((exports.len(), payments.len()), (3, 97));

    // A payment takes the place at once, before a tick has seen the free memory.
    it.finish(exports[0], 200, EXPORT);
    assert_eq!(it.grant_all().len(), 1);
    it.pass(50 * MS);
    it.finish(payments[0], 201, 100);
    it.pass(5 * MS);
    assert_eq!(it.call().keys(), ["key-4"]);
}

#[test]
fn all_responses_that_had_a_reservation_are_stored_whole_if_they_come_at_once() {
    let mut it = worker();
    it.see("/payments/export", 200, EXPORT);
    it.post("/payments/export", 1, 3);
    for execution in it.grant_all() {
        it.upstream(execution, answered(200, &vec![0; EXPORT]));
    }

    let mut stored_whole = 0;
    for _ in 0..3 {
        for call in it.calls() {
            let is_whole = |operation: &&Operation| matches!(event(operation), FilterEvent::Complete { outcome, .. } if outcome.text.len() > EXPORT);
            stored_whole += call.operations.iter().filter(is_whole).count();
            it.reply(&call, vec![reported(); call.operations.len()]);
        }
    }
    assert_eq!(stored_whole, 3);
}

#[test]
fn an_endpoint_without_a_response_yet_is_judged_by_its_rule() {
    let mut it = worker();
    it.see("/payments/export/alice", 200, EXPORT);
    it.post("/payments/export/bob", 1, 5);
    assert_eq!(it.grant_all().len(), 3);
}

#[test]
fn a_response_larger_than_the_limit_runs_alone() {
    let mut it = worker();
    it.see("/payments/export", 200, 2_000_000);
    it.post("/payments/export", 1, 2);
    assert_eq!(it.grant_all().len(), 1);
}

#[test]
fn small_successes_end_the_reservations_and_errors_do_not() {
    for (status, running) in [(503, 3), (201, 20)] {
        let mut it = worker();
        it.see("/payments", 200, EXPORT);
        for _ in 0..30 {
            it.see("/payments", status, 100);
        }
        it.post("/payments", 1, 20);
        assert_eq!(it.grant_all().len(), running);
    }
}

#[test]
fn a_refused_claim_gives_its_reservation_back() {
    let mut it = worker();
    it.see("/payments", 200, EXPORT);
    it.post("/payments", 1, 3);
    let claims = it.call();
    it.reply(&claims, vec![retry_later(); 3]);
    it.post("/payments", 4, 3);
    assert_eq!(it.grant_all().len(), 3);
}
