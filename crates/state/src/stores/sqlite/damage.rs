//! Detects corruption. SQLite reports it only for pages that it reads, so a damaged file can
//! silently miss a key.

use std::fs::metadata;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use rusqlite::{Connection, ErrorCode};

use super::trust::Trust;
use crate::StoreError;

/// Remembers the first corruption that was found in a SQLite file.
#[derive(Clone, Debug)]
pub(super) struct Damage {
    path: PathBuf,
    found: Arc<OnceLock<StoreError>>,
}

/// The SQLite file's size and modification time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct FileState {
    pub(super) bytes: u64,
    modified: SystemTime,
}

impl Damage {
    pub(super) fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), found: Arc::default() }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Fails if damage was found in the SQLite file.
    pub(super) fn ensure_none(&self) -> Result<(), StoreError> {
        match self.found.get() {
            Some(error) => Err(error.clone()),
            None => Ok(()),
        }
    }

    /// Converts a SQLite error to a store error, and remembers it if it means that the file is
    /// corrupt.
    pub(super) fn explain(&self, error: &rusqlite::Error) -> StoreError {
        match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => {
                self.record(&error.to_string())
            }
            Some(ErrorCode::DatabaseBusy) => StoreError::Busy(format!("SQLite: {error}")),
            _ => StoreError::Down(format!("SQLite: {error}")),
        }
    }

    /// Runs SQLite's integrity check over the whole file, and records any damage. Only a `thorough`
    /// check compares the indexes with the table.
    ///
    /// `Ok` means only that the check has run. [`Self::ensure_none`] says whether it found damage.
    pub(super) fn check_integrity(
        &self,
        connection: &Connection,
        thorough: bool,
    ) -> rusqlite::Result<()> {
        let check = if thorough { "PRAGMA integrity_check(1)" } else { "PRAGMA quick_check(1)" };
        let report: String = connection.query_row(check, [], |row| row.get(0))?;
        if report != "ok" {
            self.record(report.lines().last().unwrap_or_default());
        }

        // SQLite pads a truncated last page with zeros. After a crash, the WAL may still have that
        // page.
        let log = metadata(format!("{}-wal", connection.path().unwrap_or_default()));
        let has_log = log.is_ok_and(|log| log.len() > 0);
        let page_bytes: u64 = connection.pragma_query_value(None, "page_size", |row| row.get(0))?;
        if !has_log && self.file_state().is_some_and(|file| file.bytes % page_bytes != 0) {
            self.record("its end is missing");
        }
        Ok(())
    }

    /// Makes the next server that starts run a full integrity check of the SQLite file before it
    /// serves.
    pub(super) fn require_check_at_start(&self) {
        Trust::revoke(&self.path);
    }

    /// Remembers that the SQLite file is damaged, and makes the next start check it. Returns the
    /// error for the first damage that was found.
    pub(super) fn record(&self, what: &str) -> StoreError {
        self.require_check_at_start();
        let path = self.path.display();
        let why = format!(
            "{what}. If a server has {path}, stop it, and move the file away with its -wal and \
             -shm files. Run `latchkey store restore` with a whole backup"
        );
        self.found.get_or_init(|| StoreError::Damaged(why)).clone()
    }

    /// The SQLite file's size and modification time. Does not open the file, because closing it
    /// would drop SQLite's locks: see `schema::make_private`.
    pub(super) fn file_state(&self) -> Option<FileState> {
        let file = metadata(&self.path).ok()?;
        Some(FileState { bytes: file.len(), modified: file.modified().ok()? })
    }
}
