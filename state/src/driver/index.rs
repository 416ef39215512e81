//! Leads from the names of completed keys to their identities.
//!
//! An entry for each name would triple a payment's writes. So a server writes all names of a second as
//! one fresh entry, and later sorts fresh entries into 256 pages. A search reads the fresh ones and one page.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use latchkey_core::key::identity::Identity;
use latchkey_core::record::{Record, Subject};
use latchkey_core::time::StoreTime;
use sha2::{Digest as _, Sha256};

use super::successes::IndexedSuccess;
use super::{Driver, Text};
use crate::tables::dropped::DropCounter;
use crate::{Change, Collection, Kept, Name, StoreError, Swapped, Value, Write};

/// The start of a name's digest, and an identity. A digest, because a key opens its response.
type Item = [u8; TAG + 32];
const TAG: usize = 5;

/// The first byte of an entry. Its items follow.
const FORMAT: u8 = 1;

/// How the names of a page's entries begin. Their end and a random number follow.
type Page = [u8; 2];
const FRESH: Page = [0xff, 1];

/// The most names that wait for the store, and the most in a fresh entry.
const UNWRITTEN_MAX: usize = 400_000;
const ITEMS_MAX: usize = 1_000;

/// How many fresh entries are sorted into pages at once.
const SORTED_AT_ONCE: usize = 256;

/// The most entries in a request to the store. Claims wait while it writes them.
const CHUNK: usize = 32;

/// What a search reads at most: the names of about 400 million keys.
const READ_BYTES_MAX: usize = 256 << 20;

/// Names share an entry if their keys expire within the same 2^36 µs, which is 19 hours.
const PERIOD_BITS: u32 = 36;

/// How many keys a server indexes on their replay within [`REPLAYED_PERIOD_US`]. Without a limit, clients
/// could fill the store with retries.
const REPLAYED_MAX: usize = 50_000;
const REPLAYED_PERIOD_US: u64 = 3_600_000_000;

/// The names that are not in the store yet.
#[derive(Debug, Default)]
pub(super) struct Index {
    unwritten: Mutex<Vec<(StoreTime, Item)>>,
    /// How many fresh entries this server has written since it sorted them.
    fresh: tokio::sync::Mutex<usize>,
    replayed: Mutex<Replayed>,
    pub(super) dropped: DropCounter,
}

/// The keys that this server has indexed on their replay, each by its first name.
#[derive(Debug, Default)]
struct Replayed {
    keys: BTreeSet<(StoreTime, Item)>,
    /// Until then, a full set stays full.
    kept_until_us: u64,
}

/// The names of a completed key.
pub(super) struct Names(Vec<(StoreTime, Item)>);

/// What a search has found. Rarely, a key has another name with the same digest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Indexed {
    /// The keys, those that expire last at the end.
    pub identities: Vec<Identity>,
    /// Whether there may be more.
    pub more: bool,
}

/// The keys that a search has found so far, by their expiry.
#[derive(Default)]
struct Found(BTreeSet<(StoreTime, Identity)>);

impl Found {
    /// Keeps one key more than `most`, which shows that there are more.
    fn add(&mut self, until: StoreTime, identity: Identity, most: usize) {
        self.0.insert((until, identity));
        if self.0.len() > most + 1 {
            self.0.pop_first();
        }
    }

    fn indexed(&self, most: usize, is_cut: bool) -> Indexed {
        let identities = self.0.iter().map(|(_, identity)| *identity).collect();
        Indexed { identities, more: is_cut || self.0.len() > most }
    }
}

impl Names {
    /// The record no longer has its `key`.
    pub(super) fn of(identity: Name, record: &Record, key: &str) -> Self {
        let Subject { label, request_id, .. } = &record.subject;
        let mut items = Vec::new();
        for name in [key, label, request_id, &record.candidate.derived_key] {
            if !name.is_empty() {
                items.push((record.expires_at(), item(name, &identity.0)));
            }
        }
        if let Some(success) = IndexedSuccess::of(&identity.0, record) {
            items.push((success.until, item(&success.name, &success.bytes)));
        }
        Self(items)
    }
}

impl Index {
    pub(super) fn add(&self, Names(names): Names) {
        let mut unwritten = self.lock();
        if unwritten.len() < UNWRITTEN_MAX {
            unwritten.extend(names);
        } else {
            self.dropped.count_one();
        }
    }

