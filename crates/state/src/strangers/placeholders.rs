//! Requests of unauthenticated senders can store *placeholders*: pointers to a key's record. This
//! file deletes those that leave their eviction queue, unless their keys still need them.
//!
//! The server queues each such pointer, so that these senders cannot fill the store. A queue's item
//! has the pointer's name and version, and the `keys` that need it. A pointer that is still needed
//! goes back into the queue.

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::record::{Record, State};
use latchkey_core::retention::strangers::REFUSED_KEPT;
use latchkey_core::time::StoreTime;

use super::queue::Item;
use super::records::name_from;
use super::trim::DequeuedItem;
use super::{GONE, Strangers};
use crate::formats::records::VersionedRecord;
use crate::{Change, Name, StoreError, Swapped, Version, Write};

/// How long eviction waits at least before it rechecks a key pointer that was still needed.
const PLACEHOLDER_PAUSE: Duration = Duration::from_secs(5);

/// For how long a key still needs its pointer: a store entry that points to the key, as from an old
/// namespace. The variants sort from the shortest use to the longest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PlaceholderUse {
    /// The keys that needed this pointer in the store are gone, so the pointer can be deleted.
    None,
    /// The key is still running or can still be evicted, so check at this time whether it still
    /// needs its pointer.
    Until(StoreTime),
    /// The key is not evicted and stays for its whole retention, so the pointer to it stays too.
    Lasting,
}

impl Strangers {
    /// Deletes unused key pointers. Returns the pointers to put back into the eviction queue, each
    /// with the time of its next check.
    pub(super) async fn drop_placeholders(
        &self,
        placeholders: &[&DequeuedItem],
    ) -> Result<Vec<DequeuedItem>, StoreError> {
        let keys = placeholders.iter().flat_map(|placeholder| &placeholder.item.keys);
        let records = self.read_records(keys.filter_map(|key| name_from(key)).collect()).await?;

        // A key pointer may be queued several times, but only its latest version can still be in
        // the store.
        let latest: BTreeMap<Name, &DequeuedItem> =
            placeholders.iter().map(|placeholder| (placeholder.name, *placeholder)).collect();

        let mut sent = Vec::new();
        let mut writes = Vec::new();
        for placeholder in latest.into_values() {
            let now = self.side_data.clocks.estimate(&placeholder.name).now;
            let placeholder_use = PlaceholderUse::longest(&placeholder.item, &records, now);

            let expected = Some(Version(placeholder.item.version));
            let write = match placeholder_use {
                PlaceholderUse::None => {
                    Write::decided_at(now, placeholder.name, expected, Change::Delete)
                }
                // Only find out whether this version still exists, and so must be queued again.
                PlaceholderUse::Until(_) => Write::check(placeholder.name, expected),
                PlaceholderUse::Lasting => continue,
            };
            writes.push(write);
            sent.push((placeholder, placeholder_use));
        }

        let answers = self.swap_records(writes).await;

        let mut needed = Vec::new();
        for ((placeholder, placeholder_use), answer) in sent.into_iter().zip(answers) {
            let answer = answer?;
            match (answer.result, placeholder_use) {
                (Swapped::Void, _) => return Err(StoreError::void_write()),
                (Swapped::Done, PlaceholderUse::Until(due_at)) => {
                    needed.push(to_check_again(placeholder, due_at, answer.now));
                }
                // The pointer is deleted now, or the store no longer has the queued version.
                (Swapped::Done | Swapped::Changed(_), _) => {}
            }
        }
        Ok(needed)
    }
}

/// A copy of `placeholder` for the queue. It leaves the queue at `due_at`, or earlier if the queue
/// is too long, but not before a pause.
fn to_check_again(placeholder: &DequeuedItem, due_at: StoreTime, now: StoreTime) -> DequeuedItem {
    let droppable_from_us = now.plus(PLACEHOLDER_PAUSE).0;
    let item = Item { droppable_from_us, due_at_us: due_at.0, ..placeholder.item.clone() };
    DequeuedItem { item, ..*placeholder }
}

impl PlaceholderUse {
    /// The longest use that any of its keys has for `placeholder`.
    fn longest(
        placeholder: &Item,
        records: &BTreeMap<Name, VersionedRecord>,
        now: StoreTime,
    ) -> Self {
        let mut longest = Self::None;
        for key in &placeholder.keys {
            if let Some(name) = name_from(key)
                && let Some(stored) = records.get(&name)
            {
                longest = longest.max(Self::by(&stored.record, now));
            }
        }
        longest
    }

    /// The use that the key with this `record` has for a pointer. `strangers` is set if its sender
    /// may be unauthenticated, and a *leftover* is such a key that can be evicted.
    fn by(record: &Record, now: StoreTime) -> Self {
        let is_running = matches!(record.state, State::InProgress { .. });
        if is_running && record.terms.strangers.is_some() {
            Self::Until(now.plus(REFUSED_KEPT))
        } else if record.leftover().is_some() {
            Self::Until(record.expires_at().max(now).plus(GONE))
        } else {
            Self::Lasting
        }
    }
}
