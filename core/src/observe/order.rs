//! What a rule with `once_per` would have done with the orders that it only observes.
//!
//! The store keeps a [`PastOrder`] for each order that was paid, or may have been. Keys and bodies make no
//! difference here: two successes of one order are a second payment.

use serde::{Deserialize, Serialize};

use crate::bounds::TTL_MAX_S;
use crate::hex;
use crate::http::classify::status::only_redirects;
use crate::record::Record;
use crate::record::key_standing::Standing;
use crate::record::mark::{Mark, MarkKind, Stored};
use crate::time::StoreTime;
use crate::wire::state_v1::{Observation, OrderResult};

/// How many payments of one order keep their request ids.
pub const REQUEST_IDS_MAX: usize = 8;

/// What the store keeps of an observed order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastOrder {
    /// When the rule would have forgotten the order, in µs.
    until_us: u64,
    /// How often the order was paid.
    payments: u64,
    /// The earliest of these payments, in the order in which they ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    successes: Vec<PastRequest>,
    /// The earliest request with an unknown outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unknown: Option<PastRequest>,
    /// Whether [`OrderFinding::Blocked`] was found, so that it counts once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_blocked: bool,
}

/// One request of an order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct PastRequest {
    /// When it ended.
    at_us: u64,
    request_id: String,
    /// The start of its key's name. Without a key, the start of its fingerprint.
    try_name: String,
    has_key: bool,
    /// Whether the rule would have let a retry run after this unknown outcome.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    may_rerun: bool,
}

/// What a report has shown about its order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrderFinding {
    /// The order was paid more than once. It counts when `payments` is 2.
    PaidAgain {
        /// How often the order was paid so far.
        payments: u64,
        /// The ids of the first [`REQUEST_IDS_MAX`] payments.
        request_ids: Vec<String>,
    },
    /// The order was paid after another try's unknown outcome. That proves no second payment, but the rule
    /// would have refused the later request.
    Blocked {
        /// The id of the request with the unknown outcome.
        unknown_request_id: String,
        /// The id of the success.
        paid_request_id: String,
    },
}

/// What a final response with `status` means for its order.
pub(super) fn final_result(status: u16, is_said_declined: bool) -> OrderResult {
    match Standing::with_result(status, is_said_declined, false) {
        // The same request follows such a redirect, and that hop has a report of its own.
        Standing::Succeeded | Standing::Declined if matches!(status, 307 | 308) => {
            OrderResult::Unspecified
        }
        Standing::Succeeded if !only_redirects(status) => OrderResult::Paid,
        Standing::Declined => OrderResult::Declined,
        Standing::Succeeded | Standing::Unknown | Standing::Running | Standing::WaitsForRetry => {
            OrderResult::Unknown
        }
    }
}

/// What the request of `run` has done to its order. `Unspecified` if it has no order, or no effect.
#[must_use]
pub fn result(run: &Observation) -> OrderResult {
    run.order.as_ref().map_or(OrderResult::Unspecified, |order| order.result())
}

/// What to write under the order's name, which holds `found`, so that rules that enforce know of a payment.
#[must_use]
pub fn mark(
    found: Option<&Stored>,
    namespace: &str,
    run: &Observation,
    now: StoreTime,
) -> Option<Mark> {
    let order = run.order.as_ref().filter(|order| order.result() == OrderResult::Paid)?;
    let status = u16::try_from(run.status).ok().filter(|status| (200..400).contains(status))?;
    let is_free = match found {
        None => true,
        // Even a declined order's record stays, because it has the answers of its keys.
        // A gateway of one namespace must not replace what another has stored.
        Some(Stored::Record(record)) => {
            now > record.expires_at() && record.subject.namespace == namespace
        }
        Some(Stored::Mark(mark)) => now > mark.until,
    };
    let kind = MarkKind::Observed {
        namespace: namespace.to_owned(),
        fingerprint: order.fingerprint.clone(),
        status: Some(status),
    };
    is_free.then_some(Mark { until: now.plus(kept_us(run)), kind })
}

/// How long the order of `run` counts.
fn kept_us(run: &Observation) -> u64 {
    run.ttl_us.min(TTL_MAX_S * 1_000_000)
}

