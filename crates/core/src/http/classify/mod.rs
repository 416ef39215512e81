//! What an upstream's response means for its key.
//!
//! Envoy sends responses of its own if it cannot reach the upstream, and they look much the same.
//! So the first question is who sent it. Everything that is not understood is an unknown outcome.
//!
//! The filter's call can go through an *internal listener*, which only Envoy itself can reach. That
//! listener adds `x-latchkey-` headers, which tell an upstream's 503 from Envoy's, and whether the
//! request arrived. In *attached* mode, Envoy's router sends the client's own request, and Envoy's
//! attributes say the same. So attached mode counts as [`Route::Internal`] too.

mod advice;
pub mod challenge;
mod described;
mod local;
mod location;
mod meaning;
mod outcomes;
pub(crate) mod status;
mod supplied;

pub use advice::Advice;
pub use challenge::Challenge;
pub use described::Described;
pub use local::is_ended_by_client;
pub use meaning::{Meaning, Word, meaning};
pub use outcomes::Statuses;
pub use status::is_usually_final;

use super::rpc::Ending;
pub use crate::http::our_headers::OUTCOME_HEADER;

/// The header that an internal listener sets to `%RESPONSE_CODE_DETAILS%`.
pub const DETAILS_HEADER: &str = "x-latchkey-details";

/// The header that an internal listener sets to `%UPSTREAM_REQUEST_ATTEMPT_COUNT%`: how often
/// its router tried an upstream, 0 where the request did not come to the router.
pub const ATTEMPTS_HEADER: &str = "x-latchkey-attempts";

/// The header that an internal listener sets to `%UPSTREAM_WIRE_BYTES_RECEIVED%`: how many bytes the
/// upstream has sent for this request.
pub const RECEIVED_HEADER: &str = "x-latchkey-received";

/// The header that an internal listener adds if it has followed a redirect. Envoy then counts
/// attempts from 0 again.
pub const REDIRECTED_HEADER: &str = "x-latchkey-redirected";

/// The header that an internal listener sets to `%REQ(:AUTHORITY)%`: the host that the service has
/// got.
pub const HOST_HEADER: &str = "x-latchkey-host";

/// Envoy's router adds this header only to responses that came from its upstream.
pub const SERVICE_TIME_HEADER: &str = "x-envoy-upstream-service-time";

/// How a call reaches the upstream, which decides how to tell who answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// The call goes straight to the upstream's cluster. The upstream's responses have
    /// [`SERVICE_TIME_HEADER`].
    Direct,
    /// The call goes through an Envoy internal listener. That listener's local replies look like an
    /// upstream's responses, so [`DETAILS_HEADER`] tells them apart.
    Internal,
}

/// What a redirect changes if it only corrects the request's URL, such as the scheme or a trailing
/// slash. See [`crate::request::redirect`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressCorrection {
    /// The redirect changes only the URL's scheme or port, as from `http` to `https`.
    Transport,
    /// The redirect only adds or removes the path's trailing slash, as routers do before any
    /// handler runs.
    TrailingSlash,
}

/// Signs that money has moved through a protocol such as x402, whatever the response's status.
#[derive(Clone, Copy, Debug, Default)]
pub struct PaymentHeaders {
    /// Whether the request had a payment: see [`challenge::is_payment`].
    pub was_sent: bool,
    /// Whether the response has a receipt: see [`challenge::has_receipt`].
    pub has_receipt: bool,
}

/// The parts of an upstream's response that are needed to classify it.
#[derive(Clone, Copy, Debug, Default)]
pub struct UpstreamResponse<'a> {
    /// The response's `:status`. `None` if the upstream call ended without response headers.
    pub status: Option<u16>,
    /// Envoy's response code details, from [`DETAILS_HEADER`].
    pub details: Option<&'a [u8]>,
    /// How often Envoy's router has tried the upstream, from [`ATTEMPTS_HEADER`].
    pub attempts: Option<&'a [u8]>,
    /// How many bytes the upstream has sent for this request, from [`RECEIVED_HEADER`].
    pub received: Option<&'a [u8]>,
    /// Whether Envoy has followed a redirect, so that the response is that of a later hop.
    pub redirected: bool,
    /// Whether the response has [`SERVICE_TIME_HEADER`], which Envoy adds only to an upstream's
    /// responses.
    pub service_time: bool,
    /// The service's own classification of the response, from [`OUTCOME_HEADER`].
    pub outcome: Option<&'a [u8]>,
    /// Which of the rule's `outcomes` conditions match the response.
    pub described: Described,
    /// Set if the response asks for credentials or a payment first.
    pub challenge: Option<Challenge>,
    /// The headers of a payment protocol in the request and the response.
    pub payment: PaymentHeaders,
    /// Set if the response is a redirect that only corrects the request's address.
    pub correction: Option<AddressCorrection>,
    /// What the response's headers say about a retry.
    pub advice: Advice,
    /// Whether an earlier attempt of the key has an unknown outcome that no operator has cleared.
    pub follows_unknown: bool,
    /// How a gRPC-Web, Connect or transcoded call has failed, if it has. Set it with
    /// [`Self::with_ending`].
    pub ending: Option<Ending>,
    /// The response body. If Envoy itself generated the response, this is a short text.
    pub body: &'a [u8],
}

