//! Debug lines for the steps of one request, each with the request's id and the step's duration.
//!
//! Claims and replies contain keys, clients and responses, so a line has only single, named fields.

use std::fmt::Arguments;
use std::time::Duration;

use latchkey_core::operation::{Claim, Reply};
use latchkey_core::time::micros;
use latchkey_core::wire::OperationResult;

use super::admission::queue::NewRequest;
use super::execution::{Need, OperationState};
use super::{CallResult, Command, Engine};
use crate::time::Instant;

impl Engine {
    /// Sets whether Envoy's log level includes debug messages.
    pub const fn set_debugging(&mut self, is_debugging: bool) {
        self.is_debugging = is_debugging;
    }

    /// `request` leaves the queue.
    pub(super) fn log_queued(&self, request: &NewRequest, now: Instant, out: &mut Vec<Command>) {
        if self.is_debugging {
            let took = now.since(request.arrived_at);
            out.push(line("queued", &request.guarded.claim, format_args!(""), took));
        }
    }

    /// The operation of execution `id` has got the `reply` with this name.
    pub(super) fn log_operation(&self, id: u64, reply: &str, now: Instant, out: &mut Vec<Command>) {
        let Some(execution) = self.executions.get(&id) else { return };
        let OperationState::Sent { need, at } = execution.operation else { return };

        let step = match need {
            Need::Claim => "claim",
            Need::Renew => "renewal",
            Need::Report => "report",
            Need::Abandon => "withdrawal",
            Need::Nothing => return,
        };
        let took = now.since(at);
        out.push(line(step, &execution.claim, format_args!(" reply={reply}"), took));
    }

    /// A call of execution `id` to the upstream has ended.
    pub(super) fn log_call(
        &self,
        id: u64,
        result: &CallResult,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        if !self.is_debugging {
            return;
        }
        let Some(execution) = self.executions.get(&id) else { return };

        let took = now.since(execution.called_at);
        let claim = &execution.claim;
        out.push(if let CallResult::Ended { status: Some(status), .. } = result {
            line("call", claim, format_args!(" status={status}"), took)
        } else {
            line("call", claim, format_args!(" status=none"), took)
        });
    }
}

pub(super) const fn reply_name(result: &OperationResult) -> &'static str {
    match result {
        OperationResult::Reply(Reply::Claimed(_)) => "claimed",
        OperationResult::Reply(Reply::NotClaimed(_)) => "not_claimed",
        OperationResult::Reply(Reply::Renewed { .. }) => "renewed",
        OperationResult::Reply(Reply::Reported) => "settled",
        OperationResult::Reply(Reply::Fenced(_)) => "fenced",
        OperationResult::Reply(Reply::Gone) => "gone",
        OperationResult::Reply(Reply::Void) => "void",
        OperationResult::Reply(Reply::ClaimAgain(_) | Reply::NeedsRetryToken(_))
        | OperationResult::Alone => "send_again",
        OperationResult::Reply(Reply::Suspended | Reply::Full | Reply::Operator(_))
        | OperationResult::Unreadable(_)
        | OperationResult::Failed(_) => "failed",
    }
}

fn line(step: &str, claim: &Claim, details: Arguments<'_>, took: Duration) -> Command {
    let request_id = claim.subject.request_id.as_bytes().escape_ascii();
    let rule = &claim.subject.rule;
    Command::Debug(format!(
        "{step} request_id=\"{request_id}\" rule={rule:?}{details} took_us={}",
        micros(took)
    ))
}
