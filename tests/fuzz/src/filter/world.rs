//! Clients, Envoy, the state and the upstream, one step at a time.

use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use latchkey_core::time::StoreTime;
use latchkey_core::wire::{Message as _, decode_operation, encode_reply, state_v1 as wire};
use latchkey_plugin::filter::{Root, Stream};
use latchkey_state::memory::MemoryStore;
use latchkey_state::{Driver, StoreClock};

use super::host::{Envoy, Faults, RootModel, Running};
use super::settings::{Manner, Settings};
use super::stream::{FORGED, Fate, Model, PASS, Pairs, Reply, header};
use super::upstream::{Upstream, pair};
use crate::bytes::Bytes;

/// As many streams as a run has at one time.
const STREAMS_MAX: usize = 24;

/// How many streams a crowd has.
const CROWD: usize = 80;

/// How deep acts may nest. Some 300 overflow V8's stack, and each is larger with more filters.
const NESTED_MAX: usize = 64;

/// Enough that most requests meet a key that is in use, and what is no key.
const KEYS: [&str; 5] = ["a", "b", "\"c\"", "", "not a key"];

/// Everything.
pub(super) struct World {
    pub(super) envoy: Rc<Envoy>,
    pub(super) roots: BTreeMap<u32, Root>,
    pub(super) streams: BTreeMap<u32, Stream>,
    /// The root that new streams get.
    pub(super) newest: u32,
    settings: Settings,
    clock: StoreClock,
    driver: Driver,
    /// How often each key's request was executed.
    executed: BTreeMap<Vec<u8>, u32>,
}

impl World {
    pub(super) fn new(settings: Settings) -> Self {
        let clock = StoreClock::manual(StoreTime(1_000_000_000_000));
        let mut world = Self {
            envoy: Rc::default(),
            roots: BTreeMap::new(),
            streams: BTreeMap::new(),
            newest: 0,
            settings,
            driver: driver(&clock),
            clock,
            executed: BTreeMap::new(),
        };
        world.envoy.now_us.set(1_000_000);
        world.configure();
        world
    }

    pub(super) fn step(&mut self, bytes: &mut Bytes<'_>) {
        match bytes.below(16) {
            0..=2 => self.open(bytes),
            3 | 4 => self.more_of_request(bytes),
            5 | 6 => self.wake(),
            7 | 8 => self.end_call(bytes),
            9 | 10 => self.router_answers(bytes),
            11 => self.pass_time(1_000 * (1 + u64::from(bytes.byte())) * 20),
            12 => {
                if let Some(id) = self.pick(bytes, |_| true) {
                    self.gone(id, b"downstream_remote_disconnect");
                }
            }
            13 => self.redirect(bytes),
            14 => self.fail(bytes),
            _ => self.replace(),
        }
    }

    /// A new configuration, and a new root with it.
    fn configure(&mut self) {
        let id = self.envoy.fresh_id();
        *self.envoy.configuration.borrow_mut() = self.settings.json().to_string().into_bytes();
        self.envoy.roots.borrow_mut().insert(id, RootModel::default());
        let mut root = Root::new(id, Rc::clone(&self.envoy) as Rc<_>);
        let taken = self.envoy.enter(Running::Root(id), || root.configure());
        if taken {
            self.roots.insert(id, root);
            self.newest = id;
        } else {
            assert!(self.envoy.faults.get().random, "the configuration is refused");
            self.envoy.roots.borrow_mut().remove(&id);
        }
    }

    /// Another configuration comes, and roots without streams are asked to end.
    pub(super) fn replace(&mut self) {
        self.configure();
        let (newest, envoy) = (self.newest, Rc::clone(&self.envoy));
        let has_streams = |id: u32| envoy.streams.borrow().values().any(|it| it.root == id);
        for (&id, root) in &mut self.roots {
            let is_done = envoy.roots.borrow().get(&id).is_some_and(|it| it.owes_done || it.done);
            if id == newest || is_done || has_streams(id) {
                continue;
            }
            let over = envoy.enter(Running::Root(id), || root.over());
            if let Some(model) = envoy.roots.borrow_mut().get_mut(&id) {
                (model.owes_done, model.done) = (!over, over);
            }
        }
        self.bury();
    }

