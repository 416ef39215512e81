//! How often a stored error or redirect was replayed, by rule and status, and which errors were
//! stored in bursts.
//!
//! These numbers only show operators where to look. Which keys may run again is decided from their
//! records.
//!
//! Each server counts in memory, and merges its counts into one list in the store. A *group* is one
//! rule and status. In the fields' names, a *run* is a burst of errors, and a *rerun* is an
//! operator's decision to let the keys with that error run again.

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::time::StoreTime;
use latchkey_core::transition::stored_error::is_error_or_redirect;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::error_runs::{ErrorRuns, GAP_MAX};
use crate::statistics::{Note, Width};
use crate::tables::buffered::{Buffered, Mergeable};
use crate::tables::dropped::Dropped;
use crate::{Driver, StoreError};

/// The most pairs of rule and status whose replayed errors are counted. A further pair evicts the
/// one that changed longest ago.
pub const GROUPS_MAX: usize = 256;

/// How long the replay count of a rule and status is kept after its last change.
const KEPT: Duration = Duration::from_secs(Width::Minute.kept_s());

/// For how many minutes a group says how often its status was stored.
const STORED_MINUTES_MAX: usize = 15;

/// The counts of all rules and statuses are in one list, so the list needs no name.
const ONLY_LIST: &[u8] = &[];

/// The replays of one status under one rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Replays {
    /// The rule's namespace.
    pub namespace: String,
    /// The rule.
    pub rule: String,
    /// The HTTP status of the stored responses.
    pub status: u16,
    /// How many replays there were since `first_at_us`.
    pub count: u64,
    /// When the first replay was.
    pub first_at_us: StoreTime,
    /// When the last replay was.
    pub last_at_us: StoreTime,
    /// When an operator last let keys with this stored status run again, or 0.
    pub rerun_at_us: StoreTime,
    /// How many requests got this error status in the latest burst of such errors.
    pub run: u64,
    /// When the last error of the latest burst was stored, or 0.
    pub run_at_us: StoreTime,
    /// How many requests got this error status, by the start of their minute in s. It has only the
    /// latest minutes with such an error.
    pub stored: BTreeMap<u64, u64>,
}

impl Replays {
    /// The group of this rule and status, without any counts.
    #[must_use]
    pub fn empty(namespace: &str, rule: &str, status: u16) -> Self {
        Self { namespace: namespace.to_owned(), rule: rule.to_owned(), status, ..Self::default() }
    }

    /// Whether both count the same rule and status.
    #[must_use]
    pub fn is_same_group(&self, other: &Self) -> bool {
        self.status == other.status && self.rule == other.rule && self.namespace == other.namespace
    }

    fn changed_at(&self) -> StoreTime {
        let stored_at = self
            .stored
            .keys()
            .last()
            .map_or(StoreTime(0), |start_s| StoreTime::from_unix_s(*start_s));
        self.last_at_us.max(self.rerun_at_us).max(self.run_at_us).max(stored_at)
    }

