//! Runs the engine's commands: answers HTTP streams, or resumes their requests and responses.
//!
//! The *engine* is the state machine that decides about a worker's requests. It does no I/O, so the
//! root context runs its commands here. A request's *stream* is paused meanwhile, and its client
//! may have hung up. Each command therefore checks the [`RequestState`] first, which also keeps a
//! request from being both answered and sent upstream.

use latchkey_core::http::classify::Meaning;
use latchkey_core::http::hint::Hint;
use latchkey_core::record::FinalKind;
use latchkey_core::request::age;

use super::Running;
use super::calls::Pending;
use crate::engine::{Command, Forward, Input};
use crate::filter::headers::{FreshMarks, disable_retries, mark_fresh, set_hint};
use crate::filter::host::{Host, Map};
use crate::filter::shared::{REDIRECT_MARKER, RequestState, Sent};
use crate::filter::{access_log, reply};
use crate::request::value;
use crate::responses::{BYPASSED, EXECUTED, HttpResponse, REPLAYED};

impl Running {
    /// Runs a command. Usually returns `None`. If a call or a request could not be sent, returns
    /// that failure as an input for the engine.
    pub(super) fn run_command(&mut self, command: Command) -> Option<Input> {
        match command {
            Command::CallState { batch, body, timeout_ms } => {
                self.call_server(Pending::State { batch }, &body, timeout_ms)
            }
            Command::CallUpstream { execution, call } => {
                if let Some(stream) = self.engine.stream_of(execution) {
                    self.shared.timings.start_upstream(self.host.as_ref(), stream);
                }
                let token = self.call_upstream(&call);
                self.track_call(token, Pending::Upstream { execution })
            }
            Command::Answer { stream, mut answer, attempt } => {
                self.respond(stream, &mut answer, attempt);
                None
            }
            Command::AnswerAll { mut streams, mut answer } => {
                // `streams` are duplicates that have waited for one request. Answer one per
                // command.
                let stream = streams.pop()?;
                self.respond(stream, &mut answer, None);
                // Requeue the unanswered duplicates at the back, so that they do not delay another
                // client's payment.
                self.backlog.push(Command::AnswerAll { streams, answer });
                None
            }
            Command::Forward { stream, execution, forward } => {
                self.forward(stream, execution, &forward)
            }
            Command::Release { stream, unstored, expose, hint } => {
                self.release(stream, FreshMarks { unstored, expose }, hint);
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
                self.shared.observations.push_waited(&self.shared.metrics, waited);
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
            Command::Debug(message) => {
                self.host.debug(&format!("latchkey: {message}"));
                None
            }
        }
    }

    /// Runs `action` in the context of `stream`. Returns false if the stream is gone, or its
    /// request is not in one of `states`.
    fn in_stream_context(
        &self,
        stream: u32,
        states: &[RequestState],
        action: impl FnOnce(&dyn Host),
    ) -> bool {
        let Some(request_state) = self.shared.request_state(stream) else { return false };
        if !states.contains(&request_state) || !self.host.set_effective_context(stream) {
            return false;
        }

        action(self.host.as_ref());
        self.host.set_effective_context(self.id);
        true
    }

    /// Gives `response` to the client of `stream`, if that client still waits.
    fn respond(&self, stream: u32, response: &mut HttpResponse, attempt: Option<u32>) {
        if self.shared.config.mark_first_responses {
            response.mark_first();
        }
        if response.outcome == REPLAYED {
            age::set_age(&mut response.headers, self.host.unix_s());
        }
        // Pick this client's `Retry-After`.
        response.add_retry_after(self.shared.next_jitter());

        let states = [RequestState::Waiting, RequestState::ResponsePaused];
        self.in_stream_context(stream, &states, |host| {
            self.send_response(host, stream, response, attempt);
        });
    }

    /// Adapts `response` to the client of the active `stream`, counts it, and sends it.
    fn send_response(
        &self,
        host: &dyn Host,
        stream: u32,
        response: &mut HttpResponse,
        attempt: Option<u32>,
    ) {
        let shared = &self.shared;
        shared.timings.log(host, stream);

        // A replay may need this request's JSON-RPC ids, or be redacted for a webhook's sender.
        let mut adapted = shared.adapt_replay(host, stream, response);
        let response = adapted.as_mut().unwrap_or(response);
        if response.has_key_succeeded && response.outcome == REPLAYED {
            shared.results.note_meaning(stream, Meaning::Final(FinalKind::Succeeded));
        }
        shared.results.end(stream, || response.result());

        // The client may need errors as gRPC-Web, Connect or HTML.
        let mut translated = shared.translate_error(stream, response);
        let response = translated.as_mut().unwrap_or(response);
        let gets_route_headers =
            shared.take_reply_headers(stream).is_some() && !response.is_problem;
        let is_paused = shared.remove_stream(stream) == Some(RequestState::ResponsePaused);
        shared.save_content_type(stream, response);
        access_log::set_outcome(host, response.outcome, attempt);

        // If the upstream's own response is paused in Envoy, this one takes its place.
        if is_paused {
            reply::replace(host, response);
        } else {
            reply::send_with(host, response, |sent| {
                if gets_route_headers {
                    shared.save_reply_headers(stream, reply::SentHeaders::of(sent));
                }
            });
        }
    }

    /// Lets Envoy's router send a paused request, with Latchkey's headers. Returns `None` on
    /// success, and [`Input::NotForwarded`] if the stream no longer waits.
    fn forward(&self, stream: u32, execution: u64, forward: &Forward) -> Option<Input> {
        let response_body_max_bytes = forward.response_body_max_bytes as usize;
        let sent = Sent { execution, response_body_max_bytes };

        let is_forwarded = self.in_stream_context(stream, &[RequestState::Waiting], |host| {
            for name in &forward.remove {
                host.remove_header(Map::RequestHeaders, name);
            }
            for (name, value) in &forward.set {
                host.set_header(Map::RequestHeaders, name, &value::bytes(value));
            }

            access_log::set_attempt(host, forward.attempt);
            self.shared.timings.start_next_step(host, stream);
            // If Envoy follows a redirect itself, it starts a new stream. That stream finds its
            // execution by this filter state.
            host.declare_for_request(REDIRECT_MARKER);
            let marker = self.shared.encode_redirect_marker(sent, &forward.key_echo);
            host.set_property(REDIRECT_MARKER, &marker);

            self.shared.set_request_state(stream, RequestState::Sent(sent));
            host.resume_request();
        });

        (!is_forwarded).then_some(Input::NotForwarded { execution })
    }

    /// Lets the upstream's response, which `stream` has paused, go on to the client. At most one of
    /// the two blocks runs, depending on the request's state.
    fn release(&self, stream: u32, marks: FreshMarks, hint: Option<Hint>) {
        // Resume a streamed response without changing its headers, because the client already has
        // them.
        self.in_stream_context(stream, &[RequestState::Ending], |host| {
            self.shared.remove_stream(stream);
            self.shared.results.end(stream, || EXECUTED);
            host.resume_response();
        });

        self.in_stream_context(stream, &[RequestState::ResponsePaused], |host| {
            self.shared.timings.log(host, stream);
            self.shared.remove_stream(stream);
            self.shared.results.end(stream, || EXECUTED);

            access_log::set_outcome(host, EXECUTED, None);
            mark_fresh(host, &self.shared.config, marks);
            set_hint(host, hint);
            host.resume_response();
        });
    }

    /// Lets the request of `stream` go upstream unguarded, because no server has answered. With
    /// `sent_once`, Envoy does not retry it.
    fn pass(&self, stream: u32, sent_once: bool) {
        self.in_stream_context(stream, &[RequestState::Waiting], |host| {
            if sent_once {
                disable_retries(host);
            }
            self.shared.set_request_state(stream, RequestState::Unguarded);
            self.shared.timings.log(host, stream);
            self.shared.results.end(stream, || BYPASSED);
            access_log::set_outcome(host, BYPASSED, None);
            host.resume_request();
        });
    }
}
