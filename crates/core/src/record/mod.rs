//! The *record*: what the store has for one idempotency key.
//!
//! An *execution* is a gateway's work on one request. It *claims* the key, and then owns it for a
//! *lease*, which it renews. `hold` is the setting that forbids a retry after an unknown
//! (ambiguous) outcome.
//!
//! ```text
//!            claim                complete
//!  absent ----------> in progress ----------> completed
//!                      ^   |  |
//!                claim |   |  | fail(ambiguous) under hold, or a lease lost under hold
//!                      |   |  v
//!              retryable <-+ held       (an operator releases or resolves a held record)
//!                        fail
//! ```
//!
//! A record is absent again when its retention ends. *Lost* is not a state: it means in progress
//! after the lease has ended. The next operation finds that.

pub mod attempts;
pub mod counter;
pub(crate) mod execution;
pub(crate) mod final_kind;
mod history;
pub mod journal;
pub mod key_standing;
pub mod order;
pub(crate) mod outcome;
pub mod placeholder;
pub(crate) mod redirect;
pub mod session;
mod strangers;
pub(crate) mod subject;
pub(crate) mod terms;
mod trail;

pub use execution::{ExecutionId, Fence};
pub use final_kind::FinalKind;
pub use history::{HISTORY_MAX, History, Past};
pub use latchkey_basics::success;
pub use outcome::{Outcome, Response, Sealed};
pub use redirect::{LocationDigest, Redirect};
pub use strangers::Strangers;
pub use subject::{Subject, SubjectKind, mask};
pub use terms::{OnAmbiguous, Terms};
pub use trail::{HOPS_MAX, Hop, Trail};

use std::time::Duration;

use crate::fingerprint::Candidate;
use crate::time::StoreTime;
use attempts::Attempts;
use journal::Journal;
use order::Try;

/// A record can be deleted this long after it last changed. Servers' clocks differ by less, so the
/// key's next fencing token, which comes from the clock, is above the last one.
pub const REST: Duration = Duration::from_secs(5);

/// Who completed a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompletedBy {
    /// This execution has reported the outcome.
    Execution(ExecutionId),
    /// An operator has resolved the key.
    Operator,
}

/// The stored state of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// How operators identify the key.
    pub subject: Subject,
    /// The key's state.
    pub state: State,
    /// The fingerprint of the request that owns the key, and the upstream's idempotency key from
    /// the first claim.
    pub candidate: Candidate,
    /// The rule's settings that apply to this key.
    pub terms: Terms,
    /// The latest execution to claim.
    pub execution: ExecutionId,
    /// The gateway that runs or ran the latest execution.
    pub gateway: String,
    /// The latest execution's fencing token, which rises with each claim.
    pub fence: Fence,
    /// The latest execution's number, from 1.
    pub attempt: u32,
    /// How many executions have reached the service since an operator last released the key, apart
    /// from those that the service turned away.
    pub sent: u32,
    /// What the key's attempts have done.
    pub attempts: Attempts,
    /// Earlier executions, oldest first, and the present one if it is a suspected duplicate.
    pub history: History,
    /// Starts at 1, and rises with every transition except an extension of the lease or of the
    /// retention. An operator's change must match both fencing token and revision. That pair never
    /// repeats: a new record has a higher token, and a record restored after data loss takes its
    /// revision from the clock.
    pub revision: u64,
    /// When the key was first claimed.
    pub created_at: StoreTime,
    /// When the last transition was.
    pub changed_at: StoreTime,

    // Redirects and sessions.
    /// The key's redirects, and whether other requests are barred from taking the key. `None` if
    /// the record was restored after data loss, or an older version wrote it. Then no other request
    /// can take the key.
    pub trail: Option<Trail>,

    // Operators' decisions, and questions to the service.
    /// The time until which an operator has asked to keep the key. 0 if nobody has.
    pub kept_until: StoreTime,
    /// How many of the `sent` attempts the service has closed: it has promised that they never take
    /// effect. They do not count towards `attempts_max`.
    pub closed: u32,

    // Orders.
    /// Set if this is the record of an [order], or of one key that has tried to pay it.
    pub of_order: Option<Box<Try>>,

    // Observe mode.
    /// The key's latest requests in observe mode. Set only if such a request made the last change.
    pub journal: Option<Box<Journal>>,
}

