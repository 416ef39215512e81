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
    /// The schema's address, for editors. The filter ignores it.
    #[serde(rename = "$schema", default, skip_serializing)]
    #[expect(dead_code, reason = "read by editors")]
    pub(super) schema: Option<String>,
    /// Keeps the keys of this deployment apart from those of others, so that production and staging can
    /// share a store. After a change, Latchkey no longer finds the stored keys, unless you set
    /// `previous_namespace`.
    #[cfg_attr(feature = "schema", schemars(with = "Name"))]
    #[serde(default = "Config::namespace")]
    pub(super) namespace: String,
    /// The `namespace` that you had before a change. Latchkey still finds the keys that were stored under
    /// it.
    ///
    /// ```json
    /// "namespace": "prod",
    /// "previous_namespace": "default"
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(super) previous_namespace: Option<String>,
    /// The secrets that protect stored fingerprints and responses, 1 to 8. New keys use the first secret.
    /// The others only read older keys, so list more than one only while you rotate a secret.
    ///
    /// ```json
    /// "secrets": [{ "id": "2", "env": "LATCHKEY_SECRET_2" }, { "id": "1", "env": "LATCHKEY_SECRET" }]
    /// ```
    #[cfg_attr(feature = "schema", schemars(length(min = 1, max = CANDIDATES_MAX)))]
    #[serde(default = "Config::secrets")]
    pub(super) secrets: Vec<Secret>,
    /// How the filter reaches the Latchkey server.
    #[serde(default)]
    pub(super) state: State,
    /// How much work each of Envoy's worker threads accepts.
    #[serde(default)]
    pub(super) limits: Limits,
    /// Whether the rules guard requests, or only observe them. A rule's own `mode` overrides this.
    #[serde(default)]
    pub(super) mode: RuleMode,
    /// What happens if no rule matches a request that may change something. That is any method except GET,
    /// HEAD, OPTIONS, TRACE and CONNECT. Routes with the rule `off` always pass.
    #[serde(default)]
    pub(super) on_unmatched: OnUnmatched,
    /// Whether first responses have `Idempotent-Replayed: false`. Turn this on only if your clients expect
    /// it, because some client libraries take any response with this header for a replay.
    #[serde(default)]
    pub(super) mark_first_responses: bool,
    /// What starts no request now. Finished keys still replay, and other requests get 503. `latchkey pause`,
    /// `resume` and `apply` write this field for you.
    #[serde(default)]
    pub(super) paused: Paused,
    /// The rules, 1 to 256. The first rule that matches a request applies.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Rule>", length(min = 1, max = RULES_MAX)))]
    pub(super) rules: Option<Vec<Rule>>,
}

/// What starts no request now.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(super) struct Paused {
    /// Paths, written like a rule's `paths`. The pause stops each request that may change something, also
    /// one without a key or a rule.
    #[cfg_attr(feature = "schema", schemars(length(max = PATHS_MAX)))]
    pub(super) paths: Vec<String>,
    /// The names of rules that are about to enforce. The pause stops only the requests that they guard.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = RULES_MAX)))]
    pub(super) rules: Vec<String>,
}

/// A secret in an environment variable.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Secret {
    /// The secret's public name. Latchkey stores it with each key, to know which secret the key needs.
    #[cfg_attr(feature = "schema", schemars(with = "Name"))]
    pub(super) id: Option<String>,
    /// The environment variable with the secret, which has at least 16 bytes. Create a secret with
    /// `openssl rand -hex 32`, and list the variable in the filter's `vm_config.environment_variables`.
    #[cfg_attr(feature = "schema", schemars(with = "Name"))]
    pub(super) env: Option<String>,
}

/// The connection to the server.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct State {
    /// The name of Envoy's cluster of Latchkey servers. The default is `latchkey`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(super) cluster: Option<String>,
    /// The environment variable with the token that the server asks for. If you set neither this field nor
    /// `cluster`, the filter sends the value of `LATCHKEY_TOKEN`, if that variable exists. If you set only
    /// `cluster`, the filter sends no token.
    ///
    /// ```json
    /// "state": { "cluster": "latchkey_eu", "token_env": "LATCHKEY_TOKEN" }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(super) token_env: Option<String>,
    /// Whether the filter starts although the variable in `token_env` is missing. It then sends no token.
    #[serde(default)]
    pub(super) token_optional: bool,
    /// How long the filter waits for one call to the server, 10 to 3,000 ms. A client waits for at most
    /// three calls. If the store is far away, a call that also has to check a retry budget gets twice this
    /// time.
    #[serde(default = "State::timeout_ms")]
    #[cfg_attr(feature = "schema", schemars(range(min = STATE_TIMEOUT_MIN_MS, max = STATE_TIMEOUT_MAX_MS)))]
    pub(super) timeout_ms: u32,
    /// Sends the calls to the server over long streams, which is faster than an HTTP request for each call.
    /// A worker has up to two streams, and each picks its server again every 30 s.
    ///
    /// Where a stream cannot work, as behind a proxy that buffers, the filter uses
    /// HTTP. Envoy's log says why, once, at the level `info`. The filter tries a stream again within five
    /// minutes.
    ///
    /// Envoy counts a stream as one request, also for the circuit breakers of the cluster. Leave room there
    /// for three connections and requests per worker. Set this field to `false` if you need Envoy's metrics,
    /// or a proxy's access log, for each call.
    #[serde(default = "State::stream")]
    pub(super) stream: bool,
}

/// Limits per worker.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(super) struct Limits {
    /// How many guarded requests can be in flight, 1 to 65,536. Further requests wait while places
    /// keep coming free, and otherwise get 503. You need this
    /// limit because Envoy's connection limits do not count detached requests.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = EXECUTIONS_MAX)))]
    pub(super) executions_max: u32,
    /// How many bytes of bodies a worker holds in memory, up to 512 MiB. A request whose own body does
    /// not fit gets 503. A request also reserves the size of its endpoint's recent responses. If that
    /// does not fit, the request waits for up to 10 s before it runs, and otherwise gets 503.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = BYTES_MAX)))]
    pub(super) bytes_max: u64,
    /// How many duplicates can wait for an outcome, 0 to 65,536. Further duplicates get 409 at once.
    /// Waiting duplicates also count towards `executions_max`.
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = WAITERS_MAX)))]
    pub(super) waiters_max: u32,
    /// Keeps one client from using up `executions_max` and `bytes_max`. A client can hold this share, 1 to
    /// 100 %, of what the other clients leave free. Its further requests wait, or get 503. Set it to 100 if all
    /// requests come from one client.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 100)))]
    pub(super) client_percent: u32,
    /// How many calls can stay open for a late answer, 0 to 65,536. This limit is for all workers of an
    /// Envoy together. Further calls end at their timeout. Allow at most half of the calls that the circuit
    /// breakers of your service's cluster allow, so that new payments have room.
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
