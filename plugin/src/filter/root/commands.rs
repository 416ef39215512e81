//! Runs the engine's commands: answers HTTP streams, or resumes their requests and responses.

use latchkey_core::http::classify::Meaning;
use latchkey_core::http::hint::Hint;
use latchkey_core::record::FinalKind;
use latchkey_core::request::age;

use super::{Pending, Running};
use crate::engine::{Command, Forward, Input};
use crate::filter::host::{Host, Map};
use crate::filter::reply;
use crate::filter::shared::{PASS_STATE, RequestState, Sent, log, mark_fresh, send_once};
use crate::request::value;
use crate::responses::{BYPASSED, EXECUTED, HttpResponse, REPLAYED};

impl Running {
    /// Runs a command. If Envoy rejects it, returns that as an input for the engine.
    pub(super) fn run(&mut self, command: Command) -> Option<Input> {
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
}
