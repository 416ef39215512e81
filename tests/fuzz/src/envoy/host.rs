//! A host that panics if the filter breaks one of Envoy's rules, for example if it resumes a
//! request twice.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use latchkey_core::time::StoreTime;
use latchkey_core::wire::{BATCH_PATH, OBSERVATIONS_PATH, stream};
use latchkey_plugin::filter::host::{Buffer, Host, Map, MetricType};
use latchkey_plugin::responses::HttpResponse;
use latchkey_plugin::time::Instant;

use super::state_streams::{Next, StateStream};
use super::stream::{Fate, Model, Pairs, Reply, header, pair};

/// The callback that runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Running {
    #[default]
    Nothing,
    Root(u32),
    Stream(u32),
    /// A stream's last callback. The filter cannot answer or resume it any more.
    Log(u32),
}

/// A call-out that is under way.
pub struct Call {
    pub root: u32,
    pub cluster: String,
    pub headers: Pairs,
    pub body: Vec<u8>,
    pub until_us: u64,
    /// The gRPC stream on which it is a message.
    pub stream: Option<u32>,
}

impl Call {
    pub fn is_to_server(&self) -> bool {
        self.cluster == "state"
    }
}

/// A request that went upstream under a claim.
pub struct Execution {
    /// The upstream key.
    pub key: Vec<u8>,
    pub fence: u64,
    /// True unless the upstream's response rules it out.
    pub executed: bool,
}

/// A root's context.
#[derive(Debug, Default)]
pub struct RootModel {
    pub queue: u32,
    pub messages: u32,
    pub owes_done: bool,
    pub done: bool,
    metrics: Vec<(String, MetricType, i64)>,
}

/// What fails for now.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    pub dispatch: bool,
    pub enqueue: bool,
    pub random: bool,
    pub buffers: bool,
}

/// Envoy.
#[derive(Default)]
pub struct Envoy {
    pub now_us: Cell<u64>,
    pub configuration: RefCell<Vec<u8>>,
    pub streams: RefCell<BTreeMap<u32, Model>>,
    pub roots: RefCell<BTreeMap<u32, RootModel>>,
    pub calls: RefCell<BTreeMap<u32, Rc<Call>>>,
    pub state_streams: RefCell<BTreeMap<u32, StateStream>>,
    /// Streams that were answered or resumed: Envoy acts once the callback has returned.
    pub acts: RefCell<VecDeque<u32>>,
    pub faults: Cell<Faults>,
    /// The call-out whose answer is being delivered.
    pub ended: RefCell<(Pairs, Vec<u8>)>,
    /// The fences of the granted claims that have reached this gateway.
    pub granted: RefCell<BTreeSet<u64>>,
    /// All executions so far, by their call or stream.
    pub executions: RefCell<BTreeMap<u32, Execution>>,
    /// The calls and streams that have just sent something into the network.
    pub outgoing: RefCell<Vec<u32>>,
    /// Whether the filter may take a late tick for its own delay.
    pub keeps_tick_period: Cell<bool>,
    /// Whether the rule lets requests pass while the server is away.
    may_pass: bool,
    /// Each shared value with its version.
    shared_data: RefCell<BTreeMap<String, (Vec<u8>, u32)>>,
    running: Cell<Running>,
    effective: Cell<u32>,
    last_id: Cell<u32>,
    seed: Cell<u64>,
}

// === impl Envoy ===

impl Envoy {
    /// Each `number` gives other random bytes.
    pub fn new(number: u64, may_pass: bool) -> Self {
        Self {
            now_us: Cell::new(1_000_000),
            seed: Cell::new(number << 8),
            may_pass,
            ..Self::default()
        }
    }

    /// Ids keep counting, so late responses find no call or stream of the new process.
    pub fn crash(&self) {
        self.streams.take();
        self.roots.take();
        self.calls.take();
        self.state_streams.take();
        self.granted.take();
        self.faults.take();
    }

    fn execute(&self, id: u32, headers: &Pairs) {
        if header(headers, "cookie").is_some_and(|cookies| cookies.starts_with(b"sessionid=")) {
            return assert_eq!(
                header(headers, "idempotency-fence"),
                None,
                "a session adds no header"
            );
        }
        let fence = header(headers, "idempotency-fence").expect("an execution has a fence");
        let fence = String::from_utf8_lossy(fence).parse().expect("a number");
        assert!(self.granted.borrow().contains(&fence), "sent before its claim was granted");

        // Under `hold`, a request without a body has its key in the second header.
        let key = header(headers, "idempotency-key").or(header(headers, "idempotency-operation"));
        let key = key.expect("an execution has a key").to_vec();
        let execution = Execution { key, fence, executed: true };
        self.executions.borrow_mut().insert(id, execution);
    }

