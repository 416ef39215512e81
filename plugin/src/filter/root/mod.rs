//! A worker's root context: loads the configuration and the secrets, sets the tick, and owns the engine and all calls.
//!
//! While a configuration is replaced, a VM has two root contexts, each with its own engine, mailbox
//! and queue. The old one returns false from `on_done` while it has calls, because Envoy would
//! cancel them. Then it calls `done` once. If the VM is replaced too, Envoy ends it with the drain.

mod backlog;
mod deprecated;
mod long_calls;
mod reports;
mod stalled;
mod state_streams;
mod stream_obstacles;

use std::rc::Rc;

use latchkey_core::config::{Config, SecretRef};
use latchkey_core::fingerprint::Secret;
use latchkey_core::hex;
use latchkey_core::http::classify::Meaning;
use latchkey_core::http::hint::Hint;
use latchkey_core::record::FinalKind;
use latchkey_core::request::age;
use latchkey_core::wire::{
    BATCH_PATH, OBSERVATIONS_PATH, TEXT_BYTES_MAX, state_v1 as wire, stream,
};
use sha2::{Digest, Sha256};

use self::backlog::{ACTS_PER_TURN, Backlog};
use self::long_calls::LongCalls;
use self::reports::Reports;
use self::state_streams::{Ended, StateStreams};
use super::host::{Buffer, Host, IdMap, Map, response};
use super::metrics::publish_rejection;
use super::reply;
use super::shared::{PASS_STATE, RequestState, Sent, Shared, log, mark_fresh, send_once};
use super::stream::Stream;
use crate::engine::{Call, CallResult, Command, Engine, Forward, Input};

use crate::request::value;
use crate::responses::{BYPASSED, EXECUTED, HttpResponse, REPLAYED};

/// The filter's version, with the Git commit if the build provides it: `0.2.0+0123456789ab`.
const VERSION: &str = match option_env!("LATCHKEY_BUILD_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// The usual tick interval: a tenth of the shortest useful `state.timeout_ms`.
const TICK_MS: u32 = 50;

/// The tick interval while a batch waits for more operations.
const GATHERING_TICK_MS: u32 = 1;

/// The tick interval while operations are queued and latency to the server is high.
const SPACING_TICK_MS: u32 = 5;

/// A secret shorter than this can be guessed.
const SECRET_BYTES_MIN: usize = 16;

/// The most that the filter reads of a configuration.
const CONFIGURATION_BYTES_MAX: usize = 1024 * 1024;

/// The purpose of a call in flight, which decides who handles its response.
#[derive(Clone, Copy)]
enum Pending {
    State { batch: u64 },
    Upstream { execution: u64 },
    Reports,
}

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
    engine: Engine,
    token: Option<String>,
    pending: IdMap<Pending>,
    state_streams: StateStreams,
    long_calls: LongCalls,
    reports: Reports,
    /// Queued actions on streams and calls to upstreams, oldest first.
    backlog: Backlog,
    /// Whether the root context is draining: `on_done` has returned false, and Envoy waits for a call of `done`.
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
    pub fn configure(&mut self) -> bool {
        let json = self.host.buffer(Buffer::Configuration, CONFIGURATION_BYTES_MAX);
        let started = Running::start(self.id, Rc::clone(&self.host), &json);
        publish_rejection(self.host.as_ref(), started.is_err().then_some(json.as_slice()));
        match started {
            Ok(running) => {
                self.running = Some(running);
                true
            }
            Err(why) => {
                self.host.warn(&format!("latchkey: invalid configuration: {why}"));
                false
            }
        }
    }

    /// Handles the end of the filter's HTTP call to the server or to an upstream.
    pub fn call_ended(&mut self, token: u32, headers: usize, body_size: usize) {
        if let Some(running) = &mut self.running {
            running.call_ended(token, headers, body_size);
        }
    }

    /// A message has arrived on a stream to the server.
    pub fn message(&mut self, token: u32, size: usize) {
        let Some(running) = &mut self.running else { return };
        let message = self.host.buffer(Buffer::Message, size);
        // Treat a truncated message as unreadable.
        let message = if message.len() == size { message.as_slice() } else { &[] };
        if let Some(call) = running.state_streams.message(token, message, self.host.now_us()) {
            running.finish(call);
        }
    }

    /// A stream to the server has ended, with this gRPC status.
    pub fn stream_closed(&mut self, token: u32, status: u32) {
        if let Some(running) = &mut self.running
            && let Some(call) = running.state_streams.closed(self.host.as_ref(), token, status)
        {
            running.finish(call);
        }
    }

    /// Handles the inputs that HTTP streams have queued for the root context.
    pub fn woken(&mut self, queue: u32) {
        // Discard all wake-up messages: this one callback handles every input that HTTP streams have queued.
        while self.host.dequeue(queue) {}
        if let Some(running) = &mut self.running {
            running.feed([]);
        }
    }

    /// Handles Envoy's periodic timer: checks deadlines and gRPC streams, and sends background reports.
    pub fn tick(&mut self) {
        if let Some(running) = &mut self.running {
            let (cluster, token) = (&running.shared.config.state.cluster, running.token.as_deref());
            let late = running.state_streams.tick(self.host.as_ref(), cluster, token);
            let late: Vec<_> = late.into_iter().filter_map(|it| running.ended(it)).collect();
            if let Some(has_succeeded) = running.engine.take_server_reached() {
                running.shared.metrics.state_call_ended(has_succeeded);
            }
            running.share_long_calls();
            running.send_reports();
            running.reject_without_body();
            running.move_slow_uploads();
            running.feed(late.into_iter().chain([Input::Tick]));
        }
    }

    /// Starts draining, because the configuration is being replaced. Returns false while work is in flight.
    pub fn over(&mut self) -> bool {
        self.running.as_mut().is_none_or(Running::drain)
    }

    /// The context of a new stream.
    #[must_use]
    pub fn stream(&self, id: u32) -> Stream {
        let shared = self.running.as_ref().map(|running| Rc::clone(&running.shared));
        Stream::new(id, Rc::clone(&self.host), shared)
    }

    /// How many requests are in flight: claiming their key, running, or storing their outcome.
    #[must_use]
    pub fn executions_in_flight(&self) -> usize {
        self.running.as_ref().map_or(0, |running| running.engine.executions_in_flight())
    }
}

