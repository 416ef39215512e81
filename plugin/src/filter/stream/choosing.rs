//! A request whose body decides about its rule, because of `match.when` or a session in the body.
//!
//! | the rules that may apply | the body | Envoy | the filter |
//! |---|---|---|---|
//! | one enforces | is read whole | buffers it, and answers 413 above its limit | reads Envoy's buffer at the end |
//! | one enforces | may be an upload | holds it, and stops reading above its limit | copies each piece |
//! | all observe | any | passes it on | copies each piece |

use std::borrow::Cow;

use latchkey_core::config::Rule;
use latchkey_core::request::find_key::{Arrived, BEGINNING_BYTES, SMALL_BYTES};

use super::{HostAttributes, Progress, Stream, StreamState};
use crate::engine::Input;
use crate::filter::bodies;
use crate::filter::host::{Buffer, Host, Map, Turn};
use crate::filter::observations::Copied;
use crate::filter::shared::Shared;
use crate::filter::uploads::{Upload, UploadState};
use crate::request::{self, BodySoFar, Decision, Headers, Undecided};
use crate::responses;

/// The client to which a body is charged until its rule is known. No real client has a control character in its name.
pub(super) const UNKNOWN_CLIENT: &str = "\0";

/// Up to this size, the copy of an upload counts towards no limit, like the request's headers. So slow uploads never
/// crowd out a payment.
const UNCOUNTED_BYTES: usize = 16 * 1024;

/// A stalled upload goes on in pieces of at least this size, which bounds how often it is read.
const FORWARDED_PIECE_BYTES: usize = 16 * 1024;

/// A request whose rule is unknown until its body has arrived.
pub(super) struct Choosing {
    request: Box<Undecided>,
    /// The index of the first rule that may match once the body has arrived.
    rule: usize,
    body: Body,
    /// The size from which the body's beginning is read again.
    next_reading: usize,
    began_us: Option<u64>,
    /// If the upload has stalled: how much of it has gone to the service.
    forwarded: Option<usize>,
}

enum Body {
    /// Envoy's buffer has this many bytes.
    Buffered(usize),
    Held(Vec<u8>),
    Passed(Copied),
}

impl Choosing {
    fn size(&self) -> usize {
        match &self.body {
            Body::Buffered(size) => *size,
            Body::Held(bytes) => bytes.len(),
            Body::Passed(copy) => copy.bytes.len(),
        }
    }

    const fn is_upload(&self) -> bool {
        self.request.may_be_upload
    }

    fn is_too_long(&self) -> bool {
        self.request.length.is_some_and(|length| length > self.request.bytes_max as u64)
    }
}

impl Stream {
    /// Starts collecting the body of a request whose headers are not enough to choose its rule.
    pub(super) fn expect_body(
        &mut self,
        shared: &Shared,
        request: Box<Undecided>,
        rule: usize,
    ) -> Turn {
        let must_wait = request.must_wait;
        if must_wait && shared.bodies.expect(self.host.as_ref(), self.id, rule) {
            return self.reject(&request::body_unavailable(), shared.config.rules.get(rule));
        }
        let body = if must_wait {
            shared.results.begin(self.id, self.origin(shared));
            if request.may_be_upload { Body::Held(Vec::new()) } else { Body::Buffered(0) }
        } else {
            Body::Passed(shared.observations.copy())
        };
        self.state = StreamState::Choosing(Choosing {
            request,
            rule,
            body,
            next_reading: 1,

            began_us: None,
            forwarded: None,
        });
        if must_wait { Turn::Pause } else { Turn::Continue }
    }

