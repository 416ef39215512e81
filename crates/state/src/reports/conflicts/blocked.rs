//! Counts each key's rejected requests. The counts show whether the key's client is still retrying.

use latchkey_core::time::StoreTime;
use serde::{Deserialize, Serialize};

use crate::tables::buffered::Mergeable;

/// The rejected requests of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Blocked {
    /// How many rejected requests reused the key for a different request.
    pub mismatches: u64,
    /// The parts in which the last of those has differed, if they are known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// How many rejected requests were retries.
    pub retries: u64,
    /// When the last request was rejected.
    pub last_at_us: StoreTime,
    /// When the key expires at the latest.
    pub(super) until_us: StoreTime,
}

impl Mergeable for Blocked {
    const KIND: &str = "blocked";

    fn merge(&mut self, later: &Self, now: StoreTime) {
        if self.until_us < now {
            // The key has expired, so the counts so far belong to an earlier use of it.
            *self = Self::default();
        }
        if later.mismatches > 0 {
            self.differences.clone_from(&later.differences);
        }
        self.mismatches += later.mismatches;
        self.retries += later.retries;
        self.last_at_us = self.last_at_us.max(later.last_at_us);
        self.until_us = self.until_us.max(later.until_us);
    }

    fn until(&self, _: StoreTime) -> StoreTime {
        self.until_us
    }

    /// How long changes gather in memory before they are written to the store.
    fn delay_s(&self) -> u64 {
        5
    }
}
