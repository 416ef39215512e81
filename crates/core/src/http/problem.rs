//! The body and the headers of an error that clients get. Its [`Kind`] gives the code and the title,
//! and the filter chooses the status and the detail.
//!
//! Errors are problem details (RFC 9457). Clients check `type`. `detail` is for people.

// The filter depends on no other crate of ours than `core`.
pub use latchkey_basics::results::Kind;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::retry_after::RetryAfter;
pub use crate::http::our_headers::{KEY_STATUS_HEADER, ORDER_STATUS_HEADER, STANDING_HEADER};
use crate::record::key_standing::KeyStanding;

/// The media type of a problem (RFC 9457 §3).
pub const MEDIA_TYPE: &str = "application/problem+json";

/// Headers that client libraries check before the status, to decide on a retry. Stripe's libraries
/// read the second, and many others the first.
pub const SHOULD_RETRY: [&str; 2] = ["x-should-retry", "stripe-should-retry"];

/// The headers of an error about an existing `key`.
pub fn key_headers(key: KeyStanding) -> impl Iterator<Item = (String, Vec<u8>)> {
    let standing = (STANDING_HEADER.to_owned(), key.standing.name().into());
    let status = key.status.map(|status| (KEY_STATUS_HEADER.to_owned(), status.to_string().into()));
    [standing].into_iter().chain(status)
}

/// The [`SHOULD_RETRY`] headers with this value.
pub fn should_retry(is_retryable: bool) -> impl Iterator<Item = (String, Vec<u8>)> {
    let value = if is_retryable { "true" } else { "false" };
    SHOULD_RETRY.into_iter().map(|name| (name.to_owned(), value.into()))
}

/// The format of an error's body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ErrorFormat {
    /// Errors are problem details (RFC 9457), with `code`, `message` and `error` for libraries that
    /// look there.
    #[default]
    Problem,
    /// Errors have `type`, `code` and `message`, as in the Agentic Commerce Protocol.
    Acp,
    /// Errors have `code` and `content`, as in the Universal Commerce Protocol.
    Ucp,
    /// Errors are problem details, but always have status 503, because some senders of events take
    /// a 4xx for a success.
    Events,
}

/// An error response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The kind of error, which gives its `type` and title.
    pub kind: Kind,
    /// The HTTP status.
    pub status: u16,
    /// For people: what happened, and what to do.
    pub detail: String,
    /// The range from which each client's `Retry-After` is picked at random.
    pub retry_after: Option<RetryAfter>,
    /// Whether the same request with the same key may succeed later without a change.
    pub retryable: bool,
    /// What the key's request has done so far, such as running or succeeded. `None` if the key does not exist.
    pub key: Option<KeyStanding>,
    /// The status with which another request has completed the order.
    pub order_status: Option<u16>,
}

#[derive(Serialize)]
struct Body<'a> {
    r#type: String,
    title: &'a str,
    status: u16,
    detail: &'a str,
    retryable: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_standing: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_status: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    order_status: Option<u16>,
    code: &'a str,
    message: &'a str,
    error: Error<'a>,
}

/// The `error` member of an error's body. Some libraries take a response without it for a success, whatever its status.
#[derive(Serialize)]
struct Error<'a> {
    r#type: &'a str,
    code: &'a str,
    message: &'a str,
}

// === impl Problem ===

impl Problem {
    /// A problem of `kind` with `status`.
    #[must_use]
    pub fn new(kind: Kind, status: u16, detail: impl Into<String>) -> Self {
        let retryable = kind.retryable();
        let detail = detail.into();
        Self { kind, status, detail, retry_after: None, retryable, key: None, order_status: None }
    }

    /// Marks this error as retryable, although errors of its kind usually are not.
    #[must_use]
    pub fn retryable(mut self) -> Self {
        self.retryable = true;
        self
    }

    /// Sets the range from which the error's `Retry-After` is picked.
    #[must_use]
    pub const fn retry_after(mut self, range: RetryAfter) -> Self {
        self.retry_after = Some(range);
        self
    }

