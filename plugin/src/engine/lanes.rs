//! Operations that are ready to go out. Slow kinds have calls of their own, so that no payment waits for them.

use std::collections::VecDeque;

use super::Engine;
use super::execution::{Execution, Need, Op};
use crate::metric::Unguarded;

/// Which operations share calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    Usual,
    /// Claims that a budget has to pay for, if the store is far from its server.
    Retries,
    /// Large outcomes.
    Large,
    /// What has failed before, and has no client any more.
    Leftovers,
}

/// An operation that waits to go out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ready {
    pub(super) execution: u64,
    /// Operations of one group go out together and with no others. A call that failed comes again in
    /// halves, so that one bad operation does not keep the others from getting through.
    pub(super) group: Option<u64>,
}

/// A call that is under way.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) executions: Vec<u64>,
    pub(super) sent_us: u64,
    pub(super) lane: Lane,
    pub(super) group: Option<u64>,
    pub(super) reported: Unguarded,
}

impl Batch {
    pub(super) fn new(lane: Lane, sent_us: u64) -> Self {
        Self { executions: Vec::new(), sent_us, lane, group: None, reported: Unguarded::default() }
    }
}

#[derive(Debug, Default)]
pub(super) struct Lanes {
    pub(super) usual: VecDeque<Ready>,
    retries: VecDeque<Ready>,
    large: VecDeque<Ready>,
    leftovers: VecDeque<Ready>,
    /// Groups up to this one go out together again. After an outage, each operation would need its own call.
    pub(super) joined: u64,
    /// Until when large outcomes go out one at a time, since one has failed.
    pub(super) narrow_until_us: u64,
}

impl Lane {
    pub(super) const ALL: [Self; 4] = [Self::Usual, Self::Retries, Self::Large, Self::Leftovers];

    pub(super) fn of(execution: &Execution, need: Need) -> Self {
        match need {
            Need::Claim if execution.is_unpaid => Self::Retries,
            Need::Settle if execution.is_large() => Self::Large,
            Need::Settle | Need::Abandon if execution.is_left_over() => Self::Leftovers,
            Need::Claim | Need::Renew | Need::Settle | Need::Abandon | Need::Nothing => Self::Usual,
        }
    }
}

impl Lanes {
    pub(super) const fn of(&mut self, lane: Lane) -> &mut VecDeque<Ready> {
        match lane {
            Lane::Usual => &mut self.usual,
            Lane::Retries => &mut self.retries,
            Lane::Large => &mut self.large,
            Lane::Leftovers => &mut self.leftovers,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        [&self.usual, &self.retries, &self.large, &self.leftovers].iter().all(|it| it.is_empty())
    }
}

impl Engine {
    /// The execution's next operation goes out as soon as its lane is free.
    pub(super) fn enqueue(&mut self, id: u64, group: Option<u64>, now_us: u64) {
        if let Some(execution) = self.executions.get_mut(&id) {
            execution.op = Op::Queued;
            let lane = Lane::of(execution, execution.needs(now_us));
            self.lanes.of(lane).push_back(Ready { execution: id, group });
        }
    }

    /// A lease can be due while its outcome waits in a slow lane.
    pub(super) fn sort_slow_lanes(&mut self, now_us: u64) {
        for lane in [Lane::Retries, Lane::Large, Lane::Leftovers] {
            for Ready { execution, group } in std::mem::take(self.lanes.of(lane)) {
                if self.executions.get(&execution).is_some_and(|it| it.op == Op::Queued) {
                    self.enqueue(execution, group, now_us);
                }
            }
        }
    }
}
