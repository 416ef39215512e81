//! A worker's root context: loads the configuration and the secrets, sets the tick, and owns the
//! engine and all calls.
//!
//! While a configuration is replaced, a VM has two root contexts, each with its own engine, mailbox
//! and queue. The old one returns false from `on_done` while it has calls, because Envoy would
//! cancel them. Then it calls `done` once. If the VM is replaced too, Envoy ends it with the drain.
//!
//! The *engine* is the state machine for the worker's requests. It takes inputs, such as a new
//! request or a server's reply, and returns commands, which this context runs in Envoy. HTTP
//! streams leave their inputs in a *mailbox*. The *tick* is Envoy's periodic timer.

mod backlog;
mod calls;
mod commands;
mod logins;
mod long_calls;
mod reports;
mod stalled;
mod start;
mod state_streams;
mod stream_obstacles;

use std::rc::Rc;

use latchkey_core::config::STAND_IN_ROOT;

use self::backlog::{ACTIONS_PER_CALLBACK, Backlog};
use self::calls::Pending;
use self::long_calls::LongCalls;
use self::reports::Reports;
use self::state_streams::StateStreams;
use super::host::{Buffer, Host, IdMap};
use super::logins::CallId;
use super::metrics::publish_rejection;
use super::revisions;
use super::shared::Shared;
use super::stream::{Parked, Stream};
use crate::engine::{Command, Engine, Input};
use crate::time::{Instant, millis};

/// The usual tick interval: a tenth of the shortest useful `state.timeout_ms`.
const TICK_MS: u32 = 50;

/// The tick interval while a batch waits for more operations.
const GATHERING_TICK_MS: u32 = 1;

/// The tick interval while operations are queued and latency to the server is high.
const SPACING_TICK_MS: u32 = 5;

/// The most that the filter reads of a configuration.
const CONFIGURATION_BYTES_MAX: usize = 1024 * 1024;

/// A worker's Proxy-Wasm root context.
pub struct Root {
    id: u32,
    host: Rc<dyn Host>,
    running: Option<Running>,
}

/// The state of a root context that has loaded a valid configuration.
struct Running {
    id: u32,
    host: Rc<dyn Host>,
    shared: Rc<Shared>,
    parked: Rc<Parked>,
    engine: Engine,
    /// The `Authorization` header for calls to the server.
    authorization: Option<String>,
    /// The HTTP calls in flight, by their token.
    pending: IdMap<Pending>,
    /// The calls in flight that ask a service who calls, by their token.
    login_calls: IdMap<CallId>,
    /// The gRPC streams to the server.
    state_streams: StateStreams,
    /// Tells the other workers how many upstream calls may stay open after their timeout.
    long_calls: LongCalls,
    reports: Reports,
    /// Queued actions on streams and calls to upstreams, oldest first.
    backlog: Backlog,
    /// Whether the root context is draining: `on_done` has returned false, and Envoy waits for a
    /// call of `done`.
    owes_done: bool,
    tick_ms: u32,
}

// === impl Root ===

impl Root {
    /// A root context that has no configuration yet.
    #[must_use]
    pub fn new(id: u32, host: Rc<dyn Host>) -> Self {
        Self { id, host, running: None }
    }

    /// Reads the configuration. Returns false if it is invalid.
    pub fn on_configure(&mut self) -> bool {
        let json = self.host.buffer(Buffer::Configuration, CONFIGURATION_BYTES_MAX);
        let root_id = self.host.property(&["plugin_root_id"]).unwrap_or_default();
        let root_id = String::from_utf8_lossy(&root_id);

        // The stand-in never runs, and so refuses each request.
        let result = if root_id == STAND_IN_ROOT {
            start::check_variables(self.host.as_ref(), &json)
        } else {
            self.start(&json, revisions::file_name(&root_id))
        };
        if let Err(reason) = &result {
            self.host.warn(&format!("latchkey: invalid configuration: {reason}"));
        }
        result.is_ok()
    }

    /// Starts to work by the rules in `json`, and publishes whether they are valid.
    fn start(&mut self, json: &[u8], file: Option<&str>) -> Result<(), String> {
        let host = self.host.as_ref();
        let started = Running::start(self.id, Rc::clone(&self.host), json, file);
        publish_rejection(host, started.is_err().then_some(json));
        if let Some(name) = file {
            revisions::share_rejection(host, name, started.is_err());
        }

        self.running = Some(started?);
        Ok(())
    }

