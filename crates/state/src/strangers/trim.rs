//! Limits what unauthenticated senders leave in the store. Takes the oldest and the expired items
//! out of an eviction queue, and deletes their records or placeholders (pointers to records).
//!
//! Every delete compares the item's version, so several servers can trim one queue at once. Items
//! leave the queue only after these deletes, so the next trim finishes a trim that has failed.

use futures_util::future::try_join_all;
use latchkey_core::time::StoreTime;

use super::Strangers;
use super::full::Outdated;
use super::queue::{Item, QueueId, StoredBatch};
use super::records::{STEP_ITEMS, name_from};
use crate::stores::Step;
use crate::{Name, StoreError};

/// How many requests to the store run at once. Eviction must keep up with the new keys of many
/// gateways.
const STEPS_AT_ONCE: usize = 4;

/// Whether an eviction queue is within its limit after a trim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Length {
    WithinLimit,
    /// The eviction queue's oldest items cannot all be evicted yet, or the queue is full of webhook
    /// events with an unknown outcome, which are never evicted.
    TooLong,
}

/// An item that leaves its eviction queue.
#[derive(Debug)]
pub(super) struct DequeuedItem {
    /// The index in [`Plan::changed_entries`] of the stored batch that contained this eviction
    /// queue item.
    pub(super) entry_index: usize,
    pub(super) name: Name,
    pub(super) item: Item,
}

/// What a trim removes from an eviction queue.
struct Plan {
    dequeued: Vec<DequeuedItem>,
    /// The eviction queue's stored batches that lose items, with the items that stay.
    changed_entries: Vec<StoredBatch>,
    length: Length,
}

impl Plan {
    /// Plans which items leave an eviction queue: the expired, the oldest beyond `items_max`, and
    /// the `outdated`, whose records have changed or expired. No item leaves before its
    /// `droppable_from_us`.
    fn new(entries: Vec<StoredBatch>, items_max: u32, outdated: &Outdated, now: StoreTime) -> Self {
        let item_count: usize = entries.iter().map(|entry| entry.batch.items.len()).sum();
        let mut excess = item_count.saturating_sub(items_max as usize);

        let mut dequeued = Vec::new();
        let mut changed_entries = Vec::new();
        let mut length = Length::WithinLimit;
        for mut entry in entries {
            let count_before = entry.batch.items.len();

            for item in std::mem::take(&mut entry.batch.items) {
                // The items come oldest first, so the first `excess` of them are over the limit.
                let is_excess = excess > 0;
                excess = excess.saturating_sub(1);

                let should_go = is_excess || now.0 > item.due_at_us || outdated.contains(&item);
                let may_go = now.0 >= item.droppable_from_us;
                if should_go && may_go {
                    if let Some(name) = name_from(&item.name) {
                        let entry_index = changed_entries.len();
                        dequeued.push(DequeuedItem { entry_index, name, item });
                    }
                    continue;
                }

                if is_excess {
                    length = Length::TooLong;
                }
                entry.batch.items.push(item);
            }

            if entry.batch.items.len() < count_before {
                changed_entries.push(entry);
            }
        }

        Self { dequeued, changed_entries, length }
    }
}

impl Strangers {
    /// Evicts the records and pointers that must leave the queue `id`, and then takes their items
    /// out of it. Returns whether the queue is now within its limit.
    pub(super) async fn trim_queue(&self, id: QueueId) -> Result<Length, StoreError> {
        let now = self.side_data.moment().now;
        // Counting a full queue reads all of its records, so do not repeat a recent count.
        if self.was_just_full(id, now) {
            return Ok(Length::TooLong);
        }

        let entries = self.read_queue(id).await?;
        // Each entry has a copy of the rule's settings, and the newest copy applies.
        let items_max = entries.last().map_or(0, |entry| entry.batch.items_max);
        let refuses_when_full = entries.last().is_some_and(|entry| entry.batch.refuses_when_full);

        let plan = if refuses_when_full {
            let outdated = self.count_held(id, &entries, items_max, now).await?;
            // This queue has webhook events with an unknown outcome. It never evicts an item for
            // its length, so it gets no limit here.
            Plan::new(entries, u32::MAX, &outdated, now)
        } else {
            self.mark_not_full(id);
            Plan::new(entries, items_max, &Outdated::default(), now)
        };

        let needed_placeholders = self.drop_in_steps(&plan.dequeued).await?;

        let are_replaced = self.replace_batches(&plan.changed_entries).await?;
        let mut state = self.lock();
        for placeholder in needed_placeholders {
            // Queue the key pointer again only if this server removed it from the eviction queue.
            // If another server was first, that server queues the pointer.
            if are_replaced.get(placeholder.entry_index) == Some(&true) {
                state.add(id, items_max, placeholder.item);
            }
        }

        Ok(if state.full.contains_key(&id) { Length::TooLong } else { plan.length })
    }

    /// Runs [`Self::drop_items`] for all of `items`, several steps at once.
    async fn drop_in_steps(&self, items: &[DequeuedItem]) -> Result<Vec<DequeuedItem>, StoreError> {
        let mut needed_placeholders = Vec::new();
        let mut step = Step::new(STEP_ITEMS * STEPS_AT_ONCE);
        let mut rest = items;
        while !rest.is_empty() {
            let (group, later) = rest.split_at(step.entries_to_read().min(rest.len()));
            rest = later;

            let requests: Vec<_> =
                group.chunks(STEP_ITEMS).map(|chunk| self.drop_items(chunk)).collect();
            let mut bytes = 0;
            for (placeholders, record_bytes) in try_join_all(requests).await? {
                needed_placeholders.extend(placeholders);
                bytes += record_bytes;
            }
            step.add(group.len(), bytes);
            step = step.next();
        }
        Ok(needed_placeholders)
    }

    /// Evicts the records and key pointers in `items`. Returns the pointers that their keys still
    /// need, and the size of the records.
    async fn drop_items(
        &self,
        items: &[DequeuedItem],
    ) -> Result<(Vec<DequeuedItem>, usize), StoreError> {
        let (keys, placeholders): (Vec<_>, Vec<_>) =
            items.iter().partition(|dequeued| dequeued.item.is_record());
        let record_bytes = self.drop_keys(&keys).await?;
        Ok((self.drop_placeholders(&placeholders).await?, record_bytes))
    }
}
