//! Gives `latchkey check --requests` and `--production` the Latchkey filters of an Envoy, with
//! their rules and routes.
//!
//! A `Filter` borrows from the parsed files, so the functions here hand it to a callback, `read`,
//! instead of returning it.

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
    /// The Latchkey servers that the filter's `state.cluster` lists. A name can stand for several.
    pub servers: Vec<Endpoint>,
}

/// The rule that Envoy's routes name for a request.
#[derive(Default)]
pub struct NamedRule<'a> {
    /// `None` if the route leaves the choice to the rules' paths.
    pub rule: Option<&'a str>,
    /// Whether the request has no route, or a header can send it to a route that names another
    /// rule.
    pub is_uncertain: bool,
}

/// Gives the filters in `envoy` and their findings to `read`. The file `filter` replaces their
/// configurations, or stands alone.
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
    let Some(envoy) = envoy else {
        let findings = crate::check_source(file.as_ref(), None, None, Network::default())?;
        let version = file.as_ref().map(Version::of_file).transpose()?;
        let filter = version.map(|version| Filter { version, servers: Vec::new() });
        return Ok(read(filter.as_slice(), &findings));
    };

    let source = Source::read(envoy, resources)?;
    check_and_read(&source, file.as_ref(), None, Network::default(), |filters, findings| {
        if filters.is_empty() {
            let reason = "this Envoy has no Latchkey filter. Add it with `latchkey envoy-config \
                          --into`";
            return Err(InputError::whole(&source.file().name, reason.to_owned()));
        }
        Ok(read(filters, findings))
    })?
}

/// Checks `envoy`, also against the `old` configuration, and gives its filters and the findings to
/// `read`. One call does both, because standard input can be read only once.
///
/// # Errors
/// If a file is unreadable or invalid.
pub fn with_checked_filters<T>(
    envoy: &Path,
    resources: &[PathBuf],
    old: Option<&Path>,
    network: Network,
    read: impl FnOnce(&[Filter<'_>], &Findings) -> T,
) -> Result<T, InputError> {
    let source = Source::read(envoy, resources)?;
    let old = old.map(Document::read_envoy).transpose()?;
    check_and_read(&source, None, old.as_ref(), network, read)
}

/// Checks `source`, and gives its filters and the findings to `read`.
fn check_and_read<T>(
    source: &Source,
    file: Option<&Document>,
    old: Option<&Document>,
    network: Network,
    read: impl FnOnce(&[Filter<'_>], &Findings) -> T,
) -> Result<T, InputError> {
    let findings = crate::check_source(file, Some(source), old, network)?;

    let gateway = Gateway::new(&source.file().name, &source.yaml);
    let versions =
        Version::all_in(&gateway, source.file(), file).map_err(|error| source.locate(error))?;
    let mut filters = Vec::new();
    for version in versions {
        let cluster = gateway.cluster(&version.config.state.cluster);
        let servers = cluster.map(endpoints).unwrap_or_default();
        filters.push(Filter { version, servers });
    }

    Ok(read(&filters, &findings))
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
        let (_, text) = self.version.guard.as_ref()?.embedded()?;
        Some(text)
    }

    /// The name of its listener. Empty if the configuration comes without Envoy's file.
    #[must_use]
    pub fn listener(&self) -> &str {
        self.version.guard.as_ref().map_or("", |guard| guard.manager.listener_name())
    }

    /// What the routes say about a request. `path` has no query.
    #[must_use]
    pub fn named_rule(&self, method: &str, host: &str, path: &str) -> NamedRule<'_> {
        // Without Envoy's file, no route names a rule. With a file that lacks the routes, one may.
        let Some(routing) = &self.version.routing else {
            return NamedRule { rule: None, is_uncertain: self.version.guard.is_some() };
        };

        let mut routes = routing.of_host(&String::from_utf8_lossy(&plain_host(host.as_bytes())));
        routes.retain(|route| route.has_path(path) && route.matcher.has_method(method));

        // The first route without a condition takes every request that earlier routes leave.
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
