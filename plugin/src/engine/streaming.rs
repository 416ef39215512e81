//! Handles the end of a response that has streamed to its client.
//!
//! A streaming service sends status 200 before it does the work, so the execution keeps running
//! until the body has ended. Only then is there an outcome to report.
//!
//! An *execution* is the filter's work on one request. It ends when the server has stored the
//! outcome. A `stream` is the id of the client's HTTP request in Envoy.

use super::{CallResult, Command, Engine, WHOLE_BODY};
use crate::time::Instant;

/// The last chunk of a streamed response, paused until the outcome is stored so that an immediate
/// retry gets a replay.
#[derive(Debug)]
pub(super) struct PausedEnd {
    execution: u64,
    stream: u32,
    /// When the response's last chunk is sent even if the outcome is not stored yet, on the
    /// gateway's clock.
    release_by: Instant,
}

impl Engine {
    /// A streamed response is complete, and `stream` has paused its last chunk.
    pub(super) fn on_streaming_ended(
        &mut self,
        id: u64,
        stream: u32,
        result: CallResult,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        // The client already has the response, so the execution must not answer it again.
        self.forget_stream(id);
        self.on_upstream_response(id, result, WHOLE_BODY, now, out);

        let release_by = now.plus(self.client_wait_max());
        self.paused_ends.push(PausedEnd { execution: id, stream, release_by });
    }

    /// Releases the last chunk of each streamed response whose execution has finished, or whose
    /// deadline has passed.
    pub(super) fn release_paused_ends(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.paused_ends.retain(|&PausedEnd { execution, stream, release_by }| {
            let stays_paused = self.executions.contains_key(&execution) && now < release_by;
            if !stays_paused {
                // The response's headers have left, so none can be added.
                out.push(Command::Release { stream, unstored: false, expose: false, hint: None });
            }
            stays_paused
        });
    }
}