impl UpstreamResponse<'_> {
    /// This response, with the HTTP status that corresponds to the RPC failure in `ending`.
    #[must_use]
    pub fn with_ending(self, ending: Option<Ending>) -> Self {
        Self { status: ending.map(Ending::status).or(self.status), ending, ..self }
    }

    /// The service's own classification in [`OUTCOME_HEADER`], such as `declined`.
    #[must_use]
    pub fn word(&self) -> Option<Word> {
        self.outcome.and_then(Word::read)
    }

    /// Whether Envoy has tried more than once. The filter turns that off, but a later filter can
    /// turn it on again.
    pub(crate) fn was_retried(&self) -> bool {
        !matches!(self.attempts, None | Some(b"" | b"0" | b"1"))
    }

    /// Whether an RPC has sent a response message before it failed.
    const fn has_sent_message(&self) -> bool {
        matches!(self.ending, Some(Ending::FailedAfterMessage(_)))
    }

    /// Whether the service may have done its work before this response, whatever the status says.
    ///
    /// For example, a gRPC-Web call sends the payment's message, and then ends with `NOT_FOUND`.
    #[must_use]
    pub fn has_sign_of_work(&self) -> bool {
        self.redirected
            || self.was_retried()
            || self.has_sent_message()
            || self.payment.was_sent
            || self.payment.has_receipt
    }
}

/// Who responded, and whether the upstream got the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The upstream responded, with this status.
    Upstream(u16),
    /// A later Envoy filter responded, with this status. It may have done the work in place of the
    /// upstream.
    Filter(u16),
    /// Envoy itself responded. The request did not reach the upstream.
    NeverSent,
    /// It is unknown whether the upstream got the request.
    Unknown,
}

/// Whether the upstream, a filter or Envoy itself responded to the gateway's upstream call over
/// `route`.
#[must_use]
pub fn origin(route: Route, response: &UpstreamResponse<'_>) -> Origin {
    // An invalid status has no meaning, and cannot be sent to a client.
    let Some(status @ 200..=599) = response.status else { return Origin::Unknown };

    let origin = match route {
        Route::Direct if response.service_time => Origin::Upstream(status),
        Route::Direct => local_text(status, response.body),
        Route::Internal => match response.details {
            Some(details) => by_details(status, details, response),
            // Treat a missing details header as empty: a filter need not give details, and Envoy
            // adds no empty header.
            None if response.attempts == Some(b"0") => local::origin(status, b""),
            // The internal listener has answered, but its routes do not add the details header.
            None if response.service_time => Origin::Unknown,
            // The internal listener itself could not be reached.
            None => local_text(status, response.body),
        },
    };

    match origin {
        // After a redirect, "never sent" is wrong: the upstream that redirected got the request.
        Origin::NeverSent if response.redirected => Origin::Unknown,
        // A later filter says that it has acted before the router failed.
        Origin::NeverSent if response.word() == Some(Word::Ambiguous) => Origin::Unknown,
        // The service's sidecar lost its connection during the request.
        Origin::Upstream(503) if is_reset(response.body) => Origin::Unknown,
        Origin::Upstream(_) | Origin::Filter(_) | Origin::NeverSent | Origin::Unknown => origin,
    }
}

/// Whether the call provably did not reach the service, and another host may take it: the
/// connection has failed, or the host has refused the stream. Envoy's own refusals, such as a
/// circuit breaker's overflow, must not be repeated.
#[must_use]
pub fn is_refused_by_host(route: Route, response: &UpstreamResponse<'_>) -> bool {
    let reset_reason = match (route, response.details) {
        (Route::Internal, Some(details)) => {
            details.strip_prefix(b"upstream_reset_before_response_started{")
        }
        (Route::Internal, None) | (Route::Direct, _) => {
            response.body.strip_prefix(RESET).and_then(|text| text.strip_prefix(b"reset reason: "))
        }
    };
    origin(route, response) == Origin::NeverSent
        && reset_reason.is_some_and(|reason| !reason.starts_with(b"overflow"))
}

