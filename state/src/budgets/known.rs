//! The retry budgets that claims have used. Only gateways know their limits, so servers store them for
//! operators.
//!
//! Writes are best effort, and dropped ones are counted. The budgets are still table rows, unlike other
//! buffered data, because a server overwrites a budget's limits, and must be able to list all budgets.

use std::collections::BTreeMap;

use latchkey_core::budget::{AccountId, Limits};
use latchkey_core::time::StoreTime;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::clocks::Moment;
use crate::collections::{BUDGET_REWRITTEN_US, STATISTICS_KEPT_US};
use crate::tables::dropped::DropCounter;
use crate::tables::{RowChange, Table};
use crate::{Collection, Driver, Kept, Name, StoreError};

/// The most per-client retry budgets that a server lists for operators in a day.
pub const KNOWN_MAX: usize = 20_000;

/// The most retry budgets whose limits are written in one request to the store.
const CHUNK: usize = 200;

/// The limits of each retry budget in use, and when this server wrote them to the store.
#[derive(Debug, Default)]
pub(super) struct Known {
    written: Mutex<BTreeMap<AccountId, (Limits, StoreTime)>>,
    unwritten: Mutex<BTreeMap<AccountId, Limits>>,
    /// Counts the uses of retry budgets that were not recorded, because the list of budgets was full.
    pub(super) dropped: DropCounter,
}

#[derive(Serialize, Deserialize)]
struct StoredBudget {
    namespace: String,
    rule: String,
    client: Option<String>,
    window_s: u32,
    ratio_permille: u32,
    min_per_s: u32,
    used_at_us: u64,
}

impl Known {
    pub(super) fn note<'a>(
        &self,
        accounts: impl Iterator<Item = (&'a AccountId, Limits)>,
        now: StoreTime,
    ) {
        let mut written = self.written.lock();
        let mut unwritten = self.unwritten.lock();
        for (id, limits) in accounts {
            let is_current = |(known, at): &(Limits, StoreTime)| {
                *known == limits && now.since(*at) < BUDGET_REWRITTEN_US
            };
            // Reserve extra room for the budgets of rules: rules are few, but each user of an app can be a client.
            let has_room = written.len() < KNOWN_MAX * if id.client.is_some() { 1 } else { 2 };
            if written.get(id).map_or(has_room, |entry| !is_current(entry)) {
                written.insert(id.clone(), (limits, now));
                unwritten.insert(id.clone(), limits);
            } else if !written.contains_key(id) {
                self.dropped.count_one();
            }
        }
    }

    pub(super) async fn flush(&self, driver: &Driver) -> Result<(), StoreError> {
        let now = driver.moment().now;
        self.written.lock().retain(|_, (_, at)| now.since(*at) < STATISTICS_KEPT_US);
        let due: Vec<_> = self.unwritten.lock().extract_if(.., |_, _| true).take(CHUNK).collect();
        let names: Vec<_> = due.iter().map(|(id, _)| Name(id.digest())).collect();
        let put = |place: usize, _, moment: Moment| {
            let (id, limits) = due[place].clone();
            (Some(RowChange::Put(StoredBudget::new(id, limits, moment.now), Kept::Listed)), ())
        };
        let answers = table(driver).update_all(&names, put).await;
        let result = answers.into_iter().collect::<Result<(), _>>();
        if result.as_ref().is_err_and(StoreError::is_temporary) {
            self.unwritten.lock().extend(due);
        }
        result
    }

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

impl StoredBudget {
    fn new(id: AccountId, limits: Limits, used_at: StoreTime) -> Self {
        let AccountId { namespace, rule, client, window_s } = id;
        let Limits { ratio_permille, min_per_s, .. } = limits;
        Self { namespace, rule, client, window_s, ratio_permille, min_per_s, used_at_us: used_at.0 }
    }
}

fn table(driver: &Driver) -> Table<StoredBudget> {
    Table::new(driver.side_data(), Collection::Budgets)
}
