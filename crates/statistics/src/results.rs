//! What a client can get for a request. Gateways count each request once, under one of these
//! results.

/// Defines [`RequestResult`] from rows of `Variant: "name" = position`.
macro_rules! results {
    ($($(#[$meta:meta])* $variant:ident: $name:literal = $position:literal,)*) => {
        /// What a client got for one request, such as a replay or an error. The name of an error is
        /// its code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum RequestResult {
            $(#[doc = concat!("`", $name, "`.")] $(#[$meta])* $variant,)*
        }

        impl RequestResult {
            /// All results that a request can have.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            /// The result's name in gateways' reports and in the admin API.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            pub(crate) const fn position(self) -> usize {
                match self { $(Self::$variant => $position,)* }
            }

            pub(crate) const fn at(position: usize) -> Option<Self> {
                match position {
                    $($position => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

// Stores keep each counter under the number after its `=`, so never change a number. The statistics
// in `lib.rs` share this number range.
results! {
    /// The request ran, and its client got the service's response.
    Executed: "executed" = 56,
    /// The client got the response to an earlier request.
    Replayed: "replayed" = 57,
    /// The client hung up before it had a response.
    Abandoned: "abandoned" = 58,
    /// The request had no key, needed none, and passed unguarded.
    Unkeyed: "unkeyed" = 59,
    /// The request had a key, and passed unguarded because its rule allows that.
    Bypassed: "bypassed" = 60,
    /// The request had a key, and passed unguarded because no rule matches it.
    Unmatched: "unmatched" = 61,
    /// Envoy answered with an error of its own, such as for a full buffer.
    EnvoyError: "envoy-error" = 62,
    /// An error code that only a later version of Latchkey knows.
    OtherError: "other-error" = 63,
    KeyMissing: "idempotency-key-missing" = 64,
    KeyInvalid: "idempotency-key-invalid" = 65,
    KeyReused: "idempotency-key-reused" = 66,
    RequestInProgress: "idempotency-request-in-progress" = 67,
    OutcomeUnknown: "idempotency-outcome-unknown" = 68,
    ReplayUnavailable: "idempotency-replay-unavailable" = 69,
    OrderMissing: "idempotency-order-missing" = 70,
    OrderCompleted: "idempotency-order-completed" = 71,
    ClientUnknown: "idempotency-client-unknown" = 72,
    RetryLater: "idempotency-retry-later" = 73,
    AttemptsExhausted: "idempotency-attempts-exhausted" = 74,
    OverBudget: "idempotency-over-budget" = 75,
    StateUnavailable: "idempotency-state-unavailable" = 76,
    UpstreamUnavailable: "idempotency-upstream-unavailable" = 77,
    GatewayOverloaded: "idempotency-gateway-overloaded" = 78,
    TooManyHeld: "idempotency-too-many-held" = 79,
    PayloadTooLarge: "idempotency-payload-too-large" = 80,
    HeaderInvalid: "idempotency-header-invalid" = 81,
    NotGuardable: "idempotency-not-guardable" = 82,
    RuleUnknown: "idempotency-rule-unknown" = 83,
    RuleMissing: "idempotency-rule-missing" = 84,
    RuleChanged: "idempotency-rule-changed" = 85,
    BodyUnavailable: "idempotency-body-unavailable" = 86,
    MayHavePaid: "idempotency-may-have-paid" = 87,
    Paused: "idempotency-paused" = 109,
}

impl RequestResult {
    /// Parses the name of a request's result. An unknown name counts as an error code of a later
    /// Latchkey version.
    #[must_use]
    pub fn named(name: &str) -> Self {
        Self::ALL.into_iter().find(|result| result.name() == name).unwrap_or(Self::OtherError)
    }

    /// Whether the request passed without protection.
    #[must_use]
    pub const fn is_unguarded(self) -> bool {
        matches!(self, Self::Unkeyed | Self::Bypassed | Self::Unmatched)
    }

    /// Whether the client got an error from the gateway.
    #[must_use]
    pub const fn is_error(self) -> bool {
        !self.is_unguarded() && !matches!(self, Self::Executed | Self::Replayed | Self::Abandoned)
    }

    /// Whether the error has kept a request from running twice, as after a double click.
    #[must_use]
    pub const fn is_stopped_duplicate(self) -> bool {
        matches!(
            self,
            Self::RequestInProgress
                | Self::OrderCompleted
                | Self::MayHavePaid
                | Self::ReplayUnavailable
        )
    }
}
