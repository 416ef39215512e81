//! Finds double payments by comparing the keys that one client has used with the same label, such
//! as an order number.
//!
//! The label's *history*, an entry in the store, has a short *note* about each of these keys. A
//! note can lag behind, so the server also reads each key's record. `seen` caches the histories
//! that the current batch of operations has read.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use latchkey_core::key::identity::Identity;
use latchkey_core::label::LabelledKey;
use latchkey_core::label::recheck::LabelPeer;
use latchkey_core::label::second_success::second_successes;
use latchkey_core::record::{Record, Subject};
use tracing::warn;

use crate::duplicates::{Duplicate, Duplicates};
use crate::formats::records;
use crate::labels::{Labels, SeenHistories};
use crate::tables::side_data::SideData;
use crate::{Collection, Name, StoreError, Swapped, Write};

/// Detects that two keys with the same label have both paid.
///
/// **Durability: buffered in memory.** A server adds a second payment to the list of duplicates
/// within 1 s. After a crash in that time the payment is missing there, unless another payment with
/// the label follows.
#[derive(Debug)]
pub struct LabelGroups {
    side_data: SideData,
    labels: Arc<Labels>,
    paid_twice: AtomicU64,
}

/// Another key with the same label.
struct OtherKey {
    /// The note about the key, and whether the key still lacks a final result.
    peer: LabelPeer,
    /// `None` if the record is gone, or has another label by now.
    record: Option<Record>,
}

impl OtherKey {
    /// Prefers the `record`, which is more recent than the `note` in the label's history.
    fn new(identity: Identity, note: LabelledKey, record: Option<Record>) -> Self {
        let peer = match &record {
            Some(record) => {
                LabelPeer { note: LabelledKey::of(identity, record), is_open: record.unresolved() }
            }
            None => LabelPeer {
                note: LabelledKey { standing: note.standing.without_record(), ..note },
                is_open: false,
            },
        };
        Self { peer, record }
    }
}

impl LabelGroups {
    pub(crate) fn new(side_data: SideData, labels: Arc<Labels>) -> Self {
        Self { side_data, labels, paid_twice: AtomicU64::new(0) }
    }

    /// How many second payments with one label this server has added to the list of duplicates.
    #[must_use]
    pub fn paid_twice(&self) -> u64 {
        self.paid_twice.load(Ordering::Relaxed)
    }

    /// The other keys that were used with the same label as the key `own`. `subject` describes the
    /// request of `own`.
    pub(crate) async fn other_keys(
        &self,
        own: Identity,
        subject: &Subject,
        seen: &SeenHistories,
    ) -> Result<Vec<LabelPeer>, StoreError> {
        let keys = self.keys_with_records(own, subject, seen).await?;
        Ok(keys.into_iter().map(|key| key.peer).collect())
    }

    /// The keys other than `own` that the client of `subject` has used with its label, each with
    /// its record if that still exists.
    async fn keys_with_records(
        &self,
        own: Identity,
        subject: &Subject,
        seen: &SeenHistories,
    ) -> Result<Vec<OtherKey>, StoreError> {
        let mut notes = Vec::new();
        for history in self.labels.histories_in_batch(&[subject], seen).await {
            for note in history?.keys {
                if note.client == subject.client
                    && let Some(identity) = Identity::from_hex(&note.identity)
                    && identity != own
                {
                    notes.push((identity, note));
                }
            }
        }

        let identities: Vec<_> = notes.iter().map(|(identity, _)| *identity).collect();
        let records = self.live_records(&identities).await?;

        let mut keys = Vec::new();
        for ((identity, note), record) in notes.into_iter().zip(records) {
            let record = record.filter(|record| record.subject.has_label_of(subject));
            keys.push(OtherKey::new(identity, note, record));
        }
        Ok(keys)
    }

    /// Reads the record of each of `identities`. `None` if it is missing or has expired.
    async fn live_records(
        &self,
        identities: &[Identity],
    ) -> Result<Vec<Option<Record>>, StoreError> {
        if identities.is_empty() {
            return Ok(Vec::new());
        }

        let reads = identities.iter().map(|identity| Write::read(Name(identity.0), None)).collect();
        let answers = self.side_data.store.swap(Collection::Records, reads).await;
        let moment = self.side_data.moment();

        let mut live_records = Vec::new();
        for (identity, answer) in identities.iter().zip(answers) {
            let record = match answer?.result {
                // The read expects no entry, so the store returns an existing one as `Changed`.
                Swapped::Changed(Some(value)) => records::read(&Name(identity.0), &value)?.record(),
                Swapped::Changed(None) | Swapped::Done | Swapped::Void => None,
            };
            let live =
                record.filter(|record| !record.has_expired(moment.now, moment.is_clock_in_doubt));
            live_records.push(live);
        }
        Ok(live_records)
    }

    /// Compares each key that has succeeded since the last call with the other keys of its label,
    /// and adds the double payments to the list of duplicates.
    pub(crate) async fn flush(&self, duplicates: &Duplicates) -> Result<(), StoreError> {
        let mut successes = self.labels.take_successes_to_compare().into_iter();
        while let Some(identity) = successes.next() {
            match self.list_second_successes(identity, duplicates).await {
                // Skip a key with an unreadable entry, which would fail every later call too.
                Ok(()) | Err(StoreError::Unreadable(_)) => {}
                Err(error) => {
                    // Keep this key and all further ones for the next call.
                    self.labels.compare_later(identity);
                    successes.for_each(|further| self.labels.compare_later(further));
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Compares the key `identity` with the other keys of its label, and lists each double payment.
    async fn list_second_successes(
        &self,
        identity: Identity,
        duplicates: &Duplicates,
    ) -> Result<(), StoreError> {
        let record = self.live_records(&[identity]).await?.pop().flatten();
        let Some(record) = record else { return Ok(()) };

        let others =
            self.keys_with_records(identity, &record.subject, &SeenHistories::default()).await?;
        let mut keys = vec![(LabelledKey::of(identity, &record), Some(&record))];
        keys.extend(others.iter().map(|other| (other.peer.note.clone(), other.record.as_ref())));

        let findings = second_successes(&record.subject.rule, &keys, self.side_data.moment().now);
        let entries = findings
            .into_iter()
            .map(|success| Duplicate::new(success.identity, success.record, success.finding));
        let added = duplicates.write_new(entries.collect()).await?;

        if added > 0 {
            self.paid_twice.fetch_add(added, Ordering::Relaxed);
            let Subject { rule, request_id, .. } = &record.subject;
            warn!(
                rule,
                request_id,
                "two keys with one label or order have succeeded. See `latchkey duplicates`"
            );
        }
        Ok(())
    }
}
