//! What an upstream, or Envoy in its place, can answer.

use super::Manner;
use super::stream::{Pairs, pair};
use crate::bytes::Bytes;

/// A response, or the failure to get one.
#[derive(Debug, Default)]
pub struct Upstream {
    /// `None` if nothing came back.
    pub status: Option<u16>,
    pub headers: Pairs,
    pub body: Vec<u8>,
    /// `%RESPONSE_CODE_DETAILS%`.
    pub details: &'static str,
    pub attempts: u64,
    /// `%UPSTREAM_WIRE_BYTES_RECEIVED%` of a response that Envoy makes itself.
    pub received: u64,
    /// Whether the request may have been executed.
    pub executed: bool,
    /// Whether the connection ends in the middle of the body.
    pub breaks: bool,
}

const RESET: &str = "upstream connect error or disconnect/reset before headers. reset reason: ";

// === impl Upstream ===

impl Upstream {
    pub fn paid() -> Self {
        Self::answer(201, b"paid")
    }

    pub fn answer(status: u16, body: &[u8]) -> Self {
        let headers = vec![pair("x-envoy-upstream-service-time", b"1")];
        let (body, details) = (body.to_vec(), "via_upstream");
        let status = Some(status);
        Self { status, headers, body, details, attempts: 1, executed: true, ..Self::default() }
    }

    pub fn unreachable() -> Self {
        let details = "upstream_reset_before_response_started{remote_connection_failure}";
        Self::local(503, "remote connection failure", details, false)
    }

    /// A host refuses an HTTP/2 stream: by GOAWAY before the request, or as HAProxy does after it.
    pub fn refused_stream(executed: bool) -> Self {
        let details = "upstream_reset_before_response_started{remote_refused_stream_reset}";
        let received = if executed { 13 } else { 0 };
        Self { received, ..Self::local(503, "remote refused stream reset", details, executed) }
    }

    pub fn terminated() -> Self {
        let details = "upstream_reset_before_response_started{connection_termination}";
        Self::local(503, "connection termination", details, true)
    }

    pub fn reset() -> Self {
        Self { executed: true, attempts: 1, ..Self::default() }
    }

    /// An event stream whose service dies after its 200.
    pub fn broken_stream() -> Self {
        Self { breaks: true, ..Self::answer(200, b": working").streamed() }
    }

    #[must_use]
    pub fn streamed(self) -> Self {
        self.with("content-type", b"text/event-stream")
    }

    pub fn timeout() -> Self {
        Self::local(504, "", "response_timeout", true)
    }

    /// A response that Envoy makes itself.
    pub fn local(status: u16, reason: &str, details: &'static str, executed: bool) -> Self {
        let body = format!("{RESET}{reason}").into_bytes();
        Self { status: Some(status), body, details, attempts: 1, executed, ..Self::default() }
    }

    #[must_use]
    pub fn with(mut self, name: &str, value: &[u8]) -> Self {
        self.headers.push(pair(name, value));
        self
    }

    pub(crate) fn read(bytes: &mut Bytes<'_>) -> Self {
        match bytes.below(18) {
            0 | 1 => Self::paid(),
            2 => Self::answer(200, b"").with("content-type", b"text/plain"),
            3 => Self::answer(404, b"none").with("content-type", b"application/json"),
            4 => Self::answer(500, b"oops"),
            5 => Self::answer(503, b"busy"),
            6 => Self { executed: false, ..Self::answer(429, b"") },
            7 => Self::unreachable(),
            8 => Self::terminated(),
            9 => Self::reset(),
            10 => Self::answer(200, &[b'x'; 40]),
            11 => Self::timeout(),
            12 => Self { executed: false, ..Self::answer(400, b"no") }
                .with("idempotency-outcome", b"retryable"),
            13 => Self::answer(299, b"\xff").with("x-\u{e9}", b"\xff\xfe"),
            14 => Self { status: Some(999), ..Self::answer(200, b"?") },
            15 => Self::answer(200, b"data: 1").streamed(),
            16 => Self::answer(200, b"four").with("content-length", b"99999999"),
            _ => Self { attempts: 0, ..Self::local(403, "", "rbac_access_denied", false) },
        }
    }

    /// As the headers of a call-out.
    pub fn pairs(&self, manner: Manner) -> Pairs {
        let Some(status) = self.status else { return Pairs::new() };
        let mut pairs = vec![pair(":status", status.to_string().as_bytes())];
        pairs.extend(self.headers.iter().cloned());
        match manner {
            Manner::Direct | Manner::Attached => {}
            Manner::Cluster => {
                pairs.push(pair("x-latchkey-details", self.details.as_bytes()));
                pairs.push(pair("x-latchkey-attempts", self.attempts.to_string().as_bytes()));
                pairs.push(pair("x-latchkey-received", self.received.to_string().as_bytes()));
            }
        }
        pairs
    }
}
