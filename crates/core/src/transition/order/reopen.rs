//! Lets an order be paid again after its pending payment has failed.
//!
//! The service's call to reopen the order can arrive late. A newer payment with another upstream key
//! is safe. But a newer attempt of the same key has the same upstream key: the 202 is lost, the
//! payment fails, an operator releases the key, and its retry pays. So a call applies only to the
//! attempts up to its fencing token, or to the first attempt if the call has no such token.
//!
//! The *upstream key* is the idempotency key that the service gets. A *fencing token* (`fence`)
//! rises with each attempt. An order has one *try* for each key that has tried to pay it.

use super::Decided;
use super::tries::Tries;
use crate::operation::{OperatorReply, Reply};
use crate::record::attempts::ClearedBy;
use crate::record::key_standing::Standing;
use crate::record::{CompletedBy, Fence, FinalKind, Record, Sealed, State};
use crate::transition::{Env, Step};

/// The status that a key's retries get after the service has said that its pending payment has
/// failed.
const REOPENED_STATUS: u16 = 402;

/// An attempt that may have begun a payment.
struct Payment {
    fence: Fence,
    /// Whether an operator or the service has since said that the attempt has not paid.
    is_cleared: bool,
}

impl Payment {
    /// Whether a call about the attempts up to `last_failed` includes this one.
    fn is_covered_by(&self, last_failed: Option<Fence>) -> bool {
        last_failed.is_some_and(|last_failed| self.fence <= last_failed)
    }
}

/// Marks the payment that the service knows by `upstream_key` as declined, so that its order can be
/// paid again.
pub(super) fn reopen(
    tries: &mut Tries,
    upstream_key: &str,
    fence: Option<Fence>,
    env: &Env,
) -> Decided {
    let index = latest_index(tries, upstream_key);
    let Some(tried) = tries.get(index) else { return unchanged(OperatorReply::NotFound) };
    if tried.is_reopened() {
        return unchanged(OperatorReply::AlreadyReopened);
    }
    let is_declined = tried.try_standing() == Standing::Declined;

    let named_tries = tries.iter().filter(|tried| tried.upstream_key() == upstream_key);
    let payments: Vec<_> = named_tries.flat_map(payments).collect();
    // The service's call covers the attempts up to this fencing token.
    let last_failed = fence.or_else(|| payments.iter().map(|payment| payment.fence).min());
    let has_newer_payment = payments.iter().any(|payment| !payment.is_covered_by(last_failed));
    if has_newer_payment {
        // The call must not decline the newer attempt. It has nothing left to do if the attempts
        // that it covers are already known to have failed, or the key is declined. Without a
        // fencing token, the call could also be about the newer attempt.
        let mut failed = payments.iter().filter(|payment| payment.is_covered_by(last_failed));
        let is_failure_known = fence.is_some() && failed.all(|payment| payment.is_cleared);
        if is_failure_known || is_declined {
            return unchanged(OperatorReply::AlreadyReopened);
        }
        return unchanged(OperatorReply::Changed);
    }

    let has_ended = tried.is_observed() || matches!(tried.own_state(), State::Completed { .. });
    // An attempt is still running, or its outcome is unknown.
    if !has_ended && tried.try_standing() != Standing::WaitsForRetry {
        return unchanged(OperatorReply::Live);
    }

    tries.change(index, |mut tried| {
        if let Some(tried) = &mut tried {
            mark_reopened(tried, is_declined, env);
        }
        Step::changed(tried, Reply::Operator(OperatorReply::Reopened))
    })
}

/// The index of the latest try with `upstream_key`. There can be several, because requests without
/// a key share an upstream key until one is declined.
fn latest_index(tries: &Tries, upstream_key: &str) -> Option<usize> {
    let named_tries = tries.iter().filter(|tried| tried.upstream_key() == upstream_key);
    let latest_fence = named_tries.map(|tried| tried.fence).max()?;
    tries.last_index(|tried| tried.upstream_key() == upstream_key && tried.fence == latest_fence)
}

/// Makes the try a decline, and all its attempts count as having had no effect. `is_declined` says
/// whether it was a decline before.
fn mark_reopened(tried: &mut Record, is_declined: bool, env: &Env) {
    tried.attempts.clear(ClearedBy::Operator, |_| true);

    // A payment that is already declined keeps its response. Set `is_reopened` anyway, so that a
    // gateway's late report of the payment's 202 is ignored.
    if is_declined {
        tried.revision = tried.revision.saturating_add(1);
    } else {
        let outcome =
            Sealed { status: REOPENED_STATUS, kind: FinalKind::Declined, ..Sealed::default() };
        tried.enter_as_is(State::Completed { outcome, by: CompletedBy::Operator }, env);
    }

    let fields = tried.order_fields();
    fields.own_state = None;
    fields.is_reopened = true;
}

fn unchanged(reply: OperatorReply) -> Decided {
    Decided::unchanged(Reply::Operator(reply))
}

/// The attempts of `tried` that may have begun a payment.
fn payments(tried: &Record) -> impl Iterator<Item = Payment> {
    let listed =
        tried.attempts.iter().filter(|attempt| attempt.fate.may_be_success()).map(|attempt| {
            Payment { fence: attempt.fence, is_cleared: attempt.cleared_by.is_some() }
        });

    // `attempts` has no entry for a running attempt, or for a first one that has simply completed
    // its key.
    let has_unlisted = tried.attempts.get(tried.fence).is_none()
        && matches!(
            tried.own_state(),
            State::InProgress { .. } | State::Completed { by: CompletedBy::Execution(_), .. }
        );
    let unlisted = has_unlisted.then_some(Payment { fence: tried.fence, is_cleared: false });

    listed.chain(unlisted)
}
