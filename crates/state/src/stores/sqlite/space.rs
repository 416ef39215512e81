//! Keeps a SQLite store working while its disk fills up.
//!
//! A result needs space after its request has run. Even a deletion needs space, because it goes
//! through the write-ahead log (WAL). So the store stops growing before the disk is full:
//!
//! 1. It refuses claims once only the *reserve* is free, and what the running requests will
//!    probably need for their results.
//! 2. It refuses other new entries, such as statistics, once half of the reserve is used.
//! 3. It refuses a result only if the disk cannot hold it.
//!
//! Another program can fill the disk all the same. The [ballast](super::ballast) helps then.
//!
//! The store overwrites the bytes of what it deletes. If the disk has no room to do that for an
//! expired key, its encrypted response stays in the file until new keys reuse that space.

use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, Instant};

use rusqlite::Connection;

use super::schema::PAGES_MAX;
use crate::{Name, Purpose, Space, SpaceLimit, Write};

/// The reserve is an eighth of the disk, and at most 64 MiB.
const RESERVE_DIVISOR: u64 = 8;
const RESERVE_BYTES_MAX: u64 = 64 << 20;

/// While this much more than necessary is free, one measurement serves for [`PLENTY_LASTS`].
const PLENTY_BYTES: u64 = 1 << 30;
const PLENTY_LASTS: Duration = Duration::from_millis(500);

/// A request counts as running for this long after its claim or its last renewal. Its gateway may
/// be lost, or another server may have stored its result.
const RUNNING_LASTS: Duration = Duration::from_secs(60);

/// The average size of results follows about this many of the latest ones.
const AVERAGED_RESULTS: u64 = 8;

/// The file system that has the store, in bytes.
#[derive(Clone, Copy)]
pub(super) struct Disk {
    pub(super) available: u64,
    capacity: u64,
}

/// The sizes of the SQLite file and its disk, in bytes.
#[derive(Clone, Copy)]
pub(super) struct Sizes {
    page: u64,
    /// The size that the file has after a checkpoint.
    used: u64,
    /// The free pages within the file.
    reusable: u64,
    /// How much the next checkpoint will add to the file.
    pending: u64,
    disk: Option<Disk>,
}

/// Decides which writes the store takes.
pub(super) struct Admission {
    /// When this server has last claimed or renewed each key that is still running.
    running: HashMap<Name, Instant>,
    pruned_at: Instant,
    /// The moving average of the sizes of results.
    result_bytes: u64,
    /// When a measurement has last found plenty of space.
    plenty_at: Option<Instant>,
}

/// The space that the writes of one transaction may take, if space is short.
pub(super) struct Allowance {
    before: Sizes,
    reserve: u64,
    free: u64,
    /// What the running requests will probably need, with the claims of this transaction.
    promised: u64,
    result_bytes: u64,
    /// The size of the values that the transaction has written.
    written: u64,
}

// === impl Disk ===

impl Disk {
    /// The disk of `path`, unless its file system does not tell its size.
    pub(super) fn of(path: &Path) -> Option<Self> {
        let disk = rustix::fs::statvfs(path).ok().filter(|disk| disk.f_blocks > 0)?;
        let available = disk.f_bavail.saturating_mul(disk.f_frsize);
        Some(Self { available, capacity: disk.f_blocks.saturating_mul(disk.f_frsize) })
    }

    /// The space that new keys must leave free.
    pub(super) fn reserve(self) -> u64 {
        (self.capacity / RESERVE_DIVISOR).min(RESERVE_BYTES_MAX)
    }
}

// === impl Sizes ===

impl Sizes {
    pub(super) fn measure(connection: &Connection) -> rusqlite::Result<Self> {
        let number = |pragma| connection.pragma_query_value(None, pragma, |row| row.get(0));
        let page: u64 = number("page_size")?;
        let used = number("page_count")? * page;
        let reusable = number("freelist_count")? * page;

        let path = Path::new(connection.path().unwrap_or_default());
        let pending = path.metadata().map_or(0, |file| used.saturating_sub(file.len()));
        Ok(Self { page, used, reusable, pending, disk: Disk::of(path) })
    }

