//! Executions of one worker, from claim to outcome.
//!
//! A client can hang up while its request runs. So the engine owns every call to the upstream, and
//! streams only wait for the response.
//!
//! The stages of an execution (`execution::Stage`):
//!
//! ```text
//!  claiming --Claimed--> executing --answer--> settling --acknowledged--> gone
//!     |  \                                        |
//!     |   Refused: answered, gone                 patience over: answered `unstored`, goes on
//!     |
//!     patience over: answered 503, abandoning --acknowledged--> gone
//! ```
//!
//! After a timeout, an execution can go on [`listening`] for the upstream's answer.
//!
//! Calls to the state carry many operations (**group commit**). The next ones gather while a call
//! is under way.
//!
//! The record's invariants need these rules:
//!
//! * An execution has one operation under way at a time. It sends a copy only when the one before
//!   was answered or is void.
//! * An operation is void after the call's timeout, on the store's clock ([`clock`]).
//! * A claim is valid from when it was sent until its lease ends, on the monotonic clock. After
//!   that the engine asks again before it sends anything.
//! * If another execution has taken over, the client gets what the record says.
//! * An execution that ends without sending anything reports this until it is acknowledged.

mod batch;
pub mod clock;
mod execution;
mod held;
mod lanes;
mod large;
mod listening;
mod pacing;
mod settle;
mod streaming;
mod verdicts;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{AnswerWhen, Config, Execute, ExecuteTo, Rule};
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::classify::challenge::is_challenge;
use latchkey_core::http::classify::{Advice, Route, UpstreamResponse};
use latchkey_core::network::RoundTrip;
use latchkey_core::operation::Verdict;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1 as wire;

use crate::metric::{Metric, Unguarded};
use crate::request::{Guarded, size_of};
use crate::responses::{self, HttpResponse};
pub use held::{Held, Ledger};

use clock::ClockEstimate;
use execution::{Execution, Need, Op, Stage};
use lanes::Batch;
use listening::Allowance;
use settle::HeldResponse;
use waiting::Waits;

/// How many times an execution asks before its client stops waiting for the state.
pub const STATE_TRIES: u32 = 3;

/// The longest time without a call to the state. Then the gateway sends a heartbeat.
const HEARTBEAT_US: u64 = 10_000_000;

/// A redirected request comes back in the same turn of the worker. If it is still missing after
/// this time, an earlier filter has rejected it.
const ADOPTION_US: u64 = 1_000_000;

/// After a first greeting failed, the next goes out after this, in µs.
const GREETING_AGAIN_US: u64 = 250_000;

/// What happens to an engine.
#[derive(Debug)]
pub enum Input {
    /// A stream submits a request and waits.
    Submit {
        /// The stream.
        stream: u32,
        /// The request.
        request: Box<Guarded>,
        /// The cluster that the route chose.
        cluster: Option<String>,
    },
    /// A call to the state has ended.
    StateAnswered {
        /// The batch.
        batch: u64,
        /// The result.
        answer: CallResult,
    },
    /// A call to the upstream has ended.
    UpstreamAnswered {
        /// The execution.
        execution: u64,
        /// The result.
        answer: CallResult,
    },
    /// Envoy's router has the response to a forwarded request, or knows that none will come.
    Responded {
        /// The execution.
        execution: u64,
        /// The response, with the headers that say who answered.
        answer: CallResult,
        /// Whether the body is complete. If not, it was too large to hold.
        whole: bool,
        /// Whether it is held back until it is released or replaced.
        held: bool,
    },
    /// The response that was just reported without its body streams, and may still end in time to
    /// be stored. [`Input::StreamingEnded`] or [`Input::StreamingFailed`] follows.
    Streaming {
        /// The execution.
        execution: u64,
    },
    /// A streamed response is whole. Its end is held back until it is released.
    StreamingEnded {
        /// The execution.
        execution: u64,
        /// The stream.
        stream: u32,
        /// The response, with the headers that say who answered.
        answer: CallResult,
    },
    /// A streamed response has broken off, or is too large to store.
    StreamingFailed {
        /// The execution.
        execution: u64,
    },
    /// A request was not forwarded, because its stream was gone.
    NotForwarded {
        /// The execution.
        execution: u64,
    },
    /// A forwarded request continues as another stream (an internal redirect).
    Redirected {
        /// The execution.
        execution: u64,
    },
    /// A new stream continues a redirected request.
    Adopted {
        /// The execution.
        execution: u64,
        /// The stream.
        stream: u32,
    },
    /// A stream rejected its request before reading it, because the worker is full.
    Overloaded,
    /// A stream is gone; it cannot be answered any more.
    StreamGone {
        /// The stream.
        stream: u32,
    },
    /// Time has passed.
    Tick,
}

