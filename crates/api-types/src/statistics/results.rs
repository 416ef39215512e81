//! The errors that clients got, as one table, and what an operator can do about each code.

use std::cmp::Reverse;

pub use latchkey_statistics::RequestResult;
use serde::Serialize;

use crate::statistics::Whole;

/// How often one client of one rule has got one error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ErrorRow {
    /// The rule. Empty if no rule has matched.
    pub rule: String,
    /// The client. Empty if it is unknown, or not counted by name.
    pub client: String,
    /// The error's code.
    pub code: String,
    /// The number of requests.
    pub count: u64,
}

/// The errors in `wholes`, the most frequent first.
#[must_use]
pub fn error_rows(wholes: &[Whole]) -> Vec<ErrorRow> {
    let mut rows = Vec::new();
    for Whole { rule, client, sums, .. } in wholes {
        for (code, &count) in &sums.results {
            if count > 0 && RequestResult::named(code).is_error() {
                rows.push(ErrorRow {
                    rule: rule.clone(),
                    client: client.clone(),
                    code: code.clone(),
                    count,
                });
            }
        }
    }
    rows.sort_by_key(|row| Reverse(row.count));
    rows
}

/// The name that people see for the error `code`. It has no status, because that depends on the
/// rule's profile.
#[must_use]
pub fn label(code: &str) -> &'static str {
    use RequestResult::*;
    match RequestResult::named(code) {
        Executed | Replayed | Abandoned | Unkeyed | Bypassed | Unmatched => "",
        EnvoyError => "Envoy's error",
        OtherError => "Other error",
        KeyMissing => "Key missing",
        KeyInvalid => "Key invalid",
        KeyReused => "Key reused",
        RequestInProgress => "Still running",
        OutcomeUnknown => "Unknown result",
        ReplayUnavailable => "Response not stored",
        OrderMissing => "Order missing",
        OrderCompleted => "Order completed",
        MayHavePaid => "May have paid",
        ClientUnknown => "Client unknown",
        RetryLater => "Too early",
        AttemptsExhausted => "Out of attempts",
        OverBudget => "Over budget",
        StateUnavailable => "Latchkey unavailable",
        UpstreamUnavailable => "Service unavailable",
        GatewayOverloaded => "Gateway overloaded",
        TooManyHeld => "Too many held",
        PayloadTooLarge => "Body too large",
        HeaderInvalid => "Header invalid",
        NotGuardable => "Not guardable",
        RuleUnknown => "Rule unknown",
        RuleMissing => "Rule missing",
        RuleChanged => "Rule changed",
        BodyUnavailable => "Body unavailable",
        Paused => "Paused",
    }
}

/// The usual cause of the error `code`, and what an operator can do. Empty if `code` is no error.
#[must_use]
pub fn remedy(code: &str) -> &'static str {
    use RequestResult::*;
    match RequestResult::named(code) {
        Executed | Replayed | Abandoned | Unkeyed | Bypassed | Unmatched => "",
        EnvoyError => "Envoy's own limits or timeouts are below the rule's. Run `latchkey check`.",
        OtherError => {
            "The gateways run a newer filter. Upgrade the servers to see this error's code."
        }
        KeyMissing => "The client sends no key. Ask it to send one.",
        KeyInvalid => {
            "The key is malformed, or a placeholder such as `undefined`. Send the client its \
             report."
        }
        KeyReused => {
            "The client uses one key for several operations, or builds each retry again. Send it \
             its report. If the rule compares credentials, a renewed token gets this error too."
        }
        RequestInProgress => {
            "A duplicate came while its request ran. If clients time out early, let duplicates \
             wait."
        }
        OutcomeUnknown => {
            "The service's response was lost. Repair the service, and decide the stuck keys."
        }
        ReplayUnavailable => {
            "The request ran, but its response was not stored. Check the rule's limit for stored \
             responses."
        }
        OrderMissing => {
            "The request lacks the part that `once_per` names. Correct the client or the rule."
        }
        OrderCompleted => {
            "A second payment of an order was stopped. If these are different orders, correct \
             `once_per`."
        }
        MayHavePaid => {
            "A session's second payment was stopped. If these are honest requests, check the \
             rule's `cooldown_s` and `declined`."
        }
        ClientUnknown => {
            "Authentication has not named the client. Check the rule's `client` with \
             `latchkey check`."
        }
        RetryLater => {
            "Clients retry before the time in `Retry-After`. Repair the service, or send them \
             their reports."
        }
        AttemptsExhausted => "Too many attempts had an unknown outcome. Decide the stuck keys.",
        OverBudget => {
            "A retry budget is spent. If the service can take more retries, raise the budget for a \
             while."
        }
        StateUnavailable => {
            "The gateway cannot use a server or its store. Envoy's log and the server's log say \
             why."
        }
        UpstreamUnavailable => {
            "Envoy cannot reach the service. Repair the service, or its cluster in Envoy."
        }
        GatewayOverloaded => {
            "The gateway has had no place for these requests. The status says which part is slow."
        }
        TooManyHeld => "The rule keeps no more held events. Decide the stuck keys.",
        PayloadTooLarge => {
            "The body is over the rule's limit. If such requests are valid, raise \
             `request_body_max_bytes`."
        }
        HeaderInvalid => "The method, host or path is not UTF-8. Send the client its report.",
        NotGuardable => {
            "The request is gRPC, an upgrade, a batch or invalid JSON. Correct the client, or \
             exempt the route."
        }
        RuleUnknown => {
            "A route names a rule that the filter lacks. Correct `latchkey.rule` in the route's \
             metadata."
        }
        RuleMissing => {
            "No rule matches, and `on_unmatched` is `reject`. Add a rule for these requests."
        }
        RuleChanged => {
            "The key was stored with another secret or fingerprint. Restore the secret, or finish \
             the rotation."
        }
        BodyUnavailable => {
            "Envoy hands no bodies to the filter. Set `allow_on_headers_stop_iteration: true`."
        }
        Paused => "The status says what is paused, and how to end the pause.",
    }
}
