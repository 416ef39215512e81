//! The actions that can happen next in a state of the model checker.

use super::Config;
use super::actors::driver::{Answer, At};
use super::execution::{End, Phase};
use super::message::{Clock, Expected, Message, Operation, Stage};
use super::packed::PackedState;
use super::question::{STATEMENTS, Statement};
use super::safeguards::{GatewaySafeguard, ServerSafeguard};
use super::view::{ACTS, Act, Acting};
use super::world::World;
use crate::transition::Safeguard;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// A gateway claims the key for a new request, or repeats its claim.
    Claim(u8),
    Renew(u8),
    GiveUp(u8),
    /// The gateway stops resending an outcome report that got no reply.
    StopReporting(u8),
    Forward(u8),
    UpstreamEnds(u8, End),
    ServerAssumes(At, Expected, i8),
    ServerReads(At, Clock, Answer),
    /// A server rejects an operation as past its deadline, by its own clock instead of the store's.
    ServerSaysVoid(At),
    WriteArrives(At, Answer),
    /// The network repeats a message.
    Copied(At),
    /// A write that is past its deadline is lost before it reaches the store.
    Lost(At),
    OperatorLooks,
    OperatorAsks(Acting),
    ActArrives,
    /// A request takes effect at the service. Only in scenarios that track real effects.
    ServiceCommits(u8),
    ServerAsks,
    ServiceAnswers(Statement),
    AnswerArrives,
    ServerStopsAsking,
    Tick,
    StoreGoes,
    StoreReturns,
    StoreLoses,
    GatewayDies(u8),
    RetentionEnds,
    /// The store drops the expired record.
    Dropped,
}

const ENDS: [End; 5] = [End::Success, End::Declined, End::Refused, End::NeverSent, End::Ambiguous];

impl Config {
    /// Adds every action that can happen next in the state `world` to `into`.
    pub(super) fn actions(&self, world: &World, into: &mut Vec<Action>) {
        into.clear();
        for number in 0..self.executions.len() {
            self.execution_actions(world, number, into);
            for (slot, message) in world.messages[number].iter().enumerate() {
                if let Some(message) = message {
                    let at = At { by: number as u8, slot: slot as u8 };
                    self.message_actions(world, at, message, into);
                }
            }
        }
        for number in 0..self.executions.len() {
            if self.may_commit(world, number) {
                into.push(Action::ServiceCommits(number as u8));
            }
        }
        if self.asks {
            self.question_actions(world, into);
        }
        into.push(Action::Tick);
        if world.down.is_some() {
            into.push(Action::StoreReturns);
        } else {
            if world.left.outages > 0 {
                into.push(Action::StoreGoes);
            }
            self.record_actions(world, into);
        }
        for gateway in 0..2 {
            if world.left.deaths > 0 && world.dead & 1 << gateway == 0 {
                into.push(Action::GatewayDies(gateway));
            }
        }
    }

    fn execution_actions(&self, world: &World, number: usize, into: &mut Vec<Action>) {
        let by = number as u8;
        let may_send = self.may_send(world, number);
        if self.may_forward(world, number) {
            into.push(Action::Forward(by));
        }
        let ends = ENDS
            .into_iter()
            .filter(|end| self.may_end(world, number, *end))
            .map(|end| Action::UpstreamEnds(by, end));
        match world.executions[number].phase {
            Phase::Idle => {
                // Executions with identical plans start in index order, which avoids symmetric states.
                let is_alike = |other: usize| {
                    world.executions[other].phase == Phase::Idle
                        && self.plan(other) == self.plan(number)
                };
                let is_up = world.dead & 1 << self.plan(number).gateway == 0;
                let must_wait =
                    self.in_turn && world.executions.iter().any(|other| other.phase.is_live());
                if is_up && !must_wait && !(0..number).any(is_alike) {
                    into.push(Action::Claim(by));
                }
            }
            Phase::Claiming => {
                if may_send {
                    into.push(Action::Claim(by));
                }
                if !self.is_waiting(world, number) || !self.keeps(GatewaySafeguard::OneInFlight) {
                    into.push(Action::GiveUp(by));
                }
            }
            Phase::Claimed => {
                into.push(Action::GiveUp(by));
                if may_send && world.executions[number].lease_left == 0 {
                    into.push(if self.keeps(GatewaySafeguard::ExpiredClaimsClaimAgain) {
                        Action::Claim(by)
                    } else {
                        Action::Renew(by)
                    });
                }
            }
            Phase::Running => {
                into.extend(ends);
                if world.left.timeouts > 0 {
                    into.push(Action::UpstreamEnds(by, End::TimedOut));
                }
                if may_send {
                    into.push(Action::Renew(by));
                }
            }
            Phase::Listening => into.extend(ends),
            Phase::Reporting(_) => {
                if !self.keeps(GatewaySafeguard::OutcomesAreRepeated) {
                    into.push(Action::StopReporting(by));
                }
            }
            Phase::Over(_) | Phase::Dead => {}
        }
    }

