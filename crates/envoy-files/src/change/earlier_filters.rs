//! `latchkey check --against`: compares the settings of the filters before Latchkey, without asking
//! what they mean.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::checks::NEVER_AUTHENTICATE;
use crate::node::snake_case;
use crate::read::{Filter, Guard, Route};

/// What a dump has in place of a secret string, and of secret bytes.
const REDACTED: [&str; 2] = ["[redacted]", "W3JlZGFjdGVkXQ=="];

/// A Lua filter reads the route's metadata under this name if there is none under its own.
const LUA_METADATA: &str = "envoy.filters.http.lua";

/// The user's filters before Latchkey, in order.
#[derive(Clone, Default, PartialEq)]
pub(super) struct EarlierFilters<'a>(Vec<Settings<'a>>);

/// All that the document says about one filter on one route.
#[derive(Clone, PartialEq)]
struct Settings<'a> {
    name: &'a str,
    kind: &'a str,
    config: &'a Value,
    route_config: &'a Value,
    route_metadata: &'a Value,
}

/// Whether two documents spell equal settings alike.
#[derive(Clone, Copy)]
pub(super) enum Spelling {
    Same,
    /// A running Envoy prints its configuration in its own way, and hides secrets.
    FileAndDump,
}

// === impl EarlierFilters ===

impl<'a> EarlierFilters<'a> {
    /// The filters before `guard` that run on `route`, or on any route. Latchkey's own filters are
    /// left out, and so are the types that never set a client's name, such as a rate limit.
    pub(super) fn of(guard: &Guard<'a>, route: Option<&Route<'a>>) -> Self {
        let counts = |filter: &&Filter<'_>| {
            !filter.is_latchkey()
                && !filter.is_carrier()
                && !NEVER_AUTHENTICATE.contains(&filter.kind)
                && route.is_none_or(|route| route.runs(filter))
        };
        let filters = guard.before().iter().filter(counts);
        Self(filters.map(|filter| Settings::of(filter, route)).collect())
    }

    /// The name of the first filter that was added, removed, moved or edited since `old`.
    pub(super) fn first_change(&self, old: &Self, spelling: Spelling) -> Option<&'a str> {
        let (olds, news) = (&old.0, &self.0);
        let pairs = olds.iter().zip(news);
        let unchanged = pairs.take_while(|(old, new)| old.equals(new, spelling)).count();

        // After a removal, the new list has the next filter in this place, which has not changed.
        let longer = if olds.len() > news.len() { olds } else { news };
        longer.get(unchanged).map(|settings| settings.name)
    }

    /// What else can change a client's name, although the settings are equal.
    pub(super) fn gaps(&self) -> Vec<&'static str> {
        let mut gaps = Vec::new();
        if !self.0.is_empty() {
            gaps.push("what the filters before Latchkey get from files and services");
        }
        if self
            .0
            .iter()
            .any(|filter| has_redaction(filter.config) || has_redaction(filter.route_config))
        {
            gaps.push("secrets such as API keys, which a running Envoy hides. Pass Envoy's file");
        }
        gaps
    }
}

// === impl Settings ===

impl<'a> Settings<'a> {
    fn of(filter: &Filter<'a>, route: Option<&Route<'a>>) -> Self {
        let route_config = route.and_then(|route| route.settings_for(filter));
        let all_metadata = route.map(|route| route.node.entries("metadata.filter_metadata"));
        let all_metadata = BTreeMap::from_iter(all_metadata.unwrap_or_default());
        let route_metadata = all_metadata.get(filter.name()).or(all_metadata.get(LUA_METADATA));

        Self {
            name: filter.name(),
            kind: filter.kind,
            config: filter.config().map_or(&Value::Null, |node| node.value()),
            route_config: route_config.map_or(&Value::Null, |node| node.value()),
            route_metadata: route_metadata.map_or(&Value::Null, |node| node.value()),
        }
    }

    fn equals(&self, other: &Self, spelling: Spelling) -> bool {
        match spelling {
            Spelling::Same => self == other,
            Spelling::FileAndDump => {
                self.name == other.name
                    && self.kind == other.kind
                    && self.route_metadata == other.route_metadata
                    && equals_dump(self.config, other.config)
                    && equals_dump(self.route_config, other.route_config)
            }
        }
    }
}

/// Whether two values are equal if one is from a file, and the other from a dump. A spelling that
/// this function does not know counts as a change, which only costs a note.
fn equals_dump(one: &Value, other: &Value) -> bool {
    match (one, other) {
        _ if one == other || is_redacted(one) || is_redacted(other) => true,
        (Value::Array(ones), Value::Array(others)) => {
            ones.len() == others.len()
                && ones.iter().zip(others).all(|(one, other)| equals_dump(one, other))
        }
        (Value::Object(_), Value::Object(_)) => {
            let (ones, others) = (dumped_fields(one), dumped_fields(other));
            ones.keys().eq(others.keys())
                && ones.iter().all(|(name, one)| match name.as_str() {
                    // A script gets this as it is written, so `false` differs from a missing field.
                    "filter_context" => *one == others[name],
                    _ => equals_dump(one, others[name]),
                })
        }
        // A dump has 64-bit numbers as strings.
        (Value::Number(number), Value::String(text))
        | (Value::String(text), Value::Number(number)) => number.to_string() == *text,
        // A dump has `0.500s` for `0.5s`.
        _ => seconds(one).is_some() && seconds(one) == seconds(other),
    }
}

/// A message's fields as a dump has them: in snake case, and without protobuf's defaults.
fn dumped_fields(message: &Value) -> BTreeMap<String, &Value> {
    let is_default = |value: &Value| {
        value.is_null()
            || *value == false
            || *value == 0
            || *value == ""
            || value.as_array().is_some_and(Vec::is_empty)
    };
    let fields = message.as_object().into_iter().flatten().filter(|(_, value)| !is_default(value));
    fields.map(|(name, value)| (snake_case(name), value)).collect()
}

fn seconds(duration: &Value) -> Option<f64> {
    duration.as_str()?.strip_suffix('s')?.parse().ok()
}

fn is_redacted(value: &Value) -> bool {
    value.as_str().is_some_and(|text| REDACTED.contains(&text))
}

fn has_redaction(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_redaction),
        Value::Object(fields) => fields.values().any(has_redaction),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => is_redacted(value),
    }
}
