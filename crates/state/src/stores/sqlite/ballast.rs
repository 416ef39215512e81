//! The *ballast*: a file next to the store, such as `state.sqlite-ballast`, that only takes space.
//!
//! Another program may fill the disk. SQLite then can neither open its file nor delete expired
//! keys. Deleting the ballast makes room for both, and for the results of running requests.

use std::fs::OpenOptions;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate};

use super::space::Disk;
use super::trust::next_to;

/// Enough for a full WAL to be copied into the file, and then for the largest entry.
const BALLAST_BYTES_MAX: u64 = 16 << 20;

/// With less free space, SQLite may be unable to create its `-shm` and `-wal` files.
const OPENING_BYTES: u64 = 256 << 10;

pub(super) struct Ballast {
    store: PathBuf,
    path: PathBuf,
}

impl Ballast {
    pub(super) fn of(store: &Path) -> Self {
        Self { store: store.to_owned(), path: next_to(store, "-ballast") }
    }

    /// Creates the ballast if it is missing, and the disk has room to spare. The store works
    /// without it, so this ignores errors.
    pub(super) fn restore(&self) {
        let Some(disk) = Disk::of(&self.store) else { return };
        let bytes = disk.reserve().min(BALLAST_BYTES_MAX);
        let exists = self.path.metadata().is_ok_and(|file| file.len() > 0);
        if exists || disk.available < bytes + disk.reserve() / 2 {
            return;
        }

        let allocated = crate::stores::files::create(&self.path, 0o700).and_then(|()| {
            let file = OpenOptions::new().write(true).open(&self.path)?;
            Ok(fallocate(file, FallocateFlags::empty(), 0, bytes)?)
        });
        if let Err(error) = allocated {
            tracing::debug!(%error, "cannot create the ballast next to the SQLite file");
        }
    }

    /// Deletes the ballast, and returns whether there was one.
    pub(super) fn release(&self) -> bool {
        let is_released = std::fs::remove_file(&self.path).is_ok();
        if is_released {
            let file = self.path.display();
            tracing::warn!(%file, "deleted this file to make room for SQLite. Check the disk");
        }
        is_released
    }

    /// Deletes the ballast if the disk is too full to open the store.
    pub(super) fn release_if_needed_to_open(&self) {
        if Disk::of(&self.store).is_some_and(|disk| disk.available < OPENING_BYTES) {
            self.release();
        }
    }
}
