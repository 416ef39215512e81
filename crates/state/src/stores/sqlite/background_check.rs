//! Looks for damage in the SQLite file while the server serves: reads every entry, and looks it up
//! in its indexes.
//!
//! SQLite's own check is one transaction, which would block WAL checkpoints until a busy server
//! fills the disk. So this check takes short steps, each in its own transaction. It skips free
//! pages.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rusqlite::{Connection, ErrorCode, OptionalExtension as _, Row, params};

use super::damage::Damage;
use crate::StoreError;

/// How long one step of the integrity check reads, and how long it then leaves the disk and the
/// processor to requests.
const STEP: Duration = Duration::from_millis(10);

/// The thread that checks the SQLite file for damage. Dropping this stops it.
#[derive(Debug)]
pub(super) struct BackgroundCheck {
    /// Nothing is ever sent. Dropping this sender tells the thread to stop.
    running: Option<mpsc::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

/// Lets the writer checkpoint the WAL between two steps of the integrity check. Otherwise the
/// writer would mistake the check for another program's reader.
#[derive(Clone, Debug, Default)]
pub(super) struct StepLock(Arc<Mutex<()>>);

/// How far the background integrity check has come.
struct Position {
    /// The id of the last row that was checked.
    checked_id: i64,
    /// The last row id that the integrity check reads. Later rows were added since the check began,
    /// perhaps faster than it can read them.
    last_id: Option<i64>,
}

enum Progress {
    Continues,
    Finished,
    Damaged(&'static str),
}

// === impl BackgroundCheck ===

impl BackgroundCheck {
    pub(super) fn start(
        connection: Connection,
        damage: Damage,
        step_lock: StepLock,
    ) -> Result<Self, StoreError> {
        let (running, stopped) = mpsc::channel();
        let thread = std::thread::Builder::new()
            .name("sqlite-check".to_owned())
            .spawn(move || run(&connection, &damage, &step_lock, &stopped))
            .map_err(|error| StoreError::Down(format!("no thread to check the file: {error}")))?;
        Ok(Self { running: Some(running), thread: Some(thread) })
    }
}

impl Drop for BackgroundCheck {
    fn drop(&mut self) {
        drop(self.running.take());
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the thread that checks the SQLite file has panicked");
        }
    }
}

// === impl StepLock ===

impl StepLock {
    pub(super) fn lock(&self) -> MutexGuard<'_, ()> {
        self.0.lock()
    }
}

fn run(
    connection: &Connection,
    damage: &Damage,
    step_lock: &StepLock,
    stopped: &mpsc::Receiver<()>,
) {
    let started = Instant::now();
    let mut position = Position { checked_id: 0, last_id: None };

    // Pause before each step. The wait ends early, and the loop with it, once the check is dropped.
    while stopped.recv_timeout(STEP) == Err(RecvTimeoutError::Timeout) {
        let progress = {
            let _log_is_in_use = step_lock.lock();
            step(connection, &mut position)
        };

        match progress {
            Ok(Progress::Continues) => {}
            Ok(Progress::Finished) => {
                let seconds = started.elapsed().as_secs();
                tracing::info!(seconds, "the background check of the SQLite file found no damage");
                return;
            }
            Ok(Progress::Damaged(what)) => {
                damage.record(what);
                return;
            }
            // Another connection has the file locked, so try this step again.
            Err(error) if error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy) => {}
            Err(error) => {
                damage.require_check_at_start();
                let error = damage.explain(&error);
                tracing::error!(
                    %error,
                    "the background check cannot read the SQLite file. Run `latchkey store check`"
                );
                return;
            }
        }
    }
}

/// Checks the next SQLite rows against their indexes. The index look-ups share the transaction of
/// the running `SELECT`, so concurrent writes cannot look like damage.
fn step(connection: &Connection, position: &mut Position) -> rusqlite::Result<Progress> {
    let started = Instant::now();
    let last_id = match position.last_id {
        Some(id) => id,
        None => connection.query_row("SELECT coalesce(max(id), 0) FROM entries", [], |row| {
            row.get::<_, i64>(0)
        })?,
    };
    position.last_id = Some(last_id);

    // Select `value` too, so that SQLite reads all of its pages and notices damage there.
    let mut select = connection.prepare_cached(
        "SELECT id, collection, name, ends_at_us, value,
                typeof(collection) = 'integer' AND typeof(name) = 'blob' AND typeof(value) = 'blob'
                AND typeof(version) = 'integer' AND typeof(ends_at_us) IN ('integer', 'null')
         FROM entries WHERE id > ?1 ORDER BY id",
    )?;
    let mut rows = select.query([position.checked_id])?;

    while let Some(row) = rows.next()? {
        let id: i64 = row.get(0)?;
        let has_valid_fields: bool = row.get(5)?;
        if id <= position.checked_id {
            return Ok(Progress::Damaged("its entries are out of order"));
        }
        if !has_valid_fields {
            return Ok(Progress::Damaged("an entry has invalid fields"));
        }
        if !is_indexed(connection, row)? {
            return Ok(Progress::Damaged("an entry is missing from an index"));
        }

        position.checked_id = id;
        if id > last_id {
            break;
        }
        if started.elapsed() >= STEP {
            return Ok(Progress::Continues);
        }
    }
    Ok(Progress::Finished)
}

/// Whether the entry is in the index of names, and in the index of non-expiring or of expiring
/// entries.
fn is_indexed(connection: &Connection, entry: &Row<'_>) -> rusqlite::Result<bool> {
    let id: i64 = entry.get(0)?;
    let collection: i64 = entry.get(1)?;
    let name: Vec<u8> = entry.get(2)?;
    let ends_at_us: Option<i64> = entry.get(3)?;

    let read_id = |row: &Row<'_>| row.get::<_, i64>(0);
    let by_name = connection
        .prepare_cached("SELECT id FROM entries WHERE collection = ?1 AND name = ?2")?
        .query_row(params![collection, name], read_id);
    let by_end = match ends_at_us {
        None => connection
            .prepare_cached(
                "SELECT id FROM entries INDEXED BY entries_listed
                 WHERE collection = ?1 AND name = ?2 AND ends_at_us IS NULL",
            )?
            .query_row(params![collection, name], read_id),
        Some(end) => connection
            .prepare_cached(
                "SELECT id FROM entries INDEXED BY entries_ending WHERE ends_at_us = ?1 \
                 AND id = ?2",
            )?
            .query_row(params![end, id], read_id),
    };

    Ok(by_name.optional()? == Some(id) && by_end.optional()? == Some(id))
}
