//! Which lines about one key in a provider's export are steps of one payment, and which are
//! different payments.
//!
//! Some providers keep a payment's id for all its steps. Others give each step its own id, and
//! refer to the step before. So another id alone does not prove another payment.

use std::collections::HashMap;

use super::entry::Entry;
use crate::file::plain;

/// How many references are followed. Those of a file can form a circle.
const STEPS_MAX: usize = 16;

/// Parts of values that are about a later step of a payment that was authorised before.
const CAPTURE_PARTS: [&str; 2] = ["captur", "settle"];

/// What several paid lines about one key are.
pub(super) enum PaidLines<'a> {
    OnePayment,
    TwoPayments(&'a Entry<'a>, &'a Entry<'a>),
    /// These two can be two payments, or two steps of one.
    Unclear(&'a Entry<'a>, &'a Entry<'a>),
}

/// Gives the lines that refer to each other one `payment_id`: that of the earliest step in the
/// file. If C refers to B, and B to A, all three get A.
pub(super) fn join_steps(entries: &mut [Entry<'_>]) {
    let with_id = entries.iter().filter(|entry| !entry.own_id.is_empty());
    let referred: HashMap<&str, &str> =
        with_id.map(|entry| (entry.own_id, entry.referred_id)).collect();
    for entry in entries {
        let mut earlier = entry.referred_id;
        for _ in 0..STEPS_MAX {
            let Some(before_that) = referred.get(earlier) else { break };
            entry.payment_id = earlier;
            earlier = before_that;
        }
    }
}

/// Whether nothing in the file tells the payments of two lines apart. Different ids do that only
/// among lines of one type, because an authorisation and its capture can have their own ids.
pub(super) fn may_be_one_payment(one: &Entry<'_>, other: &Entry<'_>) -> bool {
    one.payment_id.is_empty()
        || other.payment_id.is_empty()
        || one.payment_id == other.payment_id
        || one.line_type != other.line_type
}

/// Whether the `paid` lines about one key are one payment or two.
///
/// Two lines are two payments if they have the same value and type, and are not about the same
/// payment: one payment can be `Authorised` and `Settled`, but not `Authorised` twice.
pub(super) fn compare<'a>(paid: &[&'a Entry<'a>]) -> PaidLines<'a> {
    let mut conclusion = PaidLines::OnePayment;
    let mut first_with_id = None;
    let mut first_of_step = HashMap::new();
    for entry in paid.iter().copied() {
        // The first line with this value and type, which may be `entry` itself. Without ids, only
        // an exact copy of that line is the same payment.
        let same_step =
            *first_of_step.entry((plain(entry.value), &entry.line_type)).or_insert(entry);
        let lacks_id = same_step.payment_id.is_empty() || entry.payment_id.is_empty();
        if (lacks_id && !entry.is_copy_of(same_step)) || same_step.payment_id != entry.payment_id {
            return PaidLines::TwoPayments(same_step, entry);
        }

        if same_step.own_id != entry.own_id {
            // One authorisation can be captured in parts, or twice.
            conclusion = PaidLines::Unclear(same_step, entry);
        } else if !entry.payment_id.is_empty() {
            // Different steps with unrelated ids, such as `Authorised` for A and `Settled` for B,
            // can still be one payment.
            let first = *first_with_id.get_or_insert(entry);
            if first.payment_id != entry.payment_id {
                conclusion = PaidLines::Unclear(first, entry);
            }
        }
    }
    conclusion
}

/// Whether `failure` may undo the payment whose latest paid line is `paid`, as `Cancelled` does
/// after `Authorised`.
pub(super) fn may_undo(failure: &Entry<'_>, paid: &Entry<'_>) -> bool {
    let is_capture = CAPTURE_PARTS.iter().any(|part| plain(failure.value).contains(part));
    let lacks_id = failure.payment_id.is_empty() || paid.payment_id.is_empty();
    // Lines of one type without ids are usually attempts, of which only a later one can undo the
    // payment. For anything else that may belong to it, an equal or unknown time is enough.
    if lacks_id && !is_capture && failure.line_type == paid.line_type {
        return failure.is_later_than(paid);
    }
    (is_capture || may_be_one_payment(failure, paid)) && !paid.is_later_than(failure)
}
