//! The filter's configuration. `latchkey check` reads it with the same code.
//!
//! Unknown fields are errors, every number has a range, and errors name the field. Envoy's config
//! dump shows the configuration, so it has the names of environment variables instead of secrets.

mod defaults;
mod errors;
mod foreign_orders;
mod implied;
mod matching;
mod paused;
mod profile;
mod raw;
mod reader;
mod rule;
#[cfg(feature = "schema")]
mod schema;
mod senders;
mod shape;
mod strangers;
mod validate;
mod variables;

use latchkey_basics::sort::sort_by;
use serde::{Deserialize, Serialize};

pub use errors::{ConfigError, ConfigErrors};
pub use implied::Owner;
pub use matching::{
    Host, KEYED_METHODS, Match, PathMatch, PathRegex, Target, normalized_path, overrides_method,
};
pub use paused::Paused;
pub use profile::Profile;
pub use rule::{
    AnswerWhen, ClientName, ClientRule, Execute, ExecuteTo, KeyRule, KeyScope, Login,
    MissingClient, NoStore, OnConflict, OnStateFailure, OnStoreLoss, OncePer, Previous,
    ResponseRule, RetryRule, Rule, RuleMode, StoreRule, UnkeyedRetries, UpstreamKey,
};
pub use senders::{Sender, Source};
pub use variables::{Environment, read_secret, read_token};

pub use crate::bounds::{
    EXECUTE_TIMEOUT_DEFAULT_MS, EXECUTE_TIMEOUT_MAX_MS, PATH_BYTES_MAX, PATHS_MAX, WAIT_MAX_MS,
};
pub use crate::http::body_fields::{Charset, Decoding};
pub use crate::http::part::Part;
pub use crate::http::syntax::plain_host;

/// What commands and the status advise about a service that sheds load.
pub const ADVICE_ON_503: &str = "If your service itself answers 503 only before any work, give the \
                                 rule `\"outcomes\": { \"not_done\": [503] }`, so that retries \
                                 run. That is not safe behind a sidecar or another proxy, which \
                                 also answers 503 for a lost response.";

/// Identifies a configuration's text in a gauge. It is never 0, and small enough for Prometheus to keep it exactly.
#[must_use]
pub fn checksum(text: &[u8]) -> u64 {
    let digest = crate::key::identity::framed_digest([text]);
    u32::from_be_bytes(digest.first_chunk().copied().unwrap_or_default()).max(1).into()
}

/// The `root_id` of the filter that stands in while Envoy has no valid file of rules. It refuses all
/// requests. Its configuration names the variables that it checks when Envoy starts, as in
/// `SECRET_1 SECRET_2;TOKEN`.
pub const STAND_IN_ROOT: &str = "latchkey_stand_in";

/// In the `root_id` of a filter whose rules are in a file, this separates the file's name from its
/// revision, as in `rules-1a2b3c4d@7`.
pub const REVISION_SIGN: char = '@';

/// The rule name with which an Envoy route's metadata turns guarding off: `{"latchkey": {"rule": "off"}}`.
pub const NO_RULE: &str = "off";

/// The namespace of a configuration that names none.
pub const DEFAULT_NAMESPACE: &str = "default";

/// The name of a rule that has neither a name nor a source. It must not depend on the rule's paths or
/// position: stored keys, statistics and the server's settings refer to a rule by its name.
pub const DEFAULT_RULE: &str = "default";

/// The most bytes of a request's method and path that are stored with its key.
pub const REQUEST_BYTES_MAX: usize = 200;

/// A configuration that was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Part of every key's name in the store, so that deployments that share a store do not share keys.
    pub namespace: String,
    /// The secrets for fingerprints and for encrypting responses, with the preferred secret first.
    pub secrets: Vec<SecretRef>,
    /// The connection to the server.
    pub state: StateEndpoint,
    /// Resource limits per Envoy worker, such as for concurrent requests and buffered bytes.
    pub limits: Limits,
    /// What happens to an unsafe request that no rule matches.
    pub on_unmatched: OnUnmatched,
    /// Whether first responses have `Idempotent-Replayed: false`.
    pub mark_first_responses: bool,
    /// What starts no request now.
    pub paused: Paused,
    /// The first rule that matches applies.
    pub rules: Vec<Rule>,
}

/// What happens if no rule matches a request that may change something. If its route says `off`, it
/// passes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OnUnmatched {
    /// A request that matches no rule passes unguarded, and the metric `latchkey_unmatched` counts
    /// it.
    #[default]
    Pass,
    /// Latchkey rejects a request that matches no rule.
    Reject,
}

/// Where a secret is found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretRef {
    /// The secret's public name, stored with every fingerprint.
    pub id: String,
    /// The environment variable of the Wasm VM that holds the secret.
    pub env: String,
}

