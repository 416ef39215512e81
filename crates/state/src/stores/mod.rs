//! The contract that every store keeps: named, versioned values, and one clock.
//!
//! A store decides nothing. [`Driver`](crate::Driver) reads, lets the core decide, and writes with
//! a compare-and-swap ("swap"). A store promises:
//!
//! 1. A write is atomic: its checks, its value, its place in the list and its counts.
//! 2. Answers to a swap are current, never from a replica or an older snapshot.
//! 3. A write cannot appear after its `void_after`, by the store's own clock. A swap waits for
//!    writes in progress on the same name, except with [`Change::Read`].
//! 4. Nothing is sent twice. A request that was sent before a failover never runs after it.
//! 5. Only entries with an expiry time are dropped, at the earliest [`KEPT_LONGER`] after it.
//! 6. The clock runs at normal speed.

pub mod clock;
mod error;
pub mod files;
pub mod memory;
pub mod network;
#[cfg(feature = "remote")]
pub mod postgres;
#[cfg(feature = "remote")]
pub mod redis;
mod risks;
pub mod sqlite;
mod step;
pub mod tls;
#[cfg(feature = "remote")]
mod tls_client;
pub mod url;

use std::fmt::Debug;
use std::time::Duration;

use async_trait::async_trait;
use latchkey_core::data_loss::Evictions;
use latchkey_core::network::{LARGE_BYTES, WRITE_LIVES};
use latchkey_core::record::counter::Counts;
use latchkey_core::time::StoreTime;

pub use crate::collections::Collection;
use network::TimeLimit;

pub use error::StoreError;
pub(crate) use risks::Risks;
pub use risks::StoreRisk;
pub(crate) use step::Step;
pub use step::{Dropped, STEP_BYTES};

/// How long an entry stays after its expiry time. This margin exceeds the clock skew between
/// servers.
pub const KEPT_LONGER: Duration = Duration::from_mins(1);

/// The [`Write::void_after`] of a write that may arrive at any time. No clock passes this time, so
/// a store compares it like any other deadline.
const NO_DEADLINE: StoreTime = StoreTime(u64::MAX);

