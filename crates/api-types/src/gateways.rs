//! API types for the gateways (Envoys with our filter) that have called a server: their workers,
//! rules and totals.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The longest silence of a running worker. It calls at least every 10 s, and servers tell each
/// other within 3 s.
pub const WORKER_SILENCE_MAX_S: u64 = 14;

/// Which gateways are listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams))]
#[cfg_attr(feature = "openapi", into_params(parameter_in = Query))]
pub struct GatewayQuery {
    /// List those that have called any server in the last 15 minutes, and `silent_workers`. That needs the
    /// store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub all_servers: Option<bool>,
}

/// A worker thread of a gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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
    /// Running attempts when the worker last called.
    pub executions_in_flight: u32,
    /// Seconds since the worker last called.
    pub silent_s: u64,
    /// Whether the worker called in the last minute.
    pub live: bool,
    /// The namespace of its keys.
    #[serde(default)]
    pub namespace: String,
    /// The names of its rules that only observe.
    #[serde(default)]
    pub observing_rules: Vec<String>,
    /// The names of its rules that enforce, without those whose switch to enforcing is unfinished.
    #[serde(default)]
    pub enforcing_rules: Vec<String>,
    /// Whether requests that its old rules have observed are still running or unreported.
    #[serde(default)]
    pub finishes_observing: bool,
}

/// The gateways that have called this server in the last day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GatewayList {
    /// The workers, sorted by node and worker.
    pub workers: Vec<GatewayWorker>,
    /// The rules of the live workers, sorted by name.
    #[serde(default)]
    pub rules: Vec<GatewayRule>,
    /// Only with `all_servers`: the workers that have stopped calling in the last day, and were not restarted,
    /// sorted by node. If only the statistics remember a gateway, its one entry has an empty `worker`,
    /// `filter_version` and `configuration_hash`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent_workers: Vec<GatewayWorker>,
}

/// A rule in one mode. During a rollout, a rule can be listed with both modes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GatewayRule {
    /// The rule's name.
    pub rule: String,
    /// Whether it only observes, and so protects nothing.
    pub observes: bool,
    /// How many live workers have it in this mode.
    pub workers: usize,
}

/// Sums of the gateways that have called.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Fleet {
    /// Gateways with a worker that is live.
    pub gateways: usize,
    /// Workers that are live.
    pub workers: usize,
    /// Workers that have not called for a while.
    pub silent: usize,
    /// Attempts of all workers that are live.
    pub executions: u64,
    /// Configurations of workers that are live: more than one, and they disagree.
    pub configurations: usize,
    /// Versions of the filter, likewise.
    pub versions: usize,
    /// The rules of the live workers.
    #[serde(default)]
    pub rules: Vec<GatewayRule>,
}

/// The sums of these gateways.
#[must_use]
pub fn fleet(list: &GatewayList) -> Fleet {
    let live = || list.workers.iter().filter(|worker| worker.live);
    Fleet {
        gateways: live().map(|worker| &worker.node).collect::<BTreeSet<_>>().len(),
        workers: live().count(),
        silent: list.workers.len() - live().count(),
        executions: live().map(|worker| u64::from(worker.executions_in_flight)).sum(),
        configurations: live()
            .map(|worker| &worker.configuration_hash)
            .collect::<BTreeSet<_>>()
            .len(),
        versions: live().map(|worker| &worker.filter_version).collect::<BTreeSet<_>>().len(),
        rules: list.rules.clone(),
    }
}
