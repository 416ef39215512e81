//! Times of the store's clock, and units of time. Lengths of time are [`Duration`]s.
//!
//! Stored data, the protocol and the admin API count microseconds, in fields that end in `_us`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A second.
pub const SECOND: Duration = Duration::from_secs(1);

/// A minute.
pub const MINUTE: Duration = Duration::from_mins(1);

/// An hour.
pub const HOUR: Duration = Duration::from_hours(1);

/// A day.
pub const DAY: Duration = Duration::from_hours(24);

/// A minute, in s.
pub const MINUTE_S: u64 = 60;

/// An hour, in s.
pub const HOUR_S: u64 = 60 * MINUTE_S;

/// A day, in s.
pub const DAY_S: u64 = 24 * HOUR_S;

/// A second, in µs.
pub const SECOND_US: u64 = 1_000_000;

/// A minute, in µs.
pub const MINUTE_US: u64 = MINUTE_S * SECOND_US;

/// An hour, in µs.
pub const HOUR_US: u64 = HOUR_S * SECOND_US;

/// A day, in µs.
pub const DAY_US: u64 = DAY_S * SECOND_US;

/// A point in time on the store's clock: microseconds since the Unix epoch.
///
/// Only the store's clock counts for records. Gateways use their own monotonic clocks, and
/// durations from the store. Its arithmetic saturates, and never panics.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct StoreTime(pub u64);

impl StoreTime {
    /// The time at `seconds` since the Unix epoch.
    #[must_use]
    pub const fn from_unix_s(seconds: u64) -> Self {
        Self(seconds.saturating_mul(SECOND_US))
    }

    /// The whole seconds since the Unix epoch.
    #[must_use]
    pub const fn unix_s(self) -> u64 {
        self.0 / SECOND_US
    }

    /// This time plus `duration`.
    #[must_use]
    pub const fn plus(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(micros(duration)))
    }

    /// This time minus `duration`.
    #[must_use]
    pub const fn minus(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(micros(duration)))
    }

    /// The time from `earlier` to this point. Zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }

    /// The time between the two points, whichever is earlier.
    #[must_use]
    pub const fn distance(self, other: Self) -> Duration {
        Duration::from_micros(self.0.abs_diff(other.0))
    }
}

/// A `duration` in whole microseconds.
#[must_use]
#[inline]
pub const fn micros(duration: Duration) -> u64 {
    // `Duration::as_micros` and `saturating_mul` need 128 bits, which are slow in WebAssembly.
    if duration.as_secs() > u64::MAX / SECOND_US {
        return u64::MAX;
    }
    (duration.as_secs() * SECOND_US).saturating_add(duration.subsec_micros() as u64)
}
