//! Applies the decisions of `core` to a store, by compare-and-swap.
//!
//! For each operation the driver takes the record that it expects, asks
//! [`latchkey_core::transition::apply`], and swaps the record in the store for the result. If the
//! store has a different record, the driver decides again with it. The exhaustive model in the
//! core's tests shows what goes wrong without each of these rules:
//!
//! * Replies follow [`latchkey_core::transition::swap`].
//! * Records are cached only for the execution that owns them, or if they have no lease (`owned`).
//! * Only the store's clock decides that an operation has missed its deadline.
//! * Leases are judged by the clock in the store's answer. Estimates fill in timestamps
//!   ([`crate::clocks`]).
//! * Every write expires [`WRITE_LIVES`](latchkey_core::network::WRITE_LIVES) after the time
//!   by which it was decided.
//!
//! | files | job |
//! |---|---|
//! | `apply`, `transaction`, `decision`, `owned` | Applies a batch. Begin with [`Driver::apply`]. |
//! | `locations`, `placeholders` | Keys with several names. |
//! | `observed` | Requests that ran while their rule only observed. |
//! | `records`, `open_keys` | Reads for operators. |
//! | `sweep`, `waiting` | Deletes expired records, and moves those that wait for a retry to an index. |
//! | `stamps`, `recent`, `lost_writes`, `repeated` | Finds losses of data, and the requests that ran again. |
//! | `space` | Finds out whether the store is full. |
//!
//! The driver is the part of a server that reads and writes keys' records. A *lease* is how long a
//! running request keeps its key without renewing it.

mod apply;
mod decision;
mod locations;
mod lost_writes;
mod observed;
mod open_keys;
mod owned;
mod placeholders;
mod recent;
mod records;
mod repeated;
mod space;
mod stamps;
mod sweep;
mod transaction;
mod waiting;

use std::sync::Arc;
use std::time::Duration;

use latchkey_core::record::counter::Counts;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::Safeguard;

use crate::bookkeeping::Bookkeeping;
use crate::clocks::{Clocks, Moment};
use crate::stores::Risks;
use crate::tables::rounds::busy;
use crate::tables::side_data::SideData;
use crate::{Collection, Name, Store, StoreClock, StoreError, SwapResult, Write};

pub use apply::Applied;
pub(crate) use observed::AddedRuns;
pub use open_keys::{OpenRecords, ReadLimits};
pub use sweep::Swept;

use owned::OwnedRecords;
use recent::RecentWrites;
use space::SpaceProof;
use stamps::Stamps;

/// How often servers call [`Driver::ping`].
pub const PING_INTERVAL: Duration = Duration::from_millis(500);

/// Keeps a store's records, and watches its clocks and data losses. Tells its [`Bookkeeping`] what
/// happens to records.
#[derive(Debug)]
pub struct Driver {
    store: Arc<dyn Store>,
    clocks: Arc<Clocks>,
    side_data: SideData,
    /// A cache of the records that were claimed through this server.
    owned: OwnedRecords,
    /// This server's latest writes, which it reads back to detect a loss of data.
    recent: RecentWrites,
    /// The store's id and last write time, as this server last saw them.
    stamps: Stamps,
    bookkeeping: Bookkeeping,
    /// Whether the store is known to take new entries.
    space_proof: SpaceProof,
    /// The sweeps that keep failing.
    failing_sweeps: Risks,
    /// The safeguard to turn off. `None`, except in a test that shows why the safeguard is needed.
    without: Option<Safeguard>,
}

impl Driver {
    /// A driver of `store`, which measures time by `clock`. Call [`Self::ping`] before anything
    /// else.
    #[must_use]
    pub fn new(store: Arc<dyn Store>, clock: StoreClock) -> Self {
        let clocks = Arc::new(Clocks::new(clock));
        let side_data = SideData::new(store.clone(), clocks.clone());
        Self {
            bookkeeping: Bookkeeping::new(&side_data),
            side_data,
            store,
            clocks,
            owned: OwnedRecords::default(),
            recent: RecentWrites::default(),
            stamps: Stamps::default(),
            space_proof: SpaceProof::default(),
            failing_sweeps: Risks::default(),
            without: None,
        }
    }

