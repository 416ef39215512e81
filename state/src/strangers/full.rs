//! Finds out whether a rule has reached its limit of webhook events that are blocked by an unknown outcome.
//!
//! A queue tracks these events, but still lists those that an operator has since resolved or released. So when
//! the queue reaches the limit, the events' records are read to count those that are still blocked.

use std::collections::BTreeSet;

use latchkey_core::operation::Claim;
use latchkey_core::retention::strangers::Leftover;
use latchkey_core::time::{SECOND_US, StoreTime};
use tracing::{info, warn};

use super::Strangers;
use super::queue::{Item, Queue, QueueId, StoredBatch};
use super::records::{STEP_ITEMS, name_from};
use crate::StoreError;

/// How often a rule's webhook events with an unknown outcome are recounted while they are at their limit, in
/// µs. Counting reads all of their records.
const LOOK_EVERY_US: u64 = 5 * SECOND_US;

/// The storage name and version of each webhook event whose record has changed or expired since it was queued
/// for eviction.
pub(super) type Outdated = BTreeSet<(Vec<u8>, u64)>;

/// When a rule was found at its limit of webhook events with an unknown outcome, and how many it had.
#[derive(Clone, Copy, Debug)]
pub(super) struct Look {
    at: StoreTime,
    held: u32,
}

impl Strangers {
    /// Whether the rule has too many webhook events with an unknown outcome for `claim` to create a key. Uses the
    /// claim's limit, which may have been raised since the events were counted.
    pub(crate) fn is_full(&self, claim: &Claim) -> bool {
        let limit = claim.terms.strangers.filter(|it| it.refuses_when_full(Leftover::Held));
        limit.is_some_and(|limit| {
            let id = QueueId::of(&claim.subject, Queue::Keys(Leftover::Held));
            self.lock().full.get(&id).is_some_and(|look| look.held >= limit.keys_max)
        })
    }

    /// Whether a recent count found this queue of webhook events with an unknown outcome at its limit.
    pub(super) fn was_just_full(&self, id: QueueId, now: StoreTime) -> bool {
        self.lock().full.get(&id).is_some_and(|look| now.since(look.at) < LOOK_EVERY_US)
    }

    /// Records whether a rule's queue of webhook events with an unknown outcome is at its limit. Returns the
    /// events that no longer count towards the limit, because their records have changed or expired.
    pub(super) async fn count_held(
        &self,
        id: QueueId,
        entries: &[StoredBatch],
        items_max: u32,
        now: StoreTime,
    ) -> Result<Outdated, StoreError> {
        let items: Vec<&Item> = entries.iter().flat_map(|entry| &entry.batch.items).collect();
        let (mut outdated, mut held, mut subject) = (Outdated::new(), 0, None);
        let may_be_full = items.len() >= items_max as usize;
        for step in items.chunks(STEP_ITEMS).filter(|_| may_be_full) {
            let names = step.iter().filter_map(|item| name_from(&item.name));
            let records = self.read_records(names.collect()).await?;
            for item in step {
                let stored = name_from(&item.name).and_then(|name| records.get(&name));
                match stored.filter(|it| item.is_of(it.version) && now <= it.record.expires_at()) {
                    Some(stored) => {
                        held += 1;
                        subject.get_or_insert_with(|| stored.record.subject.clone());
                    }
                    None => drop(outdated.insert((item.name.clone(), item.version))),
                }
            }
        }
        match subject.filter(|_| held >= items_max) {
            Some(subject) => {
                if self.lock().full.insert(id, Look { at: now, held }).is_none() {
                    warn!(
                        namespace = subject.namespace,
                        rule = subject.rule,
                        held,
                        "new events get 503, because their rule has `stranger_keys_max` held events. Decide them"
                    );
                }
            }
            None => self.note_room(id),
        }
        Ok(outdated)
    }

    pub(super) fn note_room(&self, id: QueueId) {
        if self.lock().full.remove(&id).is_some() {
            info!("a rule that had too many held events takes new events again");
        }
    }
}
