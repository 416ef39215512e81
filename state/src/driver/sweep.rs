//! Drops expired entries to free their space. They already count as absent.

use latchkey_core::transition;

use super::{Driver, WRITE_LIVES_US, stored};
use crate::{Change, Collection, Name, StoreError, Swapped, Write};

/// The progress of a sweep.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Swept {
    /// How many entries were dropped in this step.
    pub dropped: usize,
    /// What the next step begins after; `None` after the last.
    pub next: Option<Name>,
}

// === impl Driver ===

impl Driver {
    /// Looks at up to `limit` open records after `after`, and drops and counts those whose retention
    /// is over. Drops up to `limit` finished ones, too.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn sweep(&self, after: Option<Name>, limit: usize) -> Result<Swept, StoreError> {
        let finished = self.store.drop_expired(limit).await?;
        let listed = self.store.list(Collection::Records, after, limit).await?;
        let next = listed.last().filter(|_| listed.len() == limit).map(|(name, _)| *name);
        let drop = |(name, value): &(Name, crate::Value)| {
            let now = self.clocks.estimate(name).now;
            let counts = transition::expired(&stored::read(name, value).ok()?.record()?, now)?;
            let (expected, void_after) = (Some(value.version), now.plus(WRITE_LIVES_US));
            Some(Write { name: *name, expected, change: Change::Delete, void_after, counts })
        };
        let writes: Vec<_> = listed.iter().filter_map(drop).collect();
        let mut dropped = finished;
        if !writes.is_empty() {
            for answer in self.store.swap(Collection::Records, writes).await {
                dropped += usize::from(answer?.result == Swapped::Done);
            }
        }
        Ok(Swept { dropped, next })
    }
}
