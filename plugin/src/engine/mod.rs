//! The engine: takes a worker's executions from claim to outcome, and limits how long a client
//! waits for the server.
//!
//! A client can hang up while its request runs. So the engine owns every call to the upstream, and
//! streams only wait for the response.
//!
//! An *execution* is the work on one request: claim its key at the server, send the request
//! upstream, and report the result. Its stages (`execution::Stage`) are:
//!
//! ```text
//!  claiming --Claimed--> executing --answer--> reporting --acknowledged--> gone
//!     |  \                                        |
//!     |   NotClaimed: answered, gone              past deadline: answered `unstored`, goes on
//!     |
//!     past deadline: answered 503, abandoning --acknowledged--> gone
//! ```
//!
//! After a timeout, an execution can go on `listening` for the upstream's late response.
//!
//! A call to the server costs Envoy as much as a request, so operations are batched (**group
//! commit**). The next batch fills while a call is in flight.
//!
//! One request passes these files, after [`Engine::handle`] has taken it in:
//!
//! 1. `admission` gives it an execution. In a surge or an outage, it first waits in a queue.
//! 2. `operation` chooses the execution's next operation for the server: first a claim.
//! 3. `batch` puts that operation into a call, and repeats it if the call fails.
//! 4. `replies` acts on the server's reply. If the claim is granted, `send` sends the request
//!    upstream. If another execution is running, the request may go on in `waiting`.
//! 5. `report` turns the upstream's response into a report, which goes to the server by steps 2
//!    to 4.
//! 6. `client` answers the client.
//!
//! `policy` says where these steps differ for a key, an order and a session.
//!
//! The record's invariants need these rules:
//!
//! * An execution has one operation in flight at a time. It resends the operation only when the
//!   previous copy was answered or has expired.
//! * An operation expires after the call's timeout, on the store's clock ([`clock`]): it can no
//!   longer take effect.
//! * A claim is valid from when it was sent until its lease ends, on the monotonic clock. After
//!   that the engine repeats the claim before it sends the request upstream.
//! * If another execution has taken over, the client gets what the record says.
//! * An execution that ends without sending anything reports this until it is acknowledged.

mod admission;
mod batch;
mod client;
pub mod clock;
mod command;
mod execution;
mod input;
mod large;
mod lease;
mod listening;
mod log;
mod memory;
mod operation;
mod policy;
mod replies;
mod report;
mod send;
mod streaming;
mod tick;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use latchkey_core::config::Config;
use latchkey_core::fingerprint::Secret;
use latchkey_core::network::RoundTrip;
use latchkey_core::wire::state_v1 as wire;

use crate::metric::{Metric, Unguarded};
pub use admission::QUEUED_MAX;
pub use admission::delay::SlowPart;
pub use command::{Call, Command, Forward};
pub use input::{CallResult, Input};
pub use memory::{Ledger, Usage};

use crate::time::{Instant, millis};
use admission::Admission;
use admission::delay::Delay;
use admission::outage::Health;
use admission::queue::{NewRequest, Queue};
use admission::response_sizes::{Endpoint, ResponseSizes};
use batch::lanes::{Batch, Lanes};
use batch::pacing::Gathering;
use clock::ClockEstimate;
use execution::{Execution, InternalRedirect, Stage};
use listening::Allowance;
use waiting::WaitQueues;

/// A client waits for the server for this many times `state.timeout_ms`.
pub const STATE_TRIES: u32 = 3;

/// How long to wait for the new stream after an internal redirect. Envoy starts that stream at
/// once, so if it is still missing after this time, an earlier filter has rejected the request.
const ADOPTION: Duration = Duration::from_secs(1);

/// For the argument `is_whole` of `on_upstream_response`: no part of the body was left out.
const WHOLE_BODY: bool = true;

/// The shortest time between two warnings in the log.
const WARNING_INTERVAL: Duration = Duration::from_secs(1);

