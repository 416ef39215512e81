//! API types with which an operator reads the encrypted response that is stored for a key's
//! retries.

use serde::{Deserialize, Serialize};

/// A stored response. To read it, you need the client's key, unless it is an order's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StoredResponse {
    /// The HTTP status.
    pub status: u16,
    /// The length of the encrypted response, in bytes.
    pub bytes: u64,
    /// Whether an operator recorded this response.
    pub by_operator: bool,
    /// Whether retries get only the status, usually in a 409, because there is no response to replay. False if
    /// a `Location` was stored too: the server cannot tell that from a whole response without the client's key.
    #[serde(default)]
    pub is_status_only: bool,
}

/// A header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct HeaderLine {
    /// The name, in lower case.
    #[cfg_attr(feature = "openapi", schema(pattern = "^[!#$%&'*+.^_`|~0-9a-z-]+$"))]
    pub name: String,
    /// The value. Bytes that are not UTF-8 are replaced.
    pub value: String,
}

/// Opens a stored response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct OpenResponse {
    /// The key that the client sent. An order's response needs none.
    #[serde(default)]
    pub key: String,
}

/// What is in a stored response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OpenedResponse {
    /// The headers. Values that may contain secrets are redacted.
    pub headers: Vec<HeaderLine>,
    /// The body. None if only the status and `Location` were stored.
    pub body: Option<StoredBody>,
}

/// The body of a stored response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StoredBody {
    /// The media type. None if the response has no `Content-Type`.
    pub content_type: Option<String>,
    /// The redacted text. None if the body is compressed or not UTF-8.
    pub text: Option<String>,
    /// The length of the whole body, in bytes.
    pub bytes: u64,
    /// Whether `text` has only the beginning of the body.
    pub truncated: bool,
}
