//! Finds out whether a rule for unauthenticated senders (*strangers*) has reached its limit of
//! *held* webhook events: those that are blocked by an unknown outcome.
//!
//! A queue tracks these events, but still lists those that an operator has since resolved or
//! released. So when the queue reaches the limit, the events' records are read to count those that
//! are still blocked.
//!
//! The server limits what such senders can store, but never evicts a held event, because its next
//! delivery would run again. So a rule that is *full* of them refuses new events instead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use latchkey_core::operation::Claim;
use latchkey_core::record::{Record, Subject};
use latchkey_core::retention::strangers::Leftover;
use latchkey_core::time::StoreTime;
use tracing::{info, warn};

use super::Strangers;
use super::queue::{Item, Queue, QueueId, StoredBatch};
use super::records::{STEP_ITEMS, name_from};
use crate::formats::records::VersionedRecord;
use crate::{Name, StoreError};

/// How often a rule's webhook events with an unknown outcome are recounted while they are at their
/// limit. Counting reads all of their records.
const RECOUNT_INTERVAL: Duration = Duration::from_secs(5);

/// The storage name and version of each webhook event whose record has changed or expired since it
/// was queued for eviction.
#[derive(Default)]
pub(super) struct Outdated(BTreeSet<(Vec<u8>, u64)>);

impl Outdated {
    fn insert(&mut self, item: &Item) {
        self.0.insert((item.name.clone(), item.version));
    }

    pub(super) fn contains(&self, item: &Item) -> bool {
        // The set is usually empty, which saves cloning the name.
        !self.0.is_empty() && self.0.contains(&(item.name.clone(), item.version))
    }
}

/// When a rule was found at its limit of webhook events with an unknown outcome, and how many it
/// had.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeldCount {
    at: StoreTime,
    held: u32,
}

impl Strangers {
    /// Whether the rule has too many webhook events with an unknown outcome for `claim` to create a
    /// key. Uses the claim's limit, which may have been raised since the events were counted.
    pub(crate) fn is_full(&self, claim: &Claim) -> bool {
        let Some(limits) = claim.terms.strangers else { return false };
        if !limits.refuses_when_full(Leftover::Held) {
            return false;
        }

        let id = QueueId::of(&claim.subject, Queue::Keys(Leftover::Held));
        self.lock().full.get(&id).is_some_and(|count| count.held >= limits.keys_max)
    }

    /// Whether a recent count found this queue of webhook events with an unknown outcome at its
    /// limit.
    pub(super) fn was_just_full(&self, id: QueueId, now: StoreTime) -> bool {
        self.lock().full.get(&id).is_some_and(|count| now.since(count.at) < RECOUNT_INTERVAL)
    }

    /// Records whether a rule's queue of webhook events with an unknown outcome is at its limit.
    /// Returns the events that no longer count towards the limit, because their records have
    /// changed or expired.
    pub(super) async fn count_held(
        &self,
        id: QueueId,
        entries: &[StoredBatch],
        items_max: u32,
        now: StoreTime,
    ) -> Result<Outdated, StoreError> {
        let items: Vec<&Item> = entries.iter().flat_map(|entry| &entry.batch.items).collect();
        if items.len() < items_max as usize {
            self.mark_not_full(id);
            return Ok(Outdated::default());
        }

        let mut outdated = Outdated::default();
        let mut held = 0;
        let mut first_held_subject = None;
        for step in items.chunks(STEP_ITEMS) {
            let names = step.iter().filter_map(|item| name_from(&item.name));
            let records = self.read_records(names.collect()).await?;

            for item in step {
                if let Some(record) = still_held(item, &records, now) {
                    held += 1;
                    first_held_subject.get_or_insert_with(|| record.subject.clone());
                } else {
                    outdated.insert(item);
                }
            }
        }

        match first_held_subject {
            Some(subject) if held >= items_max => {
                self.mark_full(id, HeldCount { at: now, held }, &subject);
            }
            Some(_) | None => self.mark_not_full(id),
        }
        Ok(outdated)
    }

    /// Remembers that a queue is full. `subject` names its namespace and rule in the log.
    fn mark_full(&self, id: QueueId, count: HeldCount, subject: &Subject) {
        let was_full = self.lock().full.insert(id, count).is_some();
        if !was_full {
            warn!(
                namespace = subject.namespace,
                rule = subject.rule,
                held = count.held,
                "new events get 503, because their rule has `stranger_keys_max` stuck events. \
                 Decide them"
            );
        }
    }

    pub(super) fn mark_not_full(&self, id: QueueId) {
        if self.lock().full.remove(&id).is_some() {
            info!("a rule that had too many stuck events takes new events again");
        }
    }
}

/// The record of the queued event `item`. `None` if it is missing from `records`, or has changed or
/// expired since it was queued.
fn still_held<'a>(
    item: &Item,
    records: &'a BTreeMap<Name, VersionedRecord>,
    now: StoreTime,
) -> Option<&'a Record> {
    let VersionedRecord { version, record } = records.get(&name_from(&item.name)?)?;
    let is_still_held = item.matches_version(*version) && now <= record.expires_at();
    is_still_held.then_some(record)
}
