//! Which RPC protocol a client speaks, gRPC-Web or Connect, and the gateway's own errors in that
//! protocol.
//!
//! These clients cannot read problem details. Their libraries decide by the code alone, so an error
//! is `UNAVAILABLE` exactly if the same request can succeed later.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::json;

use super::Code;
use super::frames::{END_OF_STREAM, frame};
use crate::http::problem::{Kind, Problem};

pub(super) const GRPC_STATUS: &str = "grpc-status";

/// What `grpc-message` must escape, besides everything outside of ASCII (gRPC's
/// `PROTOCOL-HTTP2.md`).
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// A protocol with gRPC's codes. Framed protocols carry the media type to use for error responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// gRPC-Web.
    GrpcWeb(&'static str),
    /// gRPC-Web in Base64.
    GrpcWebText(&'static str),
    /// A Connect call with one message each way.
    ConnectUnary,
    /// A streaming Connect call.
    ConnectStream(&'static str),
}

/// An error of the gateway in a client's protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorResponse {
    /// The HTTP status.
    pub status: u16,
    /// The error response's content type, and the other headers that its RPC protocol needs.
    pub headers: Vec<(String, Vec<u8>)>,
    /// The body.
    pub body: Vec<u8>,
}

impl Protocol {
    /// The protocol of a request. `header` returns the value for a name in lower case.
    #[must_use]
    pub fn of_request<'a>(header: impl Fn(&'static str) -> Option<&'a [u8]>) -> Option<Self> {
        let framed = header("content-type").and_then(Self::of_media_type);
        // Detect a unary Connect call by its version header, because it has an ordinary content
        // type, such as JSON.
        framed.or_else(|| header("connect-protocol-version").map(|_| Self::ConnectUnary))
    }

    /// The framed RPC protocol, gRPC-Web or streaming Connect, that a `Content-Type` names, with
    /// any codec.
    pub(super) fn of_media_type(value: &[u8]) -> Option<Self> {
        let essence = value.split(|byte| *byte == b';').next()?.trim_ascii();
        let mut parts = essence.splitn(2, |byte| *byte == b'+');
        let base = parts.next()?;
        let codec = parts.next();

        let base_is = |name: &str| base.eq_ignore_ascii_case(name.as_bytes());
        let is_json = codec.is_some_and(|codec| codec.eq_ignore_ascii_case(b"json"));
        let by_codec = |json, proto| if is_json { json } else { proto };

        if base_is("application/grpc-web") {
            Some(Self::GrpcWeb(by_codec("application/grpc-web+json", "application/grpc-web+proto")))
        } else if base_is("application/grpc-web-text") {
            let media_type =
                by_codec("application/grpc-web-text+json", "application/grpc-web-text+proto");
            Some(Self::GrpcWebText(media_type))
        } else if base_is("application/connect") && codec.is_some() {
            let media_type = by_codec("application/connect+json", "application/connect+proto");
            Some(Self::ConnectStream(media_type))
        } else {
            None
        }
    }

    /// `problem` in this protocol. Its client should wait `retry_after_s` before a retry.
    #[must_use]
    pub fn error(self, problem: &Problem, retry_after_s: Option<u32>) -> ErrorResponse {
        let code = code_of(problem);
        // Put the error's kind into the message, because every client library exposes the message.
        let message = format!("{}: {}", problem.kind.slug(), problem.detail);
        let error = json!({ "code": code.name, "message": message });

        match self {
            // Put the error in the headers, and send no frame: retry policies ignore a later error
            // (gRFC A6).
            Self::GrpcWeb(media_type) | Self::GrpcWebText(media_type) => {
                let mut headers = vec![
                    header("content-type", media_type),
                    header(GRPC_STATUS, &code.number.to_string()),
                    header("grpc-message", &utf8_percent_encode(&message, ESCAPED).to_string()),
                    header(
                        "access-control-expose-headers",
                        "grpc-status, grpc-message, grpc-retry-pushback-ms",
                    ),
                ];
                if let Some(ms) = pushback_ms(problem, retry_after_s) {
                    headers.push(header("grpc-retry-pushback-ms", &ms.to_string()));
                }
                ErrorResponse { status: 200, headers, body: Vec::new() }
            }
            Self::ConnectUnary => ErrorResponse {
                status: code.status,
                headers: vec![header("content-type", "application/json")],
                body: error.to_string().into_bytes(),
            },
            Self::ConnectStream(media_type) => ErrorResponse {
                status: 200,
                headers: vec![header("content-type", media_type)],
                body: frame(END_OF_STREAM, json!({ "error": error }).to_string().as_bytes()),
            },
        }
    }
}

fn header(name: &str, value: &str) -> (String, Vec<u8>) {
    (name.to_owned(), value.as_bytes().to_vec())
}

/// The value of `grpc-retry-pushback-ms`. A negative value stops every retry policy (gRFC A6).
fn pushback_ms(problem: &Problem, retry_after_s: Option<u32>) -> Option<i64> {
    if !problem.retryable {
        return Some(-1);
    }
    retry_after_s.map(|seconds| i64::from(seconds).saturating_mul(1000))
}

fn code_of(problem: &Problem) -> Code {
    let is_client_error = matches!(
        problem.kind,
        Kind::KeyMissing
            | Kind::KeyInvalid
            | Kind::KeyReused
            | Kind::OrderMissing
            | Kind::PayloadTooLarge
            | Kind::HeaderInvalid
            | Kind::NotGuardable
    );

    if problem.retryable {
        Code::UNAVAILABLE
    } else if is_client_error {
        Code::INVALID_ARGUMENT
    } else {
        Code::FAILED_PRECONDITION
    }
}
