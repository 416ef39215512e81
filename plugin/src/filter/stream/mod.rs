//! Envoy's callbacks for one request: buffers its body, and in `attached` mode handles its response.
//!
//! A stream is in exactly one [`StreamState`]. It answers at most once and never resumes itself: Envoy
//! would send a request twice or crash if a callback did both. A guarded stream pauses in every
//! callback until the root context has decided, since one Continue would send the request upstream.
//! The stream finds the decision in [`Shared`] at its next callback.

mod choosing;
mod copy;
mod counting;
mod events;
mod observe;

pub(super) use choosing::would_pass;

use std::rc::Rc;

use latchkey_core::config::{Execute, ExecuteTo, ResponseRule, Rule, RuleMode};
use latchkey_core::http::classify::{ATTEMPTS_HEADER, DETAILS_HEADER};
use latchkey_core::http::problem::Problem;
use latchkey_core::http::retry_after::Backoff;
use latchkey_core::http::rpc::{self, LAST_FRAME_MAX_BYTES};
use latchkey_core::request::age;
use latchkey_core::request::find_key::Arrived;
use latchkey_core::request::headers::{
    EXPOSE, NO_PER_TRY_TIMEOUT, is_ours_in_responses, is_spoofed, may_be_reserved, ours,
};
use latchkey_core::request::key_echo::KeyEcho;
use latchkey_core::request::misses::{self, Missed, Reached};

use super::bodies::Bodies;
use super::host::{Buffer, Host, Map, Turn, response};
use super::observations::Copied;
use super::reply;
use super::results::Origin;
use super::shared::{PASS_STATE, RequestState, Sent, Shared, log, send_once};
use crate::engine::{CallResult, Input};
use crate::metric::Metric;
use crate::request::{self, Admission, Attributes, BodySoFar, Decision, Headers, Plan};
use crate::responses::{self, HttpResponse, Reader};

/// How far the filter has processed one HTTP request and its response.
enum StreamState {
    /// The request headers have not arrived.
    New,
    /// The filter has nothing more to do for this request.
    Passed,
    /// The request passes unguarded although it has a key. Its response is marked `bypassed`.
    Bypassed,
    /// The filter needs the request's body to choose a rule.
    Choosing(choosing::Choosing),
    /// Observe mode: the request passes unchanged, and the filter copies the body.
    Observing { plan: Box<Plan>, body: Copied },
    /// Observe mode: the request has passed unchanged, and its response has not ended yet.
    Observed(Box<observe::Observed>),
    /// The filter buffers the request body.
    Buffering { plan: Box<Plan>, cluster: Option<String>, size: usize },
    /// The root context has the complete request, and decides whether it is sent upstream.
    Submitted,
    /// The filter buffers the response.
    Responding { sent: Sent, answer: Response },
    /// The response goes to the client as it comes. The filter keeps a copy while that is small enough.
    Streaming { sent: Sent, answer: Response, body: Option<Copied> },
    /// The filter pauses the response until the root context resumes or replaces it.
    ResponsePaused,
    /// The client has a response. Holds its status if this stream, and not the root context, sent the response.
    Answered(Option<u16>),
}

/// How much of a request's body has arrived by the time its rule is known.
struct Progress {
    /// The size of the body in Envoy's buffer.
    buffered: usize,
    /// A copy of the part of the body that has already gone upstream.
    passed: Option<Copied>,
    is_whole: bool,
}

/// The status, headers and body size of the response to a forwarded request.
#[derive(Clone)]
struct Response {
    status: Option<u16>,
    headers: Vec<(String, Vec<u8>)>,
    size: usize,
}

/// The filter's Proxy-Wasm context for one HTTP request.
pub struct Stream {
    id: u32,
    host: Rc<dyn Host>,
    shared: Option<Rc<Shared>>,
    state: StreamState,
    /// The bytes of the incomplete request body that are charged to the memory limit in [`Shared::arriving`].
    arrived: Option<usize>,
    /// Set during the callback that chooses an upload's rule: its body so far, of which Envoy shows only the last piece.
    held_body: Option<Vec<u8>>,
    has_origin: bool,
    /// Whether the request's rule uses attached mode, in which Envoy's router sends the request.
    is_attached: bool,
    event: Option<Box<events::Event>>,
    /// Set if the client needs errors as gRPC-Web, Connect or HTML, and not as problem details.
    reader: Option<Reader>,
    /// The index of the request's rule, once that is known.
    rule: Option<usize>,
    /// Why no rule guards the request. It is counted at its end, when its status is known.
    missed: Option<Missed>,
}