/// The connection to the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateEndpoint {
    /// Envoy's cluster of `latchkey` servers.
    pub cluster: String,
    /// The environment variable that holds the bearer token, if one is needed.
    pub token_env: Option<String>,
    /// Whether the filter starts even if the variable in `token_env` is not set.
    pub token_optional: bool,
    /// The timeout of one call to the server, in ms.
    pub timeout_ms: u32,
    /// Whether calls to the server use [a long-lived gRPC stream](crate::wire::stream) when they can.
    pub stream: bool,
}

/// Resource limits per Envoy worker. Envoy's connection limits do not cover the filter's own upstream calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The most guarded requests in progress at one time, from claiming the key to reporting the outcome.
    pub executions_max: u32,
    /// The most bytes of bodies that are buffered at one time.
    pub bytes_max: u64,
    /// The most duplicate requests that may wait at one time for their original request's outcome.
    pub waiters_max: u32,
    /// One client's maximum share of the Envoy worker's capacity that other clients are not using, in percent.
    pub client_percent: u32,
    /// How many upstream calls may stay open after their timeout for a late response, in all workers together.
    pub listening_max: u32,
}

// === impl Config ===

impl Config {
    /// Reads and checks a configuration.
    ///
    /// # Errors
    /// Everything that is wrong.
    pub fn from_json(json: &[u8]) -> Result<Self, ConfigErrors> {
        let shape::Shape { mut config, mut value, mut errors } = shape::read(json)?;

        let rules = config.rules.as_deref().unwrap_or_default();
        if rules.iter().any(defaults::applies_to) {
            defaults::add_defaults(rules, &mut value);
            // Parse from text again: a second deserializer, for `Value`, would make the filter
            // larger.
            let completed = shape::read(value.to_string().as_bytes())?;
            config = completed.config;
            errors.extend(completed.errors);
        }

        match validate::config(config) {
            Ok(config) if errors.is_empty() => return Ok(config),
            Ok(_) => {}
            Err(mut invalid) => {
                // `shape::read` has removed each mistyped field. Do not also report it as missing.
                invalid.retain(|later| {
                    !errors.iter().any(|earlier| shape::follows_from(later, earlier))
                });
                errors.extend(invalid);
            }
        }
        Err(ConfigErrors::new(errors))
    }

    /// The JSON Schema (draft 2020-12) for [`Config::from_json`]. It allows every valid
    /// configuration, but does not check all relations between fields.
    #[cfg(feature = "schema")]
    #[must_use]
    pub fn json_schema() -> serde_json::Value {
        schemars::schema_for!(raw::Config).to_value()
    }

    /// The rule that matches a request's method, host and path, and the rule's index. The caller must still
    /// check the rule's `match.when` condition.
    #[must_use]
    pub fn rule_for(&self, target: &Target<'_>) -> Option<(usize, &Rule)> {
        let rules = self.rules.iter().enumerate();
        let mut matching = rules.filter(|(_, rule)| rule.matches.matches(target));
        if !target.has_parent_segment() {
            return matching.next();
        }

        // `/comments/../payments` matches two rules. A lenient rule for comments must not let the
        // payment pass, so the first of the strictest rules wins.
        matching.min_by_key(|(_, rule)| leniency(rule))
    }

    /// All rules for this target, in the order in which their `match.when` is tried.
    #[must_use]
    pub fn rules_for(&self, target: &Target<'_>) -> Vec<(usize, &Rule)> {
        self.rules_that(target, Match::matches)
    }

    /// The rules that guard a PUT or DELETE to this target if it has a key, and no other rule.
    #[must_use]
    pub fn rules_for_key(&self, target: &Target<'_>) -> Vec<(usize, &Rule)> {
        self.rules_that(target, Match::matches_with_key)
    }

    fn rules_that(
        &self,
        target: &Target<'_>,
        fits: fn(&Match, &Target<'_>) -> bool,
    ) -> Vec<(usize, &Rule)> {
        let rules = self.rules.iter().enumerate();
        let mut rules: Vec<_> = rules.filter(|(_, rule)| fits(&rule.matches, target)).collect();
        if target.has_parent_segment() {
            sort_by(&mut rules, |(_, one), (_, other)| leniency(one).cmp(&leniency(other)));
        }
        rules
    }

    /// The rule of this name, and its index.
    #[must_use]
    pub fn rule_named(&self, name: &[u8]) -> Option<(usize, &Rule)> {
        self.rules.iter().enumerate().find(|(_, rule)| rule.name.as_bytes() == name)
    }
}

/// How readily a rule lets a request pass unguarded. The strictest rule sorts first, and the first
/// field counts most.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Leniency {
    only_observes: bool,
    is_key_optional: bool,
}

fn leniency(rule: &Rule) -> Leniency {
    Leniency {
        only_observes: rule.mode != RuleMode::Enforce,
        is_key_optional: !rule.key.required && !rule.key.is_session,
    }
}

#[cfg(test)]
mod tests;
