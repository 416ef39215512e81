//! The flags of `--into`, and the request that they stand for.

use std::path::PathBuf;

use clap::Args;
use latchkey_core::config::{DEFAULT_RULE, NO_RULE};
use latchkey_core::request::misses::is_words;
use latchkey_envoy_files::{Document, IntoRequest, OrderFlags};
use serde_json::{Value, json};

use crate::commands::envoy_config::EnvoyConfigArguments;

/// The flags that give rules.
const NEW_RULES: [&str; 7] =
    ["path", "exact", "config", "once_per", "label", "one_at_a_time", "credential"];

/// The other flags that need a filter to stay.
const SETTINGS: [&str; 13] = [
    "envoy_dir",
    "on_store_loss",
    "timeout_ms",
    "client_header_set_by",
    "observe",
    "enforce",
    "attached",
    "state",
    "state_tls",
    "filter",
    "files",
    "remove_path",
    "remove_rule",
];

/// The arguments for a configuration that exists.
#[derive(Args, Debug)]
#[command(next_help_heading = "Your own Envoy")]
#[group(requires = "into")]
#[group(conflicts_with_all = ["platform", "listen", "upstream", "no_authentication"])]
pub(crate) struct IntoArguments {
    /// Add Latchkey to this Envoy configuration, or update it there. `-` reads standard input
    #[arg(long, value_name = "FILE")]
    pub(crate) into: Option<PathBuf>,

    /// Guard requests whose path starts with this. A template such as /carts/{cart}/complete must match
    /// the whole path. Repeat it for more paths
    #[arg(long, value_name = "PREFIX", requires = "client", conflicts_with = "config")]
    path: Vec<String>,

    /// Match each --path exactly, instead of as a prefix
    #[arg(long, requires = "path", conflicts_with = "config")]
    exact: bool,

    /// Identify clients by this claim of the JWT that Envoy has verified, such as sub
    #[arg(long, value_name = "CLAIM")]
    #[arg(group = "client", requires = "path", conflicts_with = "config")]
    client_jwt_claim: Option<String>,

    /// Identify clients by this header, which your authentication filter or your proxy sets
    #[arg(long, value_name = "HEADER")]
    #[arg(group = "client", requires = "path", conflicts_with = "config")]
    client_header: Option<String>,

    /// Identify clients by the first URI SAN of the certificate that Envoy has verified
    #[arg(long, group = "client", requires = "path", conflicts_with = "config")]
    client_uri_san: bool,

    /// All callers are one client with this name. A replay then needs the first request's credentials
    #[arg(long, value_name = "NAME")]
    #[arg(group = "client", requires = "path", conflicts_with = "config")]
    client_fixed: Option<String>,

    /// Only observe requests, and enforce nothing yet
    #[arg(long)]
    observe: bool,

    /// Switch all rules to enforce, including those in observe mode
    #[arg(long, conflicts_with = "observe")]
    enforce: bool,

    /// Use attached mode: send requests on the client's own stream. A client that disconnects then leaves
    /// a stuck key
    #[arg(long)]
    attached: bool,

    /// Change only the listener with this name
    #[arg(long, value_name = "NAME")]
    pub(super) listener: Option<String>,

    /// A file from which Envoy loads listeners or clusters, such as lds.yaml. Repeat it for more
    #[arg(long, value_name = "FILE")]
    pub(super) resources: Vec<PathBuf>,

    /// The directory in which Envoy finds this file and the folder `latchkey`, such as /etc/envoy in a
    /// container
    #[arg(long, value_name = "DIRECTORY")]
    pub(super) envoy_dir: Option<String>,

    /// Let new rules leave out requests that are guarded now. Their retries then run again
    #[arg(long)]
    stop_guarding: bool,

    /// Remove this path from its rule. Its retries then run again
    #[arg(long, value_name = "PATH", conflicts_with_all = NEW_RULES)]
    remove_path: Vec<String>,

    /// Remove this rule. Its retries then run again
    #[arg(long, value_name = "NAME", conflicts_with_all = NEW_RULES)]
    remove_rule: Vec<String>,

    /// Remove Latchkey from the file, or from --listener. Every retry then runs again
    #[arg(long, conflicts_with_all = NEW_RULES, conflicts_with_all = SETTINGS)]
    pub(super) remove: bool,

    /// Print what would change, and write nothing
    #[arg(long, conflicts_with_all = ["write", "files"])]
    pub(super) diff: bool,
}

impl IntoArguments {
    /// The filter's configuration that --path and a client's flag stand for.
    fn rules(&self, envoy: &Document) -> Option<Document> {
        let name = rule_name(self.path.first()?, envoy);
        // --credential keeps this client, and --one-at-a-time removes it.
        let client = self.client().unwrap_or_else(|| json!({ "fixed": OrderFlags::SHARED_CLIENT }));

        // An existing rule takes only the paths and the client.
        let rule = json!({ "name": name, "paths": self.path, "client": client });
        let rules = json!({ "rules": [rule] });
        Some(Document { name: Document::COMMAND_LINE.to_owned(), text: format!("{rules:#}\n") })
    }

    fn client(&self) -> Option<Value> {
        if let Some(claim) = &self.client_jwt_claim {
            Some(json!({ "jwt_claim": claim }))
        } else if let Some(header) = &self.client_header {
            Some(json!({ "header": header }))
        } else if let Some(name) = &self.client_fixed {
            Some(json!({ "fixed": name }))
        } else {
            self.client_uri_san.then(|| json!({ "uri_san": true }))
        }
    }
}

pub(super) fn request(
    arguments: &EnvoyConfigArguments,
    envoy: &Document,
    resources: Vec<Document>,
) -> Result<IntoRequest, String> {
    let flags = &arguments.existing;
    let rules = match &arguments.config {
        Some(file) => Some(Document::read(file).map_err(|error| error.to_string())?),
        None => flags.rules(envoy),
    };

    Ok(IntoRequest {
        rules,
        is_from_flags: arguments.config.is_none(),
        order: arguments.order.flags(if flags.exact { &flags.path } else { &[] }),
        observe: flags.observe,
        enforce: flags.enforce,
        attached: flags.attached,
        client_header_set_by: arguments.client_header_set_by.clone(),
        listener: flags.listener.clone(),
        state: arguments.state.first().cloned(),
        more_servers: arguments.state.iter().skip(1).cloned().collect(),
        state_tls: arguments.state_tls.clone(),
        filter: arguments.filter.clone(),
        resources,
        removed_paths: flags.remove_path.clone(),
        removed_rules: flags.remove_rule.clone(),
        may_stop_guarding: flags.stop_guarding,
        keeps_listeners: false,
        is_live: false,
    })
}

/// A name for the rule that guards `path`: `payments` for `/v1/payments`.
fn rule_name<'a>(path: &'a str, envoy: &Document) -> &'a str {
    // A route that has metadata for Latchkey may name the rule `default`.
    if envoy.text.contains("filter_metadata") && envoy.text.contains("latchkey") {
        return DEFAULT_RULE;
    }

    path.rsplit('/').find(|segment| can_name_rule(segment)).unwrap_or(DEFAULT_RULE)
}

/// Whether a path's segment makes a good name: `payments` does, but not `v1` or an id.
fn can_name_rule(segment: &str) -> bool {
    segment.len() > 2 && segment != NO_RULE && is_words(segment.as_bytes())
}
