//! The retry budgets that claims have used. Only gateways know their limits, so servers store them
//! for operators.
//!
//! Writes are best effort, and dropped ones are counted. The budgets are still table rows, unlike
//! other buffered data, because a server overwrites a budget's limits, and must be able to list all
//! budgets.

use std::collections::BTreeMap;

use latchkey_core::budget::{AccountId, Limits};
use latchkey_core::time::StoreTime;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::clocks::Moment;
use crate::collections::{BUDGET_REWRITTEN, STATISTICS_KEPT};
use crate::tables::dropped::DropCounter;
use crate::tables::{RowChange, Table};
use crate::{Collection, Driver, Kept, Name, StoreError};

/// The most per-client retry budgets that a server lists for operators in a day.
pub const KNOWN_MAX: usize = 20_000;

/// The most retry budgets whose limits are written in one request to the store.
const CHUNK: usize = 200;

/// The limits of each retry budget in use, and when this server wrote them to the store.
#[derive(Debug, Default)]
pub(super) struct KnownBudgets {
    /// The limits that were written or queued in the last day, so that they are not queued again.
    written: Mutex<BTreeMap<AccountId, WrittenLimits>>,
    /// The limits that wait for the next flush.
    unwritten: Mutex<BTreeMap<AccountId, Limits>>,
    /// Counts the uses of retry budgets that were not recorded, because the list of budgets was
    /// full.
    pub(super) dropped: DropCounter,
}

#[derive(Debug)]
struct WrittenLimits {
    limits: Limits,
    at: StoreTime,
}

#[derive(Serialize, Deserialize)]
struct StoredBudget {
    namespace: String,
    rule: String,
    client: Option<String>,
    window_s: u32,
    ratio_permille: u32,
    min_per_s: u32,
    used_at_us: StoreTime,
}

impl KnownBudgets {
    /// Queues for the next flush the limits that are new, have changed, or were written long ago.
    pub(super) fn note<'a>(
        &self,
        accounts: impl Iterator<Item = (&'a AccountId, Limits)>,
        now: StoreTime,
    ) {
        let mut written = self.written.lock();
        let mut unwritten = self.unwritten.lock();
        for (id, limits) in accounts {
            // Reserve extra room for the budgets of rules: rules are few, but each user of an app
            // can be a client.
            let capacity = if id.client.is_some() { KNOWN_MAX } else { 2 * KNOWN_MAX };
            match written.get(id) {
                Some(known) if known.is_current(limits, now) => {}
                None if written.len() >= capacity => self.dropped.count_one(),
                Some(_) | None => {
                    written.insert(id.clone(), WrittenLimits { limits, at: now });
                    unwritten.insert(id.clone(), limits);
                }
            }
        }
    }

    /// Writes up to [`CHUNK`] queued limits. After a temporary error, they are queued again.
    pub(super) async fn flush(&self, driver: &Driver) -> Result<(), StoreError> {
        let now = driver.moment().now;
        self.written.lock().retain(|_, written| now.since(written.at) < STATISTICS_KEPT);

        // Take the first `CHUNK` entries out of the queue. The others stay in it.
        let due: Vec<_> = self.unwritten.lock().extract_if(.., |_, _| true).take(CHUNK).collect();
        let names: Vec<_> = due.iter().map(|(id, _)| Name(id.digest())).collect();
        let put = |index: usize, _, moment: Moment| {
            let (id, limits) = due[index].clone();
            let row = StoredBudget::new(id, limits, moment.now);
            (Some(RowChange::Put(row, Kept::Listed)), ())
        };
        let answers = table(driver).update_all(&names, put).await;

        let result = answers.into_iter().collect::<Result<(), _>>();
        if result.as_ref().is_err_and(StoreError::is_temporary) {
            self.unwritten.lock().extend(due);
        }
        result
    }

    /// The stored limits of all budgets, and those that this server has not written yet.
    pub(super) async fn list(
        &self,
        driver: &Driver,
    ) -> Result<BTreeMap<AccountId, Limits>, StoreError> {
        let unwritten = self.unwritten.lock().clone();
        let mut all = BTreeMap::new();
        for (_, stored) in table(driver).rows(2 * KNOWN_MAX).await? {
            let StoredBudget {
                namespace, rule, client, window_s, ratio_permille, min_per_s, ..
            } = stored;
            let id = AccountId { namespace, rule, client, window_s };
            all.insert(id, Limits { ratio_permille, min_per_s, window_s });
        }

        all.extend(unwritten);
        Ok(all)
    }
}

impl WrittenLimits {
    fn is_current(&self, limits: Limits, now: StoreTime) -> bool {
        self.limits == limits && now.since(self.at) < BUDGET_REWRITTEN
    }
}

impl StoredBudget {
    fn new(id: AccountId, limits: Limits, used_at: StoreTime) -> Self {
        let AccountId { namespace, rule, client, window_s } = id;
        let Limits { ratio_permille, min_per_s, .. } = limits;
        Self { namespace, rule, client, window_s, ratio_permille, min_per_s, used_at_us: used_at }
    }
}

fn table(driver: &Driver) -> Table<StoredBudget> {
    Table::new(driver.side_data(), Collection::Budgets)
}
