//! The errors that clients get if a request is not sent upstream or not replayed: problem details
//! (RFC 9457). Clients check `type`. `detail` is for people.

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::retry_after::RetryAfter;

/// What every problem's `type` begins with. It is a name, not a page: see `docs/problems.md`.
pub const TYPE_BASE: &str = "https://latchkey.dev/problems/";

/// The media type of a problem (RFC 9457 §3).
pub const MEDIA_TYPE: &str = "application/problem+json";

/// Client libraries look at these before the status: Stripe's at the second, many others at the first.
pub const SHOULD_RETRY: [&str; 2] = ["x-should-retry", "stripe-should-retry"];

/// The [`SHOULD_RETRY`] fields, saying so.
pub fn should_retry(yes: bool) -> impl Iterator<Item = (String, Vec<u8>)> {
    let value = if yes { "true" } else { "false" };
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

/// The kinds of problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// The rule requires a key (draft §2.7).
    KeyMissing,
    /// The key's field is not one valid key (RFC 9651 §4.2, draft §5).
    KeyInvalid,
    /// The key belongs to another request (draft §2.7).
    KeyReused,
    /// The first request with this key has not ended (draft §2.7).
    RequestInProgress,
    /// Whether the request was executed is not known, and will not be guessed.
    OutcomeUnknown,
    /// The operation is done, but its response was not kept.
    ReplayUnavailable,
    /// The client has no name to keep its keys under.
    ClientUnknown,
    /// The key may be tried again, but not yet.
    RetryLater,
    /// The key was tried as often as it may be.
    AttemptsExhausted,
    /// The key may be tried again, but too many others were.
    OverBudget,
    /// The state cannot be asked, and the request must not go unguarded.
    StateUnavailable,
    /// Nothing reached the upstream.
    UpstreamUnavailable,
    /// The gateway has as much to do as it may.
    GatewayOverloaded,
    /// The body is larger than the rule allows.
    PayloadTooLarge,
    /// A header's value cannot be passed on.
    HeaderInvalid,
    /// It is gRPC or an upgrade, whose answers cannot be replayed.
    NotGuardable,
    /// The route names a rule that the filter does not have.
    RuleUnknown,
    /// No rule matches the request, and such requests are refused.
    RuleMissing,
    /// The key was stored under a configuration that this gateway does not know.
    RuleChanged,
    /// Envoy does not hand request bodies to the filter.
    BodyUnavailable,
}

/// A problem, ready to be told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Which kind.
    pub kind: Kind,
    /// The HTTP status.
    pub status: u16,
    /// For people: what happened, and what to do.
    pub detail: String,
    /// For the Retry-After field, which is drawn for each client.
    pub retry_after: Option<RetryAfter>,
    /// Whether the same request with the same key may succeed later without a change.
    pub retryable: bool,
}

#[derive(Serialize)]
struct Body<'a> {
    r#type: String,
    title: &'a str,
    status: u16,
    detail: &'a str,
    retryable: bool,
    code: &'a str,
    message: &'a str,
    error: Error<'a>,
}

/// Some libraries take a response without this member for a success, whatever its status is.
#[derive(Serialize)]
struct Error<'a> {
    r#type: &'a str,
    code: &'a str,
    message: &'a str,
}

// === impl Kind ===

impl Kind {
    /// All of them.
    pub const ALL: [Self; 20] = [
        Self::KeyMissing,
        Self::KeyInvalid,
        Self::KeyReused,
        Self::RequestInProgress,
        Self::OutcomeUnknown,
        Self::ReplayUnavailable,
        Self::ClientUnknown,
        Self::RetryLater,
        Self::AttemptsExhausted,
        Self::OverBudget,
        Self::StateUnavailable,
        Self::UpstreamUnavailable,
        Self::GatewayOverloaded,
        Self::PayloadTooLarge,
        Self::HeaderInvalid,
        Self::NotGuardable,
        Self::RuleUnknown,
        Self::RuleMissing,
        Self::RuleChanged,
        Self::BodyUnavailable,
    ];

