//! The filter's configuration: where it comes from, and what is added to it.

use latchkey_core::config::{Config, PathMatch};
use serde_json::Value;

use super::IntoRequest;
use crate::edit::{self, Change};
use crate::input::{Document, InputError};
use crate::read::Guard;
use crate::rules::execute_cluster;
use crate::write::TOKEN;

/// New rules keep these from the file unless they name them. Stored keys are found and read by them.
const INHERITED: [&str; 5] = ["namespace", "previous_namespace", "secrets", "state", "limits"];

/// The configuration for a manager: the requested one, or else that of its own filter or of another.
pub(super) fn for_manager(
    own: Option<&Guard<'_>>,
    all: &[Guard<'_>],
    envoy: &Document,
    request: &IntoRequest,
) -> Result<Document, InputError> {
    let embedded = own.or(all.first()).and_then(Guard::embedded);
    let existing = embedded.map(|(_, text)| Document { name: envoy.name.clone(), text });
    let Some(requested) = &request.rules else {
        let reason = "it has no rules of Latchkey yet. Name the paths and the client, as in \
                      `--path /v1/payments --client-jwt-claim sub`, or pass `--config`";
        return existing.ok_or_else(|| InputError::whole(&envoy.name, reason.to_owned()));
    };
    let config = requested.config()?;
    let written = json(requested);
    let before = existing.as_ref().map(json).unwrap_or_default();
    let mut changes = Vec::new();
    for field in INHERITED {
        if let (None, Some(value)) = (written.get(field), before.get(field)) {
            changes.push(Change::set(field, value.clone()));
        }
    }
    // The server makes a token when it first starts, and then rejects gateways without it.
    if config.state.token_env.is_none() {
        changes.push(Change::set("state.token_env", TOKEN));
        changes.push(Change::set("state.token_optional", true));
    }
    changed(requested, &changes)
}

pub(super) fn changed(rules: &Document, changes: &[Change]) -> Result<Document, InputError> {
    Ok(Document { name: rules.name.clone(), text: edit::apply(rules, changes)? })
}

/// The configuration as it is written, without defaults.
pub(super) fn json(rules: &Document) -> Value {
    serde_json::from_str(&rules.text).unwrap_or_default()
}

/// The changes that make every rule observe.
pub(super) fn observing(written: &Value) -> Vec<Change> {
    let mut changes = vec![Change::set("mode", "observe")];
    for (at, rule) in written["rules"].as_array().into_iter().flatten().enumerate() {
        if rule.get("mode").is_some() {
            changes.push(Change::set(format!("rules[{at}].mode"), "observe"));
        }
    }
    changes
}

/// The clusters through which a filter in the file executes.
pub(super) fn execute_clusters(guard: &Guard<'_>) -> Vec<String> {
    let config = guard.embedded().and_then(|(_, text)| Config::from_json(text.as_bytes()).ok());
    let rules = config.iter().flat_map(|it| &it.rules);
    rules.filter_map(execute_cluster).map(|(cluster, _)| cluster.to_owned()).collect()
}

/// The paths of all rules, for a message.
pub(super) fn paths(config: &Config) -> String {
    let mut names = Vec::new();
    for rule in &config.rules {
        for path in &rule.matches.paths {
            names.push(match path {
                PathMatch::Prefix(path) | PathMatch::Exact(path) => format!("`{path}`"),
                PathMatch::Regex(regex) => format!("`{}`", regex.pattern()),
            });
        }
        if rule.matches.paths.is_empty() {
            names.push(format!("the rule `{}`, which has no paths,", rule.name));
        }
    }
    names.join(" or ")
}