    pub fn fresh_id(&self) -> u32 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }

    /// Runs a callback.
    pub fn enter<T>(&self, running: Running, callback: impl FnOnce() -> T) -> T {
        let (Running::Root(context) | Running::Stream(context) | Running::Log(context)) = running
        else {
            panic!("a callback needs a context")
        };
        self.effective.set(context);
        self.running.set(running);
        let out = callback();
        self.running.set(Running::Nothing);
        out
    }

    /// Acts on the effective context, which must be a stream that exists.
    fn stream<T>(&self, act: impl FnOnce(&mut Model) -> T) -> T {
        let mut streams = self.streams.borrow_mut();
        act(streams.get_mut(&self.effective.get()).expect("this needs a stream that is there"))
    }

    fn root<T>(&self, act: impl FnOnce(&mut RootModel) -> T) -> T {
        let Running::Root(id) = self.running.get() else { panic!("this is a root's to do") };
        act(self.roots.borrow_mut().get_mut(&id).expect("a root whose callback runs is there"))
    }

    /// What the gauges of a root say.
    pub fn gauges(&self, root: u32) -> i64 {
        let roots = self.roots.borrow();
        let gauges = roots[&root].metrics.iter().filter(|(_, kind, _)| *kind == MetricType::Gauge);
        gauges.map(|(_, _, sum)| sum).sum()
    }

    /// What a root's gauges of executions say. Its reports can be unsent for a few seconds longer.
    pub fn execution_gauges(&self, root: u32) -> i64 {
        let roots = self.roots.borrow();
        let metrics = roots[&root].metrics.iter();
        let gauges = metrics.filter(|(name, ..)| name.starts_with("latchkey_executions_"));
        gauges.map(|(_, _, sum)| sum).sum()
    }

    fn read(&self, bytes: &[u8], max: usize) -> Vec<u8> {
        let size = bytes.len().min(max);
        let lost = usize::from(self.faults.get().buffers && size > 0);
        bytes[..size - lost].to_vec()
    }

    /// A map that may be written now.
    fn write(&self, map: Map, act: impl FnOnce(&mut Pairs)) {
        self.stream(|stream| match map {
            Map::RequestHeaders => {
                assert_eq!(stream.fate, Fate::Open, "the request has gone on");
                act(&mut stream.request);
            }
            Map::ResponseHeaders => {
                let ours = stream.fate == Fate::Answered;
                assert!(ours || stream.reply == Reply::Open, "the answer has gone on");
                act(&mut stream.response);
            }
            Map::CallHeaders => panic!("the answer of a call-out cannot be written"),
        });
    }

    fn of_root(&self) -> bool {
        matches!(self.running.get(), Running::Root(_))
    }
}

impl Host for Envoy {
    fn can_hold(&self) -> bool {
        true
    }

    fn warn(&self, message: &str) {
        assert!(message.starts_with("latchkey: "), "operators see who says {message}");
    }

    fn info(&self, message: &str) {
        self.warn(message);
    }

    fn debug(&self, _: &str) {}

    fn is_debugging(&self) -> bool {
        false
    }

    fn set_tick_period_ms(&self, _: u32) {}

    fn keeps_tick_period(&self) -> bool {
        self.keeps_tick_period.get()
    }

    fn buffer(&self, buffer: Buffer, max: usize) -> Vec<u8> {
        match buffer {
            Buffer::Configuration => self.configuration.borrow().clone(),
            Buffer::CallBody | Buffer::Message => self.read(&self.ended.borrow().1, max),
            Buffer::RequestBody => {
                self.stream(|stream| self.read(&stream.body[stream.held..], max))
            }
            Buffer::ResponseBody => self.stream(|stream| self.read(&stream.response_body, max)),
        }
    }

    fn map(&self, map: Map) -> Pairs {
        match map {
            Map::CallHeaders => self.ended.borrow().0.clone(),
            Map::RequestHeaders => self.stream(|stream| stream.request.clone()),
            Map::ResponseHeaders => self.stream(|stream| stream.response.clone()),
        }
    }

    fn set_header(&self, map: Map, name: &str, value: &[u8]) {
        self.write(map, |pairs| {
            pairs.retain(|(it, _)| it != name.as_bytes());
            pairs.push((name.as_bytes().to_vec(), value.to_vec()));
        });
    }

    fn add_header(&self, map: Map, name: &str, value: &[u8]) {
        self.write(map, |pairs| pairs.push((name.as_bytes().to_vec(), value.to_vec())));
    }

    fn remove_header(&self, map: Map, name: &str) {
        self.write(map, |pairs| pairs.retain(|(it, _)| it != name.as_bytes()));
    }

