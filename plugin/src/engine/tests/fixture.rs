//! An engine with a clock that stands still unless it is moved, and everything that the engine
//! asked for, in order.

use std::collections::VecDeque;
use std::time::Duration;

use latchkey_core::config::Config;
use latchkey_core::fingerprint::Secret;
use latchkey_core::operation::{Claim, Event, Fail, FilterEvent, Operation};
use latchkey_core::record::{ExecutionId, Outcome};
use latchkey_core::wire::{Message, decode_operation, state_v1 as wire};
use serde_json::{Value, json};

use crate::engine::{Call, CallResult, Command, Engine, Forward, Input};
use crate::metric::Metric;
use crate::request::{Decision, Guarded, Headers, admit};
use crate::responses::HttpResponse;
use crate::time::Instant;

pub(super) const MS: u64 = 1_000;
pub(super) const TIMEOUT: u64 = 500 * MS;
/// How long a client waits for the server: three call timeouts.
pub(super) const PATIENCE: u64 = 3 * TIMEOUT;
pub(super) const LEASE: u64 = 6_000 * MS;
/// How far the store's clock is ahead of the engine's.
pub(super) const AHEAD: u64 = 1_000_000_000_000;
/// Once a call to the server is this old, the engine sends a second call, however few operations are queued.
pub(super) const SECOND_CALL: u64 = 10 * MS;
/// The tick interval in tests, which is shorter than the usual interval in Envoy.
const TICK: u64 = 5 * MS;

pub(super) struct Fixture {
    pub(super) engine: Engine,
    pub(super) now: u64,
    /// Calls to the server that the test has not taken yet.
    calls: VecDeque<StateCall>,
    /// Calls to the upstream that the test has not taken yet.
    sent: VecDeque<(u64, Call)>,
    pub(super) answers: Vec<(u32, HttpResponse)>,
    /// Streams whose requests were forwarded by Envoy's router.
    pub(super) forwards: Vec<(u32, u64, Forward)>,
    /// The streams whose paused responses were resumed, and whether each response was marked `unstored`.
    pub(super) releases: Vec<(u32, bool)>,
    /// For each resumed response, whether it tells client libraries to retry.
    pub(super) retry_advice: Vec<Option<bool>>,
    /// The streams whose requests went upstream without protection against duplicates.
    pub(super) passes: Vec<u32>,
    pub(super) counts: Vec<Metric>,
    pub(super) warnings: Vec<String>,
    pub(super) debug_lines: Vec<String>,
    /// The streams that have found their key running.
    pub(super) conflicts: Vec<u32>,
    /// Whether to simulate an older server, which cannot ask for the digests that identify a redirected request.
    pub(super) has_older_server: bool,
    streams: u32,
}

/// A call to the server.
pub(super) struct StateCall {
    pub(super) batch: u64,
    pub(super) gateway: wire::Gateway,
    pub(super) operations: Vec<Operation>,
}

pub(super) fn secrets() -> Vec<Secret> {
    vec![Secret::new("s".to_owned(), b"secret")]
}

pub(super) fn config(change: impl FnOnce(&mut Value)) -> Config {
    let mut json = json!({
        "namespace": "test",
        "secrets": [{"id": "s", "env": "S"}],
        "state": {"cluster": "latchkey", "timeout_ms": TIMEOUT / MS},
        "limits": {"client_percent": 100},
        "rules": [{
            "name": "payments",
            "match": {"path_prefix": "/payments"},
            "client": {"fixed": "acme"},
            "on_conflict": {"reject": {}},
            "execute": {"direct": true, "timeout_ms": 60_000},
            "store": {"response_body_max_bytes": 1000},
            "lease_ms": LEASE / MS,
            "on_ambiguous": "hold",
        }]
    });
    change(&mut json);
    Config::from_json(json.to_string().as_bytes()).unwrap()
}

// === impl Fixture ===

impl Fixture {
    /// An engine that has not called the server yet, and so does not know the store's time.
    pub(super) fn new(change: impl FnOnce(&mut Value)) -> Self {
        let gateway = wire::Gateway { node: "gateway-1".to_owned(), ..wire::Gateway::default() };
        Self {
            engine: Engine::new(config(change), secrets(), gateway),
            now: 1_000,
            calls: VecDeque::new(),
            sent: VecDeque::new(),
            answers: Vec::new(),
            forwards: Vec::new(),
            releases: Vec::new(),
            retry_advice: Vec::new(),
            passes: Vec::new(),
            counts: Vec::new(),
            warnings: Vec::new(),
            debug_lines: Vec::new(),
            conflicts: Vec::new(),
            has_older_server: false,
            streams: 0,
        }
    }

