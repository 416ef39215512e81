//! Checks of the rule for attempts: what a success and a failure make of a key.

use super::violation::Violation;
use crate::transition::tests::model::events::OPERATOR;
use crate::transition::tests::model::packed::{Packed, PackedState};
use crate::transition::tests::model::world::World;

/// The store has replaced `before` with `after`.
pub(in crate::transition::tests::model) fn check_result(
    before: &Packed,
    after: &Packed,
) -> Result<(), Violation> {
    if after.state != before.state
        && let PackedState::Completed { by, is_success: false } = after.state
        && by != OPERATOR
        && by != before.execution
    {
        return Err(Violation::EarlierFailureStored);
    }
    Ok(())
}

/// This holds in every state, so it also finds a key that is declined first and paid later.
pub(in crate::transition::tests::model) fn check_standing(world: &World) -> Result<(), Violation> {
    if !world.record.is_some_and(|record| record.is_declined && !record.expired) {
        return Ok(());
    }
    if world.is_paid() || world.past.success_known {
        Err(Violation::PaidKeyDeclined)
    } else {
        Ok(())
    }
}
