//! Notices that no server answers, and probes until one does.
//!
//! A claim without a reply may have been granted, so it must be withdrawn, and keeps its place until
//! then. If each new request sent one, a long outage would fill the worker. So in an outage, new
//! requests wait in the queue, and the worker sends only *probes*: calls without operations, which a
//! server answers if it has its store. Admitted work goes on with its own retries.
//!
//! Any reply ends the outage. So one failed server among several, or one failed shard, costs a
//! request at most a probe's round trip. A store that answers probes, but no operation in time, is
//! overloaded and not out.

use std::time::Duration;

use crate::engine::Engine;
use crate::time::Instant;

/// An outage begins when calls have failed for this many times `state.timeout_ms`. That is less than
/// a client waits, so a queued request knows by its deadline why it has got no place.
const OUTAGE_AFTER_TIMEOUTS: u32 = 2;

/// The interval between probes, which keeps trying other servers while a client waits.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// What a worker knows about the servers. Times are working time, without the worker's own delay.
#[derive(Debug, Default)]
pub(in crate::engine) struct Health {
    /// When a call last got a reply.
    replied: Duration,
    /// When a call with operations last did.
    answered: Duration,
    /// Whether the latest call has failed, for whatever reason.
    is_in_doubt: bool,
    /// Since when calls have only failed, without the worker's own delay as a cause.
    failing_since: Option<Duration>,
    /// Whether more than one has. A single failure can be that of one server among several.
    has_failed_again: bool,
}

impl Health {
    pub(in crate::engine) const fn answered(&self) -> Duration {
        self.answered
    }

    pub(in crate::engine) const fn note_reply(&mut self, has_operations: bool, working: Duration) {
        self.is_in_doubt = false;
        self.failing_since = None;
        self.has_failed_again = false;
        self.replied = working;
        if has_operations {
            self.answered = working;
        }
    }

    pub(in crate::engine) const fn is_in_doubt(&self) -> bool {
        self.is_in_doubt
    }

    /// A call has failed that began at `sent`. If it `is_delayed`, the worker may be to blame.
    pub(in crate::engine) fn note_failure(&mut self, sent: Duration, is_delayed: bool) {
        self.is_in_doubt = true;
        if is_delayed {
            return;
        }

        self.has_failed_again = self.failing_since.is_some();
        self.failing_since.get_or_insert(sent.max(self.replied));
    }
}

impl Engine {
    pub(in crate::engine) fn is_outage(&self, now: Instant) -> bool {
        let Some(since) = self.health.failing_since else { return false };
        let failing = self.delay.working(now).saturating_sub(since);
        self.health.has_failed_again
            && failing >= self.timeout().saturating_mul(OUTAGE_AFTER_TIMEOUTS)
    }

    /// Whether requests are queued while calls fail, and no probe is on its way or has just left.
    pub(in crate::engine) fn is_probe_due(&self, now: Instant) -> bool {
        if self.queue.is_empty() || !self.health.is_in_doubt {
            return false;
        }

        let is_probing = self.batches.values().any(|batch| batch.executions.is_empty());
        let has_just_probed =
            self.last_empty_call_at.is_some_and(|last| now.since(last) < PROBE_INTERVAL);
        !is_probing && !has_just_probed
    }
}