/// Whether `body` is Envoy's error text for a connection reset, after which the request may have
/// been sent.
fn is_reset(body: &[u8]) -> bool {
    body.starts_with(RESET) && local_text(503, body) == Origin::Unknown
}

/// How the body of Envoy's own 503 begins if its connection to the upstream has failed.
const RESET: &[u8] = b"upstream connect error or disconnect/reset before headers. ";

/// Determines who responded, and whether the request was sent, from the internal listener's
/// `%RESPONSE_CODE_DETAILS%` (with underscores for spaces) and its router's attempt count.
///
/// If the request did not reach the router, a filter or the codec responded. A failed connection
/// means "not sent" only on the first attempt: a retry policy may have sent the request before.
fn by_details(status: u16, details: &[u8], response: &UpstreamResponse<'_>) -> Origin {
    // Envoy 1.40 sets these response code details before it sends the request. Checked in its
    // source and by experiment.
    const NEVER_SENT: [&[u8]; 7] = [
        b"no_healthy_upstream",
        b"no_cluster",
        b"cluster_not_found",
        b"upstream_reset_before_response_started{remote_connection_failure",
        b"upstream_reset_before_response_started{local_connection_failure",
        b"upstream_reset_before_response_started{connection_timeout",
        b"upstream_reset_before_response_started{overflow",
    ];

    // A host that shuts down gracefully sends GOAWAY, and no byte for the streams that it leaves
    // out. HAProxy answers a stream with a refusal also if its server has died during the request.
    let is_left_out = response.received == Some(b"0")
        && details.starts_with(b"upstream_reset_before_response_started{remote_refused_stream");
    let is_unsent = is_left_out || NEVER_SENT.iter().any(|prefix| details.starts_with(prefix));

    match response.attempts {
        _ if details == b"via_upstream" => Origin::Upstream(status),
        Some(b"0") => local::origin(status, details),
        Some(b"1") if is_unsent => Origin::NeverSent,
        Some(_) | None => Origin::Unknown,
    }
}

