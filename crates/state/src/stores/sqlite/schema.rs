//! The SQLite file: its tables, and how it is opened, with its page size, busy timeout and
//! write-ahead log.

use std::path::Path;
use std::time::{Duration, Instant};

use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode, OpenFlags, TransactionBehavior};

use super::damage::Damage;
use crate::StoreError;

/// Marks a file as Latchkey's: "LKEY". It is in SQLite's header, where `file` shows it.
const APPLICATION_ID: i32 = 0x4c4b_4559;

/// The version of the schema below.
pub(crate) const SCHEMA_VERSION: i32 = 4;

/// The schema version of the first release.
pub(crate) const FIRST_VERSION: i32 = 3;

/// How long to wait for another server that writes to the file. Longer than any transaction takes,
/// and no longer than gateways wait.
const BUSY_TIMEOUT: Duration = Duration::from_secs(2);

/// The page size of new files. Existing files keep theirs, and every version reads every size.
///
/// A commit writes each page that it has changed as a whole, and a row can waste half a page. With
/// SQLite's usual 4,096 bytes, a payment writes 35 kB to the log, and a record of 2,200 bytes takes
/// 4,096. With 512 bytes, a payment writes 11 kB, and no record wastes more than 260 bytes. The
/// price is that a whole check needs more reads.
pub(super) const PAGE_BYTES: u64 = 512;

/// The most pages that a file can have (sqlite.org/limits.html).
pub(super) const PAGES_MAX: u64 = 0xffff_fffe;

/// The WAL size, in small pages, that triggers a checkpoint, which costs three more flushes to the
/// disk. SQLite's default of 1,000 would be reached after 50 payments.
const LOG_PAGES: u64 = 4_000;

/// SQLite's default size of a connection's cache, and the size for work that touches many pages.
const CACHE_KIB: i32 = 2_000;
const LARGE_CACHE_KIB: i32 = 32 * 1024;

const PERMISSIONS_ADVICE: &str = "This user has to be able to write to the file and to its folder";

/// `entries` is a rowid table, because its rows may hold a response each: a look-up walks the small
/// index of names and not the large rows. `Store::list` returns the entries without an expiry time.
pub(crate) const SCHEMA: &str = "
    CREATE TABLE entries (
        id INTEGER PRIMARY KEY,
        collection INTEGER NOT NULL,
        name BLOB NOT NULL,
        version INTEGER NOT NULL,
        ends_at_us INTEGER,
        value BLOB NOT NULL,
        UNIQUE (collection, name)
    ) STRICT;
    CREATE INDEX entries_listed ON entries (collection, name) WHERE ends_at_us IS NULL;
    CREATE INDEX entries_ending ON entries (ends_at_us) WHERE ends_at_us IS NOT NULL;
    CREATE TABLE IF NOT EXISTS counts (name TEXT PRIMARY KEY, n INTEGER NOT NULL) \
        STRICT, WITHOUT ROWID;
";

/// Why a file cannot be opened.
#[derive(Debug)]
pub(crate) enum OpenFileError {
    /// The file has the schema of the first release.
    NeedsMigration,
    Other(StoreError),
}

impl From<StoreError> for OpenFileError {
    fn from(error: StoreError) -> Self {
        Self::Other(error)
    }
}

impl OpenFileError {
    pub(crate) fn into_store_error(self) -> StoreError {
        match self {
            Self::NeedsMigration => StoreError::needs_migration(),
            Self::Other(error) => error,
        }
    }
}

/// A connection that can write to the file at `path`, with a write-ahead log (WAL). `synchronous`
/// is the value for SQLite's setting of that name. Fails if the file is not a store of this
/// version, unless it is empty.
pub(super) fn open(path: &Path, synchronous: &str) -> Result<Connection, OpenFileError> {
    let store_error = |error| explain(path, &error);
    let connection = connect(path).map_err(store_error)?;
    // SQLite silently opens a write-protected file as read-only.
    if connection.is_readonly("main").map_err(store_error)? {
        return Err(StoreError::Unfit(format!("it is read-only. {PERMISSIONS_ADVICE}")).into());
    }
    // No checkpoint on close, unless the writer thread later finds the file undamaged.
    keep_log(&connection, true).map_err(store_error)?;
    connection.busy_timeout(BUSY_TIMEOUT).map_err(store_error)?;

    // Check the schema before the first write, in case the file belongs to another program.
    let is_new = {
        let transaction = connection.unchecked_transaction().map_err(store_error)?;
        is_empty(&transaction, path)?
    };
    if is_new {
        // Set the page size first: enabling the WAL writes the first page, which fixes the size.
        connection.pragma_update(None, "page_size", PAGE_BYTES).map_err(store_error)?;
    }
    if start_log(&connection).map_err(store_error)? != "wal" {
        return Err(StoreError::Unfit(format!(
            "{} cannot have a write-ahead log. Put it on a local file system",
            path.display()
        ))
        .into());
    }

    configure_writes(&connection, synchronous).map_err(store_error)?;
    Ok(connection)
}

