//! Estimates the latency between gateway, server and store, and the timeouts that fit it.
//! `state.timeout_ms` is a gateway's timeout for one call to the server.

use std::time::Duration;

pub use crate::bounds::STATE_TIMEOUT_MAX_MS as TIMEOUT_MAX_MS;

/// The default of `state.timeout_ms`.
pub const TIMEOUT_MS: u32 = 500;

/// The shortest lease, as a multiple of the timeout for a call to the server. A lease is renewed
/// after a third of its duration. The remainder must cover two renewal calls that time out, and a
/// third call.
pub const LEASE_MIN_STATE_TIMEOUTS: u64 = 6;

/// How long a write to the store may take, on the store's clock. This is shorter than any
/// store outage that servers can detect, so a write sent before an outage never takes effect after
/// it.
pub const WRITE_LIVES: Duration = Duration::from_secs(1);

/// Outcomes and store writes above this size are sent separately, so that they do not delay other
/// requests. This size takes 26 ms at 10 Mbit/s.
pub const LARGE_BYTES: usize = 32 * 1024;

/// An estimate of the round-trip time without queueing delay: it falls at once, and rises slowly.
#[derive(Clone, Copy, Debug, Default)]
pub struct RoundTrip(Option<Duration>);

impl RoundTrip {
    /// Updates the round-trip estimate with the duration of one network call.
    pub fn observe(&mut self, took: Duration) {
        let estimate = match self.0 {
            // A slower call may only have queued, so it moves the estimate by 1/32 of the gap.
            Some(old) if took > old => old + (took - old) / 32,
            Some(_) | None => took,
        };
        self.0 = Some(estimate);
    }

    /// The estimated round-trip time. Zero before the first answer.
    #[must_use]
    pub fn get(self) -> Duration {
        self.0.unwrap_or_default()
    }
}

/// The most round trips from the server to the store to claim a key without an order, a label or a
/// check for data loss: a retry reads, and then writes.
pub const PLAIN_ROUND_TRIPS: u64 = 2;

/// The shortest `state.timeout_ms` that covers `round_trips` from gateway to store, plus
/// `transfer_ms`, the time to send the largest response over the slowest network path.
#[must_use]
pub const fn timeout_needed_ms(round_trips: u64, round_trip_ms: u64, transfer_ms: u64) -> u64 {
    // For jitter, add a quarter of a round trip, and half of the transfer time.
    // The sum is in quarters of a millisecond, so that it is rounded only once.
    let trip_quarters =
        round_trip_ms.saturating_mul(round_trips.saturating_mul(4).saturating_add(1));
    let transfer_quarters = transfer_ms.saturating_mul(6);
    trip_quarters.saturating_add(transfer_quarters).div_ceil(4)
}

/// The server's timeout for the store. It is shorter than the gateway's timeout for the server, so
/// that the gateway still gets the store's error.
#[must_use]
pub const fn store_timeout_ms(gateway_ms: u64) -> u64 {
    gateway_ms / 5 * 4
}
