//! The statements that change the tables. Each page that they touch goes to the disk, so
//! they touch few.

use latchkey_core::record::counter::{Counter, Counts};
use rusqlite::{Connection, OptionalExtension as _, params};

use super::value_at;
use crate::stores::Step;
use crate::{Collection, Dropped, Entry, Kept, Name, Value, Version};

const INSERT: &str = "INSERT INTO entries VALUES (?1, ?2, ?3, ?4, ?5, ?6)";
const INSERT_IF_NEW: &str = "INSERT OR IGNORE INTO entries VALUES (?1, ?2, ?3, ?4, ?5, ?6)";

/// The tables of entries and of counts, within a transaction.
pub(super) struct Rows<'a> {
    pub(super) connection: &'a Connection,
    /// Whether the file has pages of 512 bytes, as new files do, instead of 4,096.
    pub(super) has_small_pages: bool,
}

/// The id, version and expiry time of a store entry's SQLite row.
#[derive(Clone, Copy)]
pub(super) struct FoundRow {
    id: i64,
    pub(super) version: Version,
    /// `None` if the entry has no expiry time, as with the record of a running key.
    ends_at_us: Option<i64>,
}

impl Rows<'_> {
    pub(super) fn find(
        &self,
        collection: Collection,
        name: Name,
    ) -> rusqlite::Result<Option<FoundRow>> {
        let mut select = self.connection.prepare_cached(
            "SELECT id, version, ends_at_us FROM entries WHERE collection = ?1 AND name = ?2",
        )?;
        let found = select.query_row(params![collection as u8, name.0], |row| {
            let version = Version(row.get::<_, i64>(1)?.cast_unsigned());
            Ok(FoundRow { id: row.get(0)?, version, ends_at_us: row.get(2)? })
        });
        found.optional()
    }

    pub(super) fn value(&self, found: FoundRow) -> rusqlite::Result<Value> {
        self.connection
            .prepare_cached("SELECT version, value FROM entries WHERE id = ?1")?
            .query_row([found.id], |row| value_at(row, 0))
    }

    /// Writes an entry, in place of its `present` row. The row keeps its id, because scans go by
    /// ids.
    pub(super) fn put(
        &self,
        present: Option<FoundRow>,
        collection: Collection,
        name: Name,
        value: &Value,
        kept: Kept,
    ) -> rusqlite::Result<()> {
        let insert = |id| self.insert(INSERT, id, collection, name, value, kept).map(drop);
        let Some(row) = present else { return insert(None) };
        let version = value.version.0.cast_signed();
        let ends_at_us = end_us(kept);

        if row.ends_at_us == ends_at_us {
            // Leave out `ends_at_us`: SQLite rewrites the index of each column that an update
            // names, even if its value stays.
            self.connection
                .prepare_cached("UPDATE entries SET version = ?2, value = ?3 WHERE id = ?1")?
                .execute(params![row.id, version, value.bytes])?;
        } else if self.has_small_pages && row.ends_at_us.is_none() {
            // Delete and reinsert the row. A running key's record fills a small page. The completed
            // record may need only 50 bytes of that page, because the rest goes to overflow pages.
            // SQLite merges pages after a deletion, but not after an update, which would leave this
            // page nearly empty.
            self.delete(row)?;
            insert(Some(row.id))?;
        } else {
            self.connection
                .prepare_cached(
                    "UPDATE entries SET version = ?2, ends_at_us = ?3, value = ?4 WHERE id = ?1",
                )?
                .execute(params![row.id, version, ends_at_us, value.bytes])?;
        }
        Ok(())
    }

    pub(super) fn delete(&self, row: FoundRow) -> rusqlite::Result<()> {
        self.delete_id(row.id)
    }

    /// Deletes one [`Step`] of up to `limit` entries that expired before `before_us`.
    pub(super) fn delete_ended(&self, before_us: u64, limit: usize) -> rusqlite::Result<Dropped> {
        // SQLite knows the length of a value without reading it.
        let mut select = self
            .connection
            .prepare_cached("SELECT id, length(value) FROM entries WHERE ends_at_us < ?1")?;
        let mut ended = select.query([before_us])?;

        let mut step = Step::new(limit);
        let mut ids = Vec::new();
        while !step.is_full()
            && let Some(row) = ended.next()?
        {
            ids.push(row.get(0)?);
            step.add(1, row.get(1)?);
        }
        drop(ended);

        for id in ids {
            self.delete_id(id)?;
        }
        Ok(step.dropped())
    }

    fn delete_id(&self, id: i64) -> rusqlite::Result<()> {
        self.connection.prepare_cached("DELETE FROM entries WHERE id = ?1")?.execute([id])?;
        Ok(())
    }

    /// Inserts `entry` unless its name is taken, and returns whether it did.
    pub(super) fn insert_if_new(&self, entry: &Entry) -> rusqlite::Result<bool> {
        let Entry { collection, name, value, kept } = entry;
        Ok(self.insert(INSERT_IF_NEW, None, *collection, *name, value, *kept)? == 1)
    }

    /// Runs an insert `statement`, and returns how many rows it has added. Without an `id`, SQLite
    /// chooses the next row id.
    fn insert(
        &self,
        statement: &str,
        id: Option<i64>,
        collection: Collection,
        name: Name,
        value: &Value,
        kept: Kept,
    ) -> rusqlite::Result<usize> {
        let version = value.version.0.cast_signed();
        let row = params![id, collection as u8, name.0, version, end_us(kept), value.bytes];
        self.connection.prepare_cached(statement)?.execute(row)
    }

    /// Adds `counts` to the store's counters.
    pub(super) fn add_counts(&self, counts: &Counts) -> rusqlite::Result<()> {
        let add = "INSERT INTO counts VALUES (?1, ?2) ON CONFLICT (name) DO UPDATE SET n = n + ?2";
        for counter in Counter::ALL.into_iter().filter(|counter| counts.get(*counter) > 0) {
            self.connection
                .prepare_cached(add)?
                .execute(params![counter.name(), counts.get(counter)])?;
        }
        Ok(())
    }
}

fn end_us(kept: Kept) -> Option<i64> {
    match kept {
        Kept::Listed => None,
        Kept::Until(end) => Some(i64::try_from(end.0).unwrap_or(i64::MAX)),
    }
}
