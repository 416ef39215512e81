//! Detects challenges: responses that ask the client to authenticate or pay first.
//!
//! A challenge is not a result, whatever its scheme. Any response may have `WWW-Authenticate`, to
//! say that other credentials might change it (RFC 9110 §11.6.1). Some protocols have a form of
//! their own:
//!
//! | protocol | its challenge | source |
//! |---|---|---|
//! | L402, `Payment`, `Bearer` and all other schemes | `WWW-Authenticate`, `Proxy-Authenticate` | RFC 9110 §11 |
//! | x402, version 2 | 402 with `Payment-Required` | its specification, "Transport: HTTP" |
//! | x402, version 1 | 402 with `x402Version` and `accepts` in the body | the same |
//! | Cashu | 402 with `X-Cashu` | NUT-24 |
//! | proofs of possession | 400 with `DPoP-Nonce`, and `use_dpop_nonce` in the body | RFC 9449 §8 |
//! | AWS WAF | 202 or 405 with `x-amzn-waf-action` | its guide, "CAPTCHA and Challenge action behavior" |
//!
//! A challenge lets the request run again. So a response is not a challenge if the work may be
//! done: a 200 with `WWW-Authenticate` is stored as a success, and a 500 with it leaves the outcome
//! unknown. The same holds if it has a receipt, or if its status is a result of the work, such as
//! 409.
//!
//! A *receipt* is a response header which says that a payment was processed.

use std::borrow::Cow;

use serde::de::{DeserializeOwned, IgnoredAny};

use crate::http::rpc::inflated;

/// The largest response body that is searched for an authentication or payment challenge.
pub const BODY_BYTES_MAX: usize = 16 * 1024;

const UTF8_BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Authentication schemes whose `WWW-Authenticate` header, if it has a token, completes a
/// successful login and is not a challenge. Any response can have such a header (RFC 4559 §5).
const MUTUAL_SCHEMES: [&[u8]; 3] = [b"Negotiate", b"Kerberos", b"NTLM"];

/// Response headers that show that a payment was processed: in the scheme `Payment`, and in both
/// versions of x402.
const RECEIPTS: [&str; 3] = ["payment-receipt", "payment-response", "x-payment-response"];

/// Statuses that are results of the work, even with `WWW-Authenticate`: some services add that
/// header to every error.
const RESULTS_OF_WORK: [u16; 4] = [409, 410, 422, 423];

/// Whether an authentication or payment challenge proves that the service has not processed the
/// request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Challenge {
    /// The challenge's protocol says that the service has not begun the work, so the key can be
    /// used again.
    BeforeWork,
    /// The response is a rejection, such as a 404, with an authentication challenge, so other
    /// credentials might succeed. The key may run again, but only with the same request.
    WithRejection,
}

/// The body of a 402 in version 1 of x402.
#[derive(serde::Deserialize)]
struct Requirements {
    #[serde(rename = "x402Version")]
    version: u8,
    accepts: Vec<IgnoredAny>,
}

#[derive(serde::Deserialize)]
struct OauthError {
    error: String,
}

/// Whether this request header has a payment. x402 can settle it after the work, and returns 402 if
/// that fails. So the response to such a request is never a challenge.
#[must_use]
pub fn is_payment(name: &str) -> bool {
    matches!(name, "payment-signature" | "x-payment")
}

/// Whether a response with these `headers` says that a payment was processed.
#[must_use]
pub fn has_receipt(headers: &[(String, Vec<u8>)]) -> bool {
    headers.iter().any(|(name, _)| RECEIPTS.contains(&name.as_str()))
}

/// Whether the body is needed to tell if a response with `status` is an authentication or payment
/// challenge.
#[must_use]
pub fn depends_on_body(status: u16, headers: &[(String, Vec<u8>)]) -> bool {
    status == 402 || (status == 400 && has_header(headers, "dpop-nonce"))
}

/// Decompresses a response's `body` in observe mode. In enforce mode, the gateway asks for an
/// uncompressed body. `None` if the body cannot be decoded.
#[must_use]
pub fn decoded(body: &[u8], encoding: &[u8]) -> Option<Vec<u8>> {
    inflated(body, encoding).ok().map(Cow::into_owned)
}

impl Challenge {
    /// The authentication or payment challenge in a response, if it has one.
    #[must_use]
    pub fn of(status: u16, headers: &[(String, Vec<u8>)], body: &[u8]) -> Option<Self> {
        if RESULTS_OF_WORK.contains(&status) || has_receipt(headers) {
            return None;
        }

        let asks_for_credentials = (400..500).contains(&status)
            && headers.iter().any(|(name, value)| is_authentication_challenge(name, value));
        let is_before_work = match status {
            402 => asks_for_credentials || asks_for_payment(headers, body),
            400 => asks_for_dpop_nonce(headers, body),
            202 | 405 => is_aws_waf_challenge(headers),
            _ => false,
        };

        if is_before_work {
            return Some(Self::BeforeWork);
        }
        asks_for_credentials.then_some(Self::WithRejection)
    }
}