/// A key-value store with compare-and-swap.
#[async_trait]
pub trait Store: Debug + Send + Sync + 'static {
    /// Applies each of `writes` as an atomic compare-and-swap, independently of the others, and
    /// answers in their order. `writes` must not repeat a name.
    ///
    /// This method has no default, because the default of [`Self::swap_and_add`] calls it. With two
    /// defaults, a store that implements neither method would compile, and recurse forever.
    async fn swap(
        &self,
        collection: Collection,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>>;

    /// Applies `writes` as [compare-and-swaps](Self::swap), and creates extra entries (`additions`)
    /// in the same request, which saves a round trip and a commit.
    ///
    /// A store makes an addition only if its write is done and its name is free. Of two additions
    /// with one name, it makes at most one. A store may skip any addition, so the caller needs
    /// another way to write it.
    async fn swap_and_add(
        &self,
        collection: Collection,
        writes: Vec<Write>,
        additions: &[Addition],
    ) -> Answers {
        let results = self.swap(collection, writes).await;
        Answers::without_additions(results, additions)
    }

    /// Up to `limit` entries without an expiry ([`Kept::Listed`]) after `after`, by name. A page is
    /// short only if it is the last one. Entries that change meanwhile may be missing, or have
    /// either value.
    ///
    /// # Errors
    /// If the store cannot be reached.
    async fn list(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<(Name, Value)>, StoreError>;

    /// The entries with these `names` that exist, with or without an expiry, in any order. `names`
    /// are sorted. Like [`Self::list`], it does not wait for writes in progress, so do not use it
    /// to decide whether a request may run.
    ///
    /// # Errors
    /// If the store cannot be reached.
    async fn look_up(
        &self,
        collection: Collection,
        names: Vec<Name>,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        // Each check expects no entry, so an existing one comes back as `Changed`.
        let checks = names.iter().map(|name| Write::check(*name, None)).collect();
        let results = self.swap(collection, checks).await;

        let mut found = Vec::new();
        for (name, result) in names.into_iter().zip(results) {
            if let Swapped::Changed(Some(value)) = result?.result {
                found.push((name, value));
            }
        }
        Ok(found)
    }

    /// The totals of the counters that writes have incremented.
    ///
    /// # Errors
    /// If the store cannot be reached.
    async fn counts(&self) -> Result<Counts, StoreError>;

    /// Drops up to `limit` expired entries, and stops early after [`STEP_BYTES`]. A store that
    /// expires entries on its own keeps this default implementation.
    ///
    /// # Errors
    /// If the store cannot be reached.
    async fn drop_expired(&self, limit: usize) -> Result<Dropped, StoreError> {
        let _ = limit;
        Ok(Dropped::default())
    }

    /// How much disk or memory the store uses, and how much is left.
    ///
    /// # Errors
    /// If the store cannot be reached.
    async fn space(&self) -> Result<Space, StoreError> {
        Ok(Space::default())
    }

    /// The request timeout. `None` unless the store is on a network.
    fn time_limit(&self) -> Option<&TimeLimit> {
        None
    }

    /// The risks that the store's latest checks have found, the worst first.
    fn risks(&self) -> Vec<StoreRisk> {
        Vec::new()
    }

    /// How many keys the store's nodes have evicted. This asks them only while they are known to
    /// evict.
    async fn evictions(&self) -> Evictions {
        Evictions::new()
    }

    /// How many parts of the store can lose data independently: 1, or one for each shard.
    fn parts(&self) -> usize {
        1
    }
}

/// Full scans and integrity checks of a store, for administrators. Claims need none of this.
#[async_trait]
pub trait Inventory: Store {
    /// About `limit` entries of any collection, and where the next page begins. A page ends early
    /// after [`STEP_BYTES`]. An entry that exists all the time is on at least one page.
    ///
    /// # Errors
    /// If the store cannot be reached, or an entry is unreadable.
    async fn scan(&self, from: Cursor, limit: usize) -> Result<Page, StoreError>;

    /// How many bytes a copy should gather before it writes them, while no server uses the store.
    /// With 0, it writes each page of its scan at once.
    fn filling_bytes(&self) -> usize {
        0
    }

    /// Looks for damage, and if `thorough` also compares indexes. Database servers check their own
    /// files.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if there is some.
    async fn verify(&self, thorough: bool) -> Result<(), StoreError> {
        let _ = thorough;
        Ok(())
    }

    /// Runs the integrity check that a server needs before it serves. The store may continue
    /// checking in the background, and fails all requests once it finds damage.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if there is some.
    async fn verify_to_serve(&self) -> Result<(), StoreError> {
        let thorough = false;
        self.verify(thorough).await
    }
}

/// The disk or memory of a store, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// The bytes that the store uses.
    pub used: u64,
    /// The limit of the store's fullest machine, if there is a limit and the store knows it.
    pub limit: Option<SpaceLimit>,
}

/// How far a store can grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpaceLimit {
    /// The bytes that are still free.
    pub free: u64,
    /// The total size of the store's disk, or its memory limit, in bytes.
    pub capacity: u64,
}

/// One page of a store scan: its entries, and the next page's cursor unless this page is the last.
pub type Page = (Vec<Entry>, Option<Cursor>);

/// An opaque position in a scan. The default is the beginning.
#[derive(Clone, Debug, Default)]
pub struct Cursor {
    /// In Redis, the shard. In Postgres, the collection of the last entry.
    pub(crate) part: usize,
    /// In Redis, the cursor of `SCAN`. In SQLite, the id of the last row.
    pub(crate) number: u64,
    /// In Postgres, the name of the last entry.
    pub(crate) name: Vec<u8>,
    /// In Redis, the keys that `SCAN` has returned, and that did not fit into the last page.
    pub(crate) unread: Vec<Vec<u8>>,
}

/// An entry, with all that is needed to copy it to another store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The store's collection (table) that contains the entry.
    pub collection: Collection,
    /// The name that identifies this entry within its collection in the store.
    pub name: Name,
    /// The store entry's content and version.
    pub value: Value,
    /// How long the store keeps the entry.
    pub kept: Kept,
}

