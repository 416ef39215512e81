//! Finds lost writes that are newer than the *stamp*, the time that servers regularly store to
//! detect a loss of data.
//!
//! The stamp is written at 10:00:00. The key `order-1` is claimed half a second later, and then the
//! store fails over to a replica that has the stamp, but not the claim. Only the missing record
//! shows that loss.
//!
//! So each server reads its own latest writes back. It does that for each *part* of the store: each
//! shard of a Redis cluster is one, and any other store has only the part 0.

use latchkey_core::data_loss::Trace;
use latchkey_core::time::StoreTime;

use super::Driver;
use super::recent::{TrackedWrite, Unstamped};
use crate::{StoreError, SwapResult};

/// A recent write to verify against the store.
struct PendingCheck {
    /// The index in `parts` of the store partition that the write went to.
    part_index: usize,
    at: StoreTime,
    write: TrackedWrite,
}

impl Driver {
    /// For each of `parts` of the store: the time of a lost write that is newer than the part's
    /// stamp, if there is one. Checks the latest `writes_max` writes of each part.
    pub(super) async fn lost_writes(
        &self,
        parts: &[usize],
        writes_max: usize,
    ) -> Vec<Result<Option<StoreTime>, StoreError>> {
        let pending = self.writes_to_check(parts, writes_max);
        let reads = pending.iter().map(|pending| pending.write.check()).collect();
        let answers = self.swap_records(reads).await;

        let mut lost = vec![Ok(None); parts.len()];
        for (PendingCheck { part_index, at, write }, answer) in pending.into_iter().zip(answers) {
            match answer.map(|answer| is_lost(&write, answer)) {
                Ok(true) => lost[part_index] = Ok(Some(at)),
                // An unreadable entry proves no loss.
                Ok(false) | Err(StoreError::Unreadable(_)) => {}
                Err(error) => lost[part_index] = Err(error),
            }
        }
        lost
    }

    /// The latest `writes_max` writes of each of `parts`, but only one for each key: a request to
    /// the store must not name a key twice.
    fn writes_to_check(&self, parts: &[usize], writes_max: usize) -> Vec<PendingCheck> {
        let mut pending = Vec::new();
        for (part_index, part) in parts.iter().enumerate() {
            for Unstamped { at, write } in self.recent.latest_unstamped(*part, writes_max) {
                pending.push(PendingCheck { part_index, at, write });
            }
        }

        // Keep a key's first execution, which has the lowest fence, since a later one can hide its
        // loss. Prefer that execution's outcome (`is_final`) to its claim.
        pending
            .sort_by_key(|PendingCheck { write, .. }| (write.name, write.fence, !write.is_final));
        pending.dedup_by_key(|pending| pending.write.name);
        pending
    }
}

/// Whether the store's `answer` to a read of the key shows that `write` is gone.
fn is_lost(write: &TrackedWrite, answer: SwapResult) -> bool {
    // The key of an unauthenticated sender may have been evicted on purpose.
    if write.may_be_dropped(answer.now) {
        return false;
    }

    let result = write.check_result(answer);
    match result.trace {
        // The record is gone, or belongs to another execution and has no trace of this one.
        Trace::Missing | Trace::Repeated => true,
        // The record can have the execution's claim, and still lack its outcome.
        Trace::Kept => {
            let Some(changed) = result.changed_record else { return false };
            write.is_final && !changed.record.has_result_for(write.execution)
        }
    }
}
