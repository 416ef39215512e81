//! Entries in one SQLite file: the store that needs no setup.
//!
//! One thread writes. Waiting compare-and-swaps share one transaction and one flush to the disk,
//! and get their results after it. Lists use a second connection, so they do not block writes.
//!
//! A disk that fills up stops claims first, so that results and deletions still fit (`space`).
//!
//! A server checks the whole file before it serves, unless the file is large and an earlier check
//! is valid (`trust`). Then `background_check` looks for damage while the server serves.

mod background_check;
mod backup_file;
mod ballast;
mod damage;
mod overwrites;
mod rows;
pub(crate) mod schema;
mod space;
mod transactions;
mod trust;
mod writer;

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::StoreTime;
use rusqlite::{Connection, OptionalExtension as _, Row, params};
use tokio::sync::Mutex;

use self::background_check::{BackgroundCheck, StepLock};
pub use self::backup_file::BackupFile;
use self::ballast::Ballast;
use self::damage::Damage;
use self::space::Sizes;
use self::trust::Trust;
use self::writer::{Job, SwapJob, Writer};
use super::Step;
use crate::{
    Addition, Answers, Collection, Cursor, Dropped, Entry, Inventory, Kept, Name, Page, Space,
    Store, StoreError, StoreUrl, SwapResult, Value, Version, Write,
};

/// A server checks a SQLite file of up to this size for damage before every start, because that
/// takes less than a second.
pub const ALWAYS_CHECKED_BYTES: u64 = 16 * 1024 * 1024;

/// How many bytes a copy writes in one transaction. A commit writes each index page that it has
/// changed, and the more entries it has, the more of them share such a page.
const FILLING_BYTES: usize = 8 << 20;

/// A store in one file, for servers on one machine.
#[derive(Debug)]
pub struct SqliteStore {
    // The drop order matters. The writer closes the last connection, which checkpoints the WAL.
    // Only then can `trust` record a clean stop.
    background_check: OnceLock<BackgroundCheck>,
    reader: Arc<Mutex<Connection>>,
    writer: Writer,
    /// Set if the file is known to have passed an integrity check.
    trust: OnceLock<Trust>,
    damage: Damage,
    /// Makes the background check and the writer's checkpoints take turns.
    step_lock: StepLock,
    path: PathBuf,
}

// === impl SqliteStore ===

impl SqliteStore {
    /// Opens the store in the file that `url` names. Creates the file and its folder, for their
    /// owner only, if they do not exist. Blocks on the disk.
    ///
    /// # Errors
    /// [`StoreError::Unfit`] if the file is not a store of this version.
    pub fn open(url: &StoreUrl) -> Result<Self, StoreError> {
        Self::open_file(url).map_err(schema::OpenFileError::into_store_error)
    }

    /// Opens the SQLite file that `url` names. Unlike with [`Self::open`], the error tells whether
    /// it needs a migration.
    pub(crate) fn open_file(url: &StoreUrl) -> Result<Self, schema::OpenFileError> {
        url.allow(&["synchronous"])?;
        url.warn_about(&super::url::COMMON, "the store is a file");
        let path = Path::new(&url.path);
        let synchronous = match url.option("synchronous") {
            None | Some("full") => "FULL",
            Some("normal") => "NORMAL",
            Some(other) => {
                let why = format!("synchronous={other}: use full or normal");
                return Err(StoreError::Unfit(why).into());
            }
        };

        let is_absent = match path.metadata() {
            Ok(file) => file.len() == 0,
            Err(error) => error.kind() == std::io::ErrorKind::NotFound,
        };
        if is_absent && url.must_exist {
            return Err(StoreError::Absent.into());
        }

        schema::make_private(path)?;
        schema::warn_if_remote(path);
        Ballast::of(path).release_if_needed_to_open();
        let trust = Trust::inherit(path);
        let mut write_connection = schema::open(path, synchronous)?;
        schema::create(&mut write_connection, path)?;
        let read_connection = schema::open(path, synchronous)?;
        Ok(Self::start(write_connection, read_connection, path, trust)?)
    }

