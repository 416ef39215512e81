//! What a server writes about a key besides its record.
//!
//! The driver tells [`Bookkeeping`] what happens to records, and `Bookkeeping` updates the writers
//! below. None of these writers knows the driver. A *label* is the user's own name for an
//! operation, such as an order number, and its *history* lists the keys that have had it.
//!
//! | writer | is updated | durability |
//! |---|---|---|
//! | [`Labels`] | before a claim is granted | durable; how the request ended is buffered |
//! | [`LabelGroups`] | by `Labels`, when a key succeeds and its label has another key | buffered |
//! | [`ExpiryNotes`] | before a record with an unknown outcome is removed | durable |
//! | [`Duplicates`] | before the reply that shows a duplicate | durable |
//! | [`Strangers`] | when an unauthenticated sender's record or pointer is written | buffered |
//! | [`SearchIndex`] | after a key is completed | buffered |

use std::sync::Arc;

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::Claim;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;

use crate::duplicates::{Duplicate, Duplicates};
use crate::expiries::{Expiry, ExpiryNotes};
use crate::labels::groups::LabelGroups;
use crate::labels::{LabelNote, Labels, SeenHistories};
use crate::search::{SearchIndex, SearchTerms};
use crate::strangers::Strangers;
use crate::tables::dropped::Dropped;
use crate::tables::side_data::SideData;
use crate::{Addition, Name, StoreError, Version};

/// The writers of the secondary data that a server derives from key records, such as the search
/// index.
#[derive(Debug)]
pub struct Bookkeeping {
    /// The keys that have been used with each label.
    pub labels: Arc<Labels>,
    /// Detects that two keys with the same label, such as an order number, have both paid.
    pub orders: LabelGroups,
    /// The keys that have expired with an unknown outcome, for the audit log.
    pub expiries: ExpiryNotes,
    /// The requests that may have run twice.
    pub duplicates: Duplicates,
    /// The eviction queues for the keys of unauthenticated senders.
    pub strangers: Strangers,
    /// The search index of completed keys.
    pub search: SearchIndex,
}

/// The updates to secondary data, such as the search index, that follow if a decision about a key
/// is committed.
#[derive(Default)]
pub(crate) struct SideUpdates {
    /// The update for the list of keys that share this key's label.
    pub(crate) label: Option<LabelNote>,
    /// The search terms of a key that has just been completed.
    pub(crate) completed: Option<SearchTerms>,
    /// The search terms of a replayed key that may be missing from the index.
    pub(crate) replayed: Option<SearchTerms>,
    /// The attempts that may have run twice. Usually there are none.
    pub(crate) duplicates: Vec<Duplicate>,
}

impl Bookkeeping {
    pub(crate) fn new(side_data: &SideData) -> Self {
        let labels = Arc::new(Labels::new(side_data.clone()));
        Self {
            orders: LabelGroups::new(side_data.clone(), Arc::clone(&labels)),
            expiries: ExpiryNotes::new(side_data.clone()),
            duplicates: Duplicates::new(side_data.clone()),
            strangers: Strangers::new(side_data.clone(), Arc::clone(&labels)),
            search: SearchIndex::new(side_data.clone()),
            labels,
        }
    }

    /// Saves for the audit log the keys that have expired with an unknown outcome, before they are
    /// deleted or replaced. If this fails, the caller must keep their records.
    pub(crate) async fn before_expired_keys_go(
        &self,
        expiries: &[Expiry],
    ) -> Result<(), StoreError> {
        self.expiries.write(expiries).await
    }

    /// Queues an unauthenticated sender's `record` for eviction, and takes its search terms out of
    /// `updates` if such senders have used up their quota. Call it just before the record is sent
    /// to the store with this `version`. The write may still fail.
    pub(crate) fn before_record_is_written(
        &self,
        name: Name,
        version: Version,
        record: &Record,
        updates: &mut SideUpdates,
    ) {
        self.strangers.note_record(name, version, record);
        // Unauthenticated senders must not be able to fill the search index.
        if updates.completed.is_some() && !self.strangers.may_index(name, record) {
            updates.completed = None;
        }
    }

    /// Called after `claim` has stored a *placeholder*: a forwarding pointer from the storage name
    /// `name` to the key `moved_to`.
    pub(crate) fn after_placeholder_is_written(
        &self,
        claim: &Claim,
        name: Name,
        version: Version,
        moved_to: Identity,
        now: StoreTime,
    ) {
        self.strangers.note_placeholder(claim, name, version, moved_to, now);
    }

    /// Caches a label's history (its list of keys), which the store has just created together with
    /// a record.
    pub(crate) fn after_history_is_added(&self, history: Addition) {
        self.labels.remember_created(history.name, history.value);
    }

    /// Writes the updates to labels' histories that must be durable before the reply. Returns one
    /// result for each.
    pub(crate) async fn note_labels_now(
        &self,
        notes: &[LabelNote],
        seen: &SeenHistories,
    ) -> Vec<Result<(), StoreError>> {
        self.labels.write_now(notes, seen).await
    }

    /// Buffers an update to a label's history, until the next flush.
    pub(crate) fn note_label_later(&self, note: LabelNote) {
        self.labels.write_later(note);
    }

    /// Updates the search index after the store has written or confirmed the key's record.
    ///
    /// `store_time` is the clock in the store's answer. A server indexes only a limited number of
    /// replayed keys in each hour, and needs the time to apply that limit. So without `store_time`,
    /// it skips a replayed key.
    pub(crate) fn after_replies_are_final(
        &self,
        updates: SideUpdates,
        store_time: Option<StoreTime>,
    ) {
        if let Some(terms) = updates.completed {
            self.search.add(terms);
        } else if let (Some(terms), Some(now)) = (updates.replayed, store_time) {
            self.search.add_replayed(terms, now);
        }
    }

    /// Schedules the label's check for a double payment, because an unconfirmed write may still
    /// have stored a success.
    pub(crate) fn after_write_is_unconfirmed(&self, updates: &SideUpdates) {
        if let Some(success) = updates.label.as_ref().and_then(LabelNote::success_to_compare) {
            self.labels.compare_later(success);
        }
    }

    /// Flushes all write buffers.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call writes the rest.
    pub async fn flush(&self) -> Result<(), StoreError> {
        let (search, labels, strangers, duplicates) = tokio::join!(
            self.search.flush(),
            self.labels.flush(),
            self.strangers.flush(),
            self.duplicates.flush()
        );
        // This comes last, because the flush of the labels finds the keys that it compares.
        let double_payments = self.orders.flush(&self.duplicates).await;
        search.and(labels).and(strangers).and(duplicates).and(double_payments)
    }

    /// How many updates were dropped by the buffers of the search index, of the labels, and of the
    /// eviction queues. The other writers report no such count.
    pub(crate) fn dropped(&self) -> [Dropped; 3] {
        [self.search.dropped(), self.labels.dropped(), self.strangers.overflow()]
    }
}
