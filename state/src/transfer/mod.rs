//! Moves everything from one store into another: for copies, backups and restores.
//!
//! A *stamp* is the entry with a store's id and last write time. Each part of a store has one, and
//! servers advance it every second. A stamp can also mark its store as incomplete, or as *moved*:
//! its data is now in another store. Servers refuse a store with either mark.

mod deprecated;

pub use deprecated::*;

use std::time::Duration;

use latchkey_core::data_loss::{Found, INTERVAL_US, Loss, StoreStamp};
use latchkey_core::record::Record;
use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::{MINUTE_US, StoreTime};
use latchkey_core::wire::encode_record;

use crate::formats::records;
use crate::formats::stamps::{refusal, stamp_entry, stamp_in, stamps_of};
use crate::stores::clock::wall_time;
use crate::tables::Log;
use crate::{
    Change, Collection, Cursor, Entry, Inventory, Kept, Name, Store, StoreError, Swapped, Value,
    Version, Write,
};

/// How many entries a copy transfers in one request to the store: few enough that it hardly delays
/// claims.
const PAGE_SIZE: usize = 256;

/// If a store's recorded last write time does not change for this long, no server is using the
/// store.
const QUIET_PERIOD: Duration = Duration::from_micros(3 * INTERVAL_US);

/// An entry of the audit log is covered by a signed block of the log's chain within this time, in
/// µs.
const BLOCK_DELAY_US: u64 = MINUTE_US;

/// All entries of a store, page by page.
pub struct Pages<'a> {
    store: &'a dyn Inventory,
    next: Option<Cursor>,
}

/// The destination store of a copy or restore in progress. Servers do not use it before
/// [`Self::finish`].
pub struct Filling<'a> {
    store: &'a dyn Inventory,
    /// The stamp that marks the store as incomplete meanwhile.
    mark: StoreStamp,
}

/// An entry that [`put`] still has to write.
struct PendingWrite {
    entry: Entry,
    /// The version to overwrite, or `None` to create the entry.
    expected: Option<Version>,
}

// === impl Pages ===

impl<'a> Pages<'a> {
    /// Pages through all entries of `store`, except the metadata that holds the store's id and last
    /// write time.
    #[must_use]
    pub fn of(store: &'a dyn Inventory) -> Self {
        Self { store, next: Some(Cursor::default()) }
    }

    /// The next page, which may be empty.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub async fn next(&mut self) -> Result<Option<Vec<Entry>>, StoreError> {
        let Some(from) = self.next.take() else { return Ok(None) };
        let (mut entries, next) = self.store.scan(from, PAGE_SIZE).await?;
        self.next = next;
        entries.retain(|entry| entry.collection != Collection::Stamps);
        Ok(Some(entries))
    }
}

// === impl Filling ===

impl<'a> Filling<'a> {
    /// Like [`Self::begin_from`], without a source.
    ///
    /// # Errors
    /// If the store cannot be read or written.
    pub async fn begin(store: &'a dyn Inventory) -> Result<Option<Self>, StoreError> {
        Self::begin_from(store, None).await
    }

    /// Prepares `store` to receive a copy: marks it as incomplete, and empties it. Returns `None`
    /// if a server uses it or it has keys, tokens or an audit log, unless an interrupted copy has
    /// left them.
    ///
    /// If `store` has moved, only its own data may come back: `source` must have all that `store`
    /// had. Any other source is an error.
    ///
    /// # Errors
    /// If the store cannot be read or written.
    pub async fn begin_from(
        store: &'a dyn Inventory,
        source: Option<&Found>,
    ) -> Result<Option<Self>, StoreError> {
        let stamps = stamps_of(store).await?;
        if let Some(address) = stamps.iter().find_map(|stamp| stamp.moved_to.as_ref()) {
            ensure_moves_back(store, address, source).await?;
        }

        let is_interrupted_copy = stamps.iter().any(|stamp| stamp.incomplete);
        if !is_interrupted_copy && is_in_use(store).await? {
            return Ok(None);
        }

        Self::empty(store, &stamps).await.map(Some)
    }

    /// Like [`Self::begin`], for a store that you have `judged` to be an old copy. Returns `None`
    /// if a server has used the store since.
    ///
    /// # Errors
    /// If the store cannot be read or written.
    pub async fn replace(
        store: &'a dyn Inventory,
        judged: &Found,
    ) -> Result<Option<Self>, StoreError> {
        let stamps = stamps_of(store).await?;
        if is_served(store).await? || find(store).await?.stamp != judged.stamp {
            return Ok(None);
        }
        Self::empty(store, &stamps).await.map(Some)
    }

