//! Functions and names that programs for earlier releases use.

#![expect(clippy::missing_errors_doc, reason = "each function fails as the one that it calls")]

use std::path::{Path, PathBuf};

use latchkey_core::config::{PathMatch, Rule};

use crate::{Document, Filter, InputError, Network, Output, Values, default_rules, json, report};

pub use crate::endpoint::deprecated::*;

/// How many rules [`suggest_order`] names.
const NAMES_MAX: usize = 3;

/// Like [`check_files_against`], with nothing to compare the files with.
#[must_use]
#[deprecated = "use `check_files_against`"]
pub fn check_files(
    filter: Option<&Path>,
    envoy: Option<&Path>,
    strict: bool,
    as_json: bool,
) -> Output {
    check_files_against(filter, envoy, &[], None, Network::default(), strict, as_json)
}

/// Checks files, and returns what `latchkey check` prints. `strict` makes warnings errors.
#[must_use]
pub fn check_files_against(
    filter: Option<&Path>,
    envoy: Option<&Path>,
    resources: &[PathBuf],
    old: Option<&Path>,
    network: Network,
    strict: bool,
    as_json: bool,
) -> Output {
    let checked = crate::findings_in_files(filter, envoy, resources, old, network);
    match checked {
        Ok(findings) => {
            let stdout = if as_json { json(&findings) } else { report(&findings) };
            Output { stdout, stderr: String::new(), code: findings.exit_code(strict) }
        }
        Err(error) => Output::unusable(&error, as_json),
    }
}

/// Like [`crate::with_filters_of_files`], without the findings.
pub fn with_filters<T>(
    filter: Option<&Path>,
    envoy: Option<&Path>,
    resources: &[PathBuf],
    read: impl FnOnce(&[Filter<'_>]) -> T,
) -> Result<T, InputError> {
    crate::with_filters_of_files(filter, envoy, resources, |filters, _| read(filters))
}

/// Like [`crate::new_envoy_file`], with authentication.
#[must_use]
pub fn envoy_config(values: &Values, config: Option<&Document>) -> Output {
    let output = or_default(config).and_then(|rules| crate::new_envoy_file(values, &rules, true));
    output.unwrap_or_else(|error| Output::unusable(&error, false))
}

/// Like [`crate::new_envoy_file`], without authentication.
#[must_use]
pub fn envoy_config_without_authentication(values: &Values, config: Option<&Document>) -> Output {
    let output = or_default(config).and_then(|rules| crate::new_envoy_file(values, &rules, false));
    output.unwrap_or_else(|error| Output::unusable(&error, false))
}

/// Like [`crate::reads_client_header`].
#[must_use]
pub fn needs_api_key(config: Option<&Document>) -> bool {
    config.is_none_or(|rules| rules.config().as_ref().is_ok_and(crate::reads_client_header))
}

/// Like [`crate::secret_variables`].
pub fn variables(config: Option<&Document>) -> Result<Vec<String>, InputError> {
    crate::secret_variables(&or_default(config)?)
}

/// A note for rules that do not know their orders. `takes_flags` is false if they have their own
/// file. `path_flags` are those with which the command takes a whole path.
#[must_use]
pub fn suggest_order(
    rules: &Document,
    takes_flags: bool,
    path_flags: Option<&str>,
) -> Option<String> {
    let config = rules.config().ok()?;
    let without_order: Vec<&Rule> = config.rules.iter().filter(|rule| lacks_order(rule)).collect();
    let noun = match without_order.len() {
        0 => return None,
        1 => "rule",
        _ => "rules",
    };

    let mut names: Vec<_> = without_order.iter().map(|rule| format!("`{}`", rule.name)).collect();
    if names.len() > NAMES_MAX {
        names.truncate(NAMES_MAX);
        names.push("…".to_owned());
    }

    let takes_flags = takes_flags && config.rules.len() == 1;
    let [whole_path, session] = match path_flags {
        Some(flags) if takes_flags => [flags, "--one-at-a-time cookie:NAME"],
        Some(_) | None => ["match.path_exact", "one_at_a_time"],
    };
    let [once_per, label] = if takes_flags {
        ["--once-per body:order.id", "--label body:order.id"]
    } else {
        [r#""once_per": "body:order.id""#, r#""label": "body:order.id""#]
    };

    let narrower = if without_order.into_iter().any(has_prefix) {
        format!(
            " Requests without that number then get 400, so name only the payment's path, with \
             `{whole_path}`."
        )
    } else {
        String::new()
    };
    Some(format!(
        "under the {noun} {}, a new key can pay an order again. To prevent that, say where the \
         order's number is, as in `{once_per}`.{narrower} For a cart in a session, use \
         `{session}`. To only find keys by their order, use `{label}`",
        names.join(", ")
    ))
}

fn lacks_order(rule: &Rule) -> bool {
    // Events and sessions are not orders, and cannot have `once_per`.
    if rule.is_for_events() || rule.key.is_session {
        return false;
    }
    rule.once_per.is_none() && rule.label.is_empty()
}

fn has_prefix(rule: &Rule) -> bool {
    rule.matches.when.is_none()
        && rule.matches.paths.iter().any(|path| matches!(path, PathMatch::Prefix(_)))
}

fn or_default(rules: Option<&Document>) -> Result<Document, InputError> {
    rules.cloned().map_or_else(|| default_rules(None), Ok)
}
