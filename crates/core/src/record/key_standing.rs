//! Whether a key's request has taken effect: running, succeeded, declined and so on.
//! [`crate::standing`] derives this value. Clients get it, and the index of keys by label stores
//! it.

use serde::{Deserialize, Serialize};

/// The status by which clients know a pending result.
pub const PENDING_STATUS: u16 = 202;

/// Whether a key's request has taken effect, judged by all its attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    /// The key's request is running.
    Running,
    /// The key's request may have had an effect.
    Unknown,
    /// The key's request has had no effect, and a retry may run.
    WaitsForRetry,
    /// The key's request has succeeded.
    Succeeded,
    /// The key's request has had no effect, and will not run.
    Declined,
}

/// What a client learns about its key: whether the request has taken effect, and its HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyStanding {
    /// Whether the request has taken effect. Only after [`Standing::Declined`] is it safe to use a
    /// new key.
    pub standing: Standing,
    /// The status of the key's result, or else of its last attempt. A pending result always
    /// has 202.
    pub status: Option<u16>,
}

impl Standing {
    /// The variant's name in responses and in the admin API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Unknown => "unknown",
            Self::WaitsForRetry => "waits_for_retry",
            Self::Succeeded => "succeeded",
            Self::Declined => "declined",
        }
    }

    /// What is known about the key's request once its record has expired or is deleted.
    #[must_use]
    pub const fn without_record(self) -> Self {
        match self {
            Self::Running | Self::Unknown => Self::Unknown,
            // Nothing has had an effect, and a later request would count as a new key.
            Self::WaitsForRetry | Self::Declined => Self::Declined,
            Self::Succeeded => Self::Succeeded,
        }
    }
}
