//! Evicts the keys of unauthenticated senders (*strangers*) that the upstream has not confirmed
//! with a success ([leftovers](latchkey_core::retention::strangers)), so that each rule stays
//! within its limit.
//!
//! A server remembers each such key that it writes, and appends these keys to a `queue` in the
//! store every second. All servers share the queues, and a restart keeps them. If a queue is too
//! long, any server evicts the keys of its oldest items. An item has the version of its record, so
//! a key that has changed since, for example because the real webhook event succeeded, is never
//! evicted for that item.
//!
//! Webhook events that are blocked by an unknown outcome are never evicted. While their queue is
//! `full`, the server refuses the rule's new events.
//!
//! An evicted key also leaves the index of keys by label (such as an order number).
//!
//! A claim can also write *placeholders*: pointers to its key, as from an old namespace. They have
//! a queue of their own, and are deleted once their key is gone.

mod full;
mod keys;
mod placeholders;
mod queue;
mod records;
mod trim;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use latchkey_core::key::identity::Identity;
use latchkey_core::label;
use latchkey_core::operation::Claim;
use latchkey_core::record::Record;
use latchkey_core::retention::strangers::{Leftover, REFUSED_KEPT};
use latchkey_core::time::StoreTime;
use latchkey_core::transition::names::STRANGERS_PLACEHOLDER_REST;
use parking_lot::{Mutex, MutexGuard};

use crate::incidents::{NO_RULE, RULES_MAX};
use crate::labels::Labels;
use crate::stores::KEPT_LONGER;
use crate::tables::allowances::{Allowances, Share};
use crate::tables::dropped::Dropped;
use crate::tables::side_data::SideData;
use crate::tables::write_buffer::{ItemCount, WriteBuffer};
use crate::{Name, StoreError, Version};
use queue::{Batch, Item, ItemLabel, Queue, QueueId};

/// The most eviction queue items that wait in memory for a flush. Few arrive during an outage,
/// because a failing store accepts no new keys either.
const UNWRITTEN_MAX: usize = 200_000;

/// A server checks an eviction queue's length again once it has added `1 / GROWTH_DIVISOR` of the
/// queue's limit.
const GROWTH_DIVISOR: usize = 20;

/// How long after a key's expiry its record has surely left the store.
const GONE: Duration = KEPT_LONGER.saturating_mul(2);

/// How many keys of unauthenticated senders this server has evicted, for one rule and one kind of
/// key, to keep their number within its limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DroppedKeys {
    /// The rule whose keys were evicted. All rules after the first 256 are counted together under
    /// an empty name.
    pub rule: String,
    /// The kind of unauthenticated key, such as refused or failed, whose count limit caused the
    /// evictions.
    pub leftover: Leftover,
    /// How many keys of unauthenticated senders were evicted.
    pub count: u64,
}

/// The eviction queues for the keys and key pointers of unauthenticated senders.
///
/// **Durability: buffered in memory.** New queue items wait for the next [flush](Self::flush). A
/// crash loses them, and a full buffer drops and counts them. Their keys are then never evicted,
/// and stay until they expire.
#[derive(Debug)]
pub struct Strangers {
    side_data: SideData,
    labels: Arc<Labels>,
    state: Mutex<EvictionState>,
    /// Limits how many keys of unauthenticated senders enter the search index.
    index_quota: Allowances,
}

/// What this server keeps in memory about the eviction queues.
#[derive(Debug, Default)]
struct EvictionState {
    unwritten: WriteBuffer<Batches, UNWRITTEN_MAX>,
    /// How many items this server has appended to each eviction queue since it last scheduled a
    /// trim of it.
    growth: BTreeMap<QueueId, usize>,
    /// The eviction queues that may be over their limits.
    due: BTreeSet<QueueId>,
    /// The per-rule queues of webhook events with an unknown outcome that were at their limit at
    /// the last check.
    full: BTreeMap<QueueId, full::HeldCount>,
    /// How many keys this server has evicted, by rule and kind.
    dropped: BTreeMap<String, BTreeMap<Leftover, u64>>,
}

/// The new items of each eviction queue that wait in memory for the next flush to the store.
#[derive(Debug, Default)]
struct Batches(BTreeMap<QueueId, Batch>);

impl ItemCount for Batches {
    fn item_count(&self) -> usize {
        self.0.values().map(|batch| batch.items.len()).sum()
    }
}

impl Strangers {
    pub(crate) fn new(side_data: SideData, labels: Arc<Labels>) -> Self {
        Self { side_data, labels, state: Mutex::default(), index_quota: Allowances::default() }
    }

    /// Adds an unauthenticated sender's record to its eviction queue while the record is being
    /// written. If the write fails, the queued version matches no record.
    pub(crate) fn note_record(&self, name: Name, version: Version, record: &Record) {
        // Only an unconfirmed key of an unauthenticated sender is queued.
        let Some(leftover) = record.leftover() else { return };
        let Some(limits) = record.terms.strangers else { return };

        let label = label::history_name(&record.subject).map(|history| ItemLabel {
            index_entry: history.to_vec(),
            fence: record.fence.0,
            revision: record.revision,
            // Only a refused request surely had no effect, so its label need not remember it.
            outlives_key: leftover != Leftover::Refused,
        });
        let item = Item {
            label,
            name: name.0.to_vec(),
            version: version.0,
            droppable_from_us: record.droppable_from().0,
            due_at_us: record.expires_at().0,
            keys: Vec::new(),
        };
        let id = QueueId::of(&record.subject, Queue::Keys(leftover));

        let mut state = self.lock();
        state.add(id, limits.keys_max, item);
        state.set_refusing(id, limits.refuses_when_full(leftover));
        // Start the metric of evicted keys at 0, or Prometheus would miss its first increase.
        state.count_dropped(&record.subject.rule, leftover, 0);
    }