    /// Roots that are done are gone.
    fn bury(&mut self) {
        let done: Vec<u32> =
            self.envoy.roots.borrow().iter().filter(|(_, it)| it.done).map(|(id, _)| *id).collect();
        for id in done {
            let root = self.roots.remove(&id);
            assert_eq!(root.map(|root| root.executions_in_flight()), Some(0), "it has given up");
            let under_way = self.envoy.calls.borrow().values().any(|call| call.root == id);
            assert!(!under_way, "its calls are cancelled");
            self.envoy.roots.borrow_mut().remove(&id);
        }
    }

    /// Runs a callback of a root that is still there, and does what it asked for.
    pub(super) fn root(&mut self, id: u32, callback: impl FnOnce(&mut Root)) {
        let Some(root) = self.roots.get_mut(&id) else { return };
        self.envoy.enter(Running::Root(id), || callback(root));
        self.settle_acts();
        self.bury();
    }

    /// Runs a callback of a stream.
    fn stream<T>(&mut self, id: u32, callback: impl FnOnce(&mut Stream) -> T) -> Option<T> {
        let stream = self.streams.get_mut(&id)?;
        Some(self.envoy.enter(Running::Stream(id), || callback(stream)))
    }

    pub(super) fn model<T>(&self, id: u32, act: impl FnOnce(&mut Model) -> T) -> Option<T> {
        self.envoy.streams.borrow_mut().get_mut(&id).map(act)
    }

    fn pick(&self, bytes: &mut Bytes<'_>, wanted: impl Fn(&Model) -> bool) -> Option<u32> {
        let streams = self.envoy.streams.borrow();
        let fitting: Vec<u32> =
            streams.iter().filter(|(_, model)| wanted(model)).map(|(id, _)| *id).collect();
        let at = if fitting.is_empty() { return None } else { bytes.below(fitting.len()) };
        fitting.get(at).copied()
    }

    // --- requests ---

    fn open(&mut self, bytes: &mut Bytes<'_>) {
        if self.streams.len() >= STREAMS_MAX {
            return;
        }
        let (choice, flags) = (bytes.below(KEYS.len() + 1), bytes.byte());
        let flag = |bit: u8| flags >> bit & 1 == 1;
        let path: &[u8] = if flag(0) && flag(1) { b"/other" } else { b"/payments?a=1" };
        let mut request = vec![
            pair(":method", b"POST"),
            pair(":scheme", b"http"),
            pair(":authority", b"a.example"),
            pair(":path", path),
        ];
        if let Some(key) = KEYS.get(choice) {
            request.push(pair("idempotency-key", key.as_bytes()));
        }
        request.push(pair("idempotency-fence", FORGED));
        if flag(2) {
            request.push(pair("origin", b"https://b.example"));
        }
        let cluster = (!(flag(3) && flag(4))).then_some("upstream");
        let cluster = if flag(5) && flag(6) { cluster.map(|_| "nowhere") } else { cluster };
        let nowhere = self.settings.manner == Manner::Direct && cluster.is_none();
        let keyless = choice >= KEYS.len();
        let optional = keyless && self.settings.passes;
        let is_guarded = path != b"/other" && !nowhere && !optional;
        let count = if self.settings.crowds { CROWD } else { 1 };
        for _ in 0..count {
            let request = request.clone();
            let model = Model { request, cluster, is_guarded, ..Model::default() };
            self.enter_stream(model, flag(7));
        }
    }

    fn enter_stream(&mut self, model: Model, whole: bool) {
        let Some(root) = self.roots.get(&self.newest) else { return };
        let id = self.envoy.fresh_id();
        let stream = root.stream(id);
        let model = Model { root: self.newest, request_is_whole: whole, ..model };
        self.envoy.streams.borrow_mut().insert(id, model);
        self.streams.insert(id, stream);
        if let Some(turn) = self.stream(id, |stream| stream.request_headers(whole)) {
            self.model(id, |model| model.request_turn(turn));
        }
        self.settle_acts();
    }

