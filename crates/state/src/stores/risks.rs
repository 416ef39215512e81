//! Risks of data loss or outage that a store's checks have found. The status shows each risk while
//! it lasts.

use std::collections::BTreeMap;

use parking_lot::Mutex;

/// The most servers of a store for which risks are remembered. A failover can bring any number of
/// addresses.
const SERVERS_MAX: usize = 256;

/// Why a store may lose keys, or may soon be out of reach. The worst comes first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoreRisk {
    /// Redis has this `maxmemory-policy`, and so deletes keys when its memory is full.
    Evicts(String),
    /// Redis does not show its `maxmemory-policy`, and its URL does not state it.
    UnknownPolicy,
    /// New connections fail with this error, as after a change of the password. Old connections may
    /// still work.
    CannotReconnect(String),
    /// A sweep keeps failing with this error, so expired entries stay until the store is full.
    SweepFails(String),
    /// A single Redis has neither an append-only file nor a replica.
    MemoryOnly,
    /// Redis has no append-only file.
    NoAppendOnlyFile,
    /// A master that is cut off from its replicas goes on taking writes.
    UnfencedMaster,
    /// Postgres has a standby, and commits without waiting for it.
    AsynchronousStandby,
    /// Postgres has `fsync = off`.
    NoFsync,
}

/// The present risks of a store, by the name of whatever has them, such as a server's address.
#[derive(Debug, Default)]
pub(crate) struct Risks(Mutex<BTreeMap<String, Vec<StoreRisk>>>);

impl Risks {
    /// Replaces the risks that were found for `source`, such as a Redis server's address.
    pub(crate) fn set(&self, source: &str, risks: Vec<StoreRisk>) {
        let mut all = self.0.lock();
        if risks.is_empty() {
            all.remove(source);
        } else if all.len() < SERVERS_MAX || all.contains_key(source) {
            all.insert(source.to_owned(), risks);
        }
    }

    /// Drops the risks of data loss or outage whose source is gone, such as a Redis server after a
    /// failover.
    pub(crate) fn retain(&self, is_present: impl Fn(&str) -> bool) {
        self.0.lock().retain(|source, _| is_present(source));
    }

    /// The store's current risks without duplicates, the worst first.
    pub(crate) fn list(&self) -> Vec<StoreRisk> {
        let mut risks: Vec<_> = self.0.lock().values().flatten().cloned().collect();
        risks.sort();
        risks.dedup();
        risks
    }
}
