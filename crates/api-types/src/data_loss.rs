//! The store as a whole, and whether it has lost data.

use serde::{Deserialize, Serialize};

#[cfg(feature = "openapi")]
use crate::keys::operations::reason_schema;
use crate::time::StoreTime;

/// Whether the store has everything that was written to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StoreStatus {
    /// What it has lost, until an operator acknowledges that.
    pub loss: Option<StoreLoss>,
}

/// A time from which keys are missing. Retries of their requests can run again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StoreLoss {
    /// What happened, for people.
    pub cause: String,
    /// When it begins, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub from_us: StoreTime,
    /// When it ends.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub until_us: StoreTime,
    /// Whether the loss also stops the rules that leave `on_store_loss` out. A loss that a release up to
    /// 0.9.0 has recorded does not.
    #[serde(default)]
    pub stops_by_default: bool,
}

impl StoreLoss {
    /// A sentence on which requests the loss stops.
    #[must_use]
    pub const fn consequence(&self) -> &'static str {
        if self.stops_by_default {
            "By default, new requests get 503 until you acknowledge the loss."
        } else {
            "Under `on_store_loss: reject`, new requests get 503 until you acknowledge the loss."
        }
    }
}

/// Says that you have seen a loss. The rules that it has stopped then run requests again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Acknowledge {
    /// The end of the loss that you saw. If the store has lost more since, the loss stays open.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub until_us: StoreTime,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = reason_schema))]
    pub reason: String,
}
