//! The search index, which maps search terms to the identities of completed keys. A term is the client's key,
//! the label, the request id or the upstream key.
//!
//! A store entry for each term would triple a payment's writes. So a server writes each second's terms as one
//! unsorted entry, and later sorts such entries into 256 partitions. A search reads the unsorted entries and
//! one partition.
//!
//! A crash loses the terms of the last second.

mod aliases;
mod entries;
mod find;
mod orders;
mod stored_errors;
mod successes;

use std::collections::BTreeSet;

use latchkey_core::record::{Record, Subject};
use latchkey_core::time::{HOUR_US, StoreTime};
use parking_lot::Mutex;

use crate::tables::dropped::Dropped;
use crate::tables::side_data::SideData;
use crate::tables::write_buffer::WriteBuffer;
use crate::{Name, StoreError};
use entries::{Entries, IndexEntry, Item, Page};
use successes::IndexedSuccess;

pub use find::Indexed;
pub use successes::PastSuccess;

/// The most search terms that are buffered for the store, and the most in one unsorted index entry.
const UNWRITTEN_MAX: usize = 400_000;
const ITEMS_MAX: usize = 1_000;

/// How many new index entries are sorted into partitions at once.
const SORTED_AT_ONCE: usize = 256;

/// How many of an index partition's oldest entries the sweep reads at once. They are large, and few have expired.
const SWEPT_AT_ONCE: usize = 2;

/// The most replayed keys that a server adds to the search index within [`REPLAYED_PERIOD_US`]. Without a
/// limit, clients could fill the store with retries.
const REPLAYED_MAX: usize = 50_000;
const REPLAYED_PERIOD_US: u64 = HOUR_US;

/// The search index of completed keys.
///
/// **Durability: buffered in memory.** Search terms wait for the next [flush](Self::flush). A crash loses them,
/// and a full buffer drops and counts them. So a key that a search does not find may still exist.
#[derive(Debug)]
pub struct SearchIndex {
    entries: Entries,
    unwritten: Mutex<WriteBuffer<Vec<Item>, UNWRITTEN_MAX>>,
    /// How many unsorted index entries this server has written since it last sorted them.
    unsorted_entries: tokio::sync::Mutex<usize>,
    replayed: Mutex<Replayed>,
}

/// The keys that this server added to the search index when they were replayed. Each is identified by its first
/// search term.
#[derive(Debug, Default)]
struct Replayed {
    keys: BTreeSet<Item>,
    /// The set of keys that were added to the search index on replay is not cleared before this time, even if full.
    kept_until_us: u64,
}

/// The search terms of one completed key.
pub(crate) struct KeyNames(Vec<Item>);

impl KeyNames {
    /// The search terms of a completed `record`. It no longer has the client's `key`, so the caller supplies that.
    pub(crate) fn of(identity: Name, record: &Record, key: &str) -> Self {
        let Subject { label, request_id, .. } = &record.subject;
        let mut names = vec![key, label, request_id, &record.candidate.derived_key];
        // Also index the previous key that tried to pay the order: if that key ended without a result, it is not
        // indexed yet. A paid order outlives its older keys' search terms, so index all its keys again. Doing that
        // after every key would take quadratic space.
        let earlier_max = if record.has_stored_success() { usize::MAX } else { 1 };
        for earlier in record.tries().rev().skip(1).take(earlier_max) {
            let Subject { key, request_id, .. } = &earlier.subject;
            names.extend([key, request_id, &earlier.candidate.derived_key].map(String::as_str));
        }
        let mut items = Vec::new();
        for name in names {
            if !name.is_empty() {
                items.push(Item::new(name, &identity.0, record.expires_at()));
            }
        }
        if let Some(success) = IndexedSuccess::of(&identity.0, record) {
            items.push(Item::new(&success.name, &success.bytes, success.until));
        }
        items.extend(stored_errors::item(&identity.0, record));
        Self(items)
    }

    /// The record's search terms, plus the keys and ids of the observe mode `requests`, which need not be the record's
    /// latest attempt.
    pub(crate) fn with_observed<'s>(
        identity: Name,
        record: &Record,
        requests: impl Iterator<Item = &'s Subject>,
    ) -> Self {
        let Self(mut items) = Self::of(identity, record, "");
        let names = requests
            .flat_map(|request| [&request.key, &request.request_id])
            .filter(|name| !name.is_empty());
        items.extend(names.map(|name| Item::new(name, &identity.0, record.expires_at())));
        items.sort_unstable();
        items.dedup();
        Self(items)
    }

    /// Only the search term for the key's rule and status. `None` unless the key has a stored error.
    pub(crate) fn of_stored_error(identity: Name, record: &Record) -> Option<Self> {
        stored_errors::item(&identity.0, record).map(|item| Self(vec![item]))
    }
}

