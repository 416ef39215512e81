//! What is stored for a login session, under a rule with `one_at_a_time`. `transition::session` has the rules.

use super::attempts::SERVICE_WORKS_US;
use super::{Record, Sealed, State};
use crate::fingerprint::Candidate;
use crate::time::StoreTime;

/// How long a login session's record stays after its request has ended, in µs. Only requests that
/// already wait still need the response.
pub const KEPT_US: u64 = 60_000_000;

/// The response to an earlier request of a login session, kept for a double click that may still be waiting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answered {
    /// The request's fingerprint.
    pub candidate: Candidate,
    /// The request's response.
    pub outcome: Sealed,
    /// When the response was stored.
    pub at: StoreTime,
}

impl Record {
    /// When a login session's record expires. That also unlocks the session if nobody has seen the end of its request.
    pub(crate) fn session_expires_at(&self) -> StoreTime {
        match self.state {
            State::InProgress { lease_until, .. } => lease_until.plus(SERVICE_WORKS_US),
            // A request in observe mode has an unknown outcome. Under enforcement it would still block the session.
            State::Retryable { unknown: true, .. } => self.changed_at.plus(SERVICE_WORKS_US),
            State::Completed { .. } | State::Retryable { .. } | State::Held { .. } => {
                self.changed_at.plus(KEPT_US)
            }
        }
    }
}
