//! Storing a response that has streamed to its client.
//!
//! Its status is stored at once, as a tombstone, so the key is decided whatever happens to the rest.
//! If the body ends within the rule's limit, the execution reports the whole response like a
//! [late answer](super::listening), and that replaces the tombstone.

use latchkey_core::record::Outcome;

use super::execution::{Listening, Report, Stage};
use super::{CallResult, Command, Engine};

/// The end of a response waits until it is stored, so that an immediate retry gets a replay.
#[derive(Debug)]
pub(super) struct PausedEnd {
    execution: u64,
    stream: u32,
    /// When the client stops waiting for the state, on our clock.
    release_by_us: u64,
}

impl Engine {
    /// Keeps execution `id` until its response has ended, if that is final.
    pub(super) fn streaming(&mut self, id: u64) {
        if let Some(execution) = self.executions.get_mut(&id)
            && let Stage::Reporting { report: Report::Complete(_), .. } = execution.stage
            && execution.redirect.is_none()
        {
            execution.listening = Listening::Streaming;
            execution.has_streamed = true;
        }
    }

    /// The response is whole, and `stream` has paused its end.
    pub(super) fn streaming_ended(
        &mut self,
        id: u64,
        stream: u32,
        answer: CallResult,
        now_us: u64,
    ) {
        let mut release_by_us = now_us;
        match self.storable(id, answer, now_us) {
            Some(report) => {
                release_by_us = now_us.saturating_add(self.patience_us());
                self.report_again(id, report, now_us);
            }
            None => self.streaming_failed(id),
        }
        self.paused_ends.push(PausedEnd { execution: id, stream, release_by_us });
    }

    /// The tombstone stays.
    pub(super) fn streaming_failed(&mut self, id: u64) {
        if self.is_streaming(id) {
            self.stop_listening(id);
        }
    }

    /// Lets the responses end that are stored, or have waited long enough.
    pub(super) fn release_ends(&mut self, now_us: u64, out: &mut Vec<Command>) {
        self.paused_ends.retain(|&PausedEnd { execution, stream, release_by_us }| {
            let waits = self.executions.contains_key(&execution) && now_us < release_by_us;
            if !waits {
                out.push(Command::Release { stream, unstored: false, expose: false, hint: None });
            }
            waits
        });
    }

    fn is_streaming(&self, id: u64) -> bool {
        self.executions
            .get(&id)
            .is_some_and(|execution| matches!(execution.listening, Listening::Streaming))
    }

    /// What replaces the tombstone. `None` if the rule or the worker's limits allow no more than that.
    fn storable(&self, id: u64, answer: CallResult, now_us: u64) -> Option<Report> {
        if !self.is_streaming(id) {
            return None;
        }
        let execution = self.executions.get(&id)?;
        let rule = self.config.rules.get(execution.rule)?;
        let arrival = self.arrival(id, &answer, true, now_us)?;
        let report = execution.interpret(rule, answer, arrival).0.report;
        matches!(report, Report::Complete(Outcome::Response(_))).then_some(report)
    }
}
