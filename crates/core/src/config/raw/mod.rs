//! The top-level fields of the configuration, with their defaults. Only their shape is checked
//! here. Required fields are options too, so that validation can report all that are missing.
//!
//! The published schema and the fields in `docs/filter.md` are made from these comments.

mod outcomes;
mod parts;
mod retry;
mod rule;

use serde::{Deserialize, Serialize};

#[cfg(feature = "schema")]
use super::schema::Name;
use super::{OnUnmatched, RuleMode};
#[cfg(feature = "schema")]
use crate::bounds::*;

pub(super) use outcomes::Outcomes;
pub(super) use parts::Parts;
pub(super) use retry::{Backoff, Retry, RetryBudget};
pub(super) use rule::{
    Client, Execute, Fingerprint, Key, Match, Mode, OnConflict, Previous, Recipe, Rule, Store,
};

/// The configuration of Latchkey's filter.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(title = "Latchkey's filter"))]
#[serde(deny_unknown_fields)]
pub(super) struct Config {
    /// `$schema` tells editors where the JSON Schema is. The filter ignores `$schema`.
    #[serde(rename = "$schema", default, skip_serializing)]
    #[expect(dead_code, reason = "read by editors")]
    pub(super) schema: Option<String>,
    /// `namespace` keeps this deployment's keys apart, so that production and staging can share a
    /// store. If you change `namespace`, Latchkey no longer finds the stored keys, unless you set
    /// `previous_namespace`.
    #[cfg_attr(feature = "schema", schemars(with = "Name"))]
    #[serde(default = "Config::namespace")]
    pub(super) namespace: String,
    /// `previous_namespace` is your old `namespace`, in which Latchkey still finds the keys from
    /// before a change.
    ///
    /// ```json
    /// "namespace": "prod",
    /// "previous_namespace": "default"
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(super) previous_namespace: Option<String>,
    /// `secrets` lists 1 to 8 secrets that protect stored fingerprints and responses. New keys use
    /// the first secret. The other secrets only read older keys, so list several only while you
    /// rotate a secret.
    ///
    /// ```json
    /// "secrets": [{ "id": "2", "env": "LATCHKEY_SECRET_2" }, { "id": "1", "env": "LATCHKEY_SECRET" }]
    /// ```
    #[cfg_attr(feature = "schema", schemars(length(min = 1, max = CANDIDATES_MAX)))]
    #[serde(default = "Config::secrets")]
    pub(super) secrets: Vec<Secret>,
    /// `state` says how the filter reaches the Latchkey server.
    #[serde(default)]
    pub(super) state: State,
    /// `limits` says how much work each of Envoy's worker threads accepts.
    #[serde(default)]
    pub(super) limits: Limits,
    /// The top-level `mode` says whether rules guard requests or only observe them, unless a rule
    /// has its own `mode`.
    #[serde(default)]
    pub(super) mode: RuleMode,
    /// `on_unmatched` says what happens to a request that matches no rule, unless its method is
    /// GET, HEAD, OPTIONS, TRACE or CONNECT. Envoy routes that name the rule `off` always let
    /// requests pass.
    #[serde(default)]
    pub(super) on_unmatched: OnUnmatched,
    /// `mark_first_responses` adds `Idempotent-Replayed: false` to each key's first response. Mark
    /// first responses only if your clients expect it, because some client libraries take any
    /// response with `Idempotent-Replayed` for a replay.
    #[serde(default)]
    pub(super) mark_first_responses: bool,
    /// `paused` lists the paths and rules whose requests Latchkey keeps from your service for now.
    /// During a pause, finished keys still replay, and other requests get 503. `latchkey pause`,
    /// `resume` and `apply` write `paused` for you.
    #[serde(default)]
    pub(super) paused: Paused,
    /// `rules` lists 1 to 256 rules. The first rule that matches a request applies.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Rule>", length(min = 1, max = RULES_MAX)))]
    pub(super) rules: Option<Vec<Rule>>,
}

/// What starts no request now.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(super) struct Paused {
    /// `paused.paths` lists paths, written like a rule's `paths`. A paused path stops each request
    /// that may change something, even without a key or a rule.
    #[cfg_attr(feature = "schema", schemars(length(max = PATHS_MAX)))]
    pub(super) paths: Vec<String>,
    /// `paused.rules` names rules to pause while they switch from observing to enforcing. Only
    /// requests that those rules guard are stopped.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = RULES_MAX)))]
    pub(super) rules: Vec<String>,
}

/// A secret in an environment variable.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Secret {
    /// `secrets[].id` is a secret's public name, which Latchkey stores with each key to know which
    /// secret the key needs.
    #[cfg_attr(feature = "schema", schemars(with = "Name"))]
    pub(super) id: Option<String>,
    /// `secrets[].env` names the environment variable with a secret of at least 16 bytes. Create a
    /// secret with `openssl rand -hex 32`, and list its variable in the filter's
    /// `vm_config.environment_variables`.
    #[cfg_attr(feature = "schema", schemars(with = "Name"))]
    pub(super) env: Option<String>,
}

