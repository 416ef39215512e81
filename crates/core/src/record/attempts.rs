//! What is known about each attempt of a key. From that, [`crate::standing`] decides whether the
//! key took effect.
//!
//! An *attempt* is one request that a gateway sends to the service for the key. A *late answer* is
//! a response that comes after the gateway's timeout. A key is *held* while its outcome is unknown
//! and its retries are blocked. A *label* is the user's name for an operation, such as an order
//! number, which several keys can share.

use std::time::Duration;

use crate::record::{Fence, HISTORY_MAX};
use crate::time::StoreTime;

/// How long a service may go on working on a request after the last contact.
pub const SERVICE_WORKS: Duration = Duration::from_mins(5);

/// Whether one attempt has taken effect at the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Fate {
    /// The attempt may still be running. After [`Attempt::may_run_until`], this means the same as
    /// `Unknown`.
    MayRun,
    /// The attempt was never sent, or the service has turned it away before any work.
    NoEffect,
    /// The service has refused the attempt for good.
    Declined,
    /// The attempt may have done a part of the work, and the service has asked for another request
    /// with the same key.
    Partial,
    /// The attempt has ended, and may have had an effect.
    Unknown,
    /// The attempt has succeeded. That never changes.
    Succeeded,
}

/// What its gateway has reported about an attempt's call to the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Call {
    /// The gateway has not reported how the call ended: it lost its lease, or the key changed state
    /// first.
    Unreported,
    /// The call has timed out, and the gateway listens for a late response.
    Open {
        /// When the gateway hangs up.
        until: StoreTime,
    },
    /// The call has timed out, and the gateway has hung up.
    HungUp,
    /// The call has ended with a response, or has broken.
    Ended,
}

/// Who has said that an attempt has had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClearedBy {
    /// An operator, who has released the key or resolved it as failed.
    Operator,
    /// The service has declared that the attempt had no effect, and has promised that it never
    /// will.
    Service,
}

/// One attempt of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Attempt {
    /// The attempt's fencing token: a number that rises with each attempt of the key.
    pub fence: Fence,
    /// The attempt's number, from 1. 0 if that is not known.
    pub number: u32,
    /// Whether the attempt has taken effect, according to its gateway, or to the service when it
    /// was asked.
    pub fate: Fate,
    /// The status of the response that the attempt's gateway has got.
    pub status: Option<u16>,
    /// What the attempt's gateway has reported about its call to the service, such as a timeout.
    pub call: Call,
    /// When the attempt's gateway last reported or lost its lease, or when the service said "done".
    pub at: StoreTime,
    /// Who has declared that the attempt had no effect. That overrides the effect recorded in
    /// `fate`. A later success unsets this field.
    pub cleared_by: Option<ClearedBy>,
    /// The HTTP status that the service reported when it was asked about this attempt, and
    /// confirmed it as done. `None` if the service has not said so, or reported that it had refused
    /// the request.
    pub said_done: Option<u16>,
    /// Whether the attempt's response contradicted the key's result at that time, or the service's
    /// "not done".
    pub contradicts_result: bool,
}

/// The attempts of a key that are not currently in progress, oldest first. A first attempt that
/// completes its key needs no entry, because the record's state already describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attempts {
    list: Vec<Attempt>,
    /// Whether the key was ever held. If so, each further attempt first checks whether another key
    /// with its label has paid.
    pub was_held: bool,
    /// When an operator released the key although other keys with its label may have paid. Only
    /// what they do after this time can block the key's retry. 0 if no operator has done so.
    pub other_keys_accepted_at: StoreTime,
}

impl Fate {
    /// Whether money may have moved.
    #[must_use]
    pub const fn may_have_acted(self) -> bool {
        !matches!(self, Self::NoEffect | Self::Declined)
    }

    /// Whether the attempt may have done all the work, so that a retry would be a duplicate.
    #[must_use]
    pub const fn may_be_success(self) -> bool {
        matches!(self, Self::MayRun | Self::Unknown | Self::Succeeded)
    }
}

impl Call {
    /// Ranks how far the call to the service has progressed. A gateway's updates can be repeated
    /// and reordered, so an update applies only if it ranks higher than the stored state.
    pub(crate) const fn progress(self) -> u8 {
        match self {
            Self::Unreported => 0,
            Self::Open { .. } => 1,
            Self::HungUp | Self::Ended => 2,
        }
    }
}

impl Attempt {
    /// An attempt whose gateway has not reported its end. `at` is the last contact with that
    /// gateway.
    #[must_use]
    pub const fn unreported(fence: Fence, number: u32, at: StoreTime) -> Self {
        Self {
            fence,
            number,
            fate: Fate::MayRun,
            status: None,
            call: Call::Unreported,
            at,
            cleared_by: None,
            said_done: None,
            contradicts_result: false,
        }
    }