struct HostAttributes<'a>(&'a dyn Host);

impl Attributes for HostAttributes<'_> {
    fn get(&self, path: &[&str]) -> Option<Vec<u8>> {
        self.0.property(path)
    }
}

// === impl Stream ===

impl Stream {
    pub(super) fn new(id: u32, host: Rc<dyn Host>, shared: Option<Rc<Shared>>) -> Self {
        Self {
            id,
            host,
            shared,
            state: StreamState::New,
            arrived: None,
            held_body: None,
            has_origin: false,
            is_attached: false,
            event: None,
            reader: None,
            rule: None,
            missed: None,
        }
    }

    /// The request's headers are here.
    pub fn request_headers(&mut self, end_of_stream: bool) -> Turn {
        let Some(shared) = self.shared.clone() else {
            return self.reject(&responses::overloaded(Backoff::default()), None);
        };
        if let Some(sent) = self.redirected(&shared) {
            shared.set_request_state(self.id, RequestState::Sent(sent));
            let input = Input::Adopted { execution: sent.execution, stream: self.id };
            shared.mailbox.put(self.host.as_ref(), input);
            self.state = StreamState::Submitted;
            // Disable retries again: the router removed its `x-envoy-` headers when it sent the first hop.
            send_once(self.host.as_ref());
            self.host.set_header(
                Map::RequestHeaders,
                NO_PER_TRY_TIMEOUT.0,
                NO_PER_TRY_TIMEOUT.1.as_bytes(),
            );
            return Turn::Continue;
        }
        let headers = Headers(self.host.map(Map::RequestHeaders));
        self.has_origin = headers.first("origin").is_some();
        self.reader = Reader::of_request(|name| headers.first(name));
        if shared.guards {
            self.remove_all(Map::RequestHeaders, &headers.0, |name| {
                is_spoofed(name, &shared.config.rules)
            });
        }
        let attributes = HostAttributes(self.host.as_ref());
        let arrived = if end_of_stream { Arrived::Whole } else { Arrived::Headers };
        let admission = request::admit_with(
            &shared.config,
            headers,
            &attributes,
            BodySoFar { arrived, bytes: &[] },
        );
        self.follow(
            &shared,
            admission,
            Progress { buffered: 0, passed: None, is_whole: end_of_stream },
        )
    }

    fn follow(
        &mut self,
        shared: &Shared,
        Admission { rule, decision, unguarded }: Admission,
        progress: Progress,
    ) -> Turn {
        self.rule = rule;
        if let Some((reached, headers)) = &unguarded
            && rule.is_none()
        {
            self.missed = misses::why(&shared.config, &headers.0, *reached);
        }
        let (index, rule) = (rule, rule.and_then(|index| shared.config.rules.get(index)));
        if let Some((index, rule)) = index.zip(rule)
            && !matches!(decision, Decision::ReadBody(_))
        {
            self.host.set_property(log::RULE, rule.name.as_bytes());
            if rule.is_for_events() && rule.mode == RuleMode::Enforce {
                self.expect_event(shared, index, rule);
            }
        }
        match (decision, rule) {
            (Decision::ReadBody(request), _) => {
                self.expect_body(shared, request, index.unwrap_or_default())
            }
            (Decision::Pass, _) => self.pass(),
            (Decision::Unmatched, _) => {
                shared.metrics.count(Metric::Unmatched);
                if unguarded
                    .is_some_and(|(_, headers)| misses::has_key_header(&shared.config, &headers.0))
                {
                    shared.results.count(Origin::default(), "unmatched");
                }
                log::answered(self.host.as_ref(), "unmatched", None);
                self.pass()
            }
            (Decision::Unkeyed, _) => {
                self.pass_unguarded(shared, Reached::NoKey, unguarded.map(|(_, headers)| headers))
            }
            (Decision::Bypass, _) => self.pass_unguarded(shared, Reached::NoClient, None),
            (Decision::Reject(_), None) if !shared.guards => self.pass(),
            (Decision::Reject(problem), rule) => self.reject(&problem, rule),
            (Decision::Observe(plan), _) => self.observe(plan, progress),
            (Decision::ObserveRefused(problem), rule) => {
                if let Some(rule) = rule {
                    self.report_refused(shared, rule, &problem);
                }
                self.pass()
            }
            (Decision::Guard(_), None) => {
                self.reject(&responses::overloaded(Backoff::default()), None)
            }
            (Decision::Guard(plan), Some(rule)) => {
                self.guard(plan, rule, progress.buffered, progress.is_whole)
            }
        }
    }