    /// The file's size, and how much new keys can take until the disk is full or SQLite has no
    /// pages left.
    pub(super) fn space(self) -> Space {
        let capacity = PAGES_MAX * self.page;
        let file_limit =
            SpaceLimit { free: capacity.saturating_sub(self.used) + self.reusable, capacity };

        let limit = self.disk.map(|disk| {
            let free = self.free(disk).saturating_sub(disk.reserve());
            SpaceLimit { free, capacity: disk.capacity }.min(file_limit)
        });
        Space { used: self.used, limit }
    }

    const fn free(self, disk: Disk) -> u64 {
        disk.available.saturating_add(self.reusable).saturating_sub(self.pending)
    }
}

// === impl Admission ===

impl Admission {
    pub(super) fn new() -> Self {
        let pruned_at = Instant::now();
        Self { running: HashMap::new(), pruned_at, result_bytes: 0, plenty_at: None }
    }

    /// The allowance for the transaction that has just begun. `None` if any write may go ahead.
    pub(super) fn allowance(
        &mut self,
        connection: &Connection,
    ) -> rusqlite::Result<Option<Allowance>> {
        if self.pruned_at.elapsed() > RUNNING_LASTS {
            self.pruned_at = Instant::now();
            self.running.retain(|_, written_at| written_at.elapsed() < RUNNING_LASTS);
        }
        if self.plenty_at.is_some_and(|at| at.elapsed() < PLENTY_LASTS) {
            return Ok(None);
        }

        let before = Sizes::measure(connection)?;
        let Some(disk) = before.disk else { return Ok(None) };
        let result_bytes = self.result_bytes;
        let promised = self.running.len() as u64 * result_bytes;
        if disk.available > before.pending + promised + PLENTY_BYTES {
            self.plenty_at = Some(Instant::now());
            return Ok(None);
        }

        let (reserve, free) = (disk.reserve(), before.free(disk));
        Ok(Some(Allowance { before, reserve, free, promised, result_bytes, written: 0 }))
    }

    /// Takes note of a `write` to a key's record that is on the disk.
    pub(super) fn note_record(&mut self, write: &Write, now: Instant) {
        match write.purpose {
            Purpose::Claim | Purpose::Renewal => {
                self.running.insert(write.name, now);
            }
            Purpose::Response => {
                self.running.remove(&write.name);
                let bytes = with_overhead(write.bytes() as u64);
                self.result_bytes = match self.result_bytes {
                    0 => bytes,
                    average => (average * (AVERAGED_RESULTS - 1) + bytes) / AVERAGED_RESULTS,
                };
            }
            Purpose::Other if write.bytes() > 0 => {
                self.running.remove(&write.name);
            }
            Purpose::Other => {}
        }
    }
}

// === impl Allowance ===

impl Allowance {
    /// Takes the space for a `write` of a value, unless the store must refuse it.
    pub(super) fn admits(&mut self, write: &Write, is_new_entry: bool) -> bool {
        let bytes = with_overhead(write.bytes() as u64);
        let must_stay_free = match write.purpose {
            Purpose::Claim => Some(self.reserve + self.promised),
            Purpose::Other if is_new_entry => Some(self.reserve / 2 + self.promised),
            Purpose::Other | Purpose::Renewal | Purpose::Response => None,
        };
        if must_stay_free.is_some_and(|must_stay_free| self.free < must_stay_free + bytes) {
            return false;
        }

        match write.purpose {
            Purpose::Claim => self.promised += self.result_bytes,
            Purpose::Response => self.promised = self.promised.saturating_sub(self.result_bytes),
            Purpose::Renewal | Purpose::Other => {}
        }
        self.free = self.free.saturating_sub(bytes);
        self.written += bytes;
        true
    }

    /// Whether the disk can hold what the transaction has written, in the WAL and also in the file.
    /// A WAL that cannot be copied into the file never starts over, so no later write would fit,
    /// not even a deletion.
    pub(super) fn fits(&self, connection: &Connection) -> rusqlite::Result<bool> {
        let Some(disk) = self.before.disk.filter(|_| self.written > 0) else { return Ok(true) };
        let after = Sizes::measure(connection)?;
        Ok(after.used <= self.before.used || after.pending + self.written <= disk.available)
    }
}

/// About how much space a value of `bytes` takes, with the pages' headers and the indexes.
const fn with_overhead(bytes: u64) -> u64 {
    bytes + bytes / 16 + 1024
}
