//! How often an error or a redirect became a key's outcome in the last day, by rule and status.
//!
//! So operators find the keys of a bad deploy before any client has retried. These numbers only
//! show them where to look. Which keys may run again is decided from their records.
//!
//! Each server counts in memory, and merges its counts into one list in the store. Unlike the list
//! of [replayed errors](super::replayed_errors), the status does not read it.

use std::collections::BTreeMap;

use latchkey_core::time::{DAY, HOUR_S, StoreTime};
use latchkey_core::transition::stored_error::is_error_or_redirect;
use serde::{Deserialize, Serialize};

use super::replayed_errors::GROUPS_MAX;
use crate::statistics::Note;
use crate::tables::buffered::{Buffered, Mergeable};
use crate::tables::dropped::Dropped;
use crate::{Driver, StoreError};

/// The counts of all rules and statuses are in one list, so the list needs no name.
const ONLY_LIST: &[u8] = &[];

/// How many responses were stored, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// How many.
    pub count: u64,
    /// When the first was stored.
    pub first_at_us: StoreTime,
    /// When the last was stored.
    pub last_at_us: StoreTime,
}

impl Tally {
    fn plus(self, other: Self) -> Self {
        Self {
            count: self.count.saturating_add(other.count),
            first_at_us: self.first_at_us.min(other.first_at_us),
            last_at_us: self.last_at_us.max(other.last_at_us),
        }
    }
}

/// The stored responses with one status under one rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredStatus {
    /// The rule's namespace.
    pub namespace: String,
    /// The rule.
    pub rule: String,
    /// The HTTP status.
    pub status: u16,
    /// By hours since the Unix epoch. An hour leaves a day after its last response.
    hours: BTreeMap<u64, Tally>,
}

impl StoredStatus {
    /// The sum of the last day. `None` if it has no such response.
    #[must_use]
    pub fn total(&self) -> Option<Tally> {
        self.hours().reduce(Tally::plus)
    }

    /// Each hour with such responses, the oldest first.
    pub fn hours(&self) -> impl Iterator<Item = Tally> {
        self.hours.values().copied()
    }

    /// Adds a `tally` that lies within one hour.
    fn add(&mut self, tally: Tally) {
        let hour = self.hours.entry(tally.last_at_us.unix_s() / HOUR_S);
        hour.and_modify(|earlier| *earlier = earlier.plus(tally)).or_insert(tally);
    }

    fn last_at(&self) -> Option<StoreTime> {
        self.hours.values().last().map(|tally| tally.last_at_us)
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Groups(Vec<StoredStatus>);

impl Groups {
    /// Adds `tally` to the group of this rule and status. If that is new and the list is full,
    /// evicts the group that changed longest ago.
    fn add(&mut self, namespace: &str, rule: &str, status: u16, tally: Tally) {
        for group in &mut self.0 {
            if group.status == status && group.rule == rule && group.namespace == namespace {
                group.add(tally);
                return;
            }
        }

        if self.0.len() >= GROUPS_MAX {
            self.0.sort_by_key(StoredStatus::last_at);
            self.0.remove(0);
        }
        let (namespace, rule) = (namespace.to_owned(), rule.to_owned());
        let mut group = StoredStatus { namespace, rule, status, hours: BTreeMap::new() };
        group.add(tally);
        self.0.push(group);
    }
}

impl Mergeable for Groups {
    const KIND: &str = "stored errors";

    fn merge(&mut self, later: &Self, now: StoreTime) {
        for group in &later.0 {
            for tally in group.hours.values() {
                self.add(&group.namespace, &group.rule, group.status, *tally);
            }
        }

        for group in &mut self.0 {
            group.hours.retain(|_, tally| now.since(tally.last_at_us) <= DAY);
        }
        self.0.retain(|group| !group.hours.is_empty());
    }

    fn until(&self, now: StoreTime) -> StoreTime {
        now.plus(DAY)
    }

    /// How long changes gather in memory before they are written to the store.
    fn delay_s(&self) -> u64 {
        5
    }
}

/// The errors and redirects that all servers have stored, with those that this server has counted
/// and not written yet.
#[derive(Debug, Default)]
pub struct StoredErrorCounts {
    groups: Buffered<Groups>,
}

impl StoredErrorCounts {
    /// Counts the stored errors and redirects among `notes`, the operations that this server has
    /// just answered.
    pub(crate) fn note(&self, now: StoreTime, notes: &[Note]) {
        let one = Tally { count: 1, first_at_us: now, last_at_us: now };
        for who in notes.iter().filter_map(Note::completion) {
            if let Some(status) = who.status_for_retries
                && is_error_or_redirect(status)
            {
                let add = |groups: &mut Groups| groups.add(&who.namespace, &who.rule, status, one);
                self.groups.add(ONLY_LIST, now, add);
            }
        }
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.groups.dropped("stored_errors")
    }

    /// Writes the buffered counts if they are due. The server's last flush (`is_last`) always does.
    pub(crate) async fn flush(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        self.groups.flush(driver.side_data(), is_last).await
    }

    /// The counts of the last day, in any order. At most [`GROUPS_MAX`].
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn read(&self, driver: &Driver) -> Result<Vec<StoredStatus>, StoreError> {
        Ok(self.groups.read(driver.side_data(), ONLY_LIST).await?.0)
    }
}
