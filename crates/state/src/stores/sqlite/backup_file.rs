//! Writes a new SQLite file that nobody uses before it is complete.
//!
//! Such a file need not survive a crash, so it has no journal and only one transaction. Each page
//! is then written once, and the file is flushed once.

use std::path::Path;

use latchkey_core::record::counter::Counts;
use rusqlite::Connection;

use super::rows::Rows;
use super::schema;
use crate::stores::clock::wall_time;
use crate::{Entry, StoreError};

/// A backup that is being written. If you do not [finish](Self::finish) it, delete its file.
#[derive(Debug)]
pub struct BackupFile {
    connection: Connection,
}

impl BackupFile {
    /// Creates the file at `path`, which must be new. Like all methods here, it blocks on the disk.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn create(path: &Path) -> Result<Self, StoreError> {
        schema::make_private(path)?;
        Ok(Self { connection: schema::begin_without_journal(path).map_err(explain)? })
    }

    /// Writes the `entries` that have not expired, and returns those whose names were new. A scan
    /// can return a name twice, and the later entry then replaces the earlier one.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn add(&mut self, mut entries: Vec<Entry>) -> Result<Vec<Entry>, StoreError> {
        let now = wall_time();
        entries.retain(|entry| !entry.kept.has_ended(now));

        let rows = self.rows();
        let mut added = Vec::with_capacity(entries.len());
        for entry in entries {
            let Entry { collection, name, value, kept } = &entry;
            if rows.insert_if_new(&entry).map_err(explain)? {
                added.push(entry);
            } else {
                let earlier = rows.find(*collection, *name).map_err(explain)?;
                rows.put(earlier, *collection, *name, value, *kept).map_err(explain)?;
            }
        }
        Ok(added)
    }

    /// Writes the store's `counts`, and closes the file. It is on the disk when this returns.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn finish(self, counts: &Counts) -> Result<(), StoreError> {
        self.rows().add_counts(counts).map_err(explain)?;
        self.connection.execute_batch("COMMIT").map_err(explain)?;
        self.connection.close().map_err(|(_, error)| explain(error))
    }

    const fn rows(&self) -> Rows<'_> {
        Rows { connection: &self.connection, has_small_pages: true }
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is the argument of `map_err`")]
fn explain(error: rusqlite::Error) -> StoreError {
    StoreError::Down(format!("SQLite: {error}"))
}
