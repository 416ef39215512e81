//! Should a request be sent again, and when?

use std::time::{Duration, SystemTime};

use http::header::RETRY_AFTER;
use http::{HeaderMap, StatusCode};

/// Says `true` or `false`. Latchkey sends it with every error of its own, and with responses of the
/// service that do not end their key. So it counts for any status, also for a 2xx.
pub(crate) const SHOULD_RETRY: &str = "x-should-retry";

/// How an attempt ended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Outcome<'a> {
    /// Timeout or lost connection. The service may have processed the request.
    Lost,
    /// The service or a gateway responded.
    Response {
        status: StatusCode,
        headers: &'a HeaderMap,
        /// What the body says, if it is a problem document.
        retryable: Option<bool>,
    },
}

/// How long to wait before the next attempt, or `None` if this outcome is the operation's result.
///
/// `backoff` is the client's own pause, and `left` the time until the deadline.
pub(crate) fn wait_before_retry(
    outcome: Outcome<'_>,
    backoff: Duration,
    left: Duration,
    now: SystemTime,
) -> Option<Duration> {
    let retry_after = match outcome {
        Outcome::Lost => None,
        Outcome::Response { status, headers, retryable } => {
            let retry_after = retry_after(headers, now);
            // The header counts most, then the problem document, and then the status.
            let hint = should_retry(headers).or(retryable);
            let is_retried = hint.unwrap_or_else(|| is_temporary(status, retry_after));
            if !is_retried {
                return None;
            }
            retry_after
        }
    };

    // The sum, because clients that got the same `Retry-After` must not return together.
    let wait = retry_after.unwrap_or_default().saturating_add(backoff);
    (wait < left).then_some(wait)
}

fn is_temporary(status: StatusCode, retry_after: Option<Duration>) -> bool {
    let is_in_progress = status == StatusCode::CONFLICT && retry_after.is_some();
    is_in_progress || matches!(status.as_u16(), 429 | 502 | 503 | 504)
}

fn should_retry(headers: &HeaderMap) -> Option<bool> {
    headers.get(SHOULD_RETRY)?.to_str().ok()?.parse().ok()
}

/// `Retry-After` is a number of seconds or a date.
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let value = headers.get(RETRY_AFTER)?.to_str().ok()?;
    if let Ok(seconds) = value.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = httpdate::parse_http_date(value).ok()?;
    Some(date.duration_since(now).unwrap_or_default())
}

#[cfg(test)]
mod tests;
