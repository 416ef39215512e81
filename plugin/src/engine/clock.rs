//! Estimates the clock of the *store*, the database behind Latchkey's server, so that the filter
//! can give each of its messages (*operations*) a deadline on that clock.
//!
//! Each reply has the store's time. Later the clock shows at least that, plus the time since the
//! reply arrived. An operation's deadline (`void_after`) is this lower bound plus the call's
//! timeout, and the store ignores the operation after it. So when a call has timed out here, no
//! copy of its operation can act later. This assumes that clocks run at the same rate during a
//! timeout.

use std::time::Duration;

use latchkey_core::time::StoreTime;

use crate::time::Instant;

/// A lower bound of the store's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockEstimate {
    reading: Option<Reading>,
}

/// A reading of the store's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Reading {
    store_time: StoreTime,
    /// The gateway's clock at the same moment or later.
    gateway_time: Instant,
}

impl ClockEstimate {
    /// Updates the estimate with a reply that was made at `store_time` and arrived `now`.
    ///
    /// Keeps the tightest bound. If the store's time is more than `age_max` behind it, the store's
    /// clock has changed, and the estimate starts again.
    pub fn observe(&mut self, store_time: StoreTime, now: Instant, age_max: Duration) {
        let bound = match self.at(now) {
            Some(known) if store_time.plus(age_max) >= known => known.max(store_time),
            Some(StoreTime(_)) | None => store_time,
        };
        self.reading = Some(Reading { store_time: bound, gateway_time: now });
    }

    /// A lower bound of the store's time when the gateway's clock reads `now`. `None` before the
    /// server's first reply.
    #[must_use]
    pub fn at(&self, now: Instant) -> Option<StoreTime> {
        let reading = self.reading?;
        Some(reading.store_time.plus(now.since(reading.gateway_time)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AGE_MAX: Duration = Duration::from_millis(500);

    fn at(us: u64) -> Instant {
        Instant::START.plus(Duration::from_micros(us))
    }

    #[test]
    fn the_estimate_of_the_stores_clock_advances_and_keeps_the_highest_lower_bound() {
        let mut clock = ClockEstimate::default();
        assert_eq!(clock.at(at(5)), None);
        clock.observe(StoreTime(1_000_000), at(100), AGE_MAX);
        assert_eq!(clock.at(at(150)), Some(StoreTime(1_000_050)));
        clock.observe(StoreTime(1_000_040), at(200), AGE_MAX);
        assert_eq!(clock.at(at(200)), Some(StoreTime(1_000_100)), "a slow answer says less");
        clock.observe(StoreTime(1_000_300), at(300), AGE_MAX);
        assert_eq!(clock.at(at(300)), Some(StoreTime(1_000_300)), "a quick one says more");
    }

    #[test]
    fn the_estimate_restarts_when_the_stores_clock_jumps_back() {
        let mut clock = ClockEstimate::default();
        clock.observe(StoreTime(9_000_000), at(100), AGE_MAX);
        clock.observe(StoreTime(1_000_000), at(200), AGE_MAX);
        assert_eq!(clock.at(at(200)), Some(StoreTime(1_000_000)));
    }
}
