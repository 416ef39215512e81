//! The server's summary of the orders that were paid twice in the last day, while their rule was in
//! observe mode and let every request pass.
//!
//! Under a rule with `once_per`, one record stands for an *order*, which a client may try to pay
//! with several keys. The separate list of duplicates has each payment.

use latchkey_core::record::attempts::Fate;
use latchkey_core::record::journal::Journal;
use latchkey_core::record::{Record, Subject};
use latchkey_core::time::StoreTime;
use serde::{Deserialize, Serialize};

use super::latest::{LatestList, ListEntry};

/// An order that was paid more than once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedOrder {
    /// The namespace of the order's keys.
    pub namespace: String,
    /// The rule of the payment that was reported last.
    pub rule: String,
    /// The client.
    pub client: String,
    /// The order's number, unless the rule configures another `label` to show.
    pub order: String,
    /// How often the order was paid.
    pub payments: u64,
    /// The ids of the order's first payments, the earliest first.
    pub request_ids: Vec<String>,
    /// When the last payment was found.
    pub last_at_us: StoreTime,
}

/// The orders that were paid twice. They have their own list, so that no other finding of observe
/// mode evicts them.
pub(super) type OrderList = LatestList<ListedOrder>;

/// How many payments of one order keep their request ids.
const REQUEST_IDS_MAX: usize = 8;

impl ListedOrder {
    /// The summary of the order that has this `record`.
    pub(super) fn of(record: &Record, now: StoreTime) -> Self {
        // Observed requests can be reported in any order. So the record keeps the latest ones in a
        // *journal*, together with a copy of itself from before these requests.
        let Journal { base: earlier_record, runs: latest_requests } =
            record.journal.as_deref().cloned().unwrap_or_default();

        // A *try* is one key with which the client has tried to pay the order.
        let earlier_payments = earlier_record
            .iter()
            .flat_map(Record::tries)
            .filter(|tried| tried.has_stored_success())
            .map(|tried| &tried.subject);
        let latest_payments = latest_requests
            .iter()
            .filter(|run| run.fate() == Fate::Succeeded)
            .map(|run| &run.claim.subject);
        let request_ids = earlier_payments
            .chain(latest_payments)
            .take(REQUEST_IDS_MAX)
            .map(|subject| subject.request_id.clone())
            .collect();

        let Subject { namespace, rule, client, label, .. } = record.subject.clone();
        let payments = record.payments() as u64;
        Self { namespace, rule, client, order: label, payments, request_ids, last_at_us: now }
    }
}

impl ListEntry for ListedOrder {
    const KIND: &str = "orders paid twice";

    fn last_at(&self) -> StoreTime {
        self.last_at_us
    }

    fn merged_with(self, later: Self) -> Self {
        // Servers' writes arrive in any sequence, so treat the order's summary with more payments
        // as the newer one.
        if self.payments > later.payments { self } else { later }
    }
}
