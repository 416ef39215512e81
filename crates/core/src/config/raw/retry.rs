//! A rule's retry settings as users write them, with the defaults for attempts and budgets.

use serde::{Deserialize, Serialize};

#[cfg(feature = "schema")]
use crate::bounds::*;
#[cfg(feature = "schema")]
use crate::budget::{MIN_PER_S_MAX, RATIO_MAX, WINDOW_MAX_S};
use crate::http::retry_after;

/// How often and when a request can run again.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Retry {
    /// `retry.attempts_max` limits a key's attempts that may have had an effect, 1 to 10,000.
    /// Rejections such as 401 and 429 do not use up a key's attempts.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = ATTEMPTS_MAX)))]
    pub(in crate::config) attempts_max: u32,
    /// `retry.retry_after_max_s` is the longest `Retry-After` that Latchkey enforces, up to
    /// 3,600 s. If your service answers 429 or 503 with `Retry-After`, Latchkey keeps earlier
    /// retries of that key away from your service, unless `retry_after_max_s` is 0.
    #[cfg_attr(feature = "schema", schemars(range(max = RETRY_AFTER_MAX_S)))]
    pub(in crate::config) retry_after_max_s: u32,
    /// `retry.backoff` sets the `Retry-After` that clients get if your service sends none. The
    /// backoff is a random time from 1 to `base_s` × 2^attempt seconds, and at most `cap_s`.
    pub(in crate::config) backoff: Backoff,
    /// `retry.budget` limits how many retries of all clients together reach your service. Within
    /// one window, the budget is `ratio` × first attempts + `min_per_s` × `window_s` retries.
    /// Retries over `retry.budget` get 503, and `null` turns that budget off.
    ///
    /// ```json
    /// "retry": { "budget": { "ratio": 0.2 } }
    /// ```
    pub(in crate::config) budget: Option<RetryBudget>,
    /// `retry.client_budget` works like `retry.budget`, but for each client alone. Retries over
    /// `client_budget` get 429, and `null` turns that budget off. If all callers are one client
    /// (`client.fixed`), retries have no per-client budget by default, except in rules for webhooks
    /// and events.
    pub(in crate::config) client_budget: Option<RetryBudget>,
}

/// A random `Retry-After` from 1 to `base_s` × 2^attempt seconds, at most `cap_s` ("full jitter").
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Backoff {
    /// Latchkey's random `Retry-After` has an upper bound that starts at `retry.backoff.base_s`, 1
    /// to 3,600 s, and doubles with each attempt.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = RETRY_AFTER_MAX_S)))]
    pub(in crate::config) base_s: u32,
    /// `retry.backoff.cap_s` is the longest backoff, from `base_s` to 3,600 s.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = RETRY_AFTER_MAX_S)))]
    pub(in crate::config) cap_s: u32,
}

/// A limit for later attempts: within a window, `ratio` × first attempts + `min_per_s` ×
/// `window_s`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct RetryBudget {
    /// A retry budget's `ratio` is how many retries each first attempt earns, 0 to 1, with up to
    /// three decimals.
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = RATIO_MAX)))]
    pub(in crate::config) ratio: f64,
    /// `min_per_s` is how many retries per second a budget allows even without first attempts, 0
    /// to 1,000,000. `min_per_s` defaults to 10 retries per second for all clients together
    /// (`retry.budget`), and to 1 for each client (`retry.client_budget`).
    #[cfg_attr(feature = "schema", schemars(range(max = MIN_PER_S_MAX)))]
    pub(in crate::config) min_per_s: Option<u32>,
    /// `window_s` is the time over which a retry budget counts attempts, 1 to 3,600 s.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = WINDOW_MAX_S)))]
    pub(in crate::config) window_s: u32,
}

impl Default for Retry {
    fn default() -> Self {
        Self {
            // gRPC's retry policy also allows at most 5 attempts.
            attempts_max: 5,
            // Cap the upstream's `Retry-After`, which blocks the key's retries. Operators can raise
            // the cap.
            retry_after_max_s: 300,
            backoff: Backoff::default(),
            budget: Some(RetryBudget::default()),
            client_budget: Some(RetryBudget::default()),
        }
    }
}

impl Default for Backoff {
    fn default() -> Self {
        let retry_after::Backoff { base_s, cap_s } = retry_after::Backoff::default();
        Self { base_s, cap_s }
    }
}

impl Default for RetryBudget {
    /// A tenth is the usual advice against overload, and the window is Finagle's.
    fn default() -> Self {
        Self { ratio: 0.1, min_per_s: None, window_s: 10 }
    }
}