    fn question_actions(&self, world: &World, into: &mut Vec<Action>) {
        let statements = STATEMENTS.into_iter().filter(|it| world.service_may_say(*it));
        into.extend(statements.map(Action::ServiceAnswers));
        if world.down.is_some() {
            return;
        }
        if self.may_ask(world) {
            into.extend([Action::ServerAsks, Action::ServerStopsAsking]);
        }
        if world.questions.answer.is_some() {
            into.push(Action::AnswerArrives);
        }
    }

    fn message_actions(&self, world: &World, at: At, message: &Message, into: &mut Vec<Action>) {
        let has_room = world.messages[usize::from(at.by)].iter().any(Option::is_none);
        if has_room && world.left.copies > 0 && message.stage != Stage::Done {
            into.push(Action::Copied(at));
        }
        let fits = match message.stage {
            Stage::Done => return,
            Stage::Sent => {
                self.assumptions(world, at, message, into);
                false
            }
            Stage::Writing(write) => {
                if message.age > self.counts_for() {
                    into.push(Action::Lost(at));
                }
                match write.expected {
                    Expected::Absent => world.record.is_none(),
                    Expected::Present => true,
                    Expected::Deleted => world.record.is_some(),
                }
            }
        };
        if world.down.is_some() {
            return;
        }
        let is_awaited = self.is_awaited(message);
        let is_claiming = world.executions[usize::from(at.by)].phase == Phase::Claiming;
        for claims_again in [false, true] {
            if claims_again && !(is_awaited && is_claiming && self.claims_again) {
                continue;
            }
            let answer = Answer { arrives: true, claims_again };
            if fits {
                into.push(Action::WriteArrives(at, answer));
            } else {
                let reads = |clock| into.push(Action::ServerReads(at, clock, answer));
                self.clocks(world, reads);
            }
        }
        if fits && is_awaited {
            let answer = Answer { arrives: false, claims_again: false };
            into.push(Action::WriteArrives(at, answer));
        }
    }

    /// Adds an action for each record and clock offset that a server may assume without reading the store.
    fn assumptions(&self, world: &World, at: At, message: &Message, into: &mut Vec<Action>) {
        let is_claim = message.operation == Operation::Claim;
        let is_owned = world.record.is_some_and(|record| {
            record.execution == at.by && matches!(record.state, PackedState::InProgress { .. })
        });
        let remembers = if is_claim {
            world.record.is_some() && !self.keeps(ServerSafeguard::RemembersForOwners)
        } else {
            is_owned
        };
        let remembers_deleted = world.deleted.is_some_and(|record| record.execution == at.by);
        let seems_void = message.age as i8 + self.ahead > self.timeout as i8;
        if seems_void && !self.keeps(ServerSafeguard::StoreDecidesVoid) {
            into.push(Action::ServerSaysVoid(at));
        }
        for off in -self.behind..=self.ahead {
            if remembers_deleted && !is_claim {
                into.push(Action::ServerAssumes(at, Expected::Deleted, off));
            }
            if is_claim || !self.keeps(Safeguard::RepliesAreCurrent) {
                into.push(Action::ServerAssumes(at, Expected::Absent, off));
            }
            if remembers {
                into.push(Action::ServerAssumes(at, Expected::Present, off));
            }
        }
    }

    /// Calls `each` with every clock reading that a server may use for a record that the store has just returned.
    fn clocks(&self, world: &World, mut each: impl FnMut(Clock)) {
        let (behind, ahead) = if self.keeps(ServerSafeguard::ClockOfAnswer) {
            (0, 0)
        } else {
            (self.behind, self.ahead)
        };
        let just_started =
            if self.keeps(ServerSafeguard::StartsWithLiveLeases) { 0 } else { self.long_ago() };
        for off in -behind..=ahead {
            each(Clock { off, resumed: world.resumed });
            if self.restarts {
                each(Clock { off, resumed: just_started });
            }
        }
    }

    fn record_actions(&self, world: &World, into: &mut Vec<Action>) {
        let Some(record) = world.record else { return };
        if world.left.losses > 0 {
            into.push(Action::StoreLoses);
        }
        if record.expired {
            into.push(Action::Dropped);
            return;
        }
        let has_claimed = world.executions.iter().any(|execution| execution.phase.has_claimed());
        if world.left.retentions > 0 && !has_claimed {
            into.push(Action::RetentionEnds);
        }
        if world.left.acts == 0 {
            return;
        }
        if world.acting.is_some() {
            into.push(Action::ActArrives);
        } else if world.view.is_some() {
            self.clocks(world, |clock| {
                let asks = |act: Act| Action::OperatorAsks(Acting { act, clock });
                into.extend(ACTS.map(asks));
                into.extend(self.decline.map(|_| asks(Act::Decline)));
            });
        } else {
            into.push(Action::OperatorLooks);
        }
    }
}