    /// Marks `store` as incomplete, and deletes its entries. Fails first if its `stamps` have
    /// changed.
    async fn empty(store: &'a dyn Inventory, stamps: &[StoreStamp]) -> Result<Self, StoreError> {
        let mut mark = StoreStamp::new(fastrand::u64(..), wall_time());
        mark.incomplete = true;
        replace_stamps(store, stamps, &mark).await?;

        let mut pages = Pages::of(store);
        while let Some(page) = pages.next().await? {
            for entries in page.chunk_by(|a, b| a.collection == b.collection) {
                let writes = entries.iter().map(deletion).collect();
                for result in store.swap(entries[0].collection, writes).await {
                    result?;
                }
            }
        }
        Ok(Self { store, mark })
    }

    /// Completes a copy into this store by writing the store id and last write time from `whole`.
    /// Servers can then use the store.
    ///
    /// # Errors
    /// If the store cannot be written, or was emptied meanwhile.
    pub async fn finish(self, whole: &StoreStamp) -> Result<(), StoreError> {
        let marks = vec![self.mark; self.store.parts()];
        if stamps_of(self.store).await? != marks {
            return Err(changed_meanwhile());
        }
        replace_stamps(self.store, &marks, whole).await
    }
}

// === impl PendingWrite ===

impl PendingWrite {
    fn to_write(&self) -> Write {
        let value = Value::new(self.entry.value.bytes.clone());
        let change = Change::Put(value, self.entry.kept);
        Write { change, ..Write::check(self.entry.name, self.expected) }
    }
}

/// Fails unless `source` has all that `store` had when it moved to `address`.
async fn ensure_moves_back(
    store: &dyn Inventory,
    address: &str,
    source: Option<&Found>,
) -> Result<(), StoreError> {
    let moved = find(store).await?;
    if source.is_some_and(|source| source.includes(&moved)) {
        return Ok(());
    }

    Err(StoreError::Unfit(format!(
        "it has moved to {address}, and only `latchkey store copy --move` from there brings all \
         keys back. For any other source, name an empty store"
    )))
}

/// Whether `store` has data that must not be lost, or a server uses it.
async fn is_in_use(store: &dyn Inventory) -> Result<bool, StoreError> {
    let must_not_lose = [Collection::Records, Collection::Tokens, Collection::Audit];
    Ok(has_any(store, &must_not_lose).await? || is_served(store).await?)
}

/// The write that deletes `entry`, unless it has changed.
fn deletion(entry: &Entry) -> Write {
    Write { change: Change::Delete, ..Write::check(entry.name, Some(entry.value.version)) }
}

/// The metadata that a copy of `store` inherits: the store's id, last write time and any detected
/// data loss. `None` if no server has written this metadata.
///
/// # Errors
/// If the store cannot be read, or is an unfinished copy.
pub async fn whole_stamp(store: &dyn Store) -> Result<Option<StoreStamp>, StoreError> {
    let stamps = stamps_of(store).await?;
    if let Some(error) = stamps.iter().find_map(refusal) {
        return Err(error);
    }

    let open_loss = Loss::open_in(&stamps);
    let Some(mut first) = stamps.into_iter().next() else { return Ok(None) };
    first.loss = open_loss.or(first.loss);
    Ok(Some(first))
}

/// Whether a server uses `store`. Takes a few seconds if one did until just now.
///
/// # Errors
/// If the store cannot be read.
pub async fn is_served(store: &dyn Store) -> Result<bool, StoreError> {
    let before = stamps_of(store).await?;
    let Some(last_write_us) = before.iter().map(|stamp| stamp.at_us).max() else {
        return Ok(false);
    };

    let now = store_time(store).await?;
    let quiet_for = Duration::from_micros(now.since(StoreTime(last_write_us)));
    tokio::time::sleep(QUIET_PERIOD.saturating_sub(quiet_for)).await;

    Ok(stamps_of(store).await? != before)
}

