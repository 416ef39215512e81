//! Retry budgets that operators have raised for a while.
//!
//! A retry budget limits how many retries of a rule reach the upstream. A *raise* allows more
//! retries per second until it ends. One store entry has all raises, and each server caches it.

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::budget::{AccountId, Limits};
use latchkey_core::time::StoreTime;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::clocks::Moment;
use crate::statistics::RULES_MAX;
use crate::tables::{RowChange, Table};
use crate::{Collection, Driver, Kept, Name, StoreError};

/// The name of the one store entry that has all increases of retry budgets.
const NAME: Name = Name([0; 32]);

/// How long the cached increases of retry budgets stay fresh while retries use them.
const FRESH: Duration = Duration::from_secs(1);

/// An operator's temporary increase of all retry budgets of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Raise {
    /// The additional retries per second.
    pub per_s: u32,
    /// When the budget increase ends.
    pub until_us: StoreTime,
}

/// The temporary increases of retry budgets, by namespace and rule.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Raises(BTreeMap<String, Raise>);

/// A server's cache of the increases of retry budgets. Retries never wait for a refresh.
#[derive(Debug, Default)]
pub(super) struct RaiseCache(Mutex<Cached>);

#[derive(Debug, Default)]
struct Cached {
    raises: Raises,
    read_at: StoreTime,
    /// Whether a retry has used the cache since it was last read from the store.
    was_used: bool,
}

impl Raises {
    /// The retry budget's temporary increase, if one is active at `now`.
    #[must_use]
    pub fn of(&self, id: &AccountId, now: StoreTime) -> Option<Raise> {
        self.of_rule(&id.namespace, &id.rule, now)
    }

    /// The temporary increase of all budgets of a rule, if one is active at `now`.
    #[must_use]
    pub fn of_rule(&self, namespace: &str, rule: &str, now: StoreTime) -> Option<Raise> {
        self.0
            .get(&key(namespace, rule))
            .copied()
            .filter(|raise| raise.per_s > 0 && raise.until_us > now)
    }

    /// The `limits` of a retry budget, plus any increase that is active at `now`.
    #[must_use]
    pub fn applied(&self, id: &AccountId, limits: Limits, now: StoreTime) -> Limits {
        limits.raised(self.of(id, now).map_or(0, |raise| raise.per_s))
    }

    /// Sets a rule's increase, and drops those that have ended. If there is still no room, also
    /// drops the one whose namespace and rule sort first.
    fn insert(&mut self, key: String, raise: Raise, now: StoreTime) {
        self.0.retain(|_, other| other.until_us > now);
        if self.0.len() >= RULES_MAX && !self.0.contains_key(&key) {
            self.0.pop_first();
        }
        self.0.insert(key, raise);
    }

    /// When the last increase ends.
    fn ends_at(&self) -> StoreTime {
        self.0.values().map(|raise| raise.until_us).max().unwrap_or(StoreTime(0))
    }
}

fn table(driver: &Driver) -> Table<Raises> {
    Table::new(driver.side_data(), Collection::Budgets)
}

/// Joins `namespace` and `rule` with a newline. That is unambiguous, because neither has a control
/// character.
fn key(namespace: &str, rule: &str) -> String {
    format!("{namespace}\n{rule}")
}

impl RaiseCache {
    /// `limits` plus any active raise in the cache. Marks the cache as used, so that it is
    /// refreshed.
    pub(super) fn applied(&self, id: &AccountId, limits: Limits, now: StoreTime) -> Limits {
        let mut cached = self.0.lock();
        cached.was_used = true;
        cached.raises.applied(id, limits, now)
    }

    /// Reloads the budget increases if their cache is stale and a retry has used it since the last
    /// read.
    pub(super) async fn refresh(&self, driver: &Driver) -> Result<(), StoreError> {
        if self.needs_refresh(driver) {
            self.read(driver).await?;
        }
        Ok(())
    }

    fn needs_refresh(&self, driver: &Driver) -> bool {
        let cached = self.0.lock();
        cached.was_used && driver.moment().now.distance(cached.read_at) >= FRESH
    }

    /// Reads the raises from the store, and caches them.
    pub(super) async fn read(&self, driver: &Driver) -> Result<Raises, StoreError> {
        let raises = table(driver).get(NAME).await?.unwrap_or_default();
        let read_at = driver.moment().now;
        *self.0.lock() = Cached { raises: raises.clone(), read_at, was_used: false };
        Ok(raises)
    }

    /// Stores `raise` in place of the rule's previous one, and reloads this server's cache.
    pub(super) async fn set(
        &self,
        driver: &Driver,
        namespace: &str,
        rule: &str,
        raise: Raise,
    ) -> Result<(), StoreError> {
        let update = |stored: Option<Raises>, moment: Moment| {
            let mut raises = stored.unwrap_or_default();
            raises.insert(key(namespace, rule), raise, moment.now);
            let kept = Kept::Until(raises.ends_at());
            (Some(RowChange::Put(raises, kept)), ())
        };
        table(driver).update(NAME, update).await?;

        self.read(driver).await.map(drop)
    }
}
