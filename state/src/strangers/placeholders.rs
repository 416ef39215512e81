//! Requests of unauthenticated senders (*strangers*) can store *placeholders*: pointers to a key's record. This file
//! deletes those that leave their eviction queue, unless their keys still need them.

use std::collections::BTreeMap;

use latchkey_core::record::{Record, State};
use latchkey_core::retention::strangers::REFUSED_KEPT_US;
use latchkey_core::time::{SECOND_US, StoreTime};

use super::queue::Item;
use super::records::name_from;
use super::trim::Taken;
use super::{GONE_US, Strangers};
use crate::{Change, Name, StoreError, Swapped, Version, Write};

/// How long eviction waits at least before it rechecks a key pointer that was still needed, in µs.
const PLACEHOLDER_PAUSE_US: u64 = 5 * SECOND_US;

/// For how long a key still needs its pointer: a store entry that points to the key, as from an old namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PlaceholderUse {
    /// The keys that needed this pointer in the store are gone, so the pointer can be deleted.
    None,
    /// The key is still running or can still be evicted, so check at this time whether it still needs its pointer.
    Until(StoreTime),
    /// The key is not evicted and stays for its whole retention, so the pointer to it stays too.
    Lasting,
}

impl Strangers {
    /// Deletes unused key pointers. Returns the pointers to put back into the eviction queue, each with the time of
    /// its next check.
    pub(super) async fn drop_placeholders(
        &self,
        placeholders: &[&Taken],
    ) -> Result<Vec<Taken>, StoreError> {
        let keys = placeholders.iter().flat_map(|placeholder| &placeholder.item.keys);
        let records = self.read_records(keys.filter_map(|key| name_from(key)).collect()).await?;
        // A key pointer may be queued several times, but only its latest version can still be in the store.
        let latest: BTreeMap<Name, &Taken> =
            placeholders.iter().map(|placeholder| (placeholder.name, *placeholder)).collect();
        let (mut asked, mut writes) = (Vec::new(), Vec::new());
        for placeholder in latest.into_values() {
            let now = self.side_data.clocks.estimate(&placeholder.name).now;
            let mut placeholder_use = PlaceholderUse::None;
            for key in &placeholder.item.keys {
                if let Some(stored) = name_from(key).and_then(|key| records.get(&key)) {
                    placeholder_use = placeholder_use.max(PlaceholderUse::by(&stored.record, now));
                }
            }
            let expected = Some(Version(placeholder.item.version));
            writes.push(match placeholder_use {
                PlaceholderUse::None => {
                    Write::decided_at(now, placeholder.name, expected, Change::Delete)
                }
                PlaceholderUse::Until(_) => Write::check(placeholder.name, expected),
                PlaceholderUse::Lasting => continue,
            });
            asked.push((placeholder, placeholder_use));
        }
        let mut needed = Vec::new();
        for ((placeholder, placeholder_use), answer) in
            asked.into_iter().zip(self.swap_records(writes).await)
        {
            let answer = answer?;
            match (answer.result, placeholder_use) {
                (Swapped::Void, _) => return Err(StoreError::void_write()),
                (Swapped::Done, PlaceholderUse::Until(due_at)) => {
                    let droppable_from_us = answer.now.plus(PLACEHOLDER_PAUSE_US).0;
                    let item =
                        Item { droppable_from_us, due_at_us: due_at.0, ..placeholder.item.clone() };
                    needed.push(Taken { entry: placeholder.entry, name: placeholder.name, item });
                }
                (Swapped::Done | Swapped::Changed(_), _) => {}
            }
        }
        Ok(needed)
    }
}

impl PlaceholderUse {
    fn by(record: &Record, now: StoreTime) -> Self {
        let is_running = matches!(record.state, State::InProgress { .. });
        if is_running && record.terms.strangers.is_some() {
            Self::Until(now.plus(REFUSED_KEPT_US))
        } else if record.leftover().is_some() {
            Self::Until(record.expires_at().max(now).plus(GONE_US))
        } else {
            Self::Lasting
        }
    }
}