// === impl Running ===

impl Running {
    fn start(id: u32, host: Rc<dyn Host>, json: &[u8]) -> Result<Self, String> {
        let config = Config::from_json(json).map_err(|error| error.to_string())?;
        let secret = |at: &SecretRef| secret(host.as_ref(), at);
        let secrets: Vec<_> = config.secrets.iter().map(secret).collect::<Result<_, _>>()?;
        let token = config.state.token_env.as_deref();
        let token = token.map(|name| environment(host.as_ref(), name));
        let token = token.filter(|it| it.is_ok() || !config.state.token_optional).transpose()?;
        if token.as_ref().is_some_and(|token| token.contains(['\r', '\n'])) {
            let name = config.state.token_env.as_deref().unwrap_or_default();
            return Err(format!(
                "the token in {name} has a line end. Remove it, or save its file with Unix line ends"
            ));
        }
        let (mut worker, mut first_execution) = ([0; 16], [0; 16]);
        if !host.random(&mut worker) || !host.random(&mut first_execution) {
            return Err("the host has no randomness".to_owned());
        }
        let queue = host.register_queue(&format!("latchkey-{}", hex::encode(&worker)));
        let node = host
            .property(&["xds", "node", "id"])
            .and_then(|node| String::from_utf8(node).ok())
            .filter(|node| !node.is_empty() && node.len() <= TEXT_BYTES_MAX)
            .unwrap_or_else(|| "envoy".to_owned());
        let gateway = wire::Gateway {
            node: node.clone(),
            worker: worker.to_vec(),
            filter_version: VERSION.to_owned(),
            configuration_hash: Sha256::digest(json).to_vec(),
            namespace: config.namespace.clone(),
            reports_results: true,
            ..wire::Gateway::default()
        };
        let state_streams = StateStreams::new(&config.state.cluster);
        let engine = Engine::new(config.clone(), secrets.clone(), gateway);
        let shared =
            Shared::new(config, secrets, node, worker, first_execution, queue, Rc::clone(&host));
        host.set_tick_period_ms(TICK_MS);
        Ok(Self {
            id,
            host,
            shared: Rc::new(shared),
            engine,
            token: token.map(|token| format!("Bearer {token}")),
            pending: IdMap::default(),
            state_streams,
            long_calls: LongCalls::new(u128::from_le_bytes(worker) as u64),
            reports: Reports::new(worker),
            backlog: Backlog::default(),
            owes_done: false,
            tick_ms: TICK_MS,
        })
    }

