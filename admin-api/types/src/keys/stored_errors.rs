//! Error responses that are stored as a key's result, so that each retry gets them again.

use serde::{Deserialize, Serialize};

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
    /// How many requests got this status in a sudden run within the last hour. 0 if there was no run, or if an
    /// operator has let its keys run again.
    #[serde(default)]
    pub run: u64,
    /// When the first replay came. Without replays, the same as `last_at_us`.
    pub first_at_us: u64,
    /// When a client last got this status, as a replay or in a run.
    pub last_at_us: u64,
    /// When an operator let such keys run again, if no retry has got the status since.
    pub rerun_at_us: Option<u64>,
    /// Whether keys with this status can run again.
    pub can_rerun: bool,
    /// Whether you have to name the `Location` for that.
    pub needs_location: bool,
}

/// The stored errors and redirects that were replayed in the last day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReplayedErrorList {
    /// Sudden runs first, then the most frequent.
    pub errors: Vec<ReplayedError>,
    /// Whether the list is full, so that those with the oldest replays may be missing.
    pub is_cut: bool,
}
