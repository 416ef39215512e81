//! Finds the gRPC status code with which a gRPC-Web, Connect or transcoded call has ended.
//!
//! Such a call can fail although its HTTP status is 200. A *framed* body is a sequence of messages,
//! and its last frame has the code.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::Code;
use super::frames::{self, END_OF_STREAM, TRAILERS};
use super::protocol::{GRPC_STATUS, Protocol};
use crate::http::inflate::InflateError;

type Headers = [(String, Vec<u8>)];

/// How an RPC has failed, where its HTTP status does not tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The call failed with this gRPC code, which is not OK.
    Failed(Code),
    /// The call failed with this gRPC code after the service had sent a message, so its work has
    /// begun.
    FailedAfterMessage(Code),
    /// The response has no readable gRPC status, so the call may have been cut off.
    Missing,
}

/// The last frame of a Connect stream.
#[derive(Deserialize)]
struct EndOfStream {
    error: Option<StreamError>,
}

#[derive(Deserialize)]
struct StreamError {
    #[serde(default)]
    code: String,
}

/// An error of Connect, or `google.rpc.Status`. With any other member, it is some other API's
/// error.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ErrorBody<'a> {
    /// The gRPC code, as a name or a number.
    #[serde(borrow)]
    code: &'a RawValue,
    /// Version 1 of grpc-gateway repeats the error message in this field.
    #[serde(rename = "error")]
    _error: Option<String>,
    #[serde(rename = "message")]
    _message: Option<IgnoredAny>,
    #[serde(rename = "details")]
    _details: Option<IgnoredAny>,
}

impl Ending {
    /// Finds an RPC failure in a response. Returns `None` if the HTTP `status` alone gives the
    /// result.
    ///
    /// `body` is `None` if it was too large to keep. The service has then sent a message, so the
    /// call has run, and only the headers can say more.
    #[must_use]
    pub fn of(status: u16, headers: &Headers, body: Option<&[u8]>) -> Option<Self> {
        match status {
            200 => Self::inside_success(headers, body),
            // `RESOURCE_EXHAUSTED` is the only gRPC code whose meaning differs from that of its
            // HTTP status: unlike a 429, it can come after the service has done the work.
            429 => is_exhausted(headers, body).then_some(Self::Failed(Code::RESOURCE_EXHAUSTED)),
            _ => None,
        }
    }

    /// The HTTP status that corresponds to this RPC failure.
    #[must_use]
    pub const fn status(self) -> u16 {
        match self {
            Self::Failed(code) | Self::FailedAfterMessage(code) => code.status,
            Self::Missing => 502,
        }
    }

    /// The failure that a response with HTTP status 200 has in its headers or its last frame.
    fn inside_success(headers: &Headers, body: Option<&[u8]>) -> Option<Self> {
        // Check `grpc-status` whatever the content type is: Envoy removes that type from a response
        // without a body.
        let in_headers = header_value(headers, GRPC_STATUS).map(Code::numbered);
        let failure_in_headers = in_headers.filter(|code| *code != Code::OK);
        let Some(protocol) = framing(headers) else { return failure_in_headers.map(Self::Failed) };

        let encoding = header_value(headers, "content-encoding").unwrap_or_default();
        // The body was too large to keep, so it has a message.
        let Some(body) = body else { return failure_in_headers.map(Self::FailedAfterMessage) };
        let body = match frames::inflated(body, encoding) {
            Ok(body) => body,
            Err(error) => return Self::without_frames(error, protocol, in_headers),
        };

        let Frames { has_message, in_last_frame } = match protocol {
            Protocol::GrpcWeb(_) => Frames::of_grpc_web(&body, headers),
            Protocol::GrpcWebText(_) => {
                Frames::of_grpc_web(&frames::from_text(&body).unwrap_or_default(), headers)
            }
            Protocol::ConnectStream(_) => Frames::of_connect(&body, headers),
            Protocol::ConnectUnary => return failure_in_headers.map(Self::Failed),
        };

        // A failure in the headers comes first, then the last frame, then an OK in the headers.
        match failure_in_headers.or(in_last_frame).or(in_headers) {
            Some(Code::OK) => None,
            Some(code) if has_message => Some(Self::FailedAfterMessage(code)),
            Some(code) => Some(Self::Failed(code)),
            None => Some(Self::Missing),
        }
    }

