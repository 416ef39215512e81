//! Invariants that must hold once no message is in flight and no gateway has work left.

use super::violation::Violation;
use crate::model::Config;
use crate::model::execution::{End, Phase};
use crate::model::packed::PackedState;
use crate::model::world::World;

impl Config {
    /// Checks that `world` is a valid final state, if nothing is in flight.
    pub(in crate::model) fn check_rest(&self, world: &World) -> Result<(), Violation> {
        let Some(record) = world.record.filter(|record| !record.expired && world.is_quiet()) else {
            return Ok(());
        };
        if u32::from(world.counted) != record.suspected.count_ones() {
            return Err(Violation::Miscounted);
        }
        let ended =
            |end| world.executions.iter().filter(move |it| it.phase == Phase::Over(Some(end)));
        let success_counts = ended(End::Success).any(|execution| !execution.facts.excused);
        let owner = &world.executions[usize::from(record.execution)];
        match record.state {
            PackedState::Completed { is_success: true, .. } => return Ok(()),
            // Not a violation: a duplicated lease renewal may restore a record that is gone, until that lease ends.
            _ if owner.facts.excused => {}
            PackedState::InProgress { .. } => {
                if let Phase::Over(_) = owner.phase {
                    return Err(Violation::OrphanedClaim);
                }
            }
            PackedState::Held { .. } => {
                let died = world.executions.iter().any(|execution| execution.phase == Phase::Dead);
                // After a delete, the service's "done" answer can be about an attempt of the earlier record.
                let waits_for_response = record.attempts.is_said_done();
                if !died && !waits_for_response && ended(End::Ambiguous).next().is_none() {
                    let ran = [End::Refused, End::Declined, End::Success]
                        .into_iter()
                        .flat_map(ended)
                        .next()
                        .is_some();
                    return Err(if ran {
                        Violation::HeldAllKnown
                    } else {
                        Violation::HeldNeverRan
                    });
                }
            }
            PackedState::Retryable { .. } | PackedState::Completed { .. } => {}
        }
        if success_counts { Err(Violation::SuccessDropped) } else { Ok(()) }
    }
}