    /// Whether the service has answered "not done", and so promised that this attempt never takes
    /// effect. This is not the opposite of [`Call::Open`]: a closed attempt's call can be open.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.cleared_by == Some(ClearedBy::Service)
    }

    /// Until when the attempt's gateway waits for a response after the timeout, if that response
    /// can still matter.
    #[must_use]
    pub fn listens_until(&self) -> Option<StoreTime> {
        match self.call {
            Call::Open { until } if !self.is_closed() => Some(until),
            Call::Open { .. } | Call::Unreported | Call::HungUp | Call::Ended => None,
        }
    }

    /// Until when the service may still be working on this attempt. An operator's release does not
    /// shorten this time.
    #[must_use]
    pub fn may_run_until(&self) -> Option<StoreTime> {
        if self.fate != Fate::MayRun || self.is_closed() {
            return None;
        }
        let last_contact = self.listens_until().unwrap_or(self.at);
        Some(last_contact.plus(SERVICE_WORKS))
    }

    /// Whether the gateway's call may still be open, even after the service has reported the
    /// attempt as not done.
    ///
    /// If so, the gateway that gets a retry first looks for that call among its own, and does not
    /// send the retry if it finds the call.
    ///
    /// False if an operator has accepted that risk, by declaring that an attempt which may still
    /// run had no effect. That exception lasts only until [`Self::may_run_until`]. After that, only
    /// the state of the call decides.
    #[must_use]
    pub fn may_be_open(&self, now: StoreTime) -> bool {
        let is_accepted = self.cleared_by == Some(ClearedBy::Operator)
            && self.may_run_until().is_some_and(|until| until > now);
        matches!(self.call, Call::Unreported | Call::Open { .. }) && !is_accepted
    }

    /// Whether the gateway has stopped waiting for the service, or a proxy behind the gateway has
    /// said so.
    #[must_use]
    pub const fn has_timed_out(&self) -> bool {
        // Cloudflare's 524 means the same as 504.
        matches!(self.call, Call::Open { .. } | Call::HungUp)
            || matches!(self.status, Some(504 | 524))
    }

    /// The attempt's effect, or `NoEffect` if an operator or the service has declared that it had
    /// none.
    #[must_use]
    pub const fn counted_fate(&self) -> Fate {
        if self.cleared_by.is_some() { Fate::NoEffect } else { self.fate }
    }

    /// A sort key that says how much the attempt matters. The strongest criterion comes first.
    fn importance(&self) -> impl Ord + use<> {
        (
            self.fate == Fate::Succeeded,
            self.contradicts_result,
            self.counted_fate().may_be_success(),
            self.counted_fate().may_have_acted(),
        )
    }
}

impl Attempts {
    /// The attempts, oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Attempt> {
        self.list.iter()
    }

    /// The attempt with this fencing token.
    #[must_use]
    pub fn get(&self, fence: Fence) -> Option<&Attempt> {
        self.list.iter().find(|attempt| attempt.fence == fence)
    }

    /// Adds `attempt` to the key's history, or replaces the attempt with the same fencing token. At
    /// [`HISTORY_MAX`] attempts, evicts the least important one, oldest first.
    pub fn put(&mut self, attempt: Attempt) {
        self.remove(attempt.fence);

        if self.list.len() >= HISTORY_MAX
            && let Some(evicted) = self.list.iter().min_by_key(|listed| listed.importance())
        {
            self.remove(evicted.fence);
        }

        let index = self.list.partition_point(|earlier| earlier.fence < attempt.fence);
        self.list.insert(index, attempt);
    }

    pub(crate) fn remove(&mut self, fence: Fence) {
        self.list.retain(|attempt| attempt.fence != fence);
    }

    /// Overwrites the recorded effect of the `chosen` attempts with `fate`.
    pub(crate) fn set_fate(&mut self, fate: Fate, chosen: impl Fn(&Attempt) -> bool) {
        for attempt in self.list.iter_mut().filter(|attempt| chosen(attempt)) {
            attempt.fate = fate;
        }
    }

    /// Notes that `who` has said that the `chosen` attempts have had no effect. An operator's word
    /// does not replace the service's promise.
    pub(crate) fn clear(&mut self, who: ClearedBy, chosen: impl Fn(&Attempt) -> bool) {
        for attempt in &mut self.list {
            if chosen(attempt) && !attempt.is_closed() {
                attempt.cleared_by = Some(who);
            }
        }
    }
}
