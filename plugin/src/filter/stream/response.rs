//! Envoy's callbacks for a response. They have work in three cases:
//!
//! * In *attached* mode, Envoy's router sends a guarded request upstream. Its response is buffered
//!   and paused here, and goes through a *mailbox* to the worker's root context. That stores the
//!   outcome at the server, for retries, and then resumes or replaces the response.
//! * The filter's own errors and *replays* of stored responses pass here too. Envoy and later
//!   filters change some of their headers, which are repaired.
//! * In observe mode, the response is only read.

use latchkey_core::http::rpc::{self, LAST_FRAME_MAX_BYTES};
use latchkey_core::request::age;
use latchkey_core::request::headers::{EXPOSE, is_ours_in_responses, ours};

use super::copy::Keep;
use super::{Stream, StreamState};
use crate::engine::{CallResult, Input};
use crate::filter::host::{Buffer, Map, Turn, read_buffer, split_response};
use crate::filter::reply;
use crate::filter::shared::{ContentType, RequestState, Sent, Shared};
use crate::responses;

/// The status, headers and body size of the response to a forwarded request.
#[derive(Clone)]
pub(super) struct Response {
    pub(super) status: Option<u16>,
    headers: Vec<(String, Vec<u8>)>,
    pub(super) size: usize,
}

impl Response {
    pub(super) fn with_body(self, body: Vec<u8>) -> CallResult {
        CallResult::Ended { status: self.status, headers: self.headers, body }
    }

    /// Tells the engine about a response of which only the status and headers can be stored. The
    /// response is not paused, so the engine has nothing to resume.
    pub(super) fn into_incomplete(self, execution: u64) -> Input {
        let answer = self.with_body(Vec::new());
        Input::Responded { execution, answer, whole: false, is_paused: false }
    }

    pub(super) fn content_length(&self) -> Option<usize> {
        let (_, value) = self.headers.iter().find(|(name, _)| name == "content-length")?;
        std::str::from_utf8(value).ok()?.parse().ok()
    }
}

impl Stream {
    /// The response's headers are here.
    pub fn on_http_response_headers(&mut self, end_of_stream: bool) -> Turn {
        self.unpark();
        if let StreamState::Submitted = self.state
            && let Some(shared) = &self.shared
        {
            match shared.request_state(self.id) {
                Some(RequestState::Sent(sent)) => return self.start_response(sent, end_of_stream),
                Some(RequestState::Unguarded) => self.state = StreamState::Bypassed,
                // No upstream's response is due, so this is a local reply, such as a replay.
                Some(
                    RequestState::Waiting | RequestState::ResponsePaused | RequestState::Ending,
                )
                | None => {
                    self.remove_repeated_route_headers(shared);
                    self.restore_content_type(shared);
                }
            }
        }

        if let StreamState::Observed(observed) = &mut self.state
            && let Some(shared) = &self.shared
        {
            observed.note_headers(self.host.as_ref(), shared);
        }
        self.repair_local_reply();
        if let StreamState::Bypassed = self.state {
            self.mark_bypassed();
        }

        Turn::Continue
    }

    /// Undoes what Envoy and later filters have changed in the filter's own response, if this is
    /// one.
    fn repair_local_reply(&self) {
        // The response may be an error that was converted to gRPC-Web, Connect or HTML.
        if self.reader.is_some()
            && let Some(shared) = &self.shared
        {
            self.restore_content_type(shared);
        }

        if self.has_origin
            && matches!(self.state, StreamState::Submitted | StreamState::Answered(_))
        {
            reply::deduplicate_cors_headers(self.host.as_ref());
        }

        // Restore the error's status. Envoy answers anything that claims to be gRPC with 200, which
        // looks like a success.
        if let StreamState::Answered(Some(status)) = self.state {
            self.host.set_header(Map::ResponseHeaders, ":status", status.to_string().as_bytes());
        }
    }

    /// Tells the client that its request has run unguarded, although it had a key.
    fn mark_bypassed(&self) {
        self.host.set_header(Map::ResponseHeaders, ours::STATUS, b"bypassed");
        let (expose_name, expose_value) = EXPOSE;
        self.host.add_header(Map::ResponseHeaders, expose_name, expose_value.as_bytes());
    }

