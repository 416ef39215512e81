//! The filter in one Envoy: turns events into callbacks, in Envoy's order.

use std::collections::BTreeMap;
use std::rc::Rc;

use latchkey_core::wire::{Message as _, state_v1 as wire};
use latchkey_plugin::filter::host::Turn;
use latchkey_plugin::filter::{Root, Stream};

use super::host::{Call, Envoy, RootModel, Running};
use super::stream::{ClientResponse, Model, PASS, Pairs, Reply, Success, header};
use super::upstream::Upstream;
use super::{Manner, Setup};

/// How deep actions may nest. About 300 overflow V8's stack, and fewer with more filters.
const NESTED_MAX: usize = 64;

/// Envoy's details for a response that does not fit into its buffers.
const TOO_LARGE: &[u8] = b"response_payload_too_large";

pub struct Gateway {
    pub envoy: Rc<Envoy>,
    pub roots: BTreeMap<u32, Root>,
    pub streams: BTreeMap<u32, Stream>,
    /// The root that new streams get.
    pub newest: u32,
    pub successes: Vec<Success>,
    /// What the clients of ended streams have got, by stream.
    pub responses: Vec<(u32, Option<ClientResponse>)>,
    pub has_crashed: bool,
    setup: Setup,
}

impl Gateway {
    pub fn new(number: u64, setup: Setup) -> Self {
        let mut gateway = Self {
            envoy: Rc::new(Envoy::new(number, setup.passes)),
            roots: BTreeMap::new(),
            streams: BTreeMap::new(),
            newest: 0,
            successes: Vec::new(),
            responses: Vec::new(),
            has_crashed: false,
            setup,
        };
        gateway.configure();
        gateway
    }

    /// The process ends without any callback, and starts again.
    pub fn crash(&mut self) {
        self.roots.clear();
        self.streams.clear();
        self.envoy.crash();
        self.has_crashed = true;
        self.configure();
    }

    /// A new configuration, and a new root with it.
    fn configure(&mut self) {
        let id = self.envoy.fresh_id();
        *self.envoy.configuration.borrow_mut() = self.setup.json.to_string().into_bytes();
        self.envoy.roots.borrow_mut().insert(id, RootModel::default());
        let mut root = Root::new(id, Rc::clone(&self.envoy) as Rc<_>);
        let taken = self.envoy.enter(Running::Root(id), || root.on_configure());
        if taken {
            self.roots.insert(id, root);
            self.newest = id;
        } else {
            assert!(self.envoy.faults.get().random, "the configuration is rejected");
            self.envoy.roots.borrow_mut().remove(&id);
        }
    }

    /// Another configuration comes, and roots without streams are asked to end.
    pub fn replace(&mut self) {
        self.configure();
        let (newest, envoy) = (self.newest, Rc::clone(&self.envoy));
        let has_streams = |id: u32| envoy.streams.borrow().values().any(|it| it.root == id);
        for (&id, root) in &mut self.roots {
            let is_done = envoy.roots.borrow().get(&id).is_some_and(|it| it.owes_done || it.done);
            if id == newest || is_done || has_streams(id) {
                continue;
            }
            let over = envoy.enter(Running::Root(id), || root.on_done());
            if let Some(model) = envoy.roots.borrow_mut().get_mut(&id) {
                (model.owes_done, model.done) = (!over, over);
            }
        }
        self.remove_done_roots();
    }

    fn remove_done_roots(&mut self) {
        let done: Vec<u32> =
            self.envoy.roots.borrow().iter().filter(|(_, it)| it.done).map(|(id, _)| *id).collect();
        for id in done {
            let root = self.roots.remove(&id);
            assert_eq!(root.map(|root| root.executions_in_flight()), Some(0), "it has given up");
            assert_eq!(self.envoy.gauges(id), 0, "a drain would wait for this root forever");
            let under_way = self.envoy.calls.borrow().values().any(|call| call.root == id);
            assert!(!under_way, "its calls are cancelled");
            assert!(
                self.envoy.state_streams.borrow().values().all(|it| it.root != id),
                "a stream is open"
            );
            self.envoy.roots.borrow_mut().remove(&id);
        }
    }

    /// Runs a callback of a root that is still there, and does what it asked for.
    pub fn root(&mut self, id: u32, callback: impl FnOnce(&mut Root)) {
        let Some(root) = self.roots.get_mut(&id) else { return };
        self.envoy.enter(Running::Root(id), || callback(root));
        self.settle_acts();
        self.remove_done_roots();
    }

