//! Applies a batch of operations. Every payment comes through here.

use futures_util::future::{join, join_all};
use latchkey_core::key::identity::Identity;
use latchkey_core::label::history_name;
use latchkey_core::operation::{Event, FilterEvent, Operation, Reply};
use latchkey_core::record::key_standing::KeyStanding;
use latchkey_core::time::StoreTime;

use super::Driver;
use super::decision::BatchOperation;
use super::homes::{Homes, Way};
use super::stamps::Inspection;
use super::turn::Turn;
use crate::incidents::Incident;
use crate::incidents::duplicates::Duplicate;
use crate::labels::SeenHistories;
use crate::tables::side_data::{ROUNDS_MAX, busy};
use crate::{Answers, Collection, Name, StoreError, Write};

/// The results of a batch.
#[derive(Debug)]
pub struct Applied {
    /// The earliest time that any part of the store reported for this batch.
    pub now: StoreTime,
    /// One result for each operation, in their order.
    pub results: Vec<Result<Reply, StoreError>>,
    /// For each rejected or replayed operation: where its key stands, such as running, succeeded or declined.
    pub standings: Vec<Option<KeyStanding>>,
    /// The incidents that this batch caused or revealed.
    pub incidents: Vec<Incident>,
}

impl Driver {
    /// Applies `operations` and answers in their order. Each operation stands alone: some may fail.
    /// Operations on one key are applied in the order given.
    ///
    /// For example, a batch claims the key `order-1`, completes `order-2`, and claims `order-1` for a second
    /// request. That makes two writes, one for each key, and both go to the store in one request. The record
    /// of `order-1` is written once: its first claim is granted, and its second one finds the key running.
    ///
    /// Most batches reach the store only to swap records. That takes one round trip, if this server has
    /// guessed each record: a claimed key is new, and a completed key is as this server has granted it.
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
        // Prefetch the list of keys used for each order: a second key for the order needs that list, and a
        // claim does not show whether its key is the first.
        let (seen, histories) = (SeenHistories::default(), histories_of_orders(&operations));
        let read_ahead = async {
            if !histories.is_empty() {
                Box::pin(self.bookkeeping.labels.read_ahead(histories, &seen)).await;
            }
        };
        join(read_ahead, self.take_steps(operations, &seen)).await.1
    }

    async fn take_steps(
        &self,
        operations: Vec<Operation>,
        seen: &SeenHistories,
    ) -> Result<Applied, StoreError> {
        // Start with placeholder errors. The steps below replace each with its operation's result.
        let mut results = vec![Err(busy()); operations.len()];
        let mut standings = vec![None; results.len()];

        // 1. A key can have storage names from earlier configurations. If its record belongs under one of them,
        //    the gateway is told to claim that name instead, and the claim takes no further step. A key that
        //    is used for an order gets a pointer to the order's record.
        let mut homes = self.find_homes(&operations).await;
        let mut operations = redirect_claims(operations, &homes, &mut results, &mut standings);

        // 2. Group the operations by key, for one write each. The sort is stable, so they stay in their order.
        operations.sort_by_key(BatchOperation::identity);
        let mut turns = Vec::with_capacity(operations.len());
        for operations_on_key in
            operations.chunk_by(|left, right| left.identity() == right.identity())
        {
            let mut turn = Turn::new(operations_on_key, self);
            if let Some(returned) = homes.returned.remove(&Identity(turn.name.0)) {
                turn.start_from(returned);
            }
            turns.push(turn);
        }

        // 3. Check the store for data loss, if a claim's rule suspends requests after such a loss.
        self.look_for_data_loss(&mut turns).await;

        // 4. `core` decides, and the store writes the records. The same request can create the list of keys
        //    for a new order.
        self.swap_until_finished(&mut turns, seen).await;

        // 5. Add the key to its order's list of keys before the gateway hears that its claim is granted.
        //    Suspected duplicates are recorded in the same round trip.
        let duplicates = turns.iter_mut().flat_map(Turn::take_duplicates).collect();
        join(self.write_duplicates(duplicates), self.write_labels(&mut turns, seen)).await;

        // 6. Return the replies in the order of the operations.
        let store_time = turns.iter().filter_map(Turn::store_time).min().or(homes.store_time);
        let mut incidents = Vec::new();
        for turn in turns {
            turn.hand_over(&mut results, &mut standings, &mut incidents, &self.bookkeeping);
        }
        match store_time {
            Some(now) => Ok(Applied { now, results, standings, incidents }),
            None => Err(results.into_iter().find_map(Result::err).unwrap_or_else(busy)),
        }
    }

    /// Checks the store for lost data, if a claim must not run after a loss. A store can be emptied at any
    /// time, so the last regular inspection is not enough.
    async fn look_for_data_loss(&self, turns: &mut [Turn<'_>]) {
        let mut parts = Vec::new();
        for turn in &*turns {
            if turn.namespace_that_heeds_losses().is_some() {
                parts.push(self.part(&turn.name));
            }
        }
        if parts.is_empty() {
            return;
        }
        // Always check partition 0 of the store: the write times that gateways remember come from it. The keys
        // are sorted, so their partitions are too.
        parts.insert(0, 0);
        parts.dedup();
        let stamps = Box::pin(self.inspect_stamps(&parts, Inspection::BeforeClaim)).await;
        let loss = self.last_loss();
        for turn in turns {
            let Some(namespace) = turn.namespace_that_heeds_losses() else { continue };
            let own_part = self.part(&turn.name);
            if let Err(error) = &stamps[parts.partition_point(|part| *part < own_part)] {
                turn.fail(error.clone());
            }
            turn.has_loss = loss.as_ref().is_some_and(|loss| loss.affects(namespace));
        }
    }

    /// Each round is one request to the store, for all keys that are not finished. A key needs another
    /// round if the store has a different record than expected.
    async fn swap_until_finished(&self, turns: &mut [Turn<'_>], seen: &SeenHistories) {
        for _ in 0..ROUNDS_MAX {
            let unfinished = turns.iter().filter(|turn| !turn.is_finished()).count();
            let mut asking = Vec::with_capacity(unfinished);
            let mut writes = Vec::with_capacity(unfinished);
            for turn in &mut *turns {
                if let Some(write) = turn.next_write(self) {
                    asking.push(turn);
                    writes.push(write);
                }
            }
            self.note_expired_keys(&mut asking, &mut writes).await;
            let is_last = writes.is_empty();
            if !is_last {
                self.swap_once(asking, writes).await;
            }
            if turns.iter().any(Turn::needs_other_keys) {
                let needing = turns.iter_mut().filter(|turn| turn.needs_other_keys());
                let orders = &self.bookkeeping.orders;
                join_all(needing.map(|turn| turn.read_other_keys(orders, seen))).await;
            } else if is_last {
                return;
            }
        }
    }

    /// Sends one write for each key in `asking`, and hands the store's answer to that key's `Turn`.
    async fn swap_once(&self, mut asking: Vec<&mut Turn<'_>>, writes: Vec<Write>) {
        let mut histories = Vec::new();
        for (place, turn) in asking.iter().enumerate() {
            histories.extend(turn.new_history(place));
        }
        let Answers { results, added } =
            self.store.swap_and_add(Collection::Records, writes, &histories).await;
        for (history, is_added) in histories.into_iter().zip(added) {
            if is_added {
                asking[history.write].drop_label_note();
                self.bookkeeping.after_history_is_added(history);
            }
        }
        for (turn, answer) in asking.into_iter().zip(results) {
            if answer.as_ref().is_err_and(StoreError::is_temporary) {
                // The store may be full.
                self.proven.doubt();
            }
            turn.take_answer(answer, self);
        }
    }

    /// A record that has expired with an unknown outcome must not be replaced before its expiry is saved for the
    /// audit log. If that write fails, the operations on these keys fail. The batch's other keys go on.
    async fn note_expired_keys(&self, asking: &mut Vec<&mut Turn<'_>>, writes: &mut Vec<Write>) {
        let mut expiries = Vec::new();
        for turn in &*asking {
            expiries.extend(turn.replaced_expiry().cloned());
        }
        if expiries.is_empty() {
            return;
        }
        let Err(error) = Box::pin(self.bookkeeping.before_expired_keys_go(&expiries)).await else {
            return;
        };
        for turn in asking.extract_if(.., |turn| turn.replaced_expiry().is_some()) {
            writes.retain(|write| write.name != turn.name);
            turn.fail(error.clone());
        }
    }

    async fn write_duplicates(&self, duplicates: Vec<Duplicate>) {
        if !duplicates.is_empty() {
            Box::pin(self.bookkeeping.duplicates.note(duplicates)).await;
        }
    }

    /// Updates the list of keys used for each order. A claim is granted only after that list has its key. An
    /// operator's change waits for the list too, because it can extend the key's retention. Other updates are
    /// written in the background.
    async fn write_labels(&self, turns: &mut [Turn<'_>], seen: &SeenHistories) {
        let mut waiting_turns = Vec::new();
        let mut notes = Vec::new();
        for turn in turns {
            let Some(note) = turn.take_label_note() else { continue };
            if turn.grants_claim() || turn.answers_operator() {
                waiting_turns.push(turn);
                notes.push(note);
            } else {
                self.bookkeeping.note_label_later(note);
            }
        }
        if notes.is_empty() {
            return;
        }
        let results = Box::pin(self.bookkeeping.note_labels_now(&notes, seen)).await;
        for ((turn, note), result) in waiting_turns.into_iter().zip(notes).zip(results) {
            let Err(error) = result else { continue };
            if turn.grants_claim() {
                // Fail the claim. The gateway repeats it, as after any lost reply.
                turn.fail(error);
            } else {
                // Retry in the background: the operator's change is made, so it must not look as if it had failed.
                self.bookkeeping.note_label_later(note);
            }
        }
    }
}

/// For each order that `operations` claim: where the store keeps the list of keys used for that order.
fn histories_of_orders(operations: &[Operation]) -> Vec<Name> {
    let mut names = Vec::new();
    for operation in operations {
        if let Event::Filter { event: FilterEvent::Claim(claim), .. } = &operation.event
            && claim.subject.order.is_some()
        {
            names.extend(history_name(&claim.subject).map(Name));
        }
    }
    names
}

/// Fills in `results` for the claims whose record is under another storage name, or whose lookup failed.
/// Returns the other operations.
fn redirect_claims(
    operations: Vec<Operation>,
    homes: &Homes,
    results: &mut [Result<Reply, StoreError>],
    standings: &mut [Option<KeyStanding>],
) -> Vec<BatchOperation> {
    let mut remaining = Vec::with_capacity(operations.len());
    for (place, operation) in operations.into_iter().enumerate() {
        match homes.by_place.get(&place) {
            None => remaining.push(BatchOperation { place, operation, void_mark: None }),
            Some(&Ok(Way::Here { void_mark })) => {
                remaining.push(BatchOperation { place, operation, void_mark });
            }
            Some(Ok(Way::Back(reply, standing))) => {
                (results[place], standings[place]) = (Ok(Reply::clone(reply)), *standing);
            }
            Some(Err(error)) => results[place] = Err(error.clone()),
        }
    }
    remaining
}
