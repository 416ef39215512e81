//! The results of observe mode: what each rule would have done if it were enforced.

use serde::{Deserialize, Serialize};

use crate::Open;
use crate::time::StoreTime;

pub use latchkey_basics::ObservedAs;
pub use latchkey_statistics::Observed;

/// A request that a rule only observed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ObservedRequest {
    /// What the rule would have done.
    #[cfg_attr(feature = "openapi", schema(value_type = ObservedAs))]
    pub observed_as: Open<ObservedAs>,
    /// The rule.
    pub rule: String,
    /// The client.
    pub client: String,
    /// Method and path. Empty if the rule does not store them.
    pub request: String,
    /// The ID of the last such request in the gateway's log.
    pub request_id: String,
    /// The ID of the other run of this request. Empty if there is none.
    pub other_request_id: String,
    /// Why the rule would have rejected it, as in the access log. Empty for the others.
    pub rejected: String,
    /// What its client would have got: an error's `code`, or `replay`. Empty if the request would have run, or if
    /// observing cannot tell.
    #[serde(default)]
    pub code: String,
    /// Whether this entry is about Envoy's own retry or hedging. The service may then have got the request only
    /// once, and `observed_as` says only whether the rule would have left that retry on.
    #[serde(default)]
    pub resent: bool,
    /// How often it happened.
    pub count: u64,
    /// When it happened last, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_at_us: StoreTime,
}

/// Observed requests of which Latchkey cannot tell what enforcing would have done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct UnclearRequest {
    /// Why: `hung_up`, `timeout`, `unreadable_body`, `envoy_retried`, `service_decides`, `rule_changed`,
    /// `retry_budget` or `report_lost`. Later versions can add reasons.
    pub reason: String,
    /// The rule.
    pub rule: String,
    /// The client.
    pub client: String,
    /// Method and path. Empty if they are unknown.
    pub request: String,
    /// The ID of the last such request in the gateway's log.
    pub request_id: String,
    /// How many requests there were.
    pub count: u64,
    /// When the last one was reported, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_at_us: StoreTime,
}

/// An endpoint whose observed requests would exceed a limit of their rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EndpointOverLimit {
    /// The rule.
    pub rule: String,
    /// Method and path, with `{id}` for each id. Empty if the rule does not store them.
    pub endpoint: String,
    /// The ID of the last such request in the gateway's log.
    pub request_id: String,
    /// What enforcing would do, with a sentence for each limit.
    pub effects: Vec<String>,
    /// The JSON of a rule for this endpoint, which goes before its present rule. Empty if we know
    /// no better rule.
    pub rule_that_fits: String,
    /// How many requests there were.
    pub count: u64,
    /// When the last one was reported, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_at_us: StoreTime,
}

/// An order that was paid more than once under a rule with `once_per` that only observed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OrderPaidTwice {
    /// The order's number, or its label if the rule has `label`.
    pub order: String,
    /// The rule of the payment that was reported last.
    pub rule: String,
    /// The client.
    pub client: String,
    /// How often the order was paid.
    pub payments: u64,
    /// The IDs of its first 8 payments in the gateway's log, the earliest first. Requests without an ID are
    /// left out.
    pub request_ids: Vec<String>,
    /// When its last payment was found, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_at_us: StoreTime,
}

/// The observed requests of a client in the last 24 hours.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ObservedClient {
    /// The rule.
    pub rule: String,
    /// The client. Empty for clients that are not counted by name.
    pub client: String,
    /// The numbers.
    pub day: Observed,
}

/// What rules that only observe would have done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ObservationList {
    /// The numbers of the last 24 hours.
    pub day: Observed,
    /// The requests that ran twice in each of the last 24 hours, the latest at the end.
    #[serde(default)]
    pub hours: Vec<u64>,
    /// The 20 clients with the most orders that were paid twice, and then with the most requests that ran twice,
    /// or would have been rejected or blocked.
    #[serde(default)]
    pub clients: Vec<ObservedClient>,
    /// What servers found last, at most 512. The latest comes first.
    pub requests: Vec<ObservedRequest>,
    /// The orders that were paid again in the last 24 hours, at most 512. The latest comes first.
    #[serde(default)]
    pub orders_paid_twice: Vec<OrderPaidTwice>,
    /// Where observing cannot tell what enforcing would have done, at most 512. The latest comes first.
    #[serde(default)]
    pub cannot_tell: Vec<UnclearRequest>,
    /// The endpoints whose bodies, streams or slow answers enforcing would break. The latest comes first.
    #[serde(default)]
    pub over_limits: Vec<EndpointOverLimit>,
}
