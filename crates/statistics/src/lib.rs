//! The table of all statistics. To add one, add a row with the next storage index that is free here
//! and in `crates/basics/src/results/table.rs`.

pub mod latency;
mod observed;
mod outcomes;
mod reading;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use strum::EnumString;

use crate::latency::{BOUNDS_MS, BUCKETS};

pub use latchkey_basics::results::RequestResult;
pub use outcomes::Outcomes;

/// Defines [`Sums`], [`Observed`] and [`Statistic`] from rows of `field: Variant = position`.
macro_rules! statistics {
    (
        Sums { $($(#[$meta:meta])* $field:ident: $name:ident = $at:literal,)* }
        Observed { $($(#[$o_meta:meta])* $o_field:ident: $o_name:ident = $o_at:literal,)* }
    ) => {
        /// Numbers of requests by outcome.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
        #[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
        pub struct Sums {
            $($(#[$meta])* pub $field: u64,)*
            /// Requests by what their clients got: `executed`, `replayed`, an error's code, `envoy-error`, or
            /// `abandoned` if the client hung up. `unkeyed`, `bypassed` and `unmatched` passed unguarded. Each
            /// request counts once. Results without a request are left out, and later versions can add names.
            #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
            pub results: BTreeMap<String, u64>,
            /// Requests that rules only observed.
            #[serde(default)]
            pub observed: Observed,
            /// Claims by store latency. The buckets end at 1, 2, 5, 10, 20, 50, 100, 200, 500 and 1000 ms;
            /// the last one counts slower claims.
            pub claim_ms: Vec<u64>,
            /// Final outcomes by store latency, in the same buckets.
            pub complete_ms: Vec<u64>,
        }

        /// Numbers of requests that rules only observed.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
        pub struct Observed {
            $($(#[$o_meta])* pub $o_field: u64,)*
        }

        /// One of the numbers in [`Sums`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, EnumString)]
        #[strum(serialize_all = "snake_case")]
        pub enum Statistic {
            $(#[doc = concat!("[`Sums::", stringify!($field), "`].")] $name,)*
            $(#[doc = concat!("[`Observed::", stringify!($o_field), "`].")] $o_name,)*
            /// A [bucket](crate::latency::bucket) of [`Sums::claim_ms`].
            #[strum(disabled)]
            ClaimTime(usize),
            /// A bucket of [`Sums::complete_ms`].
            #[strum(disabled)]
            CompleteTime(usize),
            /// An entry of [`Sums::results`].
            #[strum(disabled)]
            Result(RequestResult),
        }

        impl Statistic {
            /// The number of counters, including latency buckets and request results.
            pub const COUNT: usize =
                [$($at,)* $($o_at,)*].len() + 2 * BUCKETS + RequestResult::ALL.len();

            /// The fixed index under which stores keep this counter.
            #[must_use]
            pub const fn position(self) -> usize {
                match self {
                    $(Self::$name => $at,)*
                    $(Self::$o_name => $o_at,)*
                    Self::ClaimTime(bucket) => CLAIM_TIMES + bucket,
                    Self::CompleteTime(bucket) => COMPLETE_TIMES + bucket,
                    Self::Result(result) => result.position(),
                }
            }

            /// The statistic that stores keep under the index `position`. `None` if only a later version knows that
            /// index.
            #[must_use]
            pub const fn at(position: usize) -> Option<Self> {
                Some(match position {
                    CLAIM_TIMES..COMPLETE_TIMES => Self::ClaimTime(position - CLAIM_TIMES),
                    COMPLETE_TIMES..TIMES_END => Self::CompleteTime(position - COMPLETE_TIMES),
                    $($at => Self::$name,)*
                    $($o_at => Self::$o_name,)*
                    _ => match RequestResult::at(position) {
                        Some(result) => Self::Result(result),
                        None => return None,
                    },
                })
            }
        }

        impl Sums {
            /// The counter for `statistic`. `None` if its latency bucket is missing.
            pub fn get_mut(&mut self, statistic: Statistic) -> Option<&mut u64> {
                match statistic {
                    $(Statistic::$name => Some(&mut self.$field),)*
                    $(Statistic::$o_name => Some(&mut self.observed.$o_field),)*
                    Statistic::ClaimTime(bucket) => self.claim_ms.get_mut(bucket),
                    Statistic::CompleteTime(bucket) => self.complete_ms.get_mut(bucket),
                    Statistic::Result(result) => {
                        Some(self.results.entry(result.name().to_owned()).or_default())
                    }
                }
            }

            fn number_named(&mut self, name: &str) -> Option<&mut u64> {
                match name {
                    $(stringify!($field) => Some(&mut self.$field),)*
                    _ => None,
                }
            }

            /// Adds the numbers of `other`.
            pub fn join(&mut self, other: &Self) {
                $(self.$field += other.$field;)*
                $(self.observed.$o_field += other.observed.$o_field;)*
                for (name, requests) in &other.results {
                    *self.results.entry(name.clone()).or_default() += requests;
                }
                join_all(&mut self.claim_ms, &other.claim_ms);
                join_all(&mut self.complete_ms, &other.complete_ms);
            }
        }
    };
}

// Stores keep each counter under a fixed index, so never change an index. The latency buckets have
// 14 to 35.
const CLAIM_TIMES: usize = 14;
const COMPLETE_TIMES: usize = CLAIM_TIMES + BUCKETS;
const TIMES_END: usize = COMPLETE_TIMES + BUCKETS;

statistics! {
    Sums {
        /// Requests that ran as the first with their key.
        first_executions: FirstExecutions = 0,
        /// Retries that ran.
        re_executions: ReExecutions = 1,
        /// Requests that got a stored response.
        replays: Replays = 2,
        /// Requests that got 409, because another request with the same key was running. See `found_running`.
        conflicts: Conflicts = 3,
        /// Requests whose key was already used for a different request.
        mismatches: Mismatches = 4,
        /// Retries that came too early.
        retry_later: RetryLater = 5,
        /// Requests whose key needs a decision.
        held: Held = 6,
        /// Retries of keys without attempts left.
        exhausted: Exhausted = 7,
        /// Retries that a retry budget rejected.
        over_budget: OverBudget = 8,
        /// Outcomes that were rejected because another attempt had taken over.
        fenced: Fenced = 9,
        /// Final outcomes.
        completions: Completions = 10,
        /// Attempts that ended without a final outcome.
        failures: Failures = 11,
        /// Requests that ended without a known result.
        #[serde(default)]
        unknown_results: UnknownResults = 36,
        /// Requests that may have run twice.
        #[serde(default)]
        duplicates: Duplicates = 37,
        /// Requests without a key, if the rule does not require one. They are not counted by rule.
        #[serde(default)]
        unkeyed: Unkeyed = 12,
        /// Requests that could not claim their key, because the server or the store was unavailable.
        /// They are not counted by rule.
        #[serde(default)]
        state_failures: StateFailures = 13,
        /// Attempts that the upstream answered with 429 or 5xx, or not at all.
        #[serde(default)]
        upstream_errors: UpstreamErrors = 45,
        /// Attempts that did not reach the upstream.
        #[serde(default)]
        not_sent: NotSent = 46,
        /// Retries that were told to come back while the server asked the service about their key. They
        /// do not count as rejected, because their clients did what they were told.
        #[serde(default)]
        asking: Asking = 47,
        /// Replays to events whose body differs from the first delivery's. They are a part of `replays`. If
        /// such a body is another event, that event is lost.
        #[serde(default)]
        differing_events: DifferingEvents = 50,
        /// Requests that did not run, because another request had completed their order.
        #[serde(default)]
        order_completed: OrderCompleted = 53,
        /// The part of `over_budget` that the rule's own budget rejected, and not a client's.
        #[serde(default)]
        over_rule_budget: OverRuleBudget = 54,
        /// Calls of gateways that servers rejected for their token or certificate. They are not counted by rule.
        #[serde(default)]
        rejected_calls: RejectedCalls = 55,
        /// The part of the result `executed` that has succeeded.
        #[serde(default, skip_serializing_if = "is_zero")]
        succeeded: Succeeded = 88,
        /// The part of `executed` that the service has accepted, as with a 202.
        #[serde(default, skip_serializing_if = "is_zero")]
        pending: Pending = 89,
        /// The part of `executed` that was declined, as with a 402.
        #[serde(default, skip_serializing_if = "is_zero")]
        declined: Declined = 90,
        /// The part of `executed` that the service has refused for good, as with a 404 or a 422.
        #[serde(default, skip_serializing_if = "is_zero")]
        refused_by_service: RefusedByService = 91,
        /// The part of `executed` that got a redirect which the rule's `outcomes` do not name.
        #[serde(default, skip_serializing_if = "is_zero")]
        redirected: Redirected = 92,
        /// The part of `executed` that has had no effect and can run again, as after a 429.
        #[serde(default, skip_serializing_if = "is_zero")]
        not_done: NotDone = 93,
        /// The part of `executed` whose response leaves the outcome unknown, as with a 500.
        #[serde(default, skip_serializing_if = "is_zero")]
        unknown: Unknown = 94,
        /// The part of the result `replayed` that got a success.
        #[serde(default, skip_serializing_if = "is_zero")]
        replayed_successes: ReplayedSuccesses = 95,
        /// All conflicts: requests that found their key, order or session running, whether they waited or got 409.
        #[serde(default, skip_serializing_if = "is_zero")]
        found_running: FoundRunning = 99,
        /// Retries of keys that have only a status to replay, as after observe mode. Only events get that replay.
        #[serde(default, skip_serializing_if = "is_zero")]
        status_only: StatusOnly = 100,
        /// The part of `upstream_errors` that got a 5xx which the rule calls not done.
        #[serde(default, skip_serializing_if = "is_zero")]
        not_done_5xx: NotDone5xx = 101,
        /// Responses with the status 2xx, 302 or 303 that count as not done, as after
        /// `Idempotency-Outcome: not_done`. Observed requests count too.
        #[serde(default, skip_serializing_if = "is_zero")]
        not_done_without_error: NotDoneWithoutError = 102,
        /// The part of the results `idempotency-outcome-unknown` and `idempotency-attempts-exhausted` that did
        /// not run, such as retries of a stuck key.
        #[serde(default, skip_serializing_if = "is_zero")]
        stopped_retries: StoppedRetries = 103,
        /// Responses of the service that leave the outcome unknown, and are no 4xx, such as a 500.
        #[serde(default, skip_serializing_if = "is_zero")]
        unknown_without_4xx: UnknownWithout4xx = 104,
        /// The part of the result `idempotency-gateway-overloaded` for which the gateway itself lacked CPU time.
        #[serde(default, skip_serializing_if = "is_zero")]
        slow_gateway: SlowGateway = 106,
        /// The part of that result for which most of the gateway's requests waited for the server or its store.
        #[serde(default, skip_serializing_if = "is_zero")]
        slow_store: SlowStore = 107,
        /// The part of that result for which most of the gateway's requests waited for the service.
        #[serde(default, skip_serializing_if = "is_zero")]
        slow_service: SlowService = 108,
    }
    Observed {
        /// All of them.
        requests: Observed = 38,
        /// Requests that ran twice, which the rule would have prevented.
        prevented: ObservedPrevented = 39,
        /// Requests that ran twice, which the rule would have allowed, because the first result was
        /// unknown.
        allowed: ObservedAllowed = 40,
        /// Requests that are no known duplicates, but would have got an error because of an earlier request.
        blocked: ObservedBlocked = 44,
        /// Requests with a new key or none that look like retries.
        alike: ObservedAlike = 41,
        /// Requests whose key was already used for a different request.
        key_reused: ObservedReused = 42,
        /// Requests that the rule would have rejected for another reason, such as a missing key.
        rejected: ObservedRejected = 43,
        /// Requests that Envoy itself retried or hedged. Envoy does not say whether an earlier try reached the
        /// service.
        #[serde(default)]
        resent: ObservedResent = 48,
        /// Orders that were paid more than once under a rule with `once_per`. Each order counts once, when
        /// its second payment is found. If both payments had the same key, the second is also in `prevented`.
        #[serde(default)]
        orders_paid_twice: ObservedOrdersPaidTwice = 49,
        /// Requests of which observing cannot tell what enforcing would have done, as after a hang-up.
        #[serde(default)]
        cannot_tell: ObservedCannotTell = 51,
        /// Requests that the rule would have answered itself, with a replay or an error.
        #[serde(default)]
        stopped: ObservedStopped = 52,
        /// Requests that succeeded or are pending.
        #[serde(default, skip_serializing_if = "is_zero")]
        succeeded: ObservedSucceeded = 96,
        /// Requests that were declined.
        #[serde(default, skip_serializing_if = "is_zero")]
        declined: ObservedDeclined = 97,
        /// Requests that got any other error, or no response.
        #[serde(default, skip_serializing_if = "is_zero")]
        failed: ObservedFailed = 98,
        /// The part of `failed` whose response leaves the outcome unknown, and is no 4xx, such as a 500.
        #[serde(default, skip_serializing_if = "is_zero")]
        unknown_without_4xx: ObservedUnknownWithout4xx = 105,
    }
}

// === impl Statistic ===

impl Statistic {
    /// The reasons for which a request with a key is rejected.
    pub const REJECTIONS: [Self; 7] = [
        Self::Conflicts,
        Self::Mismatches,
        Self::Held,
        Self::Exhausted,
        Self::RetryLater,
        Self::OverBudget,
        Self::OrderCompleted,
    ];

    /// Whether this statistic counts requests that got an error from the gateway.
    #[must_use]
    pub fn is_rejection(self) -> bool {
        Self::REJECTIONS.contains(&self)
            || matches!(self, Self::Result(result) if result.is_error())
    }

    /// Whether operators look for the clients behind this statistic, so that their names are kept before others.
    #[must_use]
    pub fn needs_client(self) -> bool {
        self.is_rejection() || self == Self::FoundRunning
    }

    /// Parses a name such as `replays` or `claim_ms_le_5`. The first storage format kept counters under such names.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        match name.split_once("_ms_le_") {
            Some(("claim", bound)) => bucket_ending_at(bound).map(Self::ClaimTime),
            Some(("complete", bound)) => bucket_ending_at(bound).map(Self::CompleteTime),
            Some(_) | None => name.parse().ok(),
        }
    }
}

// === impl Sums ===

impl Sums {
    /// Requests with a key: executed, replayed, rejected, or told to retry while the service is asked for the outcome.
    #[must_use]
    pub const fn requests(&self) -> u64 {
        self.first_executions + self.re_executions + self.replays + self.rejected() + self.asking
    }

    /// Requests that were rejected, for any reason.
    #[must_use]
    pub const fn rejected(&self) -> u64 {
        self.conflicts + self.mismatches + self.refused()
    }

    /// Attempts that the upstream failed or did not get.
    #[must_use]
    pub const fn failed(&self) -> u64 {
        self.upstream_errors + self.not_sent
    }

    /// Retries that were rejected for another reason than a running request with their key, or a reused key.
    #[must_use]
    pub const fn refused(&self) -> u64 {
        self.retry_later + self.held + self.exhausted + self.over_budget + self.order_completed
    }

    /// How many requests have got one of the `wanted` results.
    #[must_use]
    pub fn count_results(&self, wanted: impl Fn(RequestResult) -> bool) -> u64 {
        let counts = self.results.iter().filter(|(name, _)| wanted(RequestResult::named(name)));
        counts.map(|(_, requests)| requests).sum()
    }

    /// Requests that have got an error from the gateway.
    #[must_use]
    pub fn errors(&self) -> u64 {
        self.count_results(RequestResult::is_error)
    }
}

/// The latency bucket that ends at `bound`, which is a number of ms or `inf`.
fn bucket_ending_at(bound: &str) -> Option<usize> {
    match bound {
        "inf" => Some(BOUNDS_MS.len()),
        ms => BOUNDS_MS.binary_search(&ms.parse().ok()?).ok(),
    }
}

fn join_all(numbers: &mut Vec<u64>, others: &[u64]) {
    numbers.resize(numbers.len().max(others.len()), 0);
    for (number, other) in numbers.iter_mut().zip(others) {
        *number += other;
    }
}

const fn is_zero(number: &u64) -> bool {
    *number == 0
}
