//! Reports duplicates for the statistics: that a request has found its key running, and what its
//! client got after waiting.

use latchkey_core::operation::{Claim, Event, FilterEvent, Operation};
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::{WaitResult, Waited};
use latchkey_core::wire::{Message as _, encode_operation};

use super::Awaited;
use crate::engine::Command;
use crate::engine::execution::Execution;
use crate::metric::Metric;

impl Execution {
    /// Counts a conflict in the statistics if this request has `found` its key running. A call that
    /// is open after its timeout still runs.
    pub(in crate::engine) fn note_conflict(&self, found: Option<Awaited>, out: &mut Vec<Command>) {
        if let Some(Awaited::Execution | Awaited::Answer { has_open_call: true }) = found
            && let Some(stream) = self.stream
        {
            out.push(Command::NoteConflict { stream });
        }
    }

    /// Reports what a waiting duplicate's client got, for the server's statistics. Only the gateway
    /// knows that result.
    pub(super) fn report_waited(&self, metric: Metric, status: u16, out: &mut Vec<Command>) {
        // The claim only tells the server which request this was. It is never applied to a record,
        // so it needs no previous names and no deadline.
        let claim = Claim { previous: Vec::new(), is_brief: false, ..self.claim.clone() };
        let event = Event::Filter { void_after: StoreTime(0), event: FilterEvent::Claim(claim) };
        if let Some(operation) = encode_operation(Operation { identity: self.identity, event }) {
            let waited = Waited {
                claim: operation.encode_to_vec(),
                status: status.into(),
                result: wait_result(metric).into(),
            };
            out.push(Command::ReportWaited(waited));
        }
    }
}

/// What a waiter's client has got, in the server's terms, by the `metric` that counts its response.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other metrics count no verdict")]
const fn wait_result(metric: Metric) -> WaitResult {
    match metric {
        Metric::Replays => WaitResult::Replay,
        Metric::Conflicts => WaitResult::Conflict,
        Metric::Mismatches => WaitResult::Mismatch,
        Metric::OrderCompleted => WaitResult::OrderCompleted,
        Metric::RuleChanged => WaitResult::RuleChanged,
        Metric::Held => WaitResult::Held,
        Metric::Asking => WaitResult::Asking,
        Metric::RetryLater => WaitResult::RetryLater,
        Metric::Exhausted => WaitResult::Exhausted,
        Metric::OverBudget => WaitResult::OverBudget,
        _ => WaitResult::Unspecified,
    }
}
