//! Derives a key's standing, such as succeeded, declined or unknown, from the results of all its
//! attempts.
//!
//! Each attempt has a [`Fate`]. [`Fate::of_result`] and [`Fate::of_failure`] read it from the
//! attempt's report, and [`Standing::of`] derives the key's standing from all of them:
//!
//! * **A known success outranks every failure**, whichever attempt or source it comes from.
//! * **A failure speaks only for its own attempt.** Attempt 1 times out, and attempt 2 gets 422.
//!   That may be the refusal of a duplicate, so the key stays unknown. The same goes after a step
//!   that may have charged. Only a 402, or a service that says `declined`, speaks for the whole
//!   key.
//! * **An attempt whose end nobody has seen may still run**, for five minutes from the last
//!   contact.
//!
//! Used by transitions, questions to the service, operator warnings, labels, responses and the
//! admin API.

use crate::operation::FailKind;
use crate::record::attempts::{Attempt, Fate, SERVICE_WORKS};
use crate::record::key_standing::{KeyStanding, PENDING_STATUS, Standing};
use crate::record::{CompletedBy, FinalKind, Record, Sealed, State};
use crate::time::StoreTime;

/// After a 500, the attempt has ended. Other unclear statuses may come from a proxy while the
/// service is still working.
const INTERNAL_ERROR: u16 = 500;

impl Fate {
    /// Whether an attempt has taken effect, given the `kind` of its final response.
    #[must_use]
    pub const fn of_result(kind: FinalKind) -> Self {
        match kind {
            FinalKind::Succeeded | FinalKind::Pending => Self::Succeeded,
            FinalKind::Declined | FinalKind::Refused => Self::Declined,
            FinalKind::Moved => Self::NoEffect,
            FinalKind::Redirected | FinalKind::Unclear => Self::Unknown,
        }
    }

    /// What an attempt without a final response has done.
    #[must_use]
    pub fn of_failure(kind: FailKind, status: Option<u16>) -> Self {
        match kind {
            FailKind::NeverSent | FailKind::NotDone | FailKind::NeedsHeader => Self::NoEffect,
            FailKind::SendAgain => Self::Partial,
            FailKind::Ambiguous if status == Some(INTERNAL_ERROR) => Self::Unknown,
            FailKind::Ambiguous | FailKind::Unavailable => Self::MayRun,
        }
    }
}

impl Standing {
    /// Unknown instead of running, if the gateway of `record` is lost. The record itself stays in
    /// progress until a retry finds it. `resumed_at` is the end of the store's last outage.
    #[must_use]
    pub fn unless_lost(self, record: &Record, now: StoreTime, resumed_at: StoreTime) -> Self {
        let is_lost = record.lease_until(resumed_at).is_some_and(|until| until <= now)
            || record.has_unseen_end(now);
        if self == Self::Running && is_lost { Self::Unknown } else { self }
    }

    /// Whether the request of the key with this `record` has taken effect, judged by all its
    /// attempts.
    #[must_use]
    pub fn of(record: &Record) -> Self {
        if record.known_success().is_some() {
            return Self::Succeeded;
        }

        match &record.state {
            State::InProgress { .. } => Self::Running,
            State::Held { .. } => Self::Unknown,
            State::Retryable { .. } => Self::without_result(record.may_have_succeeded()),
            State::Completed { outcome, .. } if outcome.is_success() => Self::Succeeded,
            // An operator's result speaks for all attempts of the key.
            State::Completed { outcome, by: CompletedBy::Operator } => {
                let other_may_have_acted = false;
                Self::with_result(outcome.kind, other_may_have_acted)
            }
            // Older server versions could store an earlier attempt's failure as the key's result.
            // The latest attempt's outcome is then unknown.
            State::Completed { by: CompletedBy::Execution(by), .. } if *by != record.execution => {
                Self::Unknown
            }
            State::Completed { outcome, .. } => {
                Self::with_result(outcome.kind, record.may_have_acted())
            }
        }
    }

    /// Whether a key counts as succeeded, declined or unknown once its latest attempt has a final
    /// response.
    const fn with_result(kind: FinalKind, other_may_have_acted: bool) -> Self {
        match kind {
            FinalKind::Succeeded | FinalKind::Pending => Self::Succeeded,
            FinalKind::Declined => Self::Declined,
            FinalKind::Refused | FinalKind::Moved if !other_may_have_acted => Self::Declined,
            FinalKind::Refused | FinalKind::Moved | FinalKind::Redirected | FinalKind::Unclear => {
                Self::Unknown
            }
        }
    }

    /// Whether a key has an unknown outcome or just waits for a retry, once its latest attempt has
    /// ended without a final response.
    #[must_use]
    pub const fn without_result(any_may_have_succeeded: bool) -> Self {
        if any_may_have_succeeded { Self::Unknown } else { Self::WaitsForRetry }
    }
}

