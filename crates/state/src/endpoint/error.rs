//! Why a gateway's call fails as a whole.

use axum::http::header::{CONNECTION, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use latchkey_core::wire::NOT_APPLIED_HEADER;
use semver::Version;

use super::filter_version::FILTER_VERSION_MIN;
use super::tokens::Denied;
use super::{
    BatchResult, BodyError, OPERATIONS_MAX, PROTOBUF, REQUEST_BYTES_MAX, REQUEST_TIMEOUT, problem,
};

/// Why a call has failed. Nothing was applied, except with [`CallError::Unavailable`]: then the
/// result is unknown.
#[derive(Debug)]
pub(crate) enum CallError {
    /// The call has an `Origin` header, so it came from a browser.
    Browser,
    /// The call's token is missing or invalid.
    Unauthorised,
    /// The call has a key outside its caller's namespaces.
    Namespace(String),
    /// The gateway's filter has this version, which is too old.
    OldFilter(Version),
    /// The call's `Content-Type` is wrong.
    WrongMediaType,
    /// The call has too many bytes.
    TooLarge,
    /// The call has too many operations.
    TooMany,
    /// The wait for memory, or for the body, timed out.
    TooSlow,
    /// The call's body is incomplete.
    Incomplete,
    /// The call's body cannot be decoded.
    Undecodable(String),
    /// The store could not be asked, or did not answer.
    Unavailable(String),
    /// This server knows that its store is unreachable, and has not sent the batch there.
    StoreLost(String),
}

// === impl CallError ===

impl From<Denied> for CallError {
    fn from(_: Denied) -> Self {
        Self::Unauthorised
    }
}

impl From<BodyError> for CallError {
    fn from(error: BodyError) -> Self {
        match error {
            BodyError::NoRoom | BodyError::TooSlow => Self::TooSlow,
            BodyError::TooLarge => Self::TooLarge,
            BodyError::Incomplete => Self::Incomplete,
        }
    }
}

impl CallError {
    /// The result under which metrics count this error.
    pub(super) fn result(&self) -> BatchResult {
        match self {
            Self::Browser | Self::Unauthorised | Self::Namespace(_) => BatchResult::Unauthorised,
            Self::OldFilter(_)
            | Self::WrongMediaType
            | Self::TooLarge
            | Self::TooMany
            | Self::Incomplete
            | Self::Undecodable(_) => BatchResult::Invalid,
            Self::TooSlow | Self::Unavailable(_) | Self::StoreLost(_) => BatchResult::Unavailable,
        }
    }

    pub(super) fn status(&self) -> StatusCode {
        match self {
            Self::Browser | Self::Namespace(_) | Self::OldFilter(_) => StatusCode::FORBIDDEN,
            Self::Unauthorised => StatusCode::UNAUTHORIZED,
            Self::WrongMediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::TooLarge | Self::TooMany => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Incomplete | Self::Undecodable(_) => StatusCode::BAD_REQUEST,
            Self::TooSlow | Self::Unavailable(_) | Self::StoreLost(_) => {
                StatusCode::SERVICE_UNAVAILABLE
            }
        }
    }

    pub(super) fn detail(&self) -> String {
        match self {
            Self::Browser => "This endpoint is for gateways. Requests with an `Origin` \
                 header are rejected."
                .to_owned(),
            Self::Unauthorised => "Missing or invalid token. Send `Authorization: Bearer \
                 <token>` with the server's token."
                .to_owned(),
            Self::Namespace(name) => {
                format!("This gateway may not use the namespace `{name}`. Change the token file.")
            }
            Self::OldFilter(version) => format!(
                "The filter {version} is too old for this server, which needs {FILTER_VERSION_MIN} \
                 or later. Upgrade the filter with `latchkey envoy-config --into`, and restart Envoy."
            ),
            Self::WrongMediaType => format!("Send `content-type: {PROTOBUF}`."),
            Self::TooLarge => {
                format!("The request is longer than {REQUEST_BYTES_MAX} bytes. Send it in parts.")
            }
            Self::TooMany => {
                format!("The batch has more than {OPERATIONS_MAX} operations. Send it in parts.")
            }
            Self::TooSlow => {
                format!("The request did not arrive within {} s. Retry.", REQUEST_TIMEOUT.as_secs())
            }
            Self::Incomplete => "The body is incomplete.".to_owned(),
            Self::Undecodable(why) => format!("Invalid BatchRequest: {why}."),
            Self::Unavailable(why) => {
                format!("The result of the operations is unknown: {why}. Retry.")
            }
            Self::StoreLost(why) => format!("Nothing was applied: {why}. Retry."),
        }
    }
}

impl IntoResponse for CallError {
    fn into_response(self) -> Response {
        let mut response = problem(self.status(), &self.detail());

        let header = match self {
            Self::Unauthorised => Some((WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))),
            Self::TooSlow | Self::Unavailable(_) | Self::StoreLost(_) => {
                Some((RETRY_AFTER, HeaderValue::from_static("1")))
            }
            Self::Browser
            | Self::Namespace(_)
            | Self::OldFilter(_)
            | Self::WrongMediaType
            | Self::TooLarge
            | Self::TooMany
            | Self::Incomplete
            | Self::Undecodable(_) => None,
        };

        let headers = response.headers_mut();
        headers.extend(header);
        if matches!(self, Self::Unavailable(_) | Self::StoreLost(_)) {
            // Behind a load balancer, only a new connection can reach another server.
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if matches!(self, Self::StoreLost(_)) {
            headers.insert(NOT_APPLIED_HEADER, HeaderValue::from_static("true"));
        }

        response
    }
}
