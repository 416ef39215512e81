//! The filter's configuration: where it comes from, and what is added to it.

use latchkey_core::config::{Config, DEFAULT_RULE, PathMatch};
use serde_json::Value;

use super::IntoRequest;
use crate::edit::{self, Change};
use crate::input::{Document, InputError};
use crate::order_flags::OrderFlags;
use crate::read::Guard;
use crate::rules::execute_cluster;
use crate::write::TOKEN;

/// New rules keep these from the file unless they name them. Stored keys are found and read by them.
const INHERITED: [&str; 5] = ["namespace", "previous_namespace", "secrets", "state", "limits"];

/// The fields of `match` that `paths` replaces.
const PATH_FIELDS: [&str; 3] = ["path_prefix", "path_exact", "path_regex"];

/// The fields of `client` that say where its name comes from.
const NAME_FIELDS: [&str; 4] = ["header", "jwt_claim", "uri_san", "fixed"];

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
        let existing = existing.ok_or_else(|| InputError::whole(&envoy.name, reason.to_owned()))?;
        if !request.order.is_empty() && existing.config()?.rules.len() > 1 {
            let reason = "it has several rules, so `--once-per` and `--label` do not tell which one to \
                          change. Write `once_per` or `label` into the rule, or name it with its `--path` \
                          and its client";
            return Err(InputError::whole(&envoy.name, reason.to_owned()));
        }
        return request.order.add_to(&existing, 0);
    };
    let config = requested.config()?;
    if let Some(existing) = existing.as_ref().filter(|_| request.is_from_flags) {
        return with_flags(existing, &json(requested)["rules"][0], &request.order);
    }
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
    request.order.add_to(&changed(requested, &changes)?, 0)
}

/// The rules of the file, in which one rule has the `paths` and the `client` of `flags`, and the `order`.
fn with_flags(
    existing: &Document,
    flags: &Value,
    order: &OrderFlags,
) -> Result<Document, InputError> {
    let Some(at) = rule_for_flags(&existing.config()?, flags) else {
        let reason = "it has several rules, and `--path` does not tell which one to change. Edit the \
                      rules in the file and leave out `--path`, or pass `--config`";
        return Err(InputError::whole(&existing.name, reason.to_owned()));
    };
    let mut rule = json(existing)["rules"][at].take();
    rule["paths"] = flags["paths"].clone();
    if let Some(matches) = rule.get_mut("match").and_then(Value::as_object_mut) {
        matches.retain(|field, _| !PATH_FIELDS.contains(&field.as_str()));
    }
    let mut client = rule["client"].as_object().cloned().unwrap_or_default();
    let has_claim = flags["client"].get("jwt_claim").is_some();
    client.retain(|field, _| {
        !NAME_FIELDS.contains(&field.as_str()) && (has_claim || field != "jwt_payload")
    });
    client.extend(flags["client"].as_object().cloned().unwrap_or_default());
    rule["client"] = client.into();
    order.add_to(&changed(existing, &[Change::set(format!("rules[{at}]"), rule)])?, at)
}

/// The index of the rule that flags mean: the one with their paths. If all paths are new, it is the
/// only rule, or the one that flags once made.
fn rule_for_flags(config: &Config, flags: &Value) -> Option<usize> {
    let paths: Vec<&str> =
        flags["paths"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let is_named =
        |path: &PathMatch| matches!(path, PathMatch::Prefix(it) if paths.contains(&it.as_str()));
    let rules = &config.rules;
    let with_path: Vec<usize> =
        (0..rules.len()).filter(|at| rules[*at].matches.paths.iter().any(is_named)).collect();
    match with_path[..] {
        [at] => Some(at),
        [] if rules.len() == 1 => Some(0),
        [] => rules.iter().position(|it| it.name == DEFAULT_RULE),
        _ => None,
    }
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

/// A reason for each rule whose paths share their orders. `--path` never adds a second rule, so a user
/// who names payments and refunds would block the refund of each paid order.
pub(super) fn shared_orders(config: &Config) -> impl Iterator<Item = String> {
    let rules =
        config.rules.iter().filter(|it| it.once_per.is_some() && it.matches.paths.len() > 1);
    rules.map(|rule| {
        format!(
            "All paths of the rule `{}` share their orders, so each order succeeds at only one of them. \
             A path for refunds needs its own rule, with another name in `orders`.",
            rule.name
        )
    })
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
