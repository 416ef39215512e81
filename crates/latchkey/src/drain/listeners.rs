//! Reads from Envoy's configuration which gauges a drain needs. A `stats_matcher` can hide any of
//! them, and a hidden gauge must not count as zero.

use std::collections::BTreeSet;

use serde_json::Value;

/// Envoy's HTTP connection managers.
#[derive(Debug, Default)]
pub(super) struct Managers {
    /// How the names of each one's gauges begin, such as `http.edge`.
    pub(super) prefixes: BTreeSet<String>,
    /// Whether any of them has Latchkey's filter.
    pub(super) has_filter: bool,
}

impl Managers {
    /// One spelling for a prefix, because Envoy writes `_` for `:` in the names of some statistics.
    pub(super) fn spelled(prefix: &str) -> String {
        prefix.replace(':', "_")
    }

    /// Adds the managers anywhere in `dump`, which is a part of `/config_dump`.
    pub(super) fn add_from(&mut self, dump: &Value) {
        if let (Some(prefix), Some(filters)) =
            (dump["stat_prefix"].as_str(), dump["http_filters"].as_array())
        {
            self.has_filter |= filters.iter().any(is_latchkey);
            self.prefixes.insert(Self::spelled(&format!("http.{prefix}")));
        } else if let Some(fields) = dump.as_object() {
            // `error_state` has a listener that Envoy has rejected.
            for (_, field) in fields.iter().filter(|(name, _)| *name != "error_state") {
                self.add_from(field);
            }
        } else if let Some(items) = dump.as_array() {
            for item in items {
                self.add_from(item);
            }
        }
    }
}

/// Control planes choose the filter's name, and can send its settings separately.
fn is_latchkey(filter: &Value) -> bool {
    let text = filter.to_string();
    text.contains("latchkey") && text.contains("filters.http.wasm.v3.Wasm")
}