    /// Turns off one safeguard in this driver's state transitions, for tests.
    #[cfg(feature = "faulty")]
    #[must_use]
    pub fn without(self, safeguard: Option<Safeguard>) -> Self {
        Self { without: safeguard, ..self }
    }

    /// Reads the clock of every part of the store, and returns the earliest time.
    ///
    /// After [`SILENCE`](crate::clocks::SILENCE) without an answer, a server treats all
    /// leases as live for a while, so it must ping more often than that.
    ///
    /// # Errors
    /// If no part of the store answers.
    pub async fn ping(&self) -> Result<StoreTime, StoreError> {
        let names: Vec<_> = (0..Name::SHARDS).map(Name::first_in).collect();
        let requests = names.iter().map(|name| self.ping_request(*name)).collect();
        let began_at = self.clocks.local.now();
        let answers = self.store.swap(Collection::Records, requests).await;

        let mut earliest: Option<StoreTime> = None;
        let mut last_error = None;
        for (name, answer) in names.iter().zip(answers) {
            match answer {
                Ok(SwapResult { now, .. }) => {
                    self.clocks.record_reading(name, now);
                    earliest = Some(earliest.map_or(now, |earliest| earliest.min(now)));
                }
                Err(error) => last_error = Some(error),
            }
        }

        let Some(earliest) = earliest else { return Err(last_error.unwrap_or_else(busy)) };
        self.clocks.round_trip().observe(self.clocks.local.now().since(began_at));
        Ok(earliest)
    }

    /// A ping is normally a read. But a Postgres that waits for its standby still answers reads. So
    /// while the regular writes of the stamp (the store's id and last write time) fail, a ping
    /// takes the write path, and fails like a write.
    fn ping_request(&self, mut name: Name) -> Write {
        if !self.stamps.is_failing() {
            return Write::read(name, None);
        }

        // Ping a random key: Postgres is slow for a key that has many dead rows. The first byte
        // stays, because it chooses the shard.
        fastrand::fill(&mut name.0[1..]);
        Write::check(name, None)
    }

    /// What this server writes about keys besides their records.
    #[must_use]
    pub const fn bookkeeping(&self) -> &Bookkeeping {
        &self.bookkeeping
    }

    /// Everything in the store that is not a key's record.
    #[must_use]
    pub fn side_data(&self) -> &SideData {
        &self.side_data
    }

    /// The *part* of the store that holds the entry `name`. A part can fail or lose data alone:
    /// each shard of a Redis cluster is one, and any other store has only the part 0.
    fn part(&self, name: &Name) -> usize {
        name.shard() % self.store.parts()
    }

    /// Sends compare-and-swap `writes` of records to the store, which may also be plain reads
    /// ([`Write::read`]). Skips the round trip if there are none.
    async fn swap_records(&self, writes: Vec<Write>) -> Vec<Result<SwapResult, StoreError>> {
        if writes.is_empty() {
            return Vec::new();
        }
        self.store.swap(Collection::Records, writes).await
    }

    /// How many shards of the store can fail independently. 1 if the store is not sharded.
    pub(crate) fn parts(&self) -> usize {
        self.store.parts()
    }

    /// How long a ping takes.
    #[must_use]
    pub fn round_trip(&self) -> Duration {
        self.clocks.round_trip().get()
    }

    /// The timeout for requests to the store. `None` unless the store is on a network.
    #[must_use]
    pub fn time_limit(&self) -> Option<&crate::stores::network::TimeLimit> {
        self.store.time_limit()
    }

    /// The store's time, as far as this server knows.
    #[must_use]
    pub fn moment(&self) -> Moment {
        self.clocks.latest()
    }

    /// How often the store's clock has jumped by more than
    /// [`SILENCE`](crate::clocks::SILENCE).
    #[must_use]
    pub fn clock_jumps(&self) -> u64 {
        self.clocks.jumps()
    }

    /// The store's event counters, such as suspected duplicates and lease takeovers, over all
    /// servers and restarts.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn counts(&self) -> Result<Counts, StoreError> {
        self.store.counts().await
    }
}

/// The entry after which the next page begins. `None` unless `page` has all `limit` entries.
fn last_of_full_page<T>(page: &[T], limit: usize) -> Option<&T> {
    if page.len() == limit { page.last() } else { None }
}