/// Whether a 402 is a challenge of x402, in either version, or of Cashu.
fn asks_for_payment(headers: &[(String, Vec<u8>)], body: &[u8]) -> bool {
    if has_header(headers, "payment-required") || has_header(headers, "x-cashu") {
        return true;
    }
    json::<Requirements>(body).is_some_and(|offer| offer.version > 0 && !offer.accepts.is_empty())
}

fn asks_for_dpop_nonce(headers: &[(String, Vec<u8>)], body: &[u8]) -> bool {
    has_header(headers, "dpop-nonce")
        && json::<OauthError>(body).is_some_and(|oauth| oauth.error == "use_dpop_nonce")
}

fn is_aws_waf_challenge(headers: &[(String, Vec<u8>)]) -> bool {
    headers.iter().any(|(name, value)| {
        name == "x-amzn-waf-action" && matches!(&value[..], b"challenge" | b"captcha")
    })
}

fn has_header(headers: &[(String, Vec<u8>)], wanted: &str) -> bool {
    headers.iter().any(|(name, _)| name == wanted)
}

/// Whether this response header asks for credentials.
fn is_authentication_challenge(name: &str, value: &[u8]) -> bool {
    if !matches!(name, "www-authenticate" | "proxy-authenticate") {
        return false;
    }

    let mut words = value.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    let Some(scheme) = words.next() else { return false };
    let is_mutual = MUTUAL_SCHEMES.iter().any(|mutual| mutual.eq_ignore_ascii_case(scheme));
    if !is_mutual {
        return true;
    }

    // `Negotiate oRQwEqAD` completes a login. A bare `Negotiate` is a challenge, and so is a list
    // of schemes, such as `Negotiate , Basic`.
    let has_token = words.next().is_some();
    !has_token || value.contains(&b',')
}

fn json<T: DeserializeOwned>(body: &[u8]) -> Option<T> {
    if body.len() > BODY_BYTES_MAX {
        return None;
    }
    serde_json::from_slice(body.strip_prefix(UTF8_BYTE_ORDER_MARK).unwrap_or(body)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(status: u16, name: &str, value: &str, body: &str) -> Option<Challenge> {
        Challenge::of(status, &[(name.to_owned(), value.into())], body.as_bytes())
    }

    #[test]
    fn an_authenticate_header_of_any_scheme_is_a_challenge_only_with_certain_4xx_statuses() {
        for name in ["www-authenticate", "proxy-authenticate"] {
            for value in ["Payment id=\"1\"", "bearer", "Negotiate", "NTLM abc, Basic", "New\ta=b"]
            {
                assert_eq!(of(402, name, value, ""), Some(Challenge::BeforeWork), "{value}");
                assert_eq!(of(404, name, value, ""), Some(Challenge::WithRejection), "{value}");
                for status in [200, 202, 302, 409, 410, 422, 423, 500] {
                    assert_eq!(of(status, name, value, ""), None, "{status} {value}");
                }
            }
        }
    }

    #[test]
    fn a_402_whose_www_authenticate_only_completes_a_login_is_not_a_challenge() {
        for value in ["", " ", "Negotiate oRQwEqADCgEA", "kerberos YIGZ=="] {
            assert_eq!(of(402, "www-authenticate", value, "declined"), None, "{value}");
        }
    }

    #[test]
    fn challenges_of_x402_cashu_dpop_and_aws_waf_are_recognised() {
        let offer = "\u{feff}{\"x402Version\":1,\"accepts\":[{}]}";
        for (status, name, value, body) in [
            (402, "payment-required", "e30=", ""),
            (402, "x-cashu", "creqA", ""),
            (402, "etag", "1", offer),
            (400, "dpop-nonce", "1", r#"{"error":"use_dpop_nonce"}"#),
            (202, "x-amzn-waf-action", "challenge", ""),
            (405, "x-amzn-waf-action", "captcha", ""),
        ] {
            assert_eq!(of(status, name, value, body), Some(Challenge::BeforeWork), "{name}");
            assert_eq!(of(201, name, value, body), None, "{name}");
        }
        assert_eq!(of(400, "dpop-nonce", "1", r#"{"error":"invalid_grant"}"#), None);
    }

    #[test]
    fn a_response_with_a_payment_receipt_header_is_not_a_challenge() {
        for receipt in ["payment-receipt", "payment-response", "x-payment-response"] {
            for challenge in ["www-authenticate", "payment-required", "x-cashu"] {
                let headers = [challenge, receipt].map(|name| (name.to_owned(), b"a".to_vec()));
                for status in [402, 404] {
                    assert_eq!(Challenge::of(status, &headers, b""), None, "{status} {receipt}");
                }
            }
        }
    }
}
