//! Envoy's callbacks for a response. In `attached` mode, pauses it until its outcome is stored.

use latchkey_core::http::rpc::{self, LAST_FRAME_MAX_BYTES};
use latchkey_core::request::age;
use latchkey_core::request::headers::{EXPOSE, is_ours_in_responses, ours};

use super::{Response, Stream, StreamState};
use crate::engine::{CallResult, Input};
use crate::filter::host::{Buffer, Map, Turn, response};
use crate::filter::reply;
use crate::filter::shared::{RequestState, Sent, Shared};
use crate::responses;

impl Stream {
    /// The response's headers are here.
    pub fn on_http_response_headers(&mut self, end_of_stream: bool) -> Turn {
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

    /// More of the response's body is here: `size` bytes in all.
    pub fn on_http_response_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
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
    pub fn on_http_response_trailers(&mut self) -> Turn {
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
}