/// How a call-out ended.
#[derive(Debug)]
pub enum CallResult {
    /// Envoy would not dispatch it: nothing was sent.
    NotDispatched,
    /// Envoy sent it. `status` is `None` if no response came.
    Ended {
        /// `:status`.
        status: Option<u16>,
        /// Names in lower case, without pseudo headers.
        headers: Vec<(String, Vec<u8>)>,
        /// The body.
        body: Vec<u8>,
    },
}

/// What an engine wants done.
#[derive(Debug, PartialEq, Eq)]
pub enum Command {
    /// Call the state endpoint.
    CallState {
        /// Identifies the reply.
        batch: u64,
        /// The request's body.
        body: Vec<u8>,
        /// In ms.
        timeout_ms: u32,
    },
    /// Call the upstream.
    CallUpstream {
        /// Identifies the response.
        execution: u64,
        /// What to send where.
        call: Call,
    },
    /// Answer a stream.
    Answer {
        /// The stream.
        stream: u32,
        /// The response.
        answer: HttpResponse,
        /// The attempt, if the request got a claim.
        attempt: Option<u32>,
    },
    /// Give many streams the same response.
    AnswerAll {
        /// The streams.
        streams: Vec<u32>,
        /// The response.
        answer: HttpResponse,
    },
    /// Let Envoy's router send a stream's request.
    Forward {
        /// The stream.
        stream: u32,
        /// Identifies the response.
        execution: u64,
        /// What to change before.
        forward: Forward,
    },
    /// Release the response that a stream holds.
    Release {
        /// The stream.
        stream: u32,
        /// Whether it could not be stored in time.
        unstored: bool,
        /// Whether scripts of other origins may read our fields.
        expose: bool,
        /// Whether to ask client libraries not to retry.
        no_retry: bool,
    },
    /// Let a stream's request pass unguarded.
    Pass {
        /// The stream.
        stream: u32,
        /// Whether Envoy may not retry it.
        sent_once: bool,
    },
    /// Count something.
    Count(Metric),
    /// Log a warning.
    Warn(String),
}

/// A call to the upstream.
#[derive(Debug, PartialEq, Eq)]
pub struct Call {
    /// Envoy's cluster.
    pub cluster: String,
    /// With pseudo headers.
    pub headers: Vec<(String, String)>,
    /// The body.
    pub body: Vec<u8>,
    /// In ms.
    pub timeout_ms: u32,
}

/// What to change of a request before Envoy's router sends it.
#[derive(Debug, PartialEq, Eq)]
pub struct Forward {
    /// Headers to take out.
    pub remove: Vec<String>,
    /// Headers to set.
    pub set: Vec<(String, String)>,
    /// The number of the execution.
    pub attempt: u32,
    /// The largest body of an answer that is held until it is stored, in bytes.
    pub response_body_max_bytes: u32,
}

/// All executions of one worker under one configuration.
#[derive(Debug)]
pub struct Engine {
    config: Config,
    secrets: Vec<Secret>,
    gateway: wire::Gateway,
    clock: ClockEstimate,
    executions: BTreeMap<u64, Execution>,
    batches: BTreeMap<u64, Batch>,
    lanes: lanes::Lanes,
    round_trip: RoundTrip,
    waits: Waits,
    held: Ledger,
    allowance: Allowance,
    held_ends: Vec<streaming::HeldEnd>,
    next_id: u64,
    last_call_us: Option<u64>,
    last_warning_us: Option<u64>,
    unreported: Unguarded,
    draining: bool,
    gathering: pacing::Gathering,
    has_state_stream: bool,
}

// === impl Engine ===

