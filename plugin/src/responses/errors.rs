//! The status, text and `Retry-After` of the gateway's own errors, and which error a client gets
//! for each refused claim.
//!
//! A *verdict* is the server's reason for not letting a request run, such as a stored outcome or a
//! running duplicate. The texts vary with the rule: `once_per` guards an order with any key, and
//! `one_at_a_time` guards a login session, whose requests have no key.

use std::time::Duration;

use latchkey_core::budget::{Denied, Scope};
use latchkey_core::config::{ResponseRule, Rule};
use latchkey_core::http::problem::{ErrorFormat, Kind, Problem};
use latchkey_core::http::retry_after::{Backoff, RetryAfter};
use latchkey_core::operation::Verdict;
use latchkey_core::record::{Outcome, Response};
use latchkey_core::time::micros;

use super::{HttpResponse, REPLAYED};
use crate::metric::Metric;

/// The attempt number to assume for the `Retry-After` backoff if the real number is unknown.
const ASSUMED_ATTEMPT: u32 = 3;

/// The shortest `Retry-After` while the server asks the service whether a request took effect, in
/// s. The first answer takes about a second, and some libraries retry only twice.
const ASKING_RETRY_AFTER_MIN_S: u32 = 2;

/// The largest integer of a structured field (RFC 9651 §3.3.1).
const SF_INTEGER_MAX: u64 = 999_999_999_999_999;

impl HttpResponse {
    /// The response and the metric for a request that is not executed.
    #[must_use]
    pub fn verdict(verdict: Verdict<Outcome>, rule: &Rule) -> (Self, Metric) {
        let (problem, metric) = match verdict {
            Verdict::Completed(Outcome::Response(response)) => {
                let replay = if rule.key.is_session {
                    // A double click: the same request in the same session.
                    Self::of_double_click(response, &rule.responses)
                } else {
                    Self::replay(response, &rule.responses)
                };
                return (replay, Metric::Replays);
            }
            Verdict::Completed(Outcome::Tombstone { status, location }) => {
                return (Self::tombstone(status, location, &rule.responses), Metric::Replays);
            }
            // The request ran while its rule only observed, so no response was stored.
            Verdict::Observed { status } => {
                return (Self::tombstone(status, None, &rule.responses), Metric::Replays);
            }
            Verdict::RuleChanged => (rule_changed(rule.retry.backoff), Metric::RuleChanged),
            Verdict::InProgress { .. } => (in_progress(rule), Metric::Conflicts),
            Verdict::RetryLater { after } => (retry_later(after, rule), Metric::RetryLater),
            Verdict::OverBudget { scope, denied, window_s } => {
                let response = Self::over_budget(scope, denied, window_s, &rule.responses);
                return (response, Metric::OverBudget);
            }
            Verdict::Exhausted { last_status } => (exhausted(last_status), Metric::Exhausted),
            Verdict::Held { .. } => (held(rule), Metric::Held),
            Verdict::Asking { .. } => (asking(rule), Metric::Asking),
            Verdict::Mismatch(parts) => (mismatch(rule, &parts), Metric::Mismatches),
            Verdict::OrderCompleted { status } => (order_completed(status), Metric::OrderCompleted),
            Verdict::MayHavePaid => (may_have_paid(), Metric::Conflicts),
            // This request's own claim was granted earlier and has ended, so only a retry can run.
            Verdict::Spent => (retry_later(Duration::ZERO, rule), Metric::RetryLater),
        };

        (Self::problem(&problem, &rule.responses), metric)
    }

    /// The error for a spent retry budget. It says which budget, and how it refills. The key's
    /// record does not change.
    fn over_budget(scope: Scope, denied: Denied, window_s: u32, rule: &ResponseRule) -> Self {
        let Denied { quota, after } = denied;
        let seconds = whole_seconds(after);
        let (status, sender) = match scope {
            Scope::Rule => (503, "the service gets"),
            Scope::Client => (429, "you send"),
        };
        let detail = format!(
            "This attempt was not sent: {sender} too many retries for the number of new requests. \
             Retry later with the same key."
        );

        // The retry budget refills during its time window, so spread the clients' retries over that
        // window.
        let problem = Problem::new(Kind::OverBudget, status, detail)
            .retry_after(RetryAfter::spread(seconds, window_s));
        let mut response = Self::problem(&problem, rule);

        // The IETF's RateLimit headers: `q` is the quota, `w` the window in seconds, `r` what is
        // left, and `t` the seconds until there is more.
        let quota = quota.min(SF_INTEGER_MAX);
        let policy = format!("\"retry\";q={quota};w={window_s}");
        let left = format!("\"retry\";r=0;t={seconds}");
        response.headers.push(("ratelimit-policy".to_owned(), policy.into_bytes()));
        response.headers.push(("ratelimit".to_owned(), left.into_bytes()));
        response
    }

