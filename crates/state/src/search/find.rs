//! Looks up search terms in the index of completed keys.
//!
//! The server searches for operators. An index *item* pairs a term's hash (its *tag*) with a key's
//! identity. New items wait in memory, then go to an unsorted partition in the store, and finally
//! to the partition of their tag.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::key::identity::Identity;
use latchkey_core::time::StoreTime;

use super::SearchIndex;
use super::entries::{IndexEntry, Item, Partition, Tag, tag};
use crate::StoreError;

/// What a search reads at most: the search terms of about 400 million keys.
const READ_BYTES_MAX: usize = 256 << 20;

/// Many terms lie in nearly all partitions. So a bulk search may read [`READ_BYTES_MAX`] for each
/// group of this many terms.
const TERMS_PER_READ: usize = 500;

/// The value of `since` with which a search finds every key that has not expired.
pub(super) const ANY_EXPIRY: StoreTime = StoreTime(0);

/// The results of a search. Hash collisions cause rare false positives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Indexed {
    /// The matching keys, sorted by expiry, the earliest first.
    pub identities: Vec<Identity>,
    /// Whether more keys may match the search.
    pub more: bool,
}

/// How much of the index a search has read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    Complete,
    /// The search has read as many bytes as it may, so further keys may match.
    Truncated,
}

/// The keys that a search has found so far, by their expiry.
#[derive(Default)]
struct Matches(BTreeSet<(StoreTime, Identity)>);

impl Matches {
    /// Adds a search result. Keeps up to `most + 1` keys, those that expire last: the extra key
    /// shows that the results are truncated.
    fn add(&mut self, item: &Item, most: usize) {
        self.0.insert((item.until, Identity(item.identity())));
        if self.0.len() > most + 1 {
            self.0.pop_first();
        }
    }

    fn indexed(&self, most: usize, coverage: Coverage) -> Indexed {
        let identities = self.0.iter().map(|(_, identity)| *identity).collect();
        Indexed { identities, more: coverage == Coverage::Truncated || self.0.len() > most }
    }
}

impl SearchIndex {
    /// The completed keys that expire after `since`, and have one of these `names`: key, label,
    /// request id or the upstream's key. Case does not matter.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn find(
        &self,
        names: &[&str],
        since: StoreTime,
        most: usize,
    ) -> Result<Indexed, StoreError> {
        let mut found = self.find_all(&[names.to_vec()], since, most).await?;
        Ok(found.pop().unwrap_or_default())
    }

    /// What [`find`](Self::find) returns for the names of each of `searches`, with one pass over
    /// the index.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn find_all(
        &self,
        searches: &[Vec<&str>],
        since: StoreTime,
        most: usize,
    ) -> Result<Vec<Indexed>, StoreError> {
        let mut searches_by_tag = BTreeMap::<Tag, Vec<usize>>::new();
        for (search, names) in searches.iter().enumerate() {
            for name in names {
                searches_by_tag.entry(tag(name)).or_default().push(search);
            }
        }
        let tags = searches_by_tag.keys().copied().collect();

        let mut matches: Vec<_> = searches.iter().map(|_| Matches::default()).collect();
        let add = |item: &Item| {
            for search in &searches_by_tag[&item.tag()] {
                matches[*search].add(item, most);
            }
        };
        // Each search may read as much as it could alone, so that it finds the same keys.
        let bytes_max = READ_BYTES_MAX.saturating_mul(searches.len());
        let coverage = self.visit_within(bytes_max, &tags, since, add).await?;
        Ok(matches.iter().map(|matches| matches.indexed(most, coverage)).collect())
    }

    /// Searches the completed keys for each search term in `names` separately. An empty term
    /// matches no key.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn find_each(&self, names: &[&str], most: usize) -> Result<Vec<Indexed>, StoreError> {
        let tags: BTreeSet<_> =
            names.iter().filter(|name| !name.is_empty()).map(|name| tag(name)).collect();

        let mut matches_by_tag = BTreeMap::<Tag, Matches>::new();
        let add = |item: &Item| matches_by_tag.entry(item.tag()).or_default().add(item, most);
        let bytes_max = READ_BYTES_MAX.saturating_mul(names.len().div_ceil(TERMS_PER_READ));
        let coverage = self.visit_within(bytes_max, &tags, ANY_EXPIRY, add).await?;

        let mut results = Vec::with_capacity(names.len());
        for name in names {
            results.push(match matches_by_tag.get(&tag(name)) {
                Some(matches) => matches.indexed(most, coverage),
                None if name.is_empty() => Indexed::default(),
                None => Matches::default().indexed(most, coverage),
            });
        }
        Ok(results)
    }

    /// Calls `add` with each search index item that has one of the hashed search terms in `tags`.
    pub(super) async fn visit(
        &self,
        tags: &BTreeSet<Tag>,
        since: StoreTime,
        add: impl FnMut(&Item),
    ) -> Result<Coverage, StoreError> {
        self.visit_within(READ_BYTES_MAX, tags, since, add).await
    }

    /// The same, but stops once it has read `bytes_max`.
    async fn visit_within(
        &self,
        bytes_max: usize,
        tags: &BTreeSet<Tag>,
        since: StoreTime,
        mut add: impl FnMut(&Item),
    ) -> Result<Coverage, StoreError> {
        if tags.is_empty() {
            return Ok(Coverage::Complete);
        }
        let since = since.max(self.side_data().moment().now);

        // An index item moves from memory to an unsorted entry, and from there to a sorted
        // partition. The search looks in the same order, so it misses no item that moves meanwhile.
        for item in self.unwritten.lock().items() {
            if tags.contains(&item.tag()) {
                add(item);
            }
        }

        let unsorted = BTreeSet::from([Partition::UNSORTED]);
        let sorted = tags.iter().copied().map(Partition::of_tag).collect();
        let mut read_bytes = 0;
        for partitions in [unsorted, sorted] {
            let mut scan = self.entries.scan(partitions, since);
            while read_bytes < bytes_max
                && let Some(entries) = scan.next().await?
            {
                read_bytes += entries.iter().map(|entry| entry.value.bytes.len()).sum::<usize>();
                let items = entries.iter().flat_map(IndexEntry::items);
                for item in items.filter(|item| tags.contains(&item.tag())) {
                    add(&item);
                }
            }
        }

        Ok(if read_bytes >= bytes_max { Coverage::Truncated } else { Coverage::Complete })
    }
}