    /// Removes the headers that the route has added a second time to the filter's own response.
    fn remove_repeated_route_headers(&self, shared: &Shared) {
        if let Some(original) = shared.take_reply_headers(self.id) {
            reply::remove_duplicate_headers(self.host.as_ref(), &original);
        }
    }

    /// Restores the content type of the filter's own response.
    fn restore_content_type(&self, shared: &Shared) {
        match shared.take_content_type(self.id) {
            Some(ContentType::Present(value)) => {
                self.host.set_header(Map::ResponseHeaders, "content-type", &value);
            }
            Some(ContentType::Absent) => {
                self.host.remove_header(Map::ResponseHeaders, "content-type")
            }
            None => {}
        }
    }

    /// Handles the response to a forwarded request. If it is too large to buffer or is a stream, it
    /// goes to the client as it comes.
    fn start_response(&mut self, mut sent: Sent, end_of_stream: bool) -> Turn {
        let response = self.read_response_headers();
        if response.status.is_some_and(|status| rpc::depends_on_body(status, &response.headers)) {
            // Buffer enough to read an RPC failure's status from the body, even if the rule stores
            // no bodies.
            sent.response_body_max_bytes = sent.response_body_max_bytes.max(LAST_FRAME_MAX_BYTES);
        }

        let is_too_large =
            response.content_length().is_some_and(|length| length > sent.response_body_max_bytes);
        let must_stream = is_too_large || responses::is_stream(&response.headers);
        self.state = StreamState::Responding { sent, response };

        if end_of_stream {
            self.pause_response()
        } else if must_stream {
            self.start_streaming(if is_too_large { Keep::StatusOnly } else { Keep::Body })
        } else {
            Turn::Pause
        }
    }

    /// The response's headers, plus Envoy's response code details and attempt count. Removes the
    /// headers that only Latchkey may set.
    fn read_response_headers(&self) -> Response {
        let pairs = self.host.map(Map::ResponseHeaders);
        self.remove_reserved_headers(Map::ResponseHeaders, &pairs, is_ours_in_responses);
        let (status, mut headers) = split_response(pairs);
        headers.retain(|(name, _)| !name.starts_with("x-latchkey-"));

        // The upstream usually gets a key that the gateway has derived. Where the response echoes
        // that key, give the client its own. The redirect marker, which every forwarded request
        // has, holds both.
        if let Some((_, key_echo)) = self.read_redirect_marker() {
            for name in key_echo.restore(&mut headers) {
                reply::set_header_values(self.host.as_ref(), &name, &headers);
            }
        }

        age::note_arrival(&mut headers, self.host.unix_s());
        headers.extend(self.origin_headers());
        Response { status, headers, size: 0 }
    }

    /// More of the response's body is here: `size` bytes in all.
    pub fn on_http_response_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
        match (&mut self.state, &self.shared) {
            (StreamState::Responding { sent, response }, Some(_)) => {
                response.size = size;
                if size > sent.response_body_max_bytes {
                    self.start_streaming(Keep::StatusOnly);
                    // No copy is kept, so no bytes need to be read.
                    self.stream_response_body(0, end_of_stream)
                } else if end_of_stream {
                    self.pause_response()
                } else {
                    Turn::Pause
                }
            }
            (StreamState::Streaming { .. }, _) => self.stream_response_body(size, end_of_stream),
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
            StreamState::Streaming { .. } => self.stream_response_body(0, true),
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

    /// Keeps the response paused until the root context has resumed it. The root context then
    /// forgets the request's state, and the rest of the response passes.
    fn stay_paused(&mut self) -> Turn {
        match self.request_state() {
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
        let StreamState::Responding { sent, response } = state else { return Turn::Pause };
        let Some(shared) = &self.shared else { return Turn::Pause };
        let host = self.host.as_ref();

        let body = read_buffer(host, Buffer::ResponseBody, response.size);
        let whole = body.len() == response.size;
        shared.set_request_state(self.id, RequestState::ResponsePaused);
        shared.timings.start_next_step(host, self.id);

        let input = Input::Responded {
            execution: sent.execution,
            answer: response.with_body(body),
            whole,
            is_paused: true,
        };
        shared.mailbox.put(host, input);
        Turn::Pause
    }
}
