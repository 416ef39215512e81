//! Computes the model checker's next state after an action, and checks its invariants.

use super::Config;
use super::actions::Action;
use super::actors::driver::Answer;
use super::checks::standing::check_standing;
use super::checks::violation::Violation;
use super::execution::Phase;
use super::message::{Message, Operation};
use super::question::Question;
use super::view::View;
use super::world::{Outage, World};
use crate::operation::{OperatorEvent, Reply};

impl Config {
    pub(super) fn step(&self, world: &World, action: Action) -> Result<World, Violation> {
        let mut next = *world;
        match action {
            Action::Claim(by) => self.claim_now(&mut next, by.into()),
            Action::Renew(by) => self.send(&mut next, by.into(), Operation::Renew),
            Action::GiveUp(by) => self.give_up(&mut next, by.into()),
            Action::StopReporting(by) => {
                let phase = &mut next.executions[usize::from(by)].phase;
                if let Phase::Reporting(end) = *phase {
                    *phase = Phase::Over(Some(end));
                }
            }
            Action::Forward(by) => self.forward(&mut next, by.into())?,
            Action::UpstreamEnds(by, end) => self.upstream_ends(&mut next, by.into(), end),
            Action::ServerAssumes(at, expected, off) => {
                self.server_assumes(&mut next, at, expected, off)?;
            }
            Action::ServerReads(at, clock, answer) => {
                self.server_reads(&mut next, at, clock, answer)?;
            }
            Action::ServerSaysVoid(at) => {
                if let Some(message) = next.message(at) {
                    let answer = Answer { arrives: true, claims_again: false };
                    self.reply(&mut next, at, message, &Reply::Void, answer)?;
                }
            }
            Action::WriteArrives(at, answer) => self.write_arrives(&mut next, at, answer)?,
            Action::Copied(at) => {
                next.left.copies -= 1;
                let copy = next.message(at).map(|copy| Message { answered: true, ..copy });
                let slots = &mut next.messages[usize::from(at.by)];
                if let Some(slot) = slots.iter_mut().find(|slot| slot.is_none()) {
                    *slot = copy;
                }
            }
            Action::Lost(at) => next.messages[usize::from(at.by)][usize::from(at.slot)] = None,
            Action::OperatorLooks => next.view = next.record.map(|record| View::of(&record)),
            Action::OperatorAsks(acting) => self.operator_asks(&mut next, acting),
            Action::ActArrives => self.act_arrives(&mut next)?,
            Action::ServiceCommits(by) => next.service_commits(by.into())?,
            Action::ServerAsks => {
                next.questions.asked = next
                    .record
                    .map(|record| Question { execution: record.execution, fence: record.fence });
            }
            Action::ServiceAnswers(statement) => next.service_answers(statement),
            Action::AnswerArrives => self.answer_arrives(&mut next)?,
            Action::ServerStopsAsking => self.asker_writes(&mut next, OperatorEvent::StopAsking)?,
            Action::Tick => self.tick(&mut next),
            Action::StoreGoes => {
                next.left.outages -= 1;
                next.down = Some(Outage::Short);
            }
            Action::StoreReturns => self.store_returns(&mut next),
            Action::StoreLoses => self.store_loses(&mut next),
            Action::GatewayDies(gateway) => self.gateway_dies(&mut next, gateway),
            Action::RetentionEnds => self.retention_ends(&mut next),
            Action::Dropped => self.replace_record(&mut next, None),
        }
        check_standing(&next)?;
        self.check_rest(&next)?;
        next.simplify(self);
        Ok(next)
    }
}
