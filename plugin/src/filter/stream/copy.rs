//! Lets an upstream's response go to its client as it comes, because it is a stream of events or
//! too large to buffer. Its outcome is known, and stored for retries, only when it has ended.
//!
//! The filter keeps a copy, and stores that if it fits the rule's limit. Of a larger response, it
//! stores the status. It hands either through a *mailbox* to the worker's engine, which reports it
//! to the server. This happens only if Envoy's router has sent the request (attached mode).

use latchkey_core::http::classify::Origin;
use latchkey_core::http::hint::Hint;

use super::{Stream, StreamState};
use crate::engine::Input;
use crate::filter::access_log;
use crate::filter::headers::{FreshMarks, mark_fresh, set_hint};
use crate::filter::host::{Buffer, Turn, read_buffer};
use crate::filter::observations::BodyCopy;
use crate::filter::shared::{RequestState, Sent};
use crate::responses::EXECUTED;

/// What the filter keeps of a streamed response, to store it.
#[derive(Clone, Copy)]
pub(super) enum Keep {
    Body,
    /// The body is already known to be too large.
    StatusOnly,
}

impl Stream {
    /// Lets the response's headers go on to the client, counts the request as executed, and changes
    /// the state from `Responding` to `Streaming`.
    pub(super) fn start_streaming(&mut self, keep: Keep) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Passed);
        let StreamState::Responding { sent, response } = state else { return Turn::Continue };
        let Some(shared) = &self.shared else { return Turn::Continue };
        let host = self.host.as_ref();

        shared.timings.log(host, self.id);
        shared.remove_stream(self.id);

        // The client may leave before the body's end, so the status and headers alone decide
        // whether the statistics count a success or a failure.
        let head = response.clone().with_body(Vec::new());
        if let Some(status) = response.status
            && let Some(rule) = self.rule.and_then(|index| shared.config.rules.get(index))
        {
            let meaning = rule.meaning_under(&rule.terms, Origin::Upstream(status), &head.facts());
            shared.results.note_meaning(self.id, meaning);
        }
        shared.results.end(self.id, || EXECUTED);

        access_log::set_outcome(host, EXECUTED, None);
        // The headers leave before anything is stored, so the response is marked `unstored`.
        mark_fresh(host, &shared.config, FreshMarks { unstored: true, expose: true });
        set_hint(host, Hint::for_stream(&head.facts()));

        let body = match keep {
            Keep::Body => Some(shared.observations.new_body_copy()),
            Keep::StatusOnly => None,
        };
        self.state = StreamState::Streaming { sent, response, body };
        Turn::Continue
    }

    /// Copies the next `size` bytes of the response's body while they stream to the client. At the
    /// body's end, hands the response to the engine to be stored.
    pub(super) fn stream_response_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Passed);
        let StreamState::Streaming { sent, response, body } = state else { return Turn::Continue };
        let Some(shared) = &self.shared else { return Turn::Continue };

        let body = body.and_then(|body| self.append_chunk(body, size, sent));
        if !end_of_stream {
            self.state = StreamState::Streaming { sent, response, body };
            return Turn::Continue;
        }

        let host = self.host.as_ref();
        let execution = sent.execution;
        let Some(body) = body else {
            // Do not pause the response's last chunk, because it may be larger than Envoy's buffer.
            shared.mailbox.put(host, response.into_incomplete(execution));
            return Turn::Continue;
        };

        // Pause the last chunk until the outcome is stored, so that an immediate retry gets a
        // replay.
        self.state = StreamState::ResponsePaused;
        shared.set_request_state(self.id, RequestState::Ending);
        let answer = response.with_body(body.bytes.clone());
        shared.mailbox.put(host, Input::StreamingEnded { execution, stream: self.id, answer });
        Turn::Pause
    }

    /// Appends the next `size` bytes to `body`. `None` if a limit is exceeded, or Envoy returns
    /// fewer bytes.
    fn append_chunk(&self, mut body: BodyCopy, size: usize, sent: Sent) -> Option<BodyCopy> {
        if body.bytes.len().saturating_add(size) > sent.response_body_max_bytes {
            return None;
        }

        let chunk = read_buffer(self.host.as_ref(), Buffer::ResponseBody, size);
        if chunk.len() != size || !body.try_append(&chunk) {
            return None;
        }
        Some(body)
    }
}
