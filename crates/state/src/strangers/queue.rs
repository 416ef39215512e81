//! Eviction queues for unauthenticated senders' keys that the upstream has not confirmed as
//! genuine.
//!
//! Anyone can post a forged webhook. So servers queue these keys, and delete the oldest ones when a
//! rule's queue is over its limit. All servers share the queues, which are in the store.
//!
//! Such a sender's claim can also store a *pointer*. After a rule has changed, a key has a previous
//! name too, and a pointer under that name leads to the key's record. Pointers have their own queue.
//!
//! A store entry holds a batch of items. Its storage name is the queue's id, the time and a random
//! number, so the store lists one queue's entries in the order in which they were written.
//!
//! A crash loses the items that were queued in the last second. Their keys stay until they expire.

use latchkey_core::key::identity::framed_digest;
use latchkey_core::record::Subject;
use latchkey_core::retention::strangers::Leftover;
use latchkey_core::time::StoreTime;
use prost::Message as _;

use super::Strangers;
use crate::formats::records::unlisted_version;
use crate::{Change, Collection, Kept, Name, StoreError, Swapped, Value, Version, Write};

/// The format version, which is the first byte of an eviction queue's store entry. A server skips
/// entries with another version.
const FORMAT: u8 = 1;

/// The most eviction queue items in one store entry, which keeps the entry below
/// [`latchkey_core::network::LARGE_BYTES`].
const BATCH_ITEMS_MAX: usize = 200;

/// The most eviction queue entries to read in one request. Claims wait while the store reads them.
const PAGE_ENTRIES: usize = 100;

const ID_BYTES: usize = 16;

/// The kinds of eviction queues that each rule has.
#[derive(Clone, Copy, Debug)]
pub(super) enum Queue {
    /// The records of one kind of unconfirmed key: refused, failed or held.
    Keys(Leftover),
    Pointers,
}

/// Identifies an eviction queue. The names of the queue's entries in the store begin with these
/// bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueueId([u8; ID_BYTES]);

/// The items of an eviction queue that are stored together in one entry.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Batch {
    /// The eviction queue's size limit. Each stored batch of the queue has a copy, and the newest
    /// copy applies.
    #[prost(uint32, tag = "1")]
    pub(super) items_max: u32,
    /// The records or key pointers that are queued for eviction, oldest first.
    #[prost(message, repeated, tag = "2")]
    pub(super) items: Vec<Item>,
    /// Whether a full eviction queue refuses new keys, instead of evicting old ones. Each stored
    /// batch of the queue has a copy of this flag, and the newest copy applies.
    #[prost(bool, tag = "3")]
    pub(super) refuses_when_full: bool,
}

/// An item in an eviction queue: one version of a record, or of a pointer to a key.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Item {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) name: Vec<u8>,
    #[prost(fixed64, tag = "2")]
    pub(super) version: u64,
    /// The queued record or key pointer is not evicted before this time, however long the eviction
    /// queue is.
    #[prost(uint64, tag = "3")]
    pub(super) droppable_from_us: u64,
    /// When the record or pointer expires. It is then evicted, even if the queue is within its
    /// size limit.
    #[prost(uint64, tag = "4")]
    pub(super) due_at_us: u64,
    /// If the queued item is a key pointer, the identities of the keys that need it. Empty if it is
    /// a record.
    #[prost(bytes = "vec", repeated, tag = "5")]
    pub(super) keys: Vec<Vec<u8>>,
    /// Locates the key in the index of keys by label. `None` for a key pointer, or a record without
    /// a label.
    #[prost(message, optional, tag = "6")]
    pub(super) label: Option<ItemLabel>,
}

/// Locates a key that awaits eviction in the index of keys by label. Copied into the eviction
/// queue, because the expiry sweep may delete the key's record first.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ItemLabel {
    /// The name of the store entry that lists the keys with this key's label.
    #[prost(bytes = "vec", tag = "1")]
    pub(super) index_entry: Vec<u8>,
    /// The index does not know records' versions. It names a key's state by `fence` and `revision`.
    #[prost(uint64, tag = "2")]
    pub(super) fence: u64,
    #[prost(uint64, tag = "3")]
    pub(super) revision: u64,
    /// Whether the key stays in the index of keys by label after a normal expiry, because its
    /// request may have had an effect.
    #[prost(bool, tag = "4")]
    pub(super) outlives_key: bool,
}

/// An entry of an eviction queue, as read from the store.
#[derive(Debug)]
pub(super) struct StoredBatch {
    pub(super) name: Name,
    pub(super) version: Version,
    pub(super) batch: Batch,
}

impl QueueId {
    pub(super) fn of(subject: &Subject, queue: Queue) -> Self {
        let queue = match queue {
            Queue::Keys(leftover) => leftover.name(),
            // This word is part of the stored names, so it must not change.
            Queue::Pointers => "marks",
        };
        let parts = [subject.namespace.as_str(), subject.rule.as_str(), queue];
        Self::of_entry(Name(framed_digest(parts.map(str::as_bytes))))
    }

