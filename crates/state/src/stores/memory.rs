//! A store in memory. Tests compare SQLite, Postgres and Redis with it.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};

use async_trait::async_trait;
use latchkey_core::record::counter::Counts;
use latchkey_core::time::StoreTime;
use parking_lot::Mutex;

use super::{KEPT_LONGER, Step};
use crate::{
    Addition, Answers, Change, Collection, Dropped, Kept, Name, Store, StoreClock, StoreError,
    SwapResult, Swapped, Value, Write,
};

/// A store in memory.
#[derive(Debug)]
pub struct MemoryStore {
    clock: StoreClock,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    entries: BTreeMap<(Collection, Name), (Value, Kept)>,
    counts: Counts,
}

impl MemoryStore {
    /// An empty store.
    #[must_use]
    pub fn new(clock: StoreClock) -> Self {
        Self { clock, inner: Mutex::default() }
    }

    /// How many entries `collection` has, also expired ones.
    #[must_use]
    pub fn entry_count(&self, collection: Collection) -> usize {
        self.inner.lock().entries.keys().filter(|(stored_in, _)| *stored_in == collection).count()
    }
}

impl Inner {
    fn swap(&mut self, collection: Collection, write: Write, now: StoreTime) -> Swapped {
        let Write { name, expected, change, void_after, counts, .. } = write;
        if now > void_after {
            return Swapped::Void;
        }

        let key = (collection, name);
        let present = self.entries.get(&key).map(|(value, _)| value);
        if present.map(|value| value.version) != expected {
            return Swapped::Changed(present.cloned());
        }

        match change {
            Change::Nothing | Change::Read => {}
            Change::Put(value, kept) => {
                self.entries.insert(key, (value, kept));
            }
            Change::Delete => {
                self.entries.remove(&key);
            }
        }
        self.counts.add_all(&counts);
        Swapped::Done
    }
}

#[async_trait]
impl Store for MemoryStore {
    async fn swap(
        &self,
        collection: Collection,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>> {
        self.swap_and_add(collection, writes, &[]).await.results
    }

    async fn swap_and_add(
        &self,
        collection: Collection,
        writes: Vec<Write>,
        additions: &[Addition],
    ) -> Answers {
        let mut inner = self.inner.lock();
        let now = self.clock.now();
        let swapped: Vec<_> =
            writes.into_iter().map(|write| inner.swap(collection, write, now)).collect();

        let mut added = Vec::with_capacity(additions.len());
        for addition in additions {
            let is_added = swapped[addition.write] == Swapped::Done
                && inner.swap(addition.collection, addition.to_write(), now) == Swapped::Done;
            added.push(is_added);
        }

        let results = swapped.into_iter().map(|result| Ok(SwapResult { now, result })).collect();
        Answers { results, added }
    }

    async fn list(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        let start = match after {
            Some(after) => Excluded((collection, after)),
            None => Included((collection, Name([0; 32]))),
        };
        let end = Included((collection, Name([u8::MAX; 32])));

        let inner = self.inner.lock();
        let page = inner
            .entries
            .range((start, end))
            .filter(|(_, (_, kept))| *kept == Kept::Listed)
            .take(limit)
            .map(|((_, name), (value, _))| (*name, value.clone()))
            .collect();
        Ok(page)
    }

    async fn counts(&self) -> Result<Counts, StoreError> {
        Ok(self.inner.lock().counts)
    }

    async fn drop_expired(&self, limit: usize) -> Result<Dropped, StoreError> {
        let now = self.clock.now();
        let mut inner = self.inner.lock();

        let mut step = Step::new(limit);
        inner.entries.retain(|_, (value, kept)| {
            let is_dropped = !step.is_full() && may_be_dropped(*kept, now);
            if is_dropped {
                step.add(1, value.bytes.len());
            }
            !is_dropped
        });
        Ok(step.dropped())
    }
}

fn may_be_dropped(kept: Kept, now: StoreTime) -> bool {
    matches!(kept, Kept::Until(end) if now > end.plus(KEPT_LONGER))
}
