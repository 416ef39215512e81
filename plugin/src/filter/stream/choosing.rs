//! Collects a request's body until the filter can tell which rule applies. That is needed if a
//! rule's condition (`match.when`) or its login session is a field of the body.
//!
//! An *upload* is a body that may be too large to wait for: it is not declared as JSON or a
//! URL-encoded form, and has no small `Content-Length`. The filter searches only its beginning for
//! the fields. A rule that *enforces* must see a request before the service does, to *guard* it
//! against duplicates. A rule that *observes* only reports, and must not delay the request.
//!
//! | the rules that may apply | the body | Envoy | the filter |
//! |---|---|---|---|
//! | one enforces | is read whole | buffers it, and answers 413 above its limit | reads Envoy's buffer at the end |
//! | one enforces | may be an upload | holds it, and stops reading above its limit | copies each piece |
//! | all observe | any | passes it on | copies each piece |
//!
//! A stalled upload gets no callbacks. So between callbacks, the stream *parks* an upload in
//! [`Shared::uploads`], where the worker's timer (in the root context) can resume or reject it.
//! A resumed upload goes on to the service before its rule is known. The filter then still reads
//! each piece first, and cuts the request off if a rule turns out to guard it. Such an upload is
//! *watched*. It is *unwatched* once the filter has dropped its copy to free memory.

use std::borrow::Cow;

use latchkey_core::config::Rule;
use latchkey_core::request::find_key::{Arrived, BEGINNING_BYTES, SMALL_BYTES};

use super::attributes::HostAttributes;
use super::{BodyProgress, Stream, StreamState};
use crate::filter::bodies;
use crate::filter::host::{Host, Map, Turn};
use crate::filter::observations::BodyCopy;
use crate::filter::shared::Shared;
use crate::filter::uploads::{Upload, UploadState};
use crate::request::{self, Admission, BodySoFar, Decision, Headers, Undecided};
use crate::time::Instant;

/// A body below this size is searched again after each piece that arrives.
const SHORT_BODY_BYTES: usize = 2048;

/// The client to which a body is charged until its rule is known. No real client has a control
/// character in its name.
pub(super) const UNKNOWN_CLIENT: &str = "\0";

/// Up to this size, the copy of an upload counts towards no limit, like the request's headers. So
/// slow uploads never crowd out a payment.
const UNCOUNTED_BYTES: usize = 16 * 1024;

/// A stalled upload goes on in pieces of at least this size, which bounds how often it is read.
const FORWARDED_PIECE_BYTES: usize = 16 * 1024;

/// Asks for a final decision from the body's beginning alone, whatever the reason is that the
/// filter will not wait for the rest.
const ONLY_THIS_BEGINNING: Arrived = Arrived::TooMuch;

/// A request whose rule is unknown until its body has arrived.
pub(super) struct Choosing {
    request: Box<Undecided>,
    /// The index of the first rule that may match once the body has arrived.
    rule: usize,
    body: Body,
    /// The size from which an upload's beginning is searched for the fields again.
    next_search_size: usize,
    /// When the upload was first parked.
    began_at: Option<Instant>,
    /// If the upload has stalled: how much of it has gone to the service.
    forwarded: Option<usize>,
}

/// Where the body so far is.
enum Body {
    /// Envoy's buffer has this many bytes.
    Buffered(usize),
    /// Envoy holds these bytes, and shows the filter only each new piece.
    Held(Vec<u8>),
    /// These bytes have gone upstream, because all rules that may apply only observe.
    Passed(BodyCopy),
}

/// What a stream finds when it takes its parked upload back.
enum Unparked {
    /// The filter still has the body so far, or nothing was parked.
    Intact,
    /// The copy is gone, but the upload is too long for any rule to guard, so it may go on.
    Unwatched,
    /// The copy is gone, and a rule might guard the upload, so it must be cut off.
    MustReject,
    /// The root context has already answered the client with an error.
    AlreadyRejected,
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

    /// Whether `Content-Length` is above the limits of all rules that may apply.
    fn is_too_long(&self) -> bool {
        self.request.length.is_some_and(|length| length > self.request.bytes_max as u64)
    }

    /// Whether to try choosing the rule now, and on what: the whole body, a beginning of which more
    /// may be read, or a beginning that has to suffice. `None` if the filter should wait for more.
    fn ready_to_search(
        &self,
        shared: &Shared,
        is_whole: bool,
        is_unwatched: bool,
    ) -> Option<Arrived> {
        let size = self.size();
        let is_out_of_room = self.is_upload()
            && size > UNCOUNTED_BYTES
            && !shared.uploads.has_room(size, &shared.config.limits);

        // Without memory for its copy, an upload normally gets 503. But if it is too long for any
        // rule to guard, stop reading it instead, so that it can pass.
        let passes_unread = is_unwatched || (is_out_of_room && self.is_too_long());
        if size > self.request.bytes_max || passes_unread {
            return Some(ONLY_THIS_BEGINNING);
        }
        if is_whole {
            return Some(Arrived::Whole);
        }

        let is_search_due = self.is_upload() && size >= self.next_search_size;
        if is_out_of_room || is_search_due { Some(Arrived::Beginning) } else { None }
    }

