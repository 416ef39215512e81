//! Storage quotas for settlements (bulk decisions of stuck keys, with their results), and their
//! eviction and deletion.
//!
//! Each namespace has its own share, and a new settlement deletes only older ones of that share. If
//! other shares have used up the total quota, the new one is rejected. Selections have a share of
//! their own, so that a night of releases does not delete the result of a provider's file.

use latchkey_api::problem::Code;
use latchkey_api::settlements::SettlementState;

use super::parts;
use super::progress::{self, Progress, SETTLEMENTS_MAX};
use crate::Admin;
use crate::http::problem::{ApiError, ApiResult};

/// An amount of settlements, and of their parts (stored batches of lines). 1,024 parts are about
/// 200 MB.
#[derive(Clone, Copy)]
struct Amount {
    settlements: usize,
    parts: usize,
}

const SHARE_MAX: Amount = Amount { settlements: 20, parts: 1_024 };

const SELECTIONS_SHARE_MAX: Amount = Amount { settlements: 10, parts: 512 };

const TOTAL_MAX: Amount = Amount { settlements: SETTLEMENTS_MAX, parts: 2_048 };

impl Amount {
    fn of<'a>(settlements: impl Iterator<Item = &'a Progress>) -> Self {
        let mut amount = Self { settlements: 0, parts: 0 };
        for settlement in settlements {
            amount.settlements += 1;
            amount.parts += settlement.parts;
        }
        amount
    }

    const fn without(self, settlement: &Progress) -> Self {
        Self { settlements: self.settlements - 1, parts: self.parts - settlement.parts }
    }

    const fn fits(self, limit: Self) -> bool {
        self.settlements <= limit.settlements && self.parts <= limit.parts
    }
}

/// Deletes the oldest settlements of its share until `new` fits: finished ones first, then stopped
/// ones. If that cannot be enough, it deletes nothing.
pub(crate) async fn make(admin: &Admin, new: &Progress) -> ApiResult<()> {
    let all = progress::all(admin).await?;
    // `scope` has the namespaces of the operator who started a settlement. An operator of one
    // namespace cannot see the settlements of those who have more, and must not delete them either.
    let is_same_share = |old: &&Progress| {
        old.namespace == new.namespace
            && old.scope == new.scope
            && old.is_selection == new.is_selection
    };
    let mut same_share: Vec<&Progress> = all.iter().filter(is_same_share).collect();
    let mut share = Amount::of(same_share.iter().copied().chain([new]));
    let mut total = Amount::of(all.iter().chain([new]));
    let usual_max = if new.is_selection { SELECTIONS_SHARE_MAX } else { SHARE_MAX };
    // One large file can be more than a share.
    let share_max = Amount { parts: usual_max.parts.max(new.parts), ..usual_max };

    same_share.retain(|old| old.state != SettlementState::Running);
    same_share.sort_by_key(|old| old.state == SettlementState::Stopped);
    let mut to_delete = Vec::new();
    for old in same_share {
        if share.fits(share_max) && total.fits(TOTAL_MAX) {
            break;
        }
        share = share.without(old);
        total = total.without(old);
        to_delete.push(old);
    }

    if !share.fits(share_max) {
        let why = "Too many settlements are running. Wait until one ends.";
        return Err(ApiError::new(Code::TooManyRequests, why));
    }
    if !total.fits(TOTAL_MAX) {
        let why = "The store has no room for this settlement, because all namespaces together keep \
                   too many. Ask an operator of all namespaces to delete finished ones, or split \
                   the file.";
        return Err(ApiError::new(Code::TooManyRequests, why));
    }

    for old in to_delete {
        // A settlement that somebody has just continued stays, and the share is then too large
        // until the next new settlement makes room.
        delete(admin, old).await?;
    }
    Ok(())
}

/// Deletes a settlement, unless it is running now. Returns whether it is gone.
pub(crate) async fn delete(admin: &Admin, settlement: &Progress) -> ApiResult<bool> {
    if !progress::begin_deletion(admin, settlement).await? {
        return Ok(false);
    }
    // The parts go first. If the store fails in between, the settlement is still listed, and you
    // can delete it again.
    parts::delete(admin, settlement).await?;
    progress::delete(admin, settlement).await?;
    Ok(true)
}
