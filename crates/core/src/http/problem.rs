//! The type, title and body of each error that clients get. The filter chooses the status and the
//! detail.
//!
//! Errors are problem details (RFC 9457). Clients check `type`. `detail` is for people.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::retry_after::RetryAfter;
pub use crate::http::our_headers::{KEY_STATUS_HEADER, ORDER_STATUS_HEADER, STANDING_HEADER};
use crate::record::key_standing::KeyStanding;

/// What every problem's `type` begins with. It is a name, not a page: see `docs/problems.md`.
pub const TYPE_BASE: &str = "https://latchkey.dev/problems/";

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
    /// Problem details (RFC 9457), with `code`, `message` and `error` for libraries that look there.
    #[default]
    Problem,
    /// `type`, `code` and `message`, as in the Agentic Commerce Protocol.
    Acp,
    /// `code` and `content`, as in the Universal Commerce Protocol.
    Ucp,
    /// As `problem`, but always with status 503. Some senders of events take a 4xx for a success.
    Events,
}

/// Defines the enum [`Kind`] and its methods from a table with one row for each kind of error.
macro_rules! kinds {
    ($(
        $(#[$doc:meta])*
        $kind:ident: $slug:literal, $outcome:literal, $title:literal, retryable: $retryable:literal;
    )*) => {
        /// The kinds of error that a gateway can return.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Kind {
            $($(#[$doc])* $kind,)*
        }

        impl Kind {
            /// All kinds of error that a gateway can return.
            pub const ALL: [Self; [$($slug),*].len()] = [$(Self::$kind),*];

            /// The error's name in metrics, which is also the last segment of its `type` URI.
            #[must_use]
            pub const fn slug(self) -> &'static str {
                match self { $(Self::$kind => $slug,)* }
            }

            /// The error's name in the access log.
            #[must_use]
            pub const fn outcome(self) -> &'static str {
                match self { $(Self::$kind => $outcome,)* }
            }

            /// The error's short, human-readable title.
            #[must_use]
            pub const fn title(self) -> &'static str {
                match self { $(Self::$kind => $title,)* }
            }

            /// Whether the same request with the same key can usually succeed later.
            #[must_use]
            pub const fn retryable(self) -> bool {
                match self { $(Self::$kind => $retryable,)* }
            }
        }
    };
}