/// Marks `store` as moved to the address `place`, so that servers and commands refuse it and name
/// that address. `whole` is the store's [stamp](whole_stamp).
///
/// # Errors
/// If the store cannot be written.
pub async fn mark_as_moved(
    store: &dyn Store,
    whole: &StoreStamp,
    place: String,
) -> Result<(), StoreError> {
    let mut mark = whole.clone();
    // Versions up to 0.6.0 do not know `moved_to`, but refuse an incomplete store.
    mark.incomplete = true;
    mark.moved_to = Some(place);

    let stamps = stamps_of(store).await?;
    replace_stamps(store, &stamps, &mark).await
}

/// The stamp of `store`, and whether it has any data. By these, `core` judges whether it is the
/// expected store.
///
/// # Errors
/// If the store cannot be read, or is an unfinished copy.
pub async fn find(store: &dyn Store) -> Result<Found, StoreError> {
    let listed = store.list(Collection::Stamps, None, store.parts()).await?;

    let mut first = None;
    for (name, value) in &listed {
        let Some(stamp) = stamp_in(value) else { continue };
        if stamp.moved_to.is_some() {
            return Ok(Found { stamp: Some(stamp), has_data: true });
        }
        if let Some(error) = refusal(&stamp) {
            return Err(error);
        }
        // The other parts of a cluster have their own ids.
        if *name == Name::first_in(0) {
            first = Some(stamp);
        }
    }

    // Older versions wrote no stamp, so also look for what only a server writes. Tokens do not
    // count, because they need no server.
    let served = [Collection::Records, Collection::Statistics, Collection::Namespaces];
    let has_data = !listed.is_empty() || lists_any(store, &served).await?;
    Ok(Found { stamp: first, has_data })
}

