//! Runs the real filter and a server in memory, so that `latchkey check --requests` can try rules
//! on a browser's recorded requests. The clock follows the recording, and a fake service repeats
//! the recorded responses.
//!
//! A *stream* is one client's request, known by its id.

mod host;
mod results;
mod rules;
mod server;

use std::collections::BTreeMap;
use std::rc::Rc;

use latchkey_core::time::SECOND_US;
use latchkey_plugin::filter::host::Turn;
use latchkey_plugin::filter::{Root, Stream};

pub(crate) use self::host::Handling;
use self::host::{MemoryHost, Outgoing, ROOT, StreamData, WireMessage};
pub(crate) use self::results::{ClientResult, ResponseMeaning};
pub(crate) use self::rules::needs_stand_in;
pub use self::rules::{Route, Rules};
pub use self::server::{MemoryServer, at_once};
use crate::har::{Exchange, Message};

/// The period of the filter's timer, as in Envoy.
const TICK_US: u64 = 50_000;

/// A slower response is played with this duration. Leases and locks of sessions end within this
/// time too.
const BUSY_US_MAX: u64 = 10 * 60 * SECOND_US;

/// The longest step of the clock. A server distrusts a clock that jumps by an hour.
const LEAP_US: u64 = 30 * 60 * SECOND_US;

/// How far the clock follows a recording. Later requests are all played at this time.
const PLAYED_US_MAX: u64 = 400 * 24 * 3_600 * SECOND_US;

pub(crate) struct Gateway<'a> {
    rules: &'a Rules<'a>,
    host: Rc<MemoryHost>,
    /// The filter's root context, which has its timer and gets the responses to its calls.
    root: Root,
    server: MemoryServer,
    /// The streams whose clients still wait.
    open: BTreeMap<u32, Stream>,
    /// The recorded response for each stream that may still reach the service.
    responses: BTreeMap<u32, RecordedResponse>,
    /// The requests at the service, by the time at which their response is due, and by stream.
    running: BTreeMap<(u64, u32), RunningRequest>,
    ended: BTreeMap<u32, Handling>,
    began_us: u64,
    /// When the filter last had a request in flight.
    last_busy_us: u64,
}

/// What the service returns for a request, and how long that takes.
#[derive(Default)]
struct RecordedResponse {
    message: WireMessage,
    duration_us: u64,
}

/// A request on which the service is working.
struct RunningRequest {
    /// The filter's call that waits for the response. `None` if Envoy's router sent the request.
    token: Option<u32>,
    response: WireMessage,
}

impl<'a> Gateway<'a> {
    pub(crate) fn new(rules: &'a Rules<'a>, began_us: u64) -> Self {
        let host = Rc::new(MemoryHost {
            configuration: rules.json.clone(),
            now_us: began_us.into(),
            ..MemoryHost::default()
        });
        let mut root = Root::new(ROOT, Rc::clone(&host) as Rc<_>);
        root.on_configure();

        Self {
            rules,
            host,
            root,
            server: MemoryServer::new(began_us),
            open: BTreeMap::new(),
            responses: BTreeMap::new(),
            running: BTreeMap::new(),
            ended: BTreeMap::new(),
            began_us,
            last_busy_us: 0,
        }
    }

    /// Hands a request to the filter, and returns its stream.
    pub(crate) fn send(&mut self, exchange: &Exchange) -> u32 {
        let id = self.host.new_id();
        let request = self.rules.request(exchange, id);
        let size = request.body.len();
        let route_rule = self.rules.route(exchange).rule;
        let data = StreamData { request, route_rule, ..StreamData::default() };
        self.host.streams.borrow_mut().insert(id, data);

        self.host.context.set(id);
        let mut stream = self.root.create_http_context(id);
        let mut turn = stream.on_http_request_headers(size == 0);
        if size > 0 {
            turn = stream.on_http_request_body(size, true);
        }
        self.open.insert(id, stream);

        // If the filter lets the request pass at once, there is nothing more to play.
        if turn == Turn::Continue {
            self.end(id);
        } else {
            let response = RecordedResponse {
                // A request that failed or was cancelled has no status, and is played with a 502.
                message: rules::response(exchange.status.unwrap_or(502), &exchange.response),
                duration_us: exchange.duration_us.clamp(1, BUSY_US_MAX),
            };
            self.responses.insert(id, response);
            self.carry_messages();
        }
        id
    }

    /// The client of `stream` leaves before its response.
    pub(crate) fn hang_up(&mut self, stream: u32) {
        self.host.context.set(stream);
        self.host.stream(|data| data.code_details = "downstream_remote_disconnect");
        self.end(stream);
        self.carry_messages();
    }

