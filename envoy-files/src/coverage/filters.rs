//! Gives `latchkey check --requests` and `--production` the Latchkey filters of an Envoy, with their rules and routes.

use std::path::{Path, PathBuf};

use latchkey_core::config::{Config, plain_host};
use serde_json::Value;

use crate::change::Version;
use crate::endpoint::Endpoint;
use crate::finding::Findings;
use crate::input::{Document, InputError};
use crate::network::Network;
use crate::read::{Gateway, endpoints};
use crate::source::Source;

/// One filter's configuration, with the routes around it.
pub struct Filter<'a> {
    version: Version<'a>,
    /// The addresses that its cluster lists. A name can stand for several servers.
    pub servers: Vec<Endpoint>,
}

/// The rule that Envoy's routes name for a request.
#[derive(Default)]
pub struct NamedRule<'a> {
    /// `None` if the route leaves the choice to the rules' paths.
    pub rule: Option<&'a str>,
    /// Whether the request has no route, or a header can send it to a route that names another rule.
    pub is_uncertain: bool,
}

/// Gives the filters in `envoy` and their findings to `read`. The file `filter` replaces their configurations, or
/// stands alone.
///
/// # Errors
/// If a file is invalid, or has no filter.
pub fn with_filters_of_files<T>(
    filter: Option<&Path>,
    envoy: Option<&Path>,
    resources: &[PathBuf],
    read: impl FnOnce(&[Filter<'_>], &Findings) -> T,
) -> Result<T, InputError> {
    let file = filter.map(Document::read).transpose()?;
    let source = envoy.map(|envoy| Source::read(envoy, resources)).transpose()?;
    let findings = crate::check_source(file.as_ref(), source.as_ref(), None, Network::default())?;
    let read = |filters: &[Filter<'_>]| read(filters, &findings);
    let Some(source) = source else {
        let version = file.as_ref().map(Version::of_file).transpose()?;
        return Ok(read(version.map(|version| Filter { version, servers: Vec::new() }).as_slice()));
    };
    let reason = "this Envoy has no Latchkey filter. Add it with `latchkey envoy-config --into`";
    with_filters_in(&source, file.as_ref(), |filters| (!filters.is_empty()).then(|| read(filters)))?
        .ok_or_else(|| InputError::whole(&source.file().name, reason.to_owned()))
}

pub(crate) fn with_filters_in<T>(
    source: &Source,
    file: Option<&Document>,
    read: impl FnOnce(&[Filter<'_>]) -> T,
) -> Result<T, InputError> {
    let (gateway, mut filters) = (Gateway::new(&source.file().name, &source.yaml), Vec::new());
    for version in
        Version::all_in(&gateway, source.file(), file).map_err(|error| source.locate(error))?
    {
        let servers =
            gateway.cluster(&version.config.state.cluster).map(endpoints).unwrap_or_default();
        filters.push(Filter { version, servers });
    }
    Ok(read(&filters))
}

impl Filter<'_> {
    /// The configuration as the filter understands it.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.version.config
    }

    /// The configuration as JSON.
    #[must_use]
    pub const fn written(&self) -> &Value {
        &self.version.written
    }

    /// The text that Envoy hands to the filter. Gateways report its SHA-256.
    #[must_use]
    pub fn text(&self) -> Option<String> {
        Some(self.version.guard.as_ref()?.embedded()?.1)
    }

    /// The name of its listener, or nothing.
    #[must_use]
    pub fn listener(&self) -> &str {
        self.version.guard.as_ref().map_or("", |guard| guard.manager.listener_name())
    }

    /// What the routes say about a request. `path` has no query.
    #[must_use]
    pub fn named_rule(&self, method: &str, host: &str, path: &str) -> NamedRule<'_> {
        let Some(routing) = &self.version.routing else {
            return NamedRule { rule: None, is_uncertain: self.version.guard.is_some() };
        };
        let mut routes = routing.of_host(&String::from_utf8_lossy(&plain_host(host.as_bytes())));
        routes.retain(|route| route.has_path(path) && route.matcher.has_method(method));
        let Some(sure) = routes.iter().position(|route| route.condition.is_none()) else {
            return NamedRule {
                rule: routes.first().and_then(|route| route.rule),
                is_uncertain: true,
            };
        };
        let rule = routes[sure].rule;
        NamedRule { rule, is_uncertain: routes[..sure].iter().any(|route| route.rule != rule) }
    }
}
