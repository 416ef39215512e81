//! A simulated server that asks the service whether a request with an unknown outcome took effect, and applies
//! the answer to the key.

use crate::model::Config;
use crate::model::checks::violation::Violation;
use crate::model::events::{OPERATOR, execution_id};
use crate::model::message::Clock;
use crate::model::question::{Question, Statement};
use crate::model::safeguards::ServerSafeguard;
use crate::model::world::World;
use crate::operation::{Event, OperatorEvent, OperatorReply, Reply, Seen};
use crate::questions::UnknownOutcome;
use crate::record::FinalKind;

impl Config {
    /// Whether a server may now ask the service if the key's request took effect, or give up asking.
    pub(in crate::model) fn may_ask(&self, world: &World) -> bool {
        let now = self.env_by(world, exact_clock(world)).now;
        world.record.is_some_and(|record| record.asks)
            && self.unknown_outcome(world).is_some_and(|unknown| unknown.may_ask(now))
    }

    /// A server gets the service's answer to "Did this request take effect?". A "done" is first saved in the
    /// record. In a later step, the server applies the answer to the record's current revision, if the fencing
    /// token is unchanged and the outcome is still unknown.
    pub(in crate::model) fn answer_arrives(&self, world: &mut World) -> Result<(), Violation> {
        let (Some(answer), Some(record)) = (world.questions.answer, world.record) else {
            return Ok(());
        };
        let is_noted = record.attempts.is_said_done() || record.has_stored_success();
        if answer.statement == Statement::Done && !is_noted {
            return self.note_done(world, answer.question);
        }
        let is_for_other_fence = answer.question.fence != record.fence
            && self.keeps(ServerSafeguard::AnswersCountForTheirFence);
        if is_for_other_fence || self.unknown_outcome(world).is_none() {
            return Ok(());
        }
        match answer.statement {
            Statement::Done => {
                let resolve =
                    OperatorEvent::Resolve { outcome: self.outcome(OPERATOR, true), force: false };
                self.asker_writes(world, resolve)
            }
            Statement::NotDone => self.let_retry_run(world),
            Statement::NotFound if !self.keeps(ServerSafeguard::OnlyNotDoneReleases) => {
                self.let_retry_run(world)
            }
            Statement::NotFound | Statement::StillWorking => Ok(()),
        }
    }

    fn note_done(&self, world: &mut World, question: Question) -> Result<(), Violation> {
        let Some(record) = world.record else { return Ok(()) };
        let seen =
            Seen { fence: record.fences(world)[usize::from(question.execution)], revision: 0 };
        let execution = execution_id(question.execution);
        let event = OperatorEvent::NoteDone {
            execution,
            status: 200,
            kind: FinalKind::Succeeded,
            is_order_paid_twice: false,
        };
        let step =
            self.decide(world, world.record, &Event::Operator { seen, event }, exact_clock(world));
        world.past.success_known |= step.reply == Reply::Operator(OperatorReply::NotedDone);
        if step.changed { self.write(world, &step, true) } else { Ok(()) }
    }

    fn let_retry_run(&self, world: &mut World) -> Result<(), Violation> {
        // The server believes that no attempt ran. If it is wrong, the model checker finds the violation
        // `TookEffectTwice`.
        for execution in &mut world.executions {
            execution.facts.ran = false;
        }
        // Attempts that the service has answered with "not done" do not count towards the attempt limit.
        world.past.sent = 0;
        self.asker_writes(world, OperatorEvent::Close)
    }

    /// Applies `event` to a key with an unknown outcome, as the server that asks the service about that outcome.
    pub(in crate::model) fn asker_writes(
        &self,
        world: &mut World,
        event: OperatorEvent,
    ) -> Result<(), Violation> {
        let Some(record) = world.record else { return Ok(()) };
        let seen = Seen { fence: record.fence.unpack(), revision: record.revision.into() };
        let event = Event::Operator { seen, event };
        let step = self.decide(world, world.record, &event, exact_clock(world));
        if !step.changed {
            return Err(Violation::AskerRefused);
        }
        self.write(world, &step, true)
    }

    fn unknown_outcome(&self, world: &World) -> Option<UnknownOutcome> {
        let env = self.env_by(world, exact_clock(world));
        world.record?.unpack(self, world).unknown_outcome(env.now, env.resumed_at)
    }
}

const fn exact_clock(world: &World) -> Clock {
    Clock { off: 0, resumed: world.resumed }
}
