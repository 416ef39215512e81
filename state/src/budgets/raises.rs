//! Retry budgets that operators have raised for a while.

use std::collections::BTreeMap;

use latchkey_core::budget::{AccountId, Limits};
use latchkey_core::time::{SECOND_US, StoreTime};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::clocks::Moment;
use crate::statistics::RULES_MAX;
use crate::tables::{RowChange, Table};
use crate::{Collection, Driver, Kept, Name, StoreError};

/// The name of the one store entry that has all increases of retry budgets.
const NAME: Name = Name([0; 32]);

/// How long the cached increases of retry budgets stay fresh while retries use them.
const FRESH_US: u64 = SECOND_US;

/// An operator's temporary increase of all retry budgets of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Raise {
    /// The additional retries per second.
    pub per_s: u32,
    /// When the budget increase ends, in µs.
    pub until_us: u64,
}

/// The temporary increases of retry budgets, by namespace and rule.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Raises(BTreeMap<String, Raise>);

/// A server's cache of the increases of retry budgets. Retries never wait for a refresh.
#[derive(Debug, Default)]
pub(super) struct LastRaises(Mutex<Last>);

#[derive(Debug, Default)]
struct Last {
    raises: Raises,
    read_at_us: u64,
    is_needed: bool,
}

impl Raises {
    /// The retry budget's temporary increase, if one is active at `now`.
    #[must_use]
    pub fn of(&self, id: &AccountId, now: StoreTime) -> Option<Raise> {
        self.0
            .get(&key(&id.namespace, &id.rule))
            .copied()
            .filter(|raise| raise.per_s > 0 && raise.until_us > now.0)
    }

    /// The `limits` of a retry budget, plus any increase that is active at `now`.
    #[must_use]
    pub fn applied(&self, id: &AccountId, limits: Limits, now: StoreTime) -> Limits {
        limits.raised(self.of(id, now).map_or(0, |raise| raise.per_s))
    }
}

fn table(driver: &Driver) -> Table<Raises> {
    Table::new(driver.side_data(), Collection::Budgets)
}

/// Joins `namespace` and `rule` with a newline. That is unambiguous, because neither has a control character.
fn key(namespace: &str, rule: &str) -> String {
    format!("{namespace}\n{rule}")
}

impl LastRaises {
    pub(super) fn applied(&self, id: &AccountId, limits: Limits, now: StoreTime) -> Limits {
        let mut last = self.0.lock();
        last.is_needed = true;
        last.raises.applied(id, limits, now)
    }

    /// Reloads the budget increases if their cache is stale and a retry has used it since the last read.
    pub(super) async fn refresh(&self, driver: &Driver) -> Result<(), StoreError> {
        let is_due = |last: &Last| driver.moment().now.0.abs_diff(last.read_at_us) >= FRESH_US;
        if Some(self.0.lock()).is_some_and(|last| last.is_needed && is_due(&last)) {
            self.read(driver).await?;
        }
        Ok(())
    }

    pub(super) async fn read(&self, driver: &Driver) -> Result<Raises, StoreError> {
        let raises = table(driver).get(NAME).await?.unwrap_or_default();
        let read_at_us = driver.moment().now.0;
        *self.0.lock() = Last { raises: raises.clone(), read_at_us, is_needed: false };
        Ok(raises)
    }

    pub(super) async fn set(
        &self,
        driver: &Driver,
        (namespace, rule): (&str, &str),
        raise: Raise,
    ) -> Result<(), StoreError> {
        let set = |stored: Option<Raises>, moment: Moment| {
            let Raises(mut all) = stored.unwrap_or_default();
            all.retain(|_, raise| raise.until_us > moment.now.0);
            if all.len() >= RULES_MAX && !all.contains_key(&key(namespace, rule)) {
                all.pop_first();
            }
            all.insert(key(namespace, rule), raise);
            let until = StoreTime(all.values().map(|raise| raise.until_us).max().unwrap_or(0));
            (Some(RowChange::Put(Raises(all), Kept::Until(until))), ())
        };
        table(driver).update(NAME, set).await?;
        self.read(driver).await.map(drop)
    }
}
