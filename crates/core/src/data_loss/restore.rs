//! What the restore of a backup does if both the backup and the store have a record for the same
//! key or order. `present` is the store's record.
//!
//! An order's record nests a record for each key that has tried to pay it: its *tries*. A plain key
//! is its own only try. A *fence* orders a key's attempts, so a higher fence is a later attempt.
//!
//! The store's newer record usually stays. But a success in the backup outranks a newer failure, a
//! later attempt outranks the release of an earlier one, and an order gets the tries of both.

use super::trace::{Trace, did_nothing};
use crate::record::key_standing::Standing;
use crate::record::{CompletedBy, Past, Record, State};
use crate::transition::order::rearrange;

/// Whether a key or an order ran again after the store lost its record or its result, and both the
/// execution in the `backup` and the new one may have had an effect.
#[must_use]
pub fn ran_twice(backup: &Record, present: &Record) -> bool {
    let is_lost = |old: &&Record| !present.tries().any(|tried| is_same_try(old, tried));
    let is_new = |tried: &&Record| !backup.tries().any(|old| is_same_try(old, tried));
    let has_lost_try = !backup.tries().filter(is_lost).all(did_nothing);
    let has_new_try = !present.tries().filter(is_new).all(did_nothing);

    let is_repeated = |old: &Record| present.tries().any(|tried| ran_after_receipt(old, tried));
    (has_lost_try && has_new_try) || backup.tries().any(is_repeated)
}

/// Whether the store has lost the service's response in the `backup`, and let another attempt of
/// that key run.
fn ran_after_receipt(backup: &Record, present: &Record) -> bool {
    let State::Completed { outcome, by: CompletedBy::Execution(_) } = backup.own_state() else {
        return false;
    };
    let is_retry = follows(present, backup) && !present.subject.is_session();
    outcome.may_be_receipt() && is_retry && !did_nothing(present)
}

/// Whether `later` has gone on from `earlier` to a further attempt. In a login session, that is
/// the customer's next request, and no retry.
fn follows(later: &Record, earlier: &Record) -> bool {
    is_same_try(earlier, later) && later.fence > earlier.fence
}

/// The record that a restore writes instead of `present`, or `None` to keep `present`. For an
/// order, it merges the payment attempts of both records.
#[must_use]
pub fn joined(backup: &Record, present: &Record) -> Option<Record> {
    if !backup.is_order() || !present.is_order() {
        return replaces(backup, present).then(|| backup.clone());
    }

    // The journal has only requests of observe mode. `rearrange` hands an order's tries to a
    // closure, and builds the order again from what the closure leaves. The first call only takes
    // the backup's tries out.
    let without_journal = |order: &Record| Some(Record { journal: None, ..order.clone() });
    let mut old_tries = Vec::new();
    rearrange(without_journal(backup), |tries| old_tries.append(tries));

    let mut has_changed = false;
    let mut order = rearrange(without_journal(present), |tries| {
        for old in old_tries {
            match tries.iter_mut().find(|tried| is_same_try(&old, tried)) {
                Some(tried) if knows_more(&old, tried) => *tried = old,
                Some(_) => continue,
                None => tries.insert(0, old),
            }
            has_changed = true;
        }
    })?;

    // Raise the order's revision, to reject an operator's decision that is based on its state
    // before the restore.
    order.revision = order.revision.saturating_add(1);
    has_changed.then_some(order)
}

/// Whether both records describe the same use of a key, including its retries. `created_at` alone
/// is not enough, because it changes when a running execution restores its record. Suspected
/// duplicates in `history` are ignored: a server that finds a data loss adds them to a record that
/// they did not come from.
pub(super) fn is_same_try(backup: &Record, present: &Record) -> bool {
    let is_earlier_attempt = |past: &Past| past.fence == backup.fence && !past.suspected;
    (backup.created_at == present.created_at && backup.try_key() == present.try_key())
        || (backup.execution, backup.fence) == (present.execution, present.fence)
        || present.history.iter().any(is_earlier_attempt)
}

/// Whether the backup's record of one payment attempt for an order should replace the store's. A
/// possible receipt is undone only if the service has said that the payment has failed after all.
fn knows_more(backup: &Record, present: &Record) -> bool {
    // A try is *reopened* if the service has said that its payment has failed after all. That
    // outranks the other record, unless the store has a later attempt than a reopened backup.
    if backup.is_reopened() || present.is_reopened() {
        return !present.is_reopened() && backup.fence >= present.fence;
    }
    // The store's try has surely not paid, and that is newer than all that the backup knows.
    let is_later_decision = present.frees_order()
        && present.changed_at > backup.changed_at
        && !overlooks_attempt(present, backup);
    (backup.may_have_stored_receipt() || !is_later_decision) && replaces(backup, present)
}

/// Whether a backup's record of a key replaces the `present` one in the store. A record that
/// already has a result is only replaced by a possible receipt, or by an attempt that it has
/// overlooked.
#[must_use]
pub fn replaces(backup: &Record, present: &Record) -> bool {
    if present.subject.is_session() && follows(present, backup) {
        return false;
    }

    // As with a late answer, a possible receipt counts whichever attempt has got it.
    let lacks_result = present.unresolved() && is_same_try(backup, present);
    let is_declined = Standing::of(present) == Standing::Declined;
    if backup.may_have_stored_receipt() && (lacks_result || is_declined) {
        return true;
    }
    if overlooks_attempt(present, backup) {
        return true;
    }

    let is_later = backup.changed_at > present.changed_at && !overlooks_attempt(backup, present);
    // The store does not know the backup's latest attempt, and would let a retry run.
    let is_lost = Trace::of(backup.execution, backup.fence, Some(present)) == Trace::Missing;
    // The backup has this attempt's result. The store's record (`present`) may still have a later
    // change time, if a retry found it in progress and updated it.
    let is_its_outcome = backup.fence == present.fence && !backup.unresolved();
    present.unresolved() && (is_later || is_lost || is_its_outcome)
}

/// Whether `record` tells its client to try again, but `other` has a later attempt that it does not
/// know.
///
/// An old copy knows only attempt 1, and somebody releases the key there, or resolves it as failed.
/// However late that decision is, it says nothing about attempt 2.
fn overlooks_attempt(record: &Record, other: &Record) -> bool {
    if record.fence >= other.fence {
        return false;
    }

    match record.state {
        State::Retryable { .. } => true,
        // If the later attempt did nothing, the failure still holds, and must go on stopping
        // retries.
        State::Completed { by: CompletedBy::Operator, .. } => {
            !record.may_have_stored_receipt() && !did_nothing(other)
        }
        State::Completed { .. } | State::InProgress { .. } | State::Held { .. } => false,
    }
}
