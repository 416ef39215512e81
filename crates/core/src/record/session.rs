//! What is stored for a login session, under a rule with `one_at_a_time`. `transition::session` has
//! the rules.
//!
//! A session's requests have no key, and take turns. A request has an *unseen end* if no response
//! came, so the service may still work on it. It then *locks* the session for a while. A *cooldown*
//! is the time after a possible payment in which the session's next request is refused. *Guests*
//! are customers who share one session value, and differ only in their other cookies.

use std::time::Duration;

use super::attempts::SERVICE_WORKS;
pub use super::subject::{CookieDigest, SessionRequest};
use super::{ExecutionId, Fence, Record, Sealed, State, Subject, SubjectKind};
use crate::fingerprint::Candidate;
use crate::time::StoreTime;

/// How long a login session's record stays after its request has ended. Only requests that
/// already wait still need the response.
pub const KEPT: Duration = Duration::from_mins(1);

/// A success within this time after an unseen end may be a second payment.
const UNSEEN_KEPT: Duration = Duration::from_hours(1);

/// A customer who has seen an error tries again soon. So a success until this long after the
/// cooldown counts as a repeat of a request with an unknown outcome.
const NEXT_TRY: Duration = Duration::from_mins(5);

/// The response to an earlier request of a login session, kept for a double click that may still be
/// waiting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answered {
    /// The request's fingerprint.
    pub candidate: Candidate,
    /// The request's response.
    pub outcome: Sealed,
    /// When the response was stored.
    pub at: StoreTime,
}

/// An earlier request of a session that may have paid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// The request's execution.
    pub execution: ExecutionId,
    /// The request's fencing token, which is also the time at which it began.
    pub fence: Fence,
    /// When the response came, or when the gateway lost contact.
    pub at: StoreTime,
    /// See [`SessionRequest::guest`].
    pub guest: Vec<u64>,
    /// The cookies that the response has set or deleted.
    pub set_cookies: Vec<CookieDigest>,
    /// When the request's cooldown ends. 0 if its rule has none.
    pub cooldown_until: StoreTime,
    /// Set if nobody has seen the request's end, or its response does not say whether it has paid.
    pub unknown: Option<Unknown>,
}

/// A request that the service may still be working on, or may have charged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unknown {
    /// The request's id in the gateway's log.
    pub request_id: String,
    /// Until when the session's next request waits. `None` after a response, because the service's
    /// work has ended.
    pub locked_until: Option<StoreTime>,
    /// The fencing token of the session's next success, which may have paid a second time.
    pub repeated_by: Option<Fence>,
}

impl Unknown {
    /// The `locked_until` of a request that an operator has released, or has called failed. It
    /// locks nothing, but still counts as an unseen end.
    pub(crate) const RELEASED: Option<StoreTime> = Some(StoreTime(0));

    /// Whether a later success raises an alarm. It does so only if nobody has seen this request's
    /// end and no operator has released it: most errors that a shop returns have charged nothing.
    pub(crate) fn is_alarming(&self) -> bool {
        self.locked_until.is_some() && self.locked_until != Self::RELEASED
    }

    pub(crate) fn new(subject: &Subject, locked_until: Option<StoreTime>) -> Self {
        Self { request_id: subject.request_id.clone(), locked_until, repeated_by: None }
    }
}

impl Ended {
    /// Whether no response came for this request.
    pub(crate) fn is_unseen(&self) -> bool {
        self.unknown.as_ref().is_some_and(|unknown| unknown.locked_until.is_some())
    }

    /// Whether the request `later` can be from the same customer as this one. That is ruled out
    /// only if both are from guests, and their cookies differ.
    pub(crate) fn concerns(&self, later: &SessionRequest) -> bool {
        self.guest.is_empty()
            || later.guest.is_empty()
            || self.guest.iter().any(|digest| later.guest.contains(digest))
    }

    /// Whether this request's unseen end still keeps the customer's next request waiting at `now`.
    pub(crate) fn locks_at(&self, now: StoreTime) -> bool {
        let locked_until = self.unknown.as_ref().and_then(|unknown| unknown.locked_until);
        locked_until.is_some_and(|until| now <= until)
    }