    /// The failure of a call whose body cannot be decompressed. `in_headers` is its `grpc-status`.
    fn without_frames(
        error: InflateError,
        protocol: Protocol,
        in_headers: Option<Code>,
    ) -> Option<Self> {
        if let Some(code) = in_headers {
            return if code == Code::OK { None } else { Some(Self::Failed(code)) };
        }

        // A corrupt body may have been cut off before its status. A body that is only too large to
        // decompress counts as complete.
        let has_frames = !matches!(protocol, Protocol::ConnectUnary);
        let is_missing = has_frames && error == InflateError::Invalid;
        is_missing.then_some(Self::Missing)
    }
}

/// What the frames of a body say.
struct Frames {
    has_message: bool,
    in_last_frame: Option<Code>,
}

impl Frames {
    fn of_grpc_web(body: &[u8], headers: &Headers) -> Self {
        let has_message = frames::has_message(body, TRAILERS);
        Self { has_message, in_last_frame: in_trailers(body, headers) }
    }

    fn of_connect(body: &[u8], headers: &Headers) -> Self {
        let has_message = frames::has_message(body, END_OF_STREAM);
        Self { has_message, in_last_frame: in_end_of_stream(body, headers) }
    }
}

/// Whether [`Ending::of`] needs the response's body to find its gRPC code.
#[must_use]
pub fn depends_on_body(status: u16, headers: &Headers) -> bool {
    status == Code::RESOURCE_EXHAUSTED.status || (status == 200 && framing(headers).is_some())
}

/// The response's RPC protocol, if its content type has frames.
fn framing(headers: &Headers) -> Option<Protocol> {
    Protocol::of_media_type(header_value(headers, "content-type")?)
}

/// The code in the last frame of a gRPC-Web body. `None` if it is missing or unreadable.
fn in_trailers(body: &[u8], headers: &Headers) -> Option<Code> {
    let encoding = header_value(headers, "grpc-encoding").unwrap_or_default();
    let trailers = frames::last(body, TRAILERS, encoding)?;

    for line in trailers.split(|byte| *byte == b'\n') {
        let mut halves = line.splitn(2, |byte| *byte == b':');
        if let (Some(name), Some(value)) = (halves.next(), halves.next())
            && name.trim_ascii().eq_ignore_ascii_case(GRPC_STATUS.as_bytes())
        {
            return Some(Code::numbered(value));
        }
    }
    None
}

/// The code in the last frame of a Connect stream. `None` if that frame is missing or unreadable.
fn in_end_of_stream(body: &[u8], headers: &Headers) -> Option<Code> {
    let encoding = header_value(headers, "connect-content-encoding").unwrap_or_default();
    let json = frames::last(body, END_OF_STREAM, encoding)?;
    let end: EndOfStream = serde_json::from_slice(&json).ok()?;
    Some(end.error.map_or(Code::OK, |error| Code::of_error(&error.code)))
}

/// Whether a 429 is gRPC's `RESOURCE_EXHAUSTED`, by its `grpc-status` or else by its JSON body.
fn is_exhausted(headers: &Headers, body: Option<&[u8]>) -> bool {
    let exhausted = Code::RESOURCE_EXHAUSTED;
    if let Some(value) = header_value(headers, GRPC_STATUS) {
        return Code::numbered(value) == exhausted;
    }

    let encoding = header_value(headers, "content-encoding").unwrap_or_default();
    let Some(body) = body else { return false };
    let Ok(json) = frames::inflated(body, encoding) else { return false };
    // Serde would also read an array as a struct.
    if !json.trim_ascii_start().starts_with(b"{") {
        return false;
    }

    let Ok(ErrorBody { code, .. }) = serde_json::from_slice(&json) else { return false };
    // Connect writes `"resource_exhausted"`, and `google.rpc.Status` writes `8`.
    code.get().trim_matches('"') == exhausted.name || code.get().parse() == Ok(exhausted.number)
}

fn header_value<'a>(headers: &'a Headers, wanted: &str) -> Option<&'a [u8]> {
    headers.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.as_slice())
}
