//! Plans the move of Latchkey's data to another store if that target already has data, as after a
//! trial copy.
//!
//! A move copies the data of a source store into a target, and then marks the source as moved.
//!
//! Each store has a *stamp*: an entry into which servers write the time every second. It shows
//! whether one store has all writes of another, but it remembers only its recent writes and long
//! pauses. So if servers have used two copies side by side, the later stamp can seem to include the
//! earlier one. That is why the keys themselves must agree too.

use super::restore::is_same_try;
use super::trace::did_nothing;
use super::{Found, joined};
use crate::record::{CompletedBy, Record, State};
use crate::time::StoreTime;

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
    /// Whether `latchkey init` has set up this machine's server to use this store, which suggests
    /// that it is in real use. A running server would not show that, because people also start one
    /// on a trial copy.
    pub is_prepared: bool,
}

/// Whether the other store of a move has this store's keys. Expired keys do not count. Keys are
/// compared one by one, and the latest variant in this list that any key has counts for the whole
/// store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Keys {
    /// This store has no keys.
    None,
    /// The other store knows at least as much about each key.
    AllInOther,
    /// The other store lacks only operators' decisions that a merge leaves out: see
    /// [`only_adds_decision`].
    SomeDecidedHere,
    /// The other store lacks nothing, but has since released, resolved or deleted a key whose
    /// retries this store stops.
    SomeDecidedInOther,
    /// The other store lacks a key, or its result.
    SomeOnlyHere,
}

impl Keys {
    /// Compares two records of one key.
    #[must_use]
    pub fn compare(own: &Record, other: &Record) -> Self {
        let is_freed = lets_request_run(other) && !lets_request_run(own);
        let is_resolved = results_by_operator(other) > results_by_operator(own);

        // A restore of `own` would change `other`, so `own` knows more.
        if joined(own, other).is_some() {
            if only_adds_decision(own, other) { Self::SomeDecidedHere } else { Self::SomeOnlyHere }
        } else if is_freed || is_resolved {
            Self::SomeDecidedInOther
        } else {
            Self::AllInOther
        }
    }
}

/// Whether `own` adds no attempt to `other`, but only an operator's decision that would weaken it.
/// On a copy, that decision may have been practice. So a merge leaves it out.
#[must_use]
pub fn only_adds_decision(own: &Record, other: &Record) -> bool {
    let is_known = |tried: &Record| {
        other.tries().any(|theirs| is_same_try(tried, theirs) && tried.fence <= theirs.fence)
    };
    if !own.tries().all(is_known) {
        return false;
    }

    if freed_by_operator(own) > freed_by_operator(other) {
        return true;
    }

    // A result is needed if it stops a retry that would run otherwise. But a failure lets its client
    // start again with a new key, which is safe only if no attempt has had an effect.
    let adds_result = results_by_operator(own) > results_by_operator(other);
    let is_safe = own.may_have_stored_receipt() || did_nothing(other);
    let stops_retry = lets_request_run(other) && is_safe;
    adds_result && !stops_retry
}

/// How many of the record's tries an operator has released or reopened.
fn freed_by_operator(record: &Record) -> usize {
    let is_freed = |tried: &&Record| {
        tried.is_reopened() || matches!(tried.own_state(), State::Retryable { released: true, .. })
    };
    record.tries().filter(is_freed).count()
}

/// Whether a request for the key or the order will run without anybody's decision, now or once a
/// lease or a call has ended.
fn lets_request_run(record: &Record) -> bool {
    let after_all_calls = StoreTime(u64::MAX);
    let is_taken_over = matches!(record.state, State::InProgress { .. })
        && !record.terms.on_ambiguous.holds()
        && !record.has_used_all_attempts();

    record.lets_retry_run(after_all_calls)
        || is_taken_over
        || (record.is_order() && record.frees_order())
}

/// How many results an operator has recorded: at most one for a key, and one for each key of an
/// order.
fn results_by_operator(record: &Record) -> usize {
    let is_resolved = |tried: &&Record| {
        matches!(tried.own_state(), State::Completed { by: CompletedBy::Operator, .. })
    };
    record.tries().filter(is_resolved).count()
}

/// How a move ends with one usable store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MovePlan {
    /// The target has everything, so the source is only marked as moved.
    CloseSource,
    /// The target is an old copy of the source, and can be emptied.
    RefillTarget,
}

impl MovePlan {
    /// Orders two things that stand for the source and the target: first that of the store whose
    /// data survives, and then that of the store whose data is given up.
    pub const fn kept_and_dropped<'a, T>(self, source: &'a T, target: &'a T) -> (&'a T, &'a T) {
        match self {
            Self::CloseSource => (target, source),
            Self::RefillTarget => (source, target),
        }
    }

    /// Whether the surviving store has decided keys that the other one protects. Only a person
    /// knows whether that was meant, or was practice on a trial copy.
    #[must_use]
    pub fn needs_confirmation(self, source: &MoveSide, target: &MoveSide) -> bool {
        let (_, dropped) = self.kept_and_dropped(source, target);
        dropped.keys == Keys::SomeDecidedInOther
    }
}

