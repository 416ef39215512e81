//! The search index, which maps search terms to the identities of completed keys. A term is the
//! client's key, the label, the request id or the upstream key.
//!
//! A store entry for each term would triple a payment's writes. So a server writes each second's
//! terms as one unsorted entry, and later sorts such entries into 256 partitions. A search reads
//! the unsorted entries and one partition.
//!
//! A crash loses the terms of the last second.

mod aliases;
mod entries;
mod find;
mod orders;
mod stored_errors;
mod successes;
mod terms;

use std::collections::BTreeSet;
use std::time::Duration;

use latchkey_core::time::StoreTime;
use parking_lot::Mutex;

use crate::StoreError;
use crate::tables::dropped::Dropped;
use crate::tables::side_data::SideData;
use crate::tables::write_buffer::WriteBuffer;
use entries::{CHUNK, Entries, IndexEntry, Item, Partition};

pub use find::Indexed;
pub use successes::{PastSuccess, PastSuccesses};
pub(crate) use terms::SearchTerms;

/// The most search terms that are buffered for the store, and the most in one unsorted index entry.
const UNWRITTEN_MAX: usize = 400_000;
const ITEMS_MAX: usize = 1_000;

/// How many new index entries are sorted into partitions at once.
const SORTED_AT_ONCE: usize = 256;

/// How many of an index partition's oldest entries the sweep reads at once. They are large, and few
/// have expired.
const SWEPT_AT_ONCE: usize = 2;

/// The most replayed keys that a server adds to the search index within [`REPLAYED_PERIOD`].
/// Without a limit, clients could fill the store with retries.
const REPLAYED_MAX: usize = 50_000;
const REPLAYED_PERIOD: Duration = Duration::from_hours(1);

/// The search index of completed keys.
///
/// **Durability: buffered in memory.** Search terms wait for the next [flush](Self::flush). A crash
/// loses them, and a full buffer drops and counts them. So a key that a search does not find may
/// still exist.
#[derive(Debug)]
pub struct SearchIndex {
    entries: Entries,
    unwritten: Mutex<WriteBuffer<Vec<Item>, UNWRITTEN_MAX>>,
    /// How many unsorted index entries this server has written since it last sorted them.
    unsorted_entries: tokio::sync::Mutex<usize>,
    replayed: Mutex<Replayed>,
}

/// The keys that this server added to the search index when they were replayed. Each is identified
/// by its first search term.
#[derive(Debug, Default)]
struct Replayed {
    keys: BTreeSet<Item>,
    /// Until this time, a full set of `keys` is not cleared, and so no further replayed key is
    /// indexed.
    kept_until: StoreTime,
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

    /// Buffers a key's search terms for the next flush. A full buffer drops them.
    pub(crate) fn add(&self, SearchTerms(items): SearchTerms) {
        if let Some(unwritten) = self.unwritten.lock().admit() {
            unwritten.extend(items);
        }
    }

    /// Indexes a replayed key, because the index may lack it, as when an older version has
    /// completed the key. Skips a key that this server has just indexed so, and all keys beyond
    /// [`REPLAYED_MAX`].
    pub(crate) fn add_replayed(&self, terms: SearchTerms, now: StoreTime) {
        let Some(first_term) = terms.0.first() else { return };

        let mut replayed = self.replayed.lock();
        if replayed.keys.len() >= REPLAYED_MAX {
            if now < replayed.kept_until {
                return;
            }
            replayed.keys.clear();
        }
        if replayed.keys.is_empty() {
            replayed.kept_until = now.plus(REPLAYED_PERIOD);
        }

        if replayed.keys.insert(*first_term) {
            self.add(terms);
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
            // The search terms stay in memory until the store has them, so that searches find them
            // meanwhile.
            let chunk: Vec<_> =
                self.unwritten.lock().items().iter().take(ITEMS_MAX).copied().collect();
            *unsorted_entries += self.entries.add(&chunk, |_| Partition::UNSORTED).await?;
            self.unwritten.lock().items_mut().drain(..chunk.len());
        }

        if *unsorted_entries >= SORTED_AT_ONCE {
            self.sort_entries().await?;
            *unsorted_entries = 0;
        }
        Ok(())
    }

    /// Moves the search terms from all servers' unsorted index entries to the search index's hash
    /// partitions.
    async fn sort_entries(&self) -> Result<(), StoreError> {
        loop {
            let mut unsorted = self.oldest_unsorted().await?;
            // Leave entries with an unknown format to a newer server.
            unsorted.retain(IndexEntry::has_known_format);

            let items: Vec<_> = unsorted.iter().flat_map(IndexEntry::items).collect();
            self.entries.add(&items, |item| Partition::of_tag(item.tag())).await?;
            self.entries.delete(&unsorted).await?;

            if unsorted.len() < SORTED_AT_ONCE {
                return Ok(());
            }
        }
    }

    /// The first [`SORTED_AT_ONCE`] unsorted entries. Together they can have 10 MB, so this reads
    /// them in chunks.
    async fn oldest_unsorted(&self) -> Result<Vec<IndexEntry>, StoreError> {
        let mut unsorted = Vec::new();
        let mut after = Partition::UNSORTED.start(StoreTime(0));
        while unsorted.len() < SORTED_AT_ONCE {
            let chunk = self.entries.list(after, CHUNK).await?;
            let last_of_full_chunk = chunk.get(CHUNK - 1).map(|entry| entry.name);
            unsorted.extend(chunk);
            let Some(last) = last_of_full_chunk else { break };
            after = last;
        }
        Ok(unsorted)
    }

    /// Deletes the expired index entries in the unsorted partition, and in the sorted partitions
    /// whose numbers are in `pages`.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn sweep(&self, pages: impl Iterator<Item = u8>) -> Result<(), StoreError> {
        for partition in pages.map(Partition::sorted).chain([Partition::UNSORTED]) {
            loop {
                let mut oldest =
                    self.entries.list(partition.start(StoreTime(0)), SWEPT_AT_ONCE).await?;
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
    use latchkey_core::time::micros;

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
            index.add_replayed(SearchTerms(vec![item]), StoreTime(now_us));
        };
        (0..=REPLAYED_MAX).for_each(|key| replay(key, 0));
        assert_eq!(index.unwritten.lock().items().len(), REPLAYED_MAX);
        replay(REPLAYED_MAX, micros(REPLAYED_PERIOD));
        assert_eq!(index.unwritten.lock().items().len(), REPLAYED_MAX + 1);
    }
}
