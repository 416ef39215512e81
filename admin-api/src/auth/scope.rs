//! The namespaces that a user may access.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Some namespaces, or all of them if it is `None`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Scope(Option<BTreeSet<String>>);

impl Scope {
    pub(crate) const ALL: Self = Self(None);

    /// The union of `lists`. An empty list stands for all namespaces.
    pub(crate) fn of<'a>(lists: impl IntoIterator<Item = &'a Vec<String>>) -> Self {
        let mut names = BTreeSet::new();
        for list in lists {
            if list.is_empty() {
                return Self::ALL;
            }
            names.extend(list.iter().cloned());
        }
        Self(Some(names))
    }

    pub(crate) fn one(namespace: &str) -> Self {
        Self(Some(BTreeSet::from([namespace.to_owned()])))
    }

    /// Its namespace, if it has exactly one.
    pub(crate) fn single(&self) -> Option<&str> {
        let names = self.0.as_ref().filter(|names| names.len() == 1)?;
        names.first().map(String::as_str)
    }

    pub(crate) fn has(&self, namespace: &str) -> bool {
        self.0.as_ref().is_none_or(|names| names.contains(namespace))
    }

    /// Whether this scope has each namespace of `other`.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        other.0.as_ref().map_or(self.0.is_none(), |names| names.iter().all(|name| self.has(name)))
    }

    /// The namespaces, unless it has all.
    pub(crate) const fn only(&self) -> Option<&BTreeSet<String>> {
        self.0.as_ref()
    }

    /// As the API lists them: empty if it has all.
    pub(crate) fn list(&self) -> Vec<String> {
        self.0.iter().flatten().cloned().collect()
    }
}
