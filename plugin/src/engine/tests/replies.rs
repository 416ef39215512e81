//! Replies of the server and the upstream, and executions at each stage.

use std::time::Duration;

use latchkey_core::operation::{Claimed, Reply, Verdict};
use latchkey_core::record::{Fence, Outcome};
use latchkey_core::seal::Lock;
use latchkey_core::wire::{encode_reply, state_v1 as wire};

use super::fixture::{Fixture, LEASE, StateCall, answered, event, secrets};
use crate::engine::{Call, CallResult};
use crate::request::Guarded;
use latchkey_core::operation::FilterEvent;

pub(super) const FENCE: u64 = 77;

/// An execution whose request has been sent upstream.
pub(super) struct Running {
    pub(super) stream: u32,
    pub(super) execution: u64,
    pub(super) call: Call,
}

impl Fixture {
    /// A request that was claimed and sent.
    pub(super) fn running(&mut self, key: &str) -> Running {
        let stream = self.submit(key);
        let claim = self.call();
        self.reply(&claim, vec![claimed(&claim, LEASE)]);
        let (execution, call) = self.sent();
        assert!(self.is_quiet());
        Running { stream, execution, call }
    }

    /// Answers the probe that a new request has caused in an outage.
    pub(super) fn end_outage(&mut self) {
        let probe = self.call();
        assert!(probe.operations.is_empty());
        self.reply(&probe, vec![]);
    }

    /// A request that the upstream has answered with 201, and the call that reports this outcome.
    pub(super) fn completing(&mut self, key: &str) -> (Running, StateCall) {
        let running = self.running(key);
        self.upstream(running.execution, answered(201, b"paid"));
        let completion = self.call();
        assert!(completion.is_completion());
        (running, completion)
    }
}

/// A refusal that ends any claim.
pub(super) fn retry_later() -> wire::Result {
    refused(Verdict::RetryLater { after: Duration::ZERO })
}

/// Grants the only claim of `call`, as its first attempt.
pub(super) fn claimed(call: &StateCall, lease_left_us: u64) -> wire::Result {
    assert_eq!(call.operations.len(), 1);
    claimed_at(call, 0, lease_left_us)
}

/// Grants the claim at index `at` of the batch.
pub(super) fn claimed_at(call: &StateCall, at: usize, lease_left_us: u64) -> wire::Result {
    encode_reply(Reply::Claimed(grant(call, at, lease_left_us)))
}

pub(super) fn grant(call: &StateCall, at: usize, lease_left_us: u64) -> Claimed {
    let FilterEvent::Claim(claim) = event(&call.operations[at]) else { panic!("a claim") };
    Claimed {
        earlier_may_have_succeeded: false,
        may_meet_open_call: false,
        earlier_may_have_acted: false,
        repeated: false,
        fence: Fence(FENCE),
        attempt: 1,
        sent: 1,
        lease_left: Duration::from_micros(lease_left_us),
        candidate: claim.candidates[0].clone(),
        terms: claim.terms,
    }
}

/// The server's reply that the key `k1` already has the stored `outcome`.
pub(super) fn completed(outcome: Outcome) -> Verdict {
    let Guarded { identity, claim, .. } = Fixture::greeted().request("k1", b"pay k1");
    let (key, fingerprint) = (&claim.subject.key, &claim.candidates[0].fingerprint);
    let lock = Lock { identity: &identity, key, fingerprint };
    Verdict::Completed(lock.seal(&secrets(), [9; 16], outcome).unwrap())
}

pub(super) fn refused(verdict: Verdict) -> wire::Result {
    encode_reply(Reply::NotClaimed(verdict))
}

pub(super) fn fenced(verdict: Verdict) -> wire::Result {
    encode_reply(Reply::Fenced(verdict))
}

pub(super) fn renewed() -> wire::Result {
    encode_reply(Reply::Renewed { lease_left: Duration::from_micros(LEASE) })
}

pub(super) fn reported() -> wire::Result {
    encode_reply(Reply::Reported)
}

pub(super) fn void() -> wire::Result {
    encode_reply(Reply::Void)
}

pub(super) fn gone() -> wire::Result {
    encode_reply(Reply::Gone)
}

pub(super) fn alone() -> wire::Result {
    wire::Result {
        kind: Some(wire::result::Kind::Alone(wire::Alone::default())),
        ..wire::Result::default()
    }
}

pub(super) fn failed() -> wire::Result {
    let why = "disk full".to_owned();
    wire::Result {
        kind: Some(wire::result::Kind::Failed(wire::Failed { why, ..wire::Failed::default() })),
        ..wire::Result::default()
    }
}

pub(super) fn unreadable() -> wire::Result {
    let why = "version 9".to_owned();
    wire::Result {
        kind: Some(wire::result::Kind::Unreadable(wire::Unreadable {
            why,
            verdict: None,
            order: Vec::new(),
        })),
        ..wire::Result::default()
    }
}

/// A server's reply of a kind that the filter does not know.
pub(super) fn undecodable() -> wire::Result {
    wire::Result { kind: None, ..wire::Result::default() }
}

/// The call timed out, so its result is unknown.
pub(super) fn timed_out() -> CallResult {
    local(504, "upstream request timeout")
}

/// The connection was refused: nothing was sent.
pub(super) fn connection_refused() -> CallResult {
    local(
        503,
        "upstream connect error or disconnect/reset before headers. reset reason: remote \
         connection failure",
    )
}

/// A local reply of Envoy, which no upstream has sent.
pub(super) fn local(status: u16, text: &str) -> CallResult {
    let body = text.as_bytes().to_vec();
    CallResult::Ended { status: Some(status), headers: vec![], body }
}