/// An entry's name within its collection. The first four bits choose the [shard](Name::shard).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(pub [u8; 32]);

/// The version that a compare-and-swap compares. It is random, so a name never reuses a version,
/// even after its entry was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Version(pub u64);

/// The content and version of a store entry.
#[derive(Clone, PartialEq, Eq)]
pub struct Value {
    /// The value's version.
    pub version: Version,
    /// The value's content. Stores do not look into it.
    pub bytes: Vec<u8>,
}

/// A conditional write.
#[derive(Clone, Debug)]
pub struct Write {
    /// The name of the entry to write.
    pub name: Name,
    /// The version that the store entry must have for the write to apply; `None` if the entry must
    /// not exist.
    pub expected: Option<Version>,
    /// What to do to the store entry if it has the expected version.
    pub change: Change,
    /// The deadline, by the store's clock. A later write has no effect.
    pub void_after: StoreTime,
    /// The counter increments to apply if the write succeeds.
    pub counts: Counts,
    /// Decides whether a store that is nearly full takes the write.
    pub purpose: Purpose,
}

/// What a write is for. A store that is nearly full may refuse claims first, and then other new
/// entries, so that the results of running requests still fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The write lets a request run.
    Claim,
    /// The write changes the record of a request that keeps running.
    Renewal,
    /// The write stores the response of a request that has run.
    Response,
    /// Any other write.
    Other,
}

/// What a conditional write does to a store entry.
#[derive(Clone, Debug)]
pub enum Change {
    /// Leaves the store entry unchanged. The write only checks that the entry has the expected
    /// version.
    Nothing,
    /// Only compares versions. Unlike with [`Self::Nothing`], the store need not wait for writes in
    /// progress. The answer has every write that was acknowledged. It does not prove that a write
    /// without an answer has failed.
    Read,
    /// Sets the store entry to this value.
    Put(Value, Kept),
    /// Deletes the store entry.
    Delete,
}

/// How long the store keeps an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kept {
    /// The entry is kept until it is deleted, and [`Store::list`] returns it.
    Listed,
    /// The entry expires at this time, and [`Store::list`] does not return it.
    Until(StoreTime),
}

/// An extra entry with an expiry, which is created only if a write succeeds: see
/// [`Store::swap_and_add`].
#[derive(Clone, Debug)]
pub struct Addition {
    /// The index of the write that must succeed for this entry to be created.
    pub write: usize,
    /// The collection (table) in which to create the entry. The writes of the same request must go
    /// to another collection.
    pub collection: Collection,
    /// The storage name under which the store creates the entry.
    pub name: Name,
    /// The content and version of the new store entry.
    pub value: Value,
    /// When the new store entry expires.
    pub end: StoreTime,
}

/// The results of a batch of writes, and which extra entries the store has created with them.
#[derive(Debug)]
pub struct Answers {
    /// One result for each write, in the order of the writes.
    pub results: Vec<Result<SwapResult, StoreError>>,
    /// For each extra store entry that was sent along with a write, whether the store confirms
    /// creating it. If that write returned an error, the entry may exist although this is `false`.
    pub added: Vec<bool>,
}

/// The result of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SwapResult {
    /// The store's clock when it handled the write.
    pub now: StoreTime,
    /// Whether the write succeeded, found another version, or missed its deadline.
    pub result: Swapped,
}

/// What happened to a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Swapped {
    /// The store entry had the expected version, so the write was applied.
    Done,
    /// The comparison failed, and nothing was changed. Holds the current value, or `None` if the
    /// entry is missing.
    Changed(Option<Value>),
    /// The write missed its deadline. Nothing was changed.
    Void,
}

// === impl Collection ===

impl Collection {
    /// The first collection (table) that matches the predicate. Fails with `Unreadable` if there is
    /// none.
    pub(crate) fn find(predicate: impl Fn(&Self) -> bool) -> Result<Self, StoreError> {
        Self::ALL.into_iter().find(predicate).ok_or_else(|| {
            StoreError::Unreadable("a newer version of Latchkey wrote it".to_owned())
        })
    }
}

// === impl Name ===

