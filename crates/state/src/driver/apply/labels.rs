//! Keeps each label's history up to date during a batch. A label is the user's own name for an
//! operation, and its history lists the keys that have had it.
//!
//! An order number is a typical label. A *transaction* is the server's work on one key of the
//! batch, and a *note* is that key's update for the history. `seen` caches the histories that the
//! batch has read.

use futures_util::future::join_all;
use latchkey_core::label::history_name;
use latchkey_core::operation::{Event, FilterEvent, Operation};

use crate::driver::transaction::Transaction;
use crate::labels::SeenHistories;
use crate::{Driver, Name};

impl Driver {
    /// Reads the `histories` of orders' labels while the batch runs. Only an order's second or
    /// later key needs its history, but a claim does not show whether its key is the first.
    pub(super) async fn prefetch_labels(&self, histories: Vec<Name>, seen: &SeenHistories) {
        if !histories.is_empty() {
            Box::pin(self.bookkeeping.labels.read_ahead(histories, seen)).await;
        }
    }

    /// Reads the other keys with the same label, for each key that was released after an unknown
    /// outcome and is about to run again. One of the others may have paid meanwhile.
    pub(super) async fn read_other_keys(
        &self,
        transactions: &mut [Transaction<'_>],
        seen: &SeenHistories,
    ) {
        let reads = transactions
            .iter_mut()
            .filter(|transaction| transaction.needs_other_keys())
            .map(|transaction| transaction.read_other_keys(&self.bookkeeping.orders, seen));
        join_all(reads).await;
    }

    /// Updates the history of each label. A claim is granted only after that history has its key.
    /// An operator's change waits for the history too, because it can extend the key's retention.
    /// Other updates are written in the background.
    pub(super) async fn write_labels(
        &self,
        transactions: &mut [Transaction<'_>],
        seen: &SeenHistories,
    ) {
        let mut waiting = Vec::new();
        let mut notes = Vec::new();
        for transaction in transactions {
            let Some(note) = transaction.take_label_note() else { continue };
            if transaction.grants_claim() || transaction.replies_to_operator() {
                waiting.push(transaction);
                notes.push(note);
            } else {
                self.bookkeeping.note_label_later(note);
            }
        }
        if notes.is_empty() {
            return;
        }

        let results = Box::pin(self.bookkeeping.note_labels_now(&notes, seen)).await;
        for ((transaction, note), result) in waiting.into_iter().zip(notes).zip(results) {
            let Err(error) = result else { continue };
            if transaction.grants_claim() {
                // Fail the claim. The gateway repeats it, as after any lost reply.
                transaction.fail(error);
            } else {
                // Retry in the background: the operator's change is made, so it must not look as if
                // it had failed.
                self.bookkeeping.note_label_later(note);
            }
        }
    }
}

/// For each order that `operations` claim: where the store keeps its label's history.
pub(super) fn histories_of_orders(operations: &[Operation]) -> Vec<Name> {
    let mut names = Vec::new();
    for operation in operations {
        if let Event::Filter { event: FilterEvent::Claim(claim), .. } = &operation.event
            && claim.subject.is_order()
        {
            names.extend(history_name(&claim.subject).map(Name));
        }
    }
    names
}
