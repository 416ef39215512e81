//! Makes templates fit the filter's configuration. All of them have the same names and limits.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, Config, Rule};

use super::UPSTREAM;
use super::template::{Edits, string};
use crate::rules::client_wait_ms;
use crate::{Document, InputError};

/// The templates' timeouts in seconds, and their buffer. Larger rules need larger ones.
const TIMEOUTS_S: [(&str, u64); 2] = [(": 60s", 60), (": 300s", 300)];
const BUFFER_BYTES: u64 = 2 * 1024 * 1024;

/// How much longer than the longest execution a timeout is.
const MARGIN_MS: u64 = 30_000;

/// Renames the clusters as the filter's configuration does.
pub(super) fn clusters(
    document: &Document,
    state: &str,
    execute: Option<&str>,
    edits: &mut Edits,
) -> Result<(), InputError> {
    if state == UPSTREAM || execute == Some(UPSTREAM) || execute == Some(state) {
        let reason = format!(
            "the clusters of the state (`{state}`), of executions (`{}`) and of the upstream \
             (`{UPSTREAM}`) need different names",
            execute.unwrap_or("latchkey_execute")
        );
        let path = if state == UPSTREAM { "state.cluster" } else { "rules" }.to_owned();
        return Err(InputError { path, ..InputError::whole(&document.name, reason) });
    }
    edits.push(("latchkey # the state", format!("{} # the state", string(state))));
    edits.push(("cluster_name: latchkey\n", format!("cluster_name: {}\n", string(state))));
    if let Some(execute) = execute.map(string) {
        edits.push(("latchkey_execute # cluster", execute.clone()));
        edits.push(("cluster_name: latchkey_execute\n", format!("cluster_name: {execute}\n")));
    }
    Ok(())
}

/// The environment variables that the filter reads.
pub(super) fn variables(config: &Config) -> BTreeSet<&str> {
    let secrets = config.secrets.iter().map(|it| it.env.as_str());
    secrets.chain(config.state.token_env.as_deref()).collect()
}

/// Makes everything around the filter fit its configuration.
pub(super) fn surroundings(config: &Config, edits: &mut Edits) {
    let variables: Vec<String> = variables(config).into_iter().map(string).collect();
    let variables = format!("[ {} ]", variables.join(", "));
    edits.push(("[ LATCHKEY_SECRET, LATCHKEY_TOKEN ]", variables));
    let header = config.rules.iter().find_map(|rule| match &rule.client.name {
        ClientName::Header(header) => Some(header),
        ClientName::JwtClaim { .. } | ClientName::UriSan | ClientName::Fixed(_) => None,
    });
    if let Some(header) = header {
        edits.push((": x-client-id", format!(": {}", string(header))));
    }
    let longest = config.rules.iter().map(client_wait_ms).max().unwrap_or_default();
    let longer_s = longest.saturating_add(MARGIN_MS).div_ceil(1_000);
    for (timeout, seconds) in TIMEOUTS_S {
        if longest >= seconds * 1_000 {
            edits.push((timeout, format!(": {longer_s}s")));
        }
    }
    let held = |it: &Rule| it.request_body_max_bytes.max(it.store.response_body_max_bytes).into();
    let largest: u64 = config.rules.iter().map(held).max().unwrap_or_default();
    if largest >= BUFFER_BYTES {
        edits.push((": 2097152", format!(": {}", largest.saturating_mul(2))));
    }
}