    /// Runs a callback of a stream.
    fn stream<T>(&mut self, id: u32, callback: impl FnOnce(&mut Stream) -> T) -> Option<T> {
        let stream = self.streams.get_mut(&id)?;
        Some(self.envoy.enter(Running::Stream(id), || callback(stream)))
    }

    pub fn model<T>(&self, id: u32, act: impl FnOnce(&mut Model) -> T) -> Option<T> {
        self.envoy.streams.borrow_mut().get_mut(&id).map(act)
    }

    pub fn streams_that(&self, wanted: impl Fn(&Model) -> bool) -> Vec<u32> {
        let streams = self.envoy.streams.borrow();
        streams.iter().filter(|(_, model)| wanted(model)).map(|(id, _)| *id).collect()
    }

    // --- requests ---

    /// A request's headers arrive. Returns its stream.
    pub fn open(&mut self, model: Model, whole: bool) -> u32 {
        let root = &self.roots[&self.newest];
        let id = self.envoy.fresh_id();
        let stream = root.create_http_context(id);
        let model = Model { root: self.newest, request_is_whole: whole, ..model };
        self.envoy.streams.borrow_mut().insert(id, model);
        self.streams.insert(id, stream);
        if let Some(turn) = self.stream(id, |stream| stream.on_http_request_headers(whole)) {
            self.model(id, |model| model.request_turn(turn));
        }
        self.settle_acts();
        id
    }

    pub fn request_piece(&mut self, id: u32, piece: &[u8], end: bool) {
        let size = self.model(id, |model| {
            model.body.extend_from_slice(piece);
            model.whole_body.extend_from_slice(piece);
            model.request_is_whole = end;
            model.body.len() - model.held
        });
        let Some(size) = size else { return };
        if let Some(turn) = self.stream(id, |stream| stream.on_http_request_body(size, end)) {
            self.model(id, |model| model.request_turn(turn));
        }
        self.settle_acts();
    }

    /// Trailers.
    pub fn end_of_request(&mut self, id: u32) {
        self.model(id, |model| model.request_is_whole = true);
        if let Some(turn) = self.stream(id, Stream::on_http_request_trailers) {
            self.model(id, |model| model.request_turn(turn));
        }
        self.settle_acts();
    }

    // --- responses ---

    /// The upstream answers a call or a stream. The bits of `framing` say how a stream's body ends.
    pub fn upstream_answers(&mut self, id: u32, upstream: &Upstream, framing: u8) {
        // Only with this header can a later hop speak for the one that redirected.
        let is_explicit = header(&upstream.headers, "idempotency-outcome").is_some();
        let first_hop = self.model(id, |it| it.first_hop).flatten().filter(|_| is_explicit);
        if let Some(execution) =
            self.envoy.executions.borrow_mut().get_mut(&first_hop.unwrap_or(id))
        {
            // Under `reexecute`, an upstream's own 503 promises that it did nothing.
            let is_busy = upstream.status == Some(503) && upstream.details == "via_upstream";
            execution.executed = upstream.executed && (self.setup.holds || !is_busy);
        }
        if self.streams.contains_key(&id) {
            self.router_answers(id, upstream, framing);
        } else if upstream.breaks {
            self.end_call(id, &Upstream::reset());
        } else {
            self.end_call(id, upstream);
        }
    }

    fn router_answers(&mut self, id: u32, upstream: &Upstream, framing: u8) {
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
        self.response_turn(id, |stream| stream.on_http_response_headers(whole));
        if whole {
            return;
        }
        // A client may leave between any two pieces.
        let middle = body.len() / 2;
        let trailers = framing & 2 == 2;
        for (piece, last) in [(&body[..middle], false), (&body[middle..], !trailers)] {
            if upstream.breaks && last {
                return self.gone(id, b"upstream_reset_after_response_started");
            }
            if framing & 12 == 12 && last {
                return self.gone(id, if framing & 16 == 16 { TOO_LARGE } else { b"reset" });
            }
            let size = self.model(id, |model| {
                model.response_body.extend_from_slice(piece);
                model.response_is_whole = last;
                model.response_body.len()
            });
            let Some(size) = size else { return };
            self.response_turn(id, |stream| stream.on_http_response_body(size, last));
        }
        if trailers {
            self.model(id, |model| model.response_is_whole = true);
            self.response_turn(id, Stream::on_http_response_trailers);
        }
    }

    fn response_turn(&mut self, id: u32, callback: impl FnOnce(&mut Stream) -> Turn) {
        let held_max = self.setup.response_body_max_bytes;
        if let Some(turn) = self.stream(id, callback) {
            self.model(id, |model| model.response_turn(turn, held_max));
        }
        self.settle_acts();
    }

