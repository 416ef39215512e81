//! The model checker's upstream: forwarding a request to it, and how that call ends.

use crate::model::checks::violation::Violation;
use crate::model::execution::{End, Phase};
use crate::model::question::Effect;
use crate::model::safeguards::GatewaySafeguard;
use crate::model::world::World;
use crate::model::{Config, FOLLOWER};

impl Config {
    /// Whether the gateway may forward the execution, for all that it knows.
    pub(in crate::model) fn may_forward(&self, world: &World, execution: usize) -> bool {
        let execution = &world.executions[execution];
        match execution.phase {
            Phase::Claimed => {
                execution.lease_left > 0 || !self.keeps(GatewaySafeguard::ForwardedWithinLease)
            }
            Phase::Claiming => !self.keeps(GatewaySafeguard::AcknowledgedFirst),
            Phase::Idle
            | Phase::Running
            | Phase::Reporting(_)
            | Phase::Listening
            | Phase::Over(_)
            | Phase::Dead => false,
        }
    }

    /// Whether a request other than `request` may have had an effect.
    pub(in crate::model) fn is_bound_to_other(&self, world: &World, request: u8) -> bool {
        let mut executions = self.executions.iter().zip(&world.executions);
        executions.any(|(plan, it)| plan.request != request && it.facts.binds)
            || world.past.followed && request != FOLLOWER
    }

    /// The upstream gets the request.
    pub(in crate::model) fn forward(
        &self,
        world: &mut World,
        number: usize,
    ) -> Result<(), Violation> {
        let is_leased = self.is_leased(world);
        let is_owner = world.record.is_some_and(|record| record.execution == number as u8);
        let has_rival = self.is_bound_to_other(world, self.plan(number).request);
        let execution = &mut world.executions[number];
        execution.phase = Phase::Running;
        execution.facts.ran = true;
        if self.has_ledger() && execution.fence > world.questions.closed_up_to {
            execution.facts.effect = Effect::Pending;
        }
        // Until the execution reaches the store again, its lease may end although nothing went wrong.
        execution.facts.silent = true;
        execution.facts.heard = false;
        if !execution.facts.forced {
            if !is_leased || !is_owner {
                return Err(Violation::ConcurrentExecution);
            }
            if execution.fence <= world.past.top_forwarded {
                return Err(Violation::FenceFalls);
            }
            if has_rival {
                return Err(Violation::TwoRequestsRan);
            }
            execution.facts.binds = self.has_requests();
            world.past.top_forwarded = execution.fence;
        }
        if !execution.facts.excused {
            world.past.sent += 1;
        }
        if world.past.sent > self.attempts_max { Err(Violation::TooManyAttempts) } else { Ok(()) }
    }

    /// The upstream answers, or it is clear that it will not.
    pub(in crate::model) fn upstream_ends(&self, world: &mut World, number: usize, end: End) {
        let facts = &mut world.executions[number].facts;
        match end {
            End::Success | End::Ambiguous => {}
            End::TimedOut => world.left.timeouts -= 1,
            End::Declined => {
                facts.ran = false;
                facts.effect =
                    if self.declines_whole_key() { Effect::KeyDeclined } else { Effect::None };
            }
            End::Refused | End::NeverSent => {
                facts.ran = false;
                facts.binds = false;
                facts.effect = Effect::None;
                if !facts.excused {
                    world.past.sent = world.past.sent.saturating_sub(1);
                }
            }
        }
        world.executions[number].phase = Phase::Reporting(end);
        self.report(world, number);
    }
}
