//! Logs when a task begins to fail, and when it works again.
//!
//! While the store is down, nearly all tasks fail, and the ping reports that once for all of them.
//! A task often notices the outage before the ping does. So an error of the store gets a warning
//! only when the task fails twice in a row although the store has answered its pings in between.
//! The level `debug` shows every failure.

use tracing::{debug, info, warn};

use super::error::TaskError;
use crate::serve::health::PingCounts;

pub(super) struct FailureLog {
    task: &'static str,
    /// The pings up to the end of the previous run, if that run failed.
    pings_at_previous_failure: Option<PingCounts>,
    has_warned: bool,
}

impl FailureLog {
    pub(super) const fn new(task: &'static str) -> Self {
        Self { task, pings_at_previous_failure: None, has_warned: false }
    }

    /// Whether the task has a failure of its own, and has not succeeded since.
    pub(super) const fn has_warned(&self) -> bool {
        self.has_warned
    }

    pub(super) fn note_success(&mut self) {
        if self.has_warned {
            info!(task = self.task, "a background task works again");
        }
        *self = Self::new(self.task);
    }

    pub(super) fn note_failure(&mut self, error: &TaskError, pings: PingCounts) {
        let was_store_up = self.pings_at_previous_failure.is_some_and(|before| {
            pings.answered > before.answered && pings.failed == before.failed
        });
        self.pings_at_previous_failure = Some(pings);

        let is_own_failure = was_store_up || !error.kind.can_be_outage();
        let task = self.task;
        let kind = error.kind.name();
        if is_own_failure && !self.has_warned {
            self.has_warned = true;
            warn!(task, kind, %error, "a background task fails. The server keeps trying");
        } else {
            debug!(task, kind, %error, "a run of a background task has failed");
        }
    }
}
