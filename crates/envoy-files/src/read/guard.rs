//! A `Guard` is one Latchkey Wasm filter in an HTTP connection manager. It gives access to the
//! filter's embedded configuration, and to the filters before and after it.

use latchkey_core::config::Config;

use super::filter::{Filter, embedded};
use super::manager::Manager;
use crate::node::Node;

/// A Latchkey filter and its surroundings.
pub(crate) struct Guard<'a> {
    pub(crate) manager: &'a Manager<'a>,
    /// Its position in the manager's filters.
    pub(super) index: usize,
    /// Envoy's configuration of the plugin.
    pub(crate) plugin: Node<'a>,
}

impl<'a> Guard<'a> {
    pub(super) fn all_in(manager: &'a Manager<'a>) -> impl Iterator<Item = Self> {
        let filters = manager.filters.iter().enumerate();
        filters.filter_map(move |(index, filter)| {
            Some(Self { manager, index, plugin: filter.our_plugin()? })
        })
    }

    /// The filter.
    pub(crate) fn filter(&self) -> &'a Filter<'a> {
        &self.manager.filters[self.index]
    }

    /// The filters before this one.
    pub(crate) fn before(&self) -> &'a [Filter<'a>] {
        &self.manager.filters[..self.index]
    }

    /// The filters after this one.
    pub(crate) fn after(&self) -> &'a [Filter<'a>] {
        &self.manager.filters[self.index + 1..]
    }

    /// The environment variables that its VM gets.
    pub(crate) fn variables(&self) -> Vec<&'a str> {
        let mut names = self.plugin.texts("vm_config.environment_variables.host_env_keys");
        let set = self.plugin.entries("vm_config.environment_variables.key_values");
        names.extend(set.iter().map(|(name, _)| *name));
        names
    }

    /// The embedded configuration, if it is valid.
    pub(crate) fn config(&self) -> Option<Config> {
        let (_, text) = self.embedded()?;
        Config::from_json(text.as_bytes()).ok()
    }

    /// The path and the text of the embedded configuration.
    pub(crate) fn embedded(&self) -> Option<(String, String)> {
        embedded(&self.plugin)
    }
}