    /// Moves the headers and the held bytes into an [`Upload`], which the root context can check
    /// until the stream's next callback.
    fn park_upload(&mut self, now: Instant) -> Upload {
        let size = self.size();
        let bytes = match &mut self.body {
            Body::Held(bytes) => std::mem::take(bytes),
            Body::Buffered(_) | Body::Passed(_) => Vec::new(),
        };
        // The root context resumes an upload only after it has searched the filter's copy. A body
        // in Envoy's buffer has no copy.
        let has_copy = !bytes.is_empty();
        let state = if self.forwarded.is_some() { UploadState::Watched } else { UploadState::Held };

        Upload {
            bytes,
            size,
            rule: self.rule,
            began_at: *self.began_at.get_or_insert(now),
            last_piece_at: now,
            headers: std::mem::take(&mut self.request.headers),
            length: self.request.length,
            may_pass: has_copy,
            is_too_long: self.is_too_long(),
            state,
        }
    }

    /// Takes back what [`Self::park_upload`] has moved out for `stream`. Meanwhile, the root
    /// context may have resumed or rejected the upload, or dropped its copy.
    fn unpark_upload(&mut self, shared: &Shared, stream: u32) -> Unparked {
        let Some(upload) = shared.uploads.take(stream) else { return Unparked::Intact };
        let unparked = match upload.state {
            UploadState::Rejected => return Unparked::AlreadyRejected,
            UploadState::Unwatched if upload.is_too_long && upload.may_pass => Unparked::Unwatched,
            UploadState::Unwatched => return Unparked::MustReject,
            UploadState::Held | UploadState::Watched => Unparked::Intact,
        };

        // An upload that is no longer held was resumed, so the service has got its parked bytes.
        if upload.state != UploadState::Held {
            self.forwarded.get_or_insert(upload.size);
        }
        self.request.headers = upload.headers;
        if let Body::Held(bytes) = &mut self.body {
            *bytes = upload.bytes;
        }
        unparked
    }
}

impl Stream {
    /// Starts collecting the body of a request whose headers are not enough to choose its rule.
    pub(super) fn start_choosing(
        &mut self,
        shared: &Shared,
        request: Box<Undecided>,
        rule: usize,
    ) -> Turn {
        // The request must wait if any rule that may apply enforces. A misconfigured Envoy never
        // shows the body of a paused request, which the watchdog detects.
        let must_wait = request.must_wait;
        if must_wait && shared.body_watchdog.watch(self.host.as_ref(), self.id, rule).is_err() {
            return self.reject(&request::body_unavailable(), shared.config.rules.get(rule));
        }

        let body = if must_wait {
            shared.results.begin(self.id, self.attribution(shared));
            if request.may_be_upload { Body::Held(Vec::new()) } else { Body::Buffered(0) }
        } else {
            Body::Passed(shared.observations.new_body_copy())
        };
        self.state = StreamState::Choosing(Choosing {
            request,
            rule,
            body,
            next_search_size: 1,
            began_at: None,
            forwarded: None,
        });

        if must_wait { Turn::Pause } else { Turn::Continue }
    }

    /// Takes in more of the body in the state `Choosing`, and chooses the request's rule once
    /// enough has arrived. Rejects the request if there is no memory for it.
    ///
    /// Envoy shows `size` bytes: the whole body so far if it buffers, and otherwise the next piece.
    /// Trailers have no `size`.
    pub(super) fn choose_rule(&mut self, size: Option<usize>, is_whole: bool) -> Turn {
        // The stream stays `Passed`, and so ignores the rest of the request, unless a step below
        // sets another state.
        let state = std::mem::replace(&mut self.state, StreamState::Passed);
        let StreamState::Choosing(mut choosing) = state else { return Turn::Pause };
        let Some(shared) = self.shared.clone() else { return Turn::Pause };
        let Some(rule) = shared.config.rules.get(choosing.rule) else { return Turn::Pause };
        if choosing.request.must_wait {
            shared.body_watchdog.note_body_arrived();
        }

        let is_unwatched = match choosing.unpark_upload(&shared, self.id) {
            Unparked::Intact => false,
            Unparked::Unwatched => true,
            Unparked::MustReject => return self.reject_overloaded(&shared, rule),
            Unparked::AlreadyRejected => {
                self.state = StreamState::Answered(None);
                return Turn::Pause;
            }
        };

        if !is_unwatched
            && let Some(size) = size
            && !self.try_add_piece(&mut choosing.body, size)
        {
            if choosing.request.must_wait {
                return self.reject_overloaded(&shared, rule);
            }
            // The rules only observe, so the request goes on, and just its report is lost.
            shared.observations.count_lost(&shared.metrics, &rule.name);
            return Turn::Continue;
        }

        let Some(arrived) = choosing.ready_to_search(&shared, is_whole, is_unwatched) else {
            return self.wait_for_more(&shared, rule, choosing);
        };
        self.try_to_choose(&shared, rule, choosing, arrived, is_whole)
    }

