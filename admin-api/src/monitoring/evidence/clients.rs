//! Counts the failed requests of one client under one rule, for the status page.
//!
//! The statistics count each attempt, but one key can have many retries. So each retry *takes back*
//! one earlier failure ([`Series::without`]), and a key counts once. A [`Series`] is a number of
//! requests over time.
//!
//! A failure is a *refusal* if the service has answered with a 4xx, and an *error* otherwise. A
//! *fault* is an error that no caller can have caused, such as a 5xx.
//!
//! Bots must not raise an alarm. A *stranger* is a client without successes: a scanner, a bot, or a
//! new customer. A *shared* client is one name for many callers.

use std::collections::BTreeMap;

use latchkey_api::results::RequestResult;
use latchkey_state::statistics::Statistic;

use super::series::Series;

/// An impatient client may time out several times before it gets its answer.
const HANG_UPS_PER_ANSWER: u64 = 5;

/// The statistics that a client keeps although they are no [`Setback`]. They tell requests from
/// their retries, or explain other findings.
pub(super) const ATTEMPTS: [Statistic; 13] = [
    Statistic::NotDone5xx,
    Statistic::NotDoneWithoutError,
    Statistic::Failures,
    Statistic::UnknownWithout4xx,
    Statistic::ObservedUnknownWithout4xx,
    Statistic::UpstreamErrors,
    Statistic::ReExecutions,
    Statistic::Held,
    Statistic::OverBudget,
    Statistic::SlowGateway,
    Statistic::SlowStore,
    Statistic::SlowService,
    Statistic::Result(RequestResult::Replayed),
];

/// The gateway's own errors that are faults, although their request has not run.
const GATEWAY_FAULTS: [Statistic; 2] = [
    Statistic::Result(RequestResult::StateUnavailable),
    Statistic::Result(RequestResult::GatewayOverloaded),
];

/// What one client's requests under one rule got in the last day.
#[derive(Default)]
pub(crate) struct Client {
    pub(crate) name: String,
    /// Many callers have this name, and some have succeeded. A bot may be among them.
    pub(super) is_shared: bool,
    /// Responses that show that requests work. Redirects count, because many shops answer a payment
    /// with one.
    pub(crate) successes: Series,
    /// Each [`Setback`], and the [`ATTEMPTS`].
    pub(super) counts: BTreeMap<Statistic, Series>,
}

/// The ways in which a guarded request does not succeed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Setback {
    /// Only the gateways' configuration can cause this error.
    Setup,
    /// Any other error that a request gets before it runs.
    Rejection,
    /// The request was sent to the service, and has failed or lost its client.
    Attempt,
    /// The service has declined the request.
    Decline,
    /// A stopped duplicate or a redirect.
    Harmless,
}

impl Client {
    /// The part of its `failures` that counts for the rule. A stranger counts only once, and a
    /// shared name only with failures that no bot can have caused.
    pub(crate) fn counted(&self, failures: Series) -> Series {
        let is_stranger = self.successes.total() == 0;
        if is_stranger {
            failures.latest(1)
        } else if self.is_shared {
            self.faults()
        } else {
            failures
        }
    }

    /// Keys whose last attempt has failed.
    pub(super) fn failed_at_service(&self) -> Series {
        // `Failures` are attempts without a final outcome. One that ran again is not its key's
        // last. An `Unknown` response adds a key only if it is not among these attempts already.
        let attempts = self.of(&[Statistic::Failures]);
        let not_retried = attempts.without(&self.of(&[Statistic::ReExecutions]), 1);
        let other_unknown = self.of(&[Statistic::Unknown]).without(&attempts, 1);
        Series::sum_of(&[not_retried, other_unknown, self.of(&[Statistic::RefusedByService])])
    }

    /// Its errors and refusals, without declines.
    pub(crate) fn failed(&self) -> Series {
        Series::sum_of(&[
            self.failed_at_service(),
            self.of(&GATEWAY_FAULTS),
            self.rejected(),
            self.abandoned(),
            self.of(&[Statistic::ObservedFailed]),
        ])
    }

    pub(crate) fn failed_or_declined(&self) -> Series {
        Series::sum_of(&[self.failed(), self.declined()])
    }

    pub(super) fn declined(&self) -> Series {
        self.of(&[Statistic::Declined, Statistic::ObservedDeclined])
    }

    /// Its failures without refusals.
    pub(super) fn errors(&self) -> Series {
        Series::sum_of(&[self.faults(), self.rejected(), self.abandoned()])
    }