    fn property(&self, path: &[&str]) -> Option<Vec<u8>> {
        match path {
            ["xds", "node", "id"] | ["plugin_root_id"] => None,
            ["xds", "cluster_name"] => self.stream(|stream| stream.cluster).map(Into::into),
            ["xds", "route_metadata", ..] => self.stream(|stream| stream.rule).map(Into::into),
            ["request", "total_size"] => self.stream(|stream| {
                let headers: usize =
                    stream.request.iter().map(|(name, value)| name.len() + value.len()).sum();
                Some(((headers + stream.whole_body.len()) as u64).to_le_bytes().to_vec())
            }),
            ["response", "code"] => self.stream(|stream| {
                let status: u64 =
                    std::str::from_utf8(header(&stream.response, ":status")?).ok()?.parse().ok()?;
                Some(status.to_le_bytes().to_vec())
            }),
            ["response", "code_details"] => Some(self.stream(|stream| stream.details.clone())),
            ["upstream", "request_attempt_count"] => {
                Some(self.stream(|stream| stream.attempts.to_le_bytes().to_vec()))
            }
            [name] => self.stream(|stream| stream.state.get(*name).cloned()),
            _ => None,
        }
    }

    fn set_property(&self, name: &str, value: &[u8]) {
        self.stream(|stream| stream.state.insert(name.to_owned(), value.to_vec()));
    }

    fn declare_for_request(&self, name: &str) {
        self.stream(|stream| {
            assert!(!stream.state.contains_key(name), "what is set cannot be declared any more");
            stream.declared.insert(name.to_owned());
        });
    }

    fn register_queue(&self, name: &str) -> Option<u32> {
        assert!(name.len() > 16, "other VMs have queues too");
        let queue = self.fresh_id();
        self.root(|root| root.queue = queue);
        Some(queue)
    }

    fn enqueue(&self, queue: u32) -> bool {
        let mut roots = self.roots.borrow_mut();
        let root = roots.values_mut().find(|root| root.queue == queue);
        let root = root.filter(|_| !self.faults.get().enqueue);
        root.map(|root| root.messages += 1).is_some()
    }

    fn dequeue(&self, queue: u32) -> bool {
        self.root(|root| {
            assert_eq!(root.queue, queue, "this queue is another's");
            let is_there = root.messages > 0;
            root.messages = root.messages.saturating_sub(1);
            is_there
        })
    }

    fn set_effective_context(&self, context: u32) -> bool {
        let known = self.roots.borrow().contains_key(&context)
            || self.streams.borrow().contains_key(&context);
        if known {
            self.effective.set(context);
        }
        known
    }

    fn answer(&self, answer: &HttpResponse) -> bool {
        assert!((200..=599).contains(&answer.status), "Envoy makes nonsense of {}", answer.status);
        let id = self.effective.get();
        let own = self.running.get() == Running::Stream(id);
        assert!(own || self.of_root(), "a stream answers itself, and only before it ends");
        if self.stream(|stream| stream.answered(answer)) {
            self.acts.borrow_mut().push_back(id);
        }
        true
    }

    fn resume_request(&self) {
        assert!(self.of_root(), "resumed within its own callback, it goes upstream twice");
        let id = self.effective.get();
        self.stream(|stream| {
            stream.resumed();
            if stream.is_claimed() {
                stream.first_hop = Some(id);
                self.execute(id, &stream.request);
            } else {
                assert!(
                    self.may_pass || stream.is_watched,
                    "a request with a key passes unguarded"
                );
            }
        });
        self.outgoing.borrow_mut().push(id);
        self.acts.borrow_mut().push_back(id);
    }

    fn resume_response(&self) {
        assert!(self.of_root(), "resumed within its own callback, its headers are sent twice");
        self.stream(Model::released);
        self.acts.borrow_mut().push_back(self.effective.get());
    }

    fn call(
        &self,
        cluster: &str,
        headers: Vec<(&str, &[u8])>,
        body: &[u8],
        timeout_ms: u32,
    ) -> Option<u32> {
        let Running::Root(root) = self.running.get() else {
            panic!("the answer of a stream's call-out is dropped when its client hangs up")
        };
        if self.faults.get().dispatch || cluster == "nowhere" {
            return None;
        }
        let headers = headers.into_iter().map(|(name, value)| (name.into(), value.to_vec()));
        let until_us = self.now_us.get() + u64::from(timeout_ms) * 1_000;
        let (cluster, headers, body) = (cluster.to_owned(), headers.collect(), body.to_vec());
        let token = self.fresh_id();
        let call = Call { root, cluster, headers, body, until_us, stream: None };
        if !call.is_to_server() {
            self.execute(token, &call.headers);
        }
        self.outgoing.borrow_mut().push(token);
        self.calls.borrow_mut().insert(token, Rc::new(call));
        Some(token)
    }