impl Engine {
    /// An engine with nothing to do yet.
    #[must_use]
    pub fn new(config: Config, secrets: Vec<Secret>, gateway: wire::Gateway) -> Self {
        Self {
            config,
            secrets,
            gateway,
            clock: ClockEstimate::default(),
            executions: BTreeMap::new(),
            batches: BTreeMap::new(),
            lanes: lanes::Lanes::default(),
            round_trip: RoundTrip::default(),
            waits: Waits::default(),
            held: Ledger::default(),
            allowance: Allowance::default(),
            held_ends: Vec::new(),
            next_id: 0,
            last_call_us: None,
            last_warning_us: None,
            unreported: Unguarded::default(),
            draining: false,
            gathering: pacing::Gathering::default(),
            has_state_stream: false,
        }
    }

    /// The configuration.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Reports requests without a claim to the state, with the next call.
    pub fn report(&mut self, unguarded: Unguarded) {
        self.unreported = self.unreported.and(unguarded);
    }

    /// Requests that are claimed, executed or settled now.
    #[must_use]
    pub fn executions_in_flight(&self) -> usize {
        self.executions.len().saturating_sub(self.executions_listening())
    }

    /// The stream that waits for `execution`.
    #[must_use]
    pub fn stream_of(&self, execution: u64) -> Option<u32> {
        self.executions.get(&execution)?.stream
    }

    /// What requests hold now.
    #[must_use]
    pub fn held(&self) -> Held {
        self.held.total()
    }

    /// No new requests will come; greetings stop.
    pub fn drain(&mut self) {
        self.draining = true;
    }

