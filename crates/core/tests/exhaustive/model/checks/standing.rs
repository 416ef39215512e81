//! Checks that a paid key never counts as declined, and that an earlier attempt's failure is never its result.

use super::violation::Violation;
use crate::model::events::OPERATOR;
use crate::model::packed::{Packed, PackedState};
use crate::model::world::World;

/// Checks that the write from `before` to `after` does not store an earlier attempt's failure as the result.
pub(in crate::model) fn check_result(before: &Packed, after: &Packed) -> Result<(), Violation> {
    if after.state != before.state
        && let PackedState::Completed { by, is_success: false } = after.state
        && by != OPERATOR
        && by != before.execution
    {
        return Err(Violation::EarlierFailureStored);
    }
    Ok(())
}

/// Checks that no paid key counts as declined. Runs in every state, so it also finds a payment after the decline.
pub(in crate::model) fn check_standing(world: &World) -> Result<(), Violation> {
    if !world.record.is_some_and(|record| record.is_declined && !record.expired) {
        return Ok(());
    }
    if world.is_paid() || world.past.success_known {
        Err(Violation::PaidKeyDeclined)
    } else {
        Ok(())
    }
}
