//! Statistics and diagnostics that servers buffer in memory, and merge into the store in the
//! background.
//!
//! **Durability: best effort.** No request waits for the store, and a clean restart loses nothing.
//! A full buffer drops further entries, and counts them. A crash loses the updates that were not
//! flushed yet. A write whose answer is lost is repeated, and then counts twice. So the numbers are
//! approximate, and no decision about money may rest on them.

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::key::identity::framed_digest;
use latchkey_core::time::StoreTime;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::dropped::Dropped;
use super::write_buffer::WriteBuffer;
use super::{RowChange, SideData, Table};
use crate::clocks::Moment;
use crate::{Collection, Kept, Name, StoreError};

/// The most unflushed store entries in one write buffer. Further entries are dropped.
const UNWRITTEN_MAX: usize = 20_000;

/// The most store entries that one flush of a write buffer writes. The others keep accumulating in
/// memory.
const WRITTEN_AT_ONCE: usize = 200;

/// A value, such as a statistic, that several servers update. Their updates merge into one store
/// entry.
pub(crate) trait Mergeable: Clone + Default + Serialize + DeserializeOwned {
    /// A tag that goes into each store entry's name, so that value types that share a collection do
    /// not collide.
    const KIND: &str;

    /// The store's collection for values of this type. Several types can share a collection.
    const COLLECTION: Collection = Collection::Rejections;

    /// Merges the `later` value into this value, and drops data that has expired or exceeds a size
    /// limit.
    fn merge(&mut self, later: &Self, now: StoreTime);

    /// When the store entry that holds this value expires.
    fn until(&self, now: StoreTime) -> StoreTime;

    /// How long the value accumulates in memory before it is flushed, in s.
    fn delay_s(&self) -> u64 {
        0
    }
}

/// A best-effort write-behind buffer, with one value `T` for each subject, such as a key or a
/// client.
#[derive(Debug, Default)]
pub(crate) struct Buffered<T> {
    unwritten: Mutex<WriteBuffer<BySubject<T>, UNWRITTEN_MAX>>,
    /// Blocks readers during a flush, when values have left the buffer but may not be in the store
    /// yet.
    flushing: tokio::sync::RwLock<()>,
}

type BySubject<T> = BTreeMap<Vec<u8>, Unwritten<T>>;

/// The buffered updates to one store entry since its last flush.
#[derive(Debug)]
struct Unwritten<T> {
    /// When the first of these updates was buffered.
    since: StoreTime,
    value: T,
}

impl<T: Mergeable> Buffered<T> {
    /// Applies `change` to the buffered value of `subject`, which starts as the default value. A
    /// full buffer drops the update of a new subject.
    pub(crate) fn add(&self, subject: &[u8], now: StoreTime, change: impl FnOnce(&mut T)) {
        let mut unwritten = self.unwritten.lock();
        if let Some(known) = unwritten.items_mut().get_mut(subject) {
            change(&mut known.value);
        } else if let Some(subjects) = unwritten.admit() {
            let mut value = T::default();
            change(&mut value);
            subjects.insert(subject.to_vec(), Unwritten { since: now, value });
        }
    }

    /// How many updates were dropped, because the buffer was full or their write failed
    /// permanently.
    pub(crate) fn dropped(&self, buffer: &'static str) -> Dropped {
        self.unwritten.lock().dropped(buffer)
    }

    /// Writes the oldest buffered values that are due to the store. The final flush (`is_last`)
    /// writes all values. After an error, the next flush tries again.
    pub(crate) async fn flush(
        &self,
        side_data: &SideData,
        is_last: bool,
    ) -> Result<(), StoreError> {
        let _flushing = self.flushing.write().await;
        loop {
            let due = self.take_due(side_data.moment().now, is_last);
            self.write(side_data, &due).await?;
            if !is_last || due.len() < WRITTEN_AT_ONCE {
                return Ok(());
            }
        }
    }

    /// The stored value, merged with this server's unflushed updates.
    pub(crate) async fn read(&self, side_data: &SideData, subject: &[u8]) -> Result<T, StoreError> {
        Ok(self.read_all(side_data, &[subject]).await?.pop().unwrap_or_default())
    }