    /// Chooses the request's rule once enough of its body has arrived. Envoy shows `size` bytes: the whole body so
    /// far if it buffers, and otherwise the next piece. Trailers have no `size`.
    pub(super) fn choose(&mut self, size: Option<usize>, is_whole: bool) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Passed);
        let (StreamState::Choosing(mut choosing), Some(shared)) = (state, self.shared.clone())
        else {
            return Turn::Pause;
        };
        let Some(rule) = shared.config.rules.get(choosing.rule) else { return Turn::Pause };
        if choosing.request.must_wait {
            shared.bodies.came();
        }
        let mut is_unwatched = false;
        if let Some(upload) = shared.uploads.take(self.id) {
            match upload.state {
                UploadState::Rejected => {
                    self.state = StreamState::Answered(None);
                    return Turn::Pause;
                }
                UploadState::Unwatched if !(upload.is_too_long && upload.may_pass) => {
                    return self.reject_overloaded(&shared, rule);
                }
                UploadState::Unwatched => is_unwatched = true,
                UploadState::Held | UploadState::Watched => {}
            }
            if upload.state != UploadState::Held {
                choosing.forwarded.get_or_insert(upload.size);
            }
            choosing.request.headers = upload.headers;
            if let Body::Held(bytes) = &mut choosing.body {
                *bytes = upload.bytes;
            }
        }
        if !is_unwatched
            && size.is_some_and(|size| self.take_piece(&mut choosing.body, size).is_none())
        {
            if choosing.request.must_wait {
                return self.reject_overloaded(&shared, rule);
            }
            shared.observations.lose(&shared.metrics, &rule.name);
            return Turn::Continue;
        }

        let (size, bytes_max) = (choosing.size(), choosing.request.bytes_max);
        let is_crowded = choosing.is_upload()
            && size > UNCOUNTED_BYTES
            && !shared.uploads.has_room(size, &shared.config.limits);
        // No rule could guard an upload of this length. So it passes without room, instead of getting 503.
        let gives_way = is_unwatched || is_crowded && choosing.is_too_long();
        let is_due = choosing.is_upload() && size >= choosing.next_reading;
        let arrived = match is_whole {
            _ if size > bytes_max || gives_way => Arrived::TooMuch,
            true => Arrived::Whole,
            false if is_crowded || is_due => Arrived::Beginning,
            false => return self.wait_for_more(&shared, rule, choosing),
        };
        let read = size.min(bytes_max.saturating_add(1));
        let bytes = match &choosing.body {
            Body::Buffered(_) => self.body_start(read).map(Cow::Owned),
            Body::Held(bytes) => bytes.get(..read).map(Cow::Borrowed),
            Body::Passed(copy) => copy.bytes.get(..read).map(Cow::Borrowed),
        };
        let Some(bytes) = bytes else { return self.reject_overloaded(&shared, rule) };
        let (headers, attributes) =
            (std::mem::take(&mut choosing.request.headers), HostAttributes(self.host.as_ref()));
        let admission = request::admit_with(
            &shared.config,
            headers,
            &attributes,
            BodySoFar { arrived, bytes: &bytes },
        );
        if let Decision::ReadBody(request) = admission.decision {
            choosing.request.headers = request.headers;
            choosing.next_reading = next_reading(size);
            return self.wait_for_more(&shared, rule, choosing);
        }

        if choosing.forwarded.is_some() && matches!(admission.decision, Decision::Guard(_)) {
            // Envoy resets the request upstream, so the service never gets its end.
            return self.reject_overloaded(&shared, rule);
        }

        // Drop the provisional rule from the statistics: with its body, the request may match another rule, or none.
        shared.results.cancel(self.id);
        let mut progress = Progress { buffered: size, passed: None, is_whole };
        match choosing.body {
            Body::Buffered(_) => {}
            Body::Held(bytes) => self.held_body = Some(bytes),
            Body::Passed(copy) => (progress.buffered, progress.passed) = (0, Some(copy)),
        }
        let turn = self.follow(&shared, admission, progress);
        // After a pause, Envoy shows all that it holds.
        self.held_body = None;
        turn
    }

    fn take_piece(&self, body: &mut Body, size: usize) -> Option<()> {
        match body {
            Body::Buffered(buffered) => *buffered = size,
            Body::Held(held) => {
                let piece = self.body_start(size)?;
                // If an earlier filter has buffered meanwhile, Envoy shows the held bytes again.
                let with_piece = held.len().saturating_add(size) as u64;
                if held.is_empty() || piece.starts_with(held) && self.received_bytes() < with_piece
                {
                    *held = piece;
                } else {
                    held.extend_from_slice(&piece);
                }
            }
            Body::Passed(copy) => copy.add(&self.body_start(size)?).then_some(())?,
        }
        Some(())
    }

    /// How much Envoy has received of the body. `request.size` would be the whole `Content-Length`.
    fn received_bytes(&self) -> u64 {
        let headers: usize = self
            .host
            .map(Map::RequestHeaders)
            .iter()
            .map(|(name, value)| name.len().saturating_add(value.len()))
            .sum();
        bodies::received(self.host.as_ref()).saturating_sub(headers as u64)
    }

    fn wait_for_more(&mut self, shared: &Shared, rule: &Rule, mut choosing: Choosing) -> Turn {
        let (size, limits) = (choosing.size(), &shared.config.limits);
        let turn = match choosing.body {
            Body::Passed(_) => Turn::Continue,
            Body::Held(ref bytes) if let Some(forwarded) = choosing.forwarded => {
                if size < forwarded.saturating_add(FORWARDED_PIECE_BYTES) {
                    Turn::Hold
                } else if would_pass(
                    self.host.as_ref(),
                    shared,
                    &choosing.request.headers,
                    choosing.request.length,
                    bytes,
                ) {
                    choosing.forwarded = Some(size);
                    Turn::Continue
                } else {
                    return self.reject_overloaded(shared, rule);
                }
            }
            // Beyond the beginning, Envoy may have stopped reading, and the request would hang.
            Body::Held(_) if size <= BEGINNING_BYTES && self.host.can_hold() => Turn::Hold,
            Body::Held(_) | Body::Buffered(_) => {
                choosing.body = Body::Buffered(size);
                Turn::Pause
            }
        };
        if choosing.request.must_wait && choosing.is_upload() && size > UNCOUNTED_BYTES {
            if !shared.uploads.has_room(size, limits) {
                return self.reject_overloaded(shared, rule);
            }
            shared.uploads.put(self.id, self.waiting_upload(&mut choosing));
        } else if turn != Turn::Continue && size > SMALL_BYTES {
            if !shared.arriving.add(UNKNOWN_CLIENT, size, limits) {
                return self.reject_overloaded(shared, rule);
            }
            self.arrived = Some(size);
        }
        self.state = StreamState::Choosing(choosing);
        turn
    }

    fn waiting_upload(&self, choosing: &mut Choosing) -> Upload {
        let (size, now_us) = (choosing.size(), self.host.now_us());
        let bytes = if let Body::Held(bytes) = &mut choosing.body {
            std::mem::take(bytes)
        } else {
            Vec::new()
        };
        let may_pass = !bytes.is_empty();
        Upload {
            bytes,
            size,
            rule: choosing.rule,
            began_us: *choosing.began_us.get_or_insert(now_us),
            last_piece_us: now_us,
            headers: std::mem::take(&mut choosing.request.headers),
            length: choosing.request.length,
            may_pass,
            is_too_long: choosing.is_too_long(),
            state: if choosing.forwarded.is_some() {
                UploadState::Watched
            } else {
                UploadState::Held
            },
        }
    }

    /// The first `size` bytes of the buffered request body. `None` if Envoy returns fewer bytes.
    pub(super) fn body_start(&self, size: usize) -> Option<Vec<u8>> {
        if let Some(held) = &self.held_body {
            return held.get(..size).map(<[u8]>::to_vec);
        }
        let bytes =
            if size == 0 { Vec::new() } else { self.host.buffer(Buffer::RequestBody, size) };
        (bytes.len() == size).then_some(bytes)
    }

    pub(super) fn reject_overloaded(&mut self, shared: &Shared, rule: &Rule) -> Turn {
        shared.mailbox.put(self.host.as_ref(), Input::Overloaded);
        self.reject(&responses::overloaded(rule.retry.backoff), Some(rule))
    }
}

/// A short body is read after each piece, and a longer one whenever it has doubled. So the work grows like the body.
fn next_reading(size: usize) -> usize {
    match size {
        ..2048 => size.saturating_add(1),
        2048..=BEGINNING_BYTES => size.saturating_mul(2).min(BEGINNING_BYTES + 1),
        _ => usize::MAX,
    }
}

/// Whether the active stream's request would pass unguarded if no field came after these `bytes`.
pub(in crate::filter) fn would_pass(
    host: &dyn Host,
    shared: &Shared,
    headers: &Headers,
    length: Option<u64>,
    bytes: &[u8],
) -> bool {
    // A service that has all of `Content-Length` acts at once, but Envoy shows the end in a later callback.
    let is_whole = length == Some(bytes.len() as u64);
    let arrived = if is_whole { Arrived::Whole } else { Arrived::TooMuch };
    let body = BodySoFar { arrived, bytes };
    let admission =
        request::admit_with(&shared.config, headers.clone(), &HostAttributes(host), body);
    !matches!(admission.decision, Decision::Guard(_) | Decision::Reject(_))
}
