//! The admin API's error codes, each with its status and title, as problem details (RFC 9457).

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use crate::Open;

/// The subcode for a path that the server does not have.
pub const NO_SUCH_PAGE: &str = "no-such-page";

/// The subcode for a token that the server knows, but cannot use. The detail says why, and what to do.
pub const UNUSABLE_TOKEN: &str = "unusable-token";

/// The subcode for a settlement's file that needs another `encoding`.
pub const WRONG_ENCODING: &str = "wrong-encoding";

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Problem {
    /// An absolute URI that names the code.
    pub r#type: String,
    /// The code's meaning in few words.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// What happened, and what to do.
    pub detail: String,
    /// The code. Use it in programs.
    #[cfg_attr(feature = "openapi", schema(value_type = Code))]
    pub code: Open<Code>,
    /// A finer code. `no-such-page` means that the server has no such path, `unusable-token` that it knows the token but cannot use it, and `wrong-encoding` that a settlement's file needs another `encoding`. Expect further values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subcode: Option<String>,
    /// The request's id. The server's logs have it too.
    #[serde(default)]
    pub request: String,
}

/// The codes. They never change their meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Code {
    /// 400: the request is invalid.
    BadRequest,
    /// 401: the token or session is missing or invalid.
    Unauthenticated,
    /// 403: the role, or the permission to see bodies, is missing.
    Forbidden,
    /// 403: this server changes nothing.
    ReadOnly,
    /// 403: a page of another origin asks for a change.
    CrossOrigin,
    /// 404: not found.
    NotFound,
    /// 405: this path has other methods.
    MethodNotAllowed,
    /// 408: the body did not arrive in time.
    RequestTimeout,
    /// 409: responses are encrypted, and this server does not have the gateways' secret.
    NoSecret,
    /// 413: the body is too large.
    TooLarge,
    /// 415: the body is not JSON.
    UnsupportedMediaType,
    /// 421: the request is for another host.
    WrongHost,
    /// 422: the body is JSON, but has invalid fields or values.
    Unprocessable,
    /// 429: too many changes, failed sign-ins or event streams.
    TooManyRequests,
    /// 500: a fault of the server, or a damaged record.
    Internal,
    /// 503: the server has no room for the request's body, or cannot read a file now.
    Overloaded,
    /// 503: the store is unavailable.
    StoreUnavailable,
}

// === impl Code ===

impl Code {
    /// The HTTP status.
    #[must_use]
    pub const fn status(self) -> u16 {
        match self {
            Self::BadRequest => 400,
            Self::Unauthenticated => 401,
            Self::Forbidden | Self::ReadOnly | Self::CrossOrigin => 403,
            Self::NotFound => 404,
            Self::MethodNotAllowed => 405,
            Self::RequestTimeout => 408,
            Self::NoSecret => 409,
            Self::TooLarge => 413,
            Self::UnsupportedMediaType => 415,
            Self::WrongHost => 421,
            Self::Unprocessable => 422,
            Self::TooManyRequests => 429,
            Self::Internal => 500,
            Self::Overloaded | Self::StoreUnavailable => 503,
        }
    }

    /// The meaning in few words.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::BadRequest => "Invalid request",
            Self::Unauthenticated => "Sign in required",
            Self::Forbidden => "Permission denied",
            Self::ReadOnly => "This server is read-only",
            Self::CrossOrigin => "Cross-origin request blocked",
            Self::NotFound => "Not found",
            Self::MethodNotAllowed => "Method not allowed",
            Self::RequestTimeout => "Request timeout",
            Self::NoSecret => "Secret missing",
            Self::TooLarge => "Request too large",
            Self::UnsupportedMediaType => "Request body is not JSON",
            Self::WrongHost => "Unknown host",
            Self::Unprocessable => "Invalid request body",
            Self::TooManyRequests => "Too many requests",
            Self::Internal => "Internal server error",
            Self::Overloaded => "Server overloaded",
            Self::StoreUnavailable => "Store unavailable",
        }
    }
}
