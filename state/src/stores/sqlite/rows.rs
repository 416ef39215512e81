//! The statements that change the table of entries. Each page that they touch goes to the disk, so
//! they touch few.

use rusqlite::{Connection, OptionalExtension as _, params};

use super::value_at;
use crate::{Collection, Entry, Kept, Name, Value, Version};

/// The table of entries, within the writer's transaction.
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

    /// Writes `entry`, in place of its `present` row. The row keeps its id, because scans go by
    /// ids.
    pub(super) fn put(&self, present: Option<FoundRow>, entry: &Entry) -> rusqlite::Result<()> {
        let Some(row) = present else { return self.insert(None, entry) };
        let version = entry.value.version.0.cast_signed();
        let ends_at_us = end_us(entry.kept);

        if row.ends_at_us == ends_at_us {
            // Leave out `ends_at_us`: SQLite rewrites the index of each column that an update
            // names, even if its value stays.
            self.connection
                .prepare_cached("UPDATE entries SET version = ?2, value = ?3 WHERE id = ?1")?
                .execute(params![row.id, version, entry.value.bytes])?;
        } else if self.has_small_pages && row.ends_at_us.is_none() {
            // Delete and reinsert the row. A running key's record fills a small page. The completed
            // record may need only 50 bytes of that page, because the rest goes to overflow pages.
            // SQLite merges pages after a deletion, but not after an update, which would leave this
            // page nearly empty.
            self.delete(row)?;
            self.insert(Some(row.id), entry)?;
        } else {
            self.connection
                .prepare_cached(
                    "UPDATE entries SET version = ?2, ends_at_us = ?3, value = ?4 WHERE id = ?1",
                )?
                .execute(params![row.id, version, ends_at_us, entry.value.bytes])?;
        }
        Ok(())
    }

    pub(super) fn delete(&self, row: FoundRow) -> rusqlite::Result<()> {
        self.connection.prepare_cached("DELETE FROM entries WHERE id = ?1")?.execute([row.id])?;
        Ok(())
    }

    /// Deletes up to `limit` entries that expired before `before_us`, and returns how many.
    pub(super) fn delete_ended(&self, before_us: u64, limit: usize) -> rusqlite::Result<usize> {
        self.connection
            .prepare_cached(
                "DELETE FROM entries WHERE id IN
                 (SELECT id FROM entries WHERE ends_at_us < ?1 LIMIT ?2)",
            )?
            .execute(params![before_us, limit])
    }

    /// Inserts a row for `entry`. Without an `id`, SQLite chooses the next row id.
    fn insert(&self, id: Option<i64>, entry: &Entry) -> rusqlite::Result<()> {
        let Entry { collection, name, value, kept } = entry;
        let version = value.version.0.cast_signed();
        self.connection
            .prepare_cached(
                "INSERT INTO entries (id, collection, name, version, ends_at_us, value)
                 VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
            )?
            .execute(params![id, *collection as u8, name.0, version, end_us(*kept), value.bytes])?;
        Ok(())
    }
}

fn end_us(kept: Kept) -> Option<i64> {
    match kept {
        Kept::Listed => None,
        Kept::Until(end) => Some(i64::try_from(end.0).unwrap_or(i64::MAX)),
    }
}