    /// Adds the names of a key that a version without the index may have completed, once for all its replays.
    pub(super) fn add_replayed(&self, names: Names, now: StoreTime) {
        let Some(first_name) = names.0.first() else { return };
        let mut replayed = self.replayed.lock().unwrap_or_else(PoisonError::into_inner);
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

    fn lock(&self) -> MutexGuard<'_, Vec<(StoreTime, Item)>> {
        // Items are independent, so a poisoned lock is safe to use.
        self.unwritten.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn tag(name: &str) -> [u8; TAG] {
    Sha256::digest(name.to_lowercase()).first_chunk().copied().unwrap_or_default()
}

fn item(name: &str, identity: &[u8; 32]) -> Item {
    let mut item = [0; TAG + 32];
    item[..TAG].copy_from_slice(&tag(name));
    item[TAG..].copy_from_slice(identity);
    item
}

fn name(page: Page, until: StoreTime, number: u64) -> Name {
    let mut name = [0; 32];
    name[..2].copy_from_slice(&page);
    name[2..10].copy_from_slice(&until.0.to_be_bytes());
    name[10..18].copy_from_slice(&number.to_be_bytes());
    Name(name)
}

fn until(Name(name): &Name) -> StoreTime {
    StoreTime(name[2..].first_chunk().map_or(0, |until| u64::from_be_bytes(*until)))
}

fn items(value: &Value) -> &[Item] {
    value.bytes.strip_prefix(&[FORMAT]).unwrap_or_default().as_chunks().0
}

impl Driver {
    /// Writes the names of the keys that were completed since the last call.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call writes the rest.
    pub async fn flush_index(&self) -> Result<(), StoreError> {
        let mut fresh = self.index.fresh.lock().await;
        let chunks = self.index.lock().len().div_ceil(ITEMS_MAX);
        for _ in 0..chunks {
            // Searches find them here until the store has them.
            let chunk: Vec<_> = self.index.lock().iter().take(ITEMS_MAX).copied().collect();
            *fresh += self.write_items(chunk.iter().copied(), |_| FRESH).await?;
            self.index.lock().drain(..chunk.len());
        }
        while *fresh >= SORTED_AT_ONCE {
            let mut entries = self.page(name(FRESH, StoreTime(0), 0), SORTED_AT_ONCE).await?;
            // A newer server sorts the entries that have its format.
            entries.retain(|(_, value)| value.bytes.starts_with(&[FORMAT]));
            let all = entries.iter().flat_map(|(name, value)| {
                items(value).iter().map(move |item| (until(name), *item))
            });
            self.write_items(all.collect::<Vec<_>>(), |item| [item[0], 0]).await?;
            self.drop_entries(&entries).await?;
            if entries.len() < SORTED_AT_ONCE {
                *fresh = 0;
            }
        }
        Ok(())
    }

    /// The completed keys that expire after `since`, and have one of these `names`: key, label, request id or
    /// the upstream's key. Case does not matter.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn indexed(
        &self,
        names: &[&str],
        since: StoreTime,
        most: usize,
    ) -> Result<Indexed, StoreError> {
        let tags: BTreeSet<_> = names.iter().map(|name| tag(name)).collect();
        let mut found = Found::default();
        let is_cut =
            self.visit(&tags, since, |_, until, identity| found.add(until, identity, most));
        let is_cut = is_cut.await?;
        Ok(found.indexed(most, is_cut))
    }

    /// The same for each of `names` on its own, in their order. An empty name has no keys.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn indexed_by_name(
        &self,
        names: &[&str],
        most: usize,
    ) -> Result<Vec<Indexed>, StoreError> {
        let tags: BTreeSet<_> =
            names.iter().filter(|it| !it.is_empty()).map(|it| tag(it)).collect();
        let mut found = BTreeMap::<[u8; TAG], Found>::new();
        let add = |tag, until, identity| found.entry(tag).or_default().add(until, identity, most);
        let is_cut = self.visit(&tags, StoreTime(0), add).await?;
        let indexed = |name: &&str| match found.get(&tag(name)) {
            Some(found) => found.indexed(most, is_cut),
            None => Indexed { identities: Vec::new(), more: is_cut && !name.is_empty() },
        };
        Ok(names.iter().map(indexed).collect())
    }