    /// Runs the engine and its commands. Inputs that streams have queued come before `inputs`, so
    /// that the engine's memory accounting includes all submitted requests.
    fn feed(&mut self, inputs: impl IntoIterator<Item = Input>) {
        let now_us = self.host.now_us();
        self.engine.report_unguarded(self.shared.metrics.take_unguarded());
        self.engine.set_state_stream(self.state_streams.is_in_use(now_us));
        let mail = self.shared.mailbox.take().into_iter();
        let mut commands = self.engine.handle_all(mail.chain(inputs), now_us);
        let mut acts_left = ACTS_PER_TURN;
        loop {
            let others = self.backlog.take_from(commands);
            let mut rejected: Vec<_> = others.into_iter().filter_map(|it| self.run(it)).collect();
            rejected.extend(self.work_off(&mut acts_left, now_us));
            if rejected.is_empty() {
                break;
            }
            commands = self.engine.handle_all(rejected, now_us);
        }
        if !self.backlog.is_empty() {
            self.shared.mailbox.wake(self.host.as_ref());
        }
        let usual_ms = if self.engine.is_spacing() { SPACING_TICK_MS } else { TICK_MS };
        let tick_ms = if self.engine.is_gathering(now_us) { GATHERING_TICK_MS } else { usual_ms };
        if tick_ms != std::mem::replace(&mut self.tick_ms, tick_ms) {
            self.host.set_tick_period_ms(tick_ms);
        }
        if self.long_calls.is_far_from(self.engine.long_calls()) {
            self.share_long_calls();
        }
        self.shared.set_usage(self.engine.usage());
        let in_flight = self.engine.executions_in_flight();
        self.shared.metrics.executions(in_flight, self.engine.executions_listening());
        self.shared.metrics.set_reporting(self.reports.has_unsent(&self.shared));
        if self.owes_done && self.is_idle() {
            self.owes_done = false;
            self.host.set_effective_context(self.id);
            self.host.done();
        }
    }

    fn share_long_calls(&mut self) {
        let elsewhere = self.long_calls.exchange(self.host.as_ref(), self.engine.long_calls());
        self.engine.set_long_calls_elsewhere(elsewhere);
    }

    /// Runs a command. If Envoy rejects it, returns that as an input for the engine.
    fn run(&mut self, command: Command) -> Option<Input> {
        match command {
            Command::CallState { batch, body, timeout_ms } => {
                self.call_state(Pending::State { batch }, &body, timeout_ms)
            }
            Command::CallUpstream { execution, call } => {
                if let Some(stream) = self.engine.stream_of(execution) {
                    self.shared.timings.called(self.host.as_ref(), stream);
                }
                let token = self.call_upstream(&call);
                self.expect(token, Pending::Upstream { execution })
            }
            Command::Answer { stream, mut answer, attempt } => {
                self.answer(stream, &mut answer, attempt);
                None
            }
            Command::AnswerAll { mut streams, mut answer } => {
                let stream = streams.pop()?;
                self.answer(stream, &mut answer, None);
                // Requeue the unanswered duplicates at the back, so that they do not delay another client's payment.
                self.backlog.push(Command::AnswerAll { streams, answer });
                None
            }
            Command::Forward { stream, execution, forward } => {
                self.forward(stream, execution, &forward)
            }
            Command::Release { stream, unstored, expose, hint } => {
                self.release(stream, unstored, expose, hint);
                None
            }
            Command::Pass { stream, sent_once } => {
                self.pass(stream, sent_once);
                None
            }
            Command::NoteMeaning { stream, meaning } => {
                self.shared.results.note_meaning(stream, meaning);
                None
            }
            Command::NoteConflict { stream } => {
                self.shared.results.note_conflict(stream);
                None
            }
            Command::ReportWaited(waited) => {
                self.shared.observations.waited(&self.shared.metrics, waited);
                None
            }
            Command::Count(metric) => {
                self.shared.metrics.count(metric);
                None
            }
            Command::Warn(message) => {
                self.host.warn(&format!("latchkey: {message}"));
                None
            }
        }
    }

    /// Runs `act` in the context of `stream`. Returns false if the stream is gone, or its request is not in one of
    /// `states`.
    fn on_stream(&self, stream: u32, states: &[RequestState], act: impl FnOnce(&dyn Host)) -> bool {
        let Some(request_state) = self.shared.request_state(stream) else { return false };
        if !states.contains(&request_state) || !self.host.set_effective_context(stream) {
            return false;
        }
        act(self.host.as_ref());
        self.host.set_effective_context(self.id);
        true
    }

