//! Webhook events that gateways have rejected permanently.

use serde::{Deserialize, Serialize};

use crate::time::StoreTime;

/// An event that did not reach the service. Those without an id are one entry for each rule, client and
/// reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RefusedEvent {
    /// The ID that its sender shows. Empty if it is unknown.
    pub id: String,
    /// The rule.
    pub rule: String,
    /// The sender.
    pub client: String,
    /// Why it was refused, as in the access log.
    pub reason: String,
    /// Method and path. Empty if the rule does not store them.
    pub request: String,
    /// The ID of its last delivery in the gateway's log.
    pub request_id: String,
    /// How many of its deliveries were refused.
    pub deliveries: u64,
    /// When the last one was, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_at_us: StoreTime,
}

/// The events that gateways have refused for good.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RefusedEventList {
    /// At most 200 of the last seven days. The latest comes first.
    pub events: Vec<RefusedEvent>,
}
