//! One operation: its key, its attempts and its deadline.

use std::time::{Duration, Instant, SystemTime};

use http::{HeaderMap, HeaderValue, Method};
use retry_policies::policies::ExponentialBackoff;
use retry_policies::{RetryDecision, RetryPolicy as _};
use tower::retry::budget::Budget as _;
use uuid::Uuid;

use crate::Retries;
use crate::decision::{Outcome, wait_before_retry};

const KEY: &str = "idempotency-key";

/// The longest pause before the first retry. It doubles with each further one.
const BACKOFF_FIRST: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(10);

/// An operation in progress.
#[derive(Clone, Debug)]
pub struct Operation {
    retries: Retries,
    started: Instant,
    retried: u32,
}

// === impl Operation ===

impl Operation {
    /// Starts an operation. Unsafe requests get a key if they have none.
    pub(crate) fn start(retries: &Retries, method: &Method, headers: &mut HeaderMap) -> Self {
        if !method.is_safe() && !headers.contains_key(KEY) {
            let key = HeaderValue::from_str(&Uuid::new_v4().to_string());
            headers.insert(KEY, key.expect("a UUID is ASCII"));
        }
        retries.budget.deposit();
        Self { retries: retries.clone(), started: Instant::now(), retried: 0 }
    }

    /// How long to wait before the next attempt, or `None` if this outcome is the result.
    pub(crate) fn wait_before_retry(&mut self, outcome: Outcome<'_>) -> Option<Duration> {
        let left = self.retries.deadline.saturating_sub(self.started.elapsed());
        let wait = wait_before_retry(outcome, backoff(self.retried), left, SystemTime::now())?;
        self.retried += 1;
        self.retries.budget.withdraw().then_some(wait)
    }
}

/// A random pause, so that clients that failed together do not return together.
fn backoff(retried: u32) -> Duration {
    // The deadline ends the retries, not their number.
    let policy = ExponentialBackoff::builder()
        .retry_bounds(BACKOFF_FIRST, BACKOFF_MAX)
        .build_with_max_retries(u32::MAX);
    let now = SystemTime::now();
    match policy.should_retry(now, retried) {
        RetryDecision::Retry { execute_after } => {
            execute_after.duration_since(now).unwrap_or_default()
        }
        RetryDecision::DoNotRetry => BACKOFF_MAX,
    }
}
