//! Statements that pass over many rows: lists, expiry and counts.
//!
//! Each claim leaves a dead entry in the index `listed`, and each expired key one in `ends`. While
//! an old snapshot is open, as during `pg_dump`, Postgres cannot remove them, and scans take
//! seconds.
//!
//! A scan first gets the time limit of a claim, so that an outage is reported quickly. If the scan
//! is slow although Postgres answers, it is repeated as [`Weight::Slow`]: with a longer limit, and
//! on few connections, so that claims do not wait for it. Later scans of its kind start that way.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio_postgres::Row;

use super::PostgresStore;
use super::pool::Weight;
use super::request::Statement;
use crate::{Collection, StoreError};

/// How long a kind of Postgres scan is treated as slow after a slow run. One quick run does not
/// reset this, because it may be just one page of a long listing.
const SLOW_REMEMBERED: Duration = Duration::from_secs(300);

/// How often a slow expiry scan restarts from the beginning, instead of skipping the range that it
/// has deleted. Restoring a backup can add entries in that range.
const EXPIRY_RESTART_INTERVAL: Duration = Duration::from_secs(60);

/// A kind of Postgres statement that scans many rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Scan {
    List(Collection),
    Expiry,
    Counts,
}

/// Which kinds of scans were slow recently, and how far the expiry scan has come.
#[derive(Debug, Default)]
pub(super) struct Scans(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    last_slow_at: HashMap<Scan, Instant>,
    expiry_restarted_at: Option<Instant>,
    /// The expiry time of the last entry that the expiry scan has deleted, in µs.
    expired_until_us: i64,
}

// === impl Scans ===

impl Scans {
    /// The expiry time, in µs, from which the next scan for expired entries starts. It is usually
    /// 0. While that scan is slow, it skips the range that it has deleted, which has only dead
    /// rows.
    pub(super) fn expiry_start_us(&self) -> i64 {
        let is_slow = self.is_slow(Scan::Expiry);
        let mut state = self.state();
        let is_restart_due =
            state.expiry_restarted_at.is_none_or(|at| at.elapsed() > EXPIRY_RESTART_INTERVAL);
        if !is_slow || is_restart_due {
            state.expiry_restarted_at = Some(Instant::now());
            state.expired_until_us = 0;
        }
        state.expired_until_us
    }

    pub(super) fn note_expired_until(&self, end_us: i64) {
        self.state().expired_until_us = end_us;
    }

    fn is_slow(&self, scan: Scan) -> bool {
        self.state().last_slow_at.get(&scan).is_some_and(|at| at.elapsed() < SLOW_REMEMBERED)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

// === impl PostgresStore ===

impl PostgresStore {
    /// Runs `statement`. After a timeout, retries it once as [`Weight::Slow`] if Postgres still
    /// answers.
    pub(super) async fn scan_rows(
        &self,
        scan: Scan,
        statement: impl Fn() -> Statement,
    ) -> Result<Vec<Row>, StoreError> {
        let can_be_slow = self.connections.has_room_for_slow_scans();
        if can_be_slow && self.scans.is_slow(scan) {
            self.check_that_it_answers().await?;
            return self.run_as_slow(scan, statement()).await;
        }

        let began = Instant::now();
        let limit = self.connections.time_limit().get();
        let rows = self.connections.send(statement(), Weight::Query).await;
        let has_timed_out = rows.is_err() && began.elapsed() >= limit;

        if has_timed_out && can_be_slow {
            self.check_that_it_answers().await?;
            self.note_duration(scan, began.elapsed());
            return self.run_as_slow(scan, statement()).await;
        }

        if rows.is_ok() || has_timed_out {
            self.note_duration(scan, began.elapsed());
        }
        rows
    }

    async fn run_as_slow(&self, scan: Scan, statement: Statement) -> Result<Vec<Row>, StoreError> {
        let began = Instant::now();
        let rows = self.connections.send(statement, Weight::Slow).await;
        self.note_duration(scan, began.elapsed());
        rows
    }

    /// Fails within the normal request timeout if Postgres is unreachable, or its table is locked.
    async fn check_that_it_answers(&self) -> Result<(), StoreError> {
        // A read of no entries still reads the clock, and needs the same table lock as a write.
        self.read(Collection::Stamps, &[]).await.map(drop)
    }

    /// Marks this kind of `scan` as slow if Postgres has worked on it for more than a quarter of
    /// the time limit.
    fn note_duration(&self, scan: Scan, took: Duration) {
        let work = took.saturating_sub(self.connections.round_trip());
        if work > self.connections.time_limit().get() / 4 {
            self.scans.state().last_slow_at.insert(scan, Instant::now());
            self.old_snapshots.look_in_background(&self.connections);
        }
    }
}
