//! Infers from a provider's export when a failed payment began, so that an old failure decides no
//! newer request.
//!
//! An authorisation from March expires in April, and its line has April's date. So a line's time is
//! only that of its payment's beginning if the file says so, or if the line is one with which
//! payments begin.

use latchkey_core::time::StoreTime;

use super::entry::Entry;
use super::meaning::Role;
use crate::file::plain;
use crate::file::words::words;

/// Values with which payments begin.
const FIRST_STEPS: [&str; 5] = ["received", "created", "initiated", "open", "pending"];

/// Words for a payment that has failed at once.
const REFUSALS: [&str; 11] = [
    "refused",
    "declined",
    "denied",
    "rejected",
    "failed",
    "failure",
    "error",
    "abgelehnt",
    "fehlgeschlagen",
    "refusé",
    "rechazado",
];

/// Parts of values for what can happen to a payment long after it began.
const LATER_STEP_PARTS: [&str; 9] =
    ["expir", "cancel", "void", "captur", "settle", "abgelaufen", "storniert", "annul", "verlopen"];

/// What the lines about one key show about the payment of one failed line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Beginning {
    /// The payment did not begin before this time.
    NotBefore(StoreTime),
    /// The file does not say when it began.
    Unknown,
    /// The line is a later step, and the file lacks the payment's beginning.
    Missing,
}

pub(super) fn is_first_step(entry: &Entry<'_>) -> bool {
    FIRST_STEPS.contains(&&*plain(entry.value))
}

/// Whether `entry` belongs to the same payment as `failure`.
fn is_step_of(entry: &Entry<'_>, failure: &Entry<'_>) -> bool {
    if entry.index == failure.index {
        return true;
    }
    if entry.payment_id != failure.payment_id {
        return false;
    }
    // Without ids, all lines count but the other failures, each of which has ended another payment.
    let has_id = !entry.payment_id.is_empty();
    has_id || entry.role != Role::Unpaid
}

/// When the payment of the line `failure` began. `entries` are all lines about its key.
///
/// `has_creation_times` is whether each line has the time at which its payment was created, and not
/// the time of its own step, such as an expiry.
pub(super) fn of(
    failure: &Entry<'_>,
    entries: &[&Entry<'_>],
    has_creation_times: bool,
) -> Beginning {
    let steps: Vec<&Entry<'_>> =
        entries.iter().copied().filter(|entry| is_step_of(entry, failure)).collect();
    // `payment_id` is the id of the earliest step in the file. If that step refers to a still
    // earlier one, the file lacks the beginning.
    let refers_to_missing_step =
        steps.iter().any(|step| !step.referred_id.is_empty() && step.payment_id == step.own_id);
    if refers_to_missing_step {
        return Beginning::Missing;
    }

    // Without a time of creation or a first step, only the failure's own value is left. `Declined`
    // happens at once, so its time is the beginning. `Expired` happens much later.
    let is_dated_by_creation = has_creation_times && failure.time.is_some();
    if !is_dated_by_creation && !steps.iter().copied().any(is_first_step) {
        let value = plain(failure.value);
        if LATER_STEP_PARTS.iter().any(|part| value.contains(part)) {
            return Beginning::Missing;
        }
        if !words(&value).any(|word| REFUSALS.contains(&word)) {
            return Beginning::Unknown;
        }
    }

    // `None` is less than any time, so one step without a time leaves the beginning open.
    let earliest = steps.iter().map(|step| step.at()).min().flatten();
    earliest.map_or(Beginning::Unknown, Beginning::NotBefore)
}
