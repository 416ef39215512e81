//! Deletes the keys of unauthenticated senders that leave an eviction queue, so that forged
//! webhooks cannot fill the store. Also takes them out of the index of keys by label.
//!
//! The server queues each such key with the version of its record. A key leaves its queue when the
//! queue is too long, or when the key expires. A *label* is the user's own name for an operation,
//! such as an order number, and its *history* is its entry in that index.

use latchkey_core::key::identity::Identity;
use latchkey_core::label;
use latchkey_core::operation::Seen;
use latchkey_core::record::counter::Counts;
use latchkey_core::record::{Fence, Record};
use latchkey_core::time::StoreTime;
use tracing::warn;

use super::Strangers;
use super::records::name_from;
use super::trim::DequeuedItem;
use crate::formats::records::VersionedRecord;
use crate::labels::DroppedKey;
use crate::{Change, Name, StoreError, SwapResult, Swapped, Write};

impl Strangers {
    /// Deletes the record of each of `keys`, unless it has changed since it was queued.
    pub(super) async fn drop_keys(&self, keys: &[&DequeuedItem]) -> Result<(), StoreError> {
        let records = self.read_records(keys.iter().map(|key| key.name).collect()).await?;

        let mut evicting = Vec::new();
        let mut deletions = Vec::new();
        let mut leaving_labels = Vec::new();
        for key in keys {
            let now = self.side_data.clocks.estimate(&key.name).now;

            // Leave expired records to the expiry sweep, which tells operators of keys that expired
            // unresolved.
            let live = records.get(&key.name).filter(|stored| now <= stored.record.expires_at());
            let Some(VersionedRecord { version, record }) = live else {
                leaving_labels.extend(key.label_entry(now));
                continue;
            };

            if !key.item.matches_version(*version) {
                // Another request has taken the key. If its label differs, remove the key from
                // the index of the old label's keys.
                let history = label::history_name(&record.subject).map(Name);
                if let Some(old) = key.label_entry(now)
                    && Some(old.history) != history
                {
                    leaving_labels.push(old);
                }
                continue;
            }

            // Never evict a webhook event that is blocked by an unknown outcome, even if an older
            // server version has queued it for eviction.
            if record.is_held_event() {
                continue;
            }

            // Dropping a key that may have had an effect counts like its expiry without a result.
            let expired_unresolved = record.is_missed_if_dropped().into();
            let counts = Counts { expired_unresolved, ..Counts::default() };
            let deletion = Write::decided_at(now, key.name, Some(*version), Change::Delete);
            deletions.push(Write { counts, ..deletion });
            evicting.push((key, record));
        }

        let answers = self.swap_records(deletions).await;

        let mut result = Ok(());
        for ((key, record), answer) in evicting.into_iter().zip(answers) {
            match answer {
                Ok(SwapResult { result: Swapped::Done, now }) => {
                    self.report_dropped(record);
                    leaving_labels.extend(key.label_entry(now));
                }
                // The record has changed since it was read, so the key stays.
                Ok(SwapResult { result: Swapped::Changed(_), .. }) => {}
                Ok(SwapResult { result: Swapped::Void, .. }) => {
                    result = Err(StoreError::void_write());
                }
                Err(error) => result = Err(error),
            }
        }

        // Update the labels even if a deletion has failed.
        self.labels.remove_dropped(&leaving_labels).await?;
        result
    }

    /// Counts an evicted key for the metrics, and logs a warning if its outcome was unknown.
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
                "dropped a key with an unknown outcome, because its rule has reached \
                 `stranger_keys_max`. A retry will run. Check the request in your service"
            );
        }
    }
}

impl DequeuedItem {
    /// The key to remove from the index of keys by label, given that its record is gone at `now`.
    fn label_entry(&self, now: StoreTime) -> Option<DroppedKey> {
        let label = self.item.label.as_ref()?;
        if label.outlives_key && now.0 > self.item.due_at_us {
            // The key has expired normally, and may have had an effect. So its label must still
            // list it.
            return None;
        }

        Some(DroppedKey {
            history: name_from(&label.history)?,
            identity: Identity(self.name.0),
            last_seen: Seen { fence: Fence(label.fence), revision: label.revision },
        })
    }
}