    /// The stream ends: its client has hung up, or it was reset.
    pub fn gone(&mut self, id: u32, details: &[u8]) {
        self.model(id, |model| model.details = details.to_vec());
        self.end_stream(id);
    }

    fn end_stream(&mut self, id: u32) {
        let Some(mut stream) = self.streams.remove(&id) else { return };
        self.envoy.enter(Running::Log(id), || stream.on_log());
        let model = self.envoy.streams.borrow_mut().remove(&id);
        if let Some(model) = model {
            model.check_answer();
            self.responses.push((id, model.client_response()));
            self.successes.extend(model.success());
        }
    }

    /// Envoy follows a redirect. Unless it `comes_back`, an earlier filter rejects the next hop.
    pub fn redirect(&mut self, id: u32, comes_back: bool) {
        let next = self.model(id, |model| {
            let state = model.state.iter().filter(|(name, _)| model.declared.contains(*name));
            let state: BTreeMap<_, _> = state.map(|(a, b)| (a.clone(), b.clone())).collect();
            let is_guarded = model.is_guarded && !state.contains_key(PASS);
            // Without a pass, the next hop is a new request with the key in its header.
            let sent = model
                .request_header("idempotency-key")
                .map(|it| String::from_utf8_lossy(it).into_owned());
            let key = if state.contains_key(PASS) { model.key.clone() } else { sent };
            let (request, cluster) = (model.request.clone(), model.cluster);
            let first_hop = model.first_hop.filter(|_| state.contains_key(PASS));
            Model { key, first_hop, state, request, cluster, is_guarded, ..Model::default() }
        });
        self.gone(id, b"internal_redirect");
        if let Some(next) = next.filter(|_| comes_back) {
            self.open(next, true);
        }
    }

    // --- the root's calls ---

    pub fn wake(&mut self) {
        let waiting: Vec<(u32, u32)> = {
            let roots = self.envoy.roots.borrow();
            let waiting = roots.iter().filter(|(_, root)| root.messages > 0);
            waiting.map(|(id, root)| (*id, root.queue)).collect()
        };
        for (id, queue) in waiting {
            self.root(id, |root| root.on_queue_ready(queue));
        }
    }

    /// The calls in flight, oldest first.
    pub fn calls(&self) -> Vec<(u32, Rc<Call>)> {
        self.envoy.calls.borrow().iter().map(|(token, call)| (*token, Rc::clone(call))).collect()
    }

    pub fn end_call(&mut self, token: u32, answer: &Upstream) {
        let Some(call) = self.envoy.calls.borrow_mut().remove(&token) else { return };
        if call.is_to_server()
            && let Ok(reply) = wire::BatchReply::decode(&answer.body[..])
        {
            for result in reply.results {
                if let Some(wire::result::Kind::Claimed(claimed)) = result.kind {
                    self.envoy.granted.borrow_mut().insert(claimed.fence);
                }
            }
        }
        if let Some(stream) = call.stream {
            return self.reply(stream, answer);
        }
        let pairs = answer.pairs(self.setup.manner);
        let (count, size) = (pairs.len(), answer.body.len());
        *self.envoy.ended.borrow_mut() = (pairs, answer.body.clone());
        self.root(call.root, |root| root.on_http_call_response(token, count, size));
        *self.envoy.ended.borrow_mut() = (Pairs::new(), Vec::new());
    }

    /// Late calls time out, and each root gets a tick.
    pub fn tick(&mut self) {
        for (token, call) in self.calls() {
            if call.until_us < self.envoy.now_us.get() {
                self.end_call(token, &Upstream::timeout());
            }
        }
        self.tick_state_streams();
        let roots: Vec<u32> = self.roots.keys().copied().collect();
        for id in roots {
            self.root(id, Root::on_tick);
        }
    }

    /// Does what a callback has asked for, after it has returned.
    fn settle_acts(&mut self) {
        self.act(0);
        for id in self.streams_that(Model::is_over) {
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

    /// The filter's own response passes through the filter too. The router can answer a resumed
    /// request just as quickly.
    fn comes_by(&mut self, id: u32, depth: usize) {
        let body = self.model(id, |model| model.answer.as_ref().map(|it| it.body.len())).flatten();
        let Some(size) = body else { return self.act(depth) };
        let turn = self.stream(id, |stream| stream.on_http_response_headers(size == 0));
        self.act(depth);
        assert_ne!(turn, Some(Turn::Pause), "it would stay paused");
        if size > 0 {
            let turn = self.stream(id, |stream| stream.on_http_response_body(size, true));
            self.act(depth);
            assert_ne!(turn, Some(Turn::Pause), "it would stay paused");
        }
    }
}