    fn open_stream(&self, _: &str, _: &str, _: Option<&str>) -> Option<u32> {
        let Running::Root(root) = self.running.get() else { panic!("this is a root's to do") };
        let token = (!self.faults.get().dispatch).then(|| self.fresh_id())?;
        self.state_streams.borrow_mut().insert(token, StateStream { root, next: Next::EmptyReply });
        Some(token)
    }

    fn send_message(&self, token: u32, message: &[u8]) -> bool {
        let mut streams = self.state_streams.borrow_mut();
        let to = streams.get_mut(&token).expect("the stream is open");
        assert!(matches!(to.next, Next::Nothing | Next::Receiving), "one call at a time");
        let (path, body) = match message {
            [stream::BATCH, body @ ..] => (BATCH_PATH, body.to_vec()),
            [stream::OBSERVATIONS, body @ ..] => (OBSERVATIONS_PATH, body.to_vec()),
            _ => {
                assert_eq!(message, [stream::PING]);
                to.next = Next::EmptyReply;
                return true;
            }
        };
        to.next = Next::Reply;
        let (id, cluster, headers) =
            (self.fresh_id(), "state".to_owned(), vec![pair(":path", path.as_bytes())]);
        let call =
            Call { root: to.root, cluster, headers, body, until_us: u64::MAX, stream: Some(token) };
        self.outgoing.borrow_mut().push(id);
        self.calls.borrow_mut().insert(id, Rc::new(call));
        true
    }

    fn close_stream(&self, token: u32) {
        let mut streams = self.state_streams.borrow_mut();
        let next = &mut streams.get_mut(&token).expect("the stream is open").next;
        assert_eq!(std::mem::replace(next, Next::End), Next::Nothing);
    }

    fn cancel_stream(&self, token: u32) {
        let stream = self.state_streams.borrow_mut().remove(&token).expect("the stream is open");
        assert_ne!(stream.next, Next::Receiving, "Envoy still uses it");
        self.calls.borrow_mut().retain(|_, call| call.stream != Some(token));
    }

    fn done(&self) {
        let id = self.effective.get();
        assert!(!self.calls.borrow().values().any(|call| call.root == id), "it is cancelled");
        self.root(|root| {
            assert!(root.owes_done && !root.done, "done is said once, when it is owed");
            root.done = true;
        });
        assert_eq!(
            self.running.get(),
            Running::Root(id),
            "this root is done, and no other context"
        );
    }

    fn define_metric(&self, kind: MetricType, name: &str) -> Option<u32> {
        self.root(|root| {
            assert!(root.metrics.iter().all(|(it, ..)| it != name), "{name} is defined twice");
            root.metrics.push((name.to_owned(), kind, 0));
            u32::try_from(root.metrics.len() - 1).ok()
        })
    }

    fn add(&self, metric: u32, offset: i64) {
        // Its own id in each root: a stream counts for the root that it belongs to.
        let root = match self.running.get() {
            Running::Root(root) => root,
            Running::Stream(id) | Running::Log(id) => self.streams.borrow()[&id].root,
            Running::Nothing => panic!("counted outside a callback"),
        };
        let mut roots = self.roots.borrow_mut();
        let root = roots.get_mut(&root).expect("the root exists");
        let (_, kind, sum) = &mut root.metrics[metric as usize];
        assert!(*kind == MetricType::Gauge || offset > 0, "a counter only rises");
        *sum += offset;
        assert!(*sum >= 0, "there is less than nothing under way");
    }

    // No property depends on the time of the server's last answer.
    fn set_gauge(&self, _: u32, _: u64) {}

    fn random(&self, bytes: &mut [u8]) -> bool {
        for byte in bytes {
            self.seed.set(self.seed.get().wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1));
            *byte = (self.seed.get() >> 56) as u8;
        }
        !self.faults.get().random
    }

    fn now(&self) -> Instant {
        Instant::START.plus(Duration::from_micros(self.now_us.get()))
    }

    fn time_of_day(&self) -> StoreTime {
        StoreTime(self.now_us.get())
    }

    fn shared_data(&self, name: &str) -> (Vec<u8>, u32) {
        self.shared_data.borrow().get(name).cloned().unwrap_or_default()
    }

    fn set_shared_data(&self, name: &str, value: &[u8], version: u32) -> bool {
        let is_current = self.shared_data(name).1 == version;
        if is_current {
            self.shared_data.borrow_mut().insert(name.to_owned(), (value.to_vec(), version + 1));
        }
        is_current
    }

    fn environment(&self, _: &str) -> Option<String> {
        Some("a-secret-of-enough-bytes".to_owned())
    }
}