/// Classifies a local reply by its body. Only texts that Envoy 1.40 returns before it sends the
/// request mean "never sent".
fn local_text(status: u16, body: &[u8]) -> Origin {
    const REASONS: [&[u8]; 5] = [
        b"reset reason: remote connection failure",
        b"reset reason: local connection failure",
        b"reset reason: connection failure",
        b"reset reason: connection timeout",
        b"reset reason: overflow",
    ];

    let refused = body
        .strip_prefix(RESET)
        .is_some_and(|rest| REASONS.iter().any(|reason| rest.starts_with(reason)));
    if status == 503 && (refused || body == b"no healthy upstream") {
        Origin::NeverSent
    } else {
        Origin::Unknown
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::rpc::Code;
    use crate::operation::FailKind;
    use crate::record::{FinalKind, OnAmbiguous};

    fn internal(status: u16, details: &str, attempts: &str) -> Origin {
        let response = UpstreamResponse {
            status: Some(status),
            details: Some(details.as_bytes()),
            attempts: Some(attempts.as_bytes()),
            service_time: true,
            ..UpstreamResponse::default()
        };
        origin(Route::Internal, &response)
    }

    fn direct(status: u16, service_time: bool, body: &str) -> Origin {
        let response = UpstreamResponse {
            status: Some(status),
            service_time,
            body: body.as_bytes(),
            ..UpstreamResponse::default()
        };
        origin(Route::Direct, &response)
    }

    fn saying(outcome: Option<&[u8]>) -> UpstreamResponse<'_> {
        UpstreamResponse { outcome, ..UpstreamResponse::default() }
    }

    const REFUSED: &str = "upstream_reset_before_response_started{remote_connection_failure|\
                           delayed_connect_error:_Connection_refused}";

    #[test]
    fn envoys_response_code_details_show_whether_the_upstream_or_envoy_responded() {
        let reset = "upstream_reset_before_response_started";
        assert_eq!(internal(201, "via_upstream", "1"), Origin::Upstream(201));
        assert_eq!(internal(503, "via_upstream", "1"), Origin::Upstream(503));
        assert_eq!(internal(503, "no_healthy_upstream", "1"), Origin::NeverSent);
        assert_eq!(internal(503, REFUSED, "1"), Origin::NeverSent);
        let terminated = format!("{reset}{{connection_termination}}");
        assert_eq!(internal(503, &terminated, "1"), Origin::Unknown);
        assert_eq!(internal(504, "response_timeout", "1"), Origin::Unknown);
        assert_eq!(internal(503, "something_new", "1"), Origin::Unknown);
        assert_eq!(internal(200, "via_upstream_but_not_quite", "1"), Origin::Unknown);
    }

    #[test]
    fn a_refused_stream_was_never_sent_only_if_no_byte_came_back() {
        let refused = |received| UpstreamResponse {
            status: Some(503),
            details: Some(b"upstream_reset_before_response_started{remote_refused_stream_reset}"),
            attempts: Some(b"1"),
            received,
            ..UpstreamResponse::default()
        };
        assert_eq!(origin(Route::Internal, &refused(Some(b"0"))), Origin::NeverSent);
        assert_eq!(origin(Route::Internal, &refused(Some(b"13"))), Origin::Unknown);
        assert_eq!(origin(Route::Internal, &refused(None)), Origin::Unknown);

        let text = [RESET, b"reset reason: remote refused stream reset"].concat();
        assert_eq!(local_text(503, &text), Origin::Unknown);
    }

    #[test]
    fn what_envoy_refuses_before_its_router_was_never_sent() {
        for (status, details) in [
            (404, "route_not_found"),
            (429, "local_rate_limited"),
            (403, "rbac_access_denied_matched_policy[none]"),
            (431, "http1.too_many_headers"),
            (503, "cluster_not_found"),
            (500, "rate_limiter_error"),
            (302, "ext_authz_denied"),
            (200, "direct_response"),
        ] {
            assert_eq!(internal(status, details, "0"), Origin::NeverSent, "{details}");
        }
    }

    #[test]
    fn a_custom_filter_that_responds_before_the_router_may_have_done_the_work() {
        for details in ["lua_response", "ext_authz_denied", "something_new", ""] {
            assert_eq!(internal(201, details, "0"), Origin::Filter(201), "{details}");
        }
        let without_details =
            UpstreamResponse { status: Some(201), attempts: Some(b"0"), ..saying(None) };
        assert_eq!(origin(Route::Internal, &without_details), Origin::Filter(201));
        assert_eq!(internal(408, "stream_idle_timeout", "0"), Origin::Unknown);
    }

    #[test]
    fn an_ext_proc_error_means_never_sent_only_if_envoy_could_not_connect_to_the_processor() {
        let failed = |message: &str, attempts| {
            internal(500, &format!("ext_proc_error_gRPC_error_14{{{message}}}"), attempts)
        };
        let reset = "upstream_connect_error_or_disconnect/reset_before_headers._reset_reason:_";
        let refused = format!("{reset}remote_connection_failure,_transport_failure_reason:_x");
        assert_eq!(failed(&refused, "0"), Origin::NeverSent);
        assert_eq!(failed("no_healthy_upstream", "0"), Origin::NeverSent);
        assert_eq!(failed(&refused, "1"), Origin::Unknown, "the service has answered before");
        assert_eq!(failed(&format!("{reset}connection_termination"), "0"), Origin::Filter(500));
        assert_eq!(failed("", "0"), Origin::Filter(500));
    }

    #[test]
    fn a_should_retry_header_affects_only_4xx_responses_that_would_otherwise_be_final() {
        let advice = Advice::of(|name| (name == "x-should-retry").then_some("true"));
        let advised = UpstreamResponse { advice, ..saying(None) };
        let redirected = UpstreamResponse { redirected: true, ..advised };
        for policy in [OnAmbiguous::Hold, OnAmbiguous::Reexecute] {
            for status in 200..=599 {
                let means =
                    |it| meaning(Origin::Upstream(status), it, policy, &Statuses::default());
                let usual = status::usual(status, policy);
                if matches!(usual, Meaning::Final(_)) {
                    assert!(matches!(means(&redirected), Meaning::Final(_)), "{status}");
                }
                let is_rejection =
                    matches!(usual, Meaning::Final(_)) && (400..500).contains(&status);
                let again = if advice::needs_header(status) {
                    FailKind::NeedsHeader
                } else {
                    FailKind::SendAgain
                };
                let wanted = if is_rejection { Meaning::Failed(again) } else { usual };
                assert_eq!(means(&advised), wanted, "{status}");
            }
        }
    }

    #[test]
    fn a_connection_refused_on_envoys_retry_does_not_prove_that_the_request_was_never_sent() {
        assert_eq!(internal(503, REFUSED, "2"), Origin::Unknown);
        let response = UpstreamResponse {
            status: Some(503),
            details: Some(REFUSED.as_bytes()),
            ..UpstreamResponse::default()
        };
        assert_eq!(origin(Route::Internal, &response), Origin::Unknown, "not told how often");
    }

    #[test]
    fn a_response_with_an_invalid_http_status_means_that_the_request_may_have_run() {
        for status in [0, 100, 199, 600, 700, 999] {
            assert_eq!(internal(status, "via_upstream", "1"), Origin::Unknown, "{status}");
            assert_eq!(direct(status, true, ""), Origin::Unknown, "{status}");
        }
    }

    #[test]
    fn an_internal_listeners_response_has_an_unknown_origin_without_response_code_details() {
        let response = UpstreamResponse {
            status: Some(201),
            service_time: true,
            ..UpstreamResponse::default()
        };
        assert_eq!(origin(Route::Internal, &response), Origin::Unknown);
    }

    #[test]
    fn a_direct_calls_response_is_from_the_upstream_only_with_envoys_service_time_header() {
        let text = "upstream connect error or disconnect/reset before headers. reset reason: ";
        assert_eq!(direct(201, true, ""), Origin::Upstream(201));
        assert_eq!(direct(201, false, ""), Origin::Unknown);
        assert_eq!(direct(503, false, "no healthy upstream"), Origin::NeverSent);
        let refused = format!("{text}remote connection failure, transport failure reason: x");
        assert_eq!(direct(503, false, &refused), Origin::NeverSent);
        // Envoy could not connect in time.
        assert_eq!(direct(503, false, &format!("{text}connection timeout")), Origin::NeverSent);
        assert_eq!(direct(503, false, &format!("{text}connection termination")), Origin::Unknown);
        assert_eq!(direct(504, false, "upstream request timeout"), Origin::Unknown);
        assert_eq!(direct(503, true, "no healthy upstream"), Origin::Upstream(503));
    }

    #[test]
    fn a_sidecars_503_is_an_unknown_outcome_if_the_request_may_have_reached_the_service() {
        let text = "upstream connect error or disconnect/reset before headers. reset reason: ";
        let ended = format!("{text}connection termination");
        assert_eq!(direct(503, true, &ended), Origin::Unknown);
        let refused = format!("{text}remote connection failure");
        assert_eq!(direct(503, true, &refused), Origin::Upstream(503));
    }

    #[test]
    fn a_call_that_ends_without_response_headers_may_have_been_executed() {
        assert_eq!(origin(Route::Direct, &UpstreamResponse::default()), Origin::Unknown);
        assert_eq!(origin(Route::Internal, &UpstreamResponse::default()), Origin::Unknown);
    }

    #[test]
    fn http_statuses_are_classified_as_final_not_done_or_unknown_by_default() {
        use FailKind::{Ambiguous, NotDone};
        let means = |status, policy| {
            meaning(Origin::Upstream(status), &saying(None), policy, &Statuses::default())
        };
        for policy in [OnAmbiguous::Hold, OnAmbiguous::Reexecute] {
            for status in [200, 201, 202, 204, 301, 303, 400, 402, 404, 409, 412, 415, 422, 501] {
                assert!(matches!(means(status, policy), Meaning::Final(_)), "{status}");
            }
            for status in [401, 403, 407, 421, 425, 429, 511] {
                assert_eq!(means(status, policy), Meaning::Failed(NotDone), "{status}");
            }
            for status in [100, 101, 408, 444, 460, 499, 500, 502, 504]
                .into_iter()
                .chain(506..=509)
                .chain(512..=600)
            {
                assert_eq!(means(status, policy), Meaning::Failed(Ambiguous), "{status}");
            }
        }
        assert_eq!(means(503, OnAmbiguous::Hold), Meaning::Failed(Ambiguous));
        assert_eq!(means(503, OnAmbiguous::Reexecute), Meaning::Failed(FailKind::Unavailable));
    }

    #[test]
    fn the_outcome_header_is_obeyed_only_on_responses_from_the_upstream() {
        let means = |origin, outcome: &[u8]| {
            meaning(origin, &saying(Some(outcome)), OnAmbiguous::Hold, &Statuses::default())
        };
        assert_eq!(means(Origin::Upstream(500), b"final"), Meaning::Final(FinalKind::Unclear));
        let retryable = Meaning::Failed(FailKind::NotDone);
        assert_eq!(means(Origin::Upstream(200), b" retryable "), retryable);
        assert_eq!(means(Origin::Upstream(200), b"nonsense"), Meaning::Final(FinalKind::Succeeded));
        assert_eq!(
            means(Origin::Upstream(200), b"Ambiguous"),
            Meaning::Failed(FailKind::Ambiguous)
        );
        assert_eq!(
            means(Origin::Upstream(200), b"Retryable"),
            Meaning::Final(FinalKind::Succeeded)
        );
        assert_eq!(means(Origin::Unknown, b"final"), Meaning::Failed(FailKind::Ambiguous));
    }

    #[test]
    fn a_rules_statuses_override_the_defaults_but_not_the_outcome_header() {
        let statuses = Statuses {
            finals: vec![500],
            retryable: vec![404, 409],
            ambiguous: vec![422],
            not_done: vec![503],
            ..Statuses::default()
        };
        let means = |status, outcome: Option<&[u8]>| {
            meaning(Origin::Upstream(status), &saying(outcome), OnAmbiguous::Hold, &statuses)
        };
        assert_eq!(means(500, None), Meaning::Final(FinalKind::Unclear));
        assert_eq!(means(503, None), Meaning::Failed(FailKind::NotDone));
        assert_eq!(means(404, None), Meaning::Failed(FailKind::NotDone));
        assert_eq!(means(422, None), Meaning::Failed(FailKind::Ambiguous));
        assert_eq!(means(502, None), Meaning::Failed(FailKind::Ambiguous), "as usual");
        assert_eq!(means(404, Some(b"final")), Meaning::Final(FinalKind::Refused));
        let unknown = meaning(Origin::Unknown, &saying(None), OnAmbiguous::Hold, &statuses);
        assert_eq!(unknown, Meaning::Failed(FailKind::Ambiguous), "not the upstream's 500");
    }

    #[test]
    fn an_envoy_retry_redirect_payment_header_or_rpc_message_signals_a_possible_effect() {
        let first_try = UpstreamResponse { attempts: Some(b"1"), ..UpstreamResponse::default() };
        assert!(!first_try.has_sign_of_work());
        assert!(!first_try.with_ending(Some(Ending::Failed(Code::UNKNOWN))).has_sign_of_work());
        for response in [
            UpstreamResponse { attempts: Some(b"2"), ..first_try },
            UpstreamResponse { redirected: true, ..first_try },
            UpstreamResponse {
                payment: PaymentHeaders { was_sent: true, has_receipt: false },
                ..first_try
            },
            UpstreamResponse {
                payment: PaymentHeaders { was_sent: false, has_receipt: true },
                ..first_try
            },
            first_try.with_ending(Some(Ending::FailedAfterMessage(Code::UNKNOWN))),
        ] {
            assert!(response.has_sign_of_work(), "{response:?}");
        }
    }

    #[test]
    fn an_rpc_that_fails_after_a_response_message_never_counts_as_having_had_no_effect() {
        let statuses = Statuses { retryable: vec![404], ..Statuses::default() };
        let unknown = Meaning::Failed(FailKind::Ambiguous);
        for policy in [OnAmbiguous::Hold, OnAmbiguous::Reexecute] {
            let means = |status| {
                let ending = Ending::FailedAfterMessage(Code { status, ..Code::UNKNOWN });
                let response = saying(None).with_ending(Some(ending));
                meaning(Origin::Upstream(status), &response, policy, &statuses)
            };
            for status in [401, 403, 404, 429, 503] {
                assert_eq!(means(status), unknown, "{status}");
            }
            assert_eq!(means(400), Meaning::Final(FinalKind::Unclear));
        }
    }

    #[test]
    fn an_authentication_or_payment_challenge_with_should_retry_false_is_final() {
        let advice = Advice::of(|name| (name == "x-should-retry").then_some("false"));
        for (status, challenge) in [(402, Challenge::BeforeWork), (404, Challenge::WithRejection)] {
            let means = |it| {
                meaning(Origin::Upstream(status), &it, OnAmbiguous::Hold, &Statuses::default())
            };
            let response = UpstreamResponse { challenge: Some(challenge), ..saying(None) };
            assert!(matches!(means(response), Meaning::Failed(_)));
            assert_eq!(
                means(UpstreamResponse { advice, ..response }),
                Meaning::Final(FinalKind::of(status, None))
            );
        }
    }
}
