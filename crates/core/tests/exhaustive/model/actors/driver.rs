//! The model checker's servers: they apply a transition to the record that they expect, and write it with
//! compare-and-swap.

use crate::model::Config;
use crate::model::checks::violation::Violation;
use crate::model::message::{Clock, Expected, Message, Operation, Stage, Write};
use crate::model::packed::Packed;
use crate::model::safeguards::GatewaySafeguard;
use crate::model::world::World;
use crate::operation::Reply;
use crate::transition::Step;
use crate::transition::swap::{self, Certainty, Next};

/// Identifies a message in flight by its execution and its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::model) struct At {
    pub(in crate::model) by: u8,
    pub(in crate::model) slot: u8,
}

/// Whether the reply to a gateway's message arrives, and what the gateway does after a rejection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::model) struct Answer {
    /// Whether the store's reply reaches the server and the gateway.
    pub(in crate::model) arrives: bool,
    /// Whether the execution claims again if the server's reply rejects its claim.
    pub(in crate::model) claims_again: bool,
}

impl Config {
    /// A server computes a transition without reading the store, from an assumed record and its estimate of the
    /// store's clock.
    pub(in crate::model) fn server_assumes(
        &self,
        world: &mut World,
        at: At,
        expected: Expected,
        off: i8,
    ) -> Result<(), Violation> {
        let Some(message) = world.message(at) else { return Ok(()) };
        let clock = Clock { off, resumed: world.resumed };
        let step = self.decide_message(world, at, message, Write { expected, clock });
        match swap::next(step.changed, Certainty::Assumed, &self.env()) {
            Next::Write => world.set_stage(at, Stage::Writing(Write { expected, clock })),
            // The server must read the store before it replies. That is a later step, `server_reads`.
            Next::Confirm => {}
            Next::Reply => {
                let answer = Answer { arrives: true, claims_again: false };
                self.reply(world, at, message, &step.reply, answer)?;
            }
        }
        Ok(())
    }

    /// A server computes a transition from the record and the clock that the store has returned.
    pub(in crate::model) fn server_reads(
        &self,
        world: &mut World,
        at: At,
        clock: Clock,
        answer: Answer,
    ) -> Result<(), Violation> {
        let Some(message) = world.message(at) else { return Ok(()) };
        let expected = if world.record.is_some() { Expected::Present } else { Expected::Absent };
        let write = Write { expected, clock };
        let step = self.decide_message(world, at, message, write);
        match swap::next(step.changed, Certainty::Confirmed, &self.env()) {
            Next::Write => world.set_stage(at, Stage::Writing(write)),
            Next::Confirm => panic!("the server would ask the store forever"),
            Next::Reply => {
                let (by, before) = (at.by.into(), world.record);
                self.check_operation(world, by, message.operation, before, &step.reply)?;
                self.reply(world, at, message, &step.reply, answer)?;
            }
        }
        Ok(())
    }

    /// A compare-and-swap write arrives at the store, and finds the record that the write expects.
    pub(in crate::model) fn write_arrives(
        &self,
        world: &mut World,
        at: At,
        answer: Answer,
    ) -> Result<(), Violation> {
        let Some(message) = world.message(at) else { return Ok(()) };
        let Stage::Writing(write) = message.stage else { return Ok(()) };
        let before = world.record;
        let mut step = self.decide_message(world, at, message, write);
        self.write(world, &step, answer.arrives)?;
        if let Some(written) = &step.record {
            swap::grant_lease(&mut step.reply, written, &self.env());
        }
        self.check_operation(world, at.by.into(), message.operation, before, &step.reply)?;
        self.reply(world, at, message, &step.reply, answer)
    }

    fn decide_message(&self, world: &World, at: At, message: Message, write: Write) -> Step {
        let event = self.event(at.by, &world.executions[usize::from(at.by)], message.operation);
        let record = match write.expected {
            Expected::Absent => None,
            Expected::Present => world.record,
            Expected::Deleted => world.deleted,
        };
        let mut step = self.decide(world, record, &event, write.clock);
        // Skip a write that changes only fields that the model checker omits: it would add states, but no new
        // behaviour.
        if step.changed && !matches!(message.operation, Operation::Claim | Operation::Renew) {
            step.changed = step.record.as_ref().map(|after| Packed::pack(after, self)) != record;
        }
        step
    }

    /// A server replies to a message.
    pub(in crate::model) fn reply(
        &self,
        world: &mut World,
        at: At,
        message: Message,
        reply: &Reply,
        answer: Answer,
    ) -> Result<(), Violation> {
        let by = usize::from(at.by);
        let is_awaited = self.is_awaited(&message);
        let slot = &mut world.messages[by][usize::from(at.slot)];
        if is_awaited && !answer.arrives {
            *slot = Some(Message { stage: Stage::Done, ..message });
            return Ok(());
        }
        *slot = None;
        if is_awaited {
            let refused = matches!(reply, Reply::NotClaimed(_));
            if refused && self.keeps(GatewaySafeguard::RefusedClaimsAreNotRepeated) {
                for slot in &mut world.messages[by] {
                    *slot = slot.filter(|it| !it.answered || it.operation != message.operation);
                }
            }
            self.gateway_hears(world, by, message, reply, answer.claims_again)?;
        }
        self.report(world, by);
        Ok(())
    }
}

// === impl World ===

impl World {
    pub(in crate::model) fn message(&self, at: At) -> Option<Message> {
        self.messages[usize::from(at.by)][usize::from(at.slot)]
    }

    fn set_stage(&mut self, at: At, stage: Stage) {
        if let Some(message) = &mut self.messages[usize::from(at.by)][usize::from(at.slot)] {
            message.stage = stage;
        }
    }
}
