//! Saves facts about an HTTP stream, and uses them in a later callback to adapt the filter's own
//! reply to it: an error, or a *replay* of a stored response.
//!
//! A `Reader` is the format in which a client needs errors, such as gRPC-Web. A `Recipient` is what
//! a replay must be checked against or adapted to, such as a request's JSON-RPC ids.

use latchkey_core::request::recipient::Recipient;

use super::{ContentType, SavedRecipient, Shared};
use crate::filter::access_log;
use crate::filter::host::Host;
use crate::filter::reply::SentHeaders;
use crate::responses::{HttpResponse, REPLAYED, Reader};

impl Shared {
    /// Saves the format in which the client of `stream` needs errors, for
    /// [`Self::translate_error`].
    pub(in crate::filter) fn save_reader(&self, stream: u32, reader: Reader) {
        if let Ok(mut readers) = self.readers.try_borrow_mut() {
            readers.insert(stream, reader);
        }
    }

    /// Converts an error to the format that the stream's client needs. `None` if `response` needs
    /// no change.
    pub(in crate::filter) fn translate_error(
        &self,
        stream: u32,
        response: &HttpResponse,
    ) -> Option<HttpResponse> {
        let reader = *self.readers.try_borrow().ok()?.get(&stream)?;
        response.for_reader(reader)
    }

    /// Saves what [`Self::adapt_replay`] needs to know of the request on `stream`.
    pub(in crate::filter) fn save_recipient(&self, stream: u32, recipient: Recipient, rule: usize) {
        if let Ok(mut recipients) = self.recipients.try_borrow_mut() {
            recipients.insert(stream, SavedRecipient { recipient, rule });
        }
    }

    pub(super) fn take_recipient(&self, stream: u32) -> Option<SavedRecipient> {
        self.recipients.try_borrow_mut().ok()?.remove(&stream)
    }

    /// Adapts a stored response (a replay) to the request on the active `stream`: redacts it for an
    /// unauthenticated webhook sender, or rewrites its JSON-RPC ids. `None` if it needs no change.
    ///
    /// Also tells the access log if the replay was made for a webhook event with another body.
    pub(in crate::filter) fn adapt_replay(
        &self,
        host: &dyn Host,
        stream: u32,
        response: &HttpResponse,
    ) -> Option<HttpResponse> {
        let SavedRecipient { recipient, rule } = self.take_recipient(stream)?;
        if response.outcome == REPLAYED && recipient.has_other_body(response.made_for.as_deref()) {
            host.set_property(access_log::BODY_DIFFERS, b"true");
        }

        let mut adapted = response.for_recipient(&recipient, self.config.rules.get(rule)?)?;
        // The replay may have become an error, so pick this client's `Retry-After`.
        adapted.add_retry_after(self.next_jitter());
        Some(adapted)
    }

    /// Remembers the content type of a response that Envoy gets wrong: it takes the type of an
    /// empty body away, and gives text/plain to a body without one (Envoy 1.40, local replies).
    pub(in crate::filter) fn save_content_type(&self, stream: u32, response: &HttpResponse) {
        let header = response.headers.iter().find(|(name, _)| name == "content-type");
        let content_type = match header {
            Some((_, value)) if response.body.is_empty() => ContentType::Present(value.clone()),
            None if !response.body.is_empty() => ContentType::Absent,
            Some(_) | None => return,
        };

        if let Ok(mut content_types) = self.content_types.try_borrow_mut() {
            content_types.insert(stream, content_type);
        }
    }

    /// Takes the content type to restore on a stream's response.
    pub(in crate::filter) fn take_content_type(&self, stream: u32) -> Option<ContentType> {
        self.content_types.try_borrow_mut().ok()?.remove(&stream)
    }

    /// Notes that the service's responses for `stream` already have the headers that its route adds.
    /// Envoy adds them to the filter's reply again.
    pub(in crate::filter) fn expect_route_headers(&self, stream: u32) {
        self.save_reply_headers(stream, SentHeaders::default());
    }

    /// Saves the `headers` with which the filter answers `stream`, so that it can remove repeats.
    pub(in crate::filter) fn save_reply_headers(&self, stream: u32, headers: SentHeaders) {
        if let Ok(mut reply_headers) = self.reply_headers.try_borrow_mut() {
            reply_headers.insert(stream, headers);
        }
    }

    /// `None` unless the stream [expects its route's headers](Self::expect_route_headers).
    pub(in crate::filter) fn take_reply_headers(&self, stream: u32) -> Option<SentHeaders> {
        self.reply_headers.try_borrow_mut().ok()?.remove(&stream)
    }
}
