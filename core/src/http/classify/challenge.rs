//! Tells a 402 that asks for a payment first from one that declines a payment.
//!
//! | protocol | its challenge | source |
//! |---|---|---|
//! | x402, version 2 | `Payment-Required` | its specification, "Transport: HTTP" |
//! | x402, version 1 | `x402Version` and `accepts` in the body | the same |
//! | L402, formerly LSAT | `WWW-Authenticate` | "L402 Protocol Specification" |

use serde::de::IgnoredAny;

/// A larger body is not read.
const BODY_BYTES_MAX: usize = 16 * 1024;

#[derive(serde::Deserialize)]
struct Requirements {
    #[serde(rename = "x402Version")]
    version: u8,
    accepts: Vec<IgnoredAny>,
}

/// Whether this request header has a payment. x402 can settle it after the work, and returns 402 if
/// that fails. So the response to such a request is never a challenge.
#[must_use]
pub fn is_payment(name: &str) -> bool {
    matches!(name, "payment-signature" | "x-payment")
}

/// Whether a 402 asks for a payment.
#[must_use]
pub fn is_challenge(headers: &[(String, Vec<u8>)], body: &[u8]) -> bool {
    let asks = |(name, value): &(String, Vec<u8>)| {
        let is_scheme =
            |it: &[u8]| value.get(..it.len()).is_some_and(|v| v.eq_ignore_ascii_case(it));
        name == "payment-required"
            || name == "www-authenticate" && (is_scheme(b"L402 ") || is_scheme(b"LSAT "))
    };
    let offers = |it: Requirements| it.version > 0 && !it.accepts.is_empty();
    headers.iter().any(asks)
        || body.len() <= BODY_BYTES_MAX && serde_json::from_slice(body).is_ok_and(offers)
}
