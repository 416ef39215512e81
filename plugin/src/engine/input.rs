//! The events that the filter passes from Envoy to the engine, the state machine for a worker's
//! requests.
//!
//! An *execution* is the filter's work on one request, from claiming its key to reporting its
//! result. Either the filter *calls* the upstream itself, or it lets Envoy's router *forward* the
//! request.

use latchkey_core::http::classify::challenge::has_receipt;
use latchkey_core::http::classify::{
    ATTEMPTS_HEADER, Advice, Challenge, DETAILS_HEADER, Described, OUTCOME_HEADER, PaymentHeaders,
    RECEIVED_HEADER, REDIRECTED_HEADER, SERVICE_TIME_HEADER, UpstreamResponse,
};
use latchkey_core::http::rpc::Ending;
use latchkey_core::request::redirect::Delivery;

use crate::request::{Guarded, header_bytes};
use crate::responses::first_header;

/// An event that the filter passes to the engine.
#[derive(Debug)]
pub enum Input {
    /// A client's HTTP stream hands its request to the engine, and waits for the response.
    Submit {
        /// The id of the client's HTTP stream.
        stream: u32,
        /// The complete request, with the claim for its key.
        request: Box<Guarded>,
        /// The cluster that the route chose.
        cluster: Option<String>,
    },
    /// A call to the server has ended.
    StateAnswered {
        /// The id of the batch that the call carried.
        batch: u64,
        /// The server's response, or how the call failed.
        answer: CallResult,
    },
    /// A call to the upstream has ended.
    UpstreamAnswered {
        /// The id of the execution that called the upstream.
        execution: u64,
        /// The upstream's response, or how the call failed.
        answer: CallResult,
    },
    /// Envoy's router has the response to a forwarded request, or knows that none will come.
    Responded {
        /// The id of the execution whose request was forwarded.
        execution: u64,
        /// The response, with extra headers that tell an upstream's response from Envoy's local
        /// reply.
        answer: CallResult,
        /// Whether the body is complete. If not, it was too large to buffer, or was cut short.
        whole: bool,
        /// Whether the response is paused until the engine releases or replaces it.
        is_paused: bool,
    },
    /// A streamed response is complete. Its last chunk is paused until the engine releases it.
    StreamingEnded {
        /// The id of the execution whose response was streamed.
        execution: u64,
        /// The id of the HTTP stream with the paused last chunk.
        stream: u32,
        /// The response, with extra headers that tell an upstream's response from Envoy's local
        /// reply.
        answer: CallResult,
    },
    /// A request was not forwarded, because its stream was gone.
    NotForwarded {
        /// The id of the execution whose request was not sent.
        execution: u64,
    },
    /// A forwarded request continues as another stream (an internal redirect).
    Redirected {
        /// The id of the execution whose request Envoy has redirected.
        execution: u64,
    },
    /// A new stream continues a redirected request.
    Adopted {
        /// The id of the execution whose request Envoy has redirected.
        execution: u64,
        /// The id of the new HTTP stream that continues the request.
        stream: u32,
    },
    /// A stream rejected its request before reading it, because the worker is full.
    Overloaded,
    /// A stream is gone; it cannot be answered any more.
    StreamGone {
        /// The id of the HTTP stream that has ended.
        stream: u32,
    },
    /// The periodic timer has fired.
    Tick,
}

/// How a call to the server or to the upstream has ended.
#[derive(Debug)]
pub enum CallResult {
    /// Envoy refused to dispatch the call, so nothing was sent.
    NotDispatched,
    /// Envoy dispatched the call. `status` is `None` if no response came.
    Ended {
        /// The response's HTTP status.
        status: Option<u16>,
        /// The response's headers, with names in lower case and without pseudo headers.
        headers: Vec<(String, Vec<u8>)>,
        /// The response's body.
        body: Vec<u8>,
    },
}

impl CallResult {
    /// The memory that the response uses, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Self::NotDispatched => 0,
            Self::Ended { headers, body, .. } => {
                header_bytes(headers).saturating_add(body.len()) as u64
            }
        }
    }

    pub(crate) fn headers(&self) -> &[(String, Vec<u8>)] {
        if let Self::Ended { headers, .. } = self { headers } else { &[] }
    }

    /// The status and the `Location`, if the response has both.
    pub(crate) fn location(&self) -> Option<(u16, &[u8])> {
        let Self::Ended { status: Some(status), headers, .. } = self else { return None };
        let location = first_header(headers, "location")?;
        Some((*status, location))
    }

    /// Like [`Self::facts`], plus what depends on the request. `delivery` has the request's
    /// address, to compare with a redirect's target. `has_payment` says whether the request had a
    /// payment header, as in the x402 protocol.
    pub(crate) fn facts_for(&self, delivery: &Delivery, has_payment: bool) -> UpstreamResponse<'_> {
        let mut response = self.facts();
        response.payment.was_sent = has_payment;
        if let Some((status, location)) = self.location() {
            response.correction = delivery.correction(status, location);
        }
        response
    }

    /// How an upstream call that uses gRPC status codes has failed, if its HTTP status does not
    /// show the failure. The body is read only if it `is_whole`.
    pub(crate) fn rpc_ending(&self, is_whole: bool) -> Option<Ending> {
        let Self::Ended { status: Some(status), headers, body } = self else { return None };
        Ending::of(*status, headers, is_whole.then_some(body.as_slice()))
    }

    /// The facts from which `core` classifies this response, as far as the response alone shows
    /// them. For a call that was not dispatched, all facts are empty.
    pub(crate) fn facts(&self) -> UpstreamResponse<'_> {
        let Self::Ended { status, headers, body } = self else {
            return UpstreamResponse::default();
        };

        let header = |name: &str| first_header(headers, name);
        UpstreamResponse {
            status: *status,
            details: header(DETAILS_HEADER),
            attempts: header(ATTEMPTS_HEADER),
            received: header(RECEIVED_HEADER),
            redirected: header(REDIRECTED_HEADER).is_some(),
            service_time: header(SERVICE_TIME_HEADER).is_some(),
            outcome: header(OUTCOME_HEADER),
            challenge: status.and_then(|status| Challenge::of(status, headers, body)),
            advice: Advice::of(header),
            body,
            // `was_sent` and `correction` depend on the request, so `facts_for` sets them.
            payment: PaymentHeaders { was_sent: false, has_receipt: has_receipt(headers) },
            correction: None,
            // These three are left empty. Callers that need them fill them in: from the rule's
            // `outcomes`, from the key's earlier attempts, and from `rpc_ending`.
            described: Described::Nothing,
            follows_unknown: false,
            ending: None,
        }
    }
}
