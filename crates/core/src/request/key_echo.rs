//! Restores the client's own key in response headers where the service echoes the key that the
//! gateway derived.
//!
//! Some services repeat the key for clients to verify (Adyen, "API idempotency"). The service got
//! the upstream key, which the client has never seen. Only headers for keys change: in `Location`,
//! in `X-Payment-Id` or in the body, the upstream key may be the name of what the service has made.

use latchkey_basics::sort::sort;

use crate::http::syntax::is_valid;

/// The idempotency key that a client sent, and the upstream key that the service got instead.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyEcho {
    /// The derived idempotency key that the service got.
    pub derived: String,
    /// The headers in which the rule reads keys.
    pub headers: Vec<String>,
    /// The idempotency key exactly as the client sent it.
    pub sent: Vec<u8>,
}

impl KeyEcho {
    /// Puts the client's key into the headers of a response. Returns the names of those that have
    /// changed.
    pub fn restore(&self, headers: &mut Vec<(String, Vec<u8>)>) -> Vec<String> {
        let mut changed = Vec::new();
        headers.retain_mut(|(name, value)| {
            // The cheapest test comes first: most values are shorter than a key.
            let is_echo = value.len() >= self.derived.len()
                && self.is_for_keys(name)
                && self.is_derived(value);
            if !is_echo {
                return true;
            }

            changed.push(name.clone());
            value.clone_from(&self.sent);
            // Drop the header if the client's key is not a valid header value, which can happen to
            // a key from a body.
            is_valid(name, value)
        });

        sort(&mut changed);
        changed.dedup();
        changed
    }

    /// Whether the header `name` is for idempotency keys. Services also use `X-Idempotency-Key` or
    /// `Idempotent-Key`.
    fn is_for_keys(&self, name: &str) -> bool {
        name.contains("idempoten") || self.headers.iter().any(|header| header == name)
    }

    /// Whether a header value has the upstream key. A service may add quotes, or print the UUID in
    /// capitals. Envoy may join two lines with a comma.
    fn is_derived(&self, line: &[u8]) -> bool {
        let key = self.derived.as_bytes();
        let mut words = line.split(|byte| b"\",; \t".contains(byte));
        words.any(|word| !word.is_empty() && word.eq_ignore_ascii_case(key))
    }

    /// Serializes both keys and the header names, so that Envoy can keep them with a request
    /// through its redirects.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        [self.derived.as_bytes(), self.headers.join(",").as_bytes(), &self.sent].join(&b'\n')
    }

    /// Reads what [`Self::to_bytes`] has written.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut lines = bytes.splitn(3, |byte| *byte == b'\n');
        let derived = std::str::from_utf8(lines.next()?).ok()?;
        let headers = std::str::from_utf8(lines.next()?).ok()?;
        let sent = lines.next()?;

        Some(Self {
            derived: derived.to_owned(),
            headers: headers.split_terminator(',').map(str::to_owned).collect(),
            sent: sent.to_vec(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn echo(sent: &str) -> KeyEcho {
        let headers = vec!["paypal-request-id".to_owned()];
        KeyEcho { derived: "ab-12".to_owned(), headers, sent: sent.into() }
    }

    #[test]
    fn the_clients_key_replaces_an_echoed_upstream_key_only_in_idempotency_headers() {
        for (name, value, wanted) in [
            ("idempotency-key", "ab-12", "k1"),
            ("x-idempotency-key", "\"AB-12\"", "k1"),
            ("paypal-request-id", "ab-12,ab-12", "k1"),
            ("idempotency-key", "ab-123", "ab-123"),
            ("x-payment-id", "ab-12", "ab-12"),
            ("location", "/payments/ab-12", "/payments/ab-12"),
        ] {
            let mut headers = vec![(name.to_owned(), value.into())];
            let changed = echo("k1").restore(&mut headers);
            assert_eq!(headers, [(name.to_owned(), wanted.into())]);
            assert_eq!(changed.is_empty(), value == wanted);
        }
    }

    #[test]
    fn an_echoed_key_header_is_dropped_if_the_clients_key_is_not_a_valid_header_value() {
        let echo = KeyEcho::from_bytes(&echo("a\nb").to_bytes()).unwrap();
        assert_eq!((echo.sent.as_slice(), echo.headers.len()), (&b"a\nb"[..], 1));
        let mut headers = vec![("idempotency-key".to_owned(), b"ab-12".to_vec())];
        assert_eq!(echo.restore(&mut headers), ["idempotency-key"]);
        assert!(headers.is_empty());
    }
}
