//! Migrates a SQLite file of the first release: makes a backup copy, and then converts in one
//! transaction.

use std::error::Error;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use latchkey_core::wire::FirstRecord;
use rusqlite::{Connection, ErrorCode, params};
use rustix::fs::{FlockOperation, fcntl_lock};

use crate::old_records::migration;
use crate::old_records::migration::{Migration, failed};
use crate::statistics::{Row, Statistic};
use crate::stores::clock::wall_time;
use crate::stores::sqlite::schema::{FIRST_VERSION, SCHEMA, SCHEMA_VERSION, make_private};
use crate::{Entry, Kept, StoreError};

type MigrationResult<T> = Result<T, Box<dyn Error>>;

const OLD_TABLES: [&str; 6] = ["records", "stamps", "accounts", "audit", "tokens", "statistics"];

const IN_USE: &str = "another program has it open. Stop the old server";

pub(crate) fn migrate(path: &Path, secrets: &[String]) -> Result<(), StoreError> {
    in_one_transaction(path, secrets).map_err(into_store_error)
}

fn into_store_error(error: Box<dyn Error>) -> StoreError {
    if let Some(error) = error.downcast_ref::<rusqlite::Error>()
        && error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy)
    {
        return failed(IN_USE);
    }
    match error.downcast::<StoreError>() {
        Ok(store_error) => *store_error,
        Err(other) => failed(other),
    }
}

/// Waits until no other process has a lock on the `-shm` file (sqlite.org/walformat.html). Old
/// servers keep that lock, but lose their lock on the database file, so SQLite would delete their
/// WAL. Another new server holds the `-shm` lock only briefly.
fn wait_until_unused(path: &Path) -> MigrationResult<()> {
    let shm_file = match File::options().write(true).open(format!("{}-shm", path.display())) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };

    for _ in 0..20 {
        if fcntl_lock(&shm_file, FlockOperation::NonBlockingLockExclusive).is_ok() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Err(IN_USE.into())
}

/// Checks the file, backs it up, and replaces its old tables. Does nothing if it is already
/// migrated.
fn in_one_transaction(path: &Path, secrets: &[String]) -> MigrationResult<()> {
    let path = &path.canonicalize()?;
    wait_until_unused(path)?;
    let file = Connection::open(path)?;
    // This lock fails while another program has the file open, and stays until the end
    // (sqlite.org/pragma.html#pragma_locking_mode).
    file.execute_batch(
        "PRAGMA locking_mode = EXCLUSIVE; PRAGMA secure_delete = on; BEGIN EXCLUSIVE; COMMIT",
    )?;
    let version: i32 = file.pragma_query_value(None, "user_version", |row| row.get(0))?;
    if version != FIRST_VERSION {
        // Another server may have migrated the file meanwhile.
        return Ok(());
    }

    tracing::info!("migrating the store from the first format");
    let report: String = file.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
    if report != "ok" {
        return Err(format!("it is damaged ({report}). Restore a backup").into());
    }
    let copy = back_up(&file, path)?;

    file.execute_batch(&format!("BEGIN; {SCHEMA} PRAGMA user_version = {SCHEMA_VERSION}"))?;
    let keys = convert(&file, secrets).inspect_err(|_| drop(std::fs::remove_file(&copy)))?;
    for table in OLD_TABLES {
        file.execute_batch(&format!("DROP TABLE {table}"))?;
    }
    file.execute_batch("COMMIT")?;

    tracing::warn!(
        keys,
        copy = %copy.display(),
        "migrated the store. Delete the copy when you no longer need it: its responses are not \
         encrypted"
    );
    Ok(())
}

/// Copies the database to a file next to it, and returns that file's path.
fn back_up(file: &Connection, path: &Path) -> MigrationResult<PathBuf> {
    let copy = path.with_added_extension("format-1");
    let partial = path.with_added_extension("partial");

    // Remove the files that an interrupted migration has left.
    for stale in [&partial, &path.with_added_extension("partial-journal")] {
        let _may_be_missing = std::fs::remove_file(stale);
    }

    make_private(&partial)?;
    file.execute("VACUUM INTO ?1", [partial.to_string_lossy()])?;
    File::open(&partial)?.sync_all()?;
    std::fs::rename(partial, &copy)?;
    Ok(copy)
}

/// Converts the old tables' rows to current entries. Returns the number of idempotency keys.
fn convert(file: &Connection, secrets: &[String]) -> MigrationResult<u64> {
    let mut migration = Migration::new(secrets, wall_time());

    convert_rows(file, "SELECT lower(hex(identity)), record FROM records", |row| {
        let identity = row.get_ref(0)?.as_str()?;
        let record = FirstRecord::decode(row.get_ref(1)?.as_blob()?);
        Ok(migration.record(identity, record)?)
    })?;

    convert_rows(file, "SELECT entry FROM audit ORDER BY n", |row| {
        let text = row.get_ref(0)?.as_str()?;
        Ok(Some(migration.audit(text)?))
    })?;

    convert_rows(file, "SELECT id, token FROM tokens", |row| {
        let id = row.get_ref(0)?.as_str()?;
        let text: String = row.get(1)?;
        Ok(Some(migration::token(id, &text)?))
    })?;

    let minutes =
        "SELECT start_s, json_group_array(json_array(rule, client, what, n)) FROM statistics
                   WHERE width_s = 60 GROUP BY start_s";
    convert_rows(file, minutes, convert_minute)?;

    // This query has one row, so it inserts one stamp: the store's id and last write time.
    convert_rows(file, "SELECT 1", |_| Ok(Some(migration.stamp())))?;
    Ok(migration.keys)
}

/// Converts the statistics of one minute. Skips those whose names this version does not know.
fn convert_minute(minute: &rusqlite::Row<'_>) -> MigrationResult<Option<Entry>> {
    let start_s = minute.get(0)?;
    let sums: Vec<(String, String, &str, u64)> =
        serde_json::from_str(minute.get_ref(1)?.as_str()?)?;

    let mut rows = Vec::new();
    for (rule, client, name, n) in sums {
        if let Some(what) = Statistic::from_name(name) {
            rows.push(Row { start_s, rule, client, what, n });
        }
    }
    Ok(migration::statistics(rows))
}

/// Converts each row of `select` with `to_entry`, and inserts the result into the table `entries`.
fn convert_rows(
    file: &Connection,
    select: &str,
    mut to_entry: impl FnMut(&rusqlite::Row<'_>) -> MigrationResult<Option<Entry>>,
) -> MigrationResult<()> {
    let mut insert = file.prepare("INSERT INTO entries VALUES (NULL, ?1, ?2, ?3, ?4, ?5)")?;
    let mut select = file.prepare(select)?;
    let mut rows = select.query([])?;

    while let Some(row) = rows.next()? {
        let Some(Entry { collection, name, value, kept }) = to_entry(row)? else { continue };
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