    /// Whether the response has changed or deleted a cookie that `later` carries.
    pub(crate) fn outdates(&self, later: &SessionRequest) -> bool {
        self.set_cookies.iter().any(|set| {
            later.cookies.iter().any(|carried| carried.name == set.name)
                && !later.cookies.contains(set)
        })
    }

    /// Until when the session remembers this request. After an unknown outcome, that includes the
    /// time in which the customer may try again.
    pub(crate) fn kept_until(&self) -> StoreTime {
        let kept = if self.is_unseen() { UNSEEN_KEPT } else { KEPT };
        let retention_ends_at = self.at.plus(kept);

        let next_try = if self.unknown.is_some() { NEXT_TRY } else { Duration::ZERO };
        let next_try_ends_at = self.at.max(self.cooldown_until).plus(next_try);

        retention_ends_at.max(next_try_ends_at)
    }
}

impl Subject {
    /// What the gateway says about a session's request. A key or an order has the defaults.
    #[must_use]
    pub fn session_request(&self) -> &SessionRequest {
        static PLAIN: SessionRequest = SessionRequest {
            cooldown: Duration::ZERO,
            guest: Vec::new(),
            cookies: Vec::new(),
            set_cookies: Vec::new(),
            stranger_keys_max: None,
            names_success: false,
        };
        match &self.kind {
            SubjectKind::Session(request) => request,
            SubjectKind::Key | SubjectKind::Order { .. } => &PLAIN,
        }
    }

    /// Whether the request's rule has `cooldown_s`.
    #[must_use]
    pub fn has_cooldown(&self) -> bool {
        self.session_request().cooldown > Duration::ZERO
    }
}

impl Record {
    /// The stored earlier requests of a session that may have paid, oldest first.
    pub(crate) fn ended(&self) -> &[Ended] {
        self.trail.as_ref().map_or(&[], |trail| &trail.ended)
    }

    /// When a session is done with its latest request. That also unlocks it if nobody has seen the
    /// request's end.
    #[must_use]
    pub fn session_ends_at(&self) -> StoreTime {
        match self.state {
            State::InProgress { lease_until, .. } => lease_until.plus(SERVICE_WORKS),
            // A request in observe mode has an unknown outcome. Under enforcement it would still
            // block the session.
            State::Retryable { unknown: true, .. } => self.changed_at.plus(SERVICE_WORKS),
            State::Completed { .. } | State::Retryable { .. } | State::Held { .. } => {
                self.changed_at.plus(KEPT.max(self.subject.session_request().cooldown))
            }
        }
    }

    /// Whether this is a session that stays taken, because nobody has seen the end of its request.
    #[must_use]
    pub fn has_unseen_end(&self, now: StoreTime) -> bool {
        let State::InProgress { lease_until, .. } = self.state else { return false };
        // Either the gateway is lost, or it has reported that no response came.
        self.subject.is_session()
            && (lease_until <= now || self.ended().iter().any(|ended| ended.fence == self.fence))
    }

    /// When the session's record may be deleted: after its latest request and all earlier ones have
    /// stopped mattering.
    pub(crate) fn session_expires_at(&self) -> StoreTime {
        let mut end = self.session_ends_at();
        if let State::InProgress { lease_until, .. } = self.state {
            // A lost gateway reports nothing, so only the state says that nobody saw this request's
            // end.
            let cooldown = self.subject.session_request().cooldown;
            end = lease_until.plus(UNSEEN_KEPT.max(cooldown.saturating_add(NEXT_TRY)));
        }
        self.ended().iter().map(Ended::kept_until).fold(end, StoreTime::max)
    }

    /// Whether this is a session that has ended, and is only kept for its earlier requests.
    /// Operators do not see it.
    #[must_use]
    pub fn is_past_session(&self, now: StoreTime) -> bool {
        self.subject.is_session() && now > self.session_ends_at()
    }
}
