//! A cache of the records that were claimed through this server, so that renewals and outcomes need
//! no read first. It also holds the records of retries that wait for a retry token.
//!
//! An *execution* is one request's run upstream. It *owns* its key's record from its claim until it
//! reports a result. A retry token is the retry budget's permission to run a retry. A stale record
//! does no harm, because the store compares its version before any write.

use std::collections::HashMap;

use latchkey_core::record::{ExecutionId, State};
use parking_lot::Mutex;

use crate::Name;
use crate::formats::records::VersionedRecord;

/// How many records each of the cache's two generations holds. A busy gateway has a few thousand
/// executions.
const GENERATION_MAX: usize = 8_192;

#[derive(Debug, Default)]
pub(super) struct OwnedRecords(Mutex<Generations>);

/// The cache drops its older generation when the younger one is full.
#[derive(Debug, Default)]
struct Generations {
    younger: HashMap<Name, VersionedRecord>,
    older: HashMap<Name, VersionedRecord>,
}

impl OwnedRecords {
    pub(super) fn put(&self, name: Name, record: VersionedRecord) {
        let Generations { younger, older } = &mut *self.0.lock();
        if younger.len() >= GENERATION_MAX {
            *older = std::mem::take(younger);
        }
        younger.insert(name, record);
    }

    /// Takes the record out of the cache, if it waits for a retry. Such a record was cached a
    /// moment ago, so this looks only in the younger generation.
    pub(super) fn take_retryable(&self, name: &Name) -> Option<VersionedRecord> {
        let younger = &mut self.0.lock().younger;
        let is_retryable = matches!(younger.get(name)?.record.state, State::Retryable { .. });
        if is_retryable { younger.remove(name) } else { None }
    }

    /// Takes the record out of the cache, and returns it if `execution` owns it.
    pub(super) fn take(&self, name: &Name, execution: ExecutionId) -> Option<VersionedRecord> {
        let Generations { younger, older } = &mut *self.0.lock();
        let cached = younger.remove(name).or_else(|| older.remove(name))?;
        (cached.record.execution == execution).then_some(cached)
    }
}
