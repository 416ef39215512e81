//! The end of a stream: counts its request, and tells the engine if the stream has ended early.

use super::{Response, Stream, StreamState};
use crate::engine::{CallResult, Input};
use crate::filter::shared::{RequestState, Sent};

impl Stream {
    /// The stream is over. If the filter has not answered it, its client has hung up, or Envoy has
    /// answered.
    pub fn on_log(&mut self) {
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
}
