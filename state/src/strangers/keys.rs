//! Deletes the keys of unauthenticated senders (*strangers*) that leave an eviction queue, so that forged webhooks
//! cannot fill the store. Also takes them out of the index of keys by label.

use latchkey_core::key::identity::Identity;
use latchkey_core::label;
use latchkey_core::operation::Seen;
use latchkey_core::record::counter::Counts;
use latchkey_core::record::{Fence, Record};
use latchkey_core::time::StoreTime;
use tracing::warn;

use super::Strangers;
use super::queue::Item;
use super::records::name_from;
use super::trim::Taken;
use crate::formats::records::{VersionedRecord, unlisted_version};
use crate::labels::DroppedKey;
use crate::{Change, Name, StoreError, SwapResult, Swapped, Version, Write};

impl Strangers {
    pub(super) async fn drop_keys(&self, keys: &[&Taken]) -> Result<(), StoreError> {
        let found = self.read_records(keys.iter().map(|key| key.name).collect()).await?;
        let (mut dropping, mut writes, mut gone) = (Vec::new(), Vec::new(), Vec::new());
        for key in keys {
            let now = self.side_data.clocks.estimate(&key.name).now;
            // Leave expired records to the expiry sweep, which tells operators of keys that expired unresolved.
            let live = found.get(&key.name).filter(|stored| now <= stored.record.expires_at());
            match live {
                // Never evict a webhook event that is blocked by an unknown outcome, even if an older server
                // version has queued it for eviction.
                Some(stored) if key.item.is_of(stored.version) && stored.record.is_held_event() => {
                }
                Some(VersionedRecord { version, record }) if key.item.is_of(*version) => {
                    let expired_unresolved = record.is_missed_if_dropped().into();
                    let counts = Counts { expired_unresolved, ..Counts::default() };
                    let deletion = Write::decided_at(now, key.name, Some(*version), Change::Delete);
                    writes.push(Write { counts, ..deletion });
                    dropping.push((key, record));
                }
                Some(VersionedRecord { record, .. }) => {
                    // Another request has taken the key. If its label differs, remove the key from
                    // the index of the old label's keys.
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
                Ok(SwapResult { result: Swapped::Void, .. }) => {
                    result = Err(StoreError::void_write())
                }
                Err(error) => result = Err(error),
            }
        }
        self.labels.remove_dropped(&gone).await.and(result)
    }

    fn report_dropped(&self, record: &Record) {
        let subject = &record.subject;
        if let Some(leftover) = record.leftover() {
            self.lock().count_dropped(&subject.rule, leftover, 1);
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
}

impl Item {
    /// Whether the record with this `version` is still the one that was queued for eviction.
    pub(super) fn is_of(&self, version: Version) -> bool {
        let queued = Version(self.version);
        version == queued || version == unlisted_version(queued)
    }
}

impl Taken {
    /// The key to remove from the index of keys by label, given that its record is gone at `now`.
    fn in_label(&self, now: StoreTime) -> Option<DroppedKey> {
        let label = self.item.label.as_ref()?;
        if label.outlives_key && now.0 > self.item.due_at_us {
            return None;
        }
        Some(DroppedKey {
            history: name_from(&label.history)?,
            identity: Identity(self.name.0),
            last_seen: Seen { fence: Fence(label.fence), revision: label.revision },
        })
    }
}
