//! Whether the store's clock can be trusted to expire the audit log, and keys with an unknown
//! outcome.
//!
//! After a [large jump](LARGE_JUMP), a server distrusts the clock until it has been
//! [steady](STEADY). The server measures both with its own monotonic clock. It saves the
//! remaining time in the store's stamp, an entry that servers rewrite every second, so that the
//! distrust (*doubt*) survives a restart.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use latchkey_core::data_loss::{LARGE_JUMP, STEADY};
use latchkey_core::time::StoreTime;

/// Until when the store's clock is distrusted after a large jump, by this server's clock.
#[derive(Debug, Default)]
pub(crate) struct ClockDoubt(AtomicU64);

/// A reading of the store's and the server's clock. Later readings are compared with it, so that
/// many small clock jumps count as a large one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reference {
    pub(crate) store: StoreTime,
    /// The server's own clock at the same moment.
    pub(crate) local: StoreTime,
}

impl ClockDoubt {
    /// Compares a clock `reading` with its shard's `reference` to detect a large jump. Returns the
    /// next reference.
    pub(crate) fn compare(&self, reference: Option<Reference>, reading: Reference) -> Reference {
        let Some(reference) = reference else { return reading };

        let elapsed = reading.local.since(reference.local);
        let expected = reference.store.plus(elapsed);
        if reading.store.distance(expected) > LARGE_JUMP {
            self.extend(reading.local, STEADY);
            return reading;
        }

        // Replace an old baseline reading: healthy clocks drift apart too, and years of drift are
        // not a jump.
        if elapsed > STEADY { reading } else { reference }
    }

    /// Distrusts the store's clock for at least `duration` from the server's time `local_now`.
    pub(crate) fn extend(&self, local_now: StoreTime, duration: Duration) {
        self.0.fetch_max(local_now.plus(duration).0, Ordering::SeqCst);
    }

    /// For how much longer the store's clock is distrusted at the server's time `local_now`.
    /// `None` if it is trusted.
    pub(crate) fn left(&self, local_now: StoreTime) -> Option<Duration> {
        let left = StoreTime(self.0.load(Ordering::SeqCst)).since(local_now);
        (left > Duration::ZERO).then_some(left)
    }
}
