//! The model checker's upstream service, in scenarios that track what each attempt has really done.
//!
//! Under the policies `hold` and `ask`, the service only promises that an attempt which it has reported as
//! "not done" never takes effect. It removes no duplicates, so every other attempt can take effect. Under
//! `reexecute`, it lets one attempt take effect, and replays or refuses the others.

use crate::model::Config;
use crate::model::checks::violation::Violation;
use crate::model::execution::End;
use crate::model::question::{Effect, ServiceAnswer, Statement};
use crate::model::world::World;

impl Config {
    /// Whether the upstream call can end with the outcome `end`, given the request's real effect at the service.
    pub(in crate::model) fn may_end(&self, world: &World, number: usize, end: End) -> bool {
        let has_committed = world.executions[number].facts.effect == Effect::Committed;
        let is_key_paid = world.has_effect(Effect::Committed);
        match end {
            End::Success => {
                has_committed || !self.has_ledger() || self.removes_duplicates() && is_key_paid
            }
            End::Declined if self.declines_whole_key() => !is_key_paid,
            End::Declined => self.decline.is_some() && !has_committed,
            End::Refused | End::NeverSent => !has_committed,
            End::Ambiguous | End::TimedOut => true,
        }
    }

    /// Whether the request can take effect now.
    pub(in crate::model) fn may_commit(&self, world: &World, number: usize) -> bool {
        world.executions[number].facts.effect == Effect::Pending
            && !world.has_effect(Effect::KeyDeclined)
            && !(self.removes_duplicates() && world.has_effect(Effect::Committed))
    }

    /// Whether a decline promises that no attempt of the key takes effect.
    pub(in crate::model) fn declines_whole_key(&self) -> bool {
        self.decline == Some(402) && self.removes_duplicates()
    }

    fn removes_duplicates(&self) -> bool {
        self.executions.iter().any(|plan| !plan.hold)
    }
}

// === impl World ===

impl World {
    /// A pending request takes effect.
    pub(in crate::model) fn service_commits(&mut self, number: usize) -> Result<(), Violation> {
        if self.is_paid() && !self.executions[number].facts.misjudged {
            return Err(Violation::TookEffectTwice);
        }
        self.executions[number].facts.effect = Effect::Committed;
        Ok(())
    }

    /// Whether `statement` is a true answer to the server's latest question, "Did this request take effect?".
    pub(in crate::model) fn service_may_say(&self, statement: Statement) -> bool {
        let Some(asked) = self.questions.asked else { return false };
        match statement {
            Statement::Done => self.has_effect(Effect::Committed),
            // The service's "not done" covers only attempts up to the fencing token that it was asked about, not later
            // ones.
            Statement::NotDone => !self.executions.iter().any(|execution| {
                execution.facts.effect == Effect::Committed && execution.fence <= asked.fence
            }),
            Statement::StillWorking => self.has_effect(Effect::Pending),
            Statement::NotFound => !self.has_effect(Effect::Committed),
        }
    }

    /// The service answers the latest query whether the request took effect. An earlier answer still in flight is
    /// lost.
    pub(in crate::model) fn service_answers(&mut self, statement: Statement) {
        let Some(question) = self.questions.asked else { return };
        self.questions.answer = Some(ServiceAnswer { question, statement });
        if statement != Statement::NotDone {
            return;
        }
        self.questions.closed_up_to = self.questions.closed_up_to.max(question.fence);
        for execution in &mut self.executions {
            if execution.facts.effect == Effect::Pending && execution.fence <= question.fence {
                execution.facts.effect = Effect::None;
            }
        }
    }

    /// Whether an attempt has taken effect, apart from those that an operator has wrongly treated as without effect.
    pub(in crate::model) fn is_paid(&self) -> bool {
        self.executions.iter().any(|it| it.facts.effect == Effect::Committed && !it.facts.misjudged)
    }

    fn has_effect(&self, effect: Effect) -> bool {
        self.executions.iter().any(|execution| execution.facts.effect == effect)
    }
}