/// The state of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// An execution owns the key.
    InProgress {
        /// When the execution claimed.
        claimed_at: StoreTime,
        /// Until when the execution's claim holds.
        lease_until: StoreTime,
    },
    /// The outcome is final.
    Completed {
        /// The key's result, encrypted.
        outcome: Sealed,
        /// Who has completed the record.
        by: CompletedBy,
    },
    /// The last attempt failed in a way that may be retried, or an operator released the key.
    Retryable {
        /// The upstream's last status, if it gave one.
        last_status: Option<u16>,
        /// No retry runs before this time.
        not_before: StoreTime,
        /// Whether the last execution may still have succeeded.
        unknown: bool,
        /// Whether an operator released the key.
        released: bool,
    },
    /// The outcome is unknown, and the rule forbids a retry until an operator or the service
    /// decides.
    Held {
        /// The upstream's last status, if it gave one.
        last_status: Option<u16>,
        /// Whether retries are blocked because the lease expired. If so, the gateway may still
        /// report the outcome.
        lost_lease: bool,
    },
}

impl Record {
    /// When the current lease ends. `None` without a lease.
    ///
    /// `resumed_at` is the end of the store's last outage, or 0. After an outage, the owner has one
    /// whole lease to come back. No request takes over a login session's lock, so that lease lasts
    /// until the session ends.
    #[must_use]
    pub fn lease_until(&self, resumed_at: StoreTime) -> Option<StoreTime> {
        match &self.state {
            State::InProgress { .. } if self.subject.is_session() => {
                // The session includes its last µs, and a lease does not include its end.
                Some(self.session_ends_at().plus(Duration::from_micros(1)))
            }
            State::InProgress { lease_until, .. } => {
                Some((*lease_until).max(resumed_at.plus(self.terms.lease)))
            }
            State::Completed { .. } | State::Retryable { .. } | State::Held { .. } => None,
        }
    }

    /// How long the owner's lease has left at `now`. Outages do not extend it.
    #[must_use]
    pub fn lease_left(&self, now: StoreTime) -> Duration {
        if let State::InProgress { lease_until, .. } = self.state
            && self.subject.is_session()
        {
            return lease_until.since(now);
        }
        // 0 stands for "no outage".
        self.lease_until(StoreTime(0)).map_or(Duration::ZERO, |until| until.since(now))
    }

    /// Whether an unknown outcome blocks retries: the key is held, or its lease has expired under
    /// `hold` or `ask`.
    #[must_use]
    pub fn needs_decision(&self, now: StoreTime, resumed_at: StoreTime) -> bool {
        let is_lost = self.lease_until(resumed_at).is_some_and(|until| until <= now);
        matches!(self.state, State::Held { .. }) || (is_lost && self.terms.on_ambiguous.holds())
    }

    /// When the latest attempt began. Its fencing token is that time, or a little later.
    #[must_use]
    pub fn attempt_began_at(&self) -> StoreTime {
        StoreTime(self.fence.0).min(self.changed_at).max(self.created_at)
    }

    /// Whether the key has no final outcome yet.
    #[must_use]
    pub fn unresolved(&self) -> bool {
        match self.state {
            State::InProgress { .. } | State::Retryable { .. } | State::Held { .. } => true,
            State::Completed { .. } => false,
        }
    }

    /// Whether an operator has asked to keep the key.
    pub(crate) fn is_kept(&self) -> bool {
        self.kept_until != StoreTime(0)
    }

    /// Whether the key has no result, and no further attempt may begin.
    #[must_use]
    pub fn has_used_all_attempts(&self) -> bool {
        self.unresolved() && self.sent.saturating_sub(self.closed) >= self.terms.attempts_max
    }
}
