//! The types for an operator's change to a key: release it (let a retry run), record its result,
//! delete it, delay its expiry, or reopen an order so that it can be paid again.

use latchkey_api::audit::Action;
use latchkey_api::keys::operations::{SeenKey, Selected};
use latchkey_core::doubt::Decision;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{Outcome, Record, Subject};
use latchkey_state::StoreError;
use latchkey_state::endpoint::STORE_TIMEOUT;

use super::grounds::Grounds;
use crate::auth::Actor;
use crate::http::problem::ApiResult;
use crate::keys::names::identity;

/// What an operator does to one or several keys.
pub(super) struct Command {
    pub(super) reason: String,
    pub(super) what: What,
}

/// Who asks for a change, and why.
#[derive(Clone, Copy)]
pub(crate) struct Requester<'a> {
    pub(crate) actor: &'a Actor,
    pub(crate) reason: &'a str,
}

/// A key, in the version that the operator saw.
#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) identity: Identity,
    pub(crate) seen: SeenKey,
    /// The id of the proposal that they saw, or empty for none. `None` if they have not looked.
    pub(crate) proposal: Option<String>,
}

impl Target {
    /// The key as `record` has it.
    pub(crate) const fn of(identity: Identity, record: &Record) -> Self {
        let seen = SeenKey { fence: record.fence.0, revision: record.revision };
        Self { identity, seen, proposal: None }
    }

    /// The key that a request names.
    pub(crate) fn selected(key: Selected) -> ApiResult<Self> {
        Ok(Self { identity: identity(&key.identity)?, seen: key.seen, proposal: key.proposal })
    }
}

/// A change to a key.
///
/// `force` allows it while the key's request is running. `grounds` says what the decision rests on,
/// such as a provider's file, and so which doubts (facts that speak against it) may be overridden.
pub(crate) enum What {
    /// Lets the next retry run.
    Release { force: bool, grounds: Grounds },
    /// Records `outcome` as the result that retries get.
    Resolve { outcome: Outcome, force: bool, grounds: Grounds },
    /// Deletes a key that is finished or waits for a retry.
    Forget { grounds: Grounds },
    /// Keeps the key from expiring for this many days.
    Keep { days: u32 },
    /// Marks an order's pending payment as failed. The service knows that payment by
    /// `upstream_key`, and `fence` names the latest attempt that it has seen.
    Reopen { upstream_key: String, fence: Option<u64> },
}

impl What {
    /// Its name in the audit log, and whether it also changes keys with a running request.
    pub(super) const fn action(&self) -> (Action, bool) {
        match self {
            Self::Release { force, .. } => (Action::Release, *force),
            Self::Resolve { force, .. } => (Action::Resolve, *force),
            Self::Forget { .. } => (Action::Forget, false),
            Self::Keep { .. } => (Action::Keep, false),
            Self::Reopen { .. } => (Action::Reopen, false),
        }
    }

    /// The result that a resolution records. `None` for any other change.
    pub(crate) const fn outcome(&self) -> Option<&Outcome> {
        match self {
            Self::Resolve { outcome, .. } => Some(outcome),
            Self::Release { .. }
            | Self::Forget { .. }
            | Self::Keep { .. }
            | Self::Reopen { .. } => None,
        }
    }

    /// What the decision rests on. `None` for changes that are not checked for doubts.
    pub(super) const fn grounds(&self) -> Option<&Grounds> {
        match self {
            Self::Release { grounds, .. }
            | Self::Resolve { grounds, .. }
            | Self::Forget { grounds } => Some(grounds),
            Self::Keep { .. } | Self::Reopen { .. } => None,
        }
    }

    /// The decision that doubts are checked against. Any change that records no result counts as a
    /// release: deleting a key lets its request run again, too.
    pub(super) fn decision(&self, subject: &Subject) -> Decision {
        self.outcome().map_or(Decision::Release, |outcome| {
            Decision::Resolve(subject.kind_of_supplied(outcome).unwrap_or_default())
        })
    }
}

/// The error if the store does not answer a command in time.
pub(super) fn late() -> StoreError {
    StoreError::Late(format!("no answer within {} s", STORE_TIMEOUT.as_secs()))
}