    /// Matches the rules against the body so far. Then waits for more of it, or goes on with the
    /// rule that fits. Until then, errors have the format of the provisional `rule`.
    fn try_to_choose(
        &mut self,
        shared: &Shared,
        rule: &Rule,
        mut choosing: Choosing,
        arrived: Arrived,
        is_whole: bool,
    ) -> Turn {
        let Some(admission) = self.admit_with_body(shared, &mut choosing, arrived) else {
            return self.reject_overloaded(shared, rule);
        };
        if let Decision::ReadBody(request) = admission.decision {
            choosing.request.headers = request.headers;
            choosing.next_search_size = next_search_size(choosing.size());
            return self.wait_for_more(shared, rule, choosing);
        }

        if choosing.forwarded.is_some() && matches!(admission.decision, Decision::Guard(_)) {
            // A part has gone to the service, so it is too late to guard the request. With the
            // rejection, Envoy resets the request upstream, and the service never gets its end.
            return self.reject_overloaded(shared, rule);
        }

        self.finish_choosing(shared, choosing, admission, is_whole)
    }

    /// Decides on the request with its body so far, and takes the headers out of `choosing` for
    /// that. `None` if the body cannot be read.
    fn admit_with_body(
        &self,
        shared: &Shared,
        choosing: &mut Choosing,
        arrived: Arrived,
    ) -> Option<Admission> {
        // Read at most one byte above the limit, which is enough to show that the body is too
        // large.
        let size = choosing.size().min(choosing.request.bytes_max.saturating_add(1));
        let bytes = match &choosing.body {
            Body::Buffered(_) => Cow::Owned(self.read_request_body(size)?),
            Body::Held(bytes) => Cow::Borrowed(bytes.get(..size)?),
            Body::Passed(copy) => Cow::Borrowed(copy.bytes.get(..size)?),
        };

        let headers = std::mem::take(&mut choosing.request.headers);
        let attributes = HostAttributes(self.host.as_ref());
        let body = BodySoFar { arrived, bytes: &bytes };
        Some(request::admit_with(&shared.config, headers, &attributes, body))
    }

    /// Continues with the final `admission`, and hands over the body that has arrived.
    fn finish_choosing(
        &mut self,
        shared: &Shared,
        choosing: Choosing,
        admission: Admission,
        is_whole: bool,
    ) -> Turn {
        // Drop the provisional rule from the statistics: with its body, the request may match
        // another rule, or none.
        shared.results.cancel(self.id);

        let progress = match choosing.body {
            Body::Buffered(buffered) => BodyProgress { buffered, passed: None, is_whole },
            Body::Held(bytes) => {
                let buffered = bytes.len();
                self.held_body = Some(bytes);
                BodyProgress { buffered, passed: None, is_whole }
            }
            Body::Passed(copy) => BodyProgress { buffered: 0, passed: Some(copy), is_whole },
        };
        let turn = self.apply_admission(shared, admission, progress);

        // The copy was needed only in this callback, in which Envoy shows just the last piece.
        // After a pause, Envoy shows all that it holds. A stream that has parked keeps its copy.
        self.held_body = None;
        turn
    }

    /// Adds the `size` bytes that Envoy shows to `body`. Returns false if they cannot be copied.
    fn try_add_piece(&self, body: &mut Body, size: usize) -> bool {
        match body {
            Body::Buffered(buffered) => {
                *buffered = size;
                true
            }
            Body::Held(held) => {
                let Some(piece) = self.read_request_body(size) else { return false };
                if self.repeats_held_bytes(held, &piece) {
                    *held = piece;
                } else {
                    held.extend_from_slice(&piece);
                }
                true
            }
            Body::Passed(copy) => {
                self.read_request_body(size).is_some_and(|piece| copy.try_append(&piece))
            }
        }
    }