impl KeyStanding {
    /// What the client of this `record` learns: whether its request has taken effect, and its
    /// status.
    #[must_use]
    pub fn of(record: &Record) -> Self {
        let standing = Standing::of(record);
        let status = record.last_status();

        match (&record.state, record.known_success()) {
            // An attempt has succeeded, but its response is not the stored result. Use its status,
            // preferably the one that the service gave when it was asked (`said_done`).
            (_, Some(success)) if !record.has_stored_success() => {
                Self { standing, status: success.said_done.or(success.status) }
            }
            // Answer "unknown": another key with the same label has paid, or may have. "Declined"
            // would make the client pay with a new key, and a shared label is too weak to say
            // "paid".
            (State::Completed { outcome, .. }, _) if outcome.yields_to_other_key => {
                Self { standing: Standing::Unknown, status }
            }
            (State::Completed { outcome, .. }, _) => {
                Self::for_client(standing, outcome.kind, outcome.status)
            }
            _ => Self { standing, status },
        }
    }

    /// What a client learns about its key from a final response. A gateway calls this before the
    /// response is stored.
    #[must_use]
    pub fn with_result(kind: FinalKind, status: u16, other_may_have_acted: bool) -> Self {
        Self::for_client(Standing::with_result(kind, other_may_have_acted), kind, status)
    }

    fn for_client(standing: Standing, kind: FinalKind, status: u16) -> Self {
        Self {
            // Answer "unknown" after a trailing-slash redirect: the client can still follow it with
            // the same key, and must not take a new key.
            standing: if kind == FinalKind::Moved { Standing::Unknown } else { standing },
            status: Some(if kind == FinalKind::Pending { PENDING_STATUS } else { status }),
        }
    }
}

impl Sealed {
    /// Whether this result says that the request has succeeded.
    #[must_use]
    pub const fn is_success(&self) -> bool {
        self.kind.is_success()
    }

    /// Whether this may be the response to a successful payment. False for a redirect that asks the
    /// client to send the same request to another URL, such as a 307.
    #[must_use]
    pub const fn may_be_receipt(&self) -> bool {
        self.is_success() || (self.kind.may_be_receipt() && self.redirect.is_none())
    }
}

impl Record {
    /// Whether this key has paid its order, as the order's other keys must see it: partial work
    /// counts as unknown.
    #[must_use]
    pub fn try_standing(&self) -> Standing {
        let standing = Standing::of(self);
        let is_partial = standing == Standing::WaitsForRetry && self.may_have_acted();
        if is_partial { Standing::Unknown } else { standing }
    }

    /// Whether this key surely has not paid and is not running, so that another key of its order
    /// may run.
    #[must_use]
    pub fn frees_order(&self) -> bool {
        matches!(self.try_standing(), Standing::Declined | Standing::WaitsForRetry)
    }

    /// The record of the key that has paid this order.
    #[must_use]
    pub fn paid_try(&self) -> Option<&Self> {
        self.tries().rfind(|tried| tried.try_standing() == Standing::Succeeded)
    }

    /// The kind of result, such as success or decline, to store when this record is resolved with
    /// `kind`. `is_answer` is true if the service resolves it, and false for an operator. `None` if
    /// the result would leave an order stuck.
    #[must_use]
    pub fn kind_of_resolution(&self, kind: FinalKind, is_answer: bool) -> Option<FinalKind> {
        if self.is_order() {
            // Also accept a redirect that the service reports when asked about the key. The client
            // still needs that redirect, as if it had been the response to its request.
            let is_reported_redirect = is_answer && kind == FinalKind::Redirected;
            let is_accepted = kind.is_success() || kind.is_failure() || is_reported_redirect;
            return is_accepted.then_some(kind);
        }

        // A person who records an error has found that the request failed.
        Some(if kind == FinalKind::Unclear && !is_answer { FinalKind::Declined } else { kind })
    }

    /// How many attempts of this order are known to have succeeded.
    #[must_use]
    pub fn payments(&self) -> usize {
        self.tries().map(Self::successes_of_key).sum()
    }

    /// How many attempts of this one key are known to have succeeded.
    fn successes_of_key(&self) -> usize {
        let listed =
            self.attempts.iter().filter(|attempt| attempt.counted_fate() == Fate::Succeeded);
        // A first attempt that completes its key has no entry in `attempts`.
        listed.count().max(usize::from(self.has_stored_success()))
    }

    /// When the key last changed state, or when the service said "done" about it, which can be much
    /// later.
    #[must_use]
    pub fn standing_since(&self) -> StoreTime {
        if let Some(success) = self.known_success()
            && !self.has_stored_success()
        {
            return success.at.max(self.changed_at);
        }
        self.changed_at
    }

    /// Whether retries get a stored success.
    #[must_use]
    pub fn has_stored_success(&self) -> bool {
        matches!(&self.state, State::Completed { outcome, .. } if outcome.is_success())
    }

    /// Whether retries get a success, or a redirect that may lead to one.
    #[must_use]
    pub const fn may_have_stored_receipt(&self) -> bool {
        matches!(&self.state, State::Completed { outcome, .. } if outcome.may_be_receipt())
    }

    /// Whether the key's result is a payment that may still succeed.
    #[must_use]
    pub fn is_pending(&self) -> bool {
        let State::Completed { outcome, .. } = &self.state else { return false };
        outcome.kind == FinalKind::Pending
    }

