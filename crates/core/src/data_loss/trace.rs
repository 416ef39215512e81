//! Whether a data loss has removed an execution from its record, and whether the key has run again.
//!
//! An *execution* is a gateway's work on one request. Its *fence* is a number that rises with each
//! attempt of the key. `record` is what the store has for that key after the loss.

use crate::record::attempts::{Attempt, Fate};
use crate::record::counter::Counts;
use crate::record::{ExecutionId, Fence, HISTORY_MAX, Record, State};
use crate::time::StoreTime;

/// Whether a store still knows an execution whose claim it has granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trace {
    /// The store has not lost the execution from its key's record.
    Kept,
    /// The store has lost the execution, and the next retry would run.
    Missing,
    /// The store has lost the execution, and the key has had another execution.
    Repeated,
}

impl Trace {
    /// Looks for `execution` in its key's record.
    #[must_use]
    pub fn of(execution: ExecutionId, fence: Fence, record: Option<&Record>) -> Self {
        let Some(record) = record else { return Self::Missing };

        let later_executions = record.history.iter().filter(|past| past.fence > fence).count();
        if later_executions == HISTORY_MAX {
            // The record's bounded history is full of later executions, so `execution` may have
            // been evicted from it. That is no data loss.
            return Self::Kept;
        }
        if record.tries().any(|tried| tried.knows(execution)) {
            return Self::Kept;
        }

        if did_nothing(record) { Self::Missing } else { Self::Repeated }
    }
}

/// Adds an execution that the store lost, and that was then [repeated](Trace::Repeated), to its
/// key's record. So it counts as one suspected duplicate, even if several servers find it or its
/// outcome arrives late. Returns the increments for the statistics.
pub fn suspect(record: &mut Record, execution: ExecutionId, fence: Fence) -> Counts {
    if record.attempts.get(fence).is_none() {
        // The attempt's number is unknown, which 0 stands for. A fence is also the time of its
        // claim.
        let lost = Attempt::unreported(fence, 0, StoreTime(fence.0));
        record.attempts.put(Attempt { fate: Fate::Unknown, ..lost });
    }

    let is_newly_suspected = record.history.suspect(execution, fence);
    Counts { suspected_duplicates: is_newly_suspected.into(), ..Counts::default() }
}

/// Whether the record says that its request has had no effect, so that another one may run.
pub(super) fn did_nothing(record: &Record) -> bool {
    if record.is_order() {
        return record.frees_order();
    }
    matches!(record.state, State::Retryable { unknown: false, .. })
}