// === impl PastOrder ===

impl PastOrder {
    /// The order that was paid while its rule enforced. `None` if `record` has no success.
    #[must_use]
    pub fn guarded(record: &Record) -> Option<Self> {
        let paid = record.paid_try()?;
        let success = PastRequest {
            at_us: paid.created_at.0,
            request_id: paid.subject.request_id.clone(),
            ..PastRequest::default()
        };
        let until_us = record.expires_at().0;
        Some(Self { until_us, payments: 1, successes: vec![success], ..Self::default() })
    }

    /// When the store can drop it.
    #[must_use]
    pub const fn until(&self) -> StoreTime {
        StoreTime(self.until_us)
    }

    /// Whether the order is known to be paid at `now`.
    #[must_use]
    pub const fn is_paid(&self, now: StoreTime) -> bool {
        self.payments > 0 && now.0 <= self.until_us
    }

    /// Adds `run`, which was reported at `now`. Reports of two gateways come in any order.
    pub fn add(&mut self, run: &Observation, now: StoreTime) -> Vec<OrderFinding> {
        let request = PastRequest::new(run, now);
        if request.at_us > self.until_us {
            *self = Self::default();
        }
        let until_us = request.at_us.saturating_add(kept_us(run));
        let mut findings = Vec::new();
        match result(run) {
            OrderResult::Paid => {
                self.until_us = self.until_us.max(until_us);
                findings.extend(self.add_payment(request));
            }
            OrderResult::Unknown => {
                let is_earliest = |it: &PastRequest| request.at_us < it.at_us;
                if self.unknown.iter().chain(&self.successes).all(is_earliest) {
                    self.until_us = self.until_us.max(until_us);
                    self.unknown = Some(request);
                }
            }
            // The rule would have let this retry run, and its decline would have freed the order.
            OrderResult::Declined => {
                self.unknown.take_if(|unknown| unknown.may_rerun && request.is_retry_of(unknown));
            }
            OrderResult::Unspecified => {}
        }
        findings.extend(self.find_blocked());
        findings
    }

    fn add_payment(&mut self, request: PastRequest) -> Option<OrderFinding> {
        self.payments = self.payments.saturating_add(1);
        self.successes.push(request);
        self.successes.sort_by_key(|success| success.at_us);
        self.successes.truncate(REQUEST_IDS_MAX);
        let request_ids = self.successes.iter().map(|it| it.request_id.clone()).collect();
        (self.payments > 1)
            .then_some(OrderFinding::PaidAgain { payments: self.payments, request_ids })
    }

    fn find_blocked(&mut self) -> Option<OrderFinding> {
        let (unknown, success) = (self.unknown.as_ref()?, self.successes.first()?);
        // The runs of one key are compared under the name of that key, so they must not count here too.
        let is_counted_or_allowed =
            success.is_retry_of(unknown) && (unknown.has_key || unknown.may_rerun);
        if self.is_blocked || success.at_us < unknown.at_us || is_counted_or_allowed {
            return None;
        }
        self.is_blocked = true;
        Some(OrderFinding::Blocked {
            unknown_request_id: unknown.request_id.clone(),
            paid_request_id: success.request_id.clone(),
        })
    }
}

// === impl PastRequest ===

impl PastRequest {
    fn new(run: &Observation, now: StoreTime) -> Self {
        let has_key = !run.fingerprint.is_empty();
        let try_name = match &run.order {
            Some(order) if !has_key => &order.fingerprint,
            Some(_) | None => &run.name,
        };
        Self {
            at_us: now.0.saturating_sub(run.ago_us),
            request_id: run.request_id.clone(),
            try_name: try_name.get(..8).map(hex::encode).unwrap_or_default(),
            has_key,
            may_rerun: run.may_rerun,
        }
    }