impl Name {
    /// How many shards there are. A store may keep each of them on a machine of its own, with a
    /// clock of its own.
    pub const SHARDS: usize = 16;

    /// The lowest entry name in `shard`.
    #[must_use]
    pub const fn first_in(shard: usize) -> Self {
        let mut name = [0; 32];
        // A name's first four bits are its shard.
        name[0] = (shard as u8) << 4;
        Self(name)
    }

    /// The shard that the entry is in, from 0. Names are in the order of their shards.
    #[must_use]
    pub const fn shard(&self) -> usize {
        (self.0[0] >> 4) as usize
    }
}

impl Debug for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&latchkey_core::hex::encode(&self.0))
    }
}

// === impl Version ===

impl Version {
    /// A random version, never 0.
    #[must_use]
    pub fn random() -> Self {
        Self(fastrand::u64(1..))
    }
}

// === impl Value ===

impl Value {
    /// A new value, with a new version.
    #[must_use]
    pub fn new(bytes: Vec<u8>) -> Self {
        Self { version: Version::random(), bytes }
    }
}

/// Values hold other people's payments: they stay out of logs.
impl Debug for Value {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Value({:x}, {} bytes)", self.version.0, self.bytes.len())
    }
}

// === impl Kept ===

impl Kept {
    /// Whether the entry has expired before `now`.
    pub(crate) fn has_ended(self, now: StoreTime) -> bool {
        matches!(self, Self::Until(end) if end < now)
    }
}

// === impl Addition ===

impl Addition {
    /// The write that creates this extra entry unless it exists. It has no deadline, so apply it
    /// atomically with the write that it depends on.
    pub(crate) fn to_write(&self) -> Write {
        let change = Change::Put(self.value.clone(), Kept::Until(self.end));
        Write { change, ..Write::check(self.name, None) }
    }
}

// === impl Answers ===

impl Answers {
    /// The answers of a store that has skipped all `additions`.
    pub(crate) fn without_additions(
        results: Vec<Result<SwapResult, StoreError>>,
        additions: &[Addition],
    ) -> Self {
        Self { results, added: vec![false; additions.len()] }
    }

    /// The answers to a request that has failed as a whole: each write gets `error`.
    pub(crate) fn failed(error: StoreError, write_count: usize, additions: &[Addition]) -> Self {
        Self::without_additions(vec![Err(error); write_count], additions)
    }
}

// === impl Write ===

impl Write {
    /// The size of the value that this writes, or 0.
    pub(crate) const fn bytes(&self) -> usize {
        match &self.change {
            Change::Put(value, _) => value.bytes.len(),
            Change::Nothing | Change::Read | Change::Delete => 0,
        }
    }

    /// Whether the value is large enough to delay other requests on a shared connection.
    pub(crate) const fn is_large(&self) -> bool {
        self.bytes() > LARGE_BYTES
    }

    /// Whether this `Write` is a plain read: it changes no value or counter, and has no deadline.
    pub(crate) fn only_reads(&self) -> bool {
        matches!(self.change, Change::Read)
            && self.counts == Counts::default()
            && self.void_after == NO_DEADLINE
    }

    /// A write of `change`, which the caller chose at `now`. The write's deadline is
    /// [`WRITE_LIVES`] later.
    pub(crate) fn decided_at(
        now: StoreTime,
        name: Name,
        expected: Option<Version>,
        change: Change,
    ) -> Self {
        Self { change, void_after: now.plus(WRITE_LIVES), ..Self::check(name, expected) }
    }

    /// Reads an entry, unless it has the `known` version. No store writes anything for this.
    #[must_use]
    pub fn read(name: Name, known: Option<Version>) -> Self {
        Self { change: Change::Read, ..Self::check(name, known) }
    }

    /// A write that waits for writes in progress, compares versions, and changes nothing. If the
    /// entry is missing, that costs Postgres a dead row, so use it only where a reply to a gateway
    /// depends on the answer.
    #[must_use]
    pub fn check(name: Name, expected: Option<Version>) -> Self {
        Self {
            name,
            expected,
            change: Change::Nothing,
            void_after: NO_DEADLINE,
            counts: Counts::default(),
            purpose: Purpose::Other,
        }
    }
}