fn connect(path: &Path) -> rusqlite::Result<Connection> {
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    // Put `./` before a relative path, because SQLite would read a name that begins with `file:` as
    // a URI.
    Connection::open_with_flags(Path::new(".").join(path), flags)
}

/// Begins a transaction in the empty file at `path`, and creates the schema in it. The commit
/// flushes the file, but a crash before that leaves it unusable.
pub(super) fn begin_without_journal(path: &Path) -> rusqlite::Result<Connection> {
    let connection = connect(path)?;
    connection.pragma_update(None, "page_size", PAGE_BYTES)?;
    connection.pragma_update(None, "journal_mode", "off")?;
    connection.pragma_update(None, "synchronous", "full")?;
    use_large_cache(&connection, true)?;

    connection.execute_batch("BEGIN")?;
    create_tables(&connection)?;
    Ok(connection)
}

/// Chooses the size of the connection's cache. The small size frees the large cache's memory.
pub(super) fn use_large_cache(connection: &Connection, is_large: bool) -> rusqlite::Result<()> {
    let kib = if is_large { LARGE_CACHE_KIB } else { CACHE_KIB };
    // A positive number would count pages.
    connection.pragma_update(None, "cache_size", -kib)
}

fn configure_writes(connection: &Connection, synchronous: &str) -> rusqlite::Result<()> {
    connection.pragma_update(None, "synchronous", synchronous)?;
    // What was deleted must not stay in the file.
    overwrite_deleted(connection, true)?;
    if has_small_pages(connection)? {
        connection.pragma_update(None, "wal_autocheckpoint", LOG_PAGES)?;
    }
    Ok(())
}

/// Chooses whether SQLite overwrites all that it deletes, or only what is in pages that it writes
/// anyway.
pub(super) fn overwrite_deleted(connection: &Connection, all: bool) -> rusqlite::Result<()> {
    connection.pragma_update(None, "secure_delete", if all { "on" } else { "fast" })
}

/// Whether the file has pages of [`PAGE_BYTES`]. Files that 0.3.0 or an older version has created
/// have larger ones.
pub(super) fn has_small_pages(connection: &Connection) -> rusqlite::Result<bool> {
    let page_bytes: u64 = connection.pragma_query_value(None, "page_size", |row| row.get(0))?;
    Ok(page_bytes == PAGE_BYTES)
}

/// Enables the WAL, and returns the journal mode. Retries while the file is busy: if two servers
/// change the mode at once, SQLite fails one without waiting, to avoid a deadlock
/// (`sqlite3_busy_handler` in its manual).
fn start_log(connection: &Connection) -> rusqlite::Result<String> {
    let began = Instant::now();
    loop {
        let mode =
            connection.pragma_update_and_check(None, "journal_mode", "wal", |row| row.get(0));
        let code = mode.as_ref().err().and_then(rusqlite::Error::sqlite_error_code);
        if code != Some(ErrorCode::DatabaseBusy) || began.elapsed() > BUSY_TIMEOUT {
            return mode;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// A connection that only reads.
pub(super) fn open_to_read(path: &Path) -> Result<Connection, StoreError> {
    let missing =
        || StoreError::Unfit("the file is missing or unreadable. Check its path".to_owned());
    let path = &path.canonicalize().map_err(|_| missing())?;

    // Open as `immutable`, so that SQLite need not create files next to the database. But not if
    // the database has a WAL, because it may then be in use.
    let has_log = Path::new(&format!("{}-wal", path.display())).exists();
    let file = percent_encode(path.as_os_str().as_encoded_bytes(), NON_ALPHANUMERIC);
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
    let uri = format!("file:{file}?immutable={}", !has_log);
    let connection = Connection::open_with_flags(uri, flags).map_err(|_| missing())?;

    if is_empty(&connection, path).map_err(OpenFileError::into_store_error)? {
        return Err(StoreError::Unfit(format!("{} is empty", path.display())));
    }
    Ok(connection)
}

/// With `keep`, SQLite does not checkpoint on close. If a backup was copied over the database file,
/// a checkpoint of the old file's WAL would corrupt that backup.
pub(super) fn keep_log(connection: &Connection, keep: bool) -> rusqlite::Result<()> {
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, keep).map(drop)
}

/// The result of an attempt to truncate the write-ahead log.
pub(super) enum Truncation {
    Done,
    BlockedByReader,
}

/// Truncates the write-ahead log, which still holds deleted values.
pub(super) fn truncate_log(connection: &Connection) -> rusqlite::Result<Truncation> {
    connection.busy_timeout(Duration::ZERO)?;
    let is_blocked: rusqlite::Result<bool> =
        connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0));
    connection.busy_timeout(BUSY_TIMEOUT)?;
    Ok(if is_blocked? { Truncation::BlockedByReader } else { Truncation::Done })
}

