//! A queue of commands that act on an HTTP stream or call an upstream. Clients control how many
//! commands arrive at once, so each callback from Envoy runs only a limited number.
//!
//! The *engine* is the state machine that issues the commands. An *action* is a command of these
//! two kinds. An *execution* is the engine's work on one request, which may go upstream only while
//! the server's grant for its key (the *lease*) lasts.

use std::collections::VecDeque;

use latchkey_core::http::problem::Kind;

use super::Running;
use crate::engine::{CallResult, Command, Input};
use crate::time::Instant;

/// The most actions, such as responses or upstream calls, in one callback. Envoy runs them when the
/// callback returns, each nested in the one before. About 300 responses overflow V8's stack, which
/// ends the VM and every request in it.
pub(super) const ACTIONS_PER_CALLBACK: usize = 32;

/// The engine's commands that have yet to run, such as answering a client, oldest first.
#[derive(Default)]
pub(super) struct Backlog {
    actions: VecDeque<Command>,
    /// Refusals for overload, which wait until admitted work has nothing left to do.
    refusals: VecDeque<Command>,
}

// === impl Backlog ===

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.actions.is_empty() && self.refusals.is_empty()
    }

    pub(super) fn push(&mut self, action: Command) {
        let is_refusal = matches!(
            &action,
            Command::Answer { answer, .. } if answer.outcome == Kind::GatewayOverloaded.outcome()
        );
        if is_refusal {
            self.refusals.push_back(action);
        } else {
            self.actions.push_back(action);
        }
    }

    fn pop(&mut self) -> Option<Command> {
        self.actions.pop_front().or_else(|| self.refusals.pop_front())
    }

    /// Queues the commands that act on an HTTP stream or call an upstream. Returns the other
    /// commands, which can run at once because the engine already limits their number.
    pub(super) fn queue_actions(&mut self, mut commands: Vec<Command>) -> Vec<Command> {
        for action in commands.extract_if(.., |command| is_action(command)) {
            self.push(action);
        }
        commands
    }
}

impl Running {
    /// Runs up to `actions_left` queued commands, such as answering a client. Returns failures as
    /// inputs for the engine.
    pub(super) fn run_backlog(&mut self, actions_left: &mut usize, now: Instant) -> Vec<Input> {
        let mut failures = Vec::new();
        while *actions_left > 0
            && let Some(command) = self.backlog.pop()
        {
            *actions_left = actions_left.saturating_sub(1);

            if let Some(execution) = execution_sent_by(&command)
                && !self.engine.has_claim(execution, now)
            {
                // Do not send the request: its lease ran out while it was queued, so another
                // gateway may own the key.
                let answer = CallResult::NotDispatched;
                failures.push(Input::UpstreamAnswered { execution, answer });
            } else {
                failures.extend(self.run_command(command));
            }
        }
        failures
    }
}

/// Whether `command` acts on a stream or calls an upstream.
fn is_action(command: &Command) -> bool {
    match command {
        Command::CallUpstream { .. }
        | Command::Answer { .. }
        | Command::AnswerAll { .. }
        | Command::Forward { .. }
        | Command::Release { .. }
        | Command::Pass { .. } => true,
        Command::CallState { .. }
        | Command::ReportWaited(_)
        | Command::NoteMeaning { .. }
        | Command::NoteConflict { .. }
        | Command::Count(_)
        | Command::Warn(_)
        | Command::Debug(_) => false,
    }
}

/// The execution whose request `command` sends.
fn execution_sent_by(command: &Command) -> Option<u64> {
    if let Command::CallUpstream { execution, .. } | Command::Forward { execution, .. } = command {
        Some(*execution)
    } else {
        None
    }
}