    /// The stored values of distinct `subjects`, such as keys or clients, read in one round trip
    /// and merged with unflushed updates.
    pub(crate) async fn read_all(
        &self,
        side_data: &SideData,
        subjects: &[&[u8]],
    ) -> Result<Vec<T>, StoreError> {
        let _no_flush = self.flushing.read().await;
        let names: Vec<_> = subjects.iter().map(|subject| name::<T>(subject)).collect();
        let rows = table::<T>(side_data).get_all(&names).await;

        let mut values = Vec::new();
        for (subject, stored) in subjects.iter().zip(rows) {
            let mut value = stored?.unwrap_or_default();
            let later = self.unwritten_value(subject).unwrap_or_default();
            value.merge(&later, side_data.moment().now);
            values.push(value);
        }
        Ok(values)
    }

    fn unwritten_value(&self, subject: &[u8]) -> Option<T> {
        let buffer = self.unwritten.lock();
        buffer.items().get(subject).map(|unwritten| unwritten.value.clone())
    }

    /// Merges the `due` updates into their stored values. An update returns to the buffer after a
    /// temporary error, and is dropped after any other.
    async fn write(
        &self,
        side_data: &SideData,
        due: &[(Vec<u8>, Unwritten<T>)],
    ) -> Result<(), StoreError> {
        let names: Vec<_> = due.iter().map(|(subject, _)| name::<T>(subject)).collect();
        let merge = |index: usize, stored: Option<T>, moment: Moment| {
            let (_, later) = &due[index];
            let mut merged = stored.unwrap_or_default();
            merged.merge(&later.value, moment.now);
            let kept = Kept::Until(merged.until(moment.now));
            (Some(RowChange::Put(merged, kept)), ())
        };
        let answers = table::<T>(side_data).update_all(&names, merge).await;

        let mut result = Ok(());
        for ((subject, unwritten), answer) in due.iter().zip(answers) {
            match answer {
                Ok(()) => {}
                Err(error) if error.is_temporary() => {
                    self.put_back(subject, unwritten);
                    result = Err(error);
                }
                Err(_) => self.unwritten.lock().count_dropped(),
            }
        }
        result
    }

    /// Returns the `earlier` updates to the buffer after their flush has failed, and merges newer
    /// updates on top.
    fn put_back(&self, subject: &[u8], earlier: &Unwritten<T>) {
        self.add(subject, earlier.since, |value| {
            let later = std::mem::replace(value, earlier.value.clone());
            value.merge(&later, earlier.since);
        });
    }

    /// Takes the entries that are due for a flush out of the buffer. If there are too many, takes
    /// the oldest.
    fn take_due(&self, now: StoreTime, is_last: bool) -> Vec<(Vec<u8>, Unwritten<T>)> {
        let mut unwritten = self.unwritten.lock();
        let mut due = Vec::new();
        for (subject, Unwritten { since, value }) in unwritten.items() {
            if is_last || now.since(*since) >= Duration::from_secs(value.delay_s()) {
                due.push((*since, subject));
            }
        }

        if due.len() > WRITTEN_AT_ONCE {
            due.select_nth_unstable_by_key(WRITTEN_AT_ONCE, |(since, _)| *since);
            due.truncate(WRITTEN_AT_ONCE);
        }

        let subjects: Vec<_> = due.into_iter().map(|(_, subject)| subject.clone()).collect();
        subjects.iter().filter_map(|subject| unwritten.items_mut().remove_entry(subject)).collect()
    }
}

/// Reads the stored value for each of `subjects`, such as keys or clients, in one round trip. An
/// unreadable entry counts as missing.
pub(crate) async fn read_stored<T: Mergeable>(
    side_data: &SideData,
    subjects: impl Iterator<Item = impl AsRef<[u8]>>,
) -> Result<Vec<Option<T>>, StoreError> {
    let names: Vec<_> = subjects.map(|subject| name::<T>(subject.as_ref())).collect();
    let answers = table::<T>(side_data).get_all(&names).await;

    answers
        .into_iter()
        .map(|answer| match answer {
            Err(StoreError::Unreadable(_)) => Ok(None),
            other => other,
        })
        .collect()
}

fn table<T: Mergeable>(side_data: &SideData) -> Table<T> {
    Table::new(side_data, T::COLLECTION)
}

fn name<T: Mergeable>(subject: &[u8]) -> Name {
    Name(framed_digest([T::KIND.as_bytes(), subject]))
}
