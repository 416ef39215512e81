//! What a move does if its target is a separate store that has data, as after a trial copy.
//!
//! A stamp forgets its short intervals. So if servers have used two copies side by side, the later
//! stamp can seem to include the earlier one. That is why the keys themselves must agree too.

use super::{Found, joined};
use crate::record::{Record, State};

/// One of the two stores of a move.
#[derive(Clone, Debug)]
pub struct MoveSide {
    /// Its stamp.
    pub found: Found,
    /// How its keys compare with those of the other store.
    pub keys: Keys,
    /// Whether the other store lacks the latest entry of its audit log. Revoking a token changes
    /// neither a stamp nor a key.
    pub has_own_audit_entry: bool,
}

/// Whether the other store of a move has this store's keys. Expired keys do not count.
/// The greatest value of any key counts for the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Keys {
    /// This store has no keys.
    None,
    /// The other store knows at least as much about each key.
    AllInOther,
    /// The same, but the other store has since released or deleted a key that this one protects.
    SomeFreedInOther,
    /// The other store lacks a key, or its result.
    SomeOnlyHere,
}

impl Keys {
    /// Compares two records of one key.
    #[must_use]
    pub fn compare(own: &Record, other: &Record) -> Self {
        if joined(own, other).is_some() {
            Self::SomeOnlyHere
        } else if lets_request_run(other) && !lets_request_run(own) {
            Self::SomeFreedInOther
        } else {
            Self::AllInOther
        }
    }
}

fn lets_request_run(record: &Record) -> bool {
    matches!(record.state, State::Retryable { .. }) || record.is_order() && record.frees_order()
}

/// How a move ends with one usable store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MovePlan {
    /// The target has everything, so the source only gets its mark.
    CloseSource,
    /// The same if the target is in use. Otherwise its decisions may only have been for practice.
    CloseSourceIfServed,
    /// The target is an old copy of the source, and can be emptied.
    RefillTarget,
}

/// `None` if each store may have something that the other lacks.
#[must_use]
pub fn plan_move(source: &MoveSide, target: &MoveSide) -> Option<MovePlan> {
    if !source.has_own_audit_entry && has_received(&target.found, source) {
        match source.keys {
            Keys::None | Keys::AllInOther => return Some(MovePlan::CloseSource),
            Keys::SomeFreedInOther => return Some(MovePlan::CloseSourceIfServed),
            Keys::SomeOnlyHere => {}
        }
    }

    let is_old_copy = target.keys != Keys::SomeOnlyHere && source.found.includes(&target.found);
    is_old_copy.then_some(MovePlan::RefillTarget)
}

/// Whether a copy or a merge has brought the latest state of `source` into `target`.
fn has_received(target: &Found, source: &MoveSide) -> bool {
    match (&target.stamp, &source.found.stamp) {
        // A merge into a copy records the writes that the copy had missed.
        (Some(copy), Some(original)) if copy.id == original.id => {
            copy.unrecorded_loss(&original.as_seen(), None).is_none()
        }
        // In another store, only the keys can show a merge.
        _ => source.keys != Keys::None,
    }
}

#[cfg(test)]
mod tests {
    use super::Keys::{AllInOther, SomeOnlyHere};
    use super::MovePlan::{CloseSource, RefillTarget};
    use super::*;
    use crate::data_loss::StoreStamp;
    use crate::time::StoreTime;

    fn store(id: u64, writes: impl IntoIterator<Item = u64>, keys: Keys) -> MoveSide {
        let mut stamp = StoreStamp::new(id, StoreTime(1));
        for time in writes {
            stamp.advance(StoreTime(time));
        }
        MoveSide {
            found: Found { stamp: Some(stamp), has_data: true },
            keys,
            has_own_audit_entry: false,
        }
    }

    #[test]
    fn the_store_that_includes_the_other_one_survives() {
        let old = store(7, [10], AllInOther);
        assert_eq!(plan_move(&old, &old), Some(CloseSource));

        for keys in [AllInOther, SomeOnlyHere] {
            let live = store(7, [10, 20], keys);
            assert_eq!(plan_move(&live, &old), Some(RefillTarget));
            assert_eq!(plan_move(&old, &live), Some(CloseSource));
        }
    }

    #[test]
    fn copies_with_keys_of_their_own_stay_although_one_stamp_seems_to_include_the_other() {
        let short = store(7, [10, 15], SomeOnlyHere);
        let long = store(7, (10..1_000).step_by(10), SomeOnlyHere);
        assert!(long.found.includes(&short.found));

        assert_eq!(plan_move(&long, &short), None);
        assert_eq!(plan_move(&short, &long), None);
    }

    #[test]
    fn another_installation_is_never_emptied_and_only_takes_over_after_a_merge() {
        let other = store(8, [10], Keys::None);
        for (keys, plan) in
            [(Keys::None, None), (SomeOnlyHere, None), (AllInOther, Some(CloseSource))]
        {
            assert_eq!(plan_move(&store(7, [10, 20], keys), &other), plan);
        }
    }
}
