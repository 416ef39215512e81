//! The latency of a network path, the timeouts that fit it, and the default of `state.timeout_ms`.

pub use crate::bounds::STATE_TIMEOUT_MAX_MS as TIMEOUT_MAX_MS;

/// The default of `state.timeout_ms`.
pub const TIMEOUT_MS: u32 = 500;

/// The shortest lease, in timeouts of a call to the server. A lease is renewed after a third of its time. The rest must
/// outlast two lost calls, and a third one.
pub const LEASE_MIN_STATE_TIMEOUTS: u64 = 6;

/// How long a write may take, in µs of the store's clock. It is shorter than any outage that
/// servers notice, so no write from before an outage appears after it.
pub const WRITE_LIVES_US: u64 = 1_000_000;

/// Larger values are sent separately, so that they do not delay other requests. This size takes 26 ms at 10 Mbit/s.
pub const LARGE_BYTES: usize = 32 * 1024;

/// An estimate of the round-trip time without queueing delay: it falls at once, and rises slowly.
#[derive(Clone, Copy, Debug, Default)]
pub struct RoundTrip(Option<u64>);

impl RoundTrip {
    /// Records how long a call took.
    pub fn observe(&mut self, took_us: u64) {
        let risen = self.0.map(|us| us + took_us.saturating_sub(us) / 32);
        self.0 = Some(risen.map_or(took_us, |us| us.min(took_us)));
    }

    /// The estimated round-trip time, in µs. 0 before the first answer.
    #[must_use]
    pub fn us(self) -> u64 {
        self.0.unwrap_or(0)
    }
}

/// The most round trips from the server to the store in the claim of a plain key: a retry reads, and then writes.
pub const PLAIN_ROUND_TRIPS: u64 = 2;

/// The shortest `state.timeout_ms` for a call with this many round trips from gateway to store, and for the time that
/// the largest response needs on the slowest path.
#[must_use]
pub const fn timeout_needed_ms(round_trips: u64, round_trip_ms: u64, transfer_ms: u64) -> u64 {
    // A quarter of a round trip more, for jitter.
    let quarters = round_trip_ms.saturating_mul(round_trips.saturating_mul(4).saturating_add(1));
    quarters.saturating_add(transfer_ms.saturating_mul(6)).div_ceil(4)
}

/// The store's part of a gateway's timeout. It is shorter, so that the gateway gets the store's error.
#[must_use]
pub const fn store_timeout_ms(gateway_ms: u64) -> u64 {
    gateway_ms / 5 * 4
}
