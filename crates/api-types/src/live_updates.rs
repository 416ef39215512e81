//! Server-sent events, so that pages do not have to poll.

use serde::{Deserialize, Serialize};

use crate::statistics::Open;
use crate::time::StoreTime;

/// The current state. In the stream, the event is named `state`, and its id increases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Event {
    /// Keys without a final result.
    pub open: Open,
    /// The number of the latest entry in the audit log. 0 if the log is empty.
    pub audit: u64,
    /// The number of live workers of gateways.
    pub workers: u64,
    /// Whether the store is available. If not, `open` has the last known numbers.
    pub store: bool,
    /// When the store's loss of data ended, in µs since the Unix epoch. None if all are acknowledged.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub loss_until_us: Option<StoreTime>,
    /// The store's time, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub now_us: StoreTime,
}