    /// Handles the end of the filter's HTTP call to the server or to an upstream.
    pub fn on_http_call_response(&mut self, token: u32, header_count: usize, body_size: usize) {
        let Some(running) = &mut self.running else { return };
        match running.login_calls.remove(&token) {
            Some(id) => running.on_login_response(id, header_count, body_size),
            None => running.on_http_call_response(token, header_count, body_size),
        }
    }

    /// A message has arrived on a stream to the server.
    pub fn on_grpc_stream_message(&mut self, token: u32, size: usize) {
        let Some(running) = &mut self.running else { return };

        let message = self.host.buffer(Buffer::Message, size);
        // Treat a truncated message as unreadable.
        let message = if message.len() == size { message.as_slice() } else { &[] };
        if let Some(call) = running.state_streams.on_message(token, message, self.host.now()) {
            running.finish_call(call);
        }
    }

    /// A stream to the server has ended, with this gRPC status.
    pub fn on_grpc_stream_close(&mut self, token: u32, status: u32) {
        if let Some(running) = &mut self.running
            && let Some(call) = running.state_streams.on_close(self.host.as_ref(), token, status)
        {
            running.finish_call(call);
        }
    }

    /// Handles the inputs that HTTP streams have queued for the root context.
    pub fn on_queue_ready(&mut self, queue: u32) {
        // Discard all wake-up messages: this one callback handles every input that HTTP streams
        // have queued.
        while self.host.dequeue(queue) {}
        if let Some(running) = &mut self.running {
            running.run_engine([]);
        }
    }

    /// Handles Envoy's periodic timer: checks deadlines and gRPC streams, and sends background
    /// reports.
    pub fn on_tick(&mut self) {
        if let Some(running) = &mut self.running {
            running.on_tick();
        }
    }

    /// Starts draining, because the configuration is being replaced. Returns true if Envoy may
    /// destroy this context now, and false while work is in flight.
    pub fn on_done(&mut self) -> bool {
        self.running.as_mut().is_none_or(Running::drain)
    }

    /// The context of a new stream.
    #[must_use]
    pub fn create_http_context(&self, id: u32) -> Stream {
        let shared = self.running.as_ref().map(|running| Rc::clone(&running.shared));
        let parked = self.running.as_ref().map(|running| Rc::clone(&running.parked));
        Stream::new(id, Rc::clone(&self.host), shared, parked.unwrap_or_default())
    }

    /// How many requests are in flight: queued, claiming their key, running, or storing their outcome.
    #[must_use]
    pub fn executions_in_flight(&self) -> usize {
        self.running.as_ref().map_or(0, |running| running.engine.executions_in_flight())
    }
}

// === impl Running ===

impl Running {
    fn on_tick(&mut self) {
        self.note_timer_start(self.host.now());

        let cluster = &self.shared.config.state.cluster;
        let timed_out =
            self.state_streams.tick(self.host.as_ref(), cluster, self.authorization.as_deref());
        let inputs: Vec<_> =
            timed_out.into_iter().filter_map(|call| self.route_call_result(call)).collect();

        if let Some(has_succeeded) = self.engine.take_server_reached() {
            self.shared.metrics.state_call_ended(has_succeeded);
        }
        self.share_long_calls();
        self.send_reports();
        self.follow_revisions();
        self.reject_withheld_bodies();
        self.handle_slow_uploads();

        self.engine.set_debugging(self.shared.results.is_debugging());
        self.shared.results.set_slow_part(self.engine.slow_part());
        self.run_engine(inputs.into_iter().chain([Input::Tick]));
    }

    /// Tells Envoy's gauge and the server how the change from earlier rules is going.
    fn follow_revisions(&mut self) {
        let Some(revision) = &self.shared.revision else { return };
        let host = self.host.as_ref();

        let has_unsent_reports = self.reports.has_unsent(&self.shared);
        let is_finishing = revision.tick(host, has_unsent_reports, self.owes_done);
        let is_rejected = revision.has_rejected_successor(host);
        self.engine.describe_rules(revision.generation(), is_rejected, is_finishing);
    }

