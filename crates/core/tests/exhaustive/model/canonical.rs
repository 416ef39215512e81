//! A canonical form of the model checker's states, so that equivalent states count as one.

use super::Config;
use super::message::{Expected, Operation, Stage, Write};
use super::packed::{Packed, PackedState};
use super::safeguards::{ServerSafeguard, StoreSafeguard};
use super::time::{PackedFence, TICK_US};
use super::world::{EXECUTIONS, World};
use crate::time::micros;

/// How many fencing tokens one state of the model checker has: in executions, records, the history in `Past`,
/// the operator's view, and queries to the service.
const FENCES: usize = EXECUTIONS + 8;
/// How many ticks a record must stay unchanged before it can be deleted.
const REST: i8 = micros(crate::record::REST).div_ceil(TICK_US) as i8;

impl Config {
    /// How old the clock reading behind a write may be, in ticks. A write is valid for a second,
    /// which overlaps at most two ticks.
    pub(super) fn oldest_write(&self) -> i8 {
        let is_short = self.keeps(ServerSafeguard::WritesAreShortLived)
            && self.keeps(ServerSafeguard::OperatorsWritesToo)
            && self.keeps(StoreSafeguard::VoidWritesFail);
        if is_short { 1 } else { 3 }
    }

    /// How many ticks after its end a store outage can no longer affect a lease.
    pub(super) fn long_ago(&self) -> u8 {
        self.lease + self.oldest_write() as u8 + 1
    }
}

// === impl World ===

impl World {
    /// Makes the model checker's state canonical: drops data that no later step reads, and renumbers fencing tokens
    /// and revisions by rank.
    pub(super) fn simplify(&mut self, config: &Config) {
        let old = config.oldest_write();
        for (execution, messages) in self.executions.iter_mut().zip(&mut self.messages) {
            for message in messages.iter_mut().flatten() {
                // The time of the last outage matters only to a claim on an existing record, which checks for an
                // expired lease.
                if let Stage::Writing(Write { expected, clock }) = &mut message.stage
                    && (*expected == Expected::Absent || message.operation != Operation::Claim)
                {
                    clock.resumed = config.long_ago();
                }
            }
            messages.sort_unstable();
            execution.simplify(messages.iter().any(Option::is_some), config.asks);
        }
        for number in 0..config.executions.len() {
            let has_messages = self.messages[number].iter().any(Option::is_some);
            if !self.executions[number].phase.is_live() && !has_messages {
                self.records(|record| {
                    record.attempts.end_reports(number, config.decline.is_some())
                });
            }
        }
        self.blur_view();
        self.rank_fences(old);
        self.rank_revisions();
        let has_operator = self.left.acts > 0;
        self.records(|record| {
            record.age = match &mut record.state {
                PackedState::InProgress { lease_left } => {
                    *lease_left = (*lease_left).max(-old);
                    0
                }
                // Only completed and retryable records can be deleted, so only their age matters.
                PackedState::Completed { .. } | PackedState::Retryable { .. } if has_operator => {
                    record.age.min(REST + old)
                }
                PackedState::Completed { .. }
                | PackedState::Retryable { .. }
                | PackedState::Held { .. } => 0,
            };
        });
    }

    /// Resets the operator's snapshot of the record if its fencing token no longer exists, because the snapshot can
    /// never match a record again.
    fn blur_view(&mut self) {
        let Some(view) = &mut self.view else { return };
        let is_record = self.record.is_some_and(|record| record.fence == view.fence);
        let is_known = is_record || self.executions.iter().any(|it| it.fence == view.fence);
        if !is_known {
            *view = Default::default();
        }
    }

    /// Renumbers fencing tokens by rank. Only the order of old tokens matters, but recent ones also keep the tick
    /// in which they were issued.
    fn rank_fences(&mut self, old: i8) {
        let mut known = [PackedFence::NONE; FENCES];
        let mut at = 0;
        self.fences(|fence| {
            known[at] = *fence;
            at += 1;
        });
        known.sort_unstable();
        let old = PackedFence::from_now((-old).into());
        let mut last = PackedFence::NONE;
        let mut ranks = [(PackedFence::NONE, PackedFence::NONE); FENCES];
        for (at, fence) in known.into_iter().enumerate() {
            let is_new = fence != PackedFence::NONE && (at == 0 || known[at - 1] != fence);
            if is_new {
                let least = if fence < old { PackedFence(1) } else { fence.tick() };
                last = least.max(PackedFence(last.0 + 1));
            }
            ranks[at] = (fence, last);
        }
        self.fences(|fence| {
            if let Some((_, rank)) = ranks.iter().find(|(known, _)| known == fence) {
                *fence = *rank;
            }
        });
    }

    fn rank_revisions(&mut self) {
        let Some(record) = &mut self.record else { return };
        if let Some(view) = &mut self.view {
            view.revision = u16::from(view.revision == record.revision);
        }
        record.revision = 1;
    }

    /// Calls `each` on every fencing token in this state of the model checker.
    pub(super) fn fences(&mut self, mut each: impl FnMut(&mut PackedFence)) {
        for execution in &mut self.executions {
            each(&mut execution.fence);
        }
        each(&mut self.past.top_forwarded);
        each(&mut self.past.top_claimed);
        if let Some(view) = &mut self.view {
            each(&mut view.fence);
        }
        self.questions.fences().for_each(&mut each);
        self.records(|record| each(&mut record.fence));
    }

    pub(super) fn records(&mut self, each: impl FnMut(&mut Packed)) {
        self.record.iter_mut().chain(&mut self.deleted).for_each(each);
    }
}