    /// Whether the bytes that Envoy has `shown` are the whole body so far, and not just a piece.
    ///
    /// Envoy usually shows only the new piece. If an earlier filter has buffered meanwhile, it
    /// shows the `held` bytes again, followed by the new ones. Say that the filter holds `ab`, and
    /// Envoy shows `abc`. If Envoy has received fewer than 5 bytes, the body is `abc`. Otherwise it
    /// is `ababc`.
    fn repeats_held_bytes(&self, held: &[u8], shown: &[u8]) -> bool {
        if held.is_empty() {
            return true;
        }

        let size_if_new = held.len().saturating_add(shown.len()) as u64;
        shown.starts_with(held) && self.received_bytes() < size_if_new
    }

    /// How much Envoy has received of the body. `request.size` would be the whole `Content-Length`.
    fn received_bytes(&self) -> u64 {
        let header_bytes: usize = self
            .host
            .map(Map::RequestHeaders)
            .iter()
            .map(|(name, value)| name.len().saturating_add(value.len()))
            .sum();
        bodies::received(self.host.as_ref()).saturating_sub(header_bytes as u64)
    }

    /// Keeps the request undecided until its next callback, if the memory limits allow that.
    fn wait_for_more(&mut self, shared: &Shared, rule: &Rule, mut choosing: Choosing) -> Turn {
        let Some(turn) = self.turn_while_undecided(shared, &mut choosing) else {
            return self.reject_overloaded(shared, rule);
        };
        if !self.try_charge_body(shared, &mut choosing, turn) {
            return self.reject_overloaded(shared, rule);
        }

        self.state = StreamState::Choosing(choosing);
        turn
    }

    /// What Envoy should do with the body so far, which is also noted in `choosing`. `None` if the
    /// request must be cut off.
    fn turn_while_undecided(&self, shared: &Shared, choosing: &mut Choosing) -> Option<Turn> {
        let size = choosing.size();
        match choosing.body {
            Body::Passed(_) => Some(Turn::Continue),
            // A stalled upload: let the next piece go to the service, unless a rule now guards it.
            Body::Held(ref bytes) if let Some(forwarded) = choosing.forwarded => {
                if size < forwarded.saturating_add(FORWARDED_PIECE_BYTES) {
                    return Some(Turn::Hold);
                }
                let Undecided { headers, length, .. } = &*choosing.request;
                if !would_pass(self.host.as_ref(), shared, headers, *length, bytes) {
                    return None;
                }
                choosing.forwarded = Some(size);
                Some(Turn::Continue)
            }
            // Hold at most `BEGINNING_BYTES`. Above that, Envoy may stop reading, and the request
            // would hang.
            Body::Held(_) if size <= BEGINNING_BYTES && self.host.can_hold() => Some(Turn::Hold),
            Body::Held(_) | Body::Buffered(_) => {
                choosing.body = Body::Buffered(size);
                Some(Turn::Pause)
            }
        }
    }

    /// Charges the body's memory: an upload to the room for uploads, where it is parked, and any
    /// other large body to the limit for incomplete bodies. Returns false if it does not fit.
    fn try_charge_body(&mut self, shared: &Shared, choosing: &mut Choosing, turn: Turn) -> bool {
        let size = choosing.size();
        let limits = &shared.config.limits;

        if choosing.request.must_wait && choosing.is_upload() && size > UNCOUNTED_BYTES {
            if !shared.uploads.has_room(size, limits) {
                return false;
            }
            shared.uploads.put(self.id, choosing.park_upload(self.host.now()));
        } else if turn != Turn::Continue && size > SMALL_BYTES {
            if !shared.arriving.add(UNKNOWN_CLIENT, size, limits) {
                return false;
            }
            self.charged_bytes = Some(size);
        }
        true
    }
}

/// The size at which a body of `size` bytes is next searched for the fields that decide its rule.
///
/// A short body is searched after each piece, and a longer one whenever it has doubled. So the work
/// grows like the body. Above `BEGINNING_BYTES`, no size makes another search due (`usize::MAX`).
fn next_search_size(size: usize) -> usize {
    match size {
        ..SHORT_BODY_BYTES => size.saturating_add(1),
        SHORT_BODY_BYTES..=BEGINNING_BYTES => size.saturating_mul(2).min(BEGINNING_BYTES + 1),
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
    // Envoy announces the body's end only in a later callback. But a service acts as soon as it has
    // all of `Content-Length`, so judge such a body as complete.
    let is_whole = length == Some(bytes.len() as u64);
    let arrived = if is_whole { Arrived::Whole } else { ONLY_THIS_BEGINNING };
    let body = BodySoFar { arrived, bytes };

    let admission =
        request::admit_with(&shared.config, headers.clone(), &HostAttributes(host), body);
    !matches!(admission.decision, Decision::Guard(_) | Decision::Reject(_))
}
