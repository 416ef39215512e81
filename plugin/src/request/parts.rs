//! The parts of a request from which fingerprints are computed.

use std::borrow::Cow;

use latchkey_core::config::overrides_method;
use latchkey_core::fingerprint::Parts;

/// The first value of the header `wanted`. Empty if the header is missing.
pub(super) fn header<'h>(headers: &'h [(String, String)], wanted: &str) -> &'h [u8] {
    let found = headers.iter().find(|(name, _)| name == wanted);
    found.map_or(&b""[..], |(_, value)| value.as_bytes())
}

/// The values of `:method` and of the headers that override it.
pub(super) fn methods(headers: &[(String, String)]) -> Vec<&str> {
    headers
        .iter()
        .filter(|(name, _)| name == ":method" || overrides_method(name.as_bytes()))
        .map(|(_, value)| value.as_str())
        .collect()
}

/// Calls `read` with the parts of the request that has these `headers` and this `body`.
pub(super) fn with_parts<T>(
    headers: &[(String, String)],
    body: &[u8],
    read: impl FnOnce(&Parts<'_>) -> T,
) -> T {
    // A method override makes this a different operation. A space is a safe separator, because no
    // method has one.
    let method = if headers.iter().any(|(name, _)| overrides_method(name.as_bytes())) {
        Cow::Owned(methods(headers).join(" ").into_bytes())
    } else {
        Cow::Borrowed(header(headers, ":method"))
    };

    let mut path_and_query = header(headers, ":path").splitn(2, |byte| *byte == b'?');
    read(&Parts {
        method: &method,
        authority: header(headers, ":authority"),
        path: path_and_query.next().unwrap_or_default(),
        query: path_and_query.next().unwrap_or_default(),
        content_type: header(headers, "content-type"),
        content_encoding: header(headers, "content-encoding"),
        headers,
        body,
    })
}