    fn is_retry_of(&self, earlier: &Self) -> bool {
        self.try_name == earlier.try_name && self.at_us >= earlier.at_us
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::state_v1::ObservedOrder;
    use OrderResult::{Declined, Paid, Unknown};

    const NOW: StoreTime = StoreTime(1_000);
    const NO_KEY: u8 = 0;

    /// A request of one order that ended at `at_us`, which is also its id. All have the same body.
    fn run(at_us: u64, key: u8, result: OrderResult) -> Observation {
        let of_key = if key == NO_KEY { Vec::new() } else { vec![key; 32] };
        let order =
            ObservedOrder { fingerprint: vec![99; 32], result: result.into(), ..<_>::default() };
        Observation {
            name: of_key.clone(),
            fingerprint: of_key,
            request_id: at_us.to_string(),
            ago_us: NOW.0 - at_us,
            ttl_us: 100,
            status: if result == Paid { 201 } else { 402 },
            order: Some(order),
            ..Observation::default()
        }
    }

    fn found<'a>(runs: impl IntoIterator<Item = &'a Observation>) -> Vec<OrderFinding> {
        let mut order = PastOrder::default();
        runs.into_iter().flat_map(|run| order.add(run, NOW)).collect()
    }

    fn found_in_any_order(one: &Observation, other: &Observation) -> Vec<OrderFinding> {
        assert_eq!(found([one, other]), found([other, one]));
        found([one, other])
    }

    #[test]
    fn two_successes_are_a_second_payment_with_any_keys() {
        let request_ids = vec!["1".to_owned(), "2".to_owned()];
        let twice = [OrderFinding::PaidAgain { payments: 2, request_ids }];
        for (one, other) in [(1, 1), (1, 2), (1, NO_KEY), (NO_KEY, NO_KEY)] {
            assert_eq!(found_in_any_order(&run(1, one, Paid), &run(2, other, Paid)), twice);
            assert_eq!(found_in_any_order(&run(1, one, Declined), &run(2, other, Paid)), []);
            assert_eq!(found_in_any_order(&run(1, one, Paid), &run(2, other, Unknown)), []);
        }
        assert_eq!(found([&run(1, 1, Paid), &run(102, 2, Paid)]), [], "the order has expired");
    }

    #[test]
    fn an_order_keeps_the_ids_of_its_first_payments() {
        let runs: Vec<_> = (1..=20).rev().map(|at_us| run(at_us, 1, Paid)).collect();
        let request_ids = (1..=REQUEST_IDS_MAX).map(|id| id.to_string()).collect();
        assert_eq!(found(&runs).pop(), Some(OrderFinding::PaidAgain { payments: 20, request_ids }));
    }

    #[test]
    fn a_success_after_an_unknown_outcome_is_blocked_and_no_second_payment() {
        let blocked = [OrderFinding::Blocked {
            unknown_request_id: "1".to_owned(),
            paid_request_id: "3".to_owned(),
        }];
        for (one, other) in [(1, 2), (1, NO_KEY), (NO_KEY, NO_KEY)] {
            assert_eq!(found_in_any_order(&run(1, one, Unknown), &run(3, other, Paid)), blocked);
        }
        assert_eq!(found_in_any_order(&run(1, 1, Unknown), &run(3, 1, Paid)), [], "its key counts");

        let may_rerun = |key| Observation { may_rerun: true, ..run(1, key, Unknown) };
        assert_eq!(found_in_any_order(&may_rerun(NO_KEY), &run(3, NO_KEY, Paid)), []);
        let (retry, other_key) = (run(2, 1, Declined), run(3, 2, Paid));
        assert_eq!(found([&may_rerun(1), &retry, &other_key]), []);
        assert_eq!(found([&run(1, 1, Unknown), &retry, &other_key, &retry]), blocked);
    }

    #[test]
    fn only_a_success_marks_its_order_and_the_first_mark_stays() {
        for result in [Declined, Unknown, OrderResult::Unspecified] {
            assert_eq!(mark(None, "shop", &run(1, 1, result), NOW), None);
        }
        let paid = run(1, NO_KEY, Paid);
        let first = mark(None, "shop", &paid, NOW).unwrap();
        assert!(matches!(first.kind, MarkKind::Observed { status: Some(201), .. }));
        assert_eq!(first.until, NOW.plus(100));
        let first = Stored::Mark(first);
        assert_eq!(mark(Some(&first), "shop", &paid, NOW.plus(100)), None);
        assert!(mark(Some(&first), "shop", &paid, NOW.plus(101)).is_some());
    }
}
