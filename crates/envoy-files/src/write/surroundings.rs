//! `latchkey envoy-config`: derives Envoy's cluster names, timeouts, buffer size and drain time
//! from the rules.
//!
//! These are the filter's *surroundings*. An *execution* is the filter's own call to the upstream.
//! It can go through an *internal listener* of Envoy, which the *execute cluster* leads to.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, Config};
use serde::Serialize;

use super::authentication::SERVICES_CREDENTIALS;
use crate::checks::{FRAMES_FOR_WINDOW, MARGIN_MS};
use crate::input::{Document, InputError};
use crate::rules::{client_wait_ms, execute_cluster};

/// The upstream's cluster in the templates.
const UPSTREAM_CLUSTER: &str = "payments";

/// The header in which authentication names the client, if no rule reads another.
const CLIENT_HEADER: &str = "x-client-id";

/// The usual limits. Larger rules get larger ones.
const REQUEST_TIMEOUT_S: u64 = 60;
const LONG_IDLE_TIMEOUT_S: u64 = 300;
const BUFFER_BYTES: u64 = 2 * 1024 * 1024;
const DRAIN_S: u64 = 60;

/// How long a pod that stops still gets new requests, and needs to store their outcomes.
const DRAIN_MARGIN_MS: u64 = 25_000;

/// What the templates of all platforms know as `surroundings`.
#[derive(Serialize)]
pub(super) struct Surroundings {
    state_cluster: String,
    /// The cluster of the internal listener, if a rule executes through one.
    execute_cluster: Option<String>,
    /// The other names that rules have for that cluster.
    other_execute_clusters: BTreeSet<String>,
    /// The environment variables that the filter reads.
    pub(super) variables: BTreeSet<String>,
    client_header: String,
    /// The longest time that a client can wait for its response, rounded up.
    longest_wait_s: u64,
    request_timeout_s: u64,
    /// Envoy's default for idle streams, unless a rule needs more.
    long_idle_timeout_s: u64,
    pub(super) buffer_bytes: u64,
    /// How many frames may wait for one HTTP/2 client.
    outbound_frames: u64,
    /// How long a pod that stops has to wait for its executions.
    drain_s: u64,
}

impl Surroundings {
    /// Fits them to `config`, which is from `document`.
    pub(super) fn new(config: &Config, document: &Document) -> Result<Self, InputError> {
        let execute_cluster = first_execute_cluster(config);
        check_cluster_names(&config.state.cluster, execute_cluster, document)?;
        let secrets = config.secrets.iter().map(|secret| secret.env.clone());
        Ok(Self {
            state_cluster: config.state.cluster.clone(),
            execute_cluster: execute_cluster.map(str::to_owned),
            other_execute_clusters: other_execute_clusters(config),
            variables: secrets.chain(config.state.token_env.clone()).collect(),
            client_header: client_header(config).to_owned(),
            longest_wait_s: longest_wait_ms(config).div_ceil(1_000),
            request_timeout_s: timeout_s(config, REQUEST_TIMEOUT_S),
            long_idle_timeout_s: timeout_s(config, LONG_IDLE_TIMEOUT_S),
            buffer_bytes: buffer_bytes(config),
            outbound_frames: FRAMES_FOR_WINDOW,
            drain_s: DRAIN_S.max((longest_wait_ms(config) + DRAIN_MARGIN_MS).div_ceil(1_000)),
        })
    }
}

/// The cluster of the first rule that executes through an internal listener.
pub(super) fn first_execute_cluster(config: &Config) -> Option<&str> {
    config.rules.iter().find_map(execute_cluster).map(|(cluster, _)| cluster)
}

fn other_execute_clusters(config: &Config) -> BTreeSet<String> {
    let names = config.rules.iter().filter_map(execute_cluster).map(|(cluster, _)| cluster);
    let first = first_execute_cluster(config);
    names.filter(|name| Some(*name) != first).map(str::to_owned).collect()
}

fn check_cluster_names(
    state: &str,
    execute: Option<&str>,
    document: &Document,
) -> Result<(), InputError> {
    if state == UPSTREAM_CLUSTER || execute == Some(UPSTREAM_CLUSTER) || execute == Some(state) {
        let reason = format!(
            "the clusters of the server (`{state}`), of attempts (`{}`) and of the upstream \
             (`{UPSTREAM_CLUSTER}`) need different names",
            execute.unwrap_or("latchkey_execute")
        );
        let path = if state == UPSTREAM_CLUSTER { "state.cluster" } else { "rules" }.to_owned();
        return Err(InputError { path, ..InputError::whole(&document.name, reason) });
    }
    Ok(())
}

fn client_header(config: &Config) -> &str {
    for rule in &config.rules {
        if let ClientName::Header(header) = &rule.client.name
            && !SERVICES_CREDENTIALS.contains(&header.as_str())
        {
            return header;
        }
    }
    CLIENT_HEADER
}

fn longest_wait_ms(config: &Config) -> u64 {
    config.rules.iter().map(client_wait_ms).max().unwrap_or_default()
}

/// `usual_s`, unless a rule lets clients wait that long.
fn timeout_s(config: &Config, usual_s: u64) -> u64 {
    let longest_wait_ms = longest_wait_ms(config);
    if longest_wait_ms < usual_s * 1_000 {
        return usual_s;
    }
    longest_wait_ms.saturating_add(MARGIN_MS).div_ceil(1_000)
}

/// The usual buffer, unless a rule allows a body that fills it.
fn buffer_bytes(config: &Config) -> u64 {
    let mut largest_body: u64 = 0;
    for rule in &config.rules {
        let body = rule.request_body_max_bytes.max(rule.store.response_body_max_bytes);
        largest_body = largest_body.max(body.into());
    }
    if largest_body < BUFFER_BYTES { BUFFER_BYTES } else { largest_body.saturating_mul(2) }
}
