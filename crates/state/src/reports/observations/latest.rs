//! A bounded list, to which all servers add, of the last day's *findings*: requests, such as
//! duplicates, that a rule in observe mode has noticed but let pass.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::time::StoreTime;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::statistics::Width;
use crate::tables::buffered::Mergeable;

/// A finding of observe mode is kept as long as the statistics that count it.
const KEPT: Duration = Duration::from_secs(Width::Minute.kept_s());

/// The most findings of observe mode in one list: a few screens of them. A full list evicts its
/// oldest finding.
pub const LISTED_MAX: usize = 512;

/// A finding of observe mode that can be kept in a [`LatestList`].
pub(super) trait ListEntry: Clone + Serialize + DeserializeOwned {
    /// The tag that keeps this type of list apart from other values in the store. See
    /// [`Mergeable::KIND`].
    const KIND: &str;

    /// When this finding of observe mode was last reported.
    fn last_at(&self) -> StoreTime;

    /// Combines this finding of observe mode with a `later` occurrence of the same finding.
    fn merged_with(self, later: Self) -> Self;

    /// Whether a full list of observe mode findings evicts this finding even before older ones.
    fn is_low_priority(&self) -> bool {
        false
    }
}

/// Up to [`LISTED_MAX`] of the latest findings of observe mode, each under a unique string.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct LatestList<T>(BTreeMap<String, T>);

impl<T> Default for LatestList<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: ListEntry> LatestList<T> {
    pub(super) fn put(&mut self, key: String, mut entry: T) {
        if let Some(known) = self.0.remove(&key) {
            entry = known.merged_with(entry);
        }
        self.0.insert(key, entry);
        if self.0.len() > LISTED_MAX
            && let Some(evicted) = self.key_to_evict()
        {
            self.0.remove(&evicted);
        }
    }

    pub(super) fn into_latest_first(self) -> Vec<T> {
        let mut entries: Vec<_> = self.0.into_values().collect();
        entries.sort_by_key(|entry| Reverse(entry.last_at()));
        entries
    }

    fn key_to_evict(&self) -> Option<String> {
        let (key, _) =
            self.0.iter().min_by_key(|(_, entry)| (!entry.is_low_priority(), entry.last_at()))?;
        Some(key.clone())
    }
}

impl<T: ListEntry> Mergeable for LatestList<T> {
    const KIND: &'static str = T::KIND;

    fn merge(&mut self, later: &Self, now: StoreTime) {
        self.0.retain(|_, entry| now.since(entry.last_at()) <= KEPT);
        for (key, entry) in &later.0 {
            self.put(key.clone(), entry.clone());
        }
    }

    fn until(&self, now: StoreTime) -> StoreTime {
        now.plus(KEPT)
    }

    fn delay_s(&self) -> u64 {
        2
    }
}