impl SearchIndex {
    pub(crate) fn new(side_data: SideData) -> Self {
        Self {
            entries: Entries(side_data),
            unwritten: Mutex::default(),
            unsorted_entries: tokio::sync::Mutex::default(),
            replayed: Mutex::default(),
        }
    }

    pub(crate) fn add(&self, KeyNames(items): KeyNames) {
        if let Some(unwritten) = self.unwritten.lock().admit() {
            unwritten.extend(items);
        }
    }

    /// Indexes a replayed key that a version without the search index may have completed, once for all its replays.
    pub(crate) fn add_replayed(&self, names: KeyNames, now: StoreTime) {
        let Some(first_name) = names.0.first() else { return };
        let mut replayed = self.replayed.lock();
        if replayed.keys.len() >= REPLAYED_MAX {
            if now.0 < replayed.kept_until_us {
                return;
            }
            replayed.keys.clear();
        }
        if replayed.keys.is_empty() {
            replayed.kept_until_us = now.plus(REPLAYED_PERIOD_US).0;
        }
        if replayed.keys.insert(*first_name) {
            self.add(names);
        }
    }

    /// Writes the search terms of the keys that were completed since the last call.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call writes the rest.
    pub async fn flush(&self) -> Result<(), StoreError> {
        let mut unsorted_entries = self.unsorted_entries.lock().await;
        let chunks = self.unwritten.lock().items().len().div_ceil(ITEMS_MAX);
        for _ in 0..chunks {
            // The search terms stay in memory until the store has them, so that searches find them meanwhile.
            let chunk: Vec<_> =
                self.unwritten.lock().items().iter().take(ITEMS_MAX).copied().collect();
            *unsorted_entries += self.entries.add(&chunk, |_| Page::FRESH).await?;
            self.unwritten.lock().items_mut().drain(..chunk.len());
        }
        if *unsorted_entries >= SORTED_AT_ONCE {
            self.sort_fresh_entries().await?;
            *unsorted_entries = 0;
        }
        Ok(())
    }

    /// Moves the search terms from all servers' unsorted index entries to the search index's hash partitions.
    async fn sort_fresh_entries(&self) -> Result<(), StoreError> {
        loop {
            let start = Page::FRESH.start(StoreTime(0));
            let mut fresh = self.entries.list(start, SORTED_AT_ONCE).await?;
            // Leave entries with an unknown format to a newer server.
            fresh.retain(IndexEntry::has_known_format);
            let items: Vec<_> = fresh.iter().flat_map(IndexEntry::items).collect();
            self.entries.add(&items, |item| Page::sorted(item.tag()[0])).await?;
            self.entries.delete(&fresh).await?;
            if fresh.len() < SORTED_AT_ONCE {
                return Ok(());
            }
        }
    }

    /// Deletes the expired index entries in the unsorted partition, and in the partitions `pages`.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn sweep(&self, pages: impl Iterator<Item = u8>) -> Result<(), StoreError> {
        for page in pages.map(Page::sorted).chain([Page::FRESH]) {
            loop {
                let mut oldest = self.entries.list(page.start(StoreTime(0)), SWEPT_AT_ONCE).await?;
                oldest.retain(|entry| entry.until() < self.side_data().moment().now);
                self.entries.delete(&oldest).await?;
                if oldest.len() < SWEPT_AT_ONCE {
                    break;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.unwritten.lock().dropped("search_index")
    }

    const fn side_data(&self) -> &SideData {
        &self.entries.0
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::StoreClock;
    use crate::clocks::Clocks;
    use crate::stores::memory::MemoryStore;

    #[test]
    fn replays_add_a_limited_number_of_keys_to_the_search_index_in_an_hour() {
        let clock = StoreClock::manual(StoreTime(0));
        let store = Arc::new(MemoryStore::new(clock.clone()));
        let index = SearchIndex::new(SideData::new(store, Arc::new(Clocks::new(clock))));
        let replay = |key: usize, now_us| {
            let item = Item { until: StoreTime(key as u64), bytes: [0; 37] };
            index.add_replayed(KeyNames(vec![item]), StoreTime(now_us));
        };
        (0..=REPLAYED_MAX).for_each(|key| replay(key, 0));
        assert_eq!(index.unwritten.lock().items().len(), REPLAYED_MAX);
        replay(REPLAYED_MAX, REPLAYED_PERIOD_US);
        assert_eq!(index.unwritten.lock().items().len(), REPLAYED_MAX + 1);
    }
}
