//! A model checker for one key: gateways, a network, servers, and a store.
//!
//! It searches everything that can happen, breadth first. Its servers call the same [`apply`] and
//! [`swap`](crate::transition::swap) as real ones. It stops at the first [`Violation`], with the
//! shortest run that leads there.
//!
//! * **Time** goes in ticks. Only differences are kept, so there are finitely many states.
//! * **Messages** arrive late, never, twice, or in any order, and their answers may be lost.
//! * **Servers** have no state of their own. What one of them may remember, and by how much its clock
//!   may be wrong, is a choice at every step.
//! * **Executions** keep the safeguards of gateways. Otherwise they wait, give up or retry as they like.
//! * **Late answers** come after an execution has reported its timeout, while others claim and run.
//! * **Questions** about an outcome reach the service late, twice or never, and so do its answers. The
//!   service says "done", "not done", "still working" or "not found". A request can reach it, or commit,
//!   after the question. A server may stop asking at any time.
//! * **Declines** end an attempt that has had no effect with a final 402 or 422.
//! * **Operators** look at a key and change it later, also while a question is under way. They can be wrong.
//! * **Faults** happen as often as the [`Config`] says.
//!
//! # What it checks
//!
//! With every safeguard, no run in the worlds of `tests/every_safeguard.rs` leads to a [`Violation`].
//! Without a single [safeguard](AnySafeguard) of the transitions, gateways, servers or stores, a
//! run does, apart from the five that are listed below. The worlds are small: two or three executions,
//! and few faults of each kind.
//!
//! In the worlds of `tests/questions.rs`, the rule asks. There no request takes effect twice, although
//! the service removes no duplicates. In those of `tests/declines.rs`, the service declines.
//!
//! All worlds check the [rule for attempts](crate::standing):
//!
//! * **No claim is granted after a success** has reached the record, from an attempt, an operator or the
//!   service's "done". Only an operator who has seen that success can overrule it.
//! * **Only the latest attempt's failure** becomes the key's result.
//! * **A key that took effect never counts as `Declined`.** Once the success has reached the record,
//!   only an operator can overrule it. Until then, this needs three assumptions:
//!   1. The store keeps the record, and no operator deletes it.
//!   2. Operators tell the truth: an attempt that they release, or resolve as failed, never takes effect.
//!   3. Under `reexecute`, the service removes duplicates, and its 402 speaks for the whole key: no attempt
//!      has taken effect, and none will. A 422 promises nothing about other attempts. Under `hold` and `ask`,
//!      neither does a 402.
//!
//! It excuses what the guarantees allow: what an operator has forced, and a second execution after
//! an outcome was lost under `reexecute`. `tests/limits.rs` shows what the safeguards do not cover.
//!
//! [`names`] is a second, smaller model. It checks that gateways with different names for a key
//! create one record only, and do not block each other. Its pointers between names never expire. [`orders`] is a third
//! one, in which two keys pay one order. In [`sessions`], three requests share a session.
//!
//! # What it does not check
//!
//! The gateways, the servers and the store are imitations. Only the transitions are the shipped code.
//! And [`events`] gives the transitions only some of their inputs:
//!
//! * **Claims** have never `waited`, have no retry budget, and do not stop after data loss. Each has one
//!   fingerprint, made with one secret and one recipe.
//! * **Rules** have no unauthenticated senders, so no webhook is forged. All have the same durations and number of
//!   attempts, and `held_ttl` equals `ttl`.
//! * **Outcomes** have no body, so none is streamed. Their status is 201, or the one decline of their
//!   world. None has `Idempotency-Outcome: declined`.
//! * **Failures** have no status and no `Retry-After`. None is `SendAgain`, `Unavailable` or `HungUp`.
//! * **Attempts** have [no times](attempts). No open call blocks a retry or a question, and no pause follows
//!   the service's "not done". Keys have no order label.
//! * **Operators** release, resolve and delete, but never extend a key's retention. They see no warnings.
//! * **Worlds that ask or decline** have one request and exact clocks, and their store keeps the record.
//!   The network has only the latest question and the latest answer, and no "done" names a decline. A server
//!   saves a "done" in one step. In another, it reads the record and applies the answer, without warnings.
//! * **The store's clock** is never distrusted, and no key was used in observe mode.
//!
//! Tests of single cases check these: those next to the model, and those of `state` and `plugin`.
//!
//! So the model cannot show that `UnseenEndMayRun`, `ContradictionsKept`, `ClosedAttemptsAreFree`,
//! `OpenCallBlocksRetries` and `OtherKeysCount` are needed. The simulation in the repository's
//! `tests/simulation` shows that.
//!
//! [`apply`]: crate::transition::apply

