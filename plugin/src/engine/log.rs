//! Debug lines for the steps of one request, each with the request's id and the step's duration.
//!
//! Claims and replies contain keys, clients and responses, so a line has only single, named fields.

use std::fmt::Arguments;

use latchkey_core::operation::{Claim, Reply};
use latchkey_core::wire::OperationResult;

use super::admission::queue::NewRequest;
use super::execution::{Need, OperationState};
use super::{CallResult, Command, Engine};

impl Engine {
    /// Sets whether Envoy's log level includes debug messages.
    pub const fn set_debugging(&mut self, is_debugging: bool) {
        self.is_debugging = is_debugging;
    }

    /// `request` leaves the queue.
    pub(super) fn log_queued(&self, request: &NewRequest, now_us: u64, out: &mut Vec<Command>) {
        if self.is_debugging {
            let took_us = now_us.saturating_sub(request.arrived_us);
            out.push(line("queued", &request.guarded.claim, format_args!(""), took_us));
        }
    }

    /// The operation of execution `id` has got the `reply` with this name.
    pub(super) fn log_operation(&self, id: u64, reply: &str, now_us: u64, out: &mut Vec<Command>) {
        let Some(execution) = self.executions.get(&id) else { return };
        let OperationState::Sent { need, at_us } = execution.operation else { return };

        let step = match need {
            Need::Claim => "claim",
            Need::Renew => "renewal",
            Need::Report => "report",
            Need::Abandon => "withdrawal",
            Need::Nothing => return,
        };
        let took_us = now_us.saturating_sub(at_us);
        out.push(line(step, &execution.claim, format_args!(" reply={reply}"), took_us));
    }

    /// A call of execution `id` to the upstream has ended.
    pub(super) fn log_call(
        &self,
        id: u64,
        result: &CallResult,
        now_us: u64,
        out: &mut Vec<Command>,
    ) {
        if !self.is_debugging {
            return;
        }
        let Some(execution) = self.executions.get(&id) else { return };

        let took_us = now_us.saturating_sub(execution.called_us);
        let claim = &execution.claim;
        out.push(if let CallResult::Ended { status: Some(status), .. } = result {
            line("call", claim, format_args!(" status={status}"), took_us)
        } else {
            line("call", claim, format_args!(" status=none"), took_us)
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

fn line(step: &str, claim: &Claim, details: Arguments<'_>, took_us: u64) -> Command {
    let request_id = claim.subject.request_id.as_bytes().escape_ascii();
    let rule = &claim.subject.rule;
    Command::Debug(format!(
        "{step} request_id=\"{request_id}\" rule={rule:?}{details} took_us={took_us}"
    ))
}