    /// The error response's JSON body in the given `format`.
    #[must_use]
    pub fn body(&self, format: ErrorFormat) -> Vec<u8> {
        let code = self.kind.slug();
        let message = self.detail.as_str();

        let body = match format {
            ErrorFormat::Problem | ErrorFormat::Events => serde_json::to_vec(&Body {
                r#type: self.kind.uri(),
                title: self.kind.title(),
                status: self.status,
                detail: message,
                retryable: self.retryable,
                key_standing: self.key.map(|key| key.standing.name()),
                key_status: self.key.and_then(|key| key.status),
                order_status: self.order_status,
                code,
                message,
                error: Error { r#type: "idempotency_error", code, message },
            }),
            ErrorFormat::Acp => {
                let kind = match self.status {
                    429 => "rate_limit_exceeded",
                    500 => "processing_error",
                    501.. => "service_unavailable",
                    _ => "invalid_request",
                };
                let code = commerce_code(self.kind);
                serde_json::to_vec(&json!({ "type": kind, "code": code, "message": message }))
            }
            ErrorFormat::Ucp => {
                let code = commerce_code(self.kind);
                serde_json::to_vec(&json!({ "code": code, "content": message }))
            }
        };

        // Strings and numbers always serialise.
        body.unwrap_or_default()
    }

    /// The error's headers, except `Retry-After`. A problem is never stored, so it must not be cached.
    #[must_use]
    pub fn headers(&self, format: ErrorFormat) -> Vec<(String, Vec<u8>)> {
        let media_type = match format {
            ErrorFormat::Problem | ErrorFormat::Events => MEDIA_TYPE,
            ErrorFormat::Acp | ErrorFormat::Ucp => "application/json",
        };

        let mut headers = vec![
            ("content-type".to_owned(), media_type.as_bytes().to_vec()),
            ("cache-control".to_owned(), b"no-store".to_vec()),
        ];
        headers.extend(should_retry(self.retryable));
        if let Some(status) = self.order_status {
            headers.push((ORDER_STATUS_HEADER.to_owned(), status.to_string().into()));
        }
        headers
    }
}

/// The error's code in the Agentic Commerce Protocol and the Universal Commerce Protocol.
fn commerce_code(kind: Kind) -> String {
    let known = [
        (Kind::KeyMissing, "idempotency_key_required"),
        (Kind::KeyReused, "idempotency_conflict"),
        (Kind::RequestInProgress, "idempotency_in_flight"),
    ];
    match known.into_iter().find(|(known_kind, _)| *known_kind == kind) {
        Some((_, code)) => code.to_owned(),
        None => kind.slug().replace('-', "_"),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use latchkey_basics::results::TYPE_BASE;
    use serde_json::Value;

    use super::*;

    #[test]
    fn every_error_kind_has_its_own_uri_and_title() {
        let uris: BTreeSet<_> = Kind::ALL.iter().map(|kind| kind.uri()).collect();
        let titles: BTreeSet<_> = Kind::ALL.iter().map(|kind| kind.title()).collect();
        assert_eq!(uris.len(), Kind::ALL.len());
        for kind in Kind::ALL {
            assert_eq!(kind.slug(), format!("idempotency-{}", kind.outcome().replace('_', "-")));
        }
        assert_eq!(titles.len(), Kind::ALL.len());
    }

    #[test]
    fn the_documentation_lists_exactly_the_gateways_error_codes() {
        let documented: BTreeSet<_> = include_str!("../../../../docs/problems.md")
            .lines()
            .skip_while(|line| !line.starts_with("| `code` |"))
            .take_while(|line| line.starts_with('|'))
            .filter_map(|line| line.strip_prefix("| `idempotency-")?.split_once('`'))
            .map(|(rest, row)| (format!("idempotency-{rest}"), row.split('|').nth(2)))
            .map(|(slug, retryable)| (slug, retryable.unwrap().trim() == "yes"))
            .collect();
        let kinds = Kind::ALL.map(|kind| (kind.slug().to_owned(), kind.retryable()));
        assert_eq!(documented, BTreeSet::from(kinds));
    }

    #[test]
    fn an_errors_body_has_the_format_that_clients_expect() {
        let problem = Problem::new(Kind::RequestInProgress, 409, "Try again.");
        let body = |format| serde_json::from_slice::<Value>(&problem.body(format)).unwrap();
        let code = "idempotency-request-in-progress";
        assert_eq!(
            body(ErrorFormat::Problem),
            json!({
                "type": format!("{TYPE_BASE}{code}"),
                "title": "A request with this Idempotency-Key is still running",
                "status": 409,
                "detail": "Try again.",
                "retryable": true,
                "code": code,
                "message": "Try again.",
                "error": { "type": "idempotency_error", "code": code, "message": "Try again." },
            })
        );
        let code = "idempotency_in_flight";
        let acp = json!({ "type": "invalid_request", "code": code, "message": "Try again." });
        assert_eq!(body(ErrorFormat::Acp), acp);
        assert_eq!(body(ErrorFormat::Ucp), json!({ "code": code, "content": "Try again." }));
    }
}