    /// An engine that has learned the store's time from its first call to the server.
    pub(super) fn greeted() -> Self {
        Self::greeted_with(|_| {})
    }

    pub(super) fn greeted_with(change: impl FnOnce(&mut Value)) -> Self {
        let mut it = Self::new(change);
        it.feed(Input::Tick);
        let greeting = it.call();
        assert!(greeting.operations.is_empty());
        it.reply(&greeting, vec![]);
        it
    }

    pub(super) fn instant(&self) -> Instant {
        Instant::START.plus(Duration::from_micros(self.now))
    }

    pub(super) fn feed(&mut self, input: Input) {
        self.feed_all(vec![input]);
    }

    pub(super) fn feed_all(&mut self, inputs: Vec<Input>) {
        let commands = self.engine.handle_all(inputs, self.instant());
        for command in commands {
            match command {
                Command::CallState { batch, body, timeout_ms } => {
                    assert!([TIMEOUT, 2 * TIMEOUT].contains(&(u64::from(timeout_ms) * MS)));
                    self.calls.push_back(StateCall::read(batch, &body));
                }
                Command::CallUpstream { execution, call } => {
                    self.sent.push_back((execution, Call::clone(&call)))
                }
                Command::Answer { stream, answer, .. } => self.answers.push((stream, answer)),
                Command::AnswerAll { streams, answer } => {
                    let each = streams.into_iter().map(|stream| (stream, answer.clone()));
                    self.answers.extend(each);
                }
                Command::Forward { stream, execution, forward } => {
                    self.forwards.push((stream, execution, forward));
                }
                Command::Release { stream, unstored, hint, .. } => {
                    self.releases.push((stream, unstored));
                    self.retry_advice.push(hint.map(|hint| hint.should_retry));
                }
                Command::Pass { stream, .. } => self.passes.push(stream),
                Command::Count(metric) => self.counts.push(metric),
                Command::NoteMeaning { .. } => {}
                Command::NoteConflict { stream } => self.conflicts.push(stream),
                Command::ReportWaited(_) => {}
                Command::Warn(warning) => self.warnings.push(warning),
                Command::Debug(line) => self.debug_lines.push(line),
            }
        }
    }

    /// Advances the clock by `us`, and sends the engine its timer ticks.
    pub(super) fn pass(&mut self, us: u64) {
        let until = self.now + us;
        while self.now < until {
            self.now = until.min(self.now + TICK);
            self.feed(Input::Tick);
        }
    }

    // === clients ===

    pub(super) fn request(&self, key: &str, body: &[u8]) -> Guarded {
        let pair = |name: &str, value: &str| (name.as_bytes().to_vec(), value.as_bytes().to_vec());
        let headers = Headers(vec![
            pair(":method", "POST"),
            pair(":path", "/payments"),
            pair(":authority", "api"),
            pair("idempotency-key", key),
            pair("x-note", "as sent"),
        ]);
        let Decision::Guard(plan) = admit(self.engine.config(), headers, &()).decision else {
            panic!("the request is guarded")
        };
        let mut id = [0; 16];
        id[..4].copy_from_slice(&self.streams.to_be_bytes());
        let config = self.engine.config();
        plan.complete(config, &secrets(), ExecutionId(id), "gateway-1", body.to_vec())
            .unwrap()
            .unwrap()
    }

    /// Builds the request of a new stream, without submitting it to the engine.
    pub(super) fn submission(&mut self, key: &str, body: &[u8]) -> Input {
        self.streams += 1;
        let request = Box::new(self.request(key, body));
        Input::Submit { stream: self.streams, request, cluster: Some("upstream".to_owned()) }
    }

    /// Submits a request with `key`, and returns its stream's id.
    pub(super) fn submit(&mut self, key: &str) -> u32 {
        let input = self.submission(key, format!("pay {key}").as_bytes());
        self.feed(input);
        self.streams
    }

    /// The only response that `stream` got.
    pub(super) fn response(&self, stream: u32) -> &HttpResponse {
        let mut answers = self.answers.iter().filter(|(id, _)| *id == stream);
        let (_, answer) = answers.next().expect("the client was answered");
        assert!(answers.next().is_none(), "a client is answered once");
        answer
    }

    pub(super) fn waits(&self, stream: u32) -> bool {
        self.answers.iter().all(|(id, _)| *id != stream)
    }

    // === the server ===

    /// The next call to the server, which must be there.
    pub(super) fn call(&mut self) -> StateCall {
        self.calls.pop_front().expect("the server was called")
    }

