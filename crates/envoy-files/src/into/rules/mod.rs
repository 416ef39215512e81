//! `envoy-config --into`: builds the Latchkey filter's JSON configuration from `--config`, from
//! flags, and from the rules that Envoy's file already has.
//!
//! A `Guard` is a Latchkey filter that the file already has. An *order* is a purchase that may
//! succeed only once (`--once-per`), and `request.order` has the flags about that.

pub(super) mod inherited;
pub(super) mod summary;

use std::collections::BTreeSet;

use latchkey_core::config::{Config, DEFAULT_RULE, PathMatch, Rule};
use serde_json::Value;

use super::request::IntoRequest;
use crate::coverage::path_text;
use crate::edit::{self, Change};
use crate::input::{Document, InputError};
use crate::read::{Guard, TOKEN};
use crate::rules::flags::OrderFlags;

/// The fields of `match` that `paths` replaces.
const PATH_FIELDS: [&str; 3] = ["path_prefix", "path_exact", "path_regex"];

/// The fields of `client` that say where its name comes from.
const NAME_FIELDS: [&str; 4] = ["header", "jwt_claim", "uri_san", "fixed"];

const SEVERAL_RULES: &str = "it has several rules, and the flags do not tell which one to change. \
                             Change the rule in rules.json, and pass `--config rules.json`";

/// The filter's configuration for one connection manager: the requested one, or else that of its
/// `own` filter, or else that of the first of `all` filters. The flags are applied to it.
pub(super) fn for_manager(
    own: Option<&Guard<'_>>,
    all: &[Guard<'_>],
    envoy: &Document,
    request: &IntoRequest,
) -> Result<Document, InputError> {
    let embedded = own.or(all.first()).and_then(Guard::embedded);
    let existing = embedded.map(|(_, text)| Document { name: envoy.name.clone(), text });
    let Some(requested) = &request.rules else {
        let reason = "it has no rules of Latchkey yet. Add `--config rules.json`";
        let existing = existing.ok_or_else(|| InputError::whole(&envoy.name, reason.to_owned()))?;
        return updated(&existing, request);
    };

    let config = requested.config()?;
    if let Some(existing) = &existing
        && request.is_from_flags
    {
        // `requested` has one rule, which was made from the flags.
        return with_flags(existing, &requested.json()["rules"][0], &request.order);
    }

    let written = requested.json();
    let before = existing.as_ref().map(Document::json).unwrap_or_default();
    let mut changes = inherited::changes(&written, &before);
    // The server makes a token when it first starts, and then rejects gateways without it.
    if config.state.token_env.is_none() {
        changes.push(Change::set("state.token_env", TOKEN));
        changes.push(Change::set("state.token_optional", true));
    }
    request.order.add_to(&changed(requested, &changes)?, 0)
}

/// The `existing` rules, after the request's removals and its flags about orders.
fn updated(existing: &Document, request: &IntoRequest) -> Result<Document, InputError> {
    // Some flags about orders need one particular rule, and no `--path` says which.
    if !request.order.fit_any_rule() && existing.config()?.rules.len() > 1 {
        return Err(InputError::whole(&existing.name, SEVERAL_RULES.to_owned()));
    }

    let mut rules = without_removed(existing, request)?;
    let count = rules.json()["rules"].as_array().map_or(1, Vec::len);
    for index in 0..count {
        rules = request.order.add_to(&rules, index)?;
    }
    Ok(rules)
}

/// # Errors
/// If none of these filters has a path or a rule that the request removes.
pub(super) fn ensure_removable<'g>(
    guards: impl Iterator<Item = &'g Guard<'g>>,
    envoy: &Document,
    request: &IntoRequest,
) -> Result<(), InputError> {
    let configs: Vec<Config> = guards.filter_map(Guard::config).collect();
    let rules: Vec<&Rule> = configs.iter().flat_map(|config| &config.rules).collect();
    let error = |missing: String| {
        InputError::whole(&envoy.name, format!("{missing}. `latchkey check --envoy` lists them"))
    };

    for path in &request.removed_paths {
        if rules.iter().all(|rule| path_indexes(rule, path).is_empty()) {
            return Err(error(format!("no rule has the path `{path}`")));
        }
    }
    for name in &request.removed_rules {
        if rules.iter().all(|rule| rule.name != *name) {
            return Err(error(format!("no rule is named `{name}`")));
        }
    }
    Ok(())
}

/// The indexes of the rule's paths that have this text. A prefix may have a final `*`, as `latchkey
/// check` prints it.
fn path_indexes(rule: &Rule, path: &str) -> Vec<usize> {
    let is_same =
        |own: &str| own == path || (rule.matches.ignore_case && own.eq_ignore_ascii_case(path));
    let is_meant = |index: &usize| match &rule.matches.paths[*index] {
        PathMatch::Prefix(own) => is_same(own) || is_same(&format!("{own}*")),
        PathMatch::Exact(own) => is_same(own),
        PathMatch::Regex(regex) => regex.pattern() == path || regex.template().is_some_and(is_same),
    };
    (0..rule.matches.paths.len()).filter(is_meant).collect()
}

