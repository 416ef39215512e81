//! In a payment provider's export, tells the lines of earlier instalments from those that can be
//! about a stuck request.
//!
//! A line's time is not enough for that: an earlier payment can be `Settled` days after it began.
//!
//! *Instalments* are several payments with one label, such as the monthly charges of a
//! subscription. The file has that label in the lines of all of them.

use std::collections::HashSet;

use latchkey_core::record::Record;

use super::entry::Entry;
use super::evidence::is_before_request;
use super::meaning::Role;
use crate::file::plain;

/// What a file shows from before a key's first attempt.
pub(super) struct Earlier<'a> {
    record: &'a Record,
    /// The ids of all payments that had begun.
    begun_ids: HashSet<&'a str>,
    /// The ids of those that were paid by then.
    paid_ids: HashSet<&'a str>,
    /// The values of their paid lines.
    paid_values: HashSet<String>,
}

impl<'a> Earlier<'a> {
    pub(super) fn new(record: &'a Record, entries: &[&Entry<'a>]) -> Self {
        let mut begun_ids = HashSet::new();
        let mut paid_ids = HashSet::new();
        let mut paid_values = HashSet::new();
        for entry in entries.iter().filter(|entry| is_before_request(entry.time, record)) {
            begun_ids.insert(entry.payment_id);
            if entry.role == Role::Paid {
                paid_ids.insert(entry.payment_id);
                paid_values.insert(plain(entry.value));
            }
        }

        // An empty id means that the line has none.
        begun_ids.remove("");
        paid_ids.remove("");
        Self { record, begun_ids, paid_ids, paid_values }
    }

    /// Whether `entry` may belong to an earlier instalment, so that it cannot show that the stuck
    /// request was paid.
    pub(super) fn may_have(&self, entry: &Entry<'_>) -> bool {
        // Take an earlier instalment that says `Authorised`, in a file without ids. A later
        // `Settled` can be its next step, but a second `Authorised` is a new payment.
        let may_be_next_step = entry.payment_id.is_empty()
            && entry.role == Role::Paid
            && !self.paid_values.is_empty()
            && !self.paid_values.contains(&plain(entry.value));
        may_be_next_step
            || self.begun_ids.contains(entry.payment_id)
            || is_before_request(entry.time, self.record)
    }

    /// Whether `entry` belongs to a payment that was complete before the request.
    pub(super) fn has_surely_paid(&self, entry: &Entry<'_>) -> bool {
        self.paid_ids.contains(entry.payment_id)
            || (entry.role == Role::Paid && is_before_request(entry.time, self.record))
    }

    /// How many paid payments in `entries` had begun before the request. They are counted by id, so
    /// it is 0 if `own`, the line that paid the request, has no id.
    pub(super) fn payments_besides(&self, own: &Entry<'_>, entries: &[&Entry<'_>]) -> usize {
        if own.payment_id.is_empty() {
            return 0;
        }
        let paid = entries.iter().filter(|entry| entry.role == Role::Paid);
        let ids: HashSet<&str> = paid.map(|entry| entry.payment_id).collect();
        ids.into_iter().filter(|id| self.begun_ids.contains(*id)).count()
    }
}