    /// Whether nothing is under way.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.executions.is_empty() && self.batches.is_empty()
    }

    /// Whether an execution's claim surely holds at `now_us`, so that its request may be sent.
    #[must_use]
    pub fn has_claim(&self, execution: u64, now_us: u64) -> bool {
        self.executions.get(&execution).is_some_and(|it| it.has_claim(now_us))
    }

    /// Takes in what happened at `now_us`, on a monotonic clock, and says what to do.
    pub fn handle(&mut self, input: Input, now_us: u64) -> Vec<Command> {
        self.handle_all([input], now_us)
    }

    /// Handles all `inputs` first, so that their operations share a call.
    pub fn handle_all(
        &mut self,
        inputs: impl IntoIterator<Item = Input>,
        now_us: u64,
    ) -> Vec<Command> {
        let (mut out, mut gone) = (Vec::new(), BTreeSet::new());
        for input in inputs {
            match input {
                Input::Submit { stream, request, cluster } => {
                    self.submit(stream, *request, cluster, now_us, &mut out);
                }
                Input::StateAnswered { batch, answer } => {
                    self.state_answered(batch, answer, now_us, &mut out);
                }
                Input::UpstreamAnswered { execution, answer } => {
                    self.call_ended(execution, answer, now_us, &mut out);
                }
                Input::Responded { execution, answer, whole, held } => {
                    if !held {
                        self.forget_stream(execution);
                    }
                    self.upstream_answered(execution, answer, whole, now_us, &mut out);
                }
                Input::Streaming { execution } => self.streaming(execution),
                Input::StreamingEnded { execution, stream, answer } => {
                    self.streaming_ended(execution, stream, answer, now_us);
                }
                Input::StreamingFailed { execution } => self.streaming_failed(execution),
                Input::NotForwarded { execution } => {
                    self.forget_stream(execution);
                    let answer = CallResult::NotDispatched;
                    self.upstream_answered(execution, answer, true, now_us, &mut out);
                }
                Input::Redirected { execution } => self.redirected(execution, now_us),
                Input::Adopted { execution, stream } => self.adopted(execution, stream),
                Input::Overloaded => out.push(Command::Count(Metric::Overloads)),
                Input::StreamGone { stream } => {
                    gone.insert(stream);
                }
                Input::Tick => self.tick(now_us, &mut out),
            }
        }
        self.streams_gone(&gone, now_us);
        self.flush(now_us, &mut out);
        self.release_ends(now_us, &mut out);
        out
    }

    fn submit(
        &mut self,
        stream: u32,
        request: Guarded,
        cluster: Option<String>,
        now_us: u64,
        out: &mut Vec<Command>,
    ) {
        let bytes = request.bytes();
        let Some(rule) = self.config.rules.get(request.rule) else { return };
        if !self.held.add(&request.claim.subject.client, bytes, &self.config.limits) {
            out.push(Command::Count(Metric::Overloads));
            let answer =
                HttpResponse::problem(&responses::overloaded(rule.retry.backoff), &rule.responses);
            out.push(Command::Answer { stream, answer, attempt: None });
            return;
        }
        let cluster = match (&rule.execute, cluster) {
            (Execute::Detached { to: ExecuteTo::Cluster(cluster), .. }, _) => cluster.clone(),
            (Execute::Detached { to: ExecuteTo::Direct, .. } | Execute::Attached, chosen) => {
                chosen.unwrap_or_default()
            }
        };
        let joins = rule.on_conflict.wait_ms > 0 && self.joins(&request, now_us);
        let id = self.fresh_id();
        let give_up_us = now_us.saturating_add(self.patience_us());
        let execution = Execution::new(stream, request, bytes, cluster, give_up_us);
        self.executions.insert(id, execution);
        if joins {
            if let Some(execution) = self.executions.get_mut(&id) {
                execution.op = Op::Idle;
            }
            let verdict = Verdict::InProgress { age_us: 0, lease_left_us: 0 };
            self.wait(id, verdict, now_us, out);
            self.drop_if_over(id);
            return;
        }
        self.enqueue(id, None, now_us);
    }

    /// How long a client waits for the state.
    fn patience_us(&self) -> u64 {
        self.timeout_us().saturating_mul(u64::from(STATE_TRIES))
    }

    fn timeout_us(&self) -> u64 {
        u64::from(self.config.state.timeout_ms).saturating_mul(1_000)
    }

    fn upstream_answered(
        &mut self,
        id: u64,
        answer: CallResult,
        whole: bool,
        now_us: u64,
        out: &mut Vec<Command>,
    ) {
        let patience_us = self.patience_us();
        let Some(held) = self.hold_response(id, &answer, whole, now_us) else { return };
        let Some(execution) = self.executions.get_mut(&id) else { return };
        // Only a request that was sent can have an outcome.
        let Stage::Executing = execution.stage else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };
        let answer_by_us = now_us.saturating_add(patience_us);
        execution.redirect = execution.redirect_in(&answer, &self.secrets).map(Box::new);
        execution.settle(rule, answer, held, answer_by_us, out);
        recount(&mut self.held, execution);
        if let Op::Idle = execution.op {
            self.enqueue(id, None, now_us);
        }
    }

    /// How execution `id` can hold the upstream's `answer`.
    fn hold_response(
        &self,
        id: u64,
        answer: &CallResult,
        whole: bool,
        now_us: u64,
    ) -> Option<HeldResponse> {
        let execution = self.executions.get(&id)?;
        let rule = self.config.rules.get(execution.rule)?;
        let more = Held { executions: 0, bytes: answer.bytes() };
        let room = self.held.has_room(execution.client(), more, &self.config.limits);
        // If the claim is lost, another execution may own the key. Then the record decides.
        let early = rule.store.answer == AnswerWhen::AtOnce && execution.has_claim(now_us);
        Some(HeldResponse { whole, room, early, since: self.clock.at(now_us).map(StoreTime) })
    }

    /// One pass for all of them: thousands of clients can hang up at once.
    fn streams_gone(&mut self, gone: &BTreeSet<u32>, now_us: u64) {
        if gone.is_empty() {
            return;
        }
        let mut waited = Vec::new();
        for (id, execution) in &mut self.executions {
            if execution.stream.is_some_and(|stream| gone.contains(&stream)) {
                execution.stream = None;
                if let Stage::Waiting { .. } = execution.stage {
                    waited.push(*id);
                }
            }
        }
        for id in waited {
            self.waiter_gone(id, now_us);
        }
    }

    /// Its client gets, or has got, its answer from elsewhere.
    fn forget_stream(&mut self, id: u64) {
        if let Some(execution) = self.executions.get_mut(&id) {
            execution.stream = None;
        }
    }

    fn redirected(&mut self, id: u64, now_us: u64) {
        if let Some(execution) = self.executions.get_mut(&id) {
            execution.stream = None;
            execution.redirected = true;
            execution.adopt_by_us = Some(now_us.saturating_add(ADOPTION_US));
        }
    }

    fn adopted(&mut self, id: u64, stream: u32) {
        if let Some(execution) = self.executions.get_mut(&id) {
            execution.stream = Some(stream);
            execution.adopt_by_us = None;
        }
    }

    fn tick(&mut self, now_us: u64, out: &mut Vec<Command>) {
        self.end_waits(now_us, out);
        let (mut due, mut over, mut orphans) = (Vec::new(), Vec::new(), Vec::new());
        let mut timed_out = Vec::new();
        for (id, execution) in &mut self.executions {
            if execution.listening.times_out(now_us) {
                timed_out.push(*id);
            }
            if let Some(rule) = self.config.rules.get(execution.rule) {
                execution.lose_patience(rule, now_us, out);
            }
            recount(&mut self.held, execution);
            if let Stage::Gone = execution.stage {
                over.push(*id);
                continue;
            }
            if execution.adopt_by_us.is_some_and(|by_us| now_us >= by_us) {
                execution.adopt_by_us = None;
                orphans.push(*id);
            }
            match execution.op {
                Op::Waiting { until_us, group } if now_us >= until_us => due.push((*id, group)),
                Op::Idle if execution.needs(now_us) != Need::Nothing => due.push((*id, None)),
                Op::Idle | Op::Queued | Op::Sent { .. } | Op::Waiting { .. } => {}
            }
        }
        self.sort_slow_lanes(now_us);
        for (id, group) in due {
            self.enqueue(id, group, now_us);
        }
        for id in over {
            self.drop_if_over(id);
        }
        for id in timed_out {
            self.time_out(id, now_us, out);
        }
        for id in orphans {
            let answer = CallResult::Ended { status: None, headers: Vec::new(), body: Vec::new() };
            self.upstream_answered(id, answer, true, now_us, out);
        }
    }

    /// Removes an execution that has nothing left to do.
    fn drop_if_over(&mut self, id: u64) {
        let is_over = self.executions.get(&id).is_some_and(|it| matches!(it.stage, Stage::Gone));
        if is_over
            && !self.goes_on_listening(id)
            && let Some(execution) = self.executions.remove(&id)
        {
            self.held.remove(execution.client(), execution.bytes);
        }
    }

    /// A name for an execution, a batch or a group.
    fn fresh_id(&mut self) -> u64 {
        let id = self.next_id;
        self.next_id = id.wrapping_add(1);
        id
    }

    /// Logs at most one warning per second.
    fn warn(&mut self, now_us: u64, message: &str, out: &mut Vec<Command>) {
        let quiet = self.last_warning_us.is_some_and(|at| now_us.saturating_sub(at) < 1_000_000);
        if !quiet {
            self.last_warning_us = Some(now_us);
            out.push(Command::Warn(message.to_owned()));
        }
    }
}

