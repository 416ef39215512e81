//! The upstream of a rule that asks. It keeps the promise of "not done", and no more than that: it does
//! not remove duplicates, so every attempt that it has not closed can take effect.

use crate::transition::tests::model::Config;
use crate::transition::tests::model::checks::violation::Violation;
use crate::transition::tests::model::execution::{End, Execution};
use crate::transition::tests::model::question::{Effect, ServiceAnswer, Statement};
use crate::transition::tests::model::world::World;

impl Config {
    /// Whether the gateway can see `end`, given what the request has really done.
    pub(in crate::transition::tests::model) fn may_end(
        &self,
        execution: &Execution,
        end: End,
    ) -> bool {
        let has_committed = execution.facts.effect == Effect::Committed;
        match end {
            End::Success => has_committed || !self.asks,
            End::Refused | End::NeverSent => !has_committed,
            End::Ambiguous | End::TimedOut => true,
        }
    }
}

// === impl World ===

impl World {
    /// A pending request takes effect.
    pub(in crate::transition::tests::model) fn service_commits(
        &mut self,
        number: usize,
    ) -> Result<(), Violation> {
        if self.has_effect(Effect::Committed) {
            return Err(Violation::TookEffectTwice);
        }
        self.executions[number].facts.effect = Effect::Committed;
        Ok(())
    }

    /// Whether `statement` is a true answer to the latest question.
    pub(in crate::transition::tests::model) fn service_may_say(
        &self,
        statement: Statement,
    ) -> bool {
        let Some(asked) = self.questions.asked else { return false };
        match statement {
            Statement::Done => self.has_effect(Effect::Committed),
            // The promise says nothing about later attempts.
            Statement::NotDone => !self.executions.iter().any(|execution| {
                execution.facts.effect == Effect::Committed && execution.fence <= asked
            }),
            Statement::StillWorking => self.has_effect(Effect::Pending),
            Statement::NotFound => !self.has_effect(Effect::Committed),
        }
    }

    /// The service answers the latest question. An earlier answer that has not arrived is lost.
    pub(in crate::transition::tests::model) fn service_answers(&mut self, statement: Statement) {
        let Some(fence) = self.questions.asked else { return };
        self.questions.answer = Some(ServiceAnswer { fence, statement });
        if statement != Statement::NotDone {
            return;
        }
        self.questions.closed_up_to = self.questions.closed_up_to.max(fence);
        for execution in &mut self.executions {
            if execution.facts.effect == Effect::Pending && execution.fence <= fence {
                execution.facts.effect = Effect::None;
            }
        }
    }

    fn has_effect(&self, effect: Effect) -> bool {
        self.executions.iter().any(|execution| execution.facts.effect == effect)
    }
}
