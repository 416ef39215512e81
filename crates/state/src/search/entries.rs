//! The entries of the search index in the store.
//!
//! An entry's name consists of its partition, the time at which its last key expires, and a random
//! number. So a range scan returns one partition's entries in the order of their expiry. An entry's
//! value is [`FORMAT`], followed by pairs of a hashed search term and a key's identity.
//!
//! A *partition* is a group of entries. A server first writes new terms to the unsorted one, and
//! later moves each term to one of 256 sorted partitions, by the first byte of its hash (its
//! *tag*).

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::time::StoreTime;
use sha2::{Digest as _, Sha256};

use crate::tables::side_data::SideData;
use crate::{Change, Collection, Kept, Name, StoreError, Swapped, Value, Version, Write};

const TAG_BYTES: usize = 5;

/// A prefix of a search term's digest. Terms are hashed, because a term may be a client's
/// idempotency key, which can decrypt the stored response.
pub(super) type Tag = [u8; TAG_BYTES];

/// A hashed search term, and then the identity of a key that has this term.
pub(super) type ItemBytes = [u8; TAG_BYTES + 32];

/// The format version, which is the first byte of an index entry.
const FORMAT: u8 = 1;

/// The most search index entries in a request to the store. Claims wait while the store writes
/// them.
pub(super) const CHUNK: usize = 32;

/// Search terms share an index entry if their keys expire within the same 2^36 µs, which is 19
/// hours.
const PERIOD_BITS: u32 = 36;

/// Maps one search term to one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Item {
    /// When the key expires.
    pub(super) until: StoreTime,
    pub(super) bytes: ItemBytes,
}

/// A partition of the search index, identified by the prefix of its entries' storage names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Partition([u8; 2]);

/// An entry of the search index, as read from the store.
pub(super) struct IndexEntry {
    pub(super) name: Name,
    pub(super) value: Value,
}

/// A change to an entry of the search index. It applies only if the entry has the version
/// `expected`.
struct EntryChange {
    name: Name,
    expected: Option<Version>,
    change: Change,
}

pub(super) fn tag(term: &str) -> Tag {
    Sha256::digest(term.to_lowercase()).first_chunk().copied().unwrap_or_default()
}

impl Item {
    pub(super) fn new(term: &str, identity: &[u8; 32], until: StoreTime) -> Self {
        let mut bytes = [0; TAG_BYTES + 32];
        bytes[..TAG_BYTES].copy_from_slice(&tag(term));
        bytes[TAG_BYTES..].copy_from_slice(identity);
        Self { until, bytes }
    }

    pub(super) fn tag(&self) -> Tag {
        self.bytes.first_chunk().copied().unwrap_or_default()
    }

    pub(super) fn identity(&self) -> [u8; 32] {
        self.bytes.last_chunk().copied().unwrap_or_default()
    }
}

impl Partition {
    /// The index partition for new entries, which are not sorted by search term yet. Its second
    /// byte keeps it apart from the sorted partitions, which all have 0 there.
    pub(super) const UNSORTED: Self = Self([0xff, 1]);

    /// The index partition for the search terms whose digests begin with `first_byte`.
    pub(super) const fn sorted(first_byte: u8) -> Self {
        Self([first_byte, 0])
    }

    /// The index partition for the search term with this `tag`.
    pub(super) const fn of_tag(tag: Tag) -> Self {
        Self::sorted(tag[0])
    }

    /// The index partition that has the entry with this `name`.
    const fn of_entry(Name(name): Name) -> Self {
        Self([name[0], name[1]])
    }

    /// The cursor from which a scan returns this index partition's entries that expire at `until`
    /// or later.
    pub(super) fn start(self, until: StoreTime) -> Name {
        self.entry_name(until, 0)
    }

    /// An index entry's name in the store: 2 bytes of its partition, 8 of its expiry, 8 of
    /// `number`, and zeros. So a partition's entries sort by their expiry.
    fn entry_name(self, until: StoreTime, number: u64) -> Name {
        let mut name = [0; 32];
        name[..2].copy_from_slice(&self.0);
        name[2..10].copy_from_slice(&until.0.to_be_bytes());
        name[10..18].copy_from_slice(&number.to_be_bytes());
        Name(name)
    }
}

impl IndexEntry {
    /// When the last key in this entry of the search index expires.
    pub(super) fn until(&self) -> StoreTime {
        StoreTime(self.name.0[2..].first_chunk().map_or(0, |until| u64::from_be_bytes(*until)))
    }

    pub(super) fn has_known_format(&self) -> bool {
        self.value.bytes.starts_with(&[FORMAT])
    }

