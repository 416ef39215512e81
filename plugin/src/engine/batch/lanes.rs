//! Queues (lanes) of operations for the server. Slow operations have their own lanes, so that they
//! delay no payment.
//!
//! An *operation* is a message about one request, such as the claim of its key, or the report of
//! its result. The lanes hold the ids of *executions*, which are the filter's work on one request
//! each.
//!
//! Each call to the server carries a *batch* of operations from one lane. If a call fails, one of
//! its operations may be the cause. So the batch is split into two *groups*, which are retried in
//! separate calls, and split again if they fail.

use std::collections::VecDeque;
use std::time::Duration;

use crate::engine::Engine;
use crate::engine::execution::{Execution, Need, OperationState};
use crate::metric::Unguarded;
use crate::time::Instant;

/// A queue of operations. Only operations of the same lane share a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) enum Lane {
    /// Everything else, such as first claims and lease renewals.
    Usual,
    /// The queue for claims that must be charged to a retry budget first. Used only if the server
    /// has high latency to its store.
    Retries,
    /// Operations that store a large response.
    Large,
    /// Retries of outcome reports and claim withdrawals that no client waits for.
    Background,
}

/// An operation that is queued for the next call to the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) struct Ready {
    pub(in crate::engine) execution: u64,
    /// Operations of one group are batched with each other only. A failed batch is split in halves
    /// for the retry, so that one bad operation does not block the others.
    pub(in crate::engine) group: Option<u64>,
}

impl Ready {
    /// The group in which this operation is sent. `None` if its batch was never split. With
    /// `merged_up_to` at 7, the groups 3 and 5 both count as 7 and share a call, while 9 stays
    /// apart.
    fn merged_group(&self, merged_up_to: u64) -> Option<u64> {
        self.group.map(|group| group.max(merged_up_to))
    }
}

/// A batch of operations whose call to the server is in flight.
#[derive(Debug)]
pub(in crate::engine) struct Batch {
    pub(in crate::engine) executions: Vec<u64>,
    pub(in crate::engine) sent_at: Instant,
    pub(in crate::engine) lane: Lane,
    pub(in crate::engine) group: Option<u64>,
    /// The statistics that this call carries: counts of requests that had no key, or could not
    /// claim it.
    pub(in crate::engine) reported: Unguarded,
    /// How many of the operations are first claims of new requests.
    pub(in crate::engine) new_claims: usize,
    /// How much time the worker had lost when the call began.
    pub(in crate::engine) lost_before: Duration,
}

impl Batch {
    pub(in crate::engine) fn new(lane: Lane, sent_at: Instant) -> Self {
        Self {
            executions: Vec::new(),
            sent_at,
            lane,
            group: None,
            reported: Unguarded::default(),
            new_claims: 0,
            lost_before: Duration::ZERO,
        }
    }
}

#[derive(Debug, Default)]
pub(in crate::engine) struct Lanes {
    pub(in crate::engine) usual: VecDeque<Ready>,
    /// How many entries at the end of `usual` are first claims of new requests. Pops do not lower
    /// this number, so it can exceed the length.
    new_claims: usize,
    retries: VecDeque<Ready>,
    large: VecDeque<Ready>,
    background: VecDeque<Ready>,
    /// Groups with ids up to this value may share a call again. An outage halves batches until each
    /// operation is alone. So once a call of a group succeeds, all groups so far are merged.
    /// Otherwise each operation would need its own call.
    pub(in crate::engine) merged_up_to: u64,
    /// After a large outcome has failed to reach the server, large outcomes are sent one at a time
    /// until this time.
    pub(in crate::engine) serial_until: Instant,
}

impl Lane {
    pub(in crate::engine) const ALL: [Self; 4] =
        [Self::Usual, Self::Retries, Self::Large, Self::Background];

    /// The lane for the operation that `execution` has to send next (`need`).
    pub(in crate::engine) fn of(execution: &Execution, need: Need) -> Self {
        match need {
            Need::Claim if execution.needs_retry_token => Self::Retries,
            Need::Report if execution.is_large() => Self::Large,
            Need::Report | Need::Abandon if execution.is_background_retry() => Self::Background,
            Need::Claim | Need::Renew | Need::Report | Need::Abandon | Need::Nothing => Self::Usual,
        }
    }
}

impl Lanes {
    pub(in crate::engine) const fn of(&mut self, lane: Lane) -> &mut VecDeque<Ready> {
        match lane {
            Lane::Usual => &mut self.usual,
            Lane::Retries => &mut self.retries,
            Lane::Large => &mut self.large,
            Lane::Background => &mut self.background,
        }
    }

    /// The group id of the first operation in the queue `lane`, if its batch has failed and was
    /// split into groups. `None` if its batch was not split, or the queue is empty.
    pub(in crate::engine) fn first_group(&mut self, lane: Lane) -> Option<u64> {
        let merged_up_to = self.merged_up_to;
        self.of(lane).front()?.merged_group(merged_up_to)
    }

    /// Pops the first execution of the queue `lane`, if its operation is in `group`, a part of a
    /// split batch.
    pub(in crate::engine) fn pop_if_in_group(
        &mut self,
        lane: Lane,
        group: Option<u64>,
    ) -> Option<u64> {
        let merged_up_to = self.merged_up_to;
        let ready =
            self.of(lane).pop_front_if(|ready| ready.merged_group(merged_up_to) == group)?;
        Some(ready.execution)
    }

    pub(in crate::engine) fn new_claims(&self) -> usize {
        self.new_claims.min(self.usual.len())
    }

    /// Queues the first claim of a new request, behind everything else.
    pub(in crate::engine) fn push_new_claim(&mut self, execution: u64) {
        self.new_claims = self.new_claims().saturating_add(1);
        self.usual.push_back(Ready { execution, group: None });
    }

    /// Queues an operation of admitted work, such as a renewal or a report, in front of new claims.
    fn push(&mut self, lane: Lane, ready: Ready) {
        if lane != Lane::Usual {
            return self.of(lane).push_back(ready);
        }

        self.new_claims = self.new_claims();
        self.usual.insert(self.usual.len().saturating_sub(self.new_claims), ready);
    }

    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.usual.is_empty()
            && self.retries.is_empty()
            && self.large.is_empty()
            && self.background.is_empty()
    }
}

impl Engine {
    /// Queues the execution's next operation for a call to the server.
    pub(in crate::engine) fn enqueue(&mut self, id: u64, group: Option<u64>, now: Instant) {
        if let Some(execution) = self.executions.get_mut(&id) {
            execution.operation = OperationState::Queued;
            let lane = Lane::of(execution, execution.needs(now));
            self.lanes.push(lane, Ready { execution: id, group });
        }
    }

    /// Chooses the lane of each execution in the slow lanes again. If its lease, the time for which
    /// it owns its key, has to be renewed by now, it moves to the usual lane for that renewal.
    pub(in crate::engine) fn requeue_slow_lanes(&mut self, now: Instant) {
        for lane in [Lane::Retries, Lane::Large, Lane::Background] {
            for Ready { execution, group } in std::mem::take(self.lanes.of(lane)) {
                if let Some(queued) = self.executions.get(&execution)
                    && queued.operation == OperationState::Queued
                {
                    self.enqueue(execution, group, now);
                }
            }
        }
    }
}
