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

use crate::engine::Engine;

/// An outage begins when calls have failed for this many times `state.timeout_ms`. That is less than
/// a client waits, so a queued request knows by its deadline why it has got no place.
const OUTAGE_AFTER_TIMEOUTS: u64 = 2;

/// The interval between probes, which keeps trying other servers while a client waits.
const PROBE_INTERVAL_US: u64 = 100_000;

/// What a worker knows about the servers. Times are working time, without the worker's own delay.
#[derive(Debug, Default)]
pub(in crate::engine) struct Health {
    /// When a call last got a reply.
    replied_us: u64,
    /// When a call with operations last did.
    answered_us: u64,
    /// Whether the latest call has failed, for whatever reason.
    is_in_doubt: bool,
    /// Since when calls have only failed, without the worker's own delay as a cause.
    failing_since_us: Option<u64>,
    /// Whether more than one has. A single failure can be that of one server among several.
    has_failed_again: bool,
}

impl Health {
    pub(in crate::engine) const fn answered_us(&self) -> u64 {
        self.answered_us
    }

    pub(in crate::engine) const fn note_reply(&mut self, has_operations: bool, working_us: u64) {
        self.is_in_doubt = false;
        self.failing_since_us = None;
        self.has_failed_again = false;
        self.replied_us = working_us;
        if has_operations {
            self.answered_us = working_us;
        }
    }

    pub(in crate::engine) const fn is_in_doubt(&self) -> bool {
        self.is_in_doubt
    }

    /// A call has failed that began at `sent_us`. If it `is_delayed`, the worker may be to blame.
    pub(in crate::engine) fn note_failure(&mut self, sent_us: u64, is_delayed: bool) {
        self.is_in_doubt = true;
        if is_delayed {
            return;
        }

        self.has_failed_again = self.failing_since_us.is_some();
        self.failing_since_us.get_or_insert(sent_us.max(self.replied_us));
    }
}

impl Engine {
    pub(in crate::engine) fn is_outage(&self, now_us: u64) -> bool {
        let Some(since_us) = self.health.failing_since_us else { return false };
        let failing_us = self.delay.working_us(now_us).saturating_sub(since_us);
        self.health.has_failed_again
            && failing_us >= self.timeout_us().saturating_mul(OUTAGE_AFTER_TIMEOUTS)
    }

    /// Whether requests are queued while calls fail, and no probe is on its way or has just left.
    pub(in crate::engine) fn is_probe_due(&self, now_us: u64) -> bool {
        if self.queue.is_empty() || !self.health.is_in_doubt {
            return false;
        }

        let is_probing = self.batches.values().any(|batch| batch.executions.is_empty());
        let has_just_probed = self
            .last_empty_call_us
            .is_some_and(|last_us| now_us.saturating_sub(last_us) < PROBE_INTERVAL_US);
        !is_probing && !has_just_probed
    }
}