/// Brings the ledger up to date with what `execution` holds.
fn recount(ledger: &mut Ledger, execution: &mut Execution) {
    let now = execution.held();
    ledger.change(execution.client(), execution.bytes, now);
    execution.bytes = now;
}

// === impl CallResult ===

impl CallResult {
    /// Its memory, in bytes.
    fn bytes(&self) -> u64 {
        match self {
            Self::NotDispatched => 0,
            Self::Ended { headers, body, .. } => size_of(headers).saturating_add(body.len()) as u64,
        }
    }

    /// The parts that tell what an answer means.
    fn classified(&self) -> UpstreamResponse<'_> {
        match self {
            Self::NotDispatched => UpstreamResponse::default(),
            Self::Ended { status, headers, body } => {
                let first = |wanted: &str| {
                    let found = headers.iter().find(|(name, _)| name == wanted);
                    found.map(|(_, value)| value.as_slice())
                };
                UpstreamResponse {
                    status: *status,
                    details: first(latchkey_core::http::classify::DETAILS_HEADER),
                    attempts: first(latchkey_core::http::classify::ATTEMPTS_HEADER),
                    redirected: first(latchkey_core::http::classify::REDIRECTED_HEADER).is_some(),
                    service_time: first(latchkey_core::http::classify::SERVICE_TIME_HEADER)
                        .is_some(),
                    outcome: first(latchkey_core::http::classify::OUTCOME_HEADER),
                    is_challenge: *status == Some(402) && is_challenge(headers, body),
                    advice: Advice::of(first),
                    follows_unknown: false,
                    body,
                }
            }
        }
    }
}

/// How a rule's calls reach the upstream.
fn route(rule: &Rule) -> Route {
    match &rule.execute {
        Execute::Detached { to: ExecuteTo::Direct, .. } => Route::Direct,
        Execute::Detached { to: ExecuteTo::Cluster(_), .. } | Execute::Attached => Route::Internal,
    }
}

#[cfg(test)]
mod tests;
