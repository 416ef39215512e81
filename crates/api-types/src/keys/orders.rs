//! API types for orders. A rule with `once_per` stores one record per customer's order instead of
//! one per key, so the order is paid at most once. Each key that is sent for the order is a try.

use serde::{Deserialize, Serialize};

use super::operations::Selected;

use super::headline::Headline;
use crate::Open;
use crate::time::StoreTime;

/// The longest upstream key, in characters.
pub const UPSTREAM_KEY_MAX: usize = 255;

/// What one key has done for an order. Without keys, a try is one request and its retries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OrderTry {
    /// Its place among the tries that the order still has, from 1.
    pub number: usize,
    /// When it began, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub created_at_us: StoreTime,
    /// The `Idempotency-Key` that the service got.
    pub upstream_key: String,
    /// The `Idempotency-Fence` of its latest attempt, or a higher number.
    pub fence: u64,
    /// Whether this try has paid.
    #[cfg_attr(feature = "openapi", schema(value_type = Headline))]
    pub headline: Open<Headline>,
    /// `running`, `unknown`, `waits_for_retry`, `succeeded` or `declined`. A try whose gateway is lost is `unknown`.
    pub standing: String,
    /// The status of its result, or else of its last attempt.
    pub status: Option<u16>,
    /// Whether its payment has failed after its answer, so that the order was reopened.
    pub is_reopened: bool,
    /// With the standing `succeeded`: whether its payment may still fail, as after a 202.
    #[serde(default)]
    pub is_pending: bool,
    /// Whether it ran while its rule only observed. The service then got the client's own key, and no fence.
    #[serde(default)]
    pub is_observed: bool,
    /// Whether a release, a result or a question is about this try.
    pub is_current: bool,
}

/// Says that a payment has failed after its answer, so that its order can be paid again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Reopen {
    /// The upstream key that the service got with the payment, in `Idempotency-Key` or `Idempotency-Operation`.
    #[cfg_attr(feature = "openapi", schema(min_length = 1, max_length = 255))]
    pub upstream_key: String,
    /// The highest `Idempotency-Fence` that the service had got with this key when the payment failed. You need it
    /// if the try has had several attempts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<u64>,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = super::operations::reason_schema))]
    pub reason: String,
    /// The order's identity. With it, the server needs no search to find the order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(pattern = "^[0-9a-fA-F]{64}$"))]
    pub identity: Option<String>,
    /// The order's `proposal_id` that you saw. If that has changed, your change does nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposal: Option<String>,
}

/// The latest `most` of `tries`, and the current one.
#[must_use]
pub fn latest(tries: &[OrderTry], most: usize) -> Vec<&OrderTry> {
    let left_out = tries.len().saturating_sub(most);
    tries.iter().filter(|tried| tried.number > left_out || tried.is_current).collect()
}

/// The latest of `tries` that the service knows by `upstream_key`.
#[must_use]
pub fn with_upstream_key<'t>(tries: &'t [OrderTry], upstream_key: &str) -> Option<&'t OrderTry> {
    let exact = tries.iter().rfind(|tried| tried.upstream_key == upstream_key);
    exact.or_else(|| {
        tries.iter().rfind(|tried| tried.upstream_key.eq_ignore_ascii_case(upstream_key))
    })
}

impl OrderTry {
    /// The call by which an operator says that none of its attempts has paid the `order`.
    #[must_use]
    pub fn reopening(&self, order: Selected, reason: String) -> Reopen {
        Reopen {
            upstream_key: self.upstream_key.clone(),
            fence: Some(self.fence),
            reason,
            identity: Some(order.identity),
            proposal: order.proposal,
        }
    }
}
