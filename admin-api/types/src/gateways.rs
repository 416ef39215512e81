//! Gateways.

use serde::{Deserialize, Serialize};

/// A worker thread of a gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GatewayWorker {
    /// The gateway's name: Envoy's node id.
    pub node: String,
    /// The worker's id.
    pub worker: String,
    /// The version of the filter.
    pub filter_version: String,
    /// The hash of the filter's configuration. It is the same for all workers that have the same
    /// configuration.
    pub configuration_hash: String,
    /// Running executions when the worker last called.
    pub executions_in_flight: u32,
    /// Seconds since the worker last called.
    pub silent_s: u64,
    /// Whether the worker called in the last minute.
    pub live: bool,
}

/// The gateways that have called this server since it started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GatewayList {
    /// The workers, sorted by node and worker.
    pub workers: Vec<GatewayWorker>,
}
