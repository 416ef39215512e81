//! The model checker's gateways: how they run an execution, and handle the server's replies.

use crate::model::Config;
use crate::model::checks::violation::Violation;
use crate::model::events::outcome_by;
use crate::model::execution::{End, Execution, Phase};
use crate::model::message::{Message, Operation, Stage};
use crate::model::safeguards::GatewaySafeguard;
use crate::model::time::{PackedFence, TICK_US};
use crate::model::world::World;
use crate::operation::{Claimed, Reply, Verdict};
use crate::record::Sealed;
use crate::sender::{ClientGets, client_gets};
use crate::time::micros;

impl Config {
    /// Whether the gateway still waits for the server's reply to `message`.
    pub(in crate::model) fn is_awaited(&self, message: &Message) -> bool {
        !message.answered && message.age <= self.timeout
    }

    /// Whether the execution waits for a reply from the server.
    pub(in crate::model) fn is_waiting(&self, world: &World, execution: usize) -> bool {
        world.messages[execution].iter().flatten().any(|message| self.is_awaited(message))
    }

    pub(in crate::model) fn may_send(&self, world: &World, execution: usize) -> bool {
        let has_room = world.messages[execution].iter().any(Option::is_none);
        has_room
            && (!self.is_waiting(world, execution) || !self.keeps(GatewaySafeguard::OneInFlight))
    }

    pub(in crate::model) fn send(&self, world: &mut World, execution: usize, operation: Operation) {
        if let Some(slot) = world.messages[execution].iter_mut().find(|slot| slot.is_none()) {
            *slot = Some(Message { operation, age: 0, answered: false, stage: Stage::Sent });
        }
    }

    /// The execution sends a claim, and discards what it knows from any earlier claim.
    pub(in crate::model) fn claim_now(&self, world: &mut World, number: usize) {
        let Execution { facts, .. } = world.executions[number];
        world.executions[number] =
            Execution { facts, phase: Phase::Claiming, ..Execution::default() };
        self.send(world, number, Operation::Claim);
    }

    /// Sends or resends the execution's outcome report. Sending later needs no extra step, because the message
    /// may arrive later or never.
    pub(in crate::model) fn report(&self, world: &mut World, number: usize) {
        if let Phase::Reporting(end) = world.executions[number].phase
            && self.may_send(world, number)
        {
            self.send(world, number, end.operation());
        }
    }

    /// The client has gone, or has waited for too long: the execution ends without being forwarded.
    pub(in crate::model) fn give_up(&self, world: &mut World, number: usize) {
        world.executions[number].phase = if self.keeps(GatewaySafeguard::NeverSentIsReported) {
            Phase::Reporting(End::NeverSent)
        } else {
            Phase::Over(Some(End::NeverSent))
        };
        self.report(world, number);
    }

    /// The gateway gets `reply` to `message`.
    pub(in crate::model) fn gateway_hears(
        &self,
        world: &mut World,
        number: usize,
        message: Message,
        reply: &Reply,
        claims_again: bool,
    ) -> Result<(), Violation> {
        let phase = world.executions[number].phase;
        match (phase, message.operation) {
            (Phase::Claiming, Operation::Claim) => match reply {
                Reply::Claimed(claimed) => take_claim(world, number, message.age, claimed),
                Reply::NotClaimed(Verdict::Spent)
                    if self.keeps(GatewaySafeguard::SpentIsReported) =>
                {
                    self.give_up(world, number);
                }
                Reply::NotClaimed(_) if claims_again => {}
                Reply::NotClaimed(_) => {
                    world.executions[number].phase = Phase::Over(None);
                    return self.respond(world, number, reply);
                }
                Reply::Renewed { .. }
                | Reply::Reported
                | Reply::Fenced(_)
                | Reply::Gone
                | Reply::NeedsRetryToken(_)
                | Reply::Suspended
                | Reply::Full
                | Reply::ClaimAgain(_)
                | Reply::Void
                | Reply::Operator(_) => {}
            },
            (Phase::Claimed, Operation::Renew) => match reply {
                Reply::Renewed { lease_left: lease_left_us } => {
                    let left = ticks_left(micros(*lease_left_us), message.age);
                    world.executions[number].lease_left = left;
                }
                Reply::Fenced(_) => {
                    world.executions[number].phase = Phase::Over(Some(End::NeverSent));
                    return self.respond(world, number, reply);
                }
                Reply::Claimed(_)
                | Reply::NotClaimed(_)
                | Reply::Reported
                | Reply::Gone
                | Reply::NeedsRetryToken(_)
                | Reply::Suspended
                | Reply::Full
                | Reply::ClaimAgain(_)
                | Reply::Void
                | Reply::Operator(_) => {}
            },
            (Phase::Reporting(end), operation) if end.operation() == operation => {
                return self.reported(world, number, end, reply);
            }
            // Ignore a reply that no longer matters in the execution's current phase.
            (
                Phase::Idle
                | Phase::Claiming
                | Phase::Claimed
                | Phase::Running
                | Phase::Reporting(_)
                | Phase::Listening
                | Phase::Over(_)
                | Phase::Dead,
                _,
            ) => {}
        }
        Ok(())
    }

