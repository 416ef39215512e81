//! Counts the failed payments of one client under one rule, so that the status page can say whether
//! payments fail.
//!
//! The statistics count requests, but one payment can have many retries. So each retry *takes back*
//! one earlier failure ([`Series::without`]), and a payment counts once. A [`Series`] is a number
//! of requests over time.
//!
//! Bots must not raise an alarm. A *stranger* is a client without successes: a scanner, a bot, or a
//! new customer. A *shared* client is one name for many callers.

use std::collections::BTreeMap;

use latchkey_api::results::RequestResult;
use latchkey_state::statistics::Statistic;

use super::series::Series;

/// An impatient client may time out several times before it gets its answer.
const HANG_UPS_PER_ANSWER: u64 = 5;

/// The statistics that a client keeps although they are no [`Setback`]. They tell payments from
/// their retries, or explain other findings.
pub(super) const ATTEMPTS: [Statistic; 7] = [
    Statistic::NotDone5xx,
    Statistic::Failures,
    Statistic::UpstreamErrors,
    Statistic::ReExecutions,
    Statistic::Held,
    Statistic::OverBudget,
    Statistic::Result(RequestResult::Replayed),
];

/// What one client's requests under one rule got in the last day.
#[derive(Default)]
pub(crate) struct Client {
    pub(crate) name: String,
    /// Many callers have this name, and some have succeeded. A bot may be among them.
    pub(super) is_shared: bool,
    /// Responses that show that payments work. Redirects count, because many shops answer a payment
    /// with one. So do requests behind an older filter, which does not report whether they were
    /// paid.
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
    /// The service has declined the payment.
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

    /// Its failed payments, without declines. A hang-up does not count if a replay has followed it,
    /// and neither does a missing key under a shared name, which is a scanner's.
    pub(crate) fn failed(&self) -> Series {
        use RequestResult::{Abandoned, KeyMissing, OrderCompleted};
        let mut rejections: Vec<_> = self.counts.keys().copied().collect();
        rejections.retain(|statistic| Setback::of(*statistic) == Some(Setback::Rejection));
        if self.is_shared {
            rejections.retain(|statistic| *statistic != Statistic::Result(KeyMissing));
        }

        // These responses reach a client that had hung up, and has retried.
        let answers = self
            .of(&[Statistic::Result(RequestResult::Replayed), Statistic::Result(OrderCompleted)]);
        let abandoned =
            self.of(&[Statistic::Result(Abandoned)]).without(&answers, HANG_UPS_PER_ANSWER);

        let observed = self.of(&[Statistic::ObservedFailed]);
        Series::sum_of(&[self.failed_at_service(), self.of(&rejections), abandoned, observed])
    }

    pub(crate) fn failed_or_declined(&self) -> Series {
        Series::sum_of(&[
            self.failed(),
            self.of(&[Statistic::Declined, Statistic::ObservedDeclined]),
        ])
    }

    /// The failed payments that no caller can have caused. Each retry takes one back, so that a
    /// payment counts once.
    fn faults(&self) -> Series {
        let faults = self.of(&[
            Statistic::Unknown,
            Statistic::NotDone5xx,
            Statistic::Result(RequestResult::OutcomeUnknown),
            Statistic::Result(RequestResult::UpstreamUnavailable),
            Statistic::Result(RequestResult::StateUnavailable),
            Statistic::Result(RequestResult::GatewayOverloaded),
        ]);
        faults.without(&self.of(&[Statistic::ReExecutions, Statistic::Held]), 1)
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
            // Only the retry of a payment that has already failed gets these.
            Statistic::Result(RetryLater | OverBudget | AttemptsExhausted) => return None,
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
