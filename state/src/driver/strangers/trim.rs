//! Takes the oldest and the expired items out of a queue, and deletes their records or marks.
//!
//! Every delete compares the item's version, so several servers can trim one queue at once. Items leave
//! the queue last, so the next try finishes a trim that has failed.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use latchkey_core::key::identity::Identity;
use latchkey_core::label;
use latchkey_core::operation::Seen;
use latchkey_core::record::counter::Counts;
use latchkey_core::record::{Fence, Record, State};
use latchkey_core::strangers::REFUSED_KEPT_US;
use latchkey_core::time::StoreTime;
use tracing::warn;

use super::GONE_US;
use super::queue::{Item, QueueId, too_late};
use crate::driver::labels::DroppedKey;
use crate::driver::waiting::unlisted_version;
use crate::driver::{Driver, Text, stored};
use crate::{Name, StoreError, SwapResult, Swapped, Version, Write};

/// The most items in one request to the store, and how many such requests run at once. Keys must go as
/// fast as many gateways can bring them.
const STEP_ITEMS: usize = 250;
const STEPS_AT_ONCE: usize = 4;

/// A mark that is still needed stays in its queue at least this long before the next look, in µs.
const MARK_PAUSE_US: u64 = 5_000_000;

/// A queue after a trim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Length {
    WithinLimit,
    /// Some of its oldest items cannot be dropped yet.
    TooLong,
}

/// An item that leaves its queue.
#[derive(Debug)]
struct Taken {
    /// The place of its entry among those that change.
    entry: usize,
    name: Name,
    item: Item,
}

/// What a mark's keys say about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum MarkUse {
    /// Its keys are gone.
    None,
    /// A key has no confirmation yet, and will be gone at this time.
    Until(StoreTime),
    /// A key stays for its whole retention, and so does the mark.
    Lasting,
}

impl Driver {
    pub(super) async fn trim_queue(&self, id: QueueId) -> Result<Length, StoreError> {
        let entries = self.read_queue(id).await?;
        let now = self.moment().now;
        let items_max = entries.last().map_or(0, |entry| entry.batch.items_max);
        let items: usize = entries.iter().map(|entry| entry.batch.items.len()).sum();
        let mut excess = items.saturating_sub(items_max as usize);
        let (mut length, mut changed, mut taken) = (Length::WithinLimit, Vec::new(), Vec::new());
        for mut entry in entries {
            let count_before = entry.batch.items.len();
            for item in std::mem::take(&mut entry.batch.items) {
                let is_excess = excess > 0;
                excess = excess.saturating_sub(1);
                if now.0 >= item.droppable_from_us && (is_excess || now.0 > item.due_at_us) {
                    let name = name(&item.name);
                    taken.extend(name.map(|name| Taken { entry: changed.len(), name, item }));
                    continue;
                }
                if is_excess {
                    length = Length::TooLong;
                }
                entry.batch.items.push(item);
            }
            if entry.batch.items.len() < count_before {
                changed.push(entry);
            }
        }
        let mut needed_marks = Vec::new();
        for group in taken.chunks(STEP_ITEMS * STEPS_AT_ONCE) {
            let steps = group.chunks(STEP_ITEMS).map(|step| self.drop_items(step));
            needed_marks
                .extend(try_join_all(steps.collect::<Vec<_>>()).await?.into_iter().flatten());
        }
        let are_replaced = self.replace_batches(&changed).await?;
        let mut notes = self.leftovers.lock();
        for mark in needed_marks {
            // Otherwise the server that has replaced the entry queues the mark again.
            if are_replaced.get(mark.entry) == Some(&true) {
                notes.add(id, items_max, mark.item);
            }
        }
        Ok(length)
    }

    /// Returns the marks that are still needed.
    async fn drop_items(&self, step: &[Taken]) -> Result<Vec<Taken>, StoreError> {
        let (keys, marks): (Vec<_>, Vec<_>) =
            step.iter().partition(|taken| taken.item.keys.is_empty());
        self.drop_keys(&keys).await?;
        self.drop_marks(&marks).await
    }