    /// The last part of the type's URI; also the name in metrics.
    #[must_use]
    pub const fn slug(self) -> &'static str {
        match self {
            Self::KeyMissing => "idempotency-key-missing",
            Self::KeyInvalid => "idempotency-key-invalid",
            Self::KeyReused => "idempotency-key-reused",
            Self::RequestInProgress => "idempotency-request-in-progress",
            Self::OutcomeUnknown => "idempotency-outcome-unknown",
            Self::ReplayUnavailable => "idempotency-replay-unavailable",
            Self::ClientUnknown => "idempotency-client-unknown",
            Self::RetryLater => "idempotency-retry-later",
            Self::AttemptsExhausted => "idempotency-attempts-exhausted",
            Self::OverBudget => "idempotency-over-budget",
            Self::StateUnavailable => "idempotency-state-unavailable",
            Self::UpstreamUnavailable => "idempotency-upstream-unavailable",
            Self::GatewayOverloaded => "idempotency-gateway-overloaded",
            Self::PayloadTooLarge => "idempotency-payload-too-large",
            Self::HeaderInvalid => "idempotency-header-invalid",
            Self::NotGuardable => "idempotency-not-guardable",
            Self::RuleUnknown => "idempotency-rule-unknown",
            Self::RuleMissing => "idempotency-rule-missing",
            Self::RuleChanged => "idempotency-rule-changed",
            Self::BodyUnavailable => "idempotency-body-unavailable",
        }
    }

    /// What the access log calls it: the type without its prefix.
    #[must_use]
    pub const fn outcome(self) -> &'static str {
        match self {
            Self::KeyMissing => "key_missing",
            Self::KeyInvalid => "key_invalid",
            Self::KeyReused => "key_reused",
            Self::RequestInProgress => "request_in_progress",
            Self::OutcomeUnknown => "outcome_unknown",
            Self::ReplayUnavailable => "replay_unavailable",
            Self::ClientUnknown => "client_unknown",
            Self::RetryLater => "retry_later",
            Self::AttemptsExhausted => "attempts_exhausted",
            Self::OverBudget => "over_budget",
            Self::StateUnavailable => "state_unavailable",
            Self::UpstreamUnavailable => "upstream_unavailable",
            Self::GatewayOverloaded => "gateway_overloaded",
            Self::PayloadTooLarge => "payload_too_large",
            Self::HeaderInvalid => "header_invalid",
            Self::NotGuardable => "not_guardable",
            Self::RuleUnknown => "rule_unknown",
            Self::RuleMissing => "rule_missing",
            Self::RuleChanged => "rule_changed",
            Self::BodyUnavailable => "body_unavailable",
        }
    }

    /// What commerce protocols call it.
    fn commerce_code(self) -> String {
        let known = [
            (Self::KeyMissing, "idempotency_key_required"),
            (Self::KeyReused, "idempotency_conflict"),
            (Self::RequestInProgress, "idempotency_in_flight"),
        ];
        let known = known.into_iter().find(|(kind, _)| *kind == self);
        known.map_or_else(|| self.slug().replace('-', "_"), |(_, code)| code.to_owned())
    }

    /// The type's URI.
    #[must_use]
    pub fn uri(self) -> String {
        format!("{TYPE_BASE}{}", self.slug())
    }

    /// One for each kind, for people.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::KeyMissing => "Idempotency-Key is missing",
            Self::KeyInvalid => "Idempotency-Key is invalid",
            Self::KeyReused => "Idempotency-Key is already used",
            Self::RequestInProgress => "A request with this Idempotency-Key is still running",
            Self::OutcomeUnknown => "The result of the request is unknown",
            Self::ReplayUnavailable => "The response was not stored",
            Self::ClientUnknown => "Unknown client",
            Self::RetryLater => "Retry the request later",
            Self::AttemptsExhausted => "Out of attempts",
            Self::OverBudget => "Too many retries",
            Self::StateUnavailable => "Idempotency checks are unavailable",
            Self::UpstreamUnavailable => "The service cannot be reached",
            Self::GatewayOverloaded => "The gateway is overloaded",
            Self::PayloadTooLarge => "The body is too large",
            Self::HeaderInvalid => "Invalid header",
            Self::NotGuardable => "Idempotency-Key is not supported for this request",
            Self::RuleUnknown => "The gateway is misconfigured",
            Self::RuleMissing => "The gateway does not know this operation",
            Self::RuleChanged => "The gateway's configuration has changed",
            Self::BodyUnavailable => "The gateway cannot read request bodies",
        }
    }

    /// Whether the same request with the same key may, as a rule, succeed later unchanged.
    #[must_use]
    pub const fn retryable(self) -> bool {
        match self {
            Self::RequestInProgress
            | Self::RetryLater
            | Self::OverBudget
            | Self::StateUnavailable
            | Self::RuleChanged
            | Self::UpstreamUnavailable
            | Self::GatewayOverloaded => true,
            Self::KeyMissing
            | Self::KeyInvalid
            | Self::KeyReused
            | Self::OutcomeUnknown
            | Self::ReplayUnavailable
            | Self::ClientUnknown
            | Self::AttemptsExhausted
            | Self::PayloadTooLarge
            | Self::HeaderInvalid
            | Self::NotGuardable
            | Self::RuleUnknown
            | Self::RuleMissing
            | Self::BodyUnavailable => false,
        }
    }
}

