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

/// What to remove for a key that leaves its queue.
enum Eviction<'a> {
    Nothing,
    /// The record is gone, has expired or has another label by now. So the key only leaves the
    /// history of the label with which it was queued.
    OnlyFromLabel,
    /// The record is deleted, and then the key leaves its label's history.
    Record(&'a VersionedRecord),
}

impl Strangers {
    /// Deletes the record of each of `keys`, unless it has changed since it was queued. Returns
    /// the size of the records that it has read.
    pub(super) async fn drop_keys(&self, keys: &[&DequeuedItem]) -> Result<usize, StoreError> {
        let names = keys.iter().map(|key| key.name).collect();
        let (records, bytes) = self.read_and_measure(names).await?;

        let mut evicting = Vec::new();
        let mut deletions = Vec::new();
        let mut leaving_labels = Vec::new();
        for key in keys {
            let now = self.side_data.clocks.estimate(&key.name).now;
            match key.eviction(records.get(&key.name), now) {
                Eviction::Nothing => {}
                Eviction::OnlyFromLabel => leaving_labels.extend(key.label_entry(now)),
                Eviction::Record(stored) => {
                    deletions.push(deletion(key.name, stored, now));
                    evicting.push((key, &stored.record));
                }
            }
        }

        let answers = self.swap_records(deletions).await;

        let mut result = Ok(bytes);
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
                upstream_key = record.candidate.upstream_key,
                "dropped a key with an unknown outcome, because its rule has reached \
                 `stranger_keys_max`. A retry will run. Check the request in your service"
            );
        }
    }
}

/// The write that evicts the `stored` record. If the key may have had an effect, that counts like
/// its expiry without a result.
fn deletion(name: Name, stored: &VersionedRecord, now: StoreTime) -> Write {
    let expired_unresolved = stored.record.is_missed_if_dropped().into();
    let counts = Counts { expired_unresolved, ..Counts::default() };
    Write { counts, ..Write::decided_at(now, name, Some(stored.version), Change::Delete) }
}

impl DequeuedItem {
    /// Decides what to remove, given the record that is `stored` under this key's name.
    fn eviction<'a>(&self, stored: Option<&'a VersionedRecord>, now: StoreTime) -> Eviction<'a> {
        let Some(stored) = stored else { return Eviction::OnlyFromLabel };

        // Leave expired records to the expiry sweep, which tells operators of keys that expired
        // unresolved.
        if now > stored.record.expires_at() {
            return Eviction::OnlyFromLabel;
        }

        if !self.item.matches_version(stored.version) {
            // Another request has taken the key.
            let queued = self.item.label.as_ref().and_then(|label| name_from(&label.index_entry));
            let current = label::history_name(&stored.record.subject).map(Name);
            return if queued == current { Eviction::Nothing } else { Eviction::OnlyFromLabel };
        }

        // Never evict a webhook event that is blocked by an unknown outcome, even if an older
        // server version has queued it for eviction.
        if stored.record.is_held_event() {
            return Eviction::Nothing;
        }
        Eviction::Record(stored)
    }

    /// The key to remove from the index of keys by label, given that its record is gone at `now`.
    fn label_entry(&self, now: StoreTime) -> Option<DroppedKey> {
        let label = self.item.label.as_ref()?;
        if label.outlives_key && now.0 > self.item.due_at_us {
            // The key has expired normally, and may have had an effect. So its label must still
            // list it.
            return None;
        }

        Some(DroppedKey {
            history: name_from(&label.index_entry)?,
            identity: Identity(self.name.0),
            last_seen: Seen { fence: Fence(label.fence), revision: label.revision },
        })
    }
}
