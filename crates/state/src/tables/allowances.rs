//! Rate limits for the store entries that unauthenticated senders cause besides their keys'
//! records, such as entries in the search index.
//!
//! These entries only help operators, and cannot be deleted together with a dropped key. So a
//! server writes them for the first keys of a period, and skips them for the others.
//!
//! A period is as long as an entry's lifetime, so the store has only entries of the current period
//! and of the one before. The quotas are in memory, so each start of a server begins new periods.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::time::Duration;

use latchkey_core::time::StoreTime;
use parking_lot::Mutex;

/// The most quota periods that are tracked at once: four for each rule that a configuration can
/// have.
const PERIODS_MAX: usize = 1024;

/// The scope of one quota on the store entries that unauthenticated senders cause.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct Share<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) rule: &'a str,
    /// How long the store keeps each entry that counts towards this quota.
    pub(crate) lifetime: Duration,
}

/// The quotas for one kind of entry that unauthenticated senders cause, such as search index
/// entries.
#[derive(Debug, Default)]
pub(crate) struct Allowances {
    hasher: RandomState,
    periods: Mutex<HashMap<u64, Period>>,
}

#[derive(Debug)]
struct Period {
    ends_at: StoreTime,
    /// The hashes of the keys or clients that have used the quota in this period.
    subjects: HashSet<u64>,
}

impl Allowances {
    /// Takes a place for `subject`, such as a key or a client, in the quota `share`, and returns
    /// whether it has one. Each period admits the first `limit` distinct subjects.
    pub(crate) fn admit(
        &self,
        share: Share<'_>,
        subject: &[u8],
        limit: u32,
        now: StoreTime,
    ) -> bool {
        let share_hash = self.hasher.hash_one(share);
        let subject_hash = self.hasher.hash_one(subject);

        let mut periods = self.periods.lock();
        if periods.get(&share_hash).is_none_or(|period| period.ends_at < now) {
            // A new period begins. Drop those that have ended, and refuse if too many remain.
            periods.retain(|_, period| period.ends_at >= now);
            if periods.len() >= PERIODS_MAX {
                return false;
            }
        }

        let period = periods.entry(share_hash).or_insert_with(|| Period {
            ends_at: now.plus(share.lifetime),
            subjects: HashSet::new(),
        });
        if period.subjects.len() < limit as usize {
            period.subjects.insert(subject_hash);
        }
        period.subjects.contains(&subject_hash)
    }

    /// Whether `subject`, a key or a client, gets no place in the quota `share`, because `limit`
    /// others fill it.
    pub(crate) fn excludes(&self, share: Share<'_>, subject: &[u8], limit: u32) -> bool {
        let periods = self.periods.lock();
        let Some(period) = periods.get(&self.hasher.hash_one(share)) else { return false };

        let is_full = period.subjects.len() >= limit as usize;
        is_full && !period.subjects.contains(&self.hasher.hash_one(subject))
    }
}
