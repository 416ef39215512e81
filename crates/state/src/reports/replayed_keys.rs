//! How often each key was replayed, and when last.
//!
//! A replay does not write its key's record. So each server counts in memory, and merges its counts
//! into one entry for each replayed key in the background.
//!
//! That entry can outlive its key. If `order-7` is replayed five times, deleted, and used again,
//! the new key must begin at zero. So an entry keeps the replays of different outcomes apart, and a
//! reader leaves out those that ended before its key was first used.

use latchkey_core::key::identity::Identity;
use latchkey_core::time::StoreTime;
use serde::{Deserialize, Serialize};

use crate::statistics::{Note, Who};
use crate::tables::allowances::{Allowances, Share};
use crate::tables::buffered::{Buffered, Mergeable};
use crate::tables::dropped::Dropped;
use crate::{Driver, StoreError};

/// The most groups in a key's entry. A further group joins the two oldest.
const GROUPS_MAX: usize = 16;

/// The replays of one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyReplays {
    /// How many retries got the key's outcome.
    pub count: u64,
    /// When the last of them came.
    pub last_at: Option<StoreTime>,
}

/// What shows that two replays belong to the same use of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Source {
    /// They got the outcome with this salt. Each outcome has its own.
    Outcome([u8; 16]),
    /// They were counted in this second. That must suffice if the server has not seen the salt,
    /// as when duplicates have waited at their gateway.
    Second(u64),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Group {
    source: Source,
    count: u64,
    last_at_us: StoreTime,
}

/// The replays under one identity, also those of earlier keys that had it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Entry {
    groups: Vec<Group>,
    /// The last replay's time plus its rule's retention.
    until_us: StoreTime,
}

impl Entry {
    fn add(&mut self, later: Group) {
        if let Some(group) = self.groups.iter_mut().find(|group| group.source == later.source) {
            group.count = group.count.saturating_add(later.count);
            group.last_at_us = group.last_at_us.max(later.last_at_us);
            return;
        }

        self.groups.push(later);
        if self.groups.len() > GROUPS_MAX {
            // The joined group keeps the earlier time, so that it never counts for a later key.
            self.groups.sort_by_key(|group| group.last_at_us);
            let second = self.groups.remove(1);
            self.groups[0].count = self.groups[0].count.saturating_add(second.count);
        }
    }

    fn since(&self, first_used_at: StoreTime) -> KeyReplays {
        let mut replays = KeyReplays::default();
        for group in &self.groups {
            if group.last_at_us >= first_used_at {
                replays.count = replays.count.saturating_add(group.count);
                replays.last_at = replays.last_at.max(Some(group.last_at_us));
            }
        }
        replays
    }
}

impl Mergeable for Entry {
    const KIND: &str = "replays of a key";

    fn merge(&mut self, later: &Self, _: StoreTime) {
        for group in &later.groups {
            self.add(*group);
        }
        self.until_us = self.until_us.max(later.until_us);
    }

    fn until(&self, _: StoreTime) -> StoreTime {
        self.until_us
    }

    /// How long changes gather in memory before they are written to the store.
    fn delay_s(&self) -> u64 {
        5
    }
}

/// The replays that all servers have counted for each key, with those that this server has not
/// written yet.
#[derive(Debug, Default)]
pub struct ReplayedKeys {
    /// By the key's identity.
    entries: Buffered<Entry>,
    /// Limits how many keys of unauthenticated senders get an entry.
    unauthenticated_quota: Allowances,
}

impl ReplayedKeys {
    /// Counts the replays among `notes`, the operations that this server has just answered.
    pub(crate) fn note(&self, now: StoreTime, notes: &[Note]) {
        for (who, salt) in notes.iter().filter_map(Note::replayed_outcome) {
            if !self.may_count(now, who) {
                continue;
            }

            let source = salt.map_or(Source::Second(now.unix_s()), Source::Outcome);
            self.entries.add(&who.identity.0, now, |entry| {
                entry.add(Group { source, count: 1, last_at_us: now });
                entry.until_us = entry.until_us.max(now.plus(who.ttl));
            });
        }
    }

    /// Whether the key may have an entry. Unauthenticated senders' keys have a quota, in which this
    /// call takes a place.
    fn may_count(&self, now: StoreTime, who: &Who) -> bool {
        let Some(limits) = who.unauthenticated else { return true };

        let share = Share { namespace: &who.namespace, rule: &who.rule, lifetime: who.ttl };
        self.unauthenticated_quota.admit(share, &who.identity.0, limits.keys_max, now)
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.entries.dropped("replayed_keys")
    }

    /// Writes the counts that are due to the store. The server's last flush (`is_last`) writes all.
    pub(crate) async fn flush(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        self.entries.flush(driver.side_data(), is_last).await
    }

    /// The replays of the `key` that was first used at `first_used_at`.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn of_key(
        &self,
        driver: &Driver,
        key: Identity,
        first_used_at: StoreTime,
    ) -> Result<KeyReplays, StoreError> {
        Ok(self.entries.read(driver.side_data(), &key.0).await?.since(first_used_at))
    }
}

#[cfg(test)]
mod tests {
    use latchkey_core::time::SECOND;
    use latchkey_core::time::micros;

    use super::*;

    #[test]
    fn a_full_entry_keeps_its_sum_and_gives_a_later_key_none_of_it() {
        let mut entry = Entry::default();
        for second in 1..=100 {
            let last_at_us = StoreTime::from_unix_s(second);
            entry.add(Group { source: Source::Second(second), count: 2, last_at_us });
        }

        assert_eq!(entry.groups.len(), GROUPS_MAX);
        let last_at = Some(StoreTime(micros(100 * SECOND)));
        assert_eq!(entry.since(StoreTime(0)), KeyReplays { count: 200, last_at });
        assert_eq!(entry.since(StoreTime(micros(98 * SECOND))), KeyReplays { count: 6, last_at });
    }
}