    /// Requests in which the gateway has found a mistake. A missing key under a shared name does
    /// not count, because it is a scanner's.
    pub(super) fn rejected(&self) -> Series {
        let mut rejections: Vec<_> = self.counts.keys().copied().collect();
        rejections.retain(|statistic| Setback::of(*statistic) == Some(Setback::Rejection));
        rejections.retain(|statistic| !GATEWAY_FAULTS.contains(statistic));
        if self.is_shared {
            let key_missing = Statistic::Result(RequestResult::KeyMissing);
            rejections.retain(|statistic| *statistic != key_missing);
        }
        self.of(&rejections)
    }

    /// Hang-ups that no replay has followed.
    pub(super) fn abandoned(&self) -> Series {
        use RequestResult::{Abandoned, OrderCompleted, Replayed};
        let answers = self.of(&[Statistic::Result(Replayed), Statistic::Result(OrderCompleted)]);
        self.of(&[Statistic::Result(Abandoned)]).without(&answers, HANG_UPS_PER_ANSWER)
    }

    /// Keys whose last attempt has ended with a fault.
    pub(super) fn faults(&self) -> Series {
        Series::sum_of(&[self.guarded_faults(), self.of(&[Statistic::ObservedUnknownWithout4xx])])
    }

    fn guarded_faults(&self) -> Series {
        self.last_attempts().at_most(&self.attempts_with_fault())
    }

    /// Keys whose last attempt got a 4xx. Under an observing rule, that includes each failure that
    /// has had no effect.
    pub(super) fn refused(&self) -> Series {
        let retryable = self.last_attempts().without(&self.guarded_faults(), 1);
        let observed = self
            .of(&[Statistic::ObservedFailed])
            .without(&self.of(&[Statistic::ObservedUnknownWithout4xx]), 1);
        Series::sum_of(&[retryable, observed, self.of(&[Statistic::RefusedByService])])
    }

    /// The attempts that a retry could follow, unless one has. Statistics do not say what a retry
    /// has followed, so faults and 4xx are taken back together.
    fn last_attempts(&self) -> Series {
        let attempts = Series::sum_of(&[
            self.attempts_with_fault(),
            self.with_4xx(Statistic::NotDone),
            self.with_4xx(Statistic::Unknown),
        ]);
        attempts.without(&self.of(&[Statistic::ReExecutions]), 1)
    }

    pub(super) fn attempts_with_fault(&self) -> Series {
        // The retries of a held key get the same error as an attempt without a response.
        let without_response = self
            .of(&[Statistic::Result(RequestResult::OutcomeUnknown)])
            .without(&self.of(&[Statistic::Held]), 1);
        let others = self.of(&[
            Statistic::UnknownWithout4xx,
            Statistic::NotDone5xx,
            Statistic::NotDoneWithoutError,
            Statistic::Result(RequestResult::UpstreamUnavailable),
        ]);
        Series::sum_of(&[without_response, others, self.of(&GATEWAY_FAULTS)])
    }

    /// The part of the responses under `what` that had a 4xx, such as the 429 among `NotDone`, or
    /// the 409 among `Unknown`.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other statistics count no refusal")]
    pub(super) fn with_4xx(&self, what: Statistic) -> Series {
        let other_statuses: &[Statistic] = match what {
            Statistic::RefusedByService => &[],
            Statistic::NotDone => &[Statistic::NotDone5xx, Statistic::NotDoneWithoutError],
            Statistic::Unknown => &[Statistic::UnknownWithout4xx],
            _ => return Series::default(),
        };
        self.of(&[what]).without(&self.of(other_statuses), 1)
    }

    /// The sum of these statistics.
    pub(crate) fn of(&self, wanted: &[Statistic]) -> Series {
        Series::sum_of(wanted.iter().filter_map(|what| self.counts.get(what)))
    }
}

impl Setback {
    /// `None` if `what` counts no setback, or none that is new.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other statistics count no setback")]
    pub(super) const fn of(what: Statistic) -> Option<Self> {
        use RequestResult::*;
        Some(match what {
            // Only the retry of a request that has already failed gets these.
            Statistic::Result(RetryLater | OverBudget | AttemptsExhausted) => return None,
            // A pause has a finding of its own.
            Statistic::Result(Paused) => return None,
            Statistic::Result(RuleUnknown | RuleChanged | BodyUnavailable) => Self::Setup,
            Statistic::Result(UpstreamUnavailable | OutcomeUnknown | Abandoned)
            | Statistic::RefusedByService
            | Statistic::NotDone
            | Statistic::Unknown
            | Statistic::ObservedFailed => Self::Attempt,
            Statistic::Redirected => Self::Harmless,
            Statistic::Result(result) if result.is_stopped_duplicate() => Self::Harmless,
            Statistic::Result(result) if result.is_error() => Self::Rejection,
            Statistic::Declined | Statistic::ObservedDeclined => Self::Decline,
            _ => return None,
        })
    }
}
