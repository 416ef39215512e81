//! Applies a batch of operations on keys, such as claims and results, to the store. Every payment
//! comes through here.
//!
//! To *swap* is to write a record only if the store still has the expected version. A *label* is
//! the user's own name for an operation, such as an order number, and its *history* lists the keys
//! that have had it.
//!
//! This runs in the server. A gateway *claims* a key before it sends the request upstream. The
//! crate `core` decides each reply without I/O, and a `Transaction` holds the work on one key.

mod data_loss;
mod expiries;
mod labels;

use futures_util::future::join;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Operation, Reply};
use latchkey_core::record::key_standing::KeyStanding;
use latchkey_core::time::StoreTime;

use super::Driver;
use super::decision::BatchOperation;
use super::locations::redirect_claims;
use super::transaction::Transaction;
use crate::duplicates::Duplicate;
use crate::incidents::Incident;
use crate::labels::SeenHistories;
use crate::tables::rounds::{ROUNDS_MAX, busy};
use crate::{Answers, Collection, StoreError, Write};

/// The results of a batch.
#[derive(Debug)]
pub struct Applied {
    /// The earliest time that any part of the store reported for this batch.
    pub now: StoreTime,
    /// One result for each operation, in their order.
    pub results: Vec<Result<Reply, StoreError>>,
    /// For each rejected or replayed operation: where its key stands, such as running, succeeded or
    /// declined.
    pub standings: Vec<Option<KeyStanding>>,
    /// The incidents that this batch caused or revealed.
    pub incidents: Vec<Incident>,
}

impl Driver {
    /// Applies `operations` and answers in their order. Each operation stands alone: some may fail.
    /// Operations on one key are applied in the order given.
    ///
    /// For example, a batch claims the key `order-1`, completes `order-2`, and claims `order-1` for
    /// a second request. That makes two writes, one for each key, and both go to the store in one
    /// request. The record of `order-1` is written once: its first claim is granted, and its second
    /// one finds the key running.
    ///
    /// Most batches reach the store only to swap records. That takes one round trip, if this server
    /// has guessed each record: a claimed key is new, and a completed key is as this server has
    /// granted it.
    ///
    /// # Errors
    /// If the store has answered for none of the operations.
    pub async fn apply(&self, operations: Vec<Operation>) -> Result<Applied, StoreError> {
        if operations.is_empty() {
            let now = self.ping().await?;
            return Ok(Applied {
                now,
                results: Vec::new(),
                standings: Vec::new(),
                incidents: Vec::new(),
            });
        }

        let seen = SeenHistories::default();
        let prefetch = self.prefetch_labels(labels::histories_of_orders(&operations), &seen);
        let ((), applied) = join(prefetch, self.apply_batch(operations, &seen)).await;
        applied
    }

    async fn apply_batch(
        &self,
        operations: Vec<Operation>,
        seen: &SeenHistories,
    ) -> Result<Applied, StoreError> {
        // Start with an error for each operation. The steps below replace it with the result.
        let mut results = vec![Err(busy()); operations.len()];
        let mut standings = vec![None; results.len()];

        // 1. A key can have storage names from earlier configurations. If its record belongs under
        //    one of them, the gateway is told to claim that name instead, and the claim takes no
        //    further step. A key that is used for an order gets a pointer to the order's record.
        let mut locations = self.find_locations(&operations).await;
        let mut operations = redirect_claims(operations, &locations, &mut results, &mut standings);

        // 2. Group the operations by key, for one write each. The sort is stable, so they stay in
        //    their order.
        operations.sort_by_key(BatchOperation::identity);
        let mut transactions = Vec::with_capacity(operations.len());
        for operations_on_key in
            operations.chunk_by(|left, right| left.identity() == right.identity())
        {
            let mut transaction = Transaction::new(operations_on_key, self);
            if let Some(value) = locations.values.remove(&Identity(transaction.name.0)) {
                transaction.start_from(value);
            }
            transactions.push(transaction);
        }

        // 3. Check the store for data loss, if a claim's rule suspends requests after such a loss.
        self.check_for_data_loss(&mut transactions).await;

        // 4. `core` decides, and the store writes the records. The same request can create the
        //    history of a new label.
        self.swap_until_finished(&mut transactions, seen).await;

        // 5. Add the key to its label's history before the gateway hears that its claim is granted.
        //    Suspected duplicates are recorded in the same round trip.
        let duplicates = transactions.iter_mut().flat_map(Transaction::take_duplicates).collect();
        join(self.write_duplicates(duplicates), self.write_labels(&mut transactions, seen)).await;

        // 6. Return the replies in the order of the operations.
        let store_time =
            transactions.iter().filter_map(Transaction::store_time).min().or(locations.store_time);
        let mut incidents = Vec::new();
        for transaction in transactions {
            transaction.deliver_results(
                &mut results,
                &mut standings,
                &mut incidents,
                &self.bookkeeping,
            );
        }

        // Without a time, no part of the store has answered, so the whole batch fails.
        match store_time {
            Some(now) => Ok(Applied { now, results, standings, incidents }),
            None => Err(results.into_iter().find_map(Result::err).unwrap_or_else(busy)),
        }
    }

    /// Each round is one request to the store, for all keys that are not finished. A key needs
    /// another round if the store has a different record than expected.
    async fn swap_until_finished(
        &self,
        transactions: &mut [Transaction<'_>],
        seen: &SeenHistories,
    ) {
        for _ in 0..ROUNDS_MAX {
            let unfinished =
                transactions.iter().filter(|transaction| !transaction.is_finished()).count();
            let mut active = Vec::with_capacity(unfinished);
            let mut writes = Vec::with_capacity(unfinished);
            for transaction in &mut *transactions {
                if let Some(write) = transaction.next_write(self) {
                    active.push(transaction);
                    writes.push(write);
                }
            }
            self.note_expired_keys(&mut active, &mut writes).await;

            let has_writes = !writes.is_empty();
            if has_writes {
                self.swap_once(active, writes).await;
            }

            // Before a released key runs again, `core` must see whether another key with its label
            // has paid.
            if transactions.iter().any(Transaction::needs_other_keys) {
                self.read_other_keys(transactions, seen).await;
            } else if !has_writes {
                return;
            }
        }
    }

    /// Sends one write for each key in `active`, and hands the store's answer to that key's
    /// `Transaction`.
    async fn swap_once(&self, mut active: Vec<&mut Transaction<'_>>, writes: Vec<Write>) {
        let mut histories = Vec::new();
        for (index, transaction) in active.iter().enumerate() {
            histories.extend(transaction.new_history(index));
        }

        // `results` has an answer for each write, and `added` says for each history whether the
        // store has created it. `history.write` is the index of the write that it belongs to.
        let Answers { results, added } =
            self.store.swap_and_add(Collection::Records, writes, &histories).await;

        for (history, is_added) in histories.into_iter().zip(added) {
            if is_added {
                // The new history already has this key, so the key needs no separate update.
                active[history.write].drop_label_note();
                self.bookkeeping.after_history_is_added(history);
            }
        }

        for (transaction, answer) in active.into_iter().zip(results) {
            if answer.as_ref().is_err_and(StoreError::is_temporary) {
                // The store may be full, so let the next probe test it.
                self.space_proof.invalidate();
            }
            transaction.take_answer(answer, self);
        }
    }

    async fn write_duplicates(&self, duplicates: Vec<Duplicate>) {
        if !duplicates.is_empty() {
            Box::pin(self.bookkeeping.duplicates.note(duplicates)).await;
        }
    }
}
