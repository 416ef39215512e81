//! The filters of an Envoy, for commands that try their rules.

use std::path::{Path, PathBuf};

use latchkey_core::config::{Config, plain_host};
use serde_json::Value;

use crate::change::Version;
use crate::input::{Document, InputError};
use crate::read::Gateway;
use crate::source::Source;

/// One filter's configuration, with the routes around it.
pub struct Filter<'a>(Version<'a>);

/// The rule that Envoy's routes name for a request.
#[derive(Default)]
pub struct NamedRule<'a> {
    /// `None` if the route leaves the choice to the rules' paths.
    pub rule: Option<&'a str>,
    /// Whether the request has no route, or a header can send it to a route that names another rule.
    pub is_uncertain: bool,
}

/// Gives the filters in `envoy` to `read`. The file `filter` replaces their configurations, or stands alone.
///
/// # Errors
/// If a file is invalid, or has no filter.
pub fn with_filters<T>(
    filter: Option<&Path>,
    envoy: Option<&Path>,
    resources: &[PathBuf],
    read: impl FnOnce(&[Filter<'_>]) -> T,
) -> Result<T, InputError> {
    let file = filter.map(Document::read).transpose()?;
    let Some(envoy) = envoy else {
        return Ok(read(file.as_ref().map(Version::of_file).transpose()?.map(Filter).as_slice()));
    };
    let source = Source::read(envoy, resources)?;
    let gateway = Gateway::new(&source.file().name, &source.yaml);
    let versions = Version::all_in(&gateway, source.file(), file.as_ref())
        .map_err(|error| source.locate(error))?;
    if versions.is_empty() {
        let reason =
            "this Envoy has no Latchkey filter. Add it with `latchkey envoy-config --into`";
        return Err(InputError::whole(&source.file().name, reason.to_owned()));
    }
    Ok(read(&versions.into_iter().map(Filter).collect::<Vec<_>>()))
}

impl Filter<'_> {
    /// The configuration as the filter understands it.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.0.config
    }

    /// The configuration as JSON.
    #[must_use]
    pub const fn written(&self) -> &Value {
        &self.0.written
    }

    /// The name of its listener, or nothing.
    #[must_use]
    pub fn listener(&self) -> &str {
        self.0.guard.as_ref().map_or("", |guard| guard.manager.listener_name())
    }

    /// What the routes say about a request. `path` has no query.
    #[must_use]
    pub fn named_rule(&self, method: &str, host: &str, path: &str) -> NamedRule<'_> {
        let Some(routing) = &self.0.routing else {
            return NamedRule { rule: None, is_uncertain: self.0.guard.is_some() };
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
