//! Records across restarts that the SQLite file has passed its integrity check, and that only
//! Latchkey has changed it since.
//!
//! A marker file next to it, such as `state.sqlite-checked`, says one of three things:
//!
//! * **Open.** This counts only while a process holds a shared lock on the marker, so a crash ends
//!   it.
//! * **Closed**, with the file's inode, size and time. This counts only while the file still has
//!   them, and has no WAL.
//! * **Doubted.** Somebody has found damage, or could not finish looking for it. The next check
//!   must also compare the indexes, because SQLite's quick check passes a file whose index lacks
//!   keys.
//!
//! Only a server that has checked the file creates the marker. CLI commands and later servers
//! update it. If anything here fails, the next server checks the whole file before it serves.

use std::fs::{File, OpenOptions, metadata};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FlockOperation, flock};

const MARKER_SUFFIX: &str = "-checked";

const DOUBTED_TEXT: &str = "doubted\n";

/// The most bytes to read from the `-checked` file, which records a passed integrity check. Its
/// text is always shorter.
const MARKER_BYTES_MAX: usize = 256;

/// A few attempts are enough: other processes hold the exclusive lock only to read and write one
/// line.
const LOCK_ATTEMPTS: usize = 20;
const LOCK_PAUSE: Duration = Duration::from_millis(5);

/// Proof that the SQLite file has passed its integrity check. Drop this after all connections to
/// the file.
#[derive(Debug)]
pub(super) struct Trust {
    store: PathBuf,
    marker: File,
}

/// Which processes hold a lock on the `-checked` file, which records a passed integrity check.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Holders {
    OnlyThisProcess,
    OthersToo,
}

// === impl Trust ===

impl Trust {
    /// Takes over the proof of a passed integrity check from the process that closed the SQLite
    /// file, or that still has it open. `None` if there is no valid proof. Call this before SQLite
    /// opens the file.
    pub(super) fn inherit(store: &Path) -> Option<Self> {
        let path = next_to(store, MARKER_SUFFIX);
        let marker = OpenOptions::new().read(true).write(true).open(path).ok()?;
        let holders = lock(&marker).ok()?;
        let text = read(&marker).ok()?;

        let was_closed = closed_text(store).is_ok_and(|closed| closed == text);
        let is_open =
            holders == Holders::OthersToo && open_text(store).is_ok_and(|open| open == text);
        if was_closed || is_open {
            return Self::hold(store, marker).ok();
        }

        // Empty the `-checked` file, whose proof of an integrity check is stale. Otherwise a
        // process that starts now could mistake our lock on it for a running server's, and trust
        // that proof.
        if holders == Holders::OnlyThisProcess && text != DOUBTED_TEXT {
            let _emptied = marker.set_len(0);
        }
        None
    }

    /// Records that the SQLite file has just passed a full integrity check.
    pub(super) fn after_check(store: &Path) -> io::Result<Self> {
        let marker = open_or_create(&next_to(store, MARKER_SUFFIX))?;
        lock(&marker)?;
        Self::hold(store, marker)
    }

    /// Makes the next server run a full integrity check of the SQLite file, by replacing its
    /// `-checked` marker file. Running processes only have the unlinked marker open, so they cannot
    /// undo this. A SQLite file that no server has used, such as a backup, gets no marker.
    pub(super) fn revoke(store: &Path) {
        let path = next_to(store, MARKER_SUFFIX);
        if Self::is_revoked(store) || std::fs::remove_file(&path).is_err() {
            return;
        }
        if let Err(error) = open_or_create(&path).and_then(|marker| write(&marker, DOUBTED_TEXT)) {
            tracing::warn!(%error, "cannot note that the SQLite file may be damaged");
        }
    }

