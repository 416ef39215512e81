//! Estimates the clock of the *store*, the database behind Latchkey's server, so that the filter
//! can give each of its messages (*operations*) a deadline on that clock.
//!
//! Each reply has the store's time. Later the clock shows at least that, plus the time since the
//! reply arrived. An operation's deadline (`void_after`) is this lower bound plus the call's
//! timeout, and the store ignores the operation after it. So when a call has timed out here, no
//! copy of its operation can act later. This assumes that clocks run at the same rate during a
//! timeout.

/// A lower bound of the store's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockEstimate {
    reading: Option<Reading>,
}

/// A reading of the store's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Reading {
    store_us: u64,
    /// The gateway's clock at the same moment or later.
    gateway_us: u64,
}

impl ClockEstimate {
    /// Updates the estimate with a reply that was made at `store_us` and arrived at `now_us`.
    ///
    /// Keeps the tightest bound. If the store's time is more than `age_max_us` behind it, the
    /// store's clock has changed, and the estimate starts again.
    pub fn observe(&mut self, store_us: u64, now_us: u64, age_max_us: u64) {
        let bound_us = match self.at(now_us) {
            Some(known_us) if store_us.saturating_add(age_max_us) >= known_us => {
                known_us.max(store_us)
            }
            Some(_) | None => store_us,
        };
        self.reading = Some(Reading { store_us: bound_us, gateway_us: now_us });
    }

    /// A lower bound of the store's time when the gateway's clock reads `now_us`. `None` before the
    /// server's first reply.
    #[must_use]
    pub fn at(&self, now_us: u64) -> Option<u64> {
        let reading = self.reading?;
        let elapsed_us = now_us.saturating_sub(reading.gateway_us);
        Some(reading.store_us.saturating_add(elapsed_us))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_of_the_stores_clock_advances_and_keeps_the_highest_lower_bound() {
        let mut clock = ClockEstimate::default();
        assert_eq!(clock.at(5), None);
        clock.observe(1_000_000, 100, 500_000);
        assert_eq!(clock.at(150), Some(1_000_050));
        clock.observe(1_000_040, 200, 500_000);
        assert_eq!(clock.at(200), Some(1_000_100), "a slow answer says less");
        clock.observe(1_000_300, 300, 500_000);
        assert_eq!(clock.at(300), Some(1_000_300), "a quick one says more");
    }

    #[test]
    fn the_estimate_restarts_when_the_stores_clock_jumps_back() {
        let mut clock = ClockEstimate::default();
        clock.observe(9_000_000, 100, 500_000);
        clock.observe(1_000_000, 200, 500_000);
        assert_eq!(clock.at(200), Some(1_000_000));
    }
}