/// Like [`has_any`], but only for listed entries. A server may lack the right to scan.
///
/// # Errors
/// If the store cannot be read.
pub async fn lists_any(store: &dyn Store, collections: &[Collection]) -> Result<bool, StoreError> {
    for collection in collections {
        if !store.list(*collection, None, 1).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether `store` has an entry in one of these `collections`.
///
/// # Errors
/// If the store cannot be scanned.
pub async fn has_any(
    store: &dyn Inventory,
    collections: &[Collection],
) -> Result<bool, StoreError> {
    let mut pages = Pages::of(store);
    while let Some(page) = pages.next().await? {
        if page.iter().any(|entry| collections.contains(&entry.collection)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Writes the `entries` that have not expired, and returns those that it wrote. If the store has
/// another value under an entry's name, `replaces` decides whether to overwrite that value.
///
/// # Errors
/// If the store cannot be written. Some entries may be there then.
pub async fn put(
    store: &dyn Store,
    mut entries: Vec<Entry>,
    mut replaces: impl FnMut(&mut Entry, &Value) -> bool,
) -> Result<Vec<Entry>, StoreError> {
    let now = store_time(store).await?;
    entries.retain(|entry| !matches!(entry.kept, Kept::Until(end) if end < now));

    let mut pending: Vec<_> =
        entries.into_iter().map(|entry| PendingWrite { entry, expected: None }).collect();
    let mut written = Vec::new();
    // One request takes writes to only one collection. A write that must be repeated with another
    // expected version returns to `pending`.
    while let Some(collection) = pending.first().map(|write| write.entry.collection) {
        let batch: Vec<_> =
            pending.extract_if(.., |write| write.entry.collection == collection).collect();
        let writes = batch.iter().map(PendingWrite::to_write).collect();
        let results = store.swap(collection, writes).await;

        for (PendingWrite { mut entry, .. }, result) in batch.into_iter().zip(results) {
            match result?.result {
                Swapped::Done => written.push(entry),
                Swapped::Changed(Some(present)) => {
                    if present.bytes != entry.value.bytes && replaces(&mut entry, &present) {
                        pending.push(PendingWrite { entry, expected: Some(present.version) });
                    }
                }
                Swapped::Changed(None) | Swapped::Void => {
                    pending.push(PendingWrite { entry, expected: None });
                }
            }
        }
    }
    Ok(written)
}

/// Replaces the content and the expiry of `entry` with those of `record`.
pub fn set_record(entry: &mut Entry, record: Record) {
    entry.kept = records::kept(&record);
    entry.value.bytes = encode_record(record);
}

/// The number of the latest block in the audit log's chain, or 0.
///
/// # Errors
/// If the store cannot be read.
pub async fn latest_block_number(store: &dyn Store) -> Result<u64, StoreError> {
    let latest = store.list(Collection::Chain, None, 1).await?;
    Ok(latest.first().map_or(0, |(name, _)| Log::number(name)))
}

/// Copies what the audit log has gained since [`latest_block_number`] returned `block_number`.
///
/// A scan of the store misses some rows that servers write meanwhile. If it finds a block of the
/// log's hash chain, but misses an entry that the block signs or the block before, the copy looks
/// tampered with.
///
/// # Errors
/// If `from` cannot be read, or `to` cannot be written.
pub async fn copy_log_since(
    from: &dyn Store,
    to: &dyn Store,
    block_number: u64,
) -> Result<(), StoreError> {
    // The numbers of blocks and entries are times in µs.
    let earliest = block_number.saturating_sub(BLOCK_DELAY_US);

    // Copy the audit log's hash chain before its entries. A block is written after the entries that
    // it signs, so no copied block lacks its entries.
    copy_rows_since(from, to, Collection::Chain, earliest).await?;
    copy_rows_since(from, to, Collection::Audit, earliest).await
}

/// Copies the rows of the log in `collection` whose number is at least `earliest`. A log lists its
/// latest row first, so the first older row ends the copy.
async fn copy_rows_since(
    from: &dyn Store,
    to: &dyn Store,
    collection: Collection,
    earliest: u64,
) -> Result<(), StoreError> {
    let mut after = None;
    loop {
        let mut page = Vec::new();
        for (name, value) in from.list(collection, after, PAGE_SIZE).await? {
            if Log::number(&name) >= earliest {
                after = Some(name);
                page.push(Entry { collection, name, value, kept: Kept::Listed });
            }
        }

        let is_last_page = page.len() < PAGE_SIZE;
        let always_overwrite = |_: &mut Entry, _: &Value| true;
        put(to, page, always_overwrite).await?;
        if is_last_page {
            return Ok(());
        }
    }
}

/// Raises the store's counters to `wanted`, the counters of the store that it was copied from.
///
/// # Errors
/// If the store cannot be written.
pub async fn raise_counts(store: &dyn Store, wanted: Counts) -> Result<(), StoreError> {
    let present = store.counts().await?;
    let mut missing = Counts::default();
    for counter in Counter::ALL {
        missing.add(counter, wanted.get(counter).saturating_sub(present.get(counter)));
    }
    add_counts(store, missing).await.map(drop)
}

/// The time by the store's clock.
async fn store_time(store: &dyn Store) -> Result<StoreTime, StoreError> {
    add_counts(store, Counts::default()).await
}

/// Adds `counts` to the store's counters without changing other data, and returns the store's time.
async fn add_counts(store: &dyn Store, counts: Counts) -> Result<StoreTime, StoreError> {
    // No entry has this name, so the check for its absence always passes.
    let write = Write { counts, ..Write::check(Name([1; 32]), None) };
    let mut results = store.swap(Collection::Stamps, vec![write]).await;
    Ok(results.remove(0)?.now)
}

/// Writes the store id and last write time in `new` to each store partition. Fails if a server or
/// another copy operation has written values that are not in `seen`.
async fn replace_stamps(
    store: &dyn Store,
    seen: &[StoreStamp],
    new: &StoreStamp,
) -> Result<(), StoreError> {
    let entries = (0..store.parts()).map(|part| stamp_entry(part, new)).collect();
    // Overwrite a stamp only if it is damaged, or is one that the caller has seen.
    let was_seen = |_: &mut Entry, present: &Value| {
        stamp_in(present).is_none_or(|stamp| seen.contains(&stamp))
    };
    let written = put(store, entries, was_seen).await?;
    if written.len() == store.parts() { Ok(()) } else { Err(changed_meanwhile()) }
}

fn changed_meanwhile() -> StoreError {
    StoreError::Busy("another program has changed it meanwhile".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::StoreClock;
    use crate::stores::memory::MemoryStore;

    #[tokio::test]
    async fn a_store_copy_does_not_overwrite_a_store_id_that_another_program_has_written() {
        let store = MemoryStore::new(StoreClock::manual(StoreTime(1)));
        let [ours, theirs, whole] = [1, 2, 3].map(|id| [StoreStamp::new(id, StoreTime(1))]);
        replace_stamps(&store, &[], &ours[0]).await.unwrap();
        replace_stamps(&store, &ours, &theirs[0]).await.unwrap();
        assert_eq!(replace_stamps(&store, &ours, &whole[0]).await, Err(changed_meanwhile()));
        assert_eq!(stamps_of(&store).await.unwrap(), theirs);
    }
}
