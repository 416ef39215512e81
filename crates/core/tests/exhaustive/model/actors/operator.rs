//! The model checker's operator, who reads a record and later changes it.

use crate::model::Config;
use crate::model::checks::violation::Violation;
use crate::model::events::OPERATOR;
use crate::model::execution::{Execution, Phase};
use crate::model::question::Effect;
use crate::model::view::{Act, Acting, View};
use crate::model::world::World;
use crate::operation::{Event, OperatorEvent, Seen};
use crate::transition::Step;

impl Config {
    /// A server evaluates the operator's request, and starts a write if the request changes the record.
    pub(in crate::model) fn operator_asks(&self, world: &mut World, acting: Acting) {
        let Some(view) = world.view else { return };
        if self.decide_act(world, view, acting).changed {
            world.acting = Some(acting);
        }
    }

    fn decide_act(&self, world: &World, view: View, Acting { act, clock }: Acting) -> Step {
        let seen = Seen { fence: view.fence.unpack(), revision: view.revision.into() };
        let event = match act {
            Act::Release { force } => OperatorEvent::Release { force, accepts_other_keys: false },
            Act::Resolve { force } => {
                OperatorEvent::Resolve { outcome: self.outcome(OPERATOR, true), force }
            }
            Act::Decline => {
                OperatorEvent::Resolve { outcome: self.outcome(OPERATOR, false), force: false }
            }
            Act::Delete => OperatorEvent::Forget,
        };
        self.decide(world, world.record, &Event::Operator { seen, event }, clock)
    }

    /// The write with the operator's change arrives at the store.
    pub(in crate::model) fn act_arrives(&self, world: &mut World) -> Result<(), Violation> {
        let (Some(view), Some(acting), Some(before)) =
            (world.view.take(), world.acting.take(), world.record)
        else {
            return Ok(());
        };
        world.left.acts -= 1;
        let has_claimed = world.executions[usize::from(before.execution)].phase.has_claimed();
        let is_live = self.is_leased(world) || has_claimed && world.past.owner_ignored;
        let step = self.decide_act(world, view, acting);
        self.write(world, &step, true)?;
        let is_forced = match acting.act {
            Act::Release { force: false } | Act::Resolve { force: false } | Act::Decline
                if is_live =>
            {
                return Err(Violation::ReleasedRunning);
            }
            Act::Release { force } | Act::Resolve { force } => force,
            Act::Decline | Act::Delete => false,
        };
        if !matches!(acting.act, Act::Resolve { .. }) {
            // The operator has seen this revision of the record, so the decision overrules every success recorded in
            // it.
            world.past.success_known = false;
            for Execution { facts, phase, .. } in &mut world.executions {
                facts.misjudged |= matches!(facts.effect, Effect::Pending | Effect::Committed)
                    || self.has_ledger() && is_forced && phase.has_claimed();
            }
        }
        if let Act::Release { .. } = acting.act {
            world.past.sent = 0;
        }
        for execution in &mut world.executions {
            execution.facts.excused |= execution.phase != Phase::Idle;
            execution.facts.forced |= is_forced && execution.phase.has_claimed();
        }
        let now = View::of(&before);
        if (view.state, view.execution) != (now.state, now.execution) {
            return Err(Violation::OperatorOutdated);
        }
        Ok(())
    }
}
