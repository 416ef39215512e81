//! Points in time on a worker's monotonic clock. Lengths of time are [`Duration`]s, and points on
//! the store's clock are [`StoreTime`](latchkey_core::time::StoreTime)s.

use std::time::Duration;

use latchkey_core::time::micros;

/// A point in time on a worker's monotonic clock.
///
/// Unlike the standard library's `Instant`, it reads no clock, and its arithmetic never panics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant {
    /// One number is cheaper to copy and to compare than a [`Duration`].
    since_start_us: u64,
}

impl Instant {
    /// When the clock started.
    pub const START: Self = Self { since_start_us: 0 };

    /// A time that never comes.
    pub const NEVER: Self = Self { since_start_us: u64::MAX };

    /// This time plus `duration`, at most [`Self::NEVER`].
    #[must_use]
    pub const fn plus(self, duration: Duration) -> Self {
        Self { since_start_us: self.since_start_us.saturating_add(micros(duration)) }
    }

    /// This time minus `duration`, at least [`Self::START`].
    #[must_use]
    pub const fn minus(self, duration: Duration) -> Self {
        Self { since_start_us: self.since_start_us.saturating_sub(micros(duration)) }
    }

    /// The time from `earlier` to this point. Zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.since_start_us.saturating_sub(earlier.since_start_us))
    }
}

/// A setting in milliseconds, as a duration.
#[must_use]
pub(crate) fn millis(setting_ms: u32) -> Duration {
    Duration::from_millis(setting_ms.into())
}
