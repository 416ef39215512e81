//! The end of a stream: counts its request, and tells the engine if the stream has ended early.
//!
//! A *stream* is one client's request and its response. The *engine* outlives it, and has to tell
//! the server how a request has ended that was sent upstream. If the response is missing or was cut
//! short, the engine usually gets no status. That makes the outcome *unknown*: the request may or
//! may not have taken effect. Envoy's *response code details* say why the stream has ended.

use latchkey_core::http::classify::is_ended_by_client;

use super::attributes::INTERNAL_REDIRECT;
use super::{Response, Stream, StreamState};
use crate::engine::{CallResult, Input};
use crate::filter::shared::{RequestState, Sent};

impl Stream {
    /// The stream is over. If the filter has not answered it, its client has hung up, or Envoy has
    /// answered.
    pub fn on_log(&mut self) {
        self.unpark();
        let Some(shared) = self.shared.clone() else { return };

        if let Some(effect) = self.effect.take() {
            shared.metrics.add_open_requests(effect, -1);
        }
        if std::mem::take(&mut self.may_be_observed)
            && let Some(revision) = &shared.revision
        {
            revision.end_observing();
        }
        self.release_body_charge();
        if let StreamState::Choosing(_) = self.state {
            shared.uploads.take(self.id);
        }

        self.report_event(&shared);
        if let Some(missed) = self.missed.take() {
            shared.results.count_missed(missed, self.response_status());
        }
        shared.results.end(self.id, || self.unanswered_result());

        let state = std::mem::replace(&mut self.state, StreamState::Answered(None));
        if let StreamState::Observed(observed) = state {
            // After an internal redirect, the new stream reports the request, so do not report it
            // twice.
            if self.response_code_details() != INTERNAL_REDIRECT {
                self.end_observation(&shared, *observed);
            }
            return;
        }

        let request_state = shared.remove_stream(self.id);
        if let Some(input) = self.input_for_end(state, request_state) {
            shared.mailbox.put(self.host.as_ref(), input);
        }
    }

    /// What the engine must learn about a stream that has ended, if anything. `state` is how far
    /// the stream itself has come, and `request_state` what the engine has done with its request.
    fn input_for_end(
        &self,
        state: StreamState,
        request_state: Option<RequestState>,
    ) -> Option<Input> {
        match (state, request_state) {
            (StreamState::Responding { sent, response }, _) => {
                Some(self.ended_while_buffering(sent, response))
            }
            (StreamState::Streaming { sent, response, .. }, _) => {
                Some(self.ended_while_streaming(sent, response))
            }
            (StreamState::Submitted, Some(RequestState::Sent(sent))) => {
                Some(self.ended_before_response(sent))
            }
            (StreamState::Submitted, Some(RequestState::Waiting))
            | (StreamState::ResponsePaused, Some(RequestState::ResponsePaused)) => {
                // The client was waiting for the engine, which can no longer answer it.
                Some(Input::StreamGone { stream: self.id })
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
            ) => None,
        }
    }

    /// Handles a stream that has ended after its request was forwarded, without any response.
    fn ended_before_response(&self, sent: Sent) -> Input {
        let execution = sent.execution;
        if self.response_code_details() == INTERNAL_REDIRECT {
            // Envoy follows a redirect itself, and continues the request in a new stream.
            return Input::Redirected { execution };
        }

        // No status means that the outcome is unknown.
        let answer = CallResult::Ended { status: None, headers: Vec::new(), body: Vec::new() };
        Input::Responded { execution, answer, whole: true, is_paused: false }
    }

    /// Handles a stream that has ended while Envoy buffered its response.
    fn ended_while_buffering(&self, sent: Sent, mut response: Response) -> Input {
        // If the response only overflowed Envoy's buffers, its status still decides the outcome.
        // Otherwise drop the status, which makes the outcome unknown.
        if self.response_code_details() != b"response_payload_too_large" {
            response.status = None;
        }
        response.into_incomplete(sent.execution)
    }

    /// Handles a stream that has ended before the filter saw the end of its response. The outcome
    /// is unknown, unless the service is known to have finished the response.
    fn ended_while_streaming(&self, sent: Sent, mut response: Response) -> Input {
        let details = self.response_code_details();
        // If the client hung up, the response's status still decides the outcome, provided that the
        // service sent `Content-Length`: that shows that it had already produced the whole
        // response.
        let has_only_client_left =
            response.content_length().is_some() && is_ended_by_client(&details);
        // A response that outgrew the buffer limit was paused first, and then streamed. When a
        // paused body continues, trailers that Envoy already has skip this filter
        // (`commonContinue`), so the filter misses the end. `via_upstream` shows that nothing has
        // cut it short.
        let has_ended_unseen =
            response.size > sent.response_body_max_bytes && details == b"via_upstream";

        if !has_only_client_left && !has_ended_unseen {
            response.status = None;
        }
        response.into_incomplete(sent.execution)
    }
}
