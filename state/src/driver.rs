//! Between the core, which decides, and a store, which keeps values.
//!
//! For each operation the driver takes the record that it expects, asks
//! [`latchkey_core::transition::apply`], and swaps the record in the store for the result. If the
//! store has another one, the driver asks again with that. The exhaustive model in the core's tests
//! shows what goes wrong without each of these rules:
//!
//! * Replies follow [`latchkey_core::transition::swap`].
//! * Records are remembered only for the execution that owns them, or if they have no lease ([`owned`]).
//! * Only the store says that an operation came too late.
//! * Leases are judged by the clock in the store's answer. Estimates fill in timestamps ([`clocks`]).
//! * Every write is void [`WRITE_LIVES_US`] after the time by which it was decided.

mod accounts;
mod aliases;
mod expiries;
mod index;
mod labels;
mod log;
mod marks;
mod open_keys;
mod owned;
mod recent;
mod records;
mod revoked;
mod space;
mod stamps;
mod stored;
mod strangers;
mod successes;
mod sweep;
mod waiting;

use std::sync::Arc;
use std::time::Duration;

use latchkey_core::key::identity::Identity;
use latchkey_core::network::WRITE_LIVES_US;
use latchkey_core::operation::Reply;
use latchkey_core::record::counter::Counts;
use latchkey_core::time::StoreTime;

use crate::tables::dropped::Dropped;
use crate::{Collection, Name, Store, StoreClock, StoreError, Write};

pub use crate::clocks::{Moment, SILENCE_US};
pub(crate) use crate::tables::side_data::value as text_value;
pub use crate::tables::side_data::{ListedText, Text};
pub use expiries::Expiry;
pub use index::Indexed;
pub use log::LogRow;
pub(crate) use log::{name as log_name, number as log_number};
pub use open_keys::{OpenRecords, ReadLimits};
pub(crate) use stamps::{INCOMPLETE, stamp_entry, stamps_of};
pub(crate) use stored::kept;
pub use strangers::DroppedKeys;
pub use successes::PastSuccess;
pub use sweep::Swept;

use crate::clocks::Clocks;
use crate::tables::side_data::{ROUNDS_MAX, SideData, busy};
use log::LastEntry;
use owned::Owned;
use recent::Recent;
use stamps::Stamps;

/// How often servers call [`Driver::ping`].
pub const PING_INTERVAL: Duration = Duration::from_millis(500);

/// The one way to a store.
#[derive(Debug)]
pub struct Driver {
    store: Arc<dyn Store>,
    clocks: Arc<Clocks>,
    side_data: SideData,
    owned: Owned,
    recent: Recent,
    stamps: Stamps,
    last_entry: LastEntry,
    accounts: accounts::Accounts,
    index: index::Index,
    label_notes: labels::UnwrittenNotes,
    leftovers: strangers::Leftovers,
    proven: space::Proven,
    revoked: revoked::Revoked,
}

/// The results of a batch.
#[derive(Debug)]
pub struct Applied {
    /// The earliest clock that any part of the store returned.
    pub now: StoreTime,
    /// One for each operation, in their order.
    pub results: Vec<Result<Reply, StoreError>>,
    /// What went wrong with requests meanwhile.
    pub incidents: Vec<Incident>,
}

/// Something that went wrong with a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incident {
    /// The request's key.
    pub identity: Identity,
    /// Its namespace.
    pub namespace: String,
    /// Its rule.
    pub rule: String,
    /// Its client.
    pub client: String,
    /// The id of its latest execution in the gateway's log.
    pub request_id: String,
    /// Its label.
    pub label: String,
    /// What went wrong.
    pub kind: IncidentKind,
}

/// What can go wrong with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IncidentKind {
    /// It ended without a known result.
    UnknownResult,
    /// It may have run twice.
    SuspectedDuplicate,
}

// === impl Driver ===

impl Driver {
    /// A driver of `store`, which measures time by `clock`. Call [`Self::ping`] before anything else.
    #[must_use]
    pub fn new(store: Arc<dyn Store>, clock: StoreClock) -> Self {
        let clocks = Arc::new(Clocks::new(clock));
        Self {
            side_data: SideData { store: store.clone(), clocks: clocks.clone() },
            store,
            clocks,
            owned: Owned::default(),
            recent: Recent::default(),
            stamps: Stamps::default(),
            last_entry: LastEntry::default(),
            accounts: accounts::Accounts::default(),
            index: index::Index::default(),
            label_notes: labels::UnwrittenNotes::default(),
            leftovers: strangers::Leftovers::default(),
            proven: space::Proven::default(),
            revoked: revoked::Revoked::default(),
        }
    }

    /// Asks every part of the store for its clock. A server that had no answer for [`SILENCE_US`]
    /// treats all leases as live for a while, so it has to ask more often than that.
    ///
    /// # Errors
    /// If no part of the store answers.
    pub async fn ping(&self) -> Result<StoreTime, StoreError> {
        let names: Vec<_> = (0..Name::SHARDS).map(Name::first_in).collect();
        let questions = names.iter().map(|name| self.ping_question(*name)).collect();
        let mut earliest = Err(busy());
        let began = self.clocks.ours.now();
        for (name, answer) in
            names.iter().zip(self.store.swap(Collection::Records, questions).await)
        {
            let now = answer.map(|answer| self.clocks.heard(name, answer.now).now);
            earliest = match (earliest, now) {
                (Ok(earliest), Ok(now)) => Ok(now.min(earliest)),
                (Ok(now), Err(_)) | (Err(_), Ok(now)) => Ok(now),
                (Err(_), Err(error)) => Err(error),
            };
        }
        earliest.inspect(|_| self.clocks.round_trip().observe(self.clocks.ours.now().since(began)))
    }

    /// A read. But a Postgres that waits for its standby still answers reads. So while the stamp cannot
    /// be written, a ping takes the way of a write, and fails like one.
    fn ping_question(&self, mut name: Name) -> Write {
        if !self.stamps.is_failing() {
            return Write::read(name, None);
        }
        // Postgres is slow for a name that has many dead rows.
        fastrand::fill(&mut name.0[1..]);
        Write::check(name, None)
    }

    /// What the driver's buffers have dropped instead of writing it.
    pub(crate) fn buffer_drops(&self) -> [Dropped; 3] {
        [
            self.index.dropped.named("search_index"),
            self.label_notes.dropped.named("label_results"),
            self.leftovers.overflow(),
        ]
    }

    /// Everything else in the same store.
    #[must_use]
    pub fn side_data(&self) -> &SideData {
        &self.side_data
    }

    /// How many parts of the store can fail on their own.
    pub(crate) fn parts(&self) -> usize {
        self.store.parts()
    }

    /// How long a ping takes, in µs.
    #[must_use]
    pub fn round_trip_us(&self) -> u64 {
        self.clocks.round_trip().us()
    }

    /// How long a request may take, if the store is on a network.
    #[must_use]
    pub fn time_limit(&self) -> Option<&crate::stores::network::TimeLimit> {
        self.store.time_limit()
    }

    /// The store's time, as far as this server knows.
    #[must_use]
    pub fn moment(&self) -> Moment {
        self.clocks.latest()
    }

    /// How often the store's clock has jumped by more than [`SILENCE_US`].
    #[must_use]
    pub fn clock_jumps(&self) -> u64 {
        self.clocks.jumps()
    }

    /// What the store has counted, over all servers and restarts.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn counts(&self) -> Result<Counts, StoreError> {
        self.store.counts().await
    }
}
