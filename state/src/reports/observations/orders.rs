//! Finds the orders that were paid twice under rules that only observe, and lists them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use latchkey_core::hex;
use latchkey_core::key::identity::Identity;
use latchkey_core::observe::order::{OrderFinding, PastOrder, mark, result};
use latchkey_core::record::mark::Stored;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::{Observation, OrderResult};
use serde::{Deserialize, Serialize};

use super::list::{Cause, KEPT_US};
use super::{LISTED_MAX, Tally, What, name};
use crate::statistics::Statistic;
use crate::tables::buffered::Mergeable;
use crate::tables::{RowChange, Table};
use crate::{Collection, Driver, Kept, StoreError};

/// An order that was paid more than once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedOrder {
    /// The namespace.
    pub namespace: String,
    /// The rule of the payment that was reported last.
    pub rule: String,
    /// The client.
    pub client: String,
    /// The order's label, which is its number unless the rule has another label.
    pub order: String,
    /// How often it was paid.
    pub payments: u64,
    /// The ids of its first payments, the earliest first.
    pub request_ids: Vec<String>,
    /// When the last payment was found, in µs.
    pub last_at_us: u64,
}

/// An entry for each order. They have a list of their own, so that no other finding pushes them out.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct OrderList(BTreeMap<String, ListedOrder>);

/// The requests of each order in one gateway's report.
pub(super) type RunsByOrder = BTreeMap<Identity, Vec<Observation>>;

/// The observations that have done something to an order. A rule with `once_per` has no strangers to limit.
pub(super) fn group(observations: &[Observation]) -> RunsByOrder {
    let mut runs_by_order = RunsByOrder::new();
    for run in observations {
        if let Some(order) = &run.order
            && order.result() != OrderResult::Unspecified
            && let Ok(identity) = order.identity[..].try_into()
        {
            runs_by_order.entry(Identity(identity)).or_default().push(run.clone());
        }
    }
    runs_by_order
}

/// Marks the orders that were paid, and compares each request with the earlier requests of its order.
pub(super) async fn note(
    driver: &Driver,
    tally: &Tally<'_>,
    runs_by_order: &RunsByOrder,
) -> Result<(), StoreError> {
    if runs_by_order.is_empty() {
        return Ok(());
    }
    let Tally { namespace, now, .. } = *tally;
    let (guarded_orders, mut outcome) = mark_orders(driver, namespace, runs_by_order).await;

    let orders: Vec<_> = runs_by_order.iter().collect();
    let names: Vec<_> = orders.iter().map(|(identity, _)| name(namespace, &identity.0)).collect();
    let past_orders = Table::<PastOrder>::new(driver.side_data(), Collection::Observed);
    // Another report can change the order at any moment. So a finding counts only once its swap is done.
    let comparing = past_orders.update_all(&names, |place, stored, _| {
        let (identity, runs) = orders[place];
        let stored = stored.unwrap_or_default();
        let guarded = guarded_orders.get(identity).filter(|_| !stored.is_paid(now));
        let mut order = guarded.unwrap_or(&stored).clone();
        let mut found = Vec::new();
        for run in runs {
            found.extend(order.add(run, now).into_iter().map(|finding| (run, finding)));
        }
        let kept = Kept::Until(order.until());
        let is_worth_storing = order != stored && order.until() > now;
        (is_worth_storing.then_some(RowChange::Put(order, kept)), found)
    });
    for ((identity, _), answer) in orders.iter().zip(comparing.await) {
        match answer {
            Ok(found) => {
                for (run, finding) in found {
                    tally.add_order_finding(identity, run, finding);
                }
            }
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

/// Leaves a mark for each order that was paid, so that it is not paid again once its rule enforces.
///
/// Returns the orders that were paid before while their rule enforced, and the last error.
async fn mark_orders(
    driver: &Driver,
    namespace: &str,
    runs_by_order: &RunsByOrder,
) -> (BTreeMap<Identity, PastOrder>, Result<(), StoreError>) {
    let mut payments = BTreeMap::new();
    for (identity, runs) in runs_by_order {
        if let Some(payment) = runs.iter().find(|run| result(run) == OrderResult::Paid) {
            payments.insert(*identity, payment);
        }
    }
    let answers = driver.mark(&payments, |run, found, now| mark(found, namespace, run, now)).await;
    let (mut guarded_orders, mut outcome) = (BTreeMap::new(), Ok(()));
    for (identity, answer) in answers {
        match answer.map(|marked| marked.before.and_then(Stored::record)) {
            Ok(Some(record)) if record.subject.namespace == namespace => {
                guarded_orders.extend(PastOrder::guarded(&record).map(|order| (identity, order)));
            }
            Ok(_) => {}
            Err(error) => outcome = Err(error),
        }
    }
    (guarded_orders, outcome)
}

// === impl Tally ===

impl Tally<'_> {
    fn add_order_finding(&self, identity: &Identity, run: &Observation, finding: OrderFinding) {
        match finding {
            OrderFinding::PaidAgain { payments, request_ids } => {
                if payments == 2 {
                    self.count(run, Statistic::ObservedOrdersPaidTwice);
                }
                let listed = ListedOrder {
                    namespace: self.namespace.to_owned(),
                    rule: run.rule.clone(),
                    client: run.client.clone(),
                    order: run.order.as_ref().map(|it| it.label.clone()).unwrap_or_default(),
                    payments,
                    request_ids,
                    last_at_us: self.now.0,
                };
                let key = hex::encode(&name(self.namespace, &identity.0).0[..12]);
                self.orders.add(&[], self.now, |list| list.put(key, listed));
            }
            OrderFinding::Blocked { unknown_request_id, paid_request_id } => {
                self.count(run, Statistic::ObservedBlocked);
                // The list joins the findings of one name, and all requests without a key have the same.
                let named_by_order = Observation { name: identity.0.to_vec(), ..run.clone() };
                let cause =
                    Cause::TwoRequests { earlier: &unknown_request_id, later: &paid_request_id };
                self.list(&named_by_order, What::Blocked, cause);
            }
        }
    }
}

// === impl OrderList ===

impl OrderList {
    fn put(&mut self, key: String, listed: ListedOrder) {
        // Servers write in any order, and the entry with more payments is the later one.
        if self.0.get(&key).is_some_and(|known| known.payments > listed.payments) {
            return;
        }
        self.0.insert(key, listed);
        if self.0.len() > LISTED_MAX
            && let Some((oldest, _)) = self.0.iter().min_by_key(|(_, it)| it.last_at_us)
        {
            self.0.remove(&oldest.clone());
        }
    }

    pub(super) fn list(self) -> Vec<ListedOrder> {
        let mut list: Vec<_> = self.0.into_values().collect();
        list.sort_by_key(|it| Reverse(it.last_at_us));
        list
    }
}

impl Mergeable for OrderList {
    const KIND: &str = "orders paid twice";

    fn merge(&mut self, later: &Self, now: StoreTime) {
        self.0.retain(|_, it| now.since(StoreTime(it.last_at_us)) <= KEPT_US);
        later.0.iter().for_each(|(key, listed)| self.put(key.clone(), listed.clone()));
    }

    fn until(&self, now: StoreTime) -> StoreTime {
        now.plus(KEPT_US)
    }

    fn delay_s(&self) -> u64 {
        2
    }
}
