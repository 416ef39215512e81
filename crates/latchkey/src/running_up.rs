//! How other commands find the address and data of a running `latchkey up`, the local all-in-one
//! gateway.
//!
//! Each `up` writes a private file into the user's data directory, and keeps it locked. The lock
//! ends with the process, so no command sends a token to a port that a stopped `up` once had.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read as _};
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::config::{default_data_dir, process_variables};

/// The longest file that describes an `up`, in bytes.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// What commands need to know about a running `up`.
#[derive(Serialize, Deserialize)]
pub(crate) struct RunningUp {
    /// It has the store and `latchkey.env`.
    pub(crate) data_dir: PathBuf,
    /// The admin API.
    pub(crate) admin: SocketAddr,
    /// The names of the secrets in `latchkey.env`, the newest first.
    pub(crate) secret_names: Vec<String>,
}

/// Commands find the `up` until this is dropped.
pub(crate) struct Registration {
    path: PathBuf,
    _lock: File,
}

impl RunningUp {
    pub(crate) fn register(&self) -> io::Result<Registration> {
        let folder = folder().ok_or(io::ErrorKind::NotFound)?;
        DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
        let name = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let path = folder.join(format!("{name:016x}.json"));

        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
        file.lock()?;
        serde_json::to_writer(&file, self)?;
        Ok(Registration { path, _lock: file })
    }

    /// Every `up` of this user that is running.
    pub(crate) fn all() -> Vec<Self> {
        let Some(Ok(entries)) = folder().map(fs::read_dir) else { return Vec::new() };
        entries.flatten().filter_map(|entry| Self::read(&entry.path())).collect()
    }

    /// The `up` that the file describes, if it still runs, and so holds the lock. Deletes the file
    /// of one that was killed.
    fn read(path: &Path) -> Option<Self> {
        let metadata = fs::symlink_metadata(path).ok()?;
        let is_own = metadata.uid() == rustix::process::geteuid().as_raw();
        let can_others_write = metadata.mode() & 0o022 != 0;
        if !metadata.is_file() || !is_own || can_others_write {
            return None;
        }

        let file = File::open(path).ok()?;
        match file.try_lock_shared() {
            Err(TryLockError::WouldBlock) => {
                serde_json::from_reader(file.take(FILE_BYTES_MAX)).ok()
            }
            // Its `up` was killed. An empty file may belong to one that is about to lock it.
            Ok(()) if metadata.len() > 0 => {
                let _ = fs::remove_file(path);
                None
            }
            Ok(()) | Err(TryLockError::Error(_)) => None,
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

fn folder() -> Option<PathBuf> {
    Some(default_data_dir(&process_variables())?.join("running"))
}