/// Decides which store survives a move. `None` if each store may have something that the other
/// lacks, so that neither may change.
#[must_use]
pub fn plan_move(source: &MoveSide, target: &MoveSide) -> Option<MovePlan> {
    // If the target has received everything, the source only needs to be closed.
    if !source.has_own_audit_entry && has_received(&target.found, source) {
        match source.keys {
            Keys::None | Keys::AllInOther | Keys::SomeDecidedHere | Keys::SomeDecidedInOther => {
                return Some(MovePlan::CloseSource);
            }
            Keys::SomeOnlyHere => {}
        }
    }

    // Otherwise the target can be overwritten, if it has nothing that the source lacks.
    let is_old_copy = source.found.includes(&target.found) || is_unused_copy(target, source);
    let knows_more = matches!(target.keys, Keys::SomeDecidedHere | Keys::SomeOnlyHere);
    (is_old_copy && !knows_more).then_some(MovePlan::RefillTarget)
}

/// Whether `copy` is a copy of `original` that was never in real use.
///
/// A server stamps its store even while it is idle. So a copy on which someone has only tried to
/// start a server has writes that its original lacks, although nobody has decided anything there.
fn is_unused_copy(copy: &MoveSide, original: &MoveSide) -> bool {
    let (Some(own), Some(theirs)) = (&copy.found.stamp, &original.found.stamp) else {
        return false;
    };
    // A store that has lost its own keys may look unused, and its loss must stay known.
    let was_used = copy.is_prepared || copy.has_own_audit_entry || own.open_loss().is_some();
    own.id == theirs.id && !was_used
}

/// Whether a copy or a merge has brought the latest state of `source` into `target`.
fn has_received(target: &Found, source: &MoveSide) -> bool {
    match (&target.stamp, &source.found.stamp) {
        // A copy has its original's id. It is up to date if it has the original's last stamp, or if
        // a merge has recorded the writes that it had missed, as a loss.
        (Some(copy), Some(original)) if copy.id == original.id => {
            copy.unrecorded_loss(&original.as_seen(), None).is_none()
        }
        // Stamps with different ids cannot be compared, so only the keys can show a merge. The
        // caller compares them, which proves nothing if the source has none.
        _ => source.keys != Keys::None,
    }
}

#[cfg(test)]
mod tests {
    use super::Keys::{AllInOther, SomeDecidedInOther, SomeOnlyHere};
    use super::MovePlan::{CloseSource, RefillTarget};
    use super::*;
    use crate::data_loss::{Cause, Loss, StoreStamp};

    fn store(id: u64, writes: impl IntoIterator<Item = u64>, keys: Keys) -> MoveSide {
        let mut stamp = StoreStamp::new(id, StoreTime(1));
        for time in writes {
            stamp.advance(StoreTime(time));
        }
        MoveSide {
            found: Found { stamp: Some(stamp), has_data: true },
            keys,
            has_own_audit_entry: false,
            is_prepared: false,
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

    #[test]
    fn decisions_that_only_the_surviving_store_has_need_a_person_in_both_directions() {
        for (keys, needs_confirmation) in [(AllInOther, false), (SomeDecidedInOther, true)] {
            for is_prepared in [false, true] {
                let old = MoveSide { is_prepared: !is_prepared, ..store(7, [10], keys) };
                let newer = MoveSide { is_prepared, ..store(7, [10, 20], AllInOther) };

                assert_eq!(plan_move(&old, &newer), Some(CloseSource));
                assert_eq!(CloseSource.needs_confirmation(&old, &newer), needs_confirmation);
                assert_eq!(plan_move(&newer, &old), Some(RefillTarget));
                assert_eq!(RefillTarget.needs_confirmation(&newer, &old), needs_confirmation);
            }
        }
    }

    #[test]
    fn a_copy_that_a_server_has_only_stamped_is_filled_again() {
        let live = store(7, [10, 20], SomeOnlyHere);
        let copy = store(7, [10, 30], AllInOther);
        assert!(!live.found.includes(&copy.found));
        assert_eq!(plan_move(&live, &copy), Some(RefillTarget));

        let mut with_loss = copy.clone();
        with_loss.found.stamp.as_mut().unwrap().loss =
            Some(Loss::new(7, Cause::Older, StoreTime(10), StoreTime(30)));
        for used in [
            with_loss,
            MoveSide { keys: SomeOnlyHere, ..copy.clone() },
            MoveSide { has_own_audit_entry: true, ..copy.clone() },
            MoveSide { is_prepared: true, ..copy },
        ] {
            assert_eq!(plan_move(&live, &used), None);
        }
    }
}
