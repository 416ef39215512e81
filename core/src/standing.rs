//! The rule for attempts: what each attempt has done, and what that makes of its key.
//!
//! Each attempt has a [`Fate`]. [`Fate::of_result`] and [`Fate::of_failure`] read it from the attempt's
//! report, and [`Standing::of`] derives the key's standing from all of them:
//!
//! * **A known success outranks every failure**, whichever attempt or source it comes from.
//! * **A failure speaks only for its own attempt.** Attempt 1 times out, and attempt 2 gets 422. That may be
//!   the refusal of a duplicate, so the key stays unknown. Only a 402, or a service that says `declined`,
//!   speaks for the whole key.
//! * **An attempt whose end nobody has seen may still run**, for five minutes from the last contact.
//!
//! Transitions, questions, doubts, labels, responses and the admin API all ask this module.

use crate::http::classify::status::{may_follow_work, may_hide_success, only_redirects};
use crate::operation::FailKind;
use crate::record::attempts::{Attempt, Fate, SERVICE_WORKS_US};
use crate::record::key_standing::{KeyStanding, Standing};
use crate::record::mark::{Mark, MarkKind};
use crate::record::success::is_success;
use crate::record::{CompletedBy, Record, Sealed, State};
use crate::time::StoreTime;

/// The only status that says by itself that the payment was declined.
const PAYMENT_REQUIRED: u16 = 402;

/// The only unclear status that a proxy does not send while the service works on.
const INTERNAL_ERROR: u16 = 500;

impl Fate {
    /// The fate of an attempt with a final response. `is_said_declined` is `Idempotency-Outcome: declined`.
    #[must_use]
    pub fn of_result(status: u16, is_said_declined: bool) -> Self {
        if is_said_declined {
            Self::Declined
        } else if is_success(status) {
            Self::Succeeded
        } else if status >= 500 || may_hide_success(status) || may_follow_work(status) {
            // Such a status can be final, but does not say what was done. A 409 can mean "paid already".
            Self::Unknown
        } else {
            Self::Declined
        }
    }

    /// The fate of an attempt without a final response.
    #[must_use]
    pub fn of_failure(kind: FailKind, status: Option<u16>) -> Self {
        match kind {
            FailKind::NeverSent | FailKind::Retryable | FailKind::SendAgain => Self::NoEffect,
            FailKind::Ambiguous if status == Some(INTERNAL_ERROR) => Self::Unknown,
            FailKind::Ambiguous | FailKind::Unavailable => Self::MayRun,
        }
    }
}

/// Whether a result with `status` says if its order is paid. A 409 can mean "paid already", whoever reports it.
#[must_use]
pub fn decides_order(status: u16) -> bool {
    is_success(status) || status >= 400 && Fate::of_result(status, false) == Fate::Declined
}

impl Standing {
    /// The standing of the key with this `record`.
    #[must_use]
    pub fn of(record: &Record) -> Self {
        if record.known_success().is_some() {
            return Self::Succeeded;
        }
        let may_have_succeeded = record.may_have_succeeded();
        match &record.state {
            State::InProgress { .. } => Self::Running,
            State::Held { .. } => Self::Unknown,
            State::Retryable { .. } => Self::without_result(may_have_succeeded),
            State::Completed { outcome, .. } if outcome.is_success() => Self::Succeeded,
            State::Completed { by: CompletedBy::Operator, .. } => Self::Declined,
            // Older servers have stored the failure of an earlier attempt as the key's result.
            State::Completed { by: CompletedBy::Execution(by), .. } if *by != record.execution => {
                Self::Unknown
            }
            State::Completed { outcome, .. } => {
                Self::with_result(outcome.status, outcome.is_said_declined, may_have_succeeded)
            }
        }
    }

    /// The standing once the latest attempt has a final response. A gateway asks this before the state has it.
    #[must_use]
    pub fn with_result(
        status: u16,
        is_said_declined: bool,
        other_may_have_succeeded: bool,
    ) -> Self {
        let speaks_for_key = is_said_declined || status == PAYMENT_REQUIRED;
        match Fate::of_result(status, is_said_declined) {
            Fate::Succeeded => Self::Succeeded,
            Fate::Declined if speaks_for_key || !other_may_have_succeeded => Self::Declined,
            Fate::Declined | Fate::Unknown | Fate::MayRun | Fate::NoEffect => Self::Unknown,
        }
    }

    /// The standing once the latest attempt has ended without a final response.
    #[must_use]
    pub const fn without_result(any_may_have_succeeded: bool) -> Self {
        if any_may_have_succeeded { Self::Unknown } else { Self::WaitsForRetry }
    }
}

impl KeyStanding {
    /// What the client of the key with this `record` hears.
    #[must_use]
    pub fn of(record: &Record) -> Self {
        let (standing, status) = (Standing::of(record), record.last_status());
        match (&record.state, record.known_success()) {
            // The client acts on "succeeded" and on "declined", and a redirect proves neither.
            (State::Completed { outcome, .. }, _)
                if only_redirects(outcome.status) && !outcome.is_said_declined =>
            {
                Self { standing: Standing::Unknown, status }
            }
            (State::Completed { outcome, .. }, _) if outcome.is_success() => {
                Self { standing, status }
            }
            (_, Some(success)) => Self { standing, status: success.said_done.or(success.status) },
            // "Declined" would make the client pay with a new key, and a label is too weak to say "paid".
            (State::Completed { outcome, .. }, None) if outcome.yields_to_other_key => {
                Self { standing: Standing::Unknown, status }
            }
            (_, None) => Self { standing, status },
        }
    }