    /// What the filter has done with `stream` so far.
    pub(crate) fn handling(&self, stream: u32) -> Handling {
        let open = self.host.streams.borrow().get(&stream).map(|data| data.handling.clone());
        open.or_else(|| self.ended.get(&stream).cloned()).unwrap_or_default()
    }

    /// Lets time pass until each client has its response.
    pub(crate) fn finish(&mut self) {
        let deadline_us = self.host.now_us.get() + 2 * BUSY_US_MAX;
        while !self.open.is_empty() && self.host.now_us.get() < deadline_us {
            self.advance(TICK_US);
        }
    }

    pub(crate) fn wait(&mut self, us: u64) {
        self.wait_until(self.host.now_us.get() + us);
    }

    pub(crate) fn wait_until(&mut self, time_us: u64) {
        let time_us = time_us.min(self.began_us + PLAYED_US_MAX);
        while let left_us @ 1.. = time_us.saturating_sub(self.host.now_us.get()) {
            // Tick as Envoy does while requests run. Then go by seconds until leases and locks have
            // ended, and only then leap.
            let step_us = match self.root.executions_in_flight() {
                1.. => TICK_US,
                0 if self.host.now_us.get() < self.last_busy_us + BUSY_US_MAX => SECOND_US,
                0 => LEAP_US,
            };
            self.advance(step_us.min(left_us));
        }
    }

    /// Lets up to `max_us` pass. It stops early at the service's next response.
    fn advance(&mut self, max_us: u64) {
        let before_us = self.host.now_us.get();
        let next_response_us = self.running.keys().next().map_or(u64::MAX, |(due_us, _)| *due_us);
        let now_us = next_response_us.min(before_us + max_us);
        self.host.now_us.set(now_us);
        self.server.clock.advance(now_us - before_us);
        self.server.ping();
        if self.root.executions_in_flight() > 0 {
            self.last_busy_us = now_us;
        }

        while let Some(next) = self.running.first_entry() {
            let (due_us, stream) = *next.key();
            if due_us > now_us {
                break;
            }

            let RunningRequest { token, response } = next.remove();
            match token {
                Some(token) => self.end_call(token, response),
                None => self.respond(stream, response),
            }
        }

        self.host.context.set(ROOT);
        self.root.on_tick();
        self.carry_messages();
    }

    /// Delivers the filter's messages until it sends no more, and ends each stream that has a
    /// result.
    fn carry_messages(&mut self) {
        while self.host.is_woken.get() || !self.host.outgoing.borrow().is_empty() {
            self.host.context.set(ROOT);
            self.root.on_queue_ready(0);
            for outgoing in self.host.outgoing.take() {
                self.deliver(outgoing);
            }
        }

        for stream in Vec::from_iter(self.open.keys().copied()) {
            let result = self.host.streams.borrow()[&stream].handling.result;
            if result != ClientResult::Uncounted {
                self.end(stream);
            }
        }
    }

    /// The server replies at once. The service takes as long as it did in the recording.
    fn deliver(&mut self, outgoing: Outgoing) {
        match outgoing {
            Outgoing::ToServer { token, is_batch, body } => {
                let body = if is_batch { self.server.apply(&body) } else { Some(Vec::new()) };
                let status = if body.is_some() { 200 } else { 400 };
                let reply = Message { body, ..Message::default() };
                self.end_call(token, rules::response(status, &reply));
            }
            Outgoing::ToService { token, stream } => {
                let recorded = self.responses.remove(&stream).unwrap_or_default();
                let due_us = self.host.now_us.get() + recorded.duration_us;
                let request = RunningRequest { token, response: recorded.message };
                self.running.insert((due_us, stream), request);
            }
        }
    }

    /// Gives the filter the response to its call `token`.
    fn end_call(&mut self, token: u32, response: WireMessage) {
        let headers = response.headers.len();
        let size = response.body.len();
        self.host.call_response.replace(response);
        self.host.context.set(ROOT);
        self.root.on_http_call_response(token, headers, size);
    }

    /// Gives the filter a response on the client's own stream. That is the way under an *attached*
    /// rule, where Envoy's router has sent the request.
    fn respond(&mut self, id: u32, response: WireMessage) {
        let Some(stream) = self.open.get_mut(&id) else { return };
        let size = response.body.len();

        self.host.context.set(id);
        self.host.stream(|data| (data.response, data.code_details) = (response, "via_upstream"));
        stream.on_http_response_headers(size == 0);
        if size > 0 {
            stream.on_http_response_body(size, true);
        }
    }

    fn end(&mut self, id: u32) {
        let Some(mut stream) = self.open.remove(&id) else { return };
        self.host.context.set(id);
        stream.on_log();
        self.responses.remove(&id);
        if let Some(data) = self.host.streams.borrow_mut().remove(&id) {
            self.ended.insert(id, data.handling);
        }
    }
}
