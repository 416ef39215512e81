//! Which of the upstream's response headers the first client gets, and which are stored for
//! replays.
//!
//! Unknown headers are stored (RFC 9111 §3.1). Those that belong to one connection, one moment or
//! one client are not.

use super::{is_ours, ours};

/// Lets scripts of other origins read Latchkey's headers, and those about retries (Fetch, CORS
/// protocol).
pub const EXPOSE: (&str, &str) = (
    "access-control-expose-headers",
    "idempotent-replayed, idempotency-status, retry-after, ratelimit, ratelimit-policy, \
     x-should-retry",
);

/// The origin that may read a response, or `*`.
pub const ALLOW_ORIGIN: &str = "access-control-allow-origin";

/// Whether the allowed origin may also read the response to a request with cookies.
pub const ALLOW_CREDENTIALS: &str = "access-control-allow-credentials";

/// Response headers that are not stored, in addition to [`HOP_BY_HOP`](super::HOP_BY_HOP).
const NOT_STORED: [&str; 28] = [
    // Credentials and authentication challenges, which are only for the sender of the original
    // request.
    "proxy-authenticate",
    "proxy-authentication-info",
    "www-authenticate",
    "authentication-info",
    "authorization",
    "x-auth-token",
    "api-key",
    "x-api-key",
    "x-access-token",
    "x-refresh-token",
    "x-session-token",
    "x-csrf-token",
    "x-xsrf-token",
    "x-amz-security-token",
    // These headers are valid only at the time of the response. A replay gets its own `Age`, and
    // Envoy sets its own `Server`.
    "age",
    "server",
    "via",
    "alt-svc",
    "server-timing",
    // Not stored, because the body's length is computed again for each replay.
    "content-length",
    // Tracing headers, which belong to the original request and not to its replays.
    "traceparent",
    "tracestate",
    "traceresponse",
    "baggage",
    "b3",
    "x-request-id",
    "x-cloud-trace-context",
    "x-amzn-trace-id",
];

/// Prefixes of response headers that are not stored. Most CORS fields are for preflights.
const NOT_STORED_PREFIXES: [&str; 6] =
    ["access-control-", "ratelimit", "x-ratelimit", "x-b3-", "x-envoy-", "x-latchkey-"];

/// Whether the header `name`, in lower case, is reserved for Latchkey in responses. An upstream may
/// echo the key header.
#[must_use]
pub fn is_ours_in_responses(name: &str) -> bool {
    name != ours::KEY && is_ours(name)
}

/// Whether the client that caused the execution gets the response header `name`, in lower case.
///
/// The service's headers pass as without this filter, where Envoy removes only a few hop-by-hop
/// headers (`mutateResponseHeaders` in its `conn_manager_utility.cc`). A signature may cover
/// `Date`, and the listener's `server_header_transformation` decides about `Server`.
#[must_use]
pub fn answered(name: &str) -> bool {
    const REMOVED_BY_ENVOY: [&str; 5] =
        ["connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"];
    !(name.starts_with(':')
        || name == "content-length"
        // Drop `x-envoy-upstream-service-time`: the gateway's own upstream call adds this header,
        // even if the listener's router is told not to.
        || name == crate::http::classify::SERVICE_TIME_HEADER
        || REMOVED_BY_ENVOY.contains(&name)
        || is_ours_in_responses(name))
}

/// Whether the response header `name`, in lower case, is stored and replayed. Cookies are stored
/// only if `set_cookie`, the rule's setting for that, is true.
#[must_use]
pub fn stored(name: &str, set_cookie: bool) -> bool {
    if matches!(name, "set-cookie" | "set-cookie2") {
        return set_cookie;
    }

    // Store these CORS headers. A replay has them only if they allow the retry's origin.
    if [ALLOW_ORIGIN, ALLOW_CREDENTIALS, EXPOSE.0].contains(&name) {
        return true;
    }

    !(NOT_STORED.contains(&name)
        || NOT_STORED_PREFIXES.iter().any(|prefix| name.starts_with(prefix)))
}
