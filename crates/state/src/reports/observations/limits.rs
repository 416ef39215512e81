//! Lists the observed requests that would exceed a limit of their rule, such as an upload that is
//! too large.

use latchkey_core::hex;
use latchkey_core::key::identity::framed_digest;
use latchkey_core::observe::Exceeded;
use latchkey_core::time::StoreTime;
use serde::{Deserialize, Serialize};

use super::latest::{LatestList, ListEntry};

/// The requests with one method and path that would exceed their rule's limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverLimit {
    /// The namespace of the gateway that reported them.
    pub namespace: String,
    /// The rule.
    pub rule: String,
    /// Method and path.
    pub request: String,
    /// The id of the last such request.
    pub request_id: String,
    /// Which limits, and by how much.
    pub exceeded: Exceeded,
    /// How many requests there were.
    pub count: u64,
    /// When the last one was reported.
    pub last_at_us: StoreTime,
}

pub(super) type LimitList = LatestList<OverLimit>;

impl OverLimit {
    pub(super) fn entry_key(&self) -> String {
        let texts = [&self.namespace, &self.rule, &self.request].map(String::as_bytes);
        hex::encode(&framed_digest(texts)[..12])
    }

    /// Both as one entry, with the details of the `later` one.
    #[must_use]
    pub fn merged_with(self, later: Self) -> Self {
        let count = self.count.saturating_add(later.count);
        Self { exceeded: self.exceeded.merged_with(later.exceeded), count, ..later }
    }
}

impl ListEntry for OverLimit {
    const KIND: &str = "observed limits";

    fn last_at(&self) -> StoreTime {
        self.last_at_us
    }

    fn merged_with(self, later: Self) -> Self {
        self.merged_with(later)
    }
}
