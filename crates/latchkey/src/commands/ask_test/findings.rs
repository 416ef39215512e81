//! The checks of `latchkey ask-test`, their verdicts, and the mistakes that they can name in a
//! user's service. A *question* asks the service whether a payment took effect. Before it answers
//! `not_done`, the service must *close* the attempt: refuse it and all earlier ones. It knows them
//! by their *fence*, a number that rises with each attempt.

use std::collections::BTreeMap;

use serde::Serialize;

/// Why the remaining checks do not run. It continues the words "No result, because".
#[derive(Clone, Copy)]
pub(super) struct Stop(pub(super) &'static str);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Check {
    Answer,
    Signature,
    AfterSuccess,
    Response,
    ClosedAttempt,
    EarlierAttempt,
    LateQuestion,
    NextAttempt,
    Race,
}

/// From the best to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum CheckVerdict {
    Passed,
    NotProven,
    Failed,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Mistake {
    LaggingReplica,
    NotClosed,
    OnlyLowerFences,
    OnlyEqualFence,
    FenceLowered,
    RunningPaymentNotStopped,
    ClosedForGood,
    PaymentNotFound,
    LooksUpByFence,
    SignatureIgnored,
}

#[derive(Serialize)]
pub(super) struct CheckFinding {
    pub(super) check: Check,
    pub(super) verdict: CheckVerdict,
    /// What has happened.
    pub(super) detail: String,
    /// Only if the evidence points to one mistake.
    pub(super) mistake: Option<Mistake>,
}

/// The worst finding of each check. A check can run many times, and one failure is enough.
#[derive(Default)]
pub(super) struct Findings(BTreeMap<Check, CheckFinding>);

impl Check {
    const ALL: [Self; 9] = [
        Self::Answer,
        Self::Signature,
        Self::AfterSuccess,
        Self::Response,
        Self::ClosedAttempt,
        Self::EarlierAttempt,
        Self::LateQuestion,
        Self::NextAttempt,
        Self::Race,
    ];

    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Answer => "A question about a new key gets a valid answer",
            Self::Signature => "A question with a wrong or missing signature is rejected",
            Self::AfterSuccess => "A request is found right after its success",
            Self::Response => "`done` has a valid response",
            Self::ClosedAttempt => "After `not_done`, that attempt is refused",
            Self::EarlierAttempt => "After `not_done`, an earlier attempt is refused",
            Self::LateQuestion => "After `not_done`, a late question does not reopen the attempt",
            Self::NextAttempt => "After `not_done`, the next attempt runs",
            Self::Race => "A running request never gets both `not_done` and a success",
        }
    }
}

impl Mistake {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::LaggingReplica => "The endpoint reads a replica that lags.",
            Self::NotClosed => "The endpoint says `not_done` without closing the attempt.",
            Self::OnlyLowerFences => "The service rejects only lower fences.",
            Self::OnlyEqualFence => "The service rejects only the fence that was asked about.",
            Self::RunningPaymentNotStopped => "`not_done` does not stop a request that has begun.",
            Self::FenceLowered => "A question about an earlier attempt lowers the closed fence.",
            Self::LooksUpByFence => "The endpoint looks only at the attempt that was asked about.",
            Self::ClosedForGood => "`not_done` closes the whole key.",
            Self::PaymentNotFound => "The endpoint does not find a request by its key.",
            Self::SignatureIgnored => "The endpoint does not check the signature.",
        }
    }

    pub(super) const fn remedy(self) -> &'static str {
        match self {
            Self::LaggingReplica => {
                "Read the primary, and no cache. The request must store its key in its own \
                 transaction, before it responds."
            }
            Self::NotClosed => {
                "Commit the question's fence before you answer `not_done`. In the request's \
                 transaction, reject every attempt up to and including that fence."
            }
            Self::OnlyLowerFences => {
                "Reject every attempt up to and including the closed fence: compare with <=, not <."
            }
            Self::OnlyEqualFence => {
                "Reject every attempt up to and including the closed fence: compare with <=, not \
                 ==."
            }
            Self::RunningPaymentNotStopped => {
                "Let the request and the question lock the key's row in the primary. Compare the \
                 fence in the transaction that does the work. While a call to another system is \
                 under way, answer `still_working`."
            }
            Self::FenceLowered => "Keep the higher of the stored fence and the question's fence.",
            Self::LooksUpByFence => "Look the request up by `key` alone.",
            Self::ClosedForGood => {
                "Let a higher fence run, or no retry can ever succeed. A refused attempt must \
                 leave nothing behind, such as a unique value or a stored error."
            }
            Self::PaymentNotFound => {
                "The request must store its key in its own transaction, and the endpoint must read \
                 that same database. If they do, check that --pay is not the gateway, that \
                 --key-header, --key-upstream and --label fit your rule, and try a longer --wait \
                 for a slow replica."
            }
            Self::SignatureIgnored => {
                "Verify `webhook-signature` first, and respond with 401 if it is wrong or missing. \
                 Otherwise anyone can read responses and stop requests."
            }
        }
    }
}

impl Findings {
    pub(super) fn pass(&mut self, check: Check, detail: String) {
        self.add(CheckFinding { check, verdict: CheckVerdict::Passed, detail, mistake: None });
    }

    pub(super) fn not_proven(&mut self, check: Check, detail: String) {
        self.add(CheckFinding { check, verdict: CheckVerdict::NotProven, detail, mistake: None });
    }

    pub(super) fn fail(&mut self, check: Check, mistake: Option<Mistake>, detail: String) {
        self.add(CheckFinding { check, verdict: CheckVerdict::Failed, detail, mistake });
    }

    /// Names the mistake behind a failure, once another check has shown it.
    pub(super) fn set_mistake(&mut self, check: Check, mistake: Mistake) {
        if let Some(finding) = self.0.get_mut(&check) {
            finding.mistake = Some(mistake);
        }
    }

    fn add(&mut self, finding: CheckFinding) {
        if self.0.get(&finding.check).is_none_or(|known| known.verdict < finding.verdict) {
            self.0.insert(finding.check, finding);
        }
    }

    pub(super) fn has_passed(&self, check: Check) -> bool {
        self.0.get(&check).is_some_and(|finding| finding.verdict == CheckVerdict::Passed)
    }

    pub(super) fn has_failed(&self, check: Check) -> bool {
        self.0.get(&check).is_some_and(|finding| finding.verdict == CheckVerdict::Failed)
    }

    /// A finding for each check, also for those that have not run.
    pub(super) fn complete(mut self, stop: Option<Stop>) -> Vec<CheckFinding> {
        let Stop(why) = stop.unwrap_or(Stop("it needs a check that has not passed"));
        for check in Check::ALL {
            if !self.0.contains_key(&check) {
                self.not_proven(check, format!("No result, because {why}."));
            }
        }
        self.0.into_values().collect()
    }
}
