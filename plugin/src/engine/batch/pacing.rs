//! When the next batch is sent to the server. An HTTP call costs Envoy about as much as a whole
//! request, so a batch waits for the call in flight, and under load also for more operations.
//!
//! A *batch* is one call with many *operations*: messages about one request each, such as the claim
//! of its key.
//!
//! Operations wait in queues (*lanes*): the usual one, and others for slow operations. A batch is
//! held back in two ways. *Spacing* lets it wait for a call in flight, but only for a part of a
//! round trip. *Gathering* lets it wait a moment after a large call has ended.

use std::time::Duration;

use latchkey_core::time::micros;

use super::lanes::{Batch, Lane};
use crate::engine::Engine;
use crate::time::Instant;

/// Concurrent calls to the server per queue when latency is low. More would only make batches
/// smaller.
const CALLS: usize = 2;

/// Pipelined calls per round trip when latency is high. An operation then waits 1/16 of a round
/// trip on average.
const CALLS_PER_ROUND_TRIP: u32 = 8;

/// With this many operations queued, a second call is sent without waiting for the first.
const SECOND_CALL_OPERATIONS: usize = 48;

/// Once a call to the server has been in flight this long, the next batch no longer waits
/// for it, and is sent at the next event or tick.
const SECOND_CALL_AFTER: Duration = Duration::from_millis(10);

/// A call to the server with this many operations means that the worker is busy, so the next batch
/// waits to fill up. A lower number would delay clients in quiet times, when no further operations
/// come.
const BUSY_OPERATIONS: usize = 8;

/// Under load, how long the next batch waits for more operations.
const GATHER: Duration = Duration::from_millis(1);

/// A short delay of the next batch under load. The clients that were just answered will soon send
/// more requests, and waiting for those saves calls to the server.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::engine) struct Gathering {
    until: Instant,
    /// Once this many operations are queued, the batch is sent to the server without further delay.
    operations: usize,
}

impl Gathering {
    /// The batching delay after a call with `answered` operations, while `waiting` others are
    /// queued.
    pub(in crate::engine) fn after(answered: usize, waiting: usize, now: Instant) -> Self {
        if answered < BUSY_OPERATIONS {
            return Self::default();
        }

        // Send the next batch once its size is three quarters of the operations just answered plus
        // those queued, because not every answered client sends another request.
        let operations = answered.saturating_add(waiting).saturating_mul(3) / 4;
        let operations = operations.min(SECOND_CALL_OPERATIONS);
        Self { until: now.plus(GATHER), operations }
    }
}

impl Engine {
    /// Sets whether a gRPC stream to the server is open. Without a stream, calls use HTTP.
    pub const fn set_state_stream(&mut self, is_open: bool) {
        self.has_state_stream = is_open;
    }

    /// How many more calls to the server the queue `lane` may start now.
    pub(in crate::engine) fn free_calls(&mut self, lane: Lane, now: Instant) -> usize {
        let ready = self.lanes.of(lane).len();
        if ready == 0 || (lane == Lane::Usual && self.is_gathering(now)) {
            return 0;
        }

        let mut calls_in_flight = 0_usize;
        for batch in self.batches.values() {
            if batch.lane != lane {
                continue;
            }
            if self.should_wait_for(batch, ready, now) {
                return 0;
            }
            calls_in_flight = calls_in_flight.saturating_add(1);
        }

        self.calls_max(lane, now).saturating_sub(calls_in_flight)
    }

    /// Whether to delay the `ready` queued operations until the `batch` in flight has ended, so
    /// that more can join.
    fn should_wait_for(&self, batch: &Batch, ready: usize, now: Instant) -> bool {
        let are_enough_for_a_call = ready >= SECOND_CALL_OPERATIONS;
        let takes_long = now.since(batch.sent_at) >= self.call_spacing();
        if are_enough_for_a_call || takes_long {
            return false;
        }

        // Calls on a gRPC stream are cheap, so delay them for batching only under load.
        let is_busy = batch.executions.len().saturating_add(ready) >= BUSY_OPERATIONS;
        if self.has_state_stream && !is_busy {
            return false;
        }

        // Wait only if a client waits for that call too. Do not queue behind a background call,
        // whose clients have all been answered or are gone.
        let mut executions = batch.executions.iter().filter_map(|id| self.executions.get(id));
        executions.any(|execution| execution.stream.is_some())
    }

    /// How long a call in flight to the server delays the next call of the same queue.
    fn call_spacing(&self) -> Duration {
        self.round_trip
            .get()
            .checked_div(CALLS_PER_ROUND_TRIP)
            .unwrap_or_default()
            .max(SECOND_CALL_AFTER)
    }

    /// The most concurrent calls to the server for the queue `lane`.
    fn calls_max(&self, lane: Lane, now: Instant) -> usize {
        if lane == Lane::Background || self.is_serial(lane, now) {
            return 1;
        }

        let calls_per_round_trip =
            micros(self.round_trip.get()).checked_div(micros(self.call_spacing())).unwrap_or(0);
        // Allow twice the calls that start in one round trip, because some calls take two round
        // trips.
        CALLS.saturating_add((calls_per_round_trip as usize).saturating_mul(2))
    }

    /// Whether large responses are sent to the server one at a time, because one has just failed.
    pub(in crate::engine) fn is_serial(&self, lane: Lane, now: Instant) -> bool {
        lane == Lane::Large && now < self.lanes.serial_until
    }

    /// Whether operations are queued while latency is high. The engine then needs faster ticks,
    /// because the next reply may come too late to trigger their call.
    #[must_use]
    pub fn is_spacing(&self) -> bool {
        self.round_trip.get() >= SECOND_CALL_AFTER && !self.lanes.usual.is_empty()
    }

    /// Whether queued operations are held back to fill a batch. The engine then needs a tick soon.
    #[must_use]
    pub fn is_gathering(&self, now: Instant) -> bool {
        let Gathering { until, operations } = self.gathering;
        self.batches.is_empty() && now < until && (1..operations).contains(&self.lanes.usual.len())
    }
}
