//! Deletes expired store entries to free their space. Reads already treat them as absent.
//!
//! A server's background task calls these functions step by step. The store can delete finished
//! keys by their expiry time. Unfinished keys have none: they are on a list, which the sweep reads.
//!
//! That list must stay short, so the sweep also *unlists* records. A key that waits for a retry
//! gets a *pointer* in a separate index instead. A *session*, the record of a rule with
//! `one_at_a_time`, is unlisted once it has ended.

use latchkey_core::retention::Waiting;
use latchkey_core::transition;

use super::Driver;
use super::waiting::{DecodedRecord, Pointer, collection_of};
use crate::expiries::Expiry;
use crate::stores::Step;
use crate::{Change, Collection, Dropped, Name, StoreError, Swapped, Value, Write};

/// With less than `1 / LOW_SPACE_DIVISOR` of its capacity free, a store drops expired entries even
/// while its clock is distrusted.
const LOW_SPACE_DIVISOR: u64 = 10;

/// The progress of a sweep.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Swept {
    /// How many expired store entries this step of the sweep has deleted.
    pub dropped: usize,
    /// How many keys that wait for a retry were moved from the list of unfinished keys to separate
    /// indexes.
    pub unlisted: usize,
    /// The cursor for the sweep's next step. `None` after the last step.
    pub next: Option<Name>,
}

// === impl Driver ===

impl Driver {
    /// Drops up to `limit` expired entries, such as completed keys, or fewer if they are large.
    ///
    /// While the store's clock is distrusted after a large jump they stay, because keys that
    /// operators resolved are among them. Only a store that is nearly full still drops them, since
    /// payments would stop otherwise.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn drop_finished(&self, limit: usize) -> Result<Dropped, StoreError> {
        // Read the store's clock first: the store deletes by it, and it may have jumped since the
        // last answer.
        self.ping().await?;
        if self.moment().is_clock_in_doubt && !self.is_nearly_full().await? {
            return Ok(Dropped::default());
        }

        self.store.drop_expired(limit).await
    }

    async fn is_nearly_full(&self) -> Result<bool, StoreError> {
        let Some(limit) = self.store.space().await?.limit else { return Ok(false) };
        Ok(limit.free < limit.capacity / LOW_SPACE_DIVISOR)
    }

    /// Reads up to `limit` records after `after` from the store's list of unfinished keys, and
    /// drops the expired ones. If they fill a step, by their number or their size, it also moves
    /// the records that wait for a retry out of that list.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn sweep(&self, after: Option<Name>, limit: usize) -> Result<Swept, StoreError> {
        let list = |after, limit| self.store.list(Collection::Records, after, limit);
        let measure = |(name, value): &(Name, Value)| (*name, value.bytes.len());
        let (listed, next) = read_step(after, limit, list, measure).await?;
        let mut records: Vec<_> = listed.into_iter().filter_map(DecodedRecord::read).collect();

        // Before any record goes, list the sessions whose last request has no known end.
        self.report_unseen_ends(&records).await;
        let dropped = self.drop_expired_records(&mut records).await?;
        self.unlist_past_sessions(&mut records).await?;

        // Move keys that wait for a retry out of the list of open records only if that list is
        // long: a short list is cheap to read.
        let unlisted = if next.is_some() { self.unlist_waiting(&records).await? } else { 0 };
        Ok(Swept { dropped, unlisted, next })
    }

    /// Sweeps up to `limit` entries after `after` in the index of keys of `kind` that wait for a
    /// retry. Drops the entries whose keys no longer wait. Also drops expired keys, whose index
    /// entries go in the next sweep.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn sweep_waiting(
        &self,
        kind: Waiting,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Swept, StoreError> {
        let list = |after, limit| self.pointers(kind, after, limit);
        let measure = |pointer: &Pointer| (pointer.name, pointer.target_bytes);
        let (pointers, next) = read_step(after, limit, list, measure).await?;

        let mut records = Vec::new();
        let mut stale = Vec::new();
        for pointer in pointers {
            match pointer.target {
                Some(decoded) => records.push(decoded),
                None => stale.push(self.deletion(pointer.name, &pointer.value)),
            }
        }

        let dropped_records = self.drop_expired_records(&mut records).await?;
        let dropped_pointers = self.delete_all(collection_of(kind), stale).await?;
        Ok(Swept { dropped: dropped_records + dropped_pointers, unlisted: 0, next })
    }

    /// Takes the expired ones out of `records` and out of the store, and returns how many it
    /// deleted.
    async fn drop_expired_records(
        &self,
        records: &mut Vec<DecodedRecord>,
    ) -> Result<usize, StoreError> {
        let mut deletions = Vec::new();
        let mut expiries = Vec::new();
        for decoded in std::mem::take(records) {
            let moment = self.clocks.estimate(&decoded.name);
            // `Some` if the record has expired, with the event counters that its deletion raises.
            match transition::expired(&decoded.record, &moment.into()) {
                Some(counts) => {
                    expiries.extend(Expiry::of(decoded.name, &decoded.record, moment));
                    deletions.push((decoded, counts));
                }
                None => records.push(decoded),
            }
        }

        self.bookkeeping.before_expired_keys_go(&expiries).await?;

        // Saving the expiries for the audit log took time, so compute the deadlines of the
        // deletions only now.
        let mut writes = Vec::new();
        for (decoded, counts) in deletions {
            writes.push(Write { counts, ..self.deletion(decoded.name, &decoded.value) });
        }
        self.delete_all(Collection::Records, writes).await
    }

    /// A write that deletes the entry if it still has this `value`.
    pub(super) fn deletion(&self, name: Name, value: &Value) -> Write {
        let now = self.clocks.estimate(&name).now;
        Write::decided_at(now, name, Some(value.version), Change::Delete)
    }

    /// Sends `deletions`, and returns how many took effect. An entry that has changed stays.
    async fn delete_all(
        &self,
        collection: Collection,
        deletions: Vec<Write>,
    ) -> Result<usize, StoreError> {
        if deletions.is_empty() {
            return Ok(0);
        }

        let mut deleted = 0;
        for answer in self.store.swap(collection, deletions).await {
            if answer?.result == Swapped::Done {
                deleted += 1;
            }
        }
        Ok(deleted)
    }
}

/// Reads one [`Step`] of up to `limit` items with `list`, and returns them with the cursor of the
/// next step, if any. `measure` returns an item's name and size. Unfinished keys can be large too:
/// a session keeps its last responses.
async fn read_step<T, Page: Future<Output = Result<Vec<T>, StoreError>>>(
    mut after: Option<Name>,
    limit: usize,
    list: impl Fn(Option<Name>, usize) -> Page,
    measure: impl Fn(&T) -> (Name, usize),
) -> Result<(Vec<T>, Option<Name>), StoreError> {
    let mut step = Step::new(limit);
    let mut items = Vec::new();
    while !step.is_full() {
        let wanted = step.entries_to_read();
        let page = list(after, wanted).await?;
        let is_last_page = page.len() < wanted;

        step.add(page.len(), page.iter().map(|item| measure(item).1).sum());
        items.extend(page);
        after = items.last().map(|item| measure(item).0);
        if is_last_page {
            return Ok((items, None));
        }
    }
    Ok((items, after))
}
