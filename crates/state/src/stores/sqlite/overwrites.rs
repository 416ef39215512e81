//! Notices that a program such as `cp` or `rm` writes over the SQLite file or removes it, which
//! SQLite does not.

use std::fs::{File, metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rusqlite::{Connection, OpenFlags};

use super::damage::{Damage, FileState};

/// How long writes wait for an integrity check. The check of a large file continues in the
/// background.
const CHECK_WAIT: Duration = Duration::from_secs(2);

/// For this long after another connection has written, a change of the file may be that
/// connection's checkpoint.
const SHARED_FOR: Duration = Duration::from_secs(30);

/// Compares the SQLite file before each transaction with what the last transaction has left.
pub(super) struct OverwriteDetector {
    /// The SQLite file's size and time after our last transaction.
    last_state: Option<FileState>,
    /// The SQLite file and its write-ahead log.
    files: [WatchedFile; 2],
    /// The files' folder, held open to tell whether it was moved or deleted.
    folder: Option<File>,
    /// The last seen value of a number that changes when another connection writes.
    data_version: Option<i64>,
    /// When we last noticed a write by another connection.
    other_write_at: Option<Instant>,
    /// The thread of the latest integrity check.
    check: Option<JoinHandle<()>>,
}

struct WatchedFile {
    path: PathBuf,
    /// The file's inode when the store was opened.
    inode: Option<u64>,
}

impl OverwriteDetector {
    pub(super) fn new(connection: &Connection, damage: &Damage) -> Self {
        let last_state = damage.file_state();
        let data_version = data_version(connection);

        let database = connection.path().unwrap_or_default();
        let paths = ["", "-wal"].map(|suffix| PathBuf::from(format!("{database}{suffix}")));
        let folder = File::open(paths[0].with_file_name(".")).ok();
        let files = paths.map(|path| WatchedFile { inode: inode(&path), path });

        Self { last_state, files, folder, data_version, other_write_at: None, check: None }
    }

    /// Checks the SQLite file for damage if it has changed since [`Self::after_write`], unless a
    /// write by another connection explains the change.
    pub(super) fn before_write(&mut self, connection: &Connection, damage: &Damage) {
        if let Some(path) = self.removed_file() {
            damage.record(&format!("another program has removed or replaced {}", path.display()));
            return;
        }

        let Some(state) = damage.file_state() else { return };
        let Some(last_state) = self.last_state else { return };
        if state == last_state {
            return;
        }

        // Drop SQLite's page cache, because the file may have been overwritten.
        let _kept = connection.execute_batch("PRAGMA shrink_memory");
        let version = data_version(connection);
        if version != self.data_version {
            self.data_version = version;
            self.other_write_at = Some(Instant::now());
        }

        // Another server's checkpoint changes the file too, but never makes it smaller.
        let is_shared = self.other_write_at.is_some_and(|at| at.elapsed() < SHARED_FOR);
        let may_be_checkpoint = is_shared && state.bytes >= last_state.bytes;
        if !may_be_checkpoint && !self.is_checking() {
            self.start_check(damage.clone());
        }
    }

    pub(super) fn after_write(&mut self, damage: &Damage) {
        self.last_state = damage.file_state();
    }

    /// Whether an integrity check is still running after an unexplained change of the SQLite file.
    pub(super) fn is_checking(&self) -> bool {
        self.check.as_ref().is_some_and(|check| !check.is_finished())
    }

    /// Starts an integrity check in a new thread, and waits for it for up to [`CHECK_WAIT`].
    fn start_check(&mut self, damage: Damage) {
        // Nothing is sent. The thread drops `running` when it is done, which ends the wait below.
        let (running, ended) = mpsc::channel::<()>();
        let thread = std::thread::Builder::new().spawn(move || {
            if let Err(error) = quick_check(&damage) {
                // This records the error if it means that the file is corrupt.
                damage.explain(&error);
            }
            drop(running);
        });

        self.check = thread.ok();
        let _either_way = ended.recv_timeout(CHECK_WAIT);
    }

    /// The database or WAL file that was removed or replaced, if any. Moving the whole folder is
    /// allowed.
    fn removed_file(&self) -> Option<&Path> {
        let file = self.files.iter().find(|file| inode(&file.path) != file.inode)?;

        let folder = self.folder.as_ref()?.metadata().ok()?;
        let is_folder_deleted = folder.nlink() == 0;
        let has_folder_moved =
            !is_folder_deleted && inode(&file.path.with_file_name(".")) != Some(folder.ino());
        if has_folder_moved { None } else { Some(&file.path) }
    }
}

fn quick_check(damage: &Damage) -> rusqlite::Result<()> {
    let connection = Connection::open_with_flags(damage.path(), OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    let thorough = false;
    damage.check_integrity(&connection, thorough)
}

/// A number that changes when another connection has written to the SQLite file.
fn data_version(connection: &Connection) -> Option<i64> {
    connection.pragma_query_value(None, "data_version", |row| row.get(0)).ok()
}

fn inode(path: &Path) -> Option<u64> {
    metadata(path).ok().map(|file| file.ino())
}