// Each row has the code for clients, the name in the access log, and the title. "The draft" is the
// IETF's draft for `Idempotency-Key`.
kinds! {
    /// The rule requires a key (draft §2.7).
    KeyMissing: "idempotency-key-missing", "key_missing",
        "Idempotency-Key is missing", retryable: false;
    /// The key's header or field does not hold exactly one valid key (RFC 9651 §4.2, IETF draft §5).
    KeyInvalid: "idempotency-key-invalid", "key_invalid",
        "Idempotency-Key is invalid", retryable: false;
    /// The key belongs to another request (draft §2.7).
    KeyReused: "idempotency-key-reused", "key_reused",
        "Idempotency-Key is already used", retryable: false;
    /// The first request with this key has not ended (draft §2.7).
    RequestInProgress: "idempotency-request-in-progress", "request_in_progress",
        "A request with this Idempotency-Key is still running", retryable: true;
    /// It is unknown whether the request ran.
    OutcomeUnknown: "idempotency-outcome-unknown", "outcome_unknown",
        "The result of the request is unknown", retryable: false;
    /// The operation is done, but its response was not kept.
    ReplayUnavailable: "idempotency-replay-unavailable", "replay_unavailable",
        "The response was not stored", retryable: false;
    /// The rule has `once_per`, and the request does not say which order it pays.
    OrderMissing: "idempotency-order-missing", "order_missing",
        "The order is missing", retryable: false;
    /// Another request has completed the order.
    OrderCompleted: "idempotency-order-completed", "order_completed",
        "Another request has completed this order", retryable: false;
    /// An earlier request of the session may have paid.
    MayHavePaid: "idempotency-may-have-paid", "may_have_paid",
        "An earlier payment may have gone through", retryable: false;
    /// The gateway cannot identify the client, and keys are stored per client.
    ClientUnknown: "idempotency-client-unknown", "client_unknown",
        "Unknown client", retryable: false;
    /// The key may be tried again, but not yet.
    RetryLater: "idempotency-retry-later", "retry_later",
        "Retry the request later", retryable: true;
    /// The key is out of attempts.
    AttemptsExhausted: "idempotency-attempts-exhausted", "attempts_exhausted",
        "Out of attempts", retryable: false;
    /// The retry budget is spent.
    OverBudget: "idempotency-over-budget", "over_budget",
        "Too many retries", retryable: true;
    /// The server is unavailable, and the request must not pass unguarded.
    StateUnavailable: "idempotency-state-unavailable", "state_unavailable",
        "Idempotency checks are unavailable", retryable: true;
    /// Nothing reached the upstream.
    UpstreamUnavailable: "idempotency-upstream-unavailable", "upstream_unavailable",
        "The service cannot be reached", retryable: true;
    /// The gateway has reached one of its limits.
    GatewayOverloaded: "idempotency-gateway-overloaded", "gateway_overloaded",
        "The gateway is overloaded", retryable: true;
    /// The rule has reached its limit of webhook events that wait for an operator's decision.
    TooManyHeld: "idempotency-too-many-held", "too_many_held",
        "Too many events wait for a decision", retryable: true;
    /// The body is larger than the rule allows.
    PayloadTooLarge: "idempotency-payload-too-large", "payload_too_large",
        "The body is too large", retryable: false;
    /// The method, the host, the path or a header's name is not text.
    HeaderInvalid: "idempotency-header-invalid", "header_invalid",
        "Invalid header", retryable: false;
    /// Responses to gRPC and upgrades cannot be replayed.
    NotGuardable: "idempotency-not-guardable", "not_guardable",
        "Idempotency-Key is not supported for this request", retryable: false;
    /// The route names a rule that the filter does not have.
    RuleUnknown: "idempotency-rule-unknown", "rule_unknown",
        "The gateway is misconfigured", retryable: false;
    /// No rule matches the request, and the configuration rejects such requests.
    RuleMissing: "idempotency-rule-missing", "rule_missing",
        "The gateway does not know this operation", retryable: false;
    /// The key was stored under a configuration that this gateway does not know.
    RuleChanged: "idempotency-rule-changed", "rule_changed",
        "The gateway's configuration has changed", retryable: true;
    /// Envoy does not hand request bodies to the filter.
    BodyUnavailable: "idempotency-body-unavailable", "body_unavailable",
        "The gateway cannot read request bodies", retryable: false;
    /// An operator has paused the endpoint, or its rule is about to enforce.
    Paused: "idempotency-paused", "paused",
        "This operation is paused", retryable: true;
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

// === impl Kind ===

impl Kind {
    /// The error's code in the Agentic Commerce Protocol and the Universal Commerce Protocol.
    fn commerce_code(self) -> String {
        let known = [
            (Self::KeyMissing, "idempotency_key_required"),
            (Self::KeyReused, "idempotency_conflict"),
            (Self::RequestInProgress, "idempotency_in_flight"),
        ];
        match known.into_iter().find(|(kind, _)| *kind == self) {
            Some((_, code)) => code.to_owned(),
            None => self.slug().replace('-', "_"),
        }
    }

    /// The URI in the `type` member of the error's body (RFC 9457).
    #[must_use]
    pub fn uri(self) -> String {
        format!("{TYPE_BASE}{}", self.slug())
    }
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
                let code = self.kind.commerce_code();
                serde_json::to_vec(&json!({ "type": kind, "code": code, "message": message }))
            }
            ErrorFormat::Ucp => {
                let code = self.kind.commerce_code();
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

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