    /// Whether the SQLite file is flagged as possibly damaged. An unreadable `-checked` file counts
    /// as such a flag.
    pub(super) fn is_revoked(store: &Path) -> bool {
        match File::open(next_to(store, MARKER_SUFFIX)).and_then(|marker| read(&marker)) {
            Ok(text) => text == DOUBTED_TEXT,
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        }
    }

    /// Marks the SQLite file as open, and keeps a shared lock on the marker until `Self` is
    /// dropped.
    fn hold(store: &Path, marker: File) -> io::Result<Self> {
        write(&marker, &open_text(store)?)?;
        flock(&marker, FlockOperation::NonBlockingLockShared)?;
        Ok(Self { store: store.to_owned(), marker })
    }

    /// Records a clean stop in the `-checked` file. Fails if another process still has the SQLite
    /// file open. That process records the stop when it ends.
    fn record_clean_stop(&self) -> io::Result<()> {
        flock(&self.marker, FlockOperation::NonBlockingLockExclusive)?;
        if read(&self.marker)? == open_text(&self.store)? {
            write(&self.marker, &closed_text(&self.store)?)?;
        }
        Ok(())
    }
}

impl Drop for Trust {
    fn drop(&mut self) {
        if let Err(error) = self.record_clean_stop() {
            tracing::debug!(%error, "this process notes no clean stop of the SQLite file");
        }
        // Unlock explicitly: a child process that is just starting has a copy of the descriptor,
        // and would keep the lock.
        let _unlocked = flock(&self.marker, FlockOperation::Unlock);
    }
}

/// Takes an exclusive lock on the `-checked` file if possible, and otherwise a shared lock.
fn lock(marker: &File) -> io::Result<Holders> {
    for _ in 0..LOCK_ATTEMPTS {
        match flock(marker, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Ok(Holders::OnlyThisProcess),
            Err(error) if error != rustix::io::Errno::WOULDBLOCK => return Err(error.into()),
            Err(_) => {}
        }
        if flock(marker, FlockOperation::NonBlockingLockShared).is_ok() {
            return Ok(Holders::OthersToo);
        }
        std::thread::sleep(LOCK_PAUSE);
    }
    Err(io::Error::other("another process has locked it"))
}

/// The marker's text while a process has the SQLite file at `store` open.
fn open_text(store: &Path) -> io::Result<String> {
    Ok(format!("open: inode {}\n", metadata(store)?.ino()))
}

/// The text that identifies a cleanly closed SQLite file. Leaves out the device's number and the
/// inode's change time. A reboot can change the first, and Kubernetes changes the second whenever
/// it sets a volume's owner.
fn closed_text(store: &Path) -> io::Result<String> {
    if metadata(next_to(store, "-wal")).is_ok_and(|log| log.len() > 0) {
        return Err(io::Error::other("the file still has a log"));
    }

    let file = metadata(store)?;
    let inode = file.ino();
    let bytes = file.len();
    let seconds = file.mtime();
    let nanos = file.mtime_nsec();
    Ok(format!("closed: inode {inode}, {bytes} bytes, modified {seconds}.{nanos:09}\n"))
}

/// The SQLite file's path with `suffix` appended. Follows symbolic links, as SQLite does for its
/// write-ahead log.
pub(super) fn next_to(store: &Path, suffix: &str) -> PathBuf {
    let mut name = store.canonicalize().unwrap_or_else(|_| store.to_owned()).into_os_string();
    name.push(suffix);
    name.into()
}

fn open_or_create(path: &Path) -> io::Result<File> {
    crate::stores::files::create(path, 0o700)?;
    OpenOptions::new().read(true).write(true).open(path)
}

fn read(marker: &File) -> io::Result<String> {
    let mut bytes = vec![0; MARKER_BYTES_MAX];
    let length = marker.read_at(&mut bytes, 0)?;
    bytes.truncate(length);
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn write(marker: &File, text: &str) -> io::Result<()> {
    marker.write_all_at(text.as_bytes(), 0)?;
    marker.set_len(text.len() as u64)
}
