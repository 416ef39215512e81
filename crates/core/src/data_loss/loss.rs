//! A recorded data loss: its period, its cause, and the namespaces that it affects.
//!
//! A store can lose writes, as in a failover to a replica that lags. Retries of the lost keys would
//! run again. So servers record the loss in the store's *stamp*, the entry by which they detect it,
//! until an operator acknowledges it. Times are µs of the store's clock.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::StoreStamp;
use crate::time::StoreTime;

/// How many namespaces a recorded data loss can name. A deployment has a few.
const NAMESPACES_MAX: usize = 256;

/// A period for which the store has lost data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    /// The id of the store whose data was lost.
    pub store: u64,
    /// How the loss was detected.
    pub cause: Cause,
    /// The start of the period of data loss. Earlier writes are intact.
    pub from_us: StoreTime,
    /// The end of the period of data loss: when the loss was noticed.
    pub until_us: StoreTime,
    /// The affected namespaces, if the data loss was reported only by gateways that are restricted
    /// to them. Such gateways must not be able to suspend requests in other namespaces.
    pub only: Option<BTreeSet<String>>,
    /// Whether restoring a backup has shortened the period of data loss. Gateways may still report
    /// the longer one.
    pub is_restored: bool,
    /// Whether an operator has acknowledged the data loss.
    pub acknowledged: bool,
    /// Whether the store has evicted some keys of this period. `cause` then has a value that older
    /// servers know.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_eviction: bool,
    /// Whether the loss also stops the rules that leave `on_store_loss` out. Releases up to 0.9.0
    /// let these rules go on, so nobody had to acknowledge their losses.
    #[serde(default)]
    pub stops_by_default: bool,
}

/// How a store's data loss was detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The store has restarted without data.
    Empty,
    /// The store was rolled back to an earlier state.
    Older,
    /// The store was replaced by a different store.
    Other,
}

impl Loss {
    /// An unacknowledged data loss that affects all namespaces.
    #[must_use]
    pub const fn new(store: u64, cause: Cause, from: StoreTime, until: StoreTime) -> Self {
        Self {
            store,
            cause,
            from_us: from,
            until_us: until,
            only: None,
            is_restored: false,
            acknowledged: false,
            is_eviction: false,
            stops_by_default: true,
        }
    }

    /// Merges the unacknowledged data losses in `stamps`. `None` if they have none.
    pub fn open_in<'a>(stamps: impl IntoIterator<Item = &'a StoreStamp>) -> Option<Self> {
        stamps.into_iter().filter_map(StoreStamp::open_loss).cloned().reduce(Self::merge)
    }

    /// Whether the data loss affects rules in `namespace`.
    #[must_use]
    pub fn affects(&self, namespace: &str) -> bool {
        self.only.as_ref().is_none_or(|only| only.contains(namespace))
    }

    /// Whether the loss stops a rule with `on_store_loss: reject` in `namespace`. `is_default` says
    /// that the rule leaves this field out.
    #[must_use]
    pub fn stops(&self, namespace: &str, is_default: bool) -> bool {
        self.affects(namespace) && (self.stops_by_default || !is_default)
    }

    /// One loss that spans both. Store and cause are those of the loss that begins first.
    pub(super) fn merge(self, other: Self) -> Self {
        let earlier = if self.from_us < other.from_us { &self } else { &other };
        let Self { store, cause, from_us: from, is_eviction, .. } = *earlier;
        let until = self.until_us.max(other.until_us);
        let stops_by_default = self.stops_by_default || other.stops_by_default;

        // `None` stands for all namespaces, so it wins.
        let only = match (self.only, other.only) {
            (Some(new), Some(old)) => {
                Some(old.into_iter().chain(new).take(NAMESPACES_MAX).collect())
            }
            (None, _) | (_, None) => None,
        };
        Self { only, is_eviction, stops_by_default, ..Self::new(store, cause, from, until) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_in_the_old_format_stops_only_rules_that_ask_for_it_until_there_is_another() {
        let new = Loss::new(1, Cause::Empty, StoreTime(2), StoreTime(3));
        let mut stored = serde_json::to_value(&new).unwrap();
        stored.as_object_mut().unwrap().remove("stops_by_default");
        let old: Loss = serde_json::from_value(stored).unwrap();

        assert!(new.stops("shop", true));
        assert!(old.stops("shop", false) && !old.stops("shop", true));
        assert!(old.merge(new).stops("shop", true));
    }
}
