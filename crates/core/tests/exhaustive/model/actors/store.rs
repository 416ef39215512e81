//! The model checker's store, and the calls from its servers into the production transition code.

use crate::model::checks::standing::check_result;
use crate::model::checks::violation::Violation;
use crate::model::events::OPERATOR;
use crate::model::message::{Clock, Expected, Stage};
use crate::model::packed::{Packed, PackedState};
use crate::model::safeguards::{AnySafeguard, ServerSafeguard, StoreSafeguard};
use crate::model::time::{PackedFence, from_now};
use crate::model::world::World;
use crate::model::{Config, FOLLOWER};
use crate::operation::Event;
use crate::time::StoreTime;
use crate::transition::{self, Env, Step};

impl Config {
    /// The inputs of a transition: the store's clock, and the safety rule that the test disables. The clock reads
    /// the end of this tick, because simulated gateways round leases up to whole ticks.
    pub(in crate::model) fn env(&self) -> Env {
        let mut env = Env::new(StoreTime(from_now(1).0 - 1), StoreTime(0));
        if let Some(AnySafeguard::Transitions(safeguard)) = self.without {
            env.without = Some(safeguard);
        }
        env
    }

    /// Applies `event` to `record`, as a server whose time is `clock` would.
    pub(in crate::model) fn decide(
        &self,
        world: &World,
        record: Option<Packed>,
        event: &Event,
        clock: Clock,
    ) -> Step {
        let env = self.env_by(world, clock);
        transition::apply(record.map(|record| record.unpack(self, world)), event, &env)
    }

    /// The store's time and the end of its last outage, as a server with `clock` sees them.
    pub(in crate::model) fn env_by(&self, world: &World, clock: Clock) -> Env {
        let resumed_at = match clock.resumed {
            resumed if resumed < self.long_ago() => from_now(-i32::from(resumed)),
            _ => StoreTime(0),
        };
        Env { now: read_clock(world, clock.off), resumed_at, ..self.env() }
    }

    /// Whether the record's owner has a live lease, as other executions see it.
    pub(in crate::model) fn is_leased(&self, world: &World) -> bool {
        world.record.is_some_and(|record| match record.state {
            PackedState::InProgress { lease_left } => lease_left > 0 || world.resumed < self.lease,
            PackedState::Completed { .. }
            | PackedState::Retryable { .. }
            | PackedState::Held { .. } => false,
        })
    }

    /// Replaces the stored record. Writes in flight that expect the old record will fail, so their servers
    /// read the new record and decide again.
    pub(in crate::model) fn replace_record(&self, world: &mut World, record: Option<Packed>) {
        let before = std::mem::replace(&mut world.record, record);
        let comes_again = record.is_none() && !self.keeps(StoreSafeguard::UniqueVersions);
        if comes_again {
            world.deleted = before;
        }
        for message in world.messages_mut() {
            if let Stage::Writing(write) = &mut message.stage
                && write.expected == Expected::Present
            {
                if comes_again {
                    write.expected = Expected::Deleted;
                } else {
                    message.stage = Stage::Sent;
                }
            }
        }
        world.acting = None;
    }

    /// Stores the record of `step`, and checks the change. `is_answered`: the store's reply reaches the server.
    pub(in crate::model) fn write(
        &self,
        world: &mut World,
        step: &Step,
        is_answered: bool,
    ) -> Result<(), Violation> {
        let before = world.record;
        self.replace_record(world, step.record.as_ref().map(|record| Packed::pack(record, self)));
        world.past.success_known |= world.record.is_some_and(|record| record.has_stored_success());
        let is_held = matches!(world.record, Some(Packed { state: PackedState::Held { .. }, .. }));
        world.past.owner_ignored &= is_held;
        let counted = step.counts.suspected_duplicates as u8;
        let Some(before) = before.filter(|record| !record.expired) else {
            world.counted = counted;
            return Ok(());
        };
        if let Some(after) = &world.record {
            check_result(&before, after)?;
        }
        if let PackedState::InProgress { .. } = before.state
            && let Some(Packed { state: PackedState::Completed { by, is_success: true }, .. }) =
                world.record
            && by != OPERATOR
            && by != before.execution
        {
            // An earlier attempt's success has completed the key. The execution that has the claim cannot know that, so
            // it may still run.
            world.executions[usize::from(before.execution)].facts.forced = true;
        }
        match (before.state, world.record) {
            (PackedState::Completed { .. }, Some(after))
                if (before.request, after.request) == (0, FOLLOWER) =>
            {
                let (counted, hold_asked) = (world.counted, world.past.hold_asked);
                world.new_life();
                (world.counted, world.past.hold_asked, world.past.followed) =
                    (counted, hold_asked, true);
            }
            (PackedState::Completed { is_success: false, .. }, Some(after))
                if after.has_stored_success() => {}
            (PackedState::Completed { .. }, Some(after)) if after.state != before.state => {
                return Err(Violation::CompletedChanged);
            }
            (_, Some(after)) if after.fence < before.fence => return Err(Violation::FenceFalls),
            (_, Some(Packed { request, .. }))
                if request != before.request && self.is_bound_to_other(world, request) =>
            {
                return Err(Violation::EffectForgotten);
            }
            (_, Some(_)) => {}
            (_, None) => world.new_life(),
        }
        if is_answered || self.keeps(ServerSafeguard::CountsWithTheWrite) {
            world.counted += counted;
        }
        Ok(())
    }
}

/// The time on a clock that is skewed by `off` ticks. Fencing tokens are timestamps, and time also passes
/// within a tick, so an exact clock is past every token issued so far. A skewed clock may be behind them.
fn read_clock(world: &World, off: i8) -> StoreTime {
    let tick = PackedFence::from_now(off.into());
    let mut last = tick;
    if off == 0 {
        let mut world = *world;
        world.fences(|fence| {
            if fence.tick() == tick {
                last = last.max(*fence);
            }
        });
    }
    StoreTime(PackedFence(last.0 + 1).unpack().0)
}