    /// Opens a store or a backup, which may be on a read-only disk, without changing it. Writes
    /// fail.
    ///
    /// # Errors
    /// [`StoreError::Unfit`] if the file is not a store of this version.
    pub fn open_to_read(path: &Path) -> Result<Self, StoreError> {
        let write_connection = schema::open_to_read(path)?;
        let read_connection = schema::open_to_read(path)?;
        // A thorough check looks up each entry in the indexes, in random order.
        schema::use_large_cache(&read_connection, true)
            .map_err(|error| Damage::new(path).explain(&error))?;
        Self::start(write_connection, read_connection, path, None)
    }

    fn start(
        write_connection: Connection,
        read_connection: Connection,
        path: &Path,
        trust: Option<Trust>,
    ) -> Result<Self, StoreError> {
        let damage = Damage::new(path);
        let step_lock = StepLock::default();
        let writer = Writer::start(write_connection, damage.clone(), step_lock.clone())?;
        Ok(Self {
            background_check: OnceLock::new(),
            reader: Arc::new(Mutex::new(read_connection)),
            writer,
            trust: trust.map(OnceLock::from).unwrap_or_default(),
            damage,
            step_lock,
            path: path.to_owned(),
        })
    }

    fn start_background_check(&self) -> Result<(), StoreError> {
        let connection = schema::open_to_read(&self.path)?;
        let check =
            BackgroundCheck::start(connection, self.damage.clone(), self.step_lock.clone())?;
        self.background_check.get_or_init(|| check);
        Ok(())
    }

    /// Records that the SQLite file has passed its integrity check, so that the next server can
    /// skip the check.
    fn remember_check(&self) {
        if self.trust.get().is_some() {
            return;
        }
        match Trust::after_check(&self.path) {
            Ok(trust) => {
                self.trust.get_or_init(|| trust);
            }
            Err(error) => tracing::warn!(
                %error,
                "cannot write the -checked file next to the SQLite file, so the next start checks \
                 the whole store first. Check the owner of that file, and the free space"
            ),
        }
    }

    /// Runs `read` on the connection for reads, which does not block the writer.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        // Lock before spawning, so that a queued read occupies no thread.
        let reader = Arc::clone(&self.reader).lock_owned().await;
        let task = tokio::task::spawn_blocking(move || read(&reader));
        let result = task.await.map_err(|error| StoreError::Down(error.to_string()))?;

        self.damage.ensure_none()?;
        result.map_err(|error| self.damage.explain(&error))
    }
}

#[async_trait]
impl Store for SqliteStore {
    async fn swap(
        &self,
        collection: Collection,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>> {
        self.swap_and_add(collection, writes, &[]).await.results
    }

    async fn swap_and_add(
        &self,
        collection: Collection,
        writes: Vec<Write>,
        additions: &[Addition],
    ) -> Answers {
        let write_count = writes.len();
        let job = |reply| SwapJob { collection, writes, additions: additions.to_vec(), reply };
        let result = self.writer.submit(|reply| Job::Swap(job(reply))).await;
        result.unwrap_or_else(|error| Answers::failed(error, write_count, additions))
    }

    async fn list(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        self.read(move |connection| {
            // For the first page, start after the empty name, which sorts before all others.
            let after = after.as_ref().map_or(&[][..], |after| &after.0);
            let mut select = connection.prepare_cached(
                "SELECT name, version, value FROM entries
                 WHERE collection = ?1 AND name > ?2 AND ends_at_us IS NULL
                 ORDER BY name LIMIT ?3",
            )?;
            select
                .query_map(params![collection as u8, after, limit], |row| {
                    Ok((Name(row.get(0)?), value_at(row, 1)?))
                })?
                .collect()
        })
        .await
    }

    async fn look_up(
        &self,
        collection: Collection,
        names: Vec<Name>,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        self.read(move |connection| {
            // Use one transaction, so that all lookups together lock the SQLite file only once.
            let transaction = connection.unchecked_transaction()?;
            let mut select = transaction.prepare_cached(
                "SELECT version, value FROM entries WHERE collection = ?1 AND name = ?2",
            )?;

            let mut found = Vec::new();
            for name in names {
                let value = select
                    .query_row(params![collection as u8, name.0], |row| value_at(row, 0))
                    .optional()?;
                if let Some(value) = value {
                    found.push((name, value));
                }
            }
            Ok(found)
        })
        .await
    }

    async fn counts(&self) -> Result<Counts, StoreError> {
        self.read(read_counts).await
    }

    async fn drop_expired(&self, limit: usize) -> Result<Dropped, StoreError> {
        self.writer.submit(|reply| Job::DropExpired { limit, reply }).await
    }

    async fn space(&self) -> Result<Space, StoreError> {
        Ok(self.read(Sizes::measure).await?.space())
    }
}

#[async_trait]
impl Inventory for SqliteStore {
    async fn scan(&self, from: Cursor, limit: usize) -> Result<Page, StoreError> {
        let read_step = move |connection: &Connection| {
            let mut select = connection.prepare_cached(
                "SELECT id, collection, name, ends_at_us, version, value FROM entries
                 WHERE id > ?1 ORDER BY id",
            )?;
            let mut selected = select.query([from.number])?;

            let mut step = Step::new(limit);
            let mut rows = Vec::new();
            while !step.is_full()
                && let Some(row) = selected.next()?
            {
                step.add(1, row.get_ref(5)?.as_bytes()?.len());
                rows.push(ScannedRow::parse(row)?);
            }
            Ok((rows, step))
        };
        let (rows, step) = self.read(read_step).await?;

        let next = match rows.last() {
            Some(last) if step.is_full() => Some(Cursor { number: last.id, ..Cursor::default() }),
            Some(_) | None => None,
        };
        let entries = rows.into_iter().map(|row| row.entry).collect::<Result<_, _>>()?;
        Ok((entries, next))
    }