    /// This index entry's pairs of search term and key, each with the expiry of the whole entry.
    /// Empty if a newer version wrote the entry.
    pub(super) fn items(&self) -> impl Iterator<Item = Item> {
        let until = self.until();
        let bytes = self.value.bytes.strip_prefix(&[FORMAT]).unwrap_or_default();
        let (items, _rest): (&[ItemBytes], _) = bytes.as_chunks();
        items.iter().map(move |bytes| Item { until, bytes: *bytes })
    }
}

/// Reads and writes the search index's entries in the store.
#[derive(Debug)]
pub(super) struct Entries(pub(super) SideData);

/// Reads the entries of several partitions, page by page.
///
/// The store's pages do not end with a partition. A page that begins in partition 3 and ends in
/// partition 9 has all entries of 4 to 8, so those need no request of their own.
pub(super) struct Scan<'a> {
    entries: &'a Entries,
    partitions: BTreeSet<Partition>,
    /// Entries that expire earlier are left out.
    since: StoreTime,
    /// The cursor for the next page. `None` after the last one.
    after: Option<Name>,
}

impl Scan<'_> {
    /// The next page, which may be empty. `None` after the last one.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<IndexEntry>>, StoreError> {
        let Some(after) = self.after.take() else { return Ok(None) };
        let page = self.entries.0.store.list(Collection::Index, Some(after), CHUNK).await?;

        if page.len() == CHUNK
            && let Some((last, _)) = page.last()
            && let Some(unfinished) = self.partitions.range(Partition::of_entry(*last)..).next()
        {
            self.after = Some(unfinished.start(self.since).max(*last));
        }

        let mut entries = Vec::new();
        for (name, value) in page {
            let entry = IndexEntry { name, value };
            if self.partitions.contains(&Partition::of_entry(name)) && entry.until() >= self.since {
                entries.push(entry);
            }
        }
        Ok(Some(entries))
    }
}

impl Entries {
    /// Begins to read the entries of `partitions` that expire at `since` or later.
    pub(super) fn scan(&self, partitions: BTreeSet<Partition>, since: StoreTime) -> Scan<'_> {
        let after = partitions.first().map(|first| first.start(since));
        Scan { entries: self, partitions, since, after }
    }

    /// Up to `limit` entries of the search index that follow the cursor `after`, within the
    /// cursor's partition.
    pub(super) async fn list(
        &self,
        after: Name,
        limit: usize,
    ) -> Result<Vec<IndexEntry>, StoreError> {
        let mut entries = Vec::new();
        for (name, value) in self.0.store.list(Collection::Index, Some(after), limit).await? {
            if Partition::of_entry(name) == Partition::of_entry(after) {
                entries.push(IndexEntry { name, value });
            }
        }
        Ok(entries)
    }

    /// Writes `items` as one new index entry for each partition and expiry period. Returns how many
    /// entries that took.
    pub(super) async fn add(
        &self,
        items: &[Item],
        partition_of: fn(&Item) -> Partition,
    ) -> Result<usize, StoreError> {
        let mut groups = BTreeMap::<(Partition, u64), Vec<&Item>>::new();
        for item in items {
            let period = item.until.0 >> PERIOD_BITS;
            groups.entry((partition_of(item), period)).or_default().push(item);
        }

        let mut changes = Vec::new();
        for ((partition, _period), items) in groups {
            let mut until = StoreTime(0);
            let mut bytes = vec![FORMAT];
            for item in items {
                until = until.max(item.until);
                bytes.extend(item.bytes);
            }

            // The random number is never 0, which `Partition::start` uses for its cursors.
            changes.push(EntryChange {
                name: partition.entry_name(until, fastrand::u64(1..)),
                expected: None,
                change: Change::Put(Value::new(bytes), Kept::Listed),
            });
        }

        self.change(&changes).await?;
        Ok(changes.len())
    }

    pub(super) async fn delete(&self, entries: &[IndexEntry]) -> Result<(), StoreError> {
        let mut changes = Vec::new();
        for IndexEntry { name, value } in entries {
            let expected = Some(value.version);
            changes.push(EntryChange { name: *name, expected, change: Change::Delete });
        }
        self.change(&changes).await
    }

    /// Sends `changes` to the store. A change whose entry has another version is skipped without an
    /// error, as when another server has deleted the entry first.
    async fn change(&self, changes: &[EntryChange]) -> Result<(), StoreError> {
        for chunk in changes.chunks(CHUNK) {
            let mut writes = Vec::new();
            for EntryChange { name, expected, change } in chunk {
                let now = self.0.clocks.estimate(name).now;
                writes.push(Write::decided_at(now, *name, *expected, change.clone()));
            }

            for answer in self.0.store.swap(Collection::Index, writes).await {
                if answer?.result == Swapped::Void {
                    return Err(StoreError::void_write());
                }
            }
        }
        Ok(())
    }
}
