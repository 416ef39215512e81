//! The state of one HTTP stream. Envoy calls it in `request.rs`, then in `response.rs`, and last in
//! `end.rs`.
//!
//! A stream is in exactly one [`StreamState`]. It answers at most once and never resumes itself:
//! Envoy would send a request twice or crash if a callback did both. A guarded stream pauses in
//! every callback until the root context has decided, since one Continue would send the request
//! upstream. The stream finds the decision in [`Shared`] at its next callback.
//!
//! The *root context* is the worker's own, and outlives its streams. A *guarded* request goes
//! upstream only after the root context has claimed its idempotency key at the server. In *observe
//! mode* a request passes unchanged, and is only reported.

mod attributes;
mod choosing;
mod copy;
mod counting;
mod end;
mod events;
mod naming;
mod observe;
mod parked;
mod reject;
mod request;
mod response;

pub(super) use choosing::would_pass;
pub(super) use parked::Parked;

use std::rc::Rc;

use latchkey_core::request::headers::may_be_reserved;
use latchkey_core::request::key_echo::KeyEcho;
use latchkey_core::request::misses::Missed;

use self::response::Response;
use super::host::{Host, Map};
use super::logins::Question;
use super::metrics::Effect;
use super::observations::BodyCopy;
use super::shared::{REDIRECT_MARKER, RequestState, Sent, Shared};
use crate::request::Plan;
use crate::responses::Reader;

/// How far the filter has processed one HTTP request and its response.
enum StreamState {
    /// The request headers have not arrived.
    New,
    /// The filter has nothing more to do for this request.
    Passed,
    /// The request passes unguarded although it has a key. Its response is marked `bypassed`.
    Bypassed,
    /// The filter needs the request's body to choose a rule.
    Choosing(choosing::Choosing),
    /// Observe mode: the request passes unchanged, and the filter copies the body.
    Observing { plan: Box<Plan>, body: BodyCopy },
    /// Observe mode: the request has passed unchanged, and its response has not ended yet.
    Observed(Box<observe::Observed>),
    /// The filter buffers the request body.
    Buffering { plan: Box<Plan>, cluster: Option<String>, size: usize },
    /// The root context has the complete request, and decides whether it is sent upstream.
    Submitted,
    /// The filter buffers the response.
    Responding { sent: Sent, response: Response },
    /// The response goes to the client as it comes. The filter keeps a copy while that is small
    /// enough.
    Streaming { sent: Sent, response: Response, body: Option<BodyCopy> },
    /// The filter pauses the response until the root context resumes or replaces it.
    ResponsePaused,
    /// The client has a response. Holds its status if this stream, and not the root context, sent
    /// the response.
    Answered(Option<u16>),
}

/// How much of a request's body has arrived by the time its rule is known.
struct BodyProgress {
    /// The size of the body in Envoy's buffer.
    buffered: usize,
    /// A copy of the part of the body that has already gone upstream.
    passed: Option<BodyCopy>,
    is_whole: bool,
}

/// The filter's Proxy-Wasm context for one HTTP request.
pub struct Stream {
    id: u32,
    host: Rc<dyn Host>,
    /// `None` if the root context has no valid configuration.
    shared: Option<Rc<Shared>>,
    /// Where the worker keeps the streams that wait for the service to name their caller. The root
    /// context resumes them there.
    parked: Rc<Parked>,
    state: StreamState,
    /// The bytes of the incomplete request body that are charged to the memory limit in
    /// [`Shared::arriving`].
    charged_bytes: Option<usize>,
    /// Set during the callback that chooses an upload's rule: its body so far, of which Envoy shows
    /// only the last piece.
    held_body: Option<Vec<u8>>,
    /// Whether the request has an `Origin` header, so that its response needs CORS headers.
    has_origin: bool,
    /// Set while the request counts in a gauge of open requests.
    effect: Option<Effect>,
    /// Whether the request is counted as running under rules that observe. Newer rules that enforce
    /// wait until such requests have ended.
    may_be_observed: bool,
    /// Set for a webhook event: the report to send if it is rejected, or is replayed for another
    /// body.
    event: Option<Box<events::Event>>,
    /// Set if the client needs errors as gRPC-Web, Connect or HTML, and not as problem details.
    reader: Option<Reader>,
    /// The index of the request's rule, once that is known.
    rule: Option<usize>,
    /// Why no rule guards the request. It is counted at its end, when its status is known.
    missed: Option<Missed>,
    /// The filter's questions to the service about the caller's name. They stay here until each
    /// of them has an answer.
    questions: Vec<Question>,
    /// While those questions are open: the caller and the body's bytes that are charged to the
    /// memory limit in [`Shared::unnamed`].
    unnamed_charge: Option<(String, usize)>,
    /// Whether this is the empty `Stream` that Envoy keeps while the real one waits in `parked`.
    is_parked: bool,
}

// === impl Stream ===

impl Stream {
    pub(super) fn new(
        id: u32,
        host: Rc<dyn Host>,
        shared: Option<Rc<Shared>>,
        parked: Rc<Parked>,
    ) -> Self {
        Self {
            id,
            host,
            shared,
            parked,
            state: StreamState::New,
            charged_bytes: None,
            held_body: None,
            has_origin: false,
            effect: None,
            may_be_observed: false,
            event: None,
            reader: None,
            rule: None,
            missed: None,
            questions: Vec::new(),
            unnamed_charge: None,
            is_parked: false,
        }
    }

    /// What the root context has done with the submitted request so far.
    fn request_state(&self) -> Option<RequestState> {
        self.shared.as_ref()?.request_state(self.id)
    }

    /// Removes the `headers` of `map` that only the gateway may set.
    fn remove_reserved_headers(
        &self,
        map: Map,
        headers: &[(Vec<u8>, Vec<u8>)],
        is_reserved: impl Fn(&str) -> bool,
    ) {
        for (name, _) in headers {
            if may_be_reserved(name)
                && let Ok(name) = std::str::from_utf8(name)
                && is_reserved(name)
            {
                self.host.remove_header(map, name);
            }
        }
    }

    /// Reads the filter state that the root context has set when it forwarded the request.
    fn read_redirect_marker(&self) -> Option<(Sent, KeyEcho)> {
        let shared = self.shared.as_ref()?;
        shared.decode_redirect_marker(&self.host.property(&[REDIRECT_MARKER])?)
    }
}
