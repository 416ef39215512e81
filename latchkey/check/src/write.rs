//! `latchkey envoy-config`: `deploy/envoy.yaml` with your values, or manifests for a control plane.
//!
//! If a rule executes through an internal listener, the output includes
//! `deploy/execute-listener.yaml`. With TLS to the server, it includes `deploy/state-tls/cluster.yaml`.

mod authentication;
mod edits;
mod local;
mod manifests;
mod platform;
mod state;
mod template;
#[cfg(test)]
mod tests;

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use crate::endpoint::{Endpoint, is_local};
use crate::rules::execute_cluster;
use crate::{Document, Findings, InputError, Output, check, human};
use edits::{clusters, surroundings};
pub use local::{Local, local};
pub use manifests::{IMAGE, Manifests, STATE_SERVICE};
pub use platform::{Platform, PlatformError, Target, TargetError};
use state::{TOKEN, with_state};
use template::{dedented, quoted, replace_all, replace_line};

const BOOTSTRAP: &str = include_str!("../../../deploy/envoy.yaml");
const EXECUTE_LISTENER: &str = include_str!("../../../deploy/execute-listener.yaml");
const STATE_TLS: &str = include_str!("../../../deploy/state-tls/cluster.yaml");

/// The sections of the first two files.
const LISTENERS: &str = "static_resources:\n  listeners:\n";
const CLUSTERS: &str = "  clusters:\n";

/// Around the filter's configuration.
const CONFIG_START: &str = "value: |\n";
const CONFIG_END: &str = "          - name: envoy.filters.http.router\n";
const CONFIG_INDENT: &str = "                    ";

/// Around the access log, and before its fields.
const LOG_START: &str = "          # The alerts send you to this log.";
const LOG_END: &str = "          # Route timeouts";
const LOG_FIELDS: &str = " json_format:\n";

/// Before the endpoints of these clusters.
const UPSTREAM_TYPE: &str = "your service\n    type: STATIC\n";
const STATE_TYPE: &str = "`latchkey serve`\n    type: STATIC\n";

/// The upstream's cluster in the template.
const UPSTREAM: &str = "payments";

/// The values to fill in.
#[derive(Clone, Debug)]
pub struct Values {
    /// Where clients connect.
    pub listen: SocketAddr,
    /// The service behind the gateway.
    pub upstream: Endpoint,
    /// The state endpoint of `latchkey serve`.
    pub state: Endpoint,
    /// The directory with Envoy's certificates for the state endpoint, if it uses TLS.
    pub state_tls: Option<String>,
    /// The path of the filter's WebAssembly file.
    pub filter: String,
    /// Each client with its API key. Without any, the template's public ones stay, except
    /// in a gateway for senders only that other machines can reach.
    pub api_keys: Vec<(String, String)>,
}

/// Returns what `latchkey envoy-config` prints: the configuration, and what `latchkey check` finds
/// in it. `config` is a file with the filter's configuration.
#[must_use]
pub fn envoy_config(values: &Values, config: Option<&Path>) -> Output {
    printed(config, |config| checked(render(values, config)?))
}

/// Like [`envoy_config`], for a gateway that asks nobody for an API key.
#[must_use]
pub fn envoy_config_without_authentication(values: &Values, config: Option<&Path>) -> Output {
    printed(config, |config| checked(render_gateway(values, config, false)?))
}

fn checked(text: String) -> Result<(String, Findings), InputError> {
    let envoy = Document { name: "envoy.yaml".to_owned(), text };
    let findings = check(None, Some(&envoy))?;
    Ok((envoy.text, findings))
}

/// Whether all rules are for senders of events that have no API key.
#[must_use]
pub fn has_only_senders(config: &Document) -> bool {
    config.config().is_ok_and(|it| authentication::has_only_senders(&it))
}

/// Returns what `latchkey envoy-config --for` prints: the manifests, and what `latchkey check` finds in the
/// rules.
#[must_use]
pub fn manifests(values: &Manifests, config: Option<&Path>) -> Output {
    printed(config, |config| {
        let mut findings = check(config, None)?;
        if let Some(config) = config.filter(|_| values.platform != Platform::IstioSidecar) {
            manifests::check_direct(config, &mut findings)?;
        }
        Ok((manifests::render(values, config)?, findings))
    })
}

/// Whether the gateway of `latchkey up` asks clients for an API key.
#[must_use]
pub fn needs_api_key(config: Option<&Document>) -> bool {
    config.is_none_or(|it| it.config().is_ok_and(|it| authentication::needs_api_key(&it)))
}

/// The environment variables that the filter reads with this configuration: its secrets, then the token.
///
/// # Errors
/// If the configuration is invalid.
pub fn variables(config: Option<&Document>) -> Result<Vec<String>, InputError> {
    let default = Document { name: String::new(), text: default_config() };
    let config = config.unwrap_or(&default).config()?;
    let token = config.state.token_env.unwrap_or_else(|| TOKEN.to_owned());
    Ok(config.secrets.into_iter().map(|it| it.env).chain([token]).collect())
}

fn printed(
    config: Option<&Path>,
    render: impl FnOnce(Option<&Document>) -> Result<(String, Findings), InputError>,
) -> Output {
    let config = config.map(Document::read).transpose();
    match config.and_then(|config| render(config.as_ref())) {
        Ok((stdout, findings)) => {
            let stderr = if findings.all().is_empty() { String::new() } else { human(&findings) };
            Output { stdout, stderr, code: findings.exit_code(false) }
        }
        Err(error) => Output::unusable(&error, false),
    }
}

fn render(values: &Values, document: Option<&Document>) -> Result<String, InputError> {
    render_gateway(values, document, true)
}