    /// The queue that a store entry belongs to: the first bytes of the entry's name.
    fn of_entry(Name(name): Name) -> Self {
        Self(name.first_chunk().copied().unwrap_or_default())
    }

    /// A queue entry's name in the store: 16 bytes of the queue's id, 8 of the time, and 8 of
    /// `number`. So a queue's oldest entry sorts first.
    fn entry_name(self, written_at: StoreTime, number: u64) -> Name {
        let mut name = [0; 32];
        name[..ID_BYTES].copy_from_slice(&self.0);
        name[ID_BYTES..24].copy_from_slice(&written_at.0.to_be_bytes());
        name[24..].copy_from_slice(&number.to_be_bytes());
        Name(name)
    }
}

impl Item {
    pub(super) fn is_record(&self) -> bool {
        self.keys.is_empty()
    }

    /// Whether the record with this `version` is still the one that was queued for eviction. The
    /// sweep may since have taken it off the list of open records (*unlisted* it), which changes
    /// only its version, in a predictable way.
    pub(super) fn matches_version(&self, version: Version) -> bool {
        let queued = Version(self.version);
        version == queued || version == unlisted_version(queued)
    }
}

impl Batch {
    /// The store change that saves this batch of eviction queue items, or deletes its entry if it
    /// is empty.
    fn change(&self) -> Change {
        if self.items.is_empty() {
            return Change::Delete;
        }
        Change::Put(Value::new([vec![FORMAT], self.encode_to_vec()].concat()), Kept::Listed)
    }

    fn read(value: &Value) -> Option<Self> {
        Self::decode(value.bytes.strip_prefix(&[FORMAT])?).ok()
    }
}

impl Strangers {
    /// Appends the items of `batch` to the queue. After an error, `batch` keeps the unwritten
    /// items.
    pub(super) async fn append_to_queue(
        &self,
        id: QueueId,
        batch: &mut Batch,
    ) -> Result<(), StoreError> {
        let written_at = self.side_data.moment().now;
        // `read_queue` starts after the number 0, so no entry may have it.
        // The upper half leaves room to count up.
        let mut number = fastrand::u64(1..u64::MAX / 2);

        while !batch.items.is_empty() {
            let count = batch.items.len().min(BATCH_ITEMS_MAX);
            let part = Batch { items: batch.items[..count].to_vec(), ..*batch };
            let write = self.queue_write(id.entry_name(written_at, number), None, &part);

            let (_, swapped) = self.side_data.swap_one(Collection::Strangers, write).await?;
            // The name is new, so a conflict means that this same write has already arrived.
            if swapped == Swapped::Void {
                return Err(StoreError::void_write());
            }

            batch.items.drain(..count);
            number += 1;
        }
        Ok(())
    }

    /// Rewrites entries of an eviction queue, and deletes the empty ones. Returns for each whether
    /// it did: another server may have been first.
    pub(super) async fn replace_batches(
        &self,
        entries: &[StoredBatch],
    ) -> Result<Vec<bool>, StoreError> {
        let mut are_replaced = Vec::new();
        for page in entries.chunks(PAGE_ENTRIES) {
            let writes = page
                .iter()
                .map(|entry| self.queue_write(entry.name, Some(entry.version), &entry.batch))
                .collect();
            for answer in self.side_data.store.swap(Collection::Strangers, writes).await {
                are_replaced.push(answer?.result == Swapped::Done);
            }
        }
        Ok(are_replaced)
    }

    /// All entries of a queue, oldest first.
    pub(super) async fn read_queue(&self, id: QueueId) -> Result<Vec<StoredBatch>, StoreError> {
        let mut entries = Vec::new();
        let mut after = id.entry_name(StoreTime(0), 0);

        loop {
            let mut page =
                self.side_data.store.list(Collection::Strangers, Some(after), PAGE_ENTRIES).await?;
            page.retain(|(name, _)| QueueId::of_entry(*name) == id);

            for (name, value) in &page {
                after = *name;
                if let Some(batch) = Batch::read(value) {
                    entries.push(StoredBatch { name: *name, version: value.version, batch });
                }
            }

            if page.len() < PAGE_ENTRIES {
                return Ok(entries);
            }
        }
    }

    /// The eviction queues that have entries in the store.
    pub(super) async fn queue_ids(&self) -> Result<Vec<QueueId>, StoreError> {
        let mut ids = Vec::new();
        let mut after = None;

        while let Some((name, _)) =
            self.side_data.store.list(Collection::Strangers, after, 1).await?.pop()
        {
            let id = QueueId::of_entry(name);
            ids.push(id);
            // Skip the rest of this queue.
            after = Some(id.entry_name(StoreTime(u64::MAX), u64::MAX));
        }
        Ok(ids)
    }

    fn queue_write(&self, name: Name, expected: Option<Version>, batch: &Batch) -> Write {
        let now = self.side_data.clocks.estimate(&name).now;
        Write::decided_at(now, name, expected, batch.change())
    }
}
