//! When the next call to the state goes out. Envoy spends about as much on an HTTP call as on a whole request,
//! so calls wait for each other, and in busy times for more operations.

use super::Engine;
use super::lanes::{Batch, Lane};

/// How many calls of a lane are under way on a short link. More would only make batches smaller.
const CALLS: usize = 2;

/// The extra calls per round trip on a long link. An operation then waits for a sixteenth of it.
const CALLS_PER_ROUND_TRIP: u64 = 8;

/// With this many operations waiting, a second call goes out next to the first.
const SECOND_CALL_OPERATIONS: usize = 48;

/// A second call also goes out at the first event or tick after this, in µs.
const SECOND_CALL_AFTER_US: u64 = 10_000;

/// A call with this many operations means that the worker is busy. A lower number saves calls under a benchmark's
/// load, but would delay real clients, which do not ask again at once.
const BUSY_OPERATIONS: usize = 8;

/// In a busy time the next call waits for more operations for this long, in µs.
const GATHER_US: u64 = 1_000;

/// In busy times, the clients of the last call will soon send more. The next call waits a moment for them,
/// which saves calls.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Gathering {
    until_us: u64,
    /// With this many operations the call goes out at once.
    operations: usize,
}

impl Gathering {
    /// After a call that answered so many operations, while others were waiting.
    pub(super) fn after(answered: usize, waiting: usize, now_us: u64) -> Self {
        if answered < BUSY_OPERATIONS {
            return Self::default();
        }
        // Not all will ask again.
        let operations = answered.saturating_add(waiting).saturating_mul(3) / 4;
        let operations = operations.min(SECOND_CALL_OPERATIONS);
        Self { until_us: now_us.saturating_add(GATHER_US), operations }
    }
}

impl Engine {
    /// Says whether calls can use a stream now. With `state.stream`, they still use HTTP while none is open.
    pub const fn set_state_stream(&mut self, is_open: bool) {
        self.has_state_stream = is_open;
    }

    /// A second call next to the first is for many operations, or for when the first takes long. No client
    /// waits for a call that only stores what its clients have. On a stream, calls are cheap enough to wait
    /// only in busy times.
    pub(super) fn free_calls(&mut self, lane: Lane, now_us: u64) -> usize {
        let ready = self.lanes.of(lane).len();
        let apart_us = (self.round_trip.us() / CALLS_PER_ROUND_TRIP).max(SECOND_CALL_AFTER_US);
        let calls = || self.batches.values().filter(|batch| batch.lane == lane);
        let has_client = |id: &u64| self.executions.get(id).is_some_and(|it| it.stream.is_some());
        let holds_up = |batch: &Batch| {
            let is_busy = batch.executions.len().saturating_add(ready) >= BUSY_OPERATIONS;
            (is_busy || !self.has_state_stream)
                && now_us.saturating_sub(batch.sent_us) < apart_us
                && batch.executions.iter().any(has_client)
        };
        let waits = || ready < SECOND_CALL_OPERATIONS && calls().any(holds_up);
        if ready == 0 || lane == Lane::Usual && self.is_gathering(now_us) || waits() {
            return 0;
        }
        // Twice as many, for calls that take two round trips.
        let more =
            (self.round_trip.us().checked_div(apart_us).unwrap_or(0) as usize).saturating_mul(2);
        let is_single = lane == Lane::Leftovers || self.is_narrow(lane, now_us);
        let most = if is_single { 1 } else { CALLS.saturating_add(more) };
        most.saturating_sub(calls().count())
    }

    pub(super) fn is_narrow(&self, lane: Lane, now_us: u64) -> bool {
        lane == Lane::Large && now_us < self.lanes.narrow_until_us
    }

    /// Whether operations wait for their call on a long link. Then the next answer may come too late.
    #[must_use]
    pub fn is_spacing(&self) -> bool {
        self.round_trip.us() >= SECOND_CALL_AFTER_US && !self.lanes.usual.is_empty()
    }

    /// Whether operations that are ready wait for more. Then the engine needs a tick in a moment.
    #[must_use]
    pub fn is_gathering(&self, now_us: u64) -> bool {
        let Gathering { until_us, operations } = self.gathering;
        self.batches.is_empty()
            && now_us < until_us
            && (1..operations).contains(&self.lanes.usual.len())
    }
}