    /// Merges `later`, a newer update of the same group, into these counts.
    fn add(&mut self, later: &Self) {
        // `first_at_us` is only set in a value that has counted replays.
        if self.count == 0 || (later.count > 0 && later.first_at_us < self.first_at_us) {
            self.first_at_us = later.first_at_us;
        }
        self.count = self.count.saturating_add(later.count);
        self.last_at_us = self.last_at_us.max(later.last_at_us);

        // A long gap ends a burst. So does an operator who lets the keys run again.
        let follows_gap = later.run_at_us > self.run_at_us.plus(GAP_MAX);
        let follows_rerun = later.run > 0 && self.rerun_at_us > self.run_at_us;
        if follows_gap || follows_rerun {
            self.run = 0;
        }
        self.run = self.run.saturating_add(later.run);
        self.run_at_us = self.run_at_us.max(later.run_at_us);
        self.rerun_at_us = self.rerun_at_us.max(later.rerun_at_us);

        for (start_s, errors) in &later.stored {
            let stored = self.stored.entry(*start_s).or_default();
            *stored = stored.saturating_add(*errors);
        }
        while self.stored.len() > STORED_MINUTES_MAX {
            self.stored.pop_first();
        }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Groups(Vec<Replays>);

impl Groups {
    /// Merges `later` into its group. If that is new and the list is full, evicts the group that
    /// changed longest ago.
    fn add(&mut self, later: &Replays) {
        if let Some(group) = self.0.iter_mut().find(|group| group.is_same_group(later)) {
            group.add(later);
            return;
        }

        if self.0.len() >= GROUPS_MAX {
            self.0.sort_by_key(Replays::changed_at);
            self.0.remove(0);
        }
        self.0.push(later.clone());
    }
}

impl Mergeable for Groups {
    const KIND: &str = "replayed errors";

    fn merge(&mut self, later: &Self, now: StoreTime) {
        self.0.retain(|group| now.since(group.changed_at()) <= KEPT);
        for group in &later.0 {
            self.add(group);
        }
    }

    fn until(&self, now: StoreTime) -> StoreTime {
        now.plus(KEPT)
    }

    /// How long changes gather in memory before they are written to the store.
    fn delay_s(&self) -> u64 {
        5
    }
}

/// The stored errors that all servers have replayed, including counts that this server has not
/// written yet.
#[derive(Debug, Default)]
pub struct ReplayedErrors {
    groups: Buffered<Groups>,
    bursts: Mutex<ErrorRuns>,
}

impl ReplayedErrors {
    /// Counts the replayed errors and redirects, and the bursts of errors, among `notes`: the
    /// operations that this server has just answered.
    pub(crate) fn note(&self, now: StoreTime, notes: &[Note]) {
        self.note_stored(now, notes);

        for (who, status) in notes.iter().filter_map(Note::replay) {
            if !is_error_or_redirect(status) {
                continue;
            }

            let replay = Replays {
                count: 1,
                first_at_us: now,
                last_at_us: now,
                ..Replays::empty(&who.namespace, &who.rule, status)
            };
            self.groups.add(ONLY_LIST, now, |groups| groups.add(&replay));
        }
    }

    /// Counts the stored errors in `notes`, and those of them that belong to a burst of one status.
    fn note_stored(&self, now: StoreTime, notes: &[Note]) {
        for who in notes.iter().filter_map(Note::completion) {
            let mut bursts = self.bursts.lock();
            let errors_in_burst = bursts.note(&who.namespace, &who.rule, who.error_status, now);
            let Some(status) = who.error_status else { continue };

            let errors = Replays {
                run: errors_in_burst,
                run_at_us: if errors_in_burst > 0 { now } else { StoreTime(0) },
                stored: BTreeMap::from([(Width::Minute.start(now.unix_s()), 1)]),
                ..Replays::empty(&who.namespace, &who.rule, status)
            };
            self.groups.add(ONLY_LIST, now, |groups| groups.add(&errors));
        }
    }

    /// Records that an operator has let the keys of `rule` that stored the error `status` run
    /// again.
    pub fn note_rerun(&self, now: StoreTime, namespace: &str, rule: &str, status: u16) {
        let rerun = Replays { rerun_at_us: now, ..Replays::empty(namespace, rule, status) };
        self.groups.add(ONLY_LIST, now, |groups| groups.add(&rerun));
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.groups.dropped("replayed_errors")
    }

    /// Writes the buffered counts if they are due. The server's last flush (`is_last`) always does.
    pub(crate) async fn flush(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        self.groups.flush(driver.side_data(), is_last).await
    }

    /// The replay counts, by rule and status, that have changed in the last day, in any order.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn read(&self, driver: &Driver) -> Result<Vec<Replays>, StoreError> {
        Ok(self.groups.read(driver.side_data(), ONLY_LIST).await?.0)
    }
}