    /// Calls `add` with each item that has one of `tags`. Returns whether there was too much to read.
    async fn visit(
        &self,
        tags: &BTreeSet<[u8; TAG]>,
        since: StoreTime,
        mut add: impl FnMut([u8; TAG], StoreTime, Identity),
    ) -> Result<bool, StoreError> {
        if tags.is_empty() {
            return Ok(false);
        }
        let mut look_at = |until: StoreTime, item: &Item| {
            if let (Some(tag), Some(identity)) = (item.first_chunk(), item.last_chunk())
                && tags.contains(tag)
            {
                add(*tag, until, Identity(*identity));
            }
        };
        let pages: BTreeSet<Page> = tags.iter().map(|tag| [tag[0], 0]).collect();
        let since = StoreTime(since.0.max(self.moment().now.0));
        self.index.lock().iter().for_each(|(until, item)| look_at(*until, item));
        let mut bytes = 0;
        // In the order in which names move, so that none is missed.
        for page in [FRESH].into_iter().chain(pages) {
            let mut after = Some(name(page, since, 0));
            while let Some(from) = after.filter(|_| bytes < READ_BYTES_MAX) {
                let entries = self.page(from, CHUNK).await?;
                after = entries.get(CHUNK - 1).map(|(name, _)| *name);
                for (name, value) in &entries {
                    bytes += value.bytes.len();
                    items(value).iter().for_each(|item| look_at(until(name), item));
                }
            }
        }
        Ok(bytes >= READ_BYTES_MAX)
    }

    /// Drops the expired fresh entries, and those of these `pages`.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn sweep_index(&self, pages: impl Iterator<Item = u8>) -> Result<(), StoreError> {
        for page in pages.map(|page| [page, 0]).chain([FRESH]) {
            loop {
                let mut entries = self.page(name(page, StoreTime(0), 0), 2).await?;
                entries.retain(|(name, _)| until(name) < self.moment().now);
                self.drop_entries(&entries).await?;
                if entries.len() < 2 {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Up to `limit` entries that follow `after` on its page.
    async fn page(&self, after: Name, limit: usize) -> Result<Vec<(Name, Value)>, StoreError> {
        let mut entries = self.store.list(Collection::Index, Some(after), limit).await?;
        entries.retain(|(name, _)| name.0[..2] == after.0[..2]);
        Ok(entries)
    }

    /// Returns how many entries it took.
    async fn write_items(
        &self,
        items: impl IntoIterator<Item = (StoreTime, Item)>,
        page: fn(&Item) -> Page,
    ) -> Result<usize, StoreError> {
        let mut entries = BTreeMap::new();
        for (until, item) in items {
            let entry = entries.entry((page(&item), until.0 >> PERIOD_BITS));
            let (latest, bytes) = entry.or_insert_with(|| (until, vec![FORMAT]));
            *latest = until.max(*latest);
            bytes.extend(item);
        }
        let put = |((page, _), (until, bytes))| {
            let change = Change::Put(Value::new(bytes), Kept::Listed);
            (name(page, until, fastrand::u64(1..)), None, change)
        };
        self.change_entries(entries.into_iter().map(put).collect()).await
    }

    async fn drop_entries(&self, entries: &[(Name, Value)]) -> Result<usize, StoreError> {
        let delete = |(name, value): &(Name, Value)| (*name, Some(value.version), Change::Delete);
        self.change_entries(entries.iter().map(delete).collect()).await
    }

    async fn change_entries(
        &self,
        changes: Vec<(Name, Option<crate::Version>, Change)>,
    ) -> Result<usize, StoreError> {
        for chunk in changes.chunks(CHUNK) {
            let write = |(name, expected, change): &(Name, _, Change)| {
                let write = Text::Delete.write(*name, self.clocks.estimate(name).now);
                Write { expected: *expected, change: change.clone(), ..write }
            };
            let writes = chunk.iter().map(write).collect();
            for answer in self.store.swap(Collection::Index, writes).await {
                if answer?.result == Swapped::Void {
                    return Err(StoreError::void_write());
                }
            }
        }
        Ok(changes.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replays_add_a_limited_number_of_keys_in_an_hour() {
        let index = Index::default();
        let replay = |key: usize, now_us| {
            index.add_replayed(
                Names(vec![(StoreTime(key as u64), [0; TAG + 32])]),
                StoreTime(now_us),
            );
        };
        (0..=REPLAYED_MAX).for_each(|key| replay(key, 0));
        assert_eq!(index.lock().len(), REPLAYED_MAX);
        replay(REPLAYED_MAX, REPLAYED_PERIOD_US);
        assert_eq!(index.lock().len(), REPLAYED_MAX + 1);
    }
}
