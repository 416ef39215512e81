//! Deletes key pointers that leave their eviction queue, unless their keys still need them. A pointer is
//! a store entry that points to a key's record.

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
const MARK_PAUSE_US: u64 = 5 * SECOND_US;

/// For how long a key still needs its pointer: a store entry that points to the key, as from an old namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum MarkUse {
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
    pub(super) async fn drop_marks(&self, marks: &[&Taken]) -> Result<Vec<Taken>, StoreError> {
        let keys = marks.iter().flat_map(|mark| &mark.item.keys);
        let records = self.read_records(keys.filter_map(|key| name_from(key)).collect()).await?;
        // A key pointer may be queued several times, but only its latest version can still be in the store.
        let latest: BTreeMap<Name, &Taken> = marks.iter().map(|mark| (mark.name, *mark)).collect();
        let (mut asked, mut writes) = (Vec::new(), Vec::new());
        for mark in latest.into_values() {
            let now = self.side_data.clocks.estimate(&mark.name).now;
            let mut mark_use = MarkUse::None;
            for key in &mark.item.keys {
                if let Some(stored) = name_from(key).and_then(|key| records.get(&key)) {
                    mark_use = mark_use.max(MarkUse::by(&stored.record, now));
                }
            }
            let expected = Some(Version(mark.item.version));
            writes.push(match mark_use {
                MarkUse::None => Write::decided_at(now, mark.name, expected, Change::Delete),
                MarkUse::Until(_) => Write::check(mark.name, expected),
                MarkUse::Lasting => continue,
            });
            asked.push((mark, mark_use));
        }
        let mut needed = Vec::new();
        for ((mark, mark_use), answer) in asked.into_iter().zip(self.swap_records(writes).await) {
            let answer = answer?;
            match (answer.result, mark_use) {
                (Swapped::Void, _) => return Err(StoreError::void_write()),
                (Swapped::Done, MarkUse::Until(due_at)) => {
                    let droppable_from_us = answer.now.plus(MARK_PAUSE_US).0;
                    let item = Item { droppable_from_us, due_at_us: due_at.0, ..mark.item.clone() };
                    needed.push(Taken { entry: mark.entry, name: mark.name, item });
                }
                (Swapped::Done | Swapped::Changed(_), _) => {}
            }
        }
        Ok(needed)
    }
}

impl MarkUse {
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
