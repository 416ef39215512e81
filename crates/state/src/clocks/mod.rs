//! What a server knows of the store's clocks, from the answers of the store.
//!
//! A gateway that cannot reach the store loses its leases although it is alive. So a server that
//! had no answer for a while, or has just started, treats every lease as live for one whole lease.
//! It does the same after the store's clock has jumped by more than [`SILENCE`].
//!
//! A *lease* is how long a running request keeps its key unless its gateway renews it. Leases are
//! measured by the store's clock, which each answer of the store includes. Between answers, the
//! server estimates that clock from its own (`local`).

pub(crate) mod doubt;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use latchkey_core::network::RoundTrip;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::Env;
use parking_lot::{Mutex, MutexGuard};

use crate::{Name, StoreClock};
use doubt::{ClockDoubt, Reference};

/// A gap between two responses of the store counts as an outage if it is longer than this.
/// The shortest lease is more than twice as long, so an unnoticed outage cannot end a lease.
pub const SILENCE: Duration = Duration::from_secs(2);

/// The store's time, and the end of its last outage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moment {
    /// The store's clock.
    pub now: StoreTime,
    /// When the last outage or clock jump ended, or when this server first reached the store.
    pub resumed_at: StoreTime,
    /// Whether the clock has made a large jump lately, so that `now` may be wrong.
    pub is_clock_in_doubt: bool,
}

/// The store's clocks: one for each shard, because each shard may be on a machine of its own.
#[derive(Debug)]
pub(crate) struct Clocks {
    /// This server's own clock.
    pub(crate) local: StoreClock,
    round_trip: Mutex<RoundTrip>,
    shards: Mutex<[Shard; Name::SHARDS]>,
    jumps: AtomicU64,
    /// For how long the store's clock is distrusted after a large jump.
    pub(crate) doubt: ClockDoubt,
}

/// One shard's clock.
#[derive(Clone, Copy, Debug, Default)]
struct Shard {
    /// The latest reading of this clock, and the end of its last outage.
    last: Moment,
    /// When the server last read the store's clock, by the server's own clock. `None` before the
    /// first reading.
    last_read_at: Option<StoreTime>,
    /// Whether this clock has ever jumped.
    has_jumped: bool,
    /// An earlier reading, against which many small jumps add up to a large one.
    reference: Option<Reference>,
}

// === impl Moment ===

impl From<Moment> for Env {
    fn from(Moment { now, resumed_at, is_clock_in_doubt }: Moment) -> Self {
        Self { is_clock_in_doubt, ..Self::new(now, resumed_at) }
    }
}

// === impl Clocks ===

impl Clocks {
    pub(crate) fn new(local: StoreClock) -> Self {
        Self {
            local,
            round_trip: Mutex::default(),
            shards: Mutex::default(),
            jumps: AtomicU64::new(0),
            doubt: ClockDoubt::default(),
        }
    }

    /// Records a reading `now` of the clock of `name`'s shard, and detects outages and clock jumps.
    pub(crate) fn record_reading(&self, name: &Name, now: StoreTime) -> Moment {
        let local_now = self.local.now();
        let mut shards = self.shards.lock();
        let shard = &mut shards[name.shard()];
        let jump_us = shard.record_reading(now, local_now);

        // Under the lock, so that no caller sees a jumped time before the clock is marked as
        // distrusted.
        let reading = Reference { store: now, local: local_now };
        shard.reference = Some(self.doubt.compare(shard.reference, reading));
        let moment = self.with_doubt(Moment { now, ..shard.last }, local_now);

        let Some(jump_us) = jump_us else { return moment };

        // Count a clock jump once: shards on one machine see the same jump, one after the other.
        // This shard is the first to see it if no other has jumped to the same time.
        let jumped_shards =
            shards.iter().filter(|shard| shard.has_jumped_to(now, local_now)).count();
        drop(shards);
        if jumped_shards == 1 {
            self.jumps.fetch_add(1, Ordering::Relaxed);
            let seconds = jump_us as f64 / 1e6;
            tracing::warn!(seconds, "the store's clock jumped. Check its time synchronisation");
        }
        moment
    }

    /// Records that the shard of `name` answers reads, but fails writes. Gateways cannot renew
    /// their leases in it, so that counts as an outage until now.
    pub(crate) fn note_failing_writes(&self, name: &Name) {
        let local_now = self.local.now();
        let mut shards = self.shards.lock();
        let shard = &mut shards[name.shard()];
        shard.last.resumed_at = shard.estimate(local_now).now;
    }

    /// What the clock of `name`'s shard should read now.
    pub(crate) fn estimate(&self, name: &Name) -> Moment {
        let local_now = self.local.now();
        let shard = self.shards.lock()[name.shard()];
        self.with_doubt(shard.estimate(local_now), local_now)
    }

    /// The estimated store time of the shard whose outage ended most recently.
    pub(crate) fn latest(&self) -> Moment {
        let local_now = self.local.now();
        let shards = *self.shards.lock();
        let moments = shards.iter().map(|shard| shard.estimate(local_now));
        let latest = moments.max_by_key(|moment| moment.resumed_at).unwrap_or_default();
        self.with_doubt(latest, local_now)
    }