/// The rules of the file, without the paths and rules that the request removes. A rule goes with
/// its last path.
fn without_removed(existing: &Document, request: &IntoRequest) -> Result<Document, InputError> {
    if request.removed_paths.is_empty() && request.removed_rules.is_empty() {
        return Ok(existing.clone());
    }

    let config = existing.config()?;
    let mut changes = Vec::new();
    let mut rules_left = 0;
    for (index, rule) in config.rules.iter().enumerate() {
        let paths = request.removed_paths.iter().flat_map(|path| path_indexes(rule, path));
        let paths: BTreeSet<usize> = paths.collect();
        let is_emptied = !paths.is_empty() && paths.len() == rule.matches.paths.len();
        if is_emptied || request.removed_rules.contains(&rule.name) {
            changes.push(Change::remove(format!("rules[{index}]")));
            continue;
        }
        rules_left += 1;
        changes.extend(
            paths.iter().map(|path| Change::remove(format!("rules[{index}].paths[{path}]"))),
        );
    }

    if rules_left == 0 {
        let reason = "this would leave a Latchkey filter without rules. To take the filter out, \
                      use `--remove`, and `--listener` if only one listener should lose it";
        return Err(InputError::whole(&existing.name, reason.to_owned()));
    }
    changed(existing, &changes)
}

/// The rule's paths, for a message.
pub(super) fn paths_of(rule: &Rule) -> String {
    let paths: Vec<_> =
        rule.matches.paths.iter().map(|path| format!("`{}`", path_text(path))).collect();
    if paths.is_empty() { "the routes that name it".to_owned() } else { paths.join(" and ") }
}

/// The rules of the file, in which one rule has the `paths` and the `client` of `flags`, and the
/// `order`.
fn with_flags(
    existing: &Document,
    flags: &Value,
    order: &OrderFlags,
) -> Result<Document, InputError> {
    let Some(index) = rule_for_flags(&existing.config()?, flags, order) else {
        return Err(InputError::whole(&existing.name, SEVERAL_RULES.to_owned()));
    };

    let mut rule = existing.json()["rules"][index].take();
    rule["paths"] = flags["paths"].clone();
    if let Some(matches) = rule.get_mut("match").and_then(Value::as_object_mut) {
        matches.retain(|field, _| !PATH_FIELDS.contains(&field.as_str()));
    }

    // The flags replace where the client's name comes from. Other fields, such as `realm`, stay.
    let mut client = rule["client"].as_object().cloned().unwrap_or_default();
    let has_claim = flags["client"].get("jwt_claim").is_some();
    client.retain(|field, _| {
        !NAME_FIELDS.contains(&field.as_str()) && (has_claim || field != "jwt_payload")
    });
    client.extend(flags["client"].as_object().cloned().unwrap_or_default());
    if !order.replace_client() {
        rule["client"] = client.into();
    }

    order.add_to(&changed(existing, &[Change::set(format!("rules[{index}]"), rule)])?, index)
}

/// The index of the rule that flags mean: the one with their paths. If all paths are new, it is the
/// only rule, or the one with the default name. `None` if that is ambiguous.
fn rule_for_flags(config: &Config, flags: &Value, order: &OrderFlags) -> Option<usize> {
    let paths: Vec<&str> =
        flags["paths"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let is_named = |path: &PathMatch| match path {
        PathMatch::Prefix(own) => paths.contains(&own.as_str()),
        PathMatch::Exact(own) => {
            order.whole_paths.iter().any(|path| path.eq_ignore_ascii_case(own))
        }
        PathMatch::Regex(own) => own.template().is_some_and(|template| paths.contains(&template)),
    };

    let rules = &config.rules;
    let with_path: Vec<usize> =
        (0..rules.len()).filter(|index| rules[*index].matches.paths.iter().any(is_named)).collect();
    match with_path[..] {
        [index] => Some(index),
        [] if rules.len() == 1 => Some(0),
        [] => rules.iter().position(|rule| rule.name == DEFAULT_RULE),
        _ => None,
    }
}

pub(super) fn changed(rules: &Document, changes: &[Change]) -> Result<Document, InputError> {
    Ok(Document { name: rules.name.clone(), text: edit::apply(rules, changes)? })
}

/// The changes that give every rule this `mode`.
pub(super) fn in_mode(written: &Value, mode: &str) -> Vec<Change> {
    let mut changes = vec![Change::set("mode", mode)];
    for (index, rule) in written["rules"].as_array().into_iter().flatten().enumerate() {
        if rule.get("mode").is_some() {
            changes.push(Change::set(format!("rules[{index}].mode"), mode));
        }
    }
    changes
}

/// A reason for each rule whose paths share their orders. `--path` never adds a second rule, so a
/// user who names payments and refunds would block the refund of each paid order.
pub(super) fn shared_orders(config: &Config) -> impl Iterator<Item = String> {
    let rules =
        config.rules.iter().filter(|rule| rule.once_per.is_some() && rule.matches.paths.len() > 1);
    rules.map(|rule| {
        format!(
            "All paths of the rule `{}` share their orders, so each order succeeds at only one of \
             them. A path for refunds needs its own rule, with another name in `orders`.",
            rule.name
        )
    })
}