    fn filling_bytes(&self) -> usize {
        FILLING_BYTES
    }

    async fn verify(&self, thorough: bool) -> Result<(), StoreError> {
        let damage = self.damage.clone();
        self.read(move |connection| damage.check_integrity(connection, thorough)).await
    }

    async fn verify_to_serve(&self) -> Result<(), StoreError> {
        let bytes = self.space().await?.used;
        let is_large = bytes > ALWAYS_CHECKED_BYTES;
        if is_large && self.trust.get().is_some() {
            tracing::info!(
                bytes,
                "serving at once, and checking the SQLite file in the background"
            );
            return self.start_background_check();
        }

        if is_large {
            tracing::warn!(
                bytes,
                "checking the whole SQLite file before serving, because its last server did not \
                 stop cleanly or was an older version, or the file has changed or is in doubt"
            );
        }
        // If somebody has found or suspected damage before, compare the indexes too.
        let thorough = Trust::is_revoked(&self.path);
        self.verify(thorough).await?;
        self.remember_check();

        if is_large && !thorough {
            // Check the indexes in the background, because SQLite's quick check has not compared
            // them with the table.
            self.start_background_check()?;
        }
        Ok(())
    }
}

/// A row that [`Inventory::scan`] has read.
struct ScannedRow {
    id: u64,
    /// An error if this version does not know the row's collection.
    entry: Result<Entry, StoreError>,
}

impl ScannedRow {
    fn parse(row: &Row<'_>) -> rusqlite::Result<Self> {
        let collection_number: u8 = row.get(1)?;
        let ends_at_us: Option<u64> = row.get(3)?;
        let name = Name(row.get(2)?);
        let value = value_at(row, 4)?;

        let kept = ends_at_us.map(StoreTime).map_or(Kept::Listed, Kept::Until);
        let entry = Collection::find(|collection| *collection as u8 == collection_number)
            .map(|collection| Entry { collection, name, value, kept });
        Ok(Self { id: row.get(0)?, entry })
    }
}

fn read_counts(connection: &Connection) -> rusqlite::Result<Counts> {
    let mut counts = Counts::default();
    let mut select = connection.prepare_cached("SELECT n FROM counts WHERE name = ?1")?;
    for counter in Counter::ALL {
        let total = select.query_row([counter.name()], |row| row.get(0)).optional()?;
        counts.add(counter, total.unwrap_or(0));
    }
    Ok(counts)
}

/// Reads a value whose version is in `column`, and whose bytes are in the next column.
fn value_at(row: &Row<'_>, column: usize) -> rusqlite::Result<Value> {
    let version: i64 = row.get(column)?;
    Ok(Value { version: Version(version.cast_unsigned()), bytes: row.get(column + 1)? })
}
