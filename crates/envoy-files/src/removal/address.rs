//! Addresses a value in Envoy's configuration by names where possible, so that
//! `envoy-config --remove` still finds it after the user has added a listener or a route.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::edit::Step;
use crate::read::GIVEN_ROUTE_NAME;

/// The fields that tell the items of a list apart, the best first.
const IDENTITIES: [&str; 5] = ["name", "match", "address", "filter_chain_match", "filter"];

/// The way from the root to a value. A field is its name. A list's item is an identifying field
/// such as `{ "name": "edge" }`, or else its index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Address(Vec<Value>);

impl Address {
    pub(super) fn of(root: &Value, steps: &[Step]) -> Self {
        let mut value = root;
        let mut address = Vec::new();
        for step in steps {
            address.push(match step {
                Step::Field(name) => name.as_str().into(),
                Step::Item(index) => identity(value, *index),
            });
            value = child(value, step).unwrap_or(&Value::Null);
        }
        Self(address)
    }

    /// Follows this address in `root`. Returns its steps, with today's indexes, and the value
    /// there, which is `None` if only the last field or index is missing. Returns `None` if a
    /// parent or a named item is missing.
    pub(super) fn find<'v>(&self, root: &'v Value) -> Option<(Vec<Step>, Option<&'v Value>)> {
        let mut value = Some(root);
        let mut steps = Vec::new();
        for part in &self.0 {
            let parent = value?;
            let step = if let Some(name) = part.as_str() {
                if !parent.is_object() {
                    return None;
                }
                Step::Field(name.to_owned())
            } else if let Some(index) = part.as_u64() {
                Step::Item(index.try_into().ok()?)
            } else {
                let (field, wanted) = part.as_object()?.iter().next()?;
                Step::Item(position_of(parent, field, wanted)?)
            };
            value = child(parent, &step);
            steps.push(step);
        }
        Some((steps, value))
    }

    pub(super) fn ends_with_index(&self) -> bool {
        self.0.last().is_some_and(Value::is_number)
    }

    pub(super) fn last_field(&self) -> &str {
        self.0.iter().rev().find_map(Value::as_str).unwrap_or_default()
    }

    /// The listener or cluster on the way.
    pub(super) fn resource(&self) -> Self {
        let list = self
            .0
            .iter()
            .position(|part| part == "listeners" || part == "clusters" || part == "resources");
        // Keep the list's name, and the item after it. Outside of these lists, the address is
        // empty.
        Self(self.0.iter().take(list.map_or(0, |index| index + 2)).cloned().collect())
    }

    pub(super) fn is_in_listener(&self, name: &str) -> bool {
        let is_listener = |pair: &[Value]| {
            (pair[0] == "listeners" || pair[0] == "resources") && pair[1]["name"] == name
        };
        self.0.windows(2).any(is_listener)
    }
}

fn child<'v>(parent: &'v Value, step: &Step) -> Option<&'v Value> {
    match step {
        Step::Field(name) => parent.get(name),
        Step::Item(index) => parent.get(index),
    }
}

/// How an address names the item at `index`: by a field that finds it first, or else by its index.
fn identity(list: &Value, index: usize) -> Value {
    for field in IDENTITIES {
        let value = &list[index][field];
        // A name that `--into` gave to a route identifies nothing, because removal takes it away.
        let is_given_name = value.as_str().is_some_and(|name| name.starts_with(GIVEN_ROUTE_NAME));
        if !value.is_null() && !is_given_name && position_of(list, field, value) == Some(index) {
            return json!({ field: value });
        }
    }
    index.into()
}

/// The index of the first item whose `field` has this `value`.
fn position_of(list: &Value, field: &str, value: &Value) -> Option<usize> {
    list.as_array()?.iter().position(|item| item[field] == *value)
}