    fn answer(&self, stream: u32, answer: &mut HttpResponse, attempt: Option<u32>) {
        if self.shared.config.mark_first_responses {
            answer.mark_first();
        }
        if answer.outcome == REPLAYED {
            age::set_age(&mut answer.headers, self.host.unix_s());
        }
        answer.draw(self.shared.lot());
        self.on_stream(stream, &[RequestState::Waiting, RequestState::ResponsePaused], |host| {
            self.shared.timings.log(host, stream);
            let mut fitted = self.shared.fitted(host, stream, answer);
            let answer = fitted.as_mut().unwrap_or(answer);
            if answer.has_key_succeeded && answer.outcome == REPLAYED {
                self.shared.results.note_meaning(stream, Meaning::Final(FinalKind::Succeeded));
            }
            self.shared.results.end(stream, || answer.result());
            let mut translated = self.shared.translated(stream, answer);
            let answer = translated.as_mut().unwrap_or(answer);
            let is_paused = self.shared.forget(stream) == Some(RequestState::ResponsePaused);
            self.shared.keep_type(stream, answer);
            log::answered(host, answer.outcome, attempt);
            if is_paused {
                reply::replace(host, answer);
            } else {
                reply::send_and_note(host, answer, |sent| self.shared.keep_replayed(stream, sent));
            }
        });
    }

    /// Lets the router send a request, with Latchkey's headers.
    fn forward(&self, stream: u32, execution: u64, forward: &Forward) -> Option<Input> {
        let response_body_max_bytes = forward.response_body_max_bytes as usize;
        let sent = Sent { execution, response_body_max_bytes };
        let done = self.on_stream(stream, &[RequestState::Waiting], |host| {
            for name in &forward.remove {
                host.remove_header(Map::RequestHeaders, name);
            }
            for (name, value) in &forward.set {
                host.set_header(Map::RequestHeaders, name, &value::bytes(value));
            }
            log::attempt(host, forward.attempt);
            self.shared.timings.next(host, stream);
            host.declare_for_request(PASS_STATE);
            host.set_property(PASS_STATE, &self.shared.pass(sent, &forward.key_echo));
            self.shared.set_request_state(stream, RequestState::Sent(sent));
            host.resume_request();
        });
        (!done).then_some(Input::NotForwarded { execution })
    }

    fn release(&self, stream: u32, unstored: bool, expose: bool, hint: Option<Hint>) {
        // Resume a streamed response without changing its headers, because the client already has them.
        self.on_stream(stream, &[RequestState::Ending], |host| {
            self.shared.forget(stream);
            self.shared.results.end(stream, || EXECUTED);
            host.resume_response();
        });
        self.on_stream(stream, &[RequestState::ResponsePaused], |host| {
            self.shared.timings.log(host, stream);
            self.shared.forget(stream);
            self.shared.results.end(stream, || EXECUTED);
            log::executed(host);
            mark_fresh(host, &self.shared.config, unstored, expose);
            for (name, value) in hint.into_iter().flat_map(Hint::headers) {
                host.set_header(Map::ResponseHeaders, &name, &value);
            }
            host.resume_response();
        });
    }

    fn pass(&self, stream: u32, sent_once: bool) {
        self.on_stream(stream, &[RequestState::Waiting], |host| {
            if sent_once {
                send_once(host);
            }
            self.shared.set_request_state(stream, RequestState::Unguarded);
            self.shared.timings.log(host, stream);
            self.shared.results.end(stream, || BYPASSED);
            log::answered(host, BYPASSED, None);
            host.resume_request();
        });
    }

    /// Sends the queued background reports and request counts to the server. No request waits for this call.
    fn send_reports(&mut self) {
        let now_us = self.host.now_us();
        self.shared.results.tick(now_us, self.owes_done);
        if let Some(body) = self.reports.next_call(&self.shared, now_us) {
            self.call_state(Pending::Reports, &body, self.shared.config.state.timeout_ms);
        }
    }

    fn call_state(&mut self, pending: Pending, body: &[u8], timeout_ms: u32) -> Option<Input> {
        let (kind, path) = if matches!(pending, Pending::Reports) {
            (stream::OBSERVATIONS, OBSERVATIONS_PATH)
        } else {
            (stream::BATCH, BATCH_PATH)
        };
        if self.state_streams.send(self.host.as_ref(), (kind, body), pending, timeout_ms) {
            return None;
        }
        let cluster = self.shared.config.state.cluster.as_str();
        let mut headers = vec![
            (":method", "POST"),
            (":path", path),
            (":authority", authority(cluster)),
            ("content-type", "application/x-protobuf"),
        ];
        if let Some(token) = &self.token {
            headers.push(("authorization", token));
        }
        let headers = headers.into_iter().map(|(name, value)| (name, value.as_bytes()));
        let token = self.host.call(cluster, headers.collect(), body, timeout_ms);
        self.state_streams.http_call_began(self.host.as_ref(), token, timeout_ms);
        self.expect(token, pending)
    }

