//! Functions and names that programs for earlier releases use.

#![expect(clippy::missing_errors_doc, reason = "each function fails as the one that it calls")]

use std::path::{Path, PathBuf};

use crate::{Document, Filter, InputError, Network, Output, Values, default_rules, json, report};

pub use self::{
    EndpointError as PlatformError, EndpointError as RouteNameError, EndpointError as StageError,
    EndpointError as TargetError,
};

/// Says how to write a flag's value.
pub type EndpointError = &'static str;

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

/// Has no advice, because a rule for keys needs no order.
#[must_use]
pub const fn suggest_order(_: &Document, _: bool, _: Option<&str>) -> Option<String> {
    None
}

fn or_default(rules: Option<&Document>) -> Result<Document, InputError> {
    rules.cloned().map_or_else(|| default_rules(None), Ok)
}
