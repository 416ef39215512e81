//! Migrates a SQLite file of the first release: makes a backup copy, and then converts in one transaction.

use std::path::{Path, PathBuf};
use std::time::Duration;

use latchkey_core::wire::FirstRecord;
use rusqlite::{Connection, ErrorCode, params};
use rustix::fs::{FlockOperation, fcntl_lock};

use crate::migration::{Migration, failed};
use crate::statistics::{Row, Statistic};
use crate::stores::clock::wall_time;
use crate::stores::sqlite::schema::{FIRST_VERSION, SCHEMA, SCHEMA_VERSION, make_private};
use crate::{Entry, Kept, StoreError, migration};

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

const OLD_TABLES: [&str; 6] = ["records", "stamps", "accounts", "audit", "tokens", "statistics"];

const IN_USE: &str = "another program has it open. Stop the old server";

pub(crate) fn migrate(path: &Path, secrets: &[String]) -> Result<(), StoreError> {
    in_one_transaction(path, secrets).map_err(|error| {
        match error.downcast_ref().and_then(rusqlite::Error::sqlite_error_code) {
            Some(ErrorCode::DatabaseBusy) => failed(IN_USE),
            _ => error.downcast().map_or_else(failed, |ours| *ours),
        }
    })
}

/// Waits until no other process has a lock on the `-shm` file (sqlite.org/walformat.html). Old servers keep that lock,
/// but lose their lock on the database file, so SQLite would delete their WAL. Another new server holds the `-shm` lock
/// only briefly.
fn wait_until_unused(path: &Path) -> Outcome<()> {
    let shared = match std::fs::File::options().write(true).open(format!("{}-shm", path.display()))
    {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    for _ in 0..20 {
        if fcntl_lock(&shared, FlockOperation::NonBlockingLockExclusive).is_ok() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Err(IN_USE.into())
}

fn in_one_transaction(path: &Path, secrets: &[String]) -> Outcome<()> {
    let path = &path.canonicalize()?;
    wait_until_unused(path)?;
    let file = Connection::open(path)?;
    // This lock fails while another program has the file open, and stays until the end
    // (sqlite.org/pragma.html#pragma_locking_mode).
    file.execute_batch(
        "PRAGMA locking_mode = EXCLUSIVE; PRAGMA secure_delete = on; BEGIN EXCLUSIVE; COMMIT",
    )?;
    if file.pragma_query_value(None, "user_version", |row| row.get::<_, i32>(0))? != FIRST_VERSION {
        return Ok(());
    }
    tracing::info!("migrating the store from the first format");
    let checked: String = file.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
    if checked != "ok" {
        return Err(format!("it is damaged ({checked}). Restore a backup").into());
    }
    let copy = copy(&file, path)?;
    file.execute_batch(&format!("BEGIN; {SCHEMA} PRAGMA user_version = {SCHEMA_VERSION}"))?;
    let keys = convert(&file, secrets).inspect_err(|_| drop(std::fs::remove_file(&copy)))?;
    for table in OLD_TABLES {
        file.execute_batch(&format!("DROP TABLE {table}"))?;
    }
    file.execute_batch("COMMIT")?;
    tracing::warn!(keys, copy = %copy.display(), "migrated the store. Delete the copy when you no longer need it: its responses are not encrypted");
    Ok(())
}

fn copy(file: &Connection, path: &Path) -> Outcome<PathBuf> {
    let (copy, partial) =
        (path.with_added_extension("format-1"), path.with_added_extension("partial"));
    // Remove the files that an interrupted migration has left.
    for left in [&partial, &path.with_added_extension("partial-journal")] {
        let _may_be_missing = std::fs::remove_file(left);
    }
    make_private(&partial)?;
    file.execute("VACUUM INTO ?1", [partial.to_string_lossy()])?;
    std::fs::File::open(&partial)?.sync_all()?;
    std::fs::rename(partial, &copy)?;
    Ok(copy)
}

/// Converts the old tables' rows to current entries. Returns the number of idempotency keys.
fn convert(file: &Connection, secrets: &[String]) -> Outcome<u64> {
    let mut migration = Migration::new(secrets, wall_time());
    each(file, "SELECT lower(hex(identity)), record FROM records", |row| {
        Ok(migration
            .record(row.get_ref(0)?.as_str()?, FirstRecord::decode(row.get_ref(1)?.as_blob()?))?)
    })?;
    each(file, "SELECT entry FROM audit ORDER BY n", |row| {
        Ok(Some(migration.audit(row.get_ref(0)?.as_str()?)?))
    })?;
    each(file, "SELECT id, token FROM tokens", |row| {
        Ok(Some(migration::token(row.get_ref(0)?.as_str()?, row.get(1)?)?))
    })?;
    let minutes =
        "SELECT start_s, json_group_array(json_array(rule, client, what, n)) FROM statistics
                   WHERE width_s = 60 GROUP BY start_s";
    each(file, minutes, |row| {
        let (start_s, sums) =
            (row.get(0)?, serde_json::from_str::<Vec<_>>(row.get_ref(1)?.as_str()?)?);
        let row = |(rule, client, what, n)| {
            Some(Row { start_s, rule, client, what: Statistic::from_name(what)?, n })
        };
        Ok(migration::statistics(sums.into_iter().filter_map(row).collect()))
    })?;
    each(file, "SELECT 1", |_| Ok(Some(migration.stamp())))?;
    Ok(migration.keys)
}

/// Converts each row of `select` with `entry`, and inserts the result into the table `entries`.
fn each(
    file: &Connection,
    select: &str,
    mut entry: impl FnMut(&rusqlite::Row<'_>) -> Outcome<Option<Entry>>,
) -> Outcome<()> {
    let mut insert = file.prepare("INSERT INTO entries VALUES (NULL, ?1, ?2, ?3, ?4, ?5)")?;
    let mut select = file.prepare(select)?;
    let mut rows = select.query([])?;
    while let Some(row) = rows.next()? {
        let Some(Entry { collection, name, value, kept }) = entry(row)? else { continue };
        let end = if let Kept::Until(end) = kept { Some(end.0) } else { None };
        insert.execute(params![
            collection as u8,
            name.0,
            value.version.0.cast_signed(),
            end,
            value.bytes
        ])?;
    }
    Ok(())
}
