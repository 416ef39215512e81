//! Moves everything from one store into another: for copies, backups and restores.
//!
//! A *stamp* is the entry with a store's id and last write time. Each part of a store has one, and
//! servers advance it every second. A stamp can also mark its store as incomplete, or as *moved*:
//! its data is now in another store. Servers refuse a store with either mark.
//!
//! This file reads and writes entries, stamps and counters. `filling` prepares the destination, and
//! `audit_log` reads the audit log's rows that were written during the copy.

mod audit_log;
mod filling;

pub use crate::formats::stamps::stamp_entry;
pub use audit_log::{latest_block_number, log_since};
pub use filling::Filling;

use std::time::Duration;

use latchkey_core::data_loss::{Found, INTERVAL, Loss, StoreStamp};
use latchkey_core::record::Record;
use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::StoreTime;
use latchkey_core::wire::encode_record;

use crate::formats::records;
use crate::formats::stamps::{refusal, stamp_in, stamps_of};
use crate::{
    Change, Collection, Cursor, Entry, Inventory, Name, Store, StoreError, Swapped, Value, Version,
    Write,
};

/// How many entries a copy transfers in one request to the store: few enough that it hardly delays
/// claims.
const PAGE_SIZE: usize = 256;

/// If a store's recorded last write time does not change for this long, no server is using the
/// store.
const QUIET_PERIOD: Duration = INTERVAL.saturating_mul(3);

/// All entries of a store, page by page.
pub struct Pages<'a> {
    store: &'a dyn Inventory,
    /// Where the next page begins. `None` after the last page, or after an error.
    next: Option<Cursor>,
    /// Pages are joined until they take this many bytes.
    joined_bytes: usize,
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
        Self { store, next: Some(Cursor::default()), joined_bytes: 0 }
    }

    /// Joins pages until they take this many `bytes`.
    #[must_use]
    pub const fn joined_to(mut self, bytes: usize) -> Self {
        self.joined_bytes = bytes;
        self
    }

    /// The next page, which may be empty.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub async fn next(&mut self) -> Result<Option<Vec<Entry>>, StoreError> {
        if self.next.is_none() {
            return Ok(None);
        }

        let mut page = Vec::new();
        let mut bytes = 0;
        while let Some(from) = self.next.take() {
            let (entries, next) = self.store.scan(from, PAGE_SIZE).await?;
            self.next = next;
            for entry in entries {
                if entry.collection != Collection::Stamps {
                    bytes += size_of::<Entry>() + entry.value.bytes.len();
                    page.push(entry);
                }
            }
            if bytes >= self.joined_bytes {
                break;
            }
        }
        Ok(Some(page))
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
    let Some(last_write) = before.iter().map(|stamp| stamp.at_us).max() else {
        return Ok(false);
    };

    let now = store_time(store).await?;
    let quiet_for = now.since(last_write);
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
    entries.retain(|entry| !entry.kept.has_ended(now));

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
