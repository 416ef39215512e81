//! The filter's configuration. `latchkey check` reads it with the same code.
//!
//! Unknown fields are errors, every number has a range, and errors name the field. Envoy's config
//! dump shows the configuration, so it has the names of environment variables instead of secrets.

mod defaults;
mod matching;
mod profile;
mod raw;
mod rule;
#[cfg(feature = "schema")]
mod schema;
mod senders;
mod strangers;
mod validate;

use serde::{Deserialize, Serialize};

pub use matching::{Host, Match, PathMatch, PathRegex, Target, overrides_method, plain_host};
pub use profile::Profile;
pub use rule::{
    AnswerWhen, ClientName, ClientRule, Execute, ExecuteTo, KeyRule, KeyScope, MissingClient,
    NoStore, OnConflict, OnStateFailure, OnStoreLoss, Part, Previous, ResponseRule, RetryRule,
    Rule, RuleMode, StoreRule, UnkeyedRetries, UpstreamKey,
};
pub use senders::{Sender, Source};

/// What a route's metadata say to have no rule: `{"latchkey": {"rule": "off"}}`.
pub const NO_RULE: &str = "off";

/// The namespace of a configuration that names none.
pub const DEFAULT_NAMESPACE: &str = "default";

/// The name of a rule that has neither a name nor a source. It must not depend on the rule's paths or
/// position: stored keys, statistics and the server's settings refer to a rule by its name.
pub const DEFAULT_RULE: &str = "default";

/// A configuration that was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Part of every identity: deployments that share a store do not share keys.
    pub namespace: String,
    /// The preferred secret first.
    pub secrets: Vec<SecretRef>,
    /// The connection to the server.
    pub state: StateEndpoint,
    /// Bounds per worker.
    pub limits: Limits,
    /// What happens to an unsafe request that no rule matches.
    pub on_unmatched: OnUnmatched,
    /// Whether first responses have `Idempotent-Replayed: false`.
    pub mark_first_responses: bool,
    /// The first rule that matches applies.
    pub rules: Vec<Rule>,
}

/// What happens if no rule matches a request that may change something. If its route says `off`, it
/// passes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OnUnmatched {
    /// The request passes unguarded, and the metric `latchkey_unmatched` counts it.
    #[default]
    Pass,
    /// The request is rejected.
    Reject,
}

/// Where a secret is found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretRef {
    /// The secret's public name, stored with every fingerprint.
    pub id: String,
    /// The environment variable, handed to the VM, that holds it.
    pub env: String,
}

/// The connection to the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateEndpoint {
    /// Envoy's cluster of `latchkey` servers.
    pub cluster: String,
    /// The environment variable that holds the bearer token, if one is needed.
    pub token_env: Option<String>,
    /// Whether the filter starts without that variable.
    pub token_optional: bool,
    /// For one call, in ms.
    pub timeout_ms: u32,
    /// Whether calls use [a stream](crate::wire::stream) when they can.
    pub stream: bool,
}

/// Bounds per worker. A detached execution has no connection that Envoy's own limits count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Requests that are claimed, executed or reported at one time.
    pub executions_max: u32,
    /// Bodies held at one time, in bytes.
    pub bytes_max: u64,
    /// Duplicates that wait for an outcome at one time.
    pub waiters_max: u32,
    /// How much of what others leave free one client can hold, in percent.
    pub client_percent: u32,
    /// Calls that may stay open after their timeout. It applies to all workers together.
    pub listening_max: u32,
}

/// The path of an error that concerns no single field.
const WHOLE: &str = ".";

/// The path that `serde_path_to_error` returns if the text does not start as JSON.
const UNKNOWN: &str = "?";

/// What is wrong with a configuration, and where.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {reason}")]
pub struct ConfigError {
    /// The field, as `rules[0].lease_ms`; `.` for the whole.
    pub path: String,
    /// What is wrong, and what would be right.
    pub reason: String,
}

// === impl Config ===

impl Config {
    /// Reads and checks a configuration.
    ///
    /// # Errors
    /// The first thing that is wrong.
    pub fn from_json(json: &[u8]) -> Result<Self, ConfigError> {
        let mut raw = read(json)?;
        let inherits =
            |it: &raw::Rule| it.profile.is_some() || it.source.is_some() || !it.previous.is_empty();
        if raw.rules.iter().any(inherits) {
            let mut value = serde_json::from_slice(json)?;
            defaults::add_defaults(&raw.rules, &mut value);
            // As text again: code that reads values too would make the filter a sixth larger.
            raw = read(value.to_string().as_bytes())?;
        }
        validate::config(raw)
    }

    /// The JSON Schema (draft 2020-12) for [`Config::from_json`]. It allows every valid
    /// configuration, but does not check all relations between fields.
    #[cfg(feature = "schema")]
    #[must_use]
    pub fn json_schema() -> serde_json::Value {
        schemars::schema_for!(raw::Config).to_value()
    }

    /// The rule that guards a request to this target, and its index.
    #[must_use]
    pub fn rule_for(&self, target: &Target<'_>) -> Option<(usize, &Rule)> {
        let rules = self.rules.iter().enumerate();
        let mut matching = rules.filter(|(_, rule)| rule.matches.matches(target));
        if !target.has_parent_segment() {
            return matching.next();
        }
        // `/comments/../payments` matches two rules. A lenient rule for comments must not let the
        // payment pass, so the first of the strictest rules wins.
        matching.min_by_key(|(_, rule)| (rule.mode != RuleMode::Enforce, !rule.key.required))
    }

    /// The rule of this name, and its index.
    #[must_use]
    pub fn rule_named(&self, name: &[u8]) -> Option<(usize, &Rule)> {
        self.rules.iter().enumerate().find(|(_, rule)| rule.name.as_bytes() == name)
    }
}

fn read(json: &[u8]) -> Result<raw::Config, ConfigError> {
    let mut reader = serde_json::Deserializer::from_slice(json);
    let raw = serde_path_to_error::deserialize(&mut reader).map_err(|error| {
        let known = |path: &String| !matches!(path.as_str(), "" | UNKNOWN);
        let path = Some(error.path().to_string()).filter(known);
        let path = path.unwrap_or_else(|| WHOLE.to_owned());
        ConfigError { path, reason: error.inner().to_string() }
    })?;
    reader.end()?;
    Ok(raw)
}

impl From<serde_json::Error> for ConfigError {
    fn from(error: serde_json::Error) -> Self {
        Self { path: WHOLE.to_owned(), reason: error.to_string() }
    }
}

#[cfg(test)]
mod tests;
