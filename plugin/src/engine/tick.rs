//! The periodic tick: deadlines, timeouts, lease renewals and the end of backoffs.
//!
//! An *execution* is the filter's work on one request, from claiming its key to reporting its
//! result. Its *operations* are its messages to the server.

use super::batch::lanes::Ready;
use super::execution::{Need, OperationState, Stage};
use super::{CallResult, Command, Engine, WHOLE_BODY};
use crate::time::Instant;

/// The executions that a timer tick has found to need an action.
#[derive(Default)]
struct Due {
    /// Executions whose backoff has ended, or that have a new operation due, such as a lease
    /// renewal.
    operations: Vec<Ready>,
    /// Executions that have finished.
    finished: Vec<u64>,
    /// Executions that have reached their rule's timeout while their call stays open for a late
    /// response.
    timed_out: Vec<u64>,
    /// Executions whose request no new stream has continued after an internal redirect.
    not_adopted: Vec<u64>,
}

impl Engine {
    /// Does all that has become due by `now`, and pushes the commands for Envoy to `out`.
    pub(super) fn tick(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.time_out_queued(now, out);
        // Thousands of lines can wait for memory, which is too many to read at each event.
        self.recall_queued();
        self.time_out_waiters(now, out);
        // Repeat the upstream calls that never reached a host. Do this before the timeouts below,
        // which would report the outcome of such an unsent request as unknown.
        self.repeat_paused_calls(now, out);

        let due = self.check_deadlines(now, out);
        // A lease renewal that has become due must not wait in a queue for slow operations.
        self.requeue_slow_lanes(now);
        for Ready { execution, group } in due.operations {
            self.enqueue(execution, group, now);
        }

        for id in due.finished {
            self.remove_if_finished(id);
        }

        for id in due.timed_out {
            self.time_out(id, now, out);
        }

        for id in due.not_adopted {
            // Envoy has followed a redirect itself, but the new stream never came to this filter.
            // The request has reached an upstream, so its outcome is unknown.
            let no_response =
                CallResult::Ended { status: None, headers: Vec::new(), body: Vec::new() };
            self.on_upstream_response(id, no_response, WHOLE_BODY, now, out);
        }
    }

    /// Answers the clients that have waited too long for the server. Returns the executions that
    /// need an action, such as a lease renewal.
    fn check_deadlines(&mut self, now: Instant, out: &mut Vec<Command>) -> Due {
        let is_outage = self.is_outage(now);

        let mut due = Due::default();
        for (&id, execution) in &mut self.executions {
            if execution.listening.times_out(now) {
                due.timed_out.push(id);
            }
            if let Some(rule) = self.config.rules.get(execution.rule) {
                execution.check_client_deadline(rule, now, &self.delay, is_outage, out);
            }

            execution.recount(&mut self.memory);
            if let Stage::Gone = execution.stage {
                due.finished.push(id);
                continue;
            }

            if execution.internal_redirect.is_overdue(now) {
                execution.internal_redirect.stop_waiting();
                due.not_adopted.push(id);
            }

            match execution.operation {
                OperationState::Paused { until, group } if now >= until => {
                    due.operations.push(Ready { execution: id, group });
                }
                OperationState::Idle if execution.needs(now) != Need::Nothing => {
                    due.operations.push(Ready { execution: id, group: None });
                }
                OperationState::Idle
                | OperationState::Queued
                | OperationState::Sent { .. }
                | OperationState::Paused { .. } => {}
            }
        }
        due
    }
}
