//! `latchkey envoy-config`: the configuration of a plain Envoy, or manifests for a control plane.
//!
//! All output comes from the templates in `templates/`. `bootstrap` and `manifests` collect the
//! values for them, and `dump/` reads those of a running Envoy. Tests generate Envoy's files in
//! `deploy/` from the same templates.

mod authentication;
mod bootstrap;
mod choices;
mod default_rules;
mod dump;
mod image;
mod local;
mod manifests;
pub(crate) mod parts;
mod path_words;
mod platform;
mod provider;
mod routes;
mod site;
mod state;
mod surroundings;
mod template;
#[cfg(test)]
mod tests;
mod tls;

use crate::edit::{self, Change};
use crate::endpoint::Endpoint;
use crate::read::{Gateway, TOKEN};
use crate::{Document, InputError, Output, check};
use authentication::Authentication;
pub use authentication::reads_client_header;
pub use bootstrap::Values;
use bootstrap::Variant;
pub use default_rules::default_rules;
pub use image::IMAGE;
pub use local::{Local, local};
pub use manifests::{Manifests, STATE_SERVICE};
pub use platform::{Platform, RouteName, Stage, Target};
pub use tls::UpstreamTls;

/// Returns what `latchkey envoy-config` prints: the configuration, and what `latchkey check` finds
/// in it.
///
/// # Errors
/// If the rules are invalid.
pub fn new_envoy_file(
    values: &Values,
    rules: &Document,
    authenticates: bool,
) -> Result<Output, InputError> {
    let text = bootstrap::render(values, rules, Variant { authenticates, ..Variant::USUAL })?;
    let envoy = Document { name: "envoy.yaml".to_owned(), text };
    let findings = check(None, Some(&envoy))?;
    let config = rules.config()?;
    let steps =
        if authenticates { Authentication::new(&config).next_steps(&config) } else { Vec::new() };
    Ok(Output::generated(envoy.text, &findings, &steps))
}

/// Whether all rules are for senders of events that have no API key.
#[must_use]
pub fn has_only_senders(config: &Document) -> bool {
    config.config().is_ok_and(|config| authentication::has_only_senders(&config))
}

/// Whether [`new_envoy_file`] asks clients for API keys. Tokens or certificates can replace them.
#[must_use]
pub fn prints_api_keys(config: &Document) -> bool {
    config.config().is_ok_and(|config| Authentication::new(&config).has_api_keys())
}

/// Returns what `latchkey envoy-config --for` prints: the manifests, and what `latchkey check`
/// finds in the rules. It prints no manifests that would be unsafe in the Envoy of the dump.
#[must_use]
pub fn manifests(values: &Manifests, config: Option<&Document>) -> Output {
    manifests::print(values, config).unwrap_or_else(|error| Output::unusable(&error, false))
}

/// The environment variables that the filter reads with this configuration: its secrets, then the
/// token.
///
/// # Errors
/// If the configuration is invalid.
pub fn secret_variables(rules: &Document) -> Result<Vec<String>, InputError> {
    let config = rules.config()?;
    let token = config.state.token_env.unwrap_or_else(|| TOKEN.to_owned());
    Ok(config.secrets.into_iter().map(|secret| secret.env).chain([token]).collect())
}

/// Adds `more` servers to the `text` that [`new_envoy_file`] has printed for these `values` and
/// `rules`.
///
/// # Errors
/// If `text` is not such a configuration.
pub fn with_servers(
    text: String,
    values: &Values,
    rules: &Document,
    more: &[Endpoint],
) -> Result<String, InputError> {
    let envoy = Document { name: "envoy.yaml".to_owned(), text };
    let name = rules.config()?.state.cluster;
    let yaml = envoy.yaml()?;
    let new = parts::state_cluster(&name, &values.state, more, values.state_tls.as_deref())?;

    let gateway = Gateway::new(&envoy.name, &yaml);
    let mut changes = Vec::new();
    for field in ["type", "dns_lookup_family", "load_assignment", "transport_socket"] {
        if let Some(old) = gateway.cluster(&name)
            && let Some(value) = new.get(field)
        {
            changes.push(Change::set(old.path_of(field), value.clone()));
        }
    }
    edit::apply(&envoy, &changes)
}