// === impl Problem ===

impl Problem {
    /// A problem of `kind`, told with `status`.
    #[must_use]
    pub fn new(kind: Kind, status: u16, detail: impl Into<String>) -> Self {
        let retryable = kind.retryable();
        Self { kind, status, detail: detail.into(), retry_after: None, retryable }
    }

    /// Says that the same request may succeed later, although its kind says otherwise.
    #[must_use]
    pub fn retryable(mut self) -> Self {
        self.retryable = true;
        self
    }

    /// With a Retry-After.
    #[must_use]
    pub const fn retry_after(mut self, range: RetryAfter) -> Self {
        self.retry_after = Some(range);
        self
    }

    /// The JSON body.
    #[must_use]
    pub fn body(&self, format: ErrorFormat) -> Vec<u8> {
        let (code, message) = (self.kind.slug(), self.detail.as_str());
        let body = match format {
            ErrorFormat::Problem | ErrorFormat::Events => serde_json::to_vec(&Body {
                r#type: self.kind.uri(),
                title: self.kind.title(),
                status: self.status,
                detail: message,
                retryable: self.retryable,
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

    /// The fields that go with it, but for Retry-After. Never stored, so never cached either.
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
        headers
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use super::*;

    #[test]
    fn every_kind_has_its_own_uri_and_title() {
        let uris: BTreeSet<_> = Kind::ALL.iter().map(|kind| kind.uri()).collect();
        let titles: BTreeSet<_> = Kind::ALL.iter().map(|kind| kind.title()).collect();
        assert_eq!(uris.len(), Kind::ALL.len());
        for kind in Kind::ALL {
            assert_eq!(kind.slug(), format!("idempotency-{}", kind.outcome().replace('_', "-")));
        }
        assert_eq!(titles.len(), Kind::ALL.len());
    }

    #[test]
    fn the_documentation_has_a_row_for_every_kind_and_for_no_other() {
        let documented: BTreeSet<_> = include_str!("../../docs/problems.md")
            .lines()
            .filter_map(|line| line.strip_prefix("| `idempotency-")?.split_once('`'))
            .map(|(rest, row)| (format!("idempotency-{rest}"), row.split('|').nth(2)))
            .map(|(slug, retryable)| (slug, retryable.unwrap().trim() == "yes"))
            .collect();
        let kinds = Kind::ALL.map(|kind| (kind.slug().to_owned(), kind.retryable()));
        assert_eq!(documented, BTreeSet::from(kinds));
    }

    #[test]
    fn the_body_has_the_format_that_clients_expect() {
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
