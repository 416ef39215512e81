//! Whether the store takes new keys. A full one can still answer pings, and change the entries that
//! it has.
//!
//! So the server *probes*: it adds a test entry, and deletes it again. A success is its *proof* of
//! free space, which holds until something suggests that the store may be full.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::Driver;
use crate::stores::StoreRisk;
use crate::{Collection, Kept, Name, Space, StoreError};

/// The size of the entry that tests for free space. Larger than a claim, but below the 2 kB from
/// which Postgres moves a value to another table (`TOAST_TUPLE_THRESHOLD` in its `heaptoast.h`).
const PROBE_BYTES: usize = 1500;

/// With less free space, the store counts as full, even if SQLite accepts an occasional entry by
/// reusing a page.
const FREE_BYTES_MIN: u64 = 64 << 10;

/// Whether the store is known to have free space: it has accepted an insert since this server
/// started, and since the last failed operation.
#[derive(Debug, Default)]
pub(super) struct SpaceProof {
    has_space: AtomicBool,
    failed_probes: Mutex<Option<FailedProbes>>,
}

/// How many probes in a row have failed, and why the last one did.
#[derive(Debug)]
struct FailedProbes {
    count: u32,
    last_error: String,
}

impl SpaceProof {
    pub(super) fn invalidate(&self) {
        self.has_space.store(false, Ordering::Relaxed);
    }

    /// Counts a failed probe and withdraws the proof. A success resets the count.
    fn note_probe(&self, result: &Result<(), StoreError>) {
        let mut failed = self.failed_probes.lock();
        let Err(error) = result else {
            *failed = None;
            return;
        };

        let count = failed.as_ref().map_or(1, |failed| failed.count.saturating_add(1));
        *failed = Some(FailedProbes { count, last_error: error.to_string() });
        self.invalidate();
    }
}

impl Driver {
    /// How much disk or memory the store takes, and how much is left.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn space(&self) -> Result<Space, StoreError> {
        let space = self.store.space().await?;
        if is_used_up(space) {
            self.space_proof.invalidate();
        }
        Ok(space)
    }

    /// Why the store may lose keys, or may soon be out of reach. The worst comes first.
    #[must_use]
    pub fn store_risks(&self) -> Vec<StoreRisk> {
        let mut risks = [self.store.risks(), self.failing_sweeps.list()].concat();
        risks.sort();
        risks
    }

    /// Remembers the `error` with which the sweep of this `name` keeps failing, or that it works.
    pub fn note_sweep(&self, name: &str, error: Option<&str>) {
        let risk = error.map(|error| StoreRisk::SweepFails(error.to_owned()));
        self.failing_sweeps.set(name, Vec::from_iter(risk));
    }

    /// Makes the next [probe](Self::probe) write to the store, even if the store seems healthy.
    pub fn forget_proof_of_space(&self) {
        self.space_proof.invalidate();
    }

    /// Tests the store by adding and deleting an entry. After a success, does nothing until the
    /// store may be full.
    ///
    /// # Errors
    /// If no part of the store takes a new entry.
    pub async fn probe(&self) -> Result<(), StoreError> {
        // Assume success already, so that a concurrent call does not probe too. A failed probe
        // resets the flag.
        if self.space_proof.has_space.swap(true, Ordering::Relaxed) {
            return Ok(());
        }

        let mut result = self.add_probe_entry().await;
        if result.is_ok() && self.space().await.is_ok_and(is_used_up) {
            result = Err(StoreError::Down("its disk or memory is full".to_owned()));
        }

        self.space_proof.note_probe(&result);
        result
    }

    /// Adds and deletes an entry in the first part of the store that takes it.
    async fn add_probe_entry(&self) -> Result<(), StoreError> {
        // The probe's entry is harmless among the retry budgets: every release knows that
        // collection, and never scans it.
        let collection = Collection::Accounts;

        let mut result = Ok(());
        for part in 0..self.store.parts() {
            // A random name in this part, which the first byte chooses. The entry expires at once.
            let mut name = Name::first_in(part);
            fastrand::fill(&mut name.0[1..]);
            let kept = Kept::Until(self.moment().now);

            match self.side_data().add(collection, name, " ".repeat(PROBE_BYTES), kept).await {
                Ok(_) => {
                    // If the deletion fails, the probe's test entry expires anyway.
                    let _ = self.side_data().delete(collection, name).await;
                    return Ok(());
                }
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Why this server cannot write to the store, if more than one [probe](Self::probe) in a row
    /// has failed.
    #[must_use]
    pub fn write_failure(&self) -> Option<String> {
        match &*self.space_proof.failed_probes.lock() {
            Some(failed) if failed.count > 1 => Some(failed.last_error.clone()),
            Some(_) | None => None,
        }
    }
}

fn is_used_up(space: Space) -> bool {
    space.limit.is_some_and(|limit| limit.free < FREE_BYTES_MIN)
}
