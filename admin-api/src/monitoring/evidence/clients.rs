//! Turns a client's requests into its failed payments, and says how much they count.

use std::collections::BTreeMap;

use latchkey_api::results::RequestResult;
use latchkey_state::statistics::Statistic;

use super::series::Series;

/// An impatient client may time out several times before it gets its answer.
const HANG_UPS_PER_ANSWER: u64 = 5;

/// The statistics that are no [`Setback`], but tell payments from their retries, or explain other findings.
pub(super) const ATTEMPTS: [Statistic; 7] = [
    Statistic::NotDone5xx,
    Statistic::Failures,
    Statistic::UpstreamErrors,
    Statistic::ReExecutions,
    Statistic::Held,
    Statistic::OverBudget,
    Statistic::Result(RequestResult::Replayed),
];

#[derive(Clone, Copy)]
pub(crate) struct Client<'a> {
    pub(crate) name: &'a str,
    pub(crate) caller: Caller,
    pub(super) successes: &'a Series,
    pub(super) counts: &'a BTreeMap<Statistic, Series>,
}

/// What a client's requests say about honest payments.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caller {
    /// It has succeeded.
    Known,
    /// Many callers have this name, and some have succeeded. A bot may be among them.
    Shared,
    /// It has never succeeded: a scanner, a bot, or a new customer.
    Stranger,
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
    Decline,
    /// A stopped duplicate or a redirect.
    Harmless,
}

impl Client<'_> {
    /// The most failures of this client that count for its rule.
    pub(crate) fn weight(&self) -> u64 {
        self.successes.total() + 1
    }

    /// Keys whose last attempt has failed.
    pub(super) fn failed_at_service(&self) -> Series {
        let attempts = self.of(&[Statistic::Failures]);
        let open = attempts.without(&self.of(&[Statistic::ReExecutions]), 1);
        let stored = self.of(&[Statistic::Unknown]).without(&attempts, 1);
        Series::sum_of(&[open, stored, self.of(&[Statistic::RefusedByService])])
    }

    pub(super) fn failed(&self) -> Series {
        use RequestResult::{Abandoned, KeyMissing, OrderCompleted};
        let is_scanner = |what: Statistic| {
            self.caller == Caller::Shared && what == Statistic::Result(KeyMissing)
        };
        let rejected =
            self.sum(|what| Setback::of(what) == Some(Setback::Rejection) && !is_scanner(what));
        let answers = self
            .of(&[Statistic::Result(RequestResult::Replayed), Statistic::Result(OrderCompleted)]);
        let abandoned =
            self.of(&[Statistic::Result(Abandoned)]).without(&answers, HANG_UPS_PER_ANSWER);
        let observed = self.of(&[Statistic::ObservedFailed]);
        Series::sum_of(&[self.failed_at_service(), rejected, abandoned, observed])
    }

    pub(crate) fn failed_or_declined(&self) -> Series {
        Series::sum_of(&[
            self.failed(),
            self.of(&[Statistic::Declined, Statistic::ObservedDeclined]),
        ])
    }

    /// The failed payments that no caller can have caused.
    pub(super) fn faults(&self) -> Series {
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

    pub(crate) fn of(&self, wanted: &[Statistic]) -> Series {
        self.sum(|what| wanted.contains(&what))
    }

    pub(super) fn sum(&self, is_wanted: impl Fn(Statistic) -> bool) -> Series {
        Series::sum_of(self.counts.iter().filter(|(what, _)| is_wanted(**what)).map(|(_, own)| own))
    }
}

impl Setback {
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