mod actions;
mod actors;
mod attempts;
mod canonical;
mod checks;
mod events;
mod execution;
mod faults;
mod message;
mod names;
mod orders;
mod packed;
mod question;
mod safeguards;
mod search;
mod sessions;
mod step;
mod tests;
mod time;
mod view;
mod world;

use checks::violation::Violation;
use safeguards::AnySafeguard;

/// The id of the request that a client sends to follow a redirect. In scenarios with this request, every
/// success of request 0 redirects to it.
const FOLLOWER: u8 = 2;

/// A scenario (world) whose states the model checker searches. Times are in ticks.
#[derive(Clone, Copy, Debug)]
struct Config {
    /// The executions that compete for the key: at most [`world::EXECUTIONS`].
    executions: &'static [Plan],
    /// How often the upstream may get the request.
    attempts_max: u8,
    /// The length of a lease, in ticks. At least 1.
    lease: u8,
    /// How many ticks a gateway waits for the server's reply.
    timeout: u8,
    /// How far a server's estimate of the store's clock may be behind.
    behind: i8,
    /// How far the store's clock may have gone back without the servers and gateways knowing.
    ahead: i8,
    /// For how many ticks after a gateway's timeout the store still accepts its message, because the clock went back.
    late: u8,
    /// Whether servers restart.
    restarts: bool,
    /// How many messages the network repeats.
    copies: u8,
    /// How many store outages the scenario allows.
    outages: u8,
    /// How many executions time out, and keep waiting for the service's late response.
    timeouts: u8,
    /// How many gateways die.
    deaths: u8,
    /// How many changes the operator may make to the key in one run.
    acts: u8,
    /// How many times the record may expire.
    retentions: u8,
    /// How many times the store may lose the record in the scenario.
    losses: u8,
    /// Whether a refused execution may claim again.
    claims_again: bool,
    /// Whether rules that block retries after an unknown outcome also ask the service whether the request took
    /// effect.
    asks: bool,
    /// The status with which the service may end an attempt that has had no effect: 402 or 422.
    decline: Option<u16>,
    /// Whether an execution starts only when the others have ended. Such scenarios have far fewer states.
    in_turn: bool,
    /// The safety rule that this scenario disables, to show that the rule is needed.
    without: Option<AnySafeguard>,
}

/// The gateway, rule and request of one execution in the model checker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Plan {
    /// The gateway that runs the execution: 0 or 1.
    gateway: u8,
    /// Whether the execution's rule blocks retries after an unknown outcome.
    hold: bool,
    /// Which request the execution belongs to.
    request: u8,
}

// === impl Config ===

impl Config {
    fn keeps(&self, safeguard: impl Into<AnySafeguard>) -> bool {
        self.without != Some(safeguard.into())
    }

    /// Whether different requests use the key in this scenario. If not, no other request can take the key over, so
    /// records need not track their attempts' effects in a `Trail`, and the model checker has fewer states.
    fn has_requests(&self) -> bool {
        self.executions.iter().any(|plan| plan.request != 0)
    }

    /// Whether the model checker tracks each attempt's real effect at the service. Without that, it has fewer
    /// states.
    fn has_ledger(&self) -> bool {
        self.asks || self.decline.is_some()
    }

    fn has_redirects(&self) -> bool {
        self.executions.iter().any(|plan| plan.request == FOLLOWER)
    }

    fn plan(&self, execution: usize) -> Plan {
        self.executions[execution]
    }
}