fn render_gateway(
    values: &Values,
    document: Option<&Document>,
    authenticates: bool,
) -> Result<String, InputError> {
    let Values { listen, upstream, state, state_tls, filter, api_keys } = values;
    let mut edits = vec![
        (r#""127.0.0.1", port_value: 10000"#, socket(&listen.ip().to_string(), listen.port())),
        (r#""127.0.0.1", port_value: 8080"#, socket(&upstream.host, upstream.port)),
        (r#""127.0.0.1", port_value: 7070"#, socket(&state.host, state.port)),
        (r#""latchkey_plugin.wasm""#, quoted(filter)),
    ];
    let needs_no_keys = !listen.ip().is_loopback() && document.is_some_and(has_only_senders);
    edits.extend(authentication::credentials(api_keys, needs_no_keys));
    let tls = state_tls
        .as_ref()
        .map(|directory| replace_line("    $", "$", &tls_socket(&state.host, directory)));
    for (from, endpoint, more) in
        [(UPSTREAM_TYPE, upstream, None), (STATE_TYPE, state, tls.as_deref())]
    {
        let kind = if endpoint.is_name() { "STRICT_DNS" } else { "STATIC" };
        edits.push((from, from.replace("STATIC", kind) + more.unwrap_or_default()));
    }
    // The server wants a certificate or a token from other machines.
    let needs_token = !is_local(&state.host) && state_tls.is_none();
    let embed = |text: &str| {
        let lines = with_state(text.trim(), None, needs_token);
        (embedded(), replace_line(&format!("{CONFIG_INDENT}$"), "$", &lines))
    };
    let finished = |template: &str, edits: &[(&str, String)]| {
        let text = replace_all(template, edits);
        if authenticates { text } else { authentication::removed(&text) }
    };
    let Some(document) = document else {
        edits.push(embed(&default_config()));
        return Ok(finished(BOOTSTRAP, &edits));
    };
    let mut config = document.config()?;
    config.state.token_env.get_or_insert_with(|| TOKEN.to_owned());
    let execute = config.rules.iter().find_map(execute_cluster).map(|(cluster, _)| cluster);
    edits.push(embed(&document.text));
    clusters(document, &config.state.cluster, execute, &mut edits)?;
    surroundings(&config, &mut edits);
    if authenticates {
        authentication::edit(&config, &mut edits);
    }
    let template = if execute.is_some() { &with_listener() } else { BOOTSTRAP };
    Ok(finished(template, &edits))
}

/// The TLS settings of the state's cluster, for a server at `host`.
fn tls_socket(host: &str, directory: &str) -> String {
    let kind = if host.parse::<IpAddr>().is_err() { "DNS" } else { "IP_ADDRESS" };
    let file = |name| quoted(&format!("{}/{name}", directory.trim_end_matches('/')));
    let edits = [
        (r#"DNS, matcher: { exact: "latchkey.internal" }"#, {
            format!("{kind}, matcher: {{ exact: {} }}", quoted(host))
        }),
        (r#""/etc/envoy/state-tls/certificate.yaml""#, file("certificate.yaml")),
        (r#""/etc/envoy/state-tls/authority.yaml""#, file("authority.yaml")),
    ];
    replace_all(without_comment(STATE_TLS), &edits)
}

/// A file of `deploy/state-tls` without its first lines, which explain how to use it by hand.
fn without_comment(file: &str) -> &str {
    let is_comment = |line: &&str| line.starts_with('#');
    let bytes = file.split_inclusive('\n').take_while(is_comment).map(str::len).sum();
    file.get(bytes..).unwrap_or_default()
}

fn socket(host: &str, port: u16) -> String {
    format!("{}, port_value: {port}", quoted(host))
}

/// The part of the template between two texts.
fn between(start: &str, end: &str) -> &'static str {
    let (_, rest) = BOOTSTRAP.split_once(start).unwrap_or((BOOTSTRAP, BOOTSTRAP));
    rest.split_once(end).map_or(rest, |(part, _)| part)
}

/// The template's configuration of the filter.
fn embedded() -> &'static str {
    between(CONFIG_START, CONFIG_END)
}

/// The fields of the template's access log, without their indent.
fn log_fields() -> String {
    between(LOG_FIELDS, LOG_END).lines().map(|it| format!("{}\n", it.trim_start())).collect()
}

/// The same as a file of its own. The token depends on where the server is.
fn default_config() -> String {
    let token = r#", "token_env": "LATCHKEY_TOKEN", "token_optional": true"#;
    dedented(embedded(), CONFIG_INDENT.len()).replace(token, "")
}

/// The parts of a template: what comes before its listeners, the listeners, and the clusters.
fn parts(text: &'static str) -> (&'static str, &'static str, &'static str) {
    let (before, resources) = text.split_once(LISTENERS).unwrap_or((text, ""));
    let (listeners, clusters) = resources.split_once(CLUSTERS).unwrap_or((resources, ""));
    (before, listeners, clusters)
}

/// The same parts for the internal listener.
fn execute_parts() -> (&'static str, &'static str, &'static str) {
    let (head, listener, cluster) = parts(EXECUTE_LISTENER);
    // The first paragraph explains how to add the file by hand.
    (head.split_once("\n\n").map_or(head, |(_, rest)| rest), listener, cluster)
}

/// The template with the internal listener.
fn with_listener() -> String {
    let (before, listeners, clusters) = parts(BOOTSTRAP);
    let (extension, listener, cluster) = execute_parts();
    format!("{before}{extension}{LISTENERS}{listeners}{listener}{CLUSTERS}{clusters}\n{cluster}")
}
