//! Why a run of a task has failed.

use std::time::Duration;

use latchkey_state::StoreError;

/// The log gets the message, and the metrics get only the kind.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct TaskError {
    pub(crate) kind: ErrorKind,
    pub(crate) message: String,
}

/// The values of the label `kind`. `docs/metrics.md` lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorKind {
    StoreDown,
    /// The store, or the whole run, exceeded its time limit.
    StoreLate,
    StoreBusy,
    StoreDamaged,
    /// An entry is damaged, or a newer version wrote it.
    UnreadableEntry,
    /// A file of the server's settings is missing or invalid.
    InvalidFile,
    /// Only the log says more.
    Other,
}

impl ErrorKind {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::StoreDown => "store_down",
            Self::StoreLate => "store_late",
            Self::StoreBusy => "store_busy",
            Self::StoreDamaged => "store_damaged",
            Self::UnreadableEntry => "unreadable_entry",
            Self::InvalidFile => "invalid_file",
            Self::Other => "other",
        }
    }

    /// Whether tasks get this kind of error while the whole store is out of service.
    pub(super) const fn can_be_outage(self) -> bool {
        !matches!(self, Self::UnreadableEntry | Self::InvalidFile | Self::Other)
    }
}

impl TaskError {
    pub(crate) fn timeout(limit: Duration) -> Self {
        let message = format!("no answer within {} ms", limit.as_millis());
        Self { kind: ErrorKind::StoreLate, message }
    }
}

impl From<StoreError> for TaskError {
    fn from(error: StoreError) -> Self {
        let kind = match error {
            StoreError::Down(_) | StoreError::Unfit(_) | StoreError::Absent => ErrorKind::StoreDown,
            StoreError::Late(_) => ErrorKind::StoreLate,
            StoreError::Busy(_) => ErrorKind::StoreBusy,
            StoreError::Damaged(_) => ErrorKind::StoreDamaged,
            StoreError::Unreadable(_) => ErrorKind::UnreadableEntry,
        };
        Self { kind, message: error.to_string() }
    }
}