    /// Lets the engine measure the worker's delay by the next tick. Calls on streams get the time
    /// that the worker has lost since the last one.
    fn note_timer_start(&mut self, now: Instant) {
        if !self.host.keeps_tick_period() {
            return;
        }

        let lost = self.engine.start_timer(self.tick_ms, now);
        let timeout = millis(self.shared.config.state.timeout_ms);
        self.state_streams.postpone_calls(lost, timeout);
    }

    /// Runs the engine and its commands. Inputs that streams have queued come before `inputs`, so
    /// that the engine's memory accounting includes all submitted requests.
    fn run_engine(&mut self, inputs: impl IntoIterator<Item = Input>) {
        self.run_logins();
        let now = self.host.now();
        self.engine.report_unguarded(self.shared.metrics.take_unguarded());
        self.engine.set_state_stream(self.state_streams.is_in_use(now));

        let queued = self.shared.mailbox.take().into_iter();
        let commands = self.engine.handle_all(queued.chain(inputs), now);
        self.run_commands(commands, now);

        self.update_tick_period(now);
        self.publish_load();

        // The drain has finished, so let Envoy destroy this root context.
        if self.owes_done && self.is_idle() {
            self.owes_done = false;
            self.host.set_effective_context(self.id);
            self.host.done();
        }
    }

    /// Runs `commands`, and those with which the engine reacts to their failures. Actions beyond
    /// the limit for one callback stay in the backlog, for which another callback is scheduled.
    fn run_commands(&mut self, mut commands: Vec<Command>, now: Instant) {
        let mut actions_left = ACTIONS_PER_CALLBACK;
        loop {
            let immediate = self.backlog.queue_actions(commands);
            let mut failures: Vec<_> =
                immediate.into_iter().filter_map(|command| self.run_command(command)).collect();
            failures.extend(self.run_backlog(&mut actions_left, now));
            if failures.is_empty() {
                break;
            }
            commands = self.engine.handle_all(failures, now);
        }

        if !self.backlog.is_empty() || self.shared.logins.has_work() {
            self.shared.mailbox.wake(self.host.as_ref());
        }
    }

    /// Ticks faster while the engine holds back messages (operations) for the server, because a
    /// tick may be what sends them.
    fn update_tick_period(&mut self, now: Instant) {
        let tick_ms = if self.engine.is_gathering(now) {
            GATHERING_TICK_MS
        } else if self.engine.is_spacing() {
            SPACING_TICK_MS
        } else {
            TICK_MS
        };

        if tick_ms != self.tick_ms {
            self.tick_ms = tick_ms;
            self.host.set_tick_period_ms(tick_ms);
            self.note_timer_start(now);
        }
    }

    /// Publishes the engine's load to the other workers, this worker's streams and Envoy's gauges.
    fn publish_load(&mut self) {
        if self.long_calls.is_far_from(self.engine.long_calls()) {
            self.share_long_calls();
        }
        self.shared.set_usage(self.engine.usage(), self.engine.refused_clients());

        let metrics = &self.shared.metrics;
        metrics
            .set_executions(self.engine.executions_in_flight(), self.engine.executions_listening());
        metrics.set_reporting(self.reports.has_unsent(&self.shared));
    }

    /// Tells the other workers how many upstream calls of this one may outlast their timeout, and
    /// tells the engine their sum. All workers share one limit for such calls.
    fn share_long_calls(&mut self) {
        let elsewhere = self.long_calls.exchange(self.host.as_ref(), self.engine.long_calls());
        self.engine.set_long_calls_elsewhere(elsewhere);
    }

    /// Starts draining. Returns true if nothing is in flight.
    fn drain(&mut self) -> bool {
        if let Some(revision) = &self.shared.revision {
            revision.end();
        }
        self.engine.drain();
        self.state_streams.drain(self.host.as_ref());
        self.owes_done = !self.is_idle();
        !self.owes_done
    }

    fn is_idle(&self) -> bool {
        self.engine.is_idle()
            && self.pending.is_empty()
            && self.login_calls.is_empty()
            && !self.shared.logins.has_work()
            && self.state_streams.is_empty()
            && self.backlog.is_empty()
            && self.shared.observations.is_empty()
            && self.shared.results.is_empty()
            && self.reports.is_empty()
    }
}