    fn guard(
        &mut self,
        plan: Box<Plan>,
        rule: &Rule,
        buffered: usize,
        end_of_stream: bool,
    ) -> Turn {
        let direct = match &rule.execute {
            Execute::Detached { to: ExecuteTo::Direct, .. } => true,
            Execute::Detached { to: ExecuteTo::Cluster(_), .. } | Execute::Attached => false,
        };
        let cluster = if direct { route_cluster(self.host.as_ref()) } else { None };
        if direct && cluster.is_none() {
            // Let the request pass: its route is a redirect or a direct response, so it reaches no upstream.
            return self.pass();
        }
        let bodies = self.shared.as_ref().map(|shared| &shared.bodies);
        let expect = |bodies: &Bodies| bodies.expect(self.host.as_ref(), self.id, plan.rule());
        if !end_of_stream && bodies.is_some_and(expect) {
            return self.reject(&request::body_unavailable(), Some(rule));
        }
        if let Some(shared) = &self.shared {
            let client = plan.shown_client(rule, &shared.secrets);
            shared.results.begin(self.id, Origin { rule: self.rule, client });
        }
        if let (Some(reader), Some(shared)) = (self.reader, &self.shared) {
            shared.keep_reader(self.id, reader);
        }
        self.is_attached = rule.execute == Execute::Attached;
        if self.has_origin && self.is_attached {
            reply::keep_reader(self.host.as_ref());
        }
        self.state = StreamState::Buffering { plan, cluster, size: 0 };
        if buffered > 0 {
            self.request_body(buffered, end_of_stream)
        } else if end_of_stream {
            self.submit()
        } else {
            Turn::Pause
        }
    }

    /// Removes the `headers` of `map` that only the gateway may set.
    fn remove_all(
        &self,
        map: Map,
        headers: &[(Vec<u8>, Vec<u8>)],
        is_wrong: impl Fn(&str) -> bool,
    ) {
        let removable = headers.iter().filter(|(name, _)| may_be_reserved(name));
        let names = removable.filter_map(|(name, _)| std::str::from_utf8(name).ok());
        for name in names.filter(|name| is_wrong(name)) {
            self.host.remove_header(map, name);
        }
    }

    fn pass(&mut self) -> Turn {
        self.state = StreamState::Passed;
        Turn::Continue
    }

    /// The execution whose request Envoy has redirected to this stream, if it has.
    fn redirected(&self, shared: &Shared) -> Option<Sent> {
        // Skip the filter state lookup, which slows every request, unless a rule lets Envoy's
        // router send requests (attached mode). Only those are redirected internally.
        if !shared.attaches {
            return None;
        }
        self.read_pass().map(|(sent, _)| sent)
    }

    fn read_pass(&self) -> Option<(Sent, KeyEcho)> {
        self.shared.as_ref()?.read_pass(&self.host.property(&[PASS_STATE])?)
    }