/// All executions of one worker under one configuration.
#[derive(Debug)]
pub struct Engine {
    config: Config,
    secrets: Vec<Secret>,
    /// What each call tells the server about this worker, such as its version and load.
    gateway: wire::Gateway,
    clock: ClockEstimate,
    /// Boxed, because an execution has 1 kB and the map moves its values on inserts and removals.
    executions: BTreeMap<u64, Box<Execution>>,
    /// The new requests that wait for a place among the executions.
    queue: Queue,
    admission: Admission,
    health: Health,
    delay: Delay,
    /// The calls to the server that are in flight, by id.
    batches: BTreeMap<u64, Batch>,
    /// The queues of operations for the next calls to the server.
    lanes: Lanes,
    /// An estimate of the round-trip time to the server.
    round_trip: RoundTrip,
    /// The duplicates that wait for a running request.
    waits: WaitQueues,
    memory: Ledger,
    response_sizes: ResponseSizes,
    /// Counts the upstream calls that may stay open after their timeout, for a late response.
    allowance: Allowance,
    /// Sent requests, kept to repeat a call that turns out not to have reached the upstream.
    kept_calls: send::KeptCalls,
    /// The last chunks of streamed responses, paused until their outcomes are stored.
    paused_ends: Vec<streaming::PausedEnd>,
    next_id: u64,
    last_call_at: Option<Instant>,
    last_empty_call_at: Option<Instant>,
    /// When a call to the server next has to include the list of this gateway's rules.
    next_rule_list_at: Instant,
    /// Whether the latest call got a server's reply. `None` if no call has ended since
    /// [`Self::take_server_reached`] last read it.
    server_reached: Option<bool>,
    last_warning_at: Option<Instant>,
    /// Counts of requests that had no key, or could not claim it, for the next call to the server.
    unreported: Unguarded,
    draining: bool,
    /// Under load, the short delay in which the next batch fills up.
    gathering: Gathering,
    /// Whether a gRPC stream to the server is open.
    has_state_stream: bool,
    /// The bytes of requests that this event has hashed again, to complete their brief claims.
    rehashed_bytes: u64,
    is_debugging: bool,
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
            queue: Queue::default(),
            admission: Admission::default(),
            health: Health::default(),
            delay: Delay::default(),
            batches: BTreeMap::new(),
            lanes: Lanes::default(),
            round_trip: RoundTrip::default(),
            waits: WaitQueues::default(),
            memory: Ledger::default(),
            response_sizes: ResponseSizes::default(),
            allowance: Allowance::default(),
            kept_calls: send::KeptCalls::default(),
            paused_ends: Vec::new(),
            next_id: 0,
            last_call_at: None,
            last_empty_call_at: None,
            next_rule_list_at: Instant::START,
            server_reached: None,
            last_warning_at: None,
            unreported: Unguarded::default(),
            draining: false,
            gathering: Gathering::default(),
            has_state_stream: false,
            rehashed_bytes: 0,
            is_debugging: false,
        }
    }

    /// The filter's configuration that this engine runs with.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Adds counts of requests that had no key, or could not claim it, to the next call to the
    /// server.
    pub fn report_unguarded(&mut self, unguarded: Unguarded) {
        self.unreported = self.unreported.plus(unguarded);
    }

    /// How many requests are in flight: queued, claiming their key, running, or storing their outcome.
    #[must_use]
    pub fn executions_in_flight(&self) -> usize {
        let queued = self.queue.ledger().total().executions as usize;
        self.executions.len().saturating_sub(self.executions_listening()).saturating_add(queued)
    }

    /// The id of the client's HTTP stream that waits for the response of `execution`.
    #[must_use]
    pub fn stream_of(&self, execution: u64) -> Option<u32> {
        self.executions.get(&execution)?.stream
    }

    /// The executions and the memory that requests use now, with those in the queue.
    #[must_use]
    pub fn usage(&self) -> Usage {
        self.memory.total().plus(self.queue.ledger().total())
    }

    /// Starts draining: no new requests will come, and heartbeats stop.
    pub fn drain(&mut self) {
        self.draining = true;
    }

    /// Whether there are no requests and no calls in flight.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.executions.is_empty() && self.queue.is_empty() && self.batches.is_empty()
    }

    /// Whether an execution's claim surely holds at `now`, so that its request may be sent.
    #[must_use]
    pub fn has_claim(&self, execution: u64, now: Instant) -> bool {
        self.executions.get(&execution).is_some_and(|execution| execution.lease.is_valid(now))
    }

    /// Handles an `input` that happened at `now` on a monotonic clock, and returns the commands
    /// to run.
    pub fn handle(&mut self, input: Input, now: Instant) -> Vec<Command> {
        self.handle_all([input], now)
    }

    /// Handles all `inputs` before calling the server, so that their operations can share a batch.
    pub fn handle_all(
        &mut self,
        inputs: impl IntoIterator<Item = Input>,
        now: Instant,
    ) -> Vec<Command> {
        self.delay.update(now, self.timeout());
        self.rehashed_bytes = 0;

        let mut out = Vec::new();
        let mut gone_streams = BTreeSet::new();
        for input in inputs {
            match input {
                Input::Submit { stream, request, cluster } => {
                    let request = NewRequest {
                        stream,
                        bytes: request.bytes(),
                        endpoint: Endpoint::of(request.rule, &request.claim),
                        guarded: request,
                        cluster,
                        arrived_at: now,
                        arrived_working: self.delay.working(now),
                        was_server_awaited: false,
                    };
                    self.submit(request, now, &mut out);
                }
                Input::StateAnswered { batch, answer } => {
                    self.on_state_response(batch, answer, now, &mut out);
                }
                Input::UpstreamAnswered { execution, answer } => {
                    self.log_call(execution, &answer, now, &mut out);
                    self.repeat_or_report(execution, answer, now, &mut out);
                }
                Input::Responded { execution, answer, whole, is_paused } => {
                    self.log_call(execution, &answer, now, &mut out);
                    if !is_paused {
                        self.forget_stream(execution);
                    }
                    self.on_upstream_response(execution, answer, whole, now, &mut out);
                }
                Input::StreamingEnded { execution, stream, answer } => {
                    self.log_call(execution, &answer, now, &mut out);
                    self.on_streaming_ended(execution, stream, answer, now, &mut out);
                }
                Input::NotForwarded { execution } => {
                    self.forget_stream(execution);
                    let result = CallResult::NotDispatched;
                    self.on_upstream_response(execution, result, WHOLE_BODY, now, &mut out);
                }
                Input::Redirected { execution } => self.on_internal_redirect(execution, now),
                Input::Adopted { execution, stream } => self.on_adopted(execution, stream),
                Input::Overloaded => out.push(Command::Count(Metric::Overloads)),
                Input::StreamGone { stream } => {
                    self.queue.note_gone(stream);
                    gone_streams.insert(stream);
                }
                Input::Tick => self.tick(now, &mut out),
            }
        }

        self.on_streams_gone(&gone_streams, now);
        self.trim_kept_calls(now, &mut out);

        // Queued requests fill up the next call. Once that has left, there is room for more.
        self.admit_queued(now, &mut out);
        self.flush(now, &mut out);
        while self.admit_queued(now, &mut out) {
            self.flush(now, &mut out);
        }
        self.balance_queue(now, &mut out);

        self.release_paused_ends(now, &mut out);
        out
    }

    /// How long a client waits for the server.
    fn client_wait_max(&self) -> Duration {
        self.timeout().saturating_mul(STATE_TRIES)
    }

    fn timeout(&self) -> Duration {
        millis(self.config.state.timeout_ms)
    }

    /// Notes that the clients of the `gone` streams have hung up. A waiting duplicate then ends,
    /// and any other execution goes on. Takes one pass, because thousands of clients can hang up at
    /// once.
    fn on_streams_gone(&mut self, gone: &BTreeSet<u32>, now: Instant) {
        if gone.is_empty() {
            return;
        }

        let mut waiters = Vec::new();
        for (id, execution) in &mut self.executions {
            if execution.stream.is_some_and(|stream| gone.contains(&stream)) {
                execution.stream = None;
                if let Stage::Waiting { .. } = execution.stage {
                    waiters.push(*id);
                }
            }
        }

        for id in waiters {
            self.end_waiter(id, now);
        }
    }

    /// The engine will not answer the client of execution `id`: Envoy does, or the client is gone.
    fn forget_stream(&mut self, id: u64) {
        if let Some(execution) = self.executions.get_mut(&id) {
            execution.stream = None;
        }
    }

    /// Envoy has ended the stream of execution `id` to follow a redirect itself. The execution now
    /// waits for the new stream to *adopt* it.
    fn on_internal_redirect(&mut self, id: u64, now: Instant) {
        if let Some(execution) = self.executions.get_mut(&id) {
            execution.stream = None;
            let deadline = now.plus(ADOPTION);
            execution.internal_redirect = InternalRedirect::AwaitsStream { deadline };
        }
    }

    fn on_adopted(&mut self, id: u64, stream: u32) {
        if let Some(execution) = self.executions.get_mut(&id) {
            execution.stream = Some(stream);
            execution.internal_redirect.stop_waiting();
        }
    }

    /// Removes an execution that has nothing left to do, unless its upstream may still answer late.
    fn remove_if_finished(&mut self, id: u64) {
        let Some(execution) = self.executions.get(&id) else { return };
        if !matches!(execution.stage, Stage::Gone) {
            return;
        }

        let is_kept = self.keep_for_late_response(id);
        if !is_kept && let Some(execution) = self.executions.remove(&id) {
            self.memory.remove(execution.client(), execution.bytes);
            self.memory.end_reservation(execution.client(), execution.reserved);
        }
    }

    /// A new id for an execution, a batch, or a part of a split batch.
    fn allocate_id(&mut self) -> u64 {
        let id = self.next_id;
        self.next_id = id.wrapping_add(1);
        id
    }

    /// Logs at most one warning per second.
    fn warn(&mut self, now: Instant, message: &str, out: &mut Vec<Command>) {
        let has_just_warned =
            self.last_warning_at.is_some_and(|last| now.since(last) < WARNING_INTERVAL);
        if !has_just_warned {
            self.last_warning_at = Some(now);
            out.push(Command::Warn(message.to_owned()));
        }
    }
}

#[cfg(test)]
mod tests;