/// The connection to the server.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct State {
    /// `state.cluster` names Envoy's cluster of Latchkey servers, by default `latchkey`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(super) cluster: Option<String>,
    /// `state.token_env` names the environment variable with the token that the Latchkey server
    /// requires. If you set neither `state.token_env` nor `state.cluster`, the filter sends the
    /// value of `LATCHKEY_TOKEN`, if that variable exists. If you set only `state.cluster`, the
    /// filter sends no token.
    ///
    /// ```json
    /// "state": { "cluster": "latchkey_eu", "token_env": "LATCHKEY_TOKEN" }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(super) token_env: Option<String>,
    /// `state.token_optional` lets the filter start, and send no token, if the variable in
    /// `state.token_env` is missing.
    #[serde(default)]
    pub(super) token_optional: bool,
    /// `state.timeout_ms` is how long the filter waits for one call to the Latchkey server, 10 to
    /// 3,000 ms. A request waits for at most three calls to the Latchkey server. If latency to the
    /// store is high, a call that also checks a retry budget may take twice `state.timeout_ms`.
    #[serde(default = "State::timeout_ms")]
    #[cfg_attr(feature = "schema", schemars(range(min = STATE_TIMEOUT_MIN_MS, max = STATE_TIMEOUT_MAX_MS)))]
    pub(super) timeout_ms: u32,
    /// `state.stream` makes the filter call the Latchkey server over long streams, which is faster
    /// than an HTTP request for each call. Each Envoy worker has up to two streams, and each stream
    /// picks its Latchkey server again every 30 s.
    ///
    /// Where a stream to the server cannot work, as behind a proxy that buffers, the filter uses
    /// HTTP, and tries a stream again within five minutes. Envoy logs once, at the level `info`,
    /// why the filter cannot stream.
    ///
    /// Envoy counts a stream to the server as one request, also for circuit breakers. In the
    /// circuit breakers of the Latchkey servers' cluster, leave room for three connections and
    /// requests per worker. Set `state.stream` to `false` if you need Envoy's metrics, or a proxy's
    /// access log, for each call to the server.
    #[serde(default = "State::stream")]
    pub(super) stream: bool,
}

/// Limits per worker.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(super) struct Limits {
    /// `limits.executions_max` is how many guarded requests a worker can have in flight, 1
    /// to 65,536. Requests over `executions_max` wait in a queue, and get 503 if the queue stalls.
    /// You need `executions_max` because Envoy's connection limits do not count requests that the
    /// filter itself sends to your service.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = EXECUTIONS_MAX)))]
    pub(super) executions_max: u32,
    /// `limits.bytes_max` is how many bytes of bodies a worker holds in memory, up to 512 MiB. A
    /// request whose own body does not fit into `bytes_max` gets 503. A request also reserves
    /// memory for its response, judging by the endpoint's recent responses. It gets 503 if that
    /// memory is not free within 10 s.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = BYTES_MAX)))]
    pub(super) bytes_max: u64,
    /// `limits.waiters_max` is how many duplicates can wait for their first request's outcome, 0
    /// to 65,536. If `waiters_max` duplicates are already waiting, the next gets 409 at once.
    /// Waiting duplicates also count towards `limits.executions_max`.
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = WAITERS_MAX)))]
    pub(super) waiters_max: u32,
    /// `limits.client_percent`, 1 to 100 %, limits one client's share of `executions_max` and
    /// `bytes_max`. At 50, a client can use half of what other clients leave free. If a client
    /// exceeds `client_percent`, its requests wait or get 503. If you have only one client, set
    /// `client_percent` to 100, so that it can use everything.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 100)))]
    pub(super) client_percent: u32,
    /// `limits.listening_max` is how many timed-out calls to your service can stay open for a late
    /// response, 0 to 65,536, for all workers of an Envoy together. Beyond `listening_max` open
    /// calls, the gateway hangs up at the timeout. Set `listening_max` to at most half of the calls
    /// that the circuit breakers of your service's cluster allow, so that new payments have room.
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = EXECUTIONS_MAX)))]
    pub(super) listening_max: u32,
}

// === defaults ===

impl Config {
    fn namespace() -> String {
        super::DEFAULT_NAMESPACE.to_owned()
    }

    fn secrets() -> Vec<Secret> {
        vec![Secret { id: Some("1".to_owned()), env: Some("LATCHKEY_SECRET".to_owned()) }]
    }
}

impl Default for State {
    /// Applies if `state` is missing. The user has then not named a token's variable, so the filter
    /// tries the usual one, and starts without it too. Validation does the same for a `state` with
    /// neither `cluster` nor `token_env`.
    ///
    /// In any other `state`, `token_optional` defaults to `false`: a variable that the user has
    /// named must exist.
    fn default() -> Self {
        Self {
            cluster: Some(Self::CLUSTER.to_owned()),
            token_env: Some(Self::TOKEN_ENV.to_owned()),
            token_optional: true,
            timeout_ms: Self::timeout_ms(),
            stream: Self::stream(),
        }
    }
}

impl State {
    pub(super) const CLUSTER: &str = "latchkey";
    const TOKEN_ENV: &str = "LATCHKEY_TOKEN";

    /// A healthy store answers in a few ms; a client waits for this at most three times.
    fn timeout_ms() -> u32 {
        crate::network::TIMEOUT_MS
    }

    fn stream() -> bool {
        true
    }
}

impl Default for Limits {
    /// Enough for a worker of a busy gateway: a few thousand slow payments, and an eighth of the
    /// 1 GiB that Envoy gives a VM.
    fn default() -> Self {
        Self {
            executions_max: 4096,
            bytes_max: 128 * 1024 * 1024,
            waiters_max: 1024,
            client_percent: 50,
            // Calls that wait for a late response may use half of Envoy's default circuit breaker
            // limit, so that new payments get the other half.
            listening_max: 512,
        }
    }
}
