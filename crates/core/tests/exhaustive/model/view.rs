//! The simulated operator's snapshot of a record, and the change that the operator requests.

use super::message::Clock;
use super::packed::{Packed, PackedState};
use super::time::PackedFence;

/// The record as the operator last saw it, which may be stale.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct View {
    pub(super) fence: PackedFence,
    pub(super) revision: u16,
    pub(super) execution: u8,
    pub(super) state: Shown,
}

/// A record's state, as the operator sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Shown {
    #[default]
    InProgress,
    Completed,
    Retryable,
    Held,
}

/// An operator's change on its way to the store. A server has computed it from `clock`, and from the record that
/// the store has now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Acting {
    pub(super) act: Act,
    pub(super) clock: Clock,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Act {
    Release {
        force: bool,
    },
    Resolve {
        force: bool,
    },
    /// Resolves the key as failed. Only in scenarios whose service can decline.
    Decline,
    Delete,
}

pub(super) const ACTS: [Act; 5] = [
    Act::Release { force: false },
    Act::Release { force: true },
    Act::Resolve { force: false },
    Act::Resolve { force: true },
    Act::Delete,
];

// === impl View ===

impl View {
    pub(super) fn of(record: &Packed) -> Self {
        let state = match record.state {
            PackedState::InProgress { .. } => Shown::InProgress,
            PackedState::Completed { .. } => Shown::Completed,
            PackedState::Retryable { .. } => Shown::Retryable,
            PackedState::Held { .. } => Shown::Held,
        };
        let Packed { fence, revision, execution, .. } = *record;
        Self { fence, revision, execution, state }
    }
}