    fn more_of_request(&mut self, bytes: &mut Bytes<'_>) {
        let Some(id) = self.pick(bytes, |model| !model.request_is_whole) else { return };
        let flags = bytes.byte();
        let (end, trailers) = (flags & 1 == 1, flags & 6 == 6);
        if trailers {
            return self.end_of_request(id);
        }
        let piece = bytes.piece().to_vec();
        self.request_piece(id, &piece, end);
    }

    fn request_piece(&mut self, id: u32, piece: &[u8], end: bool) {
        let size = self.model(id, |model| {
            model.body.extend_from_slice(piece);
            model.whole_body.extend_from_slice(piece);
            model.request_is_whole = end;
            model.body.len()
        });
        let Some(size) = size else { return };
        if let Some(turn) = self.stream(id, |stream| stream.request_body(size, end)) {
            self.model(id, |model| model.request_turn(turn));
        }
        self.settle_acts();
    }

    /// Trailers.
    pub(super) fn end_of_request(&mut self, id: u32) {
        self.model(id, |model| model.request_is_whole = true);
        if let Some(turn) = self.stream(id, Stream::request_trailers) {
            self.model(id, |model| model.request_turn(turn));
        }
        self.settle_acts();
    }

    // --- answers ---

    fn router_answers(&mut self, bytes: &mut Bytes<'_>) {
        let is_it = |model: &Model| model.fate == Fate::Forwarded && model.reply == Reply::None;
        let Some(id) = self.pick(bytes, is_it) else { return };
        let upstream = Upstream::read(bytes);
        self.answer_with(id, &upstream, bytes.byte());
    }

    pub(super) fn answer_with(&mut self, id: u32, upstream: &Upstream, framing: u8) {
        let key = self.model(id, |model| {
            let key = model.request_header("idempotency-key").map(<[u8]>::to_vec);
            key.filter(|_| model.is_claimed())
        });
        self.note_execution(key.flatten(), upstream);
        if upstream.status.is_none() {
            return self.gone(id, b"upstream_reset_after_response_started");
        }
        let Upstream { body, details, attempts, .. } = upstream;
        let whole = body.is_empty() && framing & 1 == 0;
        self.model(id, |model| {
            model.reply = Reply::Open;
            model.response = upstream.pairs(Manner::Attached);
            model.details = details.as_bytes().to_vec();
            model.attempts = *attempts;
            model.response_is_whole = whole;
        });
        self.response_turn(id, |stream| stream.response_headers(whole));
        if whole {
            return;
        }
        // A client may leave between any two pieces.
        let middle = body.len() / 2;
        let trailers = framing & 2 == 2;
        for (piece, last) in [(&body[..middle], false), (&body[middle..], !trailers)] {
            if framing & 12 == 12 && last {
                return self.gone(id, if framing & 16 == 16 { TOO_LARGE } else { b"reset" });
            }
            let size = self.model(id, |model| {
                model.response_body.extend_from_slice(piece);
                model.response_is_whole = last;
                model.response_body.len()
            });
            let Some(size) = size else { return };
            self.response_turn(id, |stream| stream.response_body(size, last));
        }
        if trailers {
            self.model(id, |model| model.response_is_whole = true);
            self.response_turn(id, Stream::response_trailers);
        }
    }

    fn response_turn(
        &mut self,
        id: u32,
        callback: impl FnOnce(&mut Stream) -> latchkey_plugin::filter::host::Turn,
    ) {
        let held_max = self.settings.response_body_max_bytes;
        if let Some(turn) = self.stream(id, callback) {
            self.model(id, |model| model.response_turn(turn, held_max));
        }
        self.settle_acts();
    }

    fn note_execution(&mut self, key: Option<Vec<u8>>, upstream: &Upstream) {
        let Some(key) = key.filter(|_| upstream.executed) else { return };
        let times = self.executed.entry(key).or_default();
        *times += 1;
        assert!(*times == 1 || !self.settings.holds, "executed twice under hold");
    }

    /// The stream ends: its client has hung up, or it was reset.
    pub(super) fn gone(&mut self, id: u32, details: &[u8]) {
        self.model(id, |model| model.details = details.to_vec());
        self.end_stream(id);
    }

