//! When clients should retry: the spread of `Retry-After`, and the backoff with its defaults.
//!
//! Clients that get the same `Retry-After` return in the same second. So it is a range, and each
//! client gets a value from it. It is at least a second, since clients read 0 as "at once", and
//! never less than the upstream asked for.

#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::time::StoreTime;

/// The range from which a `Retry-After` is picked, in whole seconds, both ends included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryAfter {
    /// The shortest wait, at least 1 s.
    pub least_s: u32,
    /// The longest wait, at least `least_s`.
    pub most_s: u32,
}

/// How waits grow with attempts: full jitter, from 1 s to `base_s` × 2^attempt, at most `cap_s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The wait that doubles with each attempt, at least 1 s.
    pub base_s: u32,
    /// The longest wait, at least `base_s`.
    pub cap_s: u32,
}

// === impl RetryAfter ===

impl RetryAfter {
    /// A range that starts at `least_s` (at least 1), and is `spread_s` long.
    #[must_use]
    pub const fn spread(least_s: u32, spread_s: u32) -> Self {
        let least_s = if least_s == 0 { 1 } else { least_s };
        Self { least_s, most_s: least_s.saturating_add(spread_s) }
    }

    /// Picks a value from the range. A uniformly distributed `random` gives a uniform result.
    #[must_use]
    pub fn draw(&self, random: u64) -> u32 {
        let seconds = u64::from(self.most_s.saturating_sub(self.least_s)) + 1;
        // Scale `random` down to `0..seconds`, by taking the high half of their product.
        let jitter_s = (u128::from(random) * u128::from(seconds)) >> u64::BITS;
        self.least_s.saturating_add(u32::try_from(jitter_s).unwrap_or(0))
    }
}

// === impl Backoff ===

impl Default for Backoff {
    /// The backoff that most clients use.
    fn default() -> Self {
        Self { base_s: 1, cap_s: 60 }
    }
}

impl Backoff {
    /// The `Retry-After` range for a key that has had `attempt` executions.
    #[must_use]
    pub fn after(&self, attempt: u32) -> RetryAfter {
        let power_of_two = 1_u32.checked_shl(attempt).unwrap_or(u32::MAX);
        let most_s = self.base_s.saturating_mul(power_of_two).min(self.cap_s);
        RetryAfter::spread(1, most_s.saturating_sub(1))
    }
}

/// Reads an upstream's `Retry-After` (RFC 9110 §10.2.3). `None` if it is invalid.
///
/// A time counts from the response's own `Date`, since clocks differ, or else from `now`.
#[must_use]
pub fn requested_delay(
    retry_after: &[u8],
    date: Option<&[u8]>,
    now: Option<StoreTime>,
) -> Option<Duration> {
    let text = std::str::from_utf8(retry_after).ok()?.trim_ascii();
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());

    let retry_at = if is_number {
        // Read numbers of 10 or 13 digits as Unix times, because no service asks for a wait of 31
        // years. A number that overflows means a long wait.
        match text.parse().unwrap_or(u64::MAX) {
            seconds @ 1_000_000_000..10_000_000_000 => StoreTime(seconds * 1_000_000),
            ms @ 1_000_000_000_000..10_000_000_000_000 => StoreTime(ms * 1_000),
            seconds => return Some(Duration::from_secs(seconds)),
        }
    } else {
        http_date(retry_after)?
    };

    let responded_at = date.and_then(http_date).or(now)?;
    Some(retry_at.since(responded_at))
}

fn http_date(text: &[u8]) -> Option<StoreTime> {
    let text = std::str::from_utf8(text).ok()?.trim_ascii();
    let time = httpdate::parse_http_date(text).ok()?;
    let seconds = time.duration_since(std::time::UNIX_EPOCH).ok()?.as_secs();
    Some(StoreTime(seconds.saturating_mul(1_000_000)))
}
