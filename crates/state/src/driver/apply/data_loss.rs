//! Before a claim under `on_store_loss: reject`, makes sure that the store has not lost data.
//!
//! A *claim* is a gateway's request to run a key. If the store has lost the key's record, the
//! server would take a retry for a new request. A *part* of the store can lose data alone: each
//! shard of a Redis cluster is one, and any other store has only the part 0. A *transaction* is the
//! server's work on one key of a batch.

use latchkey_core::data_loss::Loss;

use crate::Driver;
use crate::driver::stamps::Inspection;
use crate::driver::transaction::Transaction;

impl Driver {
    /// Checks the store for lost data, if a claim must not run after a loss (`heeds_loss`). A store
    /// can be emptied at any time, so the last regular inspection is not enough.
    ///
    /// The check reads the *stamps*: the id and last write time of each part of the store. They
    /// also say whether an operator has moved the data to another store. So if this server may have
    /// missed such a move, all claims wait for the check.
    ///
    /// Sets `has_loss` on each transaction whose claims must heed a loss in their namespace. Fails
    /// each transaction whose part could not be checked.
    pub(super) async fn check_for_data_loss(&self, transactions: &mut [Transaction<'_>]) {
        let may_have_moved = self.stamps.may_have_moved(self.clocks.local.now());
        let mut parts = Vec::new();
        for transaction in &*transactions {
            if transaction.needs_loss_check(may_have_moved) {
                parts.push(self.part(&transaction.name));
            }
        }
        if parts.is_empty() {
            return;
        }

        // Always check part 0: the write times that gateways remember come from it. The keys are
        // sorted, so their parts are too.
        parts.insert(0, 0);
        parts.dedup();
        let stamps = Box::pin(self.inspect_stamps(&parts, Inspection::BeforeClaim)).await;
        let loss = self.last_loss();

        for transaction in transactions {
            if !transaction.needs_loss_check(may_have_moved) {
                continue;
            }

            let own_part = self.part(&transaction.name);
            // `stamps` has one result for each of `parts`.
            let index = parts.partition_point(|part| *part < own_part);
            if let Err(error) = &stamps[index] {
                transaction.fail(error.clone());
            }
            transaction.has_loss =
                loss.as_ref().is_some_and(|loss| transaction.is_stopped_by(loss));
        }
    }
}

impl Transaction<'_> {
    fn needs_loss_check(&self, may_have_moved: bool) -> bool {
        self.claims().any(|claim| claim.heeds_loss || may_have_moved)
    }

    /// Whether the rule of one of the claims suspends requests after this `loss`.
    fn is_stopped_by(&self, loss: &Loss) -> bool {
        let mut heeding = self.claims().filter(|claim| claim.heeds_loss);
        heeding.any(|claim| loss.stops(&claim.subject.namespace, claim.has_default_loss))
    }
}
