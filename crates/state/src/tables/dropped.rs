//! Counts the updates, such as statistics, that write buffers have dropped instead of writing them
//! to the store.
//!
//! Keys and their outcomes never wait in such a buffer.

use std::sync::atomic::{AtomicU64, Ordering};

/// How many updates one write buffer has dropped since the server's start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dropped {
    /// The buffer's name in metrics and in the log.
    pub buffer: &'static str,
    /// How many updates the buffer has dropped.
    pub count: u64,
}

#[derive(Debug, Default)]
pub(crate) struct DropCounter(AtomicU64);

impl DropCounter {
    pub(crate) fn count_one(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn named(&self, buffer: &'static str) -> Dropped {
        Dropped { buffer, count: self.0.load(Ordering::Relaxed) }
    }
}