    pub(super) fn calls(&mut self) -> Vec<StateCall> {
        self.calls.drain(..).collect()
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.calls.is_empty() && self.sent.is_empty()
    }

    pub(super) fn reply(&mut self, call: &StateCall, results: Vec<wire::Result>) {
        self.reply_made_at(call, results, self.now);
    }

    pub(super) fn reply_made_at(&mut self, call: &StateCall, results: Vec<wire::Result>, at: u64) {
        let (now_us, asks_for_deliveries) = (AHEAD + at, !self.has_older_server);
        let reply = wire::BatchReply { now_us, results, sighting: None, asks_for_deliveries };
        self.end(call, answered(200, &reply.encode_to_vec()));
    }

    pub(super) fn end(&mut self, call: &StateCall, answer: CallResult) {
        self.feed(Input::StateAnswered { batch: call.batch, answer });
    }

    // === the upstream ===

    /// The next call to the upstream, which must be there.
    pub(super) fn sent(&mut self) -> (u64, Call) {
        self.sent.pop_front().expect("the upstream was called")
    }

    pub(super) fn nothing_sent(&self) -> bool {
        self.sent.is_empty()
    }

    pub(super) fn upstream(&mut self, execution: u64, answer: CallResult) {
        self.feed(Input::UpstreamAnswered { execution, answer });
    }

    pub(super) fn counted(&self, metric: Metric) -> usize {
        self.counts.iter().filter(|counted| **counted == metric).count()
    }

    /// Asserts that no call, execution or memory is left.
    pub(super) fn assert_idle(&mut self) {
        assert!(self.is_quiet(), "nothing more is asked");
        assert!(self.engine.is_idle());
        assert_eq!(self.engine.executions_in_flight(), 0);
        assert_eq!(self.engine.usage().bytes, 0);
    }
}

// === impl StateCall ===

impl StateCall {
    fn read(batch: u64, body: &[u8]) -> Self {
        let request = wire::BatchRequest::decode(body).unwrap();
        let operations =
            request.operations.into_iter().map(|operation| decode_operation(operation).unwrap());
        Self { batch, gateway: request.gateway.unwrap(), operations: operations.collect() }
    }

    /// The call's only operation.
    pub(super) fn event(&self) -> &FilterEvent {
        assert_eq!(self.operations.len(), 1, "one operation");
        event(&self.operations[0])
    }

    pub(super) fn claim(&self) -> &Claim {
        let FilterEvent::Claim(claim) = self.event() else { panic!("a claim: {:?}", self.event()) };
        claim
    }

    pub(super) fn fail(&self) -> &Fail {
        let FilterEvent::Fail(fail) = self.event() else { panic!("a failure: {:?}", self.event()) };
        fail
    }

    pub(super) fn void_after(&self) -> u64 {
        let Event::Filter { void_after, .. } = &self.operations[0].event else {
            panic!("no filter's")
        };
        void_after.0
    }

    pub(super) fn is_renewal(&self) -> bool {
        matches!(self.event(), FilterEvent::Renew(_))
    }

    /// The decrypted outcome that the call reports.
    pub(super) fn outcome(&self) -> Outcome {
        let FilterEvent::Complete { ticket, outcome } = self.event() else {
            panic!("a completion: {:?}", self.event())
        };
        let identity = &self.operations[0].identity;
        let candidates = std::slice::from_ref(&ticket.candidate);
        outcome.open(&secrets(), identity, &ticket.subject.key, candidates).expect("it is ours")
    }

    pub(super) fn is_completion(&self) -> bool {
        matches!(self.event(), FilterEvent::Complete { .. })
    }

    /// The keys of the call's operations, in order.
    pub(super) fn keys(&self) -> Vec<String> {
        let key = |operation: &Operation| match event(operation) {
            FilterEvent::Claim(claim) => claim.subject.key.clone(),
            FilterEvent::Renew(ticket) | FilterEvent::Complete { ticket, .. } => {
                ticket.subject.key.clone()
            }
            FilterEvent::Unstored(response) => response.subject.key.clone(),
            FilterEvent::Fail(_) => panic!("a failure does not name its key"),
        };
        self.operations.iter().map(key).collect()
    }
}

pub(super) fn event(operation: &Operation) -> &FilterEvent {
    let Event::Filter { event, .. } = &operation.event else { panic!("a filter's operation") };
    event
}

pub(super) fn answered(status: u16, body: &[u8]) -> CallResult {
    CallResult::Ended {
        status: Some(status),
        headers: vec![("x-envoy-upstream-service-time".to_owned(), b"1".to_vec())],
        body: body.to_vec(),
    }
}
