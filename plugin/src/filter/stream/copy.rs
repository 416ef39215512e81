//! A response that is streamed to its client. It has an outcome only when it has ended.
//!
//! The filter keeps a copy, and stores that if it fits the rule's limit. Of a larger response, it stores the status.

use latchkey_core::http::classify::{Origin, is_ended_by_client};
use latchkey_core::http::hint::Hint;

use super::{Response, Stream, StreamState};
use crate::engine::{CallResult, Input};
use crate::filter::host::{Buffer, Map, Turn};
use crate::filter::observations::Copied;
use crate::filter::shared::{RequestState, Sent, log, mark_fresh};
use crate::responses::EXECUTED;

impl Response {
    pub(super) fn with_body(self, body: Vec<u8>) -> CallResult {
        CallResult::Ended { status: self.status, headers: self.headers, body }
    }

    /// The response's `Content-Length`.
    pub(super) fn length(&self) -> Option<usize> {
        let (_, value) = self.headers.iter().find(|(name, _)| name == "content-length")?;
        std::str::from_utf8(value).ok()?.parse().ok()
    }
}

impl Stream {
    /// Starts streaming the response to the client. `copies` is false if the response is already too large to store.
    pub(super) fn stream_through(&mut self, copies: bool) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Passed);
        let (StreamState::Responding { sent, answer }, Some(shared)) = (state, &self.shared) else {
            return Turn::Continue;
        };
        let host = self.host.as_ref();
        shared.timings.log(host, self.id);
        shared.forget(self.id);
        let head = answer.clone().with_body(Vec::new());
        if let Some((status, rule)) =
            answer.status.zip(self.rule.and_then(|index| shared.config.rules.get(index)))
        {
            // The client may leave before the stream's end, so its headers decide how it counts.
            shared.results.note_meaning(
                self.id,
                rule.meaning_under(&rule.terms, Origin::Upstream(status), &head.classified()),
            );
        }
        shared.results.end(self.id, || EXECUTED);
        log::executed(host);
        mark_fresh(host, &shared.config, true, true);
        for (name, value) in
            Hint::for_stream(&head.classified()).into_iter().flat_map(Hint::headers)
        {
            host.set_header(Map::ResponseHeaders, &name, &value);
        }
        let body = copies.then(|| shared.observations.copy());
        self.state = StreamState::Streaming { sent, answer, body };
        Turn::Continue
    }

    /// Copies the next `size` bytes of the response's body while they stream to the client.
    pub(super) fn copy(&mut self, size: usize, end_of_stream: bool) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Passed);
        let (StreamState::Streaming { sent, answer, body }, Some(shared)) = (state, &self.shared)
        else {
            return Turn::Continue;
        };
        let (host, execution) = (self.host.as_ref(), sent.execution);
        let body = body.and_then(|body| self.extended(body, size, sent));
        if !end_of_stream {
            self.state = StreamState::Streaming { sent, answer, body };
            return Turn::Continue;
        }
        let Some(body) = body else {
            // Do not pause the response's last chunk, because it may be larger than Envoy's buffer.
            let answer = answer.with_body(Vec::new());
            let input = Input::Responded { execution, answer, whole: false, is_paused: false };
            shared.mailbox.put(host, input);
            return Turn::Continue;
        };
        self.state = StreamState::ResponsePaused;
        shared.set_request_state(self.id, RequestState::Ending);
        let answer = answer.with_body(body.bytes.clone());
        shared.mailbox.put(host, Input::StreamingEnded { execution, stream: self.id, answer });
        Turn::Pause
    }

    /// Appends the next `size` bytes to `body`. `None` if a limit is exceeded, or Envoy returns fewer bytes.
    fn extended(&self, mut body: Copied, size: usize, sent: Sent) -> Option<Copied> {
        if body.bytes.len().saturating_add(size) > sent.response_body_max_bytes {
            return None;
        }
        let part =
            if size == 0 { Vec::new() } else { self.host.buffer(Buffer::ResponseBody, size) };
        (part.len() == size && body.add(&part)).then_some(body)
    }

    /// Handles a stream that has ended before the filter saw the end of its response. The outcome
    /// is unknown, unless the service is known to have finished the response.
    pub(super) fn cut_short(&self, sent: Sent, mut answer: Response) -> Input {
        let details = self.details();
        // If the client hung up, the response's status still decides the outcome, provided that the service sent
        // `Content-Length`: that shows that it had already produced the whole response.
        let has_only_client_left = answer.length().is_some() && is_ended_by_client(&details);
        // The response may have ended unseen: when a paused body continues, trailers that Envoy
        // already has skip this filter (`commonContinue`).
        let has_ended_unseen =
            answer.size > sent.response_body_max_bytes && details == b"via_upstream";
        let has_result = has_only_client_left || has_ended_unseen;
        answer.status = answer.status.filter(|_| has_result);
        let answer = answer.with_body(Vec::new());
        Input::Responded { execution: sent.execution, answer, whole: false, is_paused: false }
    }
}