    fn call_upstream(&self, call: &Call) -> Option<u32> {
        let lines: Vec<_> =
            call.headers.iter().map(|(name, it)| (name, value::bytes(it))).collect();
        let headers = lines.iter().map(|(name, value)| (name.as_str(), value.as_ref()));
        self.host.call(&call.cluster, headers.collect(), &call.body, call.timeout_ms)
    }

    fn expect(&mut self, token: Option<u32>, pending: Pending) -> Option<Input> {
        match token {
            Some(token) => {
                self.pending.insert(token, pending);
                None
            }
            None => self.ended((pending, CallResult::NotDispatched)),
        }
    }

    fn call_ended(&mut self, token: u32, headers: usize, body_size: usize) {
        let Some(pending) = self.pending.remove(&token) else { return };
        let pairs = if headers == 0 { Vec::new() } else { self.host.map(Map::CallHeaders) };
        let body =
            if body_size == 0 { Vec::new() } else { self.host.buffer(Buffer::CallBody, body_size) };
        let (status, mut headers) = response(pairs);
        // Treat a truncated response as no response.
        let status = status.filter(|_| body.len() == body_size);
        if let Pending::Upstream { execution } = pending {
            age::note_arrival(&mut headers, self.host.unix_s());
            if let Some(stream) = self.engine.stream_of(execution) {
                self.shared.timings.next(self.host.as_ref(), stream);
            }
        } else {
            self.state_streams.http_call_ended(self.host.as_ref(), token, &headers);
            // Open a gRPC stream only while requests are in flight. Heartbeats are too rare to be
            // worth a stream and its pings.
            let has_requests = self.engine.executions_in_flight() > 0;
            if status == Some(200) && self.shared.config.state.stream && has_requests {
                self.state_streams.want();
            }
        }
        self.finish((pending, CallResult::Ended { status, headers, body }));
    }

    fn finish(&mut self, call: Ended) {
        let input = self.ended(call);
        self.feed(input);
    }

    /// Handles a finished call to the server or an upstream. Returns the resulting input for the engine, if any.
    fn ended(&mut self, (pending, answer): Ended) -> Option<Input> {
        match pending {
            Pending::State { batch } => Some(Input::StateAnswered { batch, answer }),
            Pending::Upstream { execution } => Some(Input::UpstreamAnswered { execution, answer }),
            Pending::Reports => {
                self.reports.ended(&self.shared, &answer, self.owes_done);
                None
            }
        }
    }

    /// Starts draining. Returns true if nothing is in flight.
    fn drain(&mut self) -> bool {
        self.engine.drain();
        self.state_streams.drain(self.host.as_ref());
        self.owes_done = !self.is_idle();
        !self.owes_done
    }

    fn is_idle(&self) -> bool {
        self.engine.is_idle()
            && self.pending.is_empty()
            && self.state_streams.is_empty()
            && self.backlog.is_empty()
            && self.shared.observations.is_empty()
            && self.shared.results.is_empty()
            && self.reports.is_empty()
    }
}

/// The `:authority` of calls to the server. A proxy in front of the server, such as its sidecar, rejects a name
/// like Istio's `outbound|7070||latchkey.latchkey.svc.cluster.local`.
fn authority(cluster: &str) -> &str {
    let (host, port) = cluster.split_once(':').unwrap_or((cluster, "80"));
    let is_host = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    if is_host && port.parse::<u16>().is_ok() { cluster } else { "latchkey" }
}

fn secret(host: &dyn Host, at: &SecretRef) -> Result<Secret, String> {
    let secret = environment(host, &at.env)?;
    if secret.len() < SECRET_BYTES_MIN {
        return Err(format!(
            "the secret in {} has {} bytes. Use at least {SECRET_BYTES_MIN}",
            at.env,
            secret.len()
        ));
    }
    // Stored keys may depend on that character, so it stays.
    if secret.ends_with('\r') {
        let effect = "Retries of keys that were stored without it get 503";
        host.warn(&format!("latchkey: the secret in {} has a Windows line end. {effect}", at.env));
    }
    Ok(Secret::new(at.id.clone(), secret.as_bytes()))
}

fn environment(host: &dyn Host, name: &str) -> Result<String, String> {
    host.environment(name).ok_or_else(|| {
        format!(
            "the environment variable {name} is not set. Set it where Envoy starts, and list it in \
             vm_config.environment_variables"
        )
    })
}
