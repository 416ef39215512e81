//! A model of Envoy that runs the filter, and panics if the filter breaks one of Envoy's rules.
//!
//! The target [`filter`](crate::filter) and the simulation in `tests/simulation` both drive it.

#![expect(missing_docs, reason = "it is public only for the simulation")]

pub mod gateway;
pub mod host;
pub mod state_streams;
pub mod stream;
pub mod upstream;

/// How executions are made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// By calls to the cluster that the route chose.
    Direct,
    /// By calls to an internal listener.
    Cluster,
    /// By Envoy's router.
    Attached,
}

/// A gateway's configuration, and what the model must know of it.
#[derive(Clone, Debug)]
pub struct Setup {
    pub json: serde_json::Value,
    pub manner: Manner,
    /// Whether requests pass when the state is away.
    pub passes: bool,
    /// Whether an unknown outcome keeps retries from running.
    pub holds: bool,
    pub response_body_max_bytes: usize,
}
