//! The configuration as it is written, with its defaults. Only its shape is checked here.
//!
//! The published schema and the table in `docs/filter.md` are made from these comments.

mod retry;
mod rule;

use serde::{Deserialize, Serialize};

#[cfg(feature = "schema")]
use super::schema::Name;
use super::{OnUnmatched, RuleMode};
#[cfg(feature = "schema")]
use crate::bounds::*;

pub(super) use retry::{Backoff, Retry, RetryBudget};
pub(super) use rule::{
    Client, Execute, Fingerprint, Key, Match, Mode, OnConflict, Outcomes, Previous, Recipe,
    Responses, Rule, Store,
};

/// The configuration of Latchkey's filter.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(title = "Latchkey's filter"))]
#[serde(deny_unknown_fields)]
pub(super) struct Config {
    /// The schema's address, for editors. The filter ignores it.
    #[serde(rename = "$schema", default, skip_serializing)]
    #[expect(dead_code, reason = "read by editors")]
    pub(super) schema: Option<String>,
    /// Part of every key's identity. Deployments with different namespaces can share a store.
    #[cfg_attr(feature = "schema", schemars(with = "Name"))]
    #[serde(default = "Config::namespace")]
    pub(super) namespace: String,
    /// What `namespace` was before a change. Its keys are still found.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(super) previous_namespace: Option<String>,
    /// 1 to 8 secrets. New keys use the first. The others only recognise older keys.
    #[cfg_attr(feature = "schema", schemars(length(min = 1, max = CANDIDATES_MAX)))]
    #[serde(default = "Config::secrets")]
    pub(super) secrets: Vec<Secret>,
    /// The connection to the server.
    #[serde(default)]
    pub(super) state: State,
    /// Limits per worker.
    #[serde(default)]
    pub(super) limits: Limits,
    /// Whether rules guard requests. Rules can differ.
    #[serde(default)]
    pub(super) mode: RuleMode,
    /// What happens if no rule matches a request that may change something. That is any method except
    /// GET, HEAD, OPTIONS, TRACE and CONNECT. Routes with the rule `off` always pass.
    #[serde(default)]
    pub(super) on_unmatched: OnUnmatched,
    /// Whether first responses have `Idempotent-Replayed: false`. Some client libraries take this
    /// for a replay.
    #[serde(default)]
    pub(super) mark_first_responses: bool,
    /// 1 to 256 rules. The first one that matches applies.
    #[cfg_attr(feature = "schema", schemars(length(min = 1, max = RULES_MAX)))]
    pub(super) rules: Vec<Rule>,
}

/// A secret in an environment variable.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Secret {
    /// The secret's public name, stored with every fingerprint.
    #[cfg_attr(feature = "schema", schemars(with = "Name"))]
    pub(super) id: String,
    /// The environment variable with the secret, at least 16 bytes. Create one with `openssl rand -hex
    /// 32`, and pass the variable in `vm_config.environment_variables`.
    #[cfg_attr(feature = "schema", schemars(with = "Name"))]
    pub(super) env: String,
}

/// The connection to the server.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct State {
    /// Envoy's cluster of `latchkey` servers. `latchkey` by default.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(super) cluster: Option<String>,
    /// The environment variable with the server's token. If you set neither this nor `cluster`, the filter
    /// sends `LATCHKEY_TOKEN` if that is set. If you set only `cluster`, it sends no token.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(super) token_env: Option<String>,
    /// Whether the filter starts if that variable is not set. It then sends no token.
    #[serde(default)]
    pub(super) token_optional: bool,
    /// The timeout of one call in ms, 10 to 3,000. A client waits for at most three calls. Calls that
    /// pay for retries at a far store get twice the time.
    #[serde(default = "State::timeout_ms")]
    #[cfg_attr(feature = "schema", schemars(range(min = STATE_TIMEOUT_MIN_MS, max = STATE_TIMEOUT_MAX_MS)))]
    pub(super) timeout_ms: u32,
    /// Whether calls use a long stream when they can, which is faster. Off by default. Keep the cluster on
    /// HTTP/1.1. If it works, the cluster's `upstream_rq_total` stops growing with requests. Otherwise calls use
    /// HTTP, and Envoy's log says why. A stream picks its server again after 30 s. Experimental: if the filter's VM
    /// fails and a stream ends before the reload, Envoy uses freed memory and may crash. We have not seen it crash.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) stream: bool,
}

/// Limits per worker.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(super) struct Limits {
    /// Requests in flight, 1 to 65,536. More get 503. Envoy's connection limits do not count detached
    /// requests.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = EXECUTIONS_MAX)))]
    pub(super) executions_max: u32,
    /// Bytes of bodies in memory, up to 512 MiB.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = BYTES_MAX)))]
    pub(super) bytes_max: u64,
    /// Duplicates that wait for an outcome, 0 to 65,536. More get 409 at once. They also count towards
    /// `executions_max`.
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = WAITERS_MAX)))]
    pub(super) waiters_max: u32,
    /// How much one client can hold of the executions and bytes that others leave free, 1 to 100 %.
    /// Above that, it gets 503. Set it to 100 if all requests come from one client.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 100)))]
    pub(super) client_percent: u32,
    /// Calls that may stay open for a late answer, 0 to 65,536, for all workers of an Envoy together.
    /// Further calls end at their timeout. Keep it well below the circuit breakers of your service.
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = EXECUTIONS_MAX)))]
    pub(super) listening_max: u32,
}

// === defaults ===

impl Config {
    fn namespace() -> String {
        super::DEFAULT_NAMESPACE.to_owned()
    }

    fn secrets() -> Vec<Secret> {
        vec![Secret { id: "1".to_owned(), env: "LATCHKEY_SECRET".to_owned() }]
    }
}

impl Default for State {
    fn default() -> Self {
        Self {
            cluster: Some(Self::CLUSTER.to_owned()),
            token_env: Some(Self::TOKEN_ENV.to_owned()),
            token_optional: true,
            timeout_ms: Self::timeout_ms(),
            stream: false,
        }
    }
}

impl State {
    pub(super) const CLUSTER: &str = "latchkey";
    pub(super) const TOKEN_ENV: &str = "LATCHKEY_TOKEN";

    /// A healthy store answers in a few ms; a client waits for this at most three times.
    fn timeout_ms() -> u32 {
        crate::network::TIMEOUT_MS
    }
}

impl Default for Limits {
    /// A worker of a busy gateway: some thousand slow payments, and an eighth of the memory
    /// that Envoy's VM may have.
    fn default() -> Self {
        Self {
            executions_max: 4096,
            bytes_max: 128 * 1024 * 1024,
            waiters_max: 1024,
            client_percent: 50,
            // Half of Envoy's default circuit breakers, so that new payments get the other half.
            listening_max: 512,
        }
    }
}
