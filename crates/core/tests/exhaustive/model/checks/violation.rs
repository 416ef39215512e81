//! The invariant violations that the model checker searches for.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::model) enum Violation {
    /// A key stays claimed although the claim's gateway is alive and has nothing left to report.
    OrphanedClaim,
    /// An execution is forwarded without a live claim.
    ConcurrentExecution,
    /// Clients get two different successes for one key.
    TwoOutcomes,
    /// A later claim, or a later request to the upstream, does not have a higher fencing token.
    FenceFalls,
    /// A request that has succeeded runs again, although its gateway knew of the success and could have stored it.
    KnownSuccessRepeated,
    /// A key's retries stay blocked although no request was ever sent upstream.
    HeldNeverRan,
    /// A key's retries stay blocked although the outcome of every attempt is known.
    HeldAllKnown,
    /// An operator's change was applied to a state other than the one that the operator saw.
    OperatorOutdated,
    /// The upstream gets the request more often than allowed.
    TooManyAttempts,
    /// A success was reported, and the key is still unfinished, or has a failure as its result.
    SuccessDropped,
    /// An operator released or resolved a running execution without force.
    ReleasedRunning,
    /// A key is claimed again although an earlier execution may have run, and the `hold` policy should block
    /// retries.
    HoldBroken,
    /// A completed record changed. Only deletion, expiry, or a success that replaces a failure may change it.
    CompletedChanged,
    /// One request's response was returned to a different request.
    ForeignResponse,
    /// More or fewer suspected duplicates were counted than there are.
    Miscounted,
    /// A key passed to another request although an attempt may have had an effect.
    EffectForgotten,
    /// Two different requests may both have had an effect.
    TwoRequestsRan,
    /// Two attempts took effect at a service that removes no duplicates.
    TookEffectTwice,
    /// A server has asked the service about a key's unknown outcome, but its resulting change to the record is
    /// rejected.
    AskerRefused,
    /// A claim is granted although a success has reached the record.
    RanAfterSuccess,
    /// A key whose request took effect counts as `Declined`.
    PaidKeyDeclined,
    /// The failure of an attempt that is not the latest became the key's result.
    EarlierFailureStored,
}

// === impl Violation ===

impl Violation {
    pub(in crate::model) const ALL: [Self; 22] = [
        Self::OrphanedClaim,
        Self::ConcurrentExecution,
        Self::TwoOutcomes,
        Self::FenceFalls,
        Self::KnownSuccessRepeated,
        Self::HeldNeverRan,
        Self::HeldAllKnown,
        Self::OperatorOutdated,
        Self::TooManyAttempts,
        Self::SuccessDropped,
        Self::ReleasedRunning,
        Self::HoldBroken,
        Self::CompletedChanged,
        Self::ForeignResponse,
        Self::Miscounted,
        Self::EffectForgotten,
        Self::TwoRequestsRan,
        Self::TookEffectTwice,
        Self::AskerRefused,
        Self::RanAfterSuccess,
        Self::PaidKeyDeclined,
        Self::EarlierFailureStored,
    ];
}
