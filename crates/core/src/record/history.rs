//! A key's past executions. A record remembers them, so that a late copy of an old claim cannot run
//! the request again.
//!
//! An *execution* is a gateway's work on one request, with a random id. It is *suspected* if the
//! request may have run twice because of it.

use super::execution::{ExecutionId, Fence};

/// How many past executions a record remembers. Each is needed for one timeout of a call to the
/// server, because copies of its messages can arrive for that long.
pub const HISTORY_MAX: usize = 16;

/// An execution that is no longer its key's latest, or that is a suspected duplicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Past {
    /// The execution's id.
    pub execution: ExecutionId,
    /// The execution's fencing token.
    pub fence: Fence,
    /// Whether the execution was counted as a suspected duplicate. Each is counted once.
    pub suspected: bool,
}

/// The last [`HISTORY_MAX`] past executions of a key, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History(Vec<Past>);

impl History {
    /// Rebuilds the list of past executions from its stored form.
    #[must_use]
    pub fn restore(past: Vec<Past>) -> Self {
        let excess = past.len().saturating_sub(HISTORY_MAX);
        Self(past.into_iter().skip(excess).collect())
    }

    /// The past executions, oldest first.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Past> {
        self.0.iter()
    }

    /// Whether `execution` is among the key's past executions.
    #[must_use]
    pub fn has(&self, execution: &ExecutionId) -> bool {
        self.0.iter().any(|past| past.execution == *execution)
    }

    /// Remembers that `execution` is over.
    pub(crate) fn remember(&mut self, execution: ExecutionId, fence: Fence) {
        if !self.has(&execution) {
            self.push(Past { execution, fence, suspected: false });
        }
    }

    /// Remembers that `execution` may have been a duplicate. True the first time.
    pub(crate) fn suspect(&mut self, execution: ExecutionId, fence: Fence) -> bool {
        if let Some(past) = self.0.iter_mut().find(|past| past.execution == execution) {
            let was_suspected = std::mem::replace(&mut past.suspected, true);
            return !was_suspected;
        }
        self.push(Past { execution, fence, suspected: true });
        true
    }

    fn push(&mut self, past: Past) {
        if self.0.len() >= HISTORY_MAX {
            self.0.remove(0);
        }
        self.0.push(past);
    }
}