    /// Queues for eviction a pointer that `claim` has written: the store entry `name`, which points
    /// to the key `moved_to`.
    pub(crate) fn note_placeholder(
        &self,
        claim: &Claim,
        name: Name,
        version: Version,
        moved_to: Identity,
        now: StoreTime,
    ) {
        let Some(limits) = claim.terms.strangers else { return };

        // The pointer is needed as long as the claim's own key or the key that it leads to exists.
        let keys = BTreeSet::from([Identity::of(&claim.subject), moved_to]);
        let item = Item {
            name: name.0.to_vec(),
            version: version.0,
            droppable_from_us: now.plus(STRANGERS_PLACEHOLDER_REST).0,
            due_at_us: now.plus(REFUSED_KEPT + GONE).0,
            keys: keys.into_iter().map(|key| key.0.to_vec()).collect(),
            label: None,
        };

        // Allow three times the key limit: that limit applies to each of three kinds of
        // unauthenticated keys, and the pointers of all kinds share one eviction queue.
        let items_max = 3 * limits.keys_max;
        let id = QueueId::of(&claim.subject, Queue::Pointers);
        self.lock().add(id, items_max, item);
    }

    /// Whether a completed key may enter the search index. A quota applies to unauthenticated
    /// senders' keys that the upstream has not confirmed with a success.
    pub(crate) fn may_index(&self, name: Name, record: &Record) -> bool {
        if record.leftover().is_none() {
            return true;
        }
        let Some(limits) = record.terms.strangers else { return true };

        let share = Share {
            namespace: &record.subject.namespace,
            rule: &record.subject.rule,
            lifetime: record.expires_at().since(record.changed_at),
        };
        self.index_quota.admit(share, &name.0, limits.keys_max, record.changed_at)
    }

    /// Adds unauthenticated senders' new keys and key pointers to the eviction queues in the store.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call writes the rest.
    pub async fn flush(&self) -> Result<(), StoreError> {
        let Batches(unwritten) = self.lock().unwritten.take();

        let mut result = Ok(());
        for (id, mut batch) in unwritten {
            let count_before = batch.items.len();
            let written = self.append_to_queue(id, &mut batch).await;
            let appended = count_before - batch.items.len();

            let mut state = self.lock();
            state.add_growth(id, appended, batch.items_max);
            state.put_back(id, batch);
            result = result.and(written);
        }
        result
    }

    /// Trims the eviction queues that this server has made longer. Without such queues, it does not
    /// ask the store.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call goes on.
    pub async fn trim_grown(&self) -> Result<(), StoreError> {
        let due = std::mem::take(&mut self.lock().due);

        let mut result = Ok(());
        for id in due {
            let trimmed = self.trim_queue(id).await;
            if trimmed != Ok(trim::Length::WithinLimit) {
                self.lock().due.insert(id);
            }
            result = result.and(trimmed.map(drop));
        }
        result
    }

    /// Trims all eviction queues, also those of servers that have stopped, and removes their
    /// expired items.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn trim_all(&self) -> Result<(), StoreError> {
        let all = self.queue_ids().await?;
        self.lock().due.extend(all);
        self.trim_grown().await
    }

    /// How many keys of unauthenticated senders this server has evicted since its start, by rule
    /// and kind.
    #[must_use]
    pub fn dropped_keys(&self) -> Vec<DroppedKeys> {
        let mut all = Vec::new();
        for (rule, counts) in &self.lock().dropped {
            for (leftover, count) in counts {
                all.push(DroppedKeys { rule: rule.clone(), leftover: *leftover, count: *count });
            }
        }
        all
    }

    /// How many queue items the full buffer has dropped. These are not evicted keys.
    pub(crate) fn overflow(&self) -> Dropped {
        self.lock().unwritten.dropped("stranger_queues")
    }

    fn lock(&self) -> MutexGuard<'_, EvictionState> {
        self.state.lock()
    }
}

impl EvictionState {
    /// Buffers `item` for the queue `id`, whose limit is `items_max`. A full buffer drops the item.
    fn add(&mut self, id: QueueId, items_max: u32, item: Item) {
        if let Some(Batches(batches)) = self.unwritten.admit() {
            let batch = batches.entry(id).or_default();
            batch.items_max = items_max;
            batch.items.push(item);
        }
    }

    /// Counts the items that this server has `appended` to a queue, and schedules a trim once they
    /// are many.
    fn add_growth(&mut self, id: QueueId, appended: usize, items_max: u32) {
        let growth = self.growth.entry(id).or_default();
        *growth += appended;

        if *growth > items_max as usize / GROWTH_DIVISOR {
            self.growth.remove(&id);
            self.due.insert(id);
        }
    }

    /// Returns to the buffer the items that a flush could not write.
    fn put_back(&mut self, id: QueueId, batch: Batch) {
        for item in batch.items {
            self.add(id, batch.items_max, item);
        }
        self.set_refusing(id, batch.refuses_when_full);
    }

    /// Sets whether the queue `id` refuses new keys at its limit, instead of evicting old ones. The
    /// flag is stored with the queue's buffered items, so this does nothing if there are none.
    fn set_refusing(&mut self, id: QueueId, refuses_when_full: bool) {
        if let Some(batch) = self.unwritten.items_mut().0.get_mut(&id) {
            batch.refuses_when_full = refuses_when_full;
        }
    }

    fn count_dropped(&mut self, rule: &str, leftover: Leftover, count: u64) {
        let has_room = self.dropped.len() < RULES_MAX || self.dropped.contains_key(rule);
        let rule = if has_room { rule } else { NO_RULE };
        *self.dropped.entry(rule.to_owned()).or_default().entry(leftover).or_default() += count;
    }
}
