//! Checks of what an operation did to the record.

use super::violation::Violation;
use crate::model::Config;
use crate::model::execution::{End, Phase};
use crate::model::message::Operation;
use crate::model::packed::{Packed, PackedState};
use crate::model::time::PackedFence;
use crate::model::world::World;
use crate::operation::{Reply, Verdict};

impl Config {
    /// Checks the invariants after the store has answered an operation of execution `by`. `before` is the record
    /// before the operation.
    pub(in crate::model) fn check_operation(
        &self,
        world: &mut World,
        by: usize,
        operation: Operation,
        before: Option<Packed>,
        reply: &Reply,
    ) -> Result<(), Violation> {
        let before = before.filter(|record| !record.expired);
        if operation == Operation::Claim {
            return self.check_claim(world, by, before, reply);
        }
        let is_own_request =
            world.record.is_some_and(|record| record.request == self.plan(by).request);
        world.past.success_known |= operation == Operation::Complete && is_own_request;
        world.executions[by].facts.heard = true;
        world.executions[by].facts.silent = false;
        let still_held = world.record.is_some_and(|record| {
            record.state == PackedState::Held { lost_lease: true } && record.execution == by as u8
        });
        world.past.owner_ignored |= operation == Operation::Renew && still_held;
        Ok(())
    }

    fn check_claim(
        &self,
        world: &mut World,
        by: usize,
        before: Option<Packed>,
        reply: &Reply,
    ) -> Result<(), Violation> {
        let plan = self.plan(by);
        let request = before.map_or(plan.request, |record| record.request);
        if request == plan.request || matches!(reply, Reply::Claimed(_)) {
            world.past.hold_asked |= plan.hold;
        }
        match reply {
            Reply::Claimed(claimed) => {
                let fence = PackedFence::pack(claimed.fence);
                let is_repeated = before
                    .is_some_and(|record| record.execution == by as u8 && record.fence == fence);
                if is_repeated { Ok(()) } else { check_new_claim(world, by, before, fence) }
            }
            Reply::NotClaimed(Verdict::Completed(it))
                if it.redirect.is_some() && plan.request == 0 =>
            {
                Ok(())
            }
            Reply::NotClaimed(Verdict::Completed(_)) if request != plan.request => {
                Err(Violation::ForeignResponse)
            }
            Reply::NotClaimed(_) => Ok(()),
            Reply::Renewed { .. }
            | Reply::Reported
            | Reply::Fenced(_)
            | Reply::Gone
            | Reply::NeedsRetryToken(_)
            | Reply::Suspended
            | Reply::Full
            | Reply::ClaimAgain(_)
            | Reply::Void
            | Reply::Operator(_) => panic!("a claim was answered with {reply:?}"),
        }
    }
}

/// Checks the invariants for a claim that was newly granted to execution `by`.
fn check_new_claim(
    world: &mut World,
    by: usize,
    before: Option<Packed>,
    fence: PackedFence,
) -> Result<(), Violation> {
    if fence <= world.past.top_claimed {
        return Err(Violation::FenceFalls);
    }
    if world.past.success_known {
        return Err(Violation::RanAfterSuccess);
    }
    world.past.top_claimed = fence;
    world.executions[by].facts.excused = false;
    world.executions[by].facts.forced = false;
    if let Some(before) = before {
        let last = &world.executions[usize::from(before.execution)];
        // A success that arrives after the timeout is exempt, because the execution's claim no longer blocks retries.
        let is_known = last.phase == Phase::Reporting(End::Success) && !last.is_late;
        if is_known && !last.facts.silent && !last.facts.excused {
            return Err(Violation::KnownSuccessRepeated);
        }
    }
    for (_, other) in world.executions.iter_mut().enumerate().filter(|(at, _)| *at != by) {
        let facts = &mut other.facts;
        if world.past.hold_asked && facts.ran && !facts.excused && !facts.repeated {
            return Err(Violation::HoldBroken);
        }
        facts.repeated |= facts.ran;
    }
    Ok(())
}