/// Creates the schema in a new file, or says why the file cannot be used.
pub(super) fn create(connection: &mut Connection, path: &Path) -> Result<(), OpenFileError> {
    let store_error = |error| explain(path, &error);
    // Take the write lock immediately, so that two servers that start at once create one schema.
    let transaction = connection
        .transaction_with_behavior(TransactionBehavior::Immediate)
        .map_err(store_error)?;
    if !is_empty(&transaction, path)? {
        return Ok(());
    }

    create_tables(&transaction).map_err(store_error)?;
    transaction.commit().map_err(store_error)?;
    Ok(())
}

fn create_tables(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(SCHEMA)?;
    connection.pragma_update(None, "application_id", APPLICATION_ID)?;
    connection.pragma_update(None, "user_version", SCHEMA_VERSION)
}

/// Whether the file has no schema. Fails if its schema is not Latchkey's.
fn is_empty(connection: &Connection, path: &Path) -> Result<bool, OpenFileError> {
    let query_number = |select| {
        connection
            .query_row(select, [], |row| row.get::<_, i32>(0))
            .map_err(|error| explain(path, &error))
    };
    let tables = query_number("SELECT count(*) FROM sqlite_schema")?;
    let application_id = query_number("PRAGMA application_id")?;
    let version = query_number("PRAGMA user_version")?;

    match (application_id, version) {
        (APPLICATION_ID, SCHEMA_VERSION) => Ok(false),
        (APPLICATION_ID, FIRST_VERSION) => Err(OpenFileError::NeedsMigration),
        (0, 0) if tables == 0 => Ok(true),
        (APPLICATION_ID, _) => Err(StoreError::Unfit(format!(
            "{} was written by another version of Latchkey (schema {version}, not \
             {SCHEMA_VERSION}). Use that version. With a new file, all retries would run again",
            path.display()
        ))
        .into()),
        _ => Err(StoreError::Unfit(format!(
            "{} is a SQLite file of another program. Use another file",
            path.display()
        ))
        .into()),
    }
}

/// Creates the file and its folder for their owner only: responses are other people's payments.
/// SQLite gives its log the same rights.
pub(crate) fn make_private(path: &Path) -> Result<(), StoreError> {
    // Closing a file drops all locks of this process on it. The next reader would then delete the
    // WAL ("How To Corrupt An SQLite Database File", 2.2). So only SQLite may open an existing
    // database file.
    crate::stores::files::create(path, 0o700).map_err(|error| {
        StoreError::Down(format!("cannot create {}: {error}. {PERMISSIONS_ADVICE}", path.display()))
    })
}

fn explain(path: &Path, error: &rusqlite::Error) -> StoreError {
    match error.sqlite_error_code() {
        Some(ErrorCode::NotADatabase) => StoreError::Unfit(format!(
            "{} is not a SQLite file. Check the path, or unpack it. If it was your server's file, \
             move it away and restore a backup",
            path.display()
        )),
        Some(ErrorCode::CannotOpen | ErrorCode::ReadOnly) => {
            StoreError::Unfit(format!("{error}. {PERMISSIONS_ADVICE}"))
        }
        _ => Damage::new(path).explain(error),
    }
}

/// Warns if the file is on a network file system. A write-ahead log needs shared memory
/// (sqlite.org/wal.html), but SQLite does not notice that servers on two machines have none. One
/// server alone works.
pub(super) fn warn_if_remote(path: &Path) {
    if let Ok(file_system) = rustix::fs::statfs(path)
        && let Some(kind) = network_file_system(file_system.f_type as u32)
    {
        tracing::warn!(
            kind,
            "the SQLite file may be on a network. Servers on two machines would run a request \
             twice, and damage the file. Use a local disk, Postgres or Redis"
        );
    }
}

/// The name of a network file system, by its number in `linux/magic.h`.
const fn network_file_system(magic: u32) -> Option<&'static str> {
    match magic {
        0x6969 => Some("NFS"),
        0x517b | 0xff53_4d42 | 0xfe53_4d42 => Some("SMB"),
        0x00c3_6400 => Some("Ceph"),
        0x0102_1997 => Some("9P"),
        0x6573_5546 => Some("FUSE"),
        _ => None,
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    #[test]
    fn network_file_systems_are_detected() {
        assert_eq!(super::network_file_system(rustix::fs::NFS_SUPER_MAGIC as u32), Some("NFS"));
        assert_eq!(
            super::network_file_system(rustix::fs::statfs("/proc").unwrap().f_type as u32),
            None
        );
    }
}
