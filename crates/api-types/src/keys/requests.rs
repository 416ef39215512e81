//! Shows the real hosts and paths of selected keys.
//!
//! `{id}` is a guess. It takes `b2b` in `/payments/b2b/send` for an id, and `anna` in `/users/anna`
//! for a word. So a preview lists what a path with `{id}` has selected, and what it has left out.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::KeySummary;
use crate::text::{count, many, shown};

/// How many paths a [`LeftOutByPath`] names.
const EXAMPLES_MAX: usize = 5;

/// The keys with one host, method and path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RequestCount {
    /// Their host. Empty if it was not stored.
    pub host: String,
    /// Their method and path. Empty if the rule does not store them.
    pub request: String,
    /// How many keys.
    pub keys: u64,
}

/// The keys that a filter leaves out only because their path has a word in place of an `{id}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeftOutByPath {
    /// How many keys.
    pub keys: u64,
    /// Up to five of their paths.
    pub paths: Vec<String>,
}

/// Counts keys that are given by their host and their request, and sorts the result by both.
pub fn count_requests<'a>(keys: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<RequestCount> {
    let mut counts = BTreeMap::<_, u64>::new();
    for host_and_request in keys {
        *counts.entry(host_and_request).or_default() += 1;
    }

    let counted = counts.into_iter().map(|((host, request), keys)| RequestCount {
        host: host.to_owned(),
        request: request.to_owned(),
        keys,
    });
    counted.collect()
}

/// The requests of `keys`.
#[must_use]
pub fn requests_of(keys: &[KeySummary]) -> Vec<RequestCount> {
    count_requests(keys.iter().map(|key| (&*key.host, &*key.request)))
}

/// For example `POST /payments on eu.shop.example`.
#[must_use]
pub fn on_host(request: &str, host: &str) -> String {
    if host.is_empty() { request.to_owned() } else { format!("{request} on {host}") }
}

/// A heading, and an indented line for each of `requests`. Empty if no key has stored its request.
#[must_use]
pub fn listing(requests: &[RequestCount]) -> String {
    let mut text = match requests {
        [] => return String::new(),
        [only] if only.request.is_empty() => return String::new(),
        [_] => "The keys have one host and path:\n".to_owned(),
        _ => format!("The keys have {} hosts and paths:\n", count(requests.len() as u64)),
    };

    for RequestCount { host, request, keys } in requests {
        let request = if request.is_empty() { "Not stored" } else { request };
        text += &format!("  {}: {}\n", shown(&on_host(request, host)), many(*keys, "key"));
    }
    text
}

impl LeftOutByPath {
    /// Counts a key with this `path`.
    pub fn add(&mut self, path: &str) {
        self.keys += 1;
        if self.paths.len() < EXAMPLES_MAX && !self.paths.iter().any(|known| known == path) {
            self.paths.push(path.to_owned());
        }
    }

    /// What is left out, and what to do. `None` if no key is.
    #[must_use]
    pub fn sentence(&self) -> Option<String> {
        if self.keys == 0 {
            return None;
        }

        Some(format!(
            "{} left out: {{id}} does not stand for a word, as in {}. To select such keys, write \
             their whole path.",
            many(self.keys, "key"),
            shown(&self.paths.join(", "))
        ))
    }
}
