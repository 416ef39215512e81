//! Verifies signatures as [Standard Webhooks 1.0.0][spec] describes in "Verifying signatures".
//!
//! [spec]: https://github.com/standard-webhooks/standard-webhooks/blob/main/spec/standard-webhooks.md

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use data_encoding::BASE64;
use hmac::{Hmac, KeyInit as _, Mac as _};
use http::HeaderMap;
use sha2::Sha256;

/// How far a call's timestamp may be from our clock. The specification's own libraries allow the
/// same.
pub(super) const TOLERANCE: Duration = Duration::from_secs(5 * 60);

/// The secret with which Latchkey signs its calls. Parse it from `whsec_BASE64`, or from several
/// with spaces between.
#[derive(Clone)]
pub struct WebhookSecret(Vec<Hmac<Sha256>>);

/// The text is no [`WebhookSecret`].
#[derive(Debug, thiserror::Error)]
#[error("invalid webhook secret. Use the one of your Latchkey server: `whsec_` and then Base64")]
#[non_exhaustive]
pub struct InvalidSecret;

// === impl WebhookSecret ===

impl WebhookSecret {
    /// Whether the call is recent, and one of its signatures is from one of the secrets.
    pub(super) fn has_signed(&self, headers: &HeaderMap, body: &[u8], now: SystemTime) -> bool {
        let header = |name| headers.get(name)?.to_str().ok();
        let (Some(id), Some(timestamp), Some(signatures)) =
            (header("webhook-id"), header("webhook-timestamp"), header("webhook-signature"))
        else {
            return false;
        };

        let now = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        if !timestamp.parse().is_ok_and(|sent| now.abs_diff(sent) <= TOLERANCE.as_secs()) {
            return false;
        }

        let signatures: Vec<Vec<u8>> = signatures
            .split(' ')
            .filter_map(|signature| BASE64.decode(signature.strip_prefix("v1,")?.as_bytes()).ok())
            .collect();
        self.0.iter().any(|secret| {
            let mac = secret.clone().chain_update(format!("{id}.{timestamp}.")).chain_update(body);
            // `verify_slice` compares in constant time.
            signatures.iter().any(|signature| mac.clone().verify_slice(signature).is_ok())
        })
    }
}

impl FromStr for WebhookSecret {
    type Err = InvalidSecret;

    fn from_str(text: &str) -> Result<Self, InvalidSecret> {
        let mut secrets = Vec::new();
        for secret in text.split_whitespace() {
            let encoded = secret.strip_prefix("whsec_").filter(|encoded| !encoded.is_empty());
            let bytes = BASE64.decode(encoded.ok_or(InvalidSecret)?.as_bytes());
            let bytes = bytes.map_err(|_| InvalidSecret)?;
            secrets.push(Hmac::new_from_slice(&bytes).map_err(|_| InvalidSecret)?);
        }
        if secrets.is_empty() { Err(InvalidSecret) } else { Ok(Self(secrets)) }
    }
}

impl fmt::Debug for WebhookSecret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("WebhookSecret(..)")
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use http::HeaderMap;

    use super::WebhookSecret;

    // From `test_sign_function` in libraries/python/tests/test_webhooks.py of the specification's repository.
    const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    const SIGNATURE: &str = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";
    const BODY: &str = r#"{"test": 2432232314}"#;
    const SENT: u64 = 1_614_265_330;

    fn accepts(secret: &str, signatures: &str, body: &str, now: u64) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert("webhook-id", "msg_p5jXN8AQM9LWM0D4loKWxJek".parse().unwrap());
        headers.insert("webhook-timestamp", SENT.into());
        headers.insert("webhook-signature", signatures.parse().unwrap());
        let secret: WebhookSecret = secret.parse().unwrap();
        secret.has_signed(&headers, body.as_bytes(), UNIX_EPOCH + Duration::from_secs(now))
    }

    #[test]
    fn the_test_vector_is_valid_for_five_minutes_before_and_after_its_time() {
        for (now, is_valid) in
            [(SENT - 301, false), (SENT - 300, true), (SENT + 300, true), (SENT + 301, false)]
        {
            assert_eq!(accepts(SECRET, SIGNATURE, BODY, now), is_valid, "{now}");
        }
    }

    #[test]
    fn one_matching_signature_and_secret_among_several_is_enough() {
        assert!(accepts(SECRET, &format!("v1,AAAA v1a,AAAA v1,? {SIGNATURE}"), BODY, SENT));
        assert!(accepts(&format!("whsec_AAAA\n{SECRET}\n"), SIGNATURE, BODY, SENT));
    }

    #[test]
    fn another_secret_body_or_version_and_a_short_signature_are_rejected() {
        assert!(!accepts("whsec_AAAA", SIGNATURE, BODY, SENT));
        assert!(!accepts(SECRET, SIGNATURE, "{}", SENT));
        for signature in ["", "v1,", "v1,g0hM", &SIGNATURE.replace("v1", "v2")] {
            assert!(!accepts(SECRET, signature, BODY, SENT), "{signature}");
        }
    }

    #[test]
    fn empty_and_malformed_secrets_are_errors() {
        for secret in ["", " ", "whsec_", "whsec_?", "AAAA"] {
            assert!(secret.parse::<WebhookSecret>().is_err(), "{secret}");
        }
    }
}