    /// More of the request's body is here: `size` bytes in all.
    pub fn request_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
        self.uncount_body();
        match (&mut self.state, &self.shared) {
            (StreamState::Passed | StreamState::Bypassed | StreamState::Observed { .. }, _) => {
                Turn::Continue
            }
            (StreamState::Observing { .. }, _) => self.read_along(size, end_of_stream),
            (StreamState::Choosing(_), _) => self.choose(Some(size), end_of_stream),
            (StreamState::Buffering { plan, size: seen, .. }, Some(shared)) => {
                *seen = size;
                let shared = Rc::clone(shared);
                shared.bodies.came();
                let rule = shared.config.rules.get(plan.rule());
                match rule {
                    Some(rule) if size > rule.request_body_max_bytes as usize => {
                        self.reject_body(&request::too_large(rule), rule, size)
                    }
                    _ if end_of_stream => self.submit(),
                    _ if shared.arriving.add(plan.client(), size, &shared.config.limits) => {
                        self.arrived = Some(size);
                        Turn::Pause
                    }
                    _ => {
                        shared.mailbox.put(self.host.as_ref(), Input::Overloaded);
                        let backoff = rule.map(|it| it.retry.backoff).unwrap_or_default();
                        self.reject(&responses::overloaded(backoff), rule)
                    }
                }
            }
            (StreamState::Submitted, Some(shared)) if shared.is_sent_on(self.id) => Turn::Continue,
            (
                StreamState::New
                | StreamState::Buffering { .. }
                | StreamState::Submitted
                | StreamState::Responding { .. }
                | StreamState::Streaming { .. }
                | StreamState::ResponsePaused
                | StreamState::Answered(_),
                Some(_) | None,
            ) => Turn::Pause,
        }
    }

    fn uncount_body(&mut self) {
        if let (Some(shared), Some(bytes)) = (&self.shared, self.arrived.take()) {
            let client = if let StreamState::Buffering { plan, .. } = &self.state {
                plan.client()
            } else {
                choosing::UNKNOWN_CLIENT
            };
            shared.arriving.remove(client, bytes);
        }
    }

    /// The request's trailers are here. They end the body without another body callback.
    pub fn request_trailers(&mut self) -> Turn {
        self.uncount_body();
        match (&self.state, &self.shared) {
            (StreamState::Passed | StreamState::Bypassed | StreamState::Observed { .. }, _) => {
                Turn::Continue
            }
            (StreamState::Observing { .. }, _) => self.read_along(0, true),
            (StreamState::Choosing(_), _) => self.choose(None, true),
            (StreamState::Buffering { .. }, shared) => {
                if let Some(shared) = shared {
                    shared.bodies.came();
                }
                self.submit()
            }
            (StreamState::Submitted, Some(shared)) if shared.is_sent_on(self.id) => Turn::Continue,
            (
                StreamState::New
                | StreamState::Submitted
                | StreamState::Responding { .. }
                | StreamState::Streaming { .. }
                | StreamState::ResponsePaused
                | StreamState::Answered(_),
                Some(_) | None,
            ) => Turn::Pause,
        }
    }

    fn reject(&mut self, problem: &Problem, rule: Option<&Rule>) -> Turn {
        if let Some(shared) = &self.shared {
            shared.metrics.count(Metric::Rejected);
        }
        let usual = ResponseRule::default();
        let like = rule.map_or(&usual, |rule| &rule.responses);
        let mut answer = HttpResponse::problem(problem, like).exposed();
        self.count_result(answer.result());
        answer.draw(self.shared.as_ref().map_or(0, |shared| shared.lot()));
        if let Some(translated) = self.reader.and_then(|reader| answer.for_reader(reader)) {
            answer = translated;
            if let Some(shared) = &self.shared {
                shared.keep_type(self.id, &answer);
            }
        }
        log::answered(self.host.as_ref(), answer.outcome, None);
        self.state = StreamState::Answered(Some(answer.status));
        reply::send(self.host.as_ref(), &mut answer);
        Turn::Pause
    }

    /// Rejects a request of which `size` bytes of body are here.
    fn reject_body(&mut self, problem: &Problem, rule: &Rule, size: usize) -> Turn {
        self.search_event(rule, size);
        self.reject(problem, Some(rule))
    }

    /// Hands the complete request to the root context, which claims its key.
    fn submit(&mut self) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Submitted);
        let (StreamState::Buffering { plan, cluster, size }, Some(shared)) =
            (state, self.shared.clone())
        else {
            return Turn::Pause;
        };
        let Some(rule) = shared.config.rules.get(plan.rule()) else {
            return self.reject(&responses::overloaded(Backoff::default()), None);
        };
        let has_room = shared.make_room(plan.client(), size);
        // Reject the request unless its whole body can be copied: a truncated body would be a different request.
        let Some(body) = has_room.then(|| self.body_start(size)).flatten() else {
            return self.reject_overloaded(&shared, rule);
        };
        let execution = shared.new_execution();
        let guarded =
            plan.complete(&shared.config, &shared.secrets, execution, &shared.gateway, body);
        match guarded {
            Ok(Some(request)) => {
                self.name_event((!rule.key.is_credential).then_some(&request.claim.subject.key));
                shared.set_request_state(self.id, RequestState::Waiting);
                if let Some(recipient) = &request.recipient {
                    shared.keep_recipient(self.id, recipient.clone(), request.rule);
                }
                self.host.set_property(log::IDENTITY, request.identity.to_hex().as_bytes());
                shared.timings.start(self.host.as_ref(), self.id);
                let request = Box::new(request);
                let input = Input::Submit { stream: self.id, request, cluster };
                shared.mailbox.put(self.host.as_ref(), input);
                Turn::Pause
            }
            Ok(None) => self.pass_unguarded(&shared, Reached::NoKey, None),
            Err(problem) => self.reject_body(&problem, rule, size),
        }
    }

    /// The response's headers are here.
    pub fn response_headers(&mut self, end_of_stream: bool) -> Turn {
        if let (StreamState::Submitted, Some(shared)) = (&self.state, self.shared.clone()) {
            match shared.request_state(self.id) {
                Some(RequestState::Sent(sent)) => return self.respond(sent, end_of_stream),
                Some(RequestState::Unguarded) => self.state = StreamState::Bypassed,
                Some(
                    RequestState::Waiting | RequestState::ResponsePaused | RequestState::Ending,
                )
                | None => {
                    self.mend_replay(&shared);
                    self.mend_type(&shared);
                }
            }
        }
        if let (StreamState::Observed(observed), Some(shared)) = (&mut self.state, &self.shared) {
            observed.note_headers(self.host.as_ref(), shared);
        }
        if let (Some(_), Some(shared)) = (self.reader, self.shared.clone()) {
            self.mend_type(&shared);
        }
        if self.has_origin
            && matches!(self.state, StreamState::Submitted | StreamState::Answered(_))
        {
            reply::keep_one_permission(self.host.as_ref());
        }
        if let StreamState::Answered(Some(status)) = self.state {
            // Restore the error's status. Envoy answers anything that claims to be gRPC with 200,
            // which looks like a success.
            self.host.set_header(Map::ResponseHeaders, ":status", status.to_string().as_bytes());
        }
        if let StreamState::Bypassed = self.state {
            self.host.set_header(Map::ResponseHeaders, ours::STATUS, b"bypassed");
            self.host.add_header(Map::ResponseHeaders, EXPOSE.0, EXPOSE.1.as_bytes());
        }
        Turn::Continue
    }

    /// Removes the headers that the route has added to a replay a second time. Needed only if Envoy's router sends
    /// the requests (attached mode), because only then does the stored response include the route's headers.
    fn mend_replay(&self, shared: &Shared) {
        if let Some(sent) = shared.take_replayed(self.id).filter(|_| self.is_attached) {
            reply::undo_doubling(self.host.as_ref(), &sent);
        }
    }

    /// Restores the content type of the filter's own response.
    fn mend_type(&self, shared: &Shared) {
        match shared.take_type(self.id) {
            Some(Some(value)) => {
                self.host.set_header(Map::ResponseHeaders, "content-type", &value);
            }
            Some(None) => self.host.remove_header(Map::ResponseHeaders, "content-type"),
            None => {}
        }
    }

    /// Handles the response to a forwarded request. If it is too large to buffer or is a stream, it
    /// goes to the client as it comes.
    fn respond(&mut self, mut sent: Sent, end_of_stream: bool) -> Turn {
        let response = self.response();
        if response.status.is_some_and(|status| rpc::depends_on_body(status, &response.headers)) {
            // Buffer enough to read an RPC failure's status from the body, even if the rule stores no bodies.
            sent.response_body_max_bytes = sent.response_body_max_bytes.max(LAST_FRAME_MAX_BYTES);
        }
        let is_too_large = response.length().is_some_and(|it| it > sent.response_body_max_bytes);
        let streams = is_too_large || responses::is_stream(&response.headers);
        self.state = StreamState::Responding { sent, answer: response };
        if streams && !end_of_stream {
            self.stream_through(!is_too_large)
        } else if end_of_stream {
            self.pause_response()
        } else {
            Turn::Pause
        }
    }

    /// The response's headers, plus Envoy's response code details and attempt count. Removes the
    /// headers that only Latchkey may set.
    fn response(&self) -> Response {
        let pairs = self.host.map(Map::ResponseHeaders);
        self.remove_all(Map::ResponseHeaders, &pairs, is_ours_in_responses);
        let (status, mut headers) = response(pairs);
        headers.retain(|(name, _)| !name.starts_with("x-latchkey-"));
        if let Some((_, key_echo)) = self.read_pass() {
            for name in key_echo.restore(&mut headers) {
                reply::set_lines(self.host.as_ref(), &name, &headers);
            }
        }
        age::note_arrival(&mut headers, self.host.unix_s());
        headers.extend(self.who_answered());
        Response { status, headers, size: 0 }
    }

    fn who_answered(&self) -> Vec<(String, Vec<u8>)> {
        let details = self.host.property(&["response", "code_details"]).unwrap_or_default();
        // Envoy encodes an integer property as eight bytes, little-endian.
        let attempts = self
            .host
            .property(&["upstream", "request_attempt_count"])
            .and_then(|bytes| Some(u64::from_le_bytes(bytes.try_into().ok()?)));
        let attempts = attempts.map_or_else(Vec::new, |count| count.to_string().into_bytes());
        vec![(DETAILS_HEADER.to_owned(), details), (ATTEMPTS_HEADER.to_owned(), attempts)]
    }

    /// More of the response's body is here: `size` bytes in all.
    pub fn response_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
        match (&mut self.state, &self.shared) {
            (StreamState::Responding { sent, answer }, Some(_)) => {
                answer.size = size;
                if size > sent.response_body_max_bytes {
                    self.stream_through(false);
                    self.copy(0, end_of_stream)
                } else if end_of_stream {
                    self.pause_response()
                } else {
                    Turn::Pause
                }
            }
            (StreamState::Streaming { .. }, _) => self.copy(size, end_of_stream),
            (StreamState::Observed(observed), _) => {
                observed.note_body(self.host.as_ref(), size);
                Turn::Continue
            }
            (StreamState::ResponsePaused, _) => self.stay_paused(),
            (
                StreamState::New
                | StreamState::Passed
                | StreamState::Bypassed
                | StreamState::Choosing(_)
                | StreamState::Observing { .. }
                | StreamState::Buffering { .. }
                | StreamState::Submitted
                | StreamState::Responding { .. }
                | StreamState::Answered(_),
                _,
            ) => Turn::Continue,
        }
    }

    /// The response's trailers are here. They end the body without another body callback.
    pub fn response_trailers(&mut self) -> Turn {
        match self.state {
            StreamState::Responding { .. } => self.pause_response(),
            StreamState::Streaming { .. } => self.copy(0, true),
            StreamState::ResponsePaused => self.stay_paused(),
            StreamState::New
            | StreamState::Passed
            | StreamState::Bypassed
            | StreamState::Choosing(_)
            | StreamState::Observing { .. }
            | StreamState::Observed { .. }
            | StreamState::Buffering { .. }
            | StreamState::Submitted
            | StreamState::Answered(_) => Turn::Continue,
        }
    }

    /// Keeps the response paused until the root context has resumed it.
    fn stay_paused(&mut self) -> Turn {
        let request_state = self.shared.as_ref().and_then(|shared| shared.request_state(self.id));
        match request_state {
            Some(RequestState::ResponsePaused | RequestState::Ending) => Turn::Pause,
            Some(RequestState::Waiting | RequestState::Sent(_) | RequestState::Unguarded)
            | None => {
                self.state = StreamState::Passed;
                Turn::Continue
            }
        }
    }

    /// Pauses the complete response until its outcome is stored.
    fn pause_response(&mut self) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::ResponsePaused);
        let (StreamState::Responding { sent, answer }, Some(shared)) = (state, &self.shared) else {
            return Turn::Pause;
        };
        let execution = sent.execution;
        let Response { status, headers, size } = answer;
        let body =
            if size == 0 { Vec::new() } else { self.host.buffer(Buffer::ResponseBody, size) };
        let whole = body.len() == size;
        shared.set_request_state(self.id, RequestState::ResponsePaused);
        shared.timings.next(self.host.as_ref(), self.id);
        let answer = CallResult::Ended { status, headers, body };
        let input = Input::Responded { execution, answer, whole, is_paused: true };
        shared.mailbox.put(self.host.as_ref(), input);
        Turn::Pause
    }

    /// The stream is over. If the filter has not answered it, its client has hung up, or Envoy has
    /// answered.
    pub fn over(&mut self) {
        let Some(shared) = self.shared.clone() else { return };
        self.uncount_body();
        if let StreamState::Choosing(_) = self.state {
            shared.uploads.take(self.id);
        }
        self.report_event(&shared);
        if let Some(missed) = self.missed.take() {
            shared.results.count_missed(missed, self.response_status());
        }
        shared.results.end(self.id, || self.result_without_answer());
        let state = std::mem::replace(&mut self.state, StreamState::Answered(None));
        if let StreamState::Observed(observed) = state {
            // After an internal redirect, the new stream reports the request, so do not report it twice.
            if self.details() != b"internal_redirect" {
                self.report(&shared, *observed);
            }
            return;
        }
        let input = match (state, shared.forget(self.id)) {
            (StreamState::Responding { sent: Sent { execution, .. }, answer }, _) => {
                // If the response only overflowed Envoy's buffers, its status is still known.
                let known = self.details() == b"response_payload_too_large";
                let Response { status, headers, .. } = answer;
                let status = status.filter(|_| known);
                let answer = CallResult::Ended { status, headers, body: Vec::new() };
                Input::Responded { execution, answer, whole: false, is_paused: false }
            }
            (StreamState::Streaming { sent, answer, .. }, _) => self.cut_short(sent, answer),
            (StreamState::Submitted, Some(RequestState::Sent(Sent { execution, .. }))) => {
                if self.details() == b"internal_redirect" {
                    Input::Redirected { execution }
                } else {
                    let answer =
                        CallResult::Ended { status: None, headers: Vec::new(), body: Vec::new() };
                    Input::Responded { execution, answer, whole: true, is_paused: false }
                }
            }
            (StreamState::Submitted, Some(RequestState::Waiting))
            | (StreamState::ResponsePaused, Some(RequestState::ResponsePaused)) => {
                Input::StreamGone { stream: self.id }
            }
            (
                StreamState::New
                | StreamState::Passed
                | StreamState::Bypassed
                | StreamState::Choosing(_)
                | StreamState::Observing { .. }
                | StreamState::Observed { .. }
                | StreamState::Buffering { .. }
                | StreamState::Submitted
                | StreamState::ResponsePaused
                | StreamState::Answered(_),
                _,
            ) => return,
        };
        shared.mailbox.put(self.host.as_ref(), input);
    }

    fn response_status(&self) -> Option<u16> {
        let bytes = self.host.property(&["response", "code"])?;
        u16::try_from(u64::from_le_bytes(bytes.try_into().ok()?)).ok().filter(|status| *status > 0)
    }

    fn details(&self) -> Vec<u8> {
        self.host.property(&["response", "code_details"]).unwrap_or_default()
    }
}

/// The cluster that the route chose, if it leads to one.
fn route_cluster(host: &dyn Host) -> Option<String> {
    host.property(&["xds", "cluster_name"])
        .and_then(|name| String::from_utf8(name).ok())
        .filter(|name| !name.is_empty())
}
