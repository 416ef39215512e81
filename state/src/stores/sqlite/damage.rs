//! Detects corruption. SQLite reports it only for pages that it reads, so a damaged file can silently miss a key.

use std::fs::{File, metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant, SystemTime};

use rusqlite::{Connection, ErrorCode, OpenFlags};

use super::trust::Trust;
use crate::StoreError;

/// How long writes wait for an integrity check. The check of a large file continues in the background.
const CHECK_WAIT: Duration = Duration::from_secs(2);

/// For this long after another connection has written, a change of the file may be that connection's checkpoint.
const SHARED_FOR: Duration = Duration::from_secs(30);

/// Remembers the first corruption that was found in a SQLite file.
#[derive(Clone, Debug)]
pub(super) struct Damage {
    path: PathBuf,
    found: Arc<OnceLock<StoreError>>,
}

/// Notices that a program such as `cp` or `rm` writes over the file or removes it, which SQLite does not.
pub(super) struct Overwrites {
    /// The SQLite file's size and time after our last transaction.
    file: Option<(u64, SystemTime)>,
    /// The SQLite file and its write-ahead log, with their inodes.
    names: [(PathBuf, Option<u64>); 2],
    folder: Option<File>,
    data_version: Option<i64>,
    shared_at: Option<Instant>,
    check: Option<std::thread::JoinHandle<()>>,
}

// === impl Damage ===

impl Damage {
    pub(super) fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), found: Arc::default() }
    }

    /// Fails if damage was found in the SQLite file.
    pub(super) fn none(&self) -> Result<(), StoreError> {
        self.found.get().cloned().map_or(Ok(()), Err)
    }

    /// Converts a SQLite error to a store error, and remembers it if it means that the file is corrupt.
    pub(super) fn explain(&self, error: &rusqlite::Error) -> StoreError {
        match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => {
                self.note(&error.to_string())
            }
            Some(ErrorCode::DatabaseBusy) => StoreError::Busy(format!("SQLite: {error}")),
            _ => StoreError::Down(format!("SQLite: {error}")),
        }
    }

    /// Runs SQLite's integrity check over the whole file, and records any damage.
    pub(super) fn search(&self, connection: &Connection, thorough: bool) -> rusqlite::Result<()> {
        let check = if thorough { "PRAGMA integrity_check(1)" } else { "PRAGMA quick_check(1)" };
        let found: String = connection.query_row(check, [], |row| row.get(0))?;
        if found != "ok" {
            self.note(found.lines().last().unwrap_or_default());
        }
        // SQLite pads a truncated last page with zeros. After a crash, the WAL may still have that page.
        let log = metadata(format!("{}-wal", connection.path().unwrap_or_default()));
        let has_log = log.is_ok_and(|it| it.len() > 0);
        let page: u64 = connection.pragma_query_value(None, "page_size", |row| row.get(0))?;
        if !has_log && self.size_and_time().is_some_and(|(size, _)| size % page != 0) {
            self.note("its end is missing");
        }
        Ok(())
    }

    /// Makes the next server that starts run a full integrity check of the SQLite file before it serves.
    pub(super) fn suspect(&self) {
        Trust::revoke(&self.path);
    }

    /// Remembers that the SQLite file is damaged.
    pub(super) fn note(&self, what: &str) -> StoreError {
        self.suspect();
        let path = self.path.display();
        let why = format!(
            "{what}. If a server has {path}, stop it, and move the file away with its -wal and -shm \
             files. Run `latchkey store restore` with a whole backup"
        );
        self.found.get_or_init(|| StoreError::Damaged(why)).clone()
    }

    /// The SQLite file's size and modification time. Does not open the file, because closing it would drop SQLite's
    /// locks: see `schema::make_private`.
    fn size_and_time(&self) -> Option<(u64, SystemTime)> {
        let file = metadata(&self.path).ok()?;
        Some((file.len(), file.modified().ok()?))
    }
}

// === impl Overwrites ===

impl Overwrites {
    pub(super) fn new(connection: &Connection, damage: &Damage) -> Self {
        let (file, data_version) = (damage.size_and_time(), data_version(connection));
        let path = connection.path().unwrap_or_default();
        let names = ["", "-wal"].map(|end| PathBuf::from(format!("{path}{end}")));
        let folder = File::open(names[0].with_file_name(".")).ok();
        let names = names.map(|name| (name.clone(), inode(&name)));
        Self { file, names, folder, data_version, shared_at: None, check: None }
    }

    /// Checks the SQLite file for damage if it has changed since [`Self::after_write`], unless a write by another
    /// connection explains the change.
    pub(super) fn before_write(&mut self, connection: &Connection, damage: &Damage) {
        if let Some(name) = self.removed() {
            damage.note(&format!("another program has removed or replaced {}", name.display()));
            return;
        }
        let Some((now, then)) = damage.size_and_time().zip(self.file).filter(|(a, b)| a != b)
        else {
            return;
        };
        // Drop SQLite's page cache, because the file may have been overwritten.
        let _kept = connection.execute_batch("PRAGMA shrink_memory");
        let version = data_version(connection);
        if std::mem::replace(&mut self.data_version, version) != version {
            self.shared_at = Some(Instant::now());
        }
        let is_shared = self.shared_at.is_some_and(|at| at.elapsed() < SHARED_FOR);
        if (is_shared && now.0 >= then.0) || self.is_checking() {
            return;
        }
        let (damage, (running, ended)) = (damage.clone(), mpsc::channel::<()>());
        let check = move || {
            let opened =
                Connection::open_with_flags(&damage.path, OpenFlags::SQLITE_OPEN_READ_ONLY);
            if let Err(error) = opened.and_then(|it| damage.search(&it, false)) {
                damage.explain(&error);
            }
            drop(running);
        };
        self.check = std::thread::Builder::new().spawn(check).ok();
        let _either_way = ended.recv_timeout(CHECK_WAIT);
    }

    /// The database or WAL file that was removed or replaced, if any. Moving the whole folder is allowed.
    fn removed(&self) -> Option<&Path> {
        let (name, _) = self.names.iter().find(|(name, known)| inode(name) != *known)?;
        let folder = self.folder.as_ref()?.metadata().ok()?;
        (folder.nlink() == 0 || inode(&name.with_file_name(".")) == Some(folder.ino()))
            .then_some(name)
    }

    /// Whether an integrity check is still running after an unexplained change of the SQLite file.
    pub(super) fn is_checking(&self) -> bool {
        self.check.as_ref().is_some_and(|check| !check.is_finished())
    }

    pub(super) fn after_write(&mut self, damage: &Damage) {
        self.file = damage.size_and_time();
    }
}

/// A number that changes when another connection has written to the SQLite file.
fn data_version(connection: &Connection) -> Option<i64> {
    connection.pragma_query_value(None, "data_version", |row| row.get(0)).ok()
}

fn inode(path: &Path) -> Option<u64> {
    metadata(path).ok().map(|it| it.ino())
}