    fn end_stream(&mut self, id: u32) {
        let Some(mut stream) = self.streams.remove(&id) else { return };
        self.envoy.enter(Running::Log(id), || stream.over());
        let model = self.envoy.streams.borrow_mut().remove(&id);
        if let Some(model) = model {
            model.check_answer();
        }
    }

    /// The upstream redirects, and Envoy follows.
    fn redirect(&mut self, bytes: &mut Bytes<'_>) {
        let is_it = |model: &Model| {
            model.fate == Fate::Forwarded && model.reply == Reply::None && model.request_is_whole
        };
        let Some(id) = self.pick(bytes, is_it) else { return };
        let same_root = self.model(id, |model| model.root) == Some(self.newest);
        // A stream is created anew by the same listener.
        if !same_root {
            return;
        }
        let next = self.model(id, |model| {
            let state = model.state.iter().filter(|(name, _)| model.declared.contains(*name));
            let state: BTreeMap<_, _> = state.map(|(a, b)| (a.clone(), b.clone())).collect();
            let is_guarded = model.is_guarded && !state.contains_key(PASS);
            let (request, cluster) = (model.request.clone(), model.cluster);
            Model { state, request, cluster, is_guarded, ..Model::default() }
        });
        let comes_back = bytes.flag();
        self.gone(id, b"internal_redirect");
        if let Some(next) = next.filter(|_| comes_back) {
            self.enter_stream(next, true);
        }
    }

    // --- the root's calls ---

    pub(super) fn wake(&mut self) {
        let waiting: Vec<(u32, u32)> = {
            let roots = self.envoy.roots.borrow();
            let waiting = roots.iter().filter(|(_, root)| root.messages > 0);
            waiting.map(|(id, root)| (*id, root.queue)).collect()
        };
        for (id, queue) in waiting {
            self.root(id, |root| root.woken(queue));
        }
    }

    fn end_call(&mut self, bytes: &mut Bytes<'_>) {
        let tokens: Vec<u32> = self.envoy.calls.borrow().keys().copied().collect();
        if tokens.is_empty() {
            return;
        }
        let token = tokens[bytes.below(tokens.len().min(256))];
        let is_state =
            self.envoy.calls.borrow().get(&token).is_some_and(|it| it.cluster == "state");
        if is_state {
            match bytes.below(8) {
                0 => self.end_with(token, Upstream::local(503, "connection failure", "", false)),
                1 => {
                    self.apply(token);
                    self.end_with(token, Upstream::local(504, "", "", false));
                }
                2 => self.end_with(token, Upstream { status: None, ..Upstream::default() }),
                3 => {
                    let mut reply = self.apply(token);
                    let _ = reply.pop();
                    self.end_with(token, Upstream { body: reply, ..Upstream::answer(200, b"") });
                }
                _ => self.state_answers(token),
            }
        } else {
            let upstream = Upstream::read(bytes);
            self.upstream_answers(token, upstream);
        }
    }

    pub(super) fn state_answers(&mut self, token: u32) {
        let body = self.apply(token);
        self.end_with(token, Upstream { body, ..Upstream::answer(200, b"") });
    }

    pub(super) fn upstream_answers(&mut self, token: u32, upstream: Upstream) {
        let calls = self.envoy.calls.borrow();
        let key = calls.get(&token).and_then(|call| header(&call.headers, "idempotency-key"));
        let key = key.map(<[u8]>::to_vec);
        drop(calls);
        self.note_execution(key, &upstream);
        self.end_with(token, upstream);
    }

    /// Has the state apply a batch or take observations, and gives its reply.
    fn apply(&mut self, token: u32) -> Vec<u8> {
        let calls = self.envoy.calls.borrow();
        let Some(call) = calls.get(&token) else { return Vec::new() };
        let (path, body) = (header(&call.headers, ":path"), call.body.clone());
        if path == Some(b"/state/v1/observations") {
            let taken = wire::Observations::decode(&body[..]).expect("observations are a message");
            assert!(!taken.observations.is_empty(), "a call for nothing");
            return Vec::new();
        }
        drop(calls);
        let request = wire::BatchRequest::decode(&body[..]);
        let operations = request.expect("a batch is a message").operations.into_iter();
        let operations = operations.map(|it| decode_operation(it).expect("an operation")).collect();
        let applied = at_once(self.driver.apply(operations)).expect("memory does not fail");
        let results = applied.results.into_iter();
        let results = results.map(|it| encode_reply(it.expect("memory does not fail"))).collect();
        wire::BatchReply { now_us: applied.now.0, results, sighting: None }.encode_to_vec()
    }