    /// Whether the key's next attempt must first check that no other key with its label has paid.
    #[must_use]
    pub fn looks_at_other_keys(&self) -> bool {
        self.attempts.was_held && !self.subject.label.is_empty() && !self.terms.label_repeats
    }

    /// An attempt that is known to have succeeded, unless an operator has overruled that.
    #[must_use]
    pub fn known_success(&self) -> Option<&Attempt> {
        self.attempts.iter().find(|attempt| attempt.counted_fate() == Fate::Succeeded)
    }

    /// Whether an attempt may have succeeded or may still succeed, apart from the one that is
    /// running.
    #[must_use]
    pub fn may_have_succeeded(&self) -> bool {
        self.attempts.iter().any(|attempt| attempt.counted_fate().may_be_success())
    }

    /// Whether an attempt may have moved money, apart from the one that is running.
    #[must_use]
    pub fn may_have_acted(&self) -> bool {
        self.attempts.iter().any(|attempt| attempt.counted_fate().may_have_acted())
    }

    /// Whether an attempt before the latest one may have had an effect, also that of another key of
    /// the same order. Then it is not enough to know that the latest attempt did nothing.
    #[must_use]
    pub fn earlier_attempt_may_have_acted(&self) -> bool {
        let mut attempts = self.tries().flat_map(|tried| tried.attempts.iter());
        attempts
            .any(|earlier| earlier.fence != self.fence && earlier.counted_fate().may_have_acted())
    }

    /// Whether the service, asked about the key, has answered "done", and not with a failure such
    /// as 402.
    #[must_use]
    pub fn is_said_done(&self) -> bool {
        self.attempts.iter().any(|attempt| attempt.said_done.is_some())
    }

    /// Whether the key waits for a retry because the service has answered "not done" about its
    /// attempts.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        matches!(self.state, State::Retryable { released: false, .. })
            && self.attempts.get(self.fence).is_some_and(Attempt::is_closed)
    }

    /// The status of the key's result, or else of the attempt that has ended last.
    #[must_use]
    pub const fn last_status(&self) -> Option<u16> {
        match &self.state {
            State::InProgress { .. } => None,
            State::Completed { outcome, .. } => Some(outcome.status),
            State::Retryable { last_status, .. } | State::Held { last_status, .. } => *last_status,
        }
    }

    /// When the last gateway stops listening for a late answer, which may be in the past. `None`
    /// for a completed key.
    #[must_use]
    pub fn listens_until(&self) -> Option<StoreTime> {
        if !self.unresolved() {
            return None;
        }
        self.attempts.iter().filter_map(Attempt::listens_until).max()
    }

    /// Until when a gateway waits for a response after the timeout. `None` unless one is still
    /// waiting at `now`.
    #[must_use]
    pub fn listening_at(&self, now: StoreTime) -> Option<StoreTime> {
        self.listens_until().filter(|until| *until > now)
    }

    /// Until when the service may work on an attempt whose end nobody has seen, which may be in the
    /// past.
    #[must_use]
    pub fn may_run_until(&self, now: StoreTime) -> Option<StoreTime> {
        if self.has_unseen_end(now) {
            return Some(self.session_ends_at());
        }

        // 0 stands for "no outage of the store", so this is the lease as it was stored.
        let lost_at = self.lease_until(StoreTime(0)).filter(|lease_until| *lease_until <= now);
        let lost_attempt_until = lost_at.map(|at| at.plus(SERVICE_WORKS));
        let listed_attempts_until = self.attempts.iter().filter_map(Attempt::may_run_until).max();
        listed_attempts_until.max(lost_attempt_until)
    }

    /// When the service has answered the latest attempt, or else is assumed to stop working on it.
    #[must_use]
    pub fn attempt_ended_by(&self) -> StoreTime {
        if let Some(lost_at) = self.lease_until(StoreTime(0)) {
            return lost_at.plus(SERVICE_WORKS);
        }
        let latest = self.attempts.get(self.fence);
        latest.map_or(self.changed_at, |attempt| attempt.may_run_until().unwrap_or(attempt.at))
    }

    /// Until when a retry would duplicate a timed-out upstream call whose response a gateway still
    /// waits for. `None` if there is no such call, or if an operator has released the key in spite
    /// of it.
    #[must_use]
    pub fn open_call_until(&self, now: StoreTime) -> Option<StoreTime> {
        let counted = self.attempts.iter().filter(|attempt| attempt.cleared_by.is_none());
        counted.filter_map(Attempt::listens_until).max().filter(|until| *until > now)
    }

    /// Whether the key's next retry runs without anybody's decision, unless other keys of its label
    /// or order forbid it.
    #[must_use]
    pub fn lets_retry_run(&self, now: StoreTime) -> bool {
        let State::Retryable { unknown, released, .. } = self.state else { return false };
        let would_be_held = unknown && !released && self.terms.on_ambiguous.holds();
        !would_be_held && !self.has_used_all_attempts() && self.open_call_until(now).is_none()
    }
}