    fn reported(
        &self,
        world: &mut World,
        number: usize,
        end: End,
        reply: &Reply,
    ) -> Result<(), Violation> {
        match reply {
            Reply::Reported | Reply::Gone | Reply::Fenced(_) => {}
            Reply::Claimed(_)
            | Reply::NotClaimed(_)
            | Reply::Renewed { .. }
            | Reply::NeedsRetryToken(_)
            | Reply::Suspended
            | Reply::Full
            | Reply::ClaimAgain(_)
            | Reply::Void
            | Reply::Operator(_) => return Ok(()),
        }
        let execution = &mut world.executions[number];
        // No client waits for a response that comes after the timeout.
        let has_client = !execution.is_late;
        execution.is_late |= end == End::TimedOut;
        execution.phase =
            if end == End::TimedOut { Phase::Listening } else { Phase::Over(Some(end)) };
        if has_client && (end == End::Success || matches!(reply, Reply::Fenced(_))) {
            return self.respond(world, number, reply);
        }
        Ok(())
    }

    /// Responds to the client, and checks that clients never get two different successes for the key.
    fn respond(&self, world: &mut World, number: usize, reply: &Reply) -> Result<(), Violation> {
        let own = Sealed { redirect: None, ..self.outcome(number as u8, true) };
        let succeeded = world.executions[number].phase == Phase::Over(Some(End::Success));
        let response = match client_gets(own.clone(), reply) {
            ClientGets::Record(_)
                if succeeded && !self.keeps(GatewaySafeguard::FencedReturnsRecord) =>
            {
                ClientGets::Own(own)
            }
            response @ (ClientGets::Own(_) | ClientGets::Record(_) | ClientGets::Nothing) => {
                response
            }
        };
        let bit = match response {
            ClientGets::Record(Verdict::Completed(it))
                if it.redirect.is_some() && world.past.followed =>
            {
                return Ok(());
            }
            // Ignore a replayed failure, since a success may replace it. `check_standing` detects a paid key that
            // counts as declined.
            ClientGets::Record(Verdict::Completed(it)) if !it.is_success() => return Ok(()),
            ClientGets::Own(outcome) | ClientGets::Record(Verdict::Completed(outcome)) => {
                1 << outcome_by(&outcome)
            }
            ClientGets::Record(_) | ClientGets::Nothing => return Ok(()),
        };
        // An outcome from an earlier record of the key is not compared with the current record's outcomes.
        if !world.executions[number].facts.excused || matches!(reply, Reply::NotClaimed(_)) {
            world.past.returned |= bit;
        }
        if world.past.returned.count_ones() > 1 { Err(Violation::TwoOutcomes) } else { Ok(()) }
    }
}

fn take_claim(world: &mut World, number: usize, age: u8, claimed: &Claimed) {
    let execution = &mut world.executions[number];
    execution.phase = Phase::Claimed;
    execution.fence = PackedFence::pack(claimed.fence);
    execution.sent = claimed.sent as u8;
    execution.hold = claimed.terms.on_ambiguous.holds();
    execution.lease_left = ticks_left(micros(claimed.lease_left), age);
}

/// The remaining lease in ticks, counted from when the claim or renewal was sent, `age` ticks ago.
fn ticks_left(lease_left_us: u64, age: u8) -> u8 {
    (lease_left_us.div_ceil(TICK_US) as u8).saturating_sub(age)
}