    fn end_with(&mut self, token: u32, answer: Upstream) {
        let Some(call) = self.envoy.calls.borrow_mut().remove(&token) else { return };
        let pairs: Pairs = answer.pairs(self.settings.manner);
        let (count, size) = (pairs.len(), answer.body.len());
        *self.envoy.ended.borrow_mut() = (pairs, answer.body);
        self.root(call.root, |root| root.call_ended(token, count, size));
        *self.envoy.ended.borrow_mut() = (Pairs::new(), Vec::new());
    }

    pub(super) fn pass_time(&mut self, us: u64) {
        self.envoy.now_us.set(self.envoy.now_us.get() + us);
        self.clock.advance(us);
        at_once(self.driver.ping()).expect("memory does not fail");
        let now_us = self.envoy.now_us.get();
        let calls = self.envoy.calls.borrow();
        let late: Vec<u32> =
            calls.iter().filter(|(_, call)| call.until_us < now_us).map(|(it, _)| *it).collect();
        drop(calls);
        for token in late {
            self.end_with(token, Upstream::local(504, "", "response_timeout", true));
        }
        let roots: Vec<u32> = self.roots.keys().copied().collect();
        for id in roots {
            self.root(id, Root::tick);
        }
    }

    fn fail(&mut self, bytes: &mut Bytes<'_>) {
        let flags = bytes.byte();
        let flag = |bit: u8| flags >> bit & 1 == 1;
        let (dispatch, enqueue, random, buffers) = (flag(0), flag(1), flag(2), flag(3));
        self.envoy.faults.set(Faults { dispatch, enqueue, random, buffers });
    }

    /// What callbacks have asked for is done once they have returned.
    pub(super) fn settle_acts(&mut self) {
        self.act(0);
        let streams = self.envoy.streams.borrow();
        let over: Vec<u32> =
            streams.iter().filter(|(_, model)| model.is_over()).map(|(id, _)| *id).collect();
        drop(streams);
        for id in over {
            self.end_stream(id);
        }
    }

    /// Envoy acts when a callback returns. An act calls the filter back, and when that returns,
    /// Envoy does the next one: `depth` have not ended yet.
    fn act(&mut self, depth: usize) {
        loop {
            let act = self.envoy.acts.borrow_mut().pop_front();
            let Some(id) = act else { break };
            assert!(depth < NESTED_MAX, "too many acts in one turn: V8 ends the VM");
            self.comes_by(id, depth + 1);
        }
    }

    /// An answer of the filter's comes by it like any other. The router may answer as quickly a
    /// request that was resumed.
    fn comes_by(&mut self, id: u32, depth: usize) {
        let body = self.model(id, |model| model.answer.as_ref().map(|it| it.body.len())).flatten();
        let Some(size) = body else { return self.act(depth) };
        let turn = self.stream(id, |stream| stream.response_headers(size == 0));
        self.act(depth);
        assert_ne!(turn, Some(latchkey_plugin::filter::host::Turn::Pause), "nobody lets it go");
        if size > 0 {
            let turn = self.stream(id, |stream| stream.response_body(size, true));
            self.act(depth);
            assert_ne!(turn, Some(latchkey_plugin::filter::host::Turn::Pause), "nobody lets it go");
        }
    }
}

/// Envoy's words for an answer that its buffers do not hold.
const TOO_LARGE: &[u8] = b"response_payload_too_large";

/// The memory store never waits.
fn at_once<F: Future>(future: F) -> F::Output {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => panic!("the memory store waits"),
    }
}

/// A driver of an empty store in memory.
fn driver(clock: &StoreClock) -> Driver {
    let driver = Driver::new(Arc::new(MemoryStore::new(clock.clone())), clock.clone());
    at_once(driver.ping()).expect("memory does not fail");
    driver
}