    /// The response to a retry whose request has run, but of whose response only the status and
    /// `Location` were stored.
    fn tombstone(status: u16, location: Option<Vec<u8>>, rule: &ResponseRule) -> Self {
        if rule.errors == ErrorFormat::Events {
            // A sender of webhooks needs only the status, so replay that without a body.
            return Self::replay(Response::new(status, Vec::new(), Vec::new()), rule);
        }

        let problem = Problem::new(
            Kind::ReplayUnavailable,
            409,
            format!(
                "The request was processed with status {status}, but the response was not stored. \
                 Look up the operation instead of sending it again."
            ),
        );

        let mut response = Self::problem(&problem, rule);
        response.headers.extend(location.map(|location| ("location".to_owned(), location)));
        response.outcome = REPLAYED;
        response
    }
}

/// The error for an unknown outcome. `again` is the `Retry-After` if a retry would run the request
/// again.
#[must_use]
pub fn unknown(timed_out: bool, again: Option<RetryAfter>) -> Problem {
    let status = unknown_status(timed_out);
    match again {
        Some(retry_after) => {
            let detail = "The service did not send a complete response. The request may have been \
                          processed. Retry with the same key to run it again.";
            Problem::new(Kind::OutcomeUnknown, status, detail).retryable().retry_after(retry_after)
        }
        None => {
            let detail = "The service did not send a complete response, so we could not confirm \
                          the result. Do not use a new key, because the request may have gone \
                          through.";
            Problem::new(Kind::OutcomeUnknown, status, detail)
        }
    }
}

/// The error for an unknown outcome when the server will ask the service whether the request took
/// effect.
#[must_use]
pub fn unknown_until_asked(timed_out: bool, rule: &Rule) -> Problem {
    Problem::new(
        Kind::OutcomeUnknown,
        unknown_status(timed_out),
        "The service did not send a complete response. We are asking it whether the request was \
         processed. Retry with the same key to get the result. Do not use a new key.",
    )
    .retryable()
    .retry_after(retry_after_while_asking(rule))
}

/// The error for a timeout when the gateway goes on listening for the service's response.
#[must_use]
pub fn unknown_while_listening(rule: &Rule) -> Problem {
    let seconds = rule.on_conflict.retry_after_s;
    let detail = "The service has not answered in time, and may still process the request. Retry \
                  with the same key to get the result. Do not use a new key.";
    Problem::new(Kind::OutcomeUnknown, 504, detail)
        .retryable()
        .retry_after(RetryAfter::spread(seconds, seconds))
}

/// The error for an unknown outcome under `one_at_a_time`, where a request has a login session
/// instead of a key.
#[must_use]
pub fn unknown_in_session(timed_out: bool) -> Problem {
    let detail = "The service did not send a complete response, so we could not confirm the \
                  result. Check whether the operation completed before you send it again.";
    Problem::new(Kind::OutcomeUnknown, unknown_status(timed_out), detail)
}

/// What a session's request gets in place of `problem`, which invites a retry with the same key.
pub(super) fn check_first(problem: &Problem) -> Problem {
    let detail = if problem.kind == Kind::OutcomeUnknown {
        "The service may still process this request. Check whether it has completed before you \
         send it again."
    } else {
        "This request was not sent. Check whether an earlier request of this session has \
         completed before you send it again."
    };
    Problem { retryable: false, ..Problem::new(problem.kind, problem.status, detail) }
}

const fn unknown_status(timed_out: bool) -> u16 {
    if timed_out { 504 } else { 502 }
}

/// The error for a request that did not reach the upstream.
#[must_use]
pub fn unreachable(again: RetryAfter) -> Problem {
    Problem::new(
        Kind::UpstreamUnavailable,
        503,
        "This attempt did not reach the service. Retry with the same key.",
    )
    .retry_after(again)
}

/// The service has not said who calls. `status` is that of its answer.
#[must_use]
pub fn login_unavailable(status: Option<u16>, backoff: Backoff) -> Problem {
    // Envoy itself makes these statuses if the service does not answer.
    let status = status.filter(|status| !matches!(status, 503 | 504));
    let answer =
        status.map_or("no answer that it can read".to_owned(), |status| format!("status {status}"));
    let detail = format!(
        "This attempt was not sent: the gateway has asked the service who calls, and got {answer}. \
         Retry with the same key."
    );
    Problem::new(Kind::UpstreamUnavailable, 503, detail).retry_after(backoff.after(ASSUMED_ATTEMPT))
}

/// The server or its store is unavailable.
#[must_use]
pub fn state_unavailable(backoff: Backoff) -> Problem {
    Problem::new(
        Kind::StateUnavailable,
        503,
        "This attempt was not sent: idempotency checks are temporarily unavailable. An earlier \
         attempt may have been processed. Retry with the same key.",
    )
    .retry_after(backoff.after(ASSUMED_ATTEMPT))
}

/// The error for a worker that has reached its limit of requests or memory.
#[must_use]
pub fn overloaded(backoff: Backoff) -> Problem {
    Problem::new(
        Kind::GatewayOverloaded,
        503,
        "This attempt was not sent: the gateway is at its limit. Retry with the same key.",
    )
    .retry_after(backoff.after(ASSUMED_ATTEMPT))
}