    /// The same for a request that was only observed. `None` for any other mark.
    #[must_use]
    pub fn of_mark(mark: &Mark) -> Option<Self> {
        let MarkKind::Observed { status, .. } = mark.kind else { return None };
        let result = status.filter(|it| !only_redirects(*it));
        let standing =
            result.map_or(Standing::Unknown, |it| Standing::with_result(it, false, false));
        Some(Self { standing, status })
    }
}

impl Sealed {
    /// Whether this result says that the request has succeeded.
    #[must_use]
    pub fn is_success(&self) -> bool {
        Fate::of_result(self.status, self.is_said_declined) == Fate::Succeeded
    }
}

impl Record {
    /// What this try of an order has done, as far as it matters to the order's other keys.
    #[must_use]
    pub fn try_standing(&self) -> Standing {
        let is_unfinished = self.of_order.as_ref().is_some_and(|facts| facts.is_unfinished);
        match (&self.state, KeyStanding::of(self).standing) {
            // A decision leaves nothing to find out, whatever its status is.
            (State::Completed { by: CompletedBy::Operator, .. }, _) => Standing::of(self),
            (_, Standing::WaitsForRetry) if is_unfinished => Standing::Unknown,
            (_, standing) => standing,
        }
    }

    /// Whether this try surely has not paid and is not running, so that another try of its order may run.
    #[must_use]
    pub fn frees_order(&self) -> bool {
        matches!(self.try_standing(), Standing::Declined | Standing::WaitsForRetry)
    }

    /// The try that has paid this order.
    #[must_use]
    pub fn paid_try(&self) -> Option<&Self> {
        self.tries().rfind(|tried| tried.try_standing() == Standing::Succeeded)
    }

    /// When the key got its standing. The service's "done" can come long after the state has changed.
    #[must_use]
    pub fn standing_since(&self) -> StoreTime {
        let said_done = self.known_success().filter(|_| !self.has_stored_success());
        said_done.map_or(self.changed_at, |attempt| attempt.at.max(self.changed_at))
    }

    /// Whether retries get a stored success.
    #[must_use]
    pub fn has_stored_success(&self) -> bool {
        matches!(&self.state, State::Completed { outcome, .. } if outcome.is_success())
    }

    /// Whether the key's next attempt must look at the other keys of its order.
    #[must_use]
    pub fn looks_at_other_keys(&self) -> bool {
        self.attempts.was_held && !self.subject.label.is_empty() && !self.terms.label_repeats
    }

    /// An attempt that is known to have succeeded, unless an operator has overruled that.
    #[must_use]
    pub fn known_success(&self) -> Option<&Attempt> {
        self.attempts.iter().find(|attempt| attempt.counted_fate() == Fate::Succeeded)
    }

    /// Whether an attempt may have succeeded or may still succeed, apart from the one that is running.
    #[must_use]
    pub fn may_have_succeeded(&self) -> bool {
        self.attempts.iter().any(|attempt| attempt.counted_fate().may_be_success())
    }

    /// Whether the service has answered a question with "done", and not with a failure such as 402.
    #[must_use]
    pub fn is_said_done(&self) -> bool {
        self.attempts.iter().any(|attempt| attempt.said_done.is_some())
    }

    /// Whether the key waits for a retry because the service has closed its attempts.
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

    /// When the last gateway stops listening for a late answer, which may be in the past. `None` for a
    /// completed key.
    #[must_use]
    pub fn listens_until(&self) -> Option<StoreTime> {
        self.attempts.iter().filter_map(Attempt::listens_until).max().filter(|_| self.unresolved())
    }

    /// The same if a gateway listens at `now`.
    #[must_use]
    pub fn listening_at(&self, now: StoreTime) -> Option<StoreTime> {
        self.listens_until().filter(|until| *until > now)
    }

    /// Until when the service may work on an attempt whose end nobody has seen, which may be in the past.
    #[must_use]
    pub fn may_run_until(&self, now: StoreTime) -> Option<StoreTime> {
        let lost_at = self.lease_until(StoreTime(0)).filter(|lease_until| *lease_until <= now);
        let after_loss = lost_at.map(|at| at.plus(SERVICE_WORKS_US));
        self.attempts.iter().filter_map(Attempt::may_run_until).max().max(after_loss)
    }

    /// Until when a retry is a duplicate of a call that is still open. `None` if no call is, or if an
    /// operator has released the key in spite of that call.
    #[must_use]
    pub fn open_call_until(&self, now: StoreTime) -> Option<StoreTime> {
        let counted = self.attempts.iter().filter(|attempt| attempt.cleared_by.is_none());
        counted.filter_map(Attempt::listens_until).max().filter(|until| *until > now)
    }

    /// Whether the key's next retry runs without anybody's decision, unless the order's other keys forbid it.
    #[must_use]
    pub fn lets_retry_run(&self, now: StoreTime) -> bool {
        let State::Retryable { unknown, released, .. } = self.state else { return false };
        let would_be_held = unknown && !released && self.terms.on_ambiguous.holds();
        !would_be_held && !self.has_used_all_attempts() && self.open_call_until(now).is_none()
    }
}
