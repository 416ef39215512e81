//! Sends the filter's own responses (Envoy's *local replies*): errors, and *replays* of stored
//! responses. Many clients can share one response, so each gets its own CORS and echoed headers.
//!
//! All functions act on the *active* stream: the HTTP request whose context the caller has chosen.

use latchkey_core::request::cors::allow_error;
use latchkey_core::request::headers::{ALLOW_CREDENTIALS, ALLOW_ORIGIN, stored};
use latchkey_core::request::replay::doubled;

use super::host::{Host, Map, split_response};
use crate::request::Headers;
use crate::responses::HttpResponse;

/// The name of the filter state that holds the CORS origin for error responses.
const CORS_ORIGIN: &str = "latchkey_reader";

/// The headers with which the filter has answered a stream.
#[derive(Default)]
pub(super) struct SentHeaders {
    lines: Vec<(String, Vec<u8>)>,
    /// See [`HttpResponse::has_route_headers`].
    has_route_headers: bool,
}

impl SentHeaders {
    pub(super) fn of(response: &HttpResponse) -> Self {
        Self { lines: response.headers.clone(), has_route_headers: response.has_route_headers }
    }
}

/// Answers the active stream. Other streams may get `response` next, so its CORS headers are
/// restored afterwards.
pub(super) fn send(host: &dyn Host, response: &mut HttpResponse) {
    send_with(host, response, |_| ());
}

/// Sends a local reply on the active stream. First adds this client's CORS headers and the headers
/// echoed from its request, and passes the result to the callback `before_send`.
pub(super) fn send_with(
    host: &dyn Host,
    response: &mut HttpResponse,
    before_send: impl FnOnce(&HttpResponse),
) {
    // Copy the rule's `echo` headers from the request.
    response.add_echo_headers(|| host.map(Map::RequestHeaders));

    // Swap in this client's CORS headers, if it needs its own, and keep the common ones to put
    // back.
    let mut common_headers = None;
    if let Some(client_headers) = response.headers_for(|| host.map(Map::RequestHeaders)) {
        common_headers = Some(std::mem::replace(&mut response.headers, client_headers));
    }

    before_send(response);
    host.answer(response);

    if let Some(common_headers) = common_headers {
        response.headers = common_headers;
    }
}

/// Saves the origin that may read the gateway's errors, for [`replace`]. Envoy hides a request's
/// headers once it has forwarded the request.
pub(super) fn save_cors_origin(host: &dyn Host) {
    let mut cors_headers = Vec::new();
    allow_error(&mut cors_headers, &host.map(Map::RequestHeaders));
    if let Some((_, origin)) = cors_headers.iter().find(|(name, _)| name == ALLOW_ORIGIN) {
        host.set_property(CORS_ORIGIN, origin);
    }
}

/// Sends `response` in place of the upstream's response, which the active stream has paused. Envoy
/// passes such a replacement through no filter, so its CORS headers must be right already:
/// [`deduplicate_cors_headers`] will not run.
pub(super) fn replace(host: &dyn Host, response: &mut HttpResponse) {
    // Let the page that sent the request read the gateway's error, unless the paused response
    // already has a CORS header for that.
    if let Some(origin) = host.property(&[CORS_ORIGIN])
        && !origin.is_empty()
        && response.is_problem
        && Headers(host.map(Map::ResponseHeaders)).first(ALLOW_ORIGIN).is_none()
    {
        response.headers.push((ALLOW_ORIGIN.to_owned(), origin));
        response.headers.push((ALLOW_CREDENTIALS.to_owned(), b"true".to_vec()));
    }

    response.add_echo_headers(|| host.map(Map::RequestHeaders));
    host.answer(response);
}

/// Removes the headers that the route and later filters have added to the filter's reply, as far
/// as the `sent` reply had them already.
pub(super) fn remove_duplicate_headers(host: &dyn Host, sent: &SentHeaders) {
    let (_, current) = split_response(host.map(Map::ResponseHeaders));
    for name in doubled(&sent.lines, &current) {
        set_header_values(host, name, &sent.lines);
    }

    if sent.has_route_headers {
        // Each listener draws its own canary or weighted cluster, and only the service's counts.
        let is_new = |name: &str| sent.lines.iter().all(|(other, _)| other != name);
        for (name, _) in current.iter().filter(|(name, _)| is_new(name) && is_of_route(name)) {
            host.remove_header(Map::ResponseHeaders, name);
        }
    }
}

/// Whether only a route can have added the header `name` to a reply, and a stored response would
/// have it too. Envoy itself describes the reply's body, and CORS depends on who asks.
fn is_of_route(name: &str) -> bool {
    let stores_cookies = false;
    let is_per_reply =
        ["content-type", "grpc-", "access-control-"].iter().any(|start| name.starts_with(start));
    stored(name, stores_cookies) && !is_per_reply
}

/// Replaces the active stream's response header `name` with all its values in `headers`.
pub(super) fn set_header_values(host: &dyn Host, name: &str, headers: &[(String, Vec<u8>)]) {
    host.remove_header(Map::ResponseHeaders, name);
    for (_, value) in headers.iter().filter(|(other, _)| other == name) {
        host.add_header(Map::ResponseHeaders, name, value);
    }
}

/// Keeps one value of each CORS header. A route's `response_headers_to_add` can add a second, which
/// browsers reject.
pub(super) fn deduplicate_cors_headers(host: &dyn Host) {
    let headers = Headers(host.map(Map::ResponseHeaders));
    for name in [ALLOW_ORIGIN, ALLOW_CREDENTIALS] {
        let mut values = headers.all(name).flat_map(|line| line.split(|byte| *byte == b','));
        if let Some(first) = values.next()
            && values.next().is_some()
        {
            host.set_header(Map::ResponseHeaders, name, first);
        }
    }
}
