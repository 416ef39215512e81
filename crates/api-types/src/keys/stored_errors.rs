//! Error responses that are stored as a key's result, so that each retry gets them again.

use serde::{Deserialize, Serialize};

use crate::time::StoreTime;

/// The replays of one stored status under one rule. The numbers are approximate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReplayedError {
    /// The rule's namespace.
    pub namespace: String,
    /// The rule.
    pub rule: String,
    /// The stored status, 300 or higher.
    pub status: u16,
    /// How many retries got this status since `first_at_us`.
    pub replays: u64,
    /// How many requests got this status in a sudden burst within the last hour, as after a bad deploy. 0 if
    /// there was no burst, or if an operator has let its keys run again.
    #[serde(default)]
    pub run: u64,
    /// When the first replay came. Without replays, the same as `last_at_us`.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub first_at_us: StoreTime,
    /// When a client last got this status.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_at_us: StoreTime,
    /// When an operator let such keys run again, if no client has got the status since.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub rerun_at_us: Option<StoreTime>,
    /// Whether `latchkey keys rerun` accepts this status. It refuses a status that can follow a success.
    pub can_rerun: bool,
    /// Whether the status is a redirect, so that `latchkey keys rerun` needs the exact `--location`.
    pub needs_location: bool,
}

/// How many keys got one status as their outcome in the last day, or in one hour. The numbers are approximate, and include keys
/// that have expired or were deleted since.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StoredCount {
    /// How many keys.
    pub keys: u64,
    /// When the first of their responses was stored.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub first_at_us: StoreTime,
    /// When the last of their responses was stored.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_at_us: StoreTime,
}

/// One status under one rule, which was stored or replayed in the last day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListedError {
    /// The rule, the status and its replays.
    #[serde(flatten)]
    pub error: ReplayedError,
    /// None if only older keys have this status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored: Option<StoredCount>,
    /// `stored` for each hour that has such keys, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hours: Vec<StoredCount>,
}

impl ListedError {
    /// The hour with the most keys, which tells a bad deploy from the errors of every day.
    #[must_use]
    pub fn peak(&self) -> Option<StoredCount> {
        self.hours.iter().copied().max_by_key(|hour| hour.keys)
    }
}

/// The errors and redirects that were stored or replayed in the last day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReplayedErrorList {
    /// Sudden bursts first, then those with the most replays.
    pub errors: Vec<ListedError>,
    /// Whether the list is full, so that the oldest may be missing.
    pub is_cut: bool,
}
