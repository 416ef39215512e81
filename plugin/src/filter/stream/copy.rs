//! Copies a response while it streams to its client, so that it can be stored when it has ended.

use super::{Response, Stream, StreamState};
use crate::engine::{CallResult, Input};
use crate::filter::host::{Buffer, Turn};
use crate::filter::shared::{RequestState, Sent};

impl Stream {
    /// The headers of such a response are here.
    pub(super) fn stream_and_copy(&mut self, sent: Sent, answer: Response) -> Turn {
        self.state = StreamState::Responding { sent, answer: answer.clone() };
        let turn = self.stream_through();
        if let Some(shared) = &self.shared {
            shared.mailbox.put(self.host.as_ref(), Input::Streaming { execution: sent.execution });
            self.state = StreamState::Copying { sent, answer, body: shared.observations.copy() };
        }
        turn
    }

    /// The next `size` bytes of its body pass.
    pub(super) fn copy(&mut self, size: usize, end_of_stream: bool) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Passed);
        let (StreamState::Copying { sent, answer, mut body }, Some(shared)) = (state, &self.shared)
        else {
            return Turn::Continue;
        };
        let (host, execution) = (self.host.as_ref(), sent.execution);
        let fits = body.bytes.len().saturating_add(size) <= sent.response_body_max_bytes;
        let part =
            if fits && size > 0 { host.buffer(Buffer::ResponseBody, size) } else { Vec::new() };
        if !fits || part.len() != size || !body.add(&part) {
            shared.mailbox.put(host, Input::StreamingFailed { execution });
            return Turn::Continue;
        }
        if !end_of_stream {
            self.state = StreamState::Copying { sent, answer, body };
            return Turn::Continue;
        }
        self.state = StreamState::ResponsePaused;
        shared.set_request_state(self.id, RequestState::Ending);
        let Response { status, headers, .. } = answer;
        let answer = CallResult::Ended { status, headers, body: body.bytes.clone() };
        shared.mailbox.put(host, Input::StreamingEnded { execution, stream: self.id, answer });
        Turn::Pause
    }
}