/// The error for a rule that has reached its limit of webhook events that wait for an operator's
/// decision.
#[must_use]
pub fn too_many_held(backoff: Backoff) -> Problem {
    Problem::new(
        Kind::TooManyHeld,
        503,
        "This event was not sent: too many earlier events wait for a decision by the operator of \
         the gateway. Deliver it again later.",
    )
    .retry_after(backoff.after(ASSUMED_ATTEMPT))
}

/// Another request with this key is being executed.
fn in_progress(rule: &Rule) -> Problem {
    let seconds = rule.on_conflict.retry_after_s;
    let detail = if rule.once_per.is_some() {
        "A request for this order is still running. Send this request again unchanged to learn \
         how it ends."
    } else {
        "A request with this key is still running. Retry with the same key to get its response."
    };
    Problem::new(Kind::RequestInProgress, 409, detail)
        .retry_after(RetryAfter::spread(seconds, seconds))
}

/// The error for a retry while the server asks the service whether an earlier attempt took effect.
/// It has the kind and status of the "request in progress" error, because clients already retry
/// that error.
fn asking(rule: &Rule) -> Problem {
    Problem::new(
        Kind::RequestInProgress,
        409,
        "We are asking the service whether an earlier attempt with this key was processed. Retry \
         with the same key to get the result. Do not use a new key.",
    )
    .retry_after(retry_after_while_asking(rule))
}

fn retry_after_while_asking(rule: &Rule) -> RetryAfter {
    let seconds = rule.on_conflict.retry_after_s.max(ASKING_RETRY_AFTER_MIN_S);
    RetryAfter::spread(seconds, seconds)
}

/// A duration in whole seconds, rounded up and at least 1.
fn whole_seconds(duration: Duration) -> u32 {
    u32::try_from(micros(duration).div_ceil(1_000_000)).unwrap_or(u32::MAX).max(1)
}

/// The error for a retry that came too early. Jitter stretches its `Retry-After` to at most twice
/// the wait, and adds no more than the backoff's cap.
pub(super) fn retry_later(after: Duration, rule: &Rule) -> Problem {
    let seconds = whole_seconds(after);
    let range = RetryAfter::spread(seconds, seconds.min(rule.retry.backoff.cap_s));
    Problem::new(
        Kind::RetryLater,
        503,
        "The last attempt failed. Wait for the time in Retry-After, then retry with the same key.",
    )
    .retry_after(range)
}

fn exhausted(last_status: Option<u16>) -> Problem {
    let last_attempt = match last_status {
        Some(status) => format!("The last response had status {status}"),
        None => "The result is unknown".to_owned(),
    };
    let detail = format!(
        "This key is out of attempts. {last_attempt}. Do not use a new key, because the request \
         may have gone through."
    );
    Problem::new(Kind::AttemptsExhausted, 409, detail)
}

/// The error for an order that another request has completed. The text does not say "paid", because
/// that request may be a refund or a pending payment.
fn order_completed(status: u16) -> Problem {
    let detail = format!(
        "This request was not sent: another request has completed the same order, with status \
         {status}. Look up the order. A new key does not help."
    );
    Problem { order_status: Some(status), ..Problem::new(Kind::OrderCompleted, 409, detail) }
}

/// The error for a request of a login session in which an earlier request may have paid. It has no
/// `Retry-After`, so that no client pays again by itself.
fn may_have_paid() -> Problem {
    let detail = "This request was not sent, because an earlier request of this session may have \
                  paid. Look at the orders before you pay again.";
    Problem::new(Kind::MayHavePaid, 409, detail)
}

/// The error for a key or order that is blocked, because an earlier attempt's outcome is unknown.
fn held(rule: &Rule) -> Problem {
    if rule.once_per.is_some() {
        let detail = "We could not confirm the result of a request for this order. No other \
                      request for it runs until that is known, whatever its key is. Look up the \
                      order, or try again later.";
        return Problem::new(Kind::OutcomeUnknown, 409, detail);
    }

    Problem::new(
        Kind::OutcomeUnknown,
        409,
        "We could not confirm the result. Do not use a new key, \
         because the request may have gone through.",
    )
}

/// The error for a key that is reused for a different request. `parts` differ, if they are known.
fn mismatch(rule: &Rule, parts: &[String]) -> Problem {
    let what = if parts.is_empty() {
        "A retry needs the same method, URL, body and credential, and the same headers that choose \
         an account or a version"
            .to_owned()
    } else {
        format!("What differs: {}", parts.join(", "))
    };
    let detail = format!(
        "This key was used for a different request. {what}. Send the first request unchanged to \
         get its result. Use a new key only for another operation."
    );
    Problem::new(Kind::KeyReused, rule.mismatch_status, detail)
}

/// The error for a key whose record has a fingerprint that this gateway cannot compute.
fn rule_changed(backoff: Backoff) -> Problem {
    Problem::new(
        Kind::RuleChanged,
        503,
        "This attempt was not sent: the gateway's secret or rule has changed, so it cannot \
         compare it with an earlier one, which may have been processed. Retry with the same key. \
         If the error stays, tell the operator of the gateway.",
    )
    .retry_after(backoff.after(1))
}
