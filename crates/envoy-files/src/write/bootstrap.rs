//! `latchkey envoy-config`: generates the bootstrap of a standalone Envoy from
//! `templates/envoy.yaml.jinja`. With the default values, the result is `deploy/envoy.yaml`.

use std::net::SocketAddr;

use serde::Serialize;

use super::authentication::{Authentication, has_only_senders};
use super::routes::Routing;
use super::state::with_state;
use super::surroundings::Surroundings;
use super::tls::{StateTls, UpstreamTls};
use super::{provider, template};
use crate::endpoint::{Endpoint, is_local};
use crate::input::{Document, InputError};
use crate::read::TOKEN;

/// The values to fill in.
#[derive(Clone, Debug)]
pub struct Values {
    /// Where clients connect.
    pub listen: SocketAddr,
    /// The service behind the gateway.
    pub upstream: Endpoint,
    /// Set if the service has `https://`.
    pub upstream_tls: Option<UpstreamTls>,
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

/// What differs between the commands that write this configuration.
#[derive(Clone, Copy)]
pub(super) struct Variant {
    /// Whether Envoy asks clients for credentials.
    pub(super) authenticates: bool,
    pub(super) admin_port: u16,
    /// Whether `latchkey up` runs it as it is. Its access log is then a short line for people.
    pub(super) is_for_up: bool,
}

impl Variant {
    /// That of `latchkey envoy-config`.
    pub(super) const USUAL: Self = Self { authenticates: true, admin_port: 9901, is_for_up: false };
}

/// The names that the template can use.
#[derive(Serialize)]
struct TemplateValues<'a> {
    listen: Address,
    upstream: Address,
    upstream_tls: Option<serde_json::Value>,
    state: Address,
    tls: Option<StateTls<'a>>,
    admin_port: u16,
    has_short_log: bool,
    authentication: Authentication<'a>,
    api_keys: Vec<ApiKey<'a>>,
    /// Other machines can reach the gateway, and no rule is for clients with an API key.
    is_for_remote_senders: bool,
    routing: Routing<'a>,
    filter_file: &'a str,
    filter_config: String,
    surroundings: Surroundings,
}

#[derive(Serialize)]
struct Address {
    host: String,
    port: u16,
    /// How a cluster finds this host.
    cluster_type: &'static str,
}

impl From<&Endpoint> for Address {
    fn from(endpoint: &Endpoint) -> Self {
        let cluster_type = if endpoint.is_name() { "STRICT_DNS" } else { "STATIC" };
        Self { host: endpoint.host.clone(), port: endpoint.port, cluster_type }
    }
}

#[derive(Serialize)]
struct ApiKey<'a> {
    client: &'a str,
    key: &'a str,
}

/// Writes Envoy's configuration around the filter's configuration in `document`.
pub(super) fn render(
    values: &Values,
    document: &Document,
    variant: Variant,
) -> Result<String, InputError> {
    let Values { listen, upstream, upstream_tls, state, state_tls, filter, api_keys } = values;
    let document = &match upstream_tls {
        Some(_) => provider::with_key_in_each_request(document)?,
        None => document.clone(),
    };
    let mut config = document.config()?;
    config.state.token_env.get_or_insert_with(|| TOKEN.to_owned());
    // The server wants a certificate or a token from other machines.
    let needs_token = !is_local(&state.host) && state_tls.is_none();

    let authentication = match variant {
        Variant { authenticates: false, .. } => Authentication::default(),
        Variant { is_for_up: true, .. } => Authentication::new(&config).ready_to_run(),
        Variant { .. } => Authentication::new(&config),
    };

    let template_values = TemplateValues {
        listen: Address::from(&Endpoint { host: listen.ip().to_string(), port: listen.port() }),
        upstream: Address::from(upstream),
        upstream_tls: upstream_tls.as_ref().map(UpstreamTls::for_template),
        state: Address::from(state),
        tls: state_tls.as_deref().map(|directory| StateTls::new(state, directory)),
        admin_port: variant.admin_port,
        has_short_log: variant.is_for_up,
        authentication,
        api_keys: api_keys.iter().map(|(client, key)| ApiKey { client, key }).collect(),
        is_for_remote_senders: !listen.ip().is_loopback() && has_only_senders(&config),
        routing: Routing::new(&config, variant.authenticates),
        filter_file: filter,
        filter_config: with_state(document.text.trim(), None, needs_token),
        surroundings: Surroundings::new(&config, document)?,
    };
    template::render("envoy.yaml", &template_values)
}
