//! The records of executions that claimed through this server, so that their renewals and outcomes
//! need no read first. The same for retries that wait for a budget.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use latchkey_core::record::{ExecutionId, Record, State};

use crate::{Name, Version};

/// How many records each of the two generations holds. A busy gateway has a few thousand executions.
const GENERATION_MAX: usize = 8_192;

/// Two generations: the older one is dropped when the younger one is full.
#[derive(Debug, Default)]
pub(super) struct Owned(Mutex<[HashMap<Name, (Version, Record)>; 2]>);

// === impl Owned ===

impl Owned {
    pub(super) fn put(&self, name: Name, version: Version, record: Record) {
        // A lost entry only costs a read, so a poisoned lock does no harm.
        let mut generations = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let [younger, older] = &mut *generations;
        if younger.len() >= GENERATION_MAX {
            *older = std::mem::take(younger);
        }
        younger.insert(name, (version, record));
    }

    /// Takes the record out, if it waits for a retry.
    pub(super) fn take_retryable(&self, name: &Name) -> Option<(Version, Record)> {
        let [younger, _] = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        matches!(younger.get(name)?.1.state, State::Retryable { .. })
            .then(|| younger.remove(name))?
    }

    /// Takes the record out, if `execution` owns it.
    pub(super) fn take(&self, name: &Name, execution: ExecutionId) -> Option<(Version, Record)> {
        let mut generations = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let found = generations.iter_mut().find_map(|generation| generation.remove(name));
        found.filter(|(_, record)| record.execution == execution)
    }
}
