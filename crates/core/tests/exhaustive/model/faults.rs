//! Advances the model checker's time, and injects faults.

use super::Config;
use super::execution::{Facts, Phase};
use super::message::{Clock, Message, Stage};
use super::packed::PackedState;
use super::safeguards::{ServerSafeguard, StoreSafeguard};
use super::time::PackedFence;
use super::world::{Outage, World};

/// A write in flight expires after this many ticks.
const WRITES_LIVE: i8 = 1;
/// The cap on ages, in ticks. The model checker does not tell older times apart.
const OLDEST: i8 = 20;

impl Config {
    /// For how many ticks after its sending the store still accepts a message. That can exceed the timeout:
    /// gateways set deadlines by the store's clock, and do not know if that clock went back.
    pub(super) fn counts_for(&self) -> u8 {
        self.timeout + self.late
    }

    pub(super) fn tick(&self, world: &mut World) {
        if world.down.is_some() {
            self.outage_is_noticed(world);
        }
        for slot in world.messages.iter_mut().flatten() {
            *slot = slot.and_then(|message| self.message_ages(message));
        }
        if let Some(acting) = &mut world.acting {
            acting.clock = self.later(acting.clock);
            if acting.clock.off < -WRITES_LIVE && self.keeps(ServerSafeguard::OperatorsWritesToo) {
                world.acting = None;
            }
        }
        self.record_ages(world);
        for execution in &mut world.executions {
            execution.lease_left = execution.lease_left.saturating_sub(1);
            let Facts { heard, silent, .. } = &mut execution.facts;
            *silent |= world.down.is_none() && !*heard && execution.phase.has_claimed();
            *heard = false;
        }
        world.resumed = (world.resumed + 1).min(self.long_ago());
        for number in 0..self.executions.len() {
            self.report(world, number);
        }
    }

    fn message_ages(&self, mut message: Message) -> Option<Message> {
        message.age = (message.age + 1).min(self.counts_for() + 1);
        let is_void = message.age > self.counts_for();
        let is_awaited = self.is_awaited(&message);
        let may_be_late = !self.keeps(StoreSafeguard::VoidWritesFail);
        match &mut message.stage {
            Stage::Sent if is_void => return None,
            Stage::Done if !is_awaited => return None,
            Stage::Writing(_) if is_void && !may_be_late => return None,
            Stage::Sent | Stage::Done => {}
            Stage::Writing(write) => {
                write.clock = self.later(write.clock);
                let is_short = self.keeps(ServerSafeguard::WritesAreShortLived) && !may_be_late;
                if write.clock.off < -WRITES_LIVE && is_short {
                    // The write has expired, and its server retries.
                    message.stage = Stage::Sent;
                }
            }
        }
        Some(message)
    }

    /// Ages a server's clock reading by one tick.
    fn later(&self, Clock { off, resumed }: Clock) -> Clock {
        let off = (off - 1).max(-self.oldest_write() - 1);
        Clock { off, resumed: (resumed + 1).min(self.long_ago()) }
    }

    fn record_ages(&self, world: &mut World) {
        world.records(|record| {
            record.age = (record.age + 1).min(OLDEST);
            if let PackedState::InProgress { lease_left } = &mut record.state {
                *lease_left = (*lease_left - 1).max(-OLDEST);
            }
        });
        let old = PackedFence::from_now(-i32::from(OLDEST));
        world.fences(|fence| {
            if *fence >= old {
                *fence = fence.older();
            }
        });
    }

    /// Servers notice the store's outage. Writes in flight fail, because they expire before an outage can be noticed.
    fn outage_is_noticed(&self, world: &mut World) {
        world.down = Some(Outage::Noticed);
        if self.keeps(ServerSafeguard::WritesAreShortLived) {
            world.writes_fail();
        }
        if self.keeps(ServerSafeguard::OperatorsWritesToo) {
            world.acting = None;
        }
    }

    pub(super) fn store_returns(&self, world: &mut World) {
        if world.down.take() == Some(Outage::Noticed) {
            world.resumed = 0;
            for execution in &mut world.executions {
                execution.facts.silent = false;
            }
        }
    }

    /// The store loses the record in a failover.
    pub(super) fn store_loses(&self, world: &mut World) {
        world.left.losses -= 1;
        self.replace_record(world, None);
        world.new_life();
        if self.keeps(StoreSafeguard::FailoversEndRequests) {
            world.writes_fail();
        }
        // A failover takes longer than the clock skew.
        for _ in 0..2 * (self.behind + self.ahead) {
            self.tick(world);
        }
        for execution in &mut world.executions {
            execution.facts.forced = execution.phase != Phase::Idle;
        }
    }

    pub(super) fn gateway_dies(&self, world: &mut World, gateway: u8) {
        world.left.deaths -= 1;
        world.dead |= 1 << gateway;
        for number in 0..self.executions.len() {
            let phase = &mut world.executions[number].phase;
            if self.plan(number).gateway != gateway || !phase.is_live() {
                continue;
            }
            *phase = Phase::Dead;
            for slot in &mut world.messages[number] {
                *slot = slot
                    .filter(|message| message.stage != Stage::Done)
                    .map(|message| Message { answered: true, ..message });
            }
        }
    }

    /// Advances time until all leases, all messages in flight and the record itself have expired.
    pub(super) fn retention_ends(&self, world: &mut World) {
        world.left.retentions -= 1;
        for _ in 0..=self.lease + self.counts_for() {
            self.tick(world);
        }
        if let Some(record) = &mut world.record {
            record.expired = true;
        }
        world.new_life();
    }
}