    async fn drop_keys(&self, keys: &[&Taken]) -> Result<(), StoreError> {
        let found = self.read_records(keys.iter().map(|key| key.name).collect()).await?;
        let (mut dropping, mut writes, mut gone) = (Vec::new(), Vec::new(), Vec::new());
        for key in keys {
            let now = self.clocks.estimate(&key.name).now;
            // The sweep drops expired records, and tells operators of those that matter.
            let live = found.get(&key.name).filter(|(_, record)| now <= record.expires_at());
            match live {
                Some((version, record)) if key.is_unchanged(*version) => {
                    let expired_unresolved = record.is_missed_if_dropped().into();
                    let counts = Counts { expired_unresolved, ..Counts::default() };
                    let deletion = Text::Delete.write(key.name, now);
                    writes.push(Write { expected: Some(*version), counts, ..deletion });
                    dropping.push((key, record));
                }
                Some((_, record)) => {
                    // Another delivery has taken the key. It may have brought another label.
                    let history = label::history_name(&record.subject).map(Name);
                    gone.extend(key.in_label(now).filter(|old| Some(old.history) != history));
                }
                None => gone.extend(key.in_label(now)),
            }
        }
        let mut result = Ok(());
        for ((key, record), answer) in dropping.into_iter().zip(self.swap_records(writes).await) {
            match answer {
                Ok(SwapResult { result: Swapped::Done, now }) => {
                    self.report_dropped(record);
                    gone.extend(key.in_label(now));
                }
                Ok(SwapResult { result: Swapped::Changed(_), .. }) => {}
                Ok(SwapResult { result: Swapped::Void, .. }) => result = Err(too_late()),
                Err(error) => result = Err(error),
            }
        }
        self.remove_from_labels(&gone).await.and(result)
    }

    fn report_dropped(&self, record: &Record) {
        let subject = &record.subject;
        if let Some(leftover) = record.leftover() {
            self.leftovers.lock().count_dropped(&subject.rule, leftover, 1);
        }
        if record.is_missed_if_dropped() {
            warn!(
                namespace = subject.namespace,
                rule = subject.rule,
                request_id = subject.request_id,
                label = subject.label,
                upstream_key = record.candidate.derived_key,
                "dropped a key with an unknown outcome, because its rule has reached `stranger_keys_max`. \
                 A retry will run. Check the request in your service"
            );
        }
    }

    /// Returns the marks that are still needed, with their next times.
    async fn drop_marks(&self, marks: &[&Taken]) -> Result<Vec<Taken>, StoreError> {
        let keys = marks.iter().flat_map(|mark| &mark.item.keys);
        let records = self.read_records(keys.filter_map(|key| name(key)).collect()).await?;
        // Only the latest version of a mark can still be in the store.
        let latest: BTreeMap<Name, &Taken> = marks.iter().map(|mark| (mark.name, *mark)).collect();
        let (mut asked, mut writes) = (Vec::new(), Vec::new());
        for mark in latest.into_values() {
            let now = self.clocks.estimate(&mark.name).now;
            let mut mark_use = MarkUse::None;
            for key in &mark.item.keys {
                if let Some((_, record)) = name(key).and_then(|key| records.get(&key)) {
                    mark_use = mark_use.max(MarkUse::by(record, now));
                }
            }
            let expected = Some(Version(mark.item.version));
            writes.push(match mark_use {
                MarkUse::None => Write { expected, ..Text::Delete.write(mark.name, now) },
                MarkUse::Until(_) => Write::check(mark.name, expected),
                MarkUse::Lasting => continue,
            });
            asked.push((mark, mark_use));
        }
        let mut needed = Vec::new();
        for ((mark, mark_use), answer) in asked.into_iter().zip(self.swap_records(writes).await) {
            let answer = answer?;
            match (answer.result, mark_use) {
                (Swapped::Void, _) => return Err(too_late()),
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

    /// The records that the store has under `names`, also expired ones.
    async fn read_records(
        &self,
        names: BTreeSet<Name>,
    ) -> Result<BTreeMap<Name, (Version, Record)>, StoreError> {
        let checks = names.iter().map(|name| Write::check(*name, None)).collect();
        let mut records = BTreeMap::new();
        for (name, answer) in names.into_iter().zip(self.swap_records(checks).await) {
            if let Swapped::Changed(Some(value)) = answer?.result
                && let Some(record) = stored::read(&name, &value).ok().and_then(|it| it.record())
            {
                records.insert(name, (value.version, record));
            }
        }
        Ok(records)
    }
}

impl Taken {
    /// Whether the record with this `version` is still the one that was queued.
    fn is_unchanged(&self, version: Version) -> bool {
        let queued = Version(self.item.version);
        version == queued || version == unlisted_version(queued)
    }

    /// What to take out of a label's history, if the key is gone at `now`.
    fn in_label(&self, now: StoreTime) -> Option<DroppedKey> {
        let label = self.item.label.as_ref()?;
        if label.outlives_key && now.0 > self.item.due_at_us {
            return None;
        }
        Some(DroppedKey {
            history: name(&label.history)?,
            identity: Identity(self.name.0),
            last_seen: Seen { fence: Fence(label.fence), revision: label.revision },
        })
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

fn name(bytes: &[u8]) -> Option<Name> {
    bytes.try_into().ok().map(Name)
}