    fn with_doubt(&self, moment: Moment, local_now: StoreTime) -> Moment {
        Moment { is_clock_in_doubt: self.doubt.left(local_now).is_some(), ..moment }
    }

    pub(crate) fn round_trip(&self) -> MutexGuard<'_, RoundTrip> {
        self.round_trip.lock()
    }

    pub(crate) fn jumps(&self) -> u64 {
        self.jumps.load(Ordering::Relaxed)
    }
}

// === impl Shard ===

impl Shard {
    /// Records a reading `now` of the store's clock, and returns by how much that clock has
    /// jumped, if it has.
    fn record_reading(&mut self, now: StoreTime, local_now: StoreTime) -> Option<i64> {
        let expected = self.estimate(local_now).now;
        let offset_us = now.0 as i64 - expected.0 as i64;
        let jumped = self.last_read_at.is_some() && now.distance(expected) > SILENCE;
        self.has_jumped |= jumped;

        let was_silent = now.since(self.last.now) > SILENCE;
        if self.last_read_at.is_none() || was_silent || jumped {
            self.last = Moment { now, resumed_at: now, ..self.last };
        }

        // The store's responses can arrive out of order, so keep only the latest clock reading.
        if now >= self.last.now {
            self.last.now = now;
            self.last_read_at = Some(local_now);
        }

        jumped.then_some(offset_us)
    }

    /// Whether this clock has ever jumped, and now reads about `now`.
    fn has_jumped_to(&self, now: StoreTime, local_now: StoreTime) -> bool {
        self.has_jumped && self.estimate(local_now).now.distance(now) <= SILENCE
    }

    fn estimate(&self, local_now: StoreTime) -> Moment {
        let elapsed = self.last_read_at.map_or(Duration::ZERO, |at| local_now.since(at));
        Moment { now: self.last.now.plus(elapsed), ..self.last }
    }
}

#[cfg(test)]
mod tests {
    use latchkey_core::time::micros;

    use super::*;

    const START: StoreTime = StoreTime(1_000_000_000);
    const NAME: Name = Name([0; 32]);

    /// Simulates store replies at the times in `answers`, in ms after the start. Returns when the last outage
    /// ended.
    fn resumed_after(clocks: &Clocks, answers: &[u64]) -> u64 {
        let mut last = 0;
        for ms in answers {
            if let StoreClock::Manual(ours) = &clocks.local {
                ours.store(START.0 + ms * 1_000, Ordering::SeqCst);
            }
            last = micros(
                clocks
                    .record_reading(&NAME, START.plus(Duration::from_millis(*ms)))
                    .resumed_at
                    .since(START)
                    / 1_000,
            );
        }
        last
    }

    #[test]
    fn resumed_at_is_the_time_of_the_stores_first_reply_or_the_end_of_its_last_outage() {
        let clocks = Clocks::new(StoreClock::manual(START));
        assert_eq!(resumed_after(&clocks, &[500]), 500, "it has just started");
        assert_eq!(resumed_after(&clocks, &[2_500, 4_500]), 500, "pings that are late");
        assert_eq!(resumed_after(&clocks, &[6_501]), 6_501, "an outage");
        assert_eq!(resumed_after(&clocks, &[6_400, 7_000]), 6_501, "answers overtake each other");
        assert_eq!(clocks.jumps(), 0);
    }

    #[test]
    fn a_clock_that_jumps_is_followed_at_once_and_counts_as_an_outage() {
        let ours = StoreClock::manual(START);
        let clocks = Clocks::new(ours.clone());
        clocks.record_reading(&NAME, START);
        for jumped in [START.plus(Duration::from_hours(1)), START.plus(Duration::from_micros(1))] {
            ours.advance(1);
            assert_eq!(
                clocks.record_reading(&NAME, jumped),
                Moment { now: jumped, resumed_at: jumped, is_clock_in_doubt: false }
            );
            ours.advance(7);
            assert_eq!(clocks.estimate(&NAME).now, jumped.plus(Duration::from_micros(7)));
        }
        assert_eq!(clocks.jumps(), 2);
    }

    #[test]
    fn a_clock_jump_counts_once_for_all_shards() {
        let clocks = Clocks::new(StoreClock::manual(START));
        for hours in [0, 1, 2, 0] {
            for shard in 0..Name::SHARDS {
                clocks.record_reading(
                    &Name::first_in(shard),
                    START.plus(Duration::from_micros(hours * 3_600_000_000)),
                );
            }
        }
        assert_eq!(clocks.jumps(), 3);
    }

    #[test]
    fn the_clock_of_each_store_shard_is_estimated_separately() {
        let clocks = Clocks::new(StoreClock::manual(START));
        clocks.record_reading(&NAME, START);
        clocks.record_reading(&Name([0xff; 32]), START.plus(Duration::from_micros(5)));
        assert_eq!(clocks.estimate(&NAME).now, START);
        assert_eq!(
            clocks.latest(),
            Moment {
                now: START.plus(Duration::from_micros(5)),
                resumed_at: START.plus(Duration::from_micros(5)),
                is_clock_in_doubt: false
            }
        );
    }
}
