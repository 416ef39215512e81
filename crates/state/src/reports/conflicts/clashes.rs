//! The server's list of *clashes*: keys that were rejected because another request has them, or
//! whose request may have run twice.
//!
//! This shows operators which key a client sends again and again, or with another body. The list
//! does not have the clients' keys, only their digests (*identities*) and their labels, such as an
//! order number. A full list evicts the key that was rejected longest ago.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use latchkey_core::key::identity::Identity;
use latchkey_core::time::StoreTime;
use serde::{Deserialize, Serialize};

use super::bursts::{Burst, Bursts};
use crate::statistics::Width;
use crate::tables::buffered::Mergeable;

/// The most keys in the list of recent conflicts. Only a new key needs a search for the oldest,
/// which takes microseconds.
pub const CLASHES_MAX: usize = 512;

/// A key stays in the list of recent conflicts as long as the statistics that count its rejections
/// are kept.
const KEPT: Duration = Duration::from_secs(Width::Minute.kept_s());

/// A key that was rejected recently.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Clash {
    /// The key's namespace.
    pub namespace: String,
    /// The rule of the last rejected request.
    pub rule: String,
    /// The client of the last rejected request.
    pub client: String,
    /// The label of the last rejected request. Empty if it reused the key of a different request.
    pub label: String,
    /// The label of the last rejected request, if it reused the key of a different request.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub rejected_label: String,
    /// How often another request with the key was running.
    pub conflicts: u64,
    /// How often a request was rejected because it reused the key of a different request.
    pub mismatches: u64,
    /// How often the key's request may have run twice.
    pub duplicates: u64,
    /// When the key was last rejected.
    pub last_at_us: StoreTime,
    /// When the conflicts and mismatches were.
    #[serde(skip_serializing_if = "Bursts::is_empty")]
    pub bursts: Bursts,
}

impl Clash {
    /// The conflicts and mismatches that may be within `range`, which is in s.
    #[must_use]
    pub fn rejections_during(&self, range: &Range<u64>) -> Option<Burst> {
        self.bursts.during(range, self.conflicts + self.mismatches, self.last_at_us)
    }
}

/// The keys that were rejected recently, by identity.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Clashes(BTreeMap<String, Clash>);

impl Clashes {
    pub(super) fn add(&mut self, identity: Identity, clash: Clash) {
        self.put(identity.to_hex(), clash);
    }

    /// Lists `clash`, and adds to it the counts that its key has so far.
    fn put(&mut self, identity: String, mut clash: Clash) {
        if let Some(earlier) = self.0.get(&identity) {
            clash.conflicts += earlier.conflicts;
            clash.mismatches += earlier.mismatches;
            clash.duplicates += earlier.duplicates;
            clash.last_at_us = clash.last_at_us.max(earlier.last_at_us);
            clash.bursts.add(&earlier.bursts);
        }
        self.0.insert(identity, clash);

        if self.0.len() > CLASHES_MAX
            && let Some(evicted) = self.identity_to_evict()
        {
            self.0.remove(&evicted);
        }
    }

    /// The oldest key, but suspected duplicates last: they matter more than conflicts.
    fn identity_to_evict(&self) -> Option<String> {
        let (identity, _) =
            self.0.iter().min_by_key(|(_, clash)| (clash.duplicates > 0, clash.last_at_us))?;
        Some(identity.clone())
    }

    /// The rejected keys: suspected duplicates first, then the keys with the most rejections.
    pub(super) fn list(self) -> Vec<(String, Clash)> {
        let mut list: Vec<_> = self.0.into_iter().collect();
        list.sort_by_key(|(_, clash)| {
            Reverse((clash.duplicates, clash.conflicts + clash.mismatches, clash.last_at_us))
        });
        list
    }
}

impl Mergeable for Clashes {
    const KIND: &str = "clashes";

    fn merge(&mut self, later: &Self, now: StoreTime) {
        self.0.retain(|_, clash| now.since(clash.last_at_us) <= KEPT);
        for (identity, clash) in &later.0 {
            self.put(identity.clone(), clash.clone());
        }
    }

    fn until(&self, now: StoreTime) -> StoreTime {
        now.plus(KEPT)
    }

    fn delay_s(&self) -> u64 {
        // Write a suspected duplicate with the next flush. Conflicts can wait.
        if self.0.values().any(|clash| clash.duplicates > 0) { 0 } else { 5 }
    }
}

#[cfg(test)]
mod tests {
    use latchkey_core::time::micros;

    use super::*;

    fn identity(number: u16) -> Identity {
        let mut identity = [0; 32];
        identity[..2].copy_from_slice(&number.to_be_bytes());
        Identity(identity)
    }

    fn conflict(last_at_us: u64) -> Clash {
        Clash { conflicts: 1, last_at_us: StoreTime(last_at_us), ..Clash::default() }
    }

    #[test]
    fn the_list_of_key_conflicts_starts_with_the_most_rejected_key() {
        let mut clashes = Clashes::default();
        [1, 2, 2].into_iter().for_each(|number| clashes.add(identity(number), conflict(10)));
        let found: Vec<_> = clashes.list().into_iter().map(|(it, n)| (it, n.conflicts)).collect();
        assert_eq!(found, [(identity(2).to_hex(), 2), (identity(1).to_hex(), 1)]);
    }

    #[test]
    fn a_full_list_of_key_conflicts_evicts_the_oldest_key_unless_it_may_have_run_twice() {
        let mut clashes = Clashes::default();
        clashes.add(identity(0), Clash { duplicates: 1, ..Clash::default() });
        (1..=512).for_each(|number| clashes.add(identity(number), conflict(number.into())));
        let has = |number| clashes.0.contains_key(&identity(number).to_hex());
        assert_eq!((clashes.0.len(), has(0), has(1), has(2)), (CLASHES_MAX, true, false, true));
    }

    #[test]
    fn old_entries_expire_from_the_list_of_key_conflicts() {
        let mut clashes = Clashes::default();
        clashes.add(identity(1), conflict(10));
        for (now, left) in [(10 + micros(KEPT), 1), (11 + micros(KEPT), 0)] {
            clashes.merge(&Clashes::default(), StoreTime(now));
            assert_eq!(clashes.0.len(), left);
        }
    }
}
