//! Finds lost writes that are newer than the *stamp*, the time that servers regularly store to detect a loss of data.
//!
//! The stamp is written at 10:00:00. The key `order-1` is claimed half a second later, and then the store
//! fails over to a replica that has the stamp, but not the claim. Only the missing record shows that loss.

use latchkey_core::data_loss::Trace;
use latchkey_core::time::StoreTime;

use super::Driver;
use super::recent::{Unstamped, Written};
use crate::{StoreError, SwapResult};

/// A recent write to verify against the store.
struct Asked {
    /// The index in `parts` of the store partition that the write went to.
    place: usize,
    at: StoreTime,
    written: Written,
}

impl Driver {
    /// For each of `parts` of the store: the time of a lost write that is newer than the part's stamp, if there is one.
    /// Checks the latest `writes_max` writes of each part.
    pub(super) async fn lost_writes(
        &self,
        parts: &[usize],
        writes_max: usize,
    ) -> Vec<Result<Option<StoreTime>, StoreError>> {
        let mut asked = Vec::new();
        for (place, part) in parts.iter().enumerate() {
            for Unstamped { at, written } in self.recent.latest_unstamped(*part, writes_max) {
                asked.push(Asked { place, at, written });
            }
        }
        // One request to the store must not name a key twice. Keep a key's first execution, since a later one can hide
        // its loss, and prefer that execution's outcome to its claim.
        asked.sort_by_key(|Asked { written, .. }| (written.name, written.fence, !written.is_final));
        asked.dedup_by_key(|asked| asked.written.name);

        let checks = asked.iter().map(|asked| asked.written.check()).collect();
        let answers = self.swap_records(checks).await;
        let mut lost = vec![Ok(None); parts.len()];
        for (Asked { place, at, written }, answer) in asked.into_iter().zip(answers) {
            match answer.map(|answer| is_lost(&written, answer)) {
                Ok(true) => lost[place] = Ok(Some(at)),
                Ok(false) | Err(StoreError::Unreadable(_)) => {}
                Err(error) => lost[place] = Err(error),
            }
        }
        lost
    }
}

fn is_lost(written: &Written, answer: SwapResult) -> bool {
    if written.may_be_dropped(answer.now) {
        return false;
    }
    let fate = written.fate(answer);
    match fate.trace {
        Trace::Missing | Trace::Repeated => true,
        // The record can have the execution's claim, and still lack its outcome.
        Trace::Kept => {
            let found = fate.changed_record.filter(|_| written.is_final);
            found.is_some_and(|found| !found.record.has_result_for(written.execution))
        }
    }
}
