//! Finds where a generated internal listener no longer follows the routes of the client's listener.
//! `wanted` is the listener that `envoy-config --into` would generate now.

use serde_json::Value;

use crate::into::inner::{self, Listener, ejection};
use crate::into::plan::Target;
use crate::node::Node;
use crate::read::{CARRIERS_AFTER, CARRIERS_BEFORE, Inner};

/// What `--into` adds to the copied routes for reasons that only the files show.
const ADDED: [&str; 2] = ["typed_per_filter_config", "validate_clusters"];

/// The path at which the internal listener or its helper filters differ from the `wanted` ones.
/// `None` if they are equal, or if the document has no such generated listener.
pub(super) fn outdated(target: &Target<'_>, wanted: &Listener) -> Option<String> {
    let Inner::Managers(managers) = target.gateway.inner(&wanted.name) else { return None };
    let actual = managers.first().filter(|manager| inner::is_generated(&manager.listener))?;
    let mut listener = wanted.value.clone();
    ejection::allow_longer_times(&mut listener, actual.listener.value());

    let manager = &listener["filter_chains"][0]["filters"][0]["typed_config"];
    let field = if manager.get("rds").is_some() { "rds" } else { "route_config" };
    let Some(routes) = actual.node.get(field) else { return Some(actual.node.path().to_owned()) };
    if let Some(change) = wanted.changes.first() {
        return difference(&routes, &manager[field]).or_else(|| Some(change.path.clone()));
    }

    if target.gateway.is_dump {
        let is_same = as_dumped(routes.value()) == as_dumped(&manager[field]);
        return (!is_same).then(|| routes.path().to_owned());
    }
    difference(&routes, &manager[field]).or_else(|| outdated_carriers(target, wanted))
}

fn outdated_carriers(target: &Target<'_>, wanted: &Listener) -> Option<String> {
    let carriers = &wanted.carriers;
    for (names, carrier) in [(CARRIERS_BEFORE, &carriers.before), (CARRIERS_AFTER, &carriers.after)]
    {
        let present = target.manager.filters.iter().find(|filter| names.contains(&filter.name()));
        if present.map(|filter| filter.node.value()) != carrier.as_ref() {
            return Some(target.manager.node.path_of("http_filters"));
        }
    }
    None
}

/// Routes without [`ADDED`] and without empty fields, which Envoy's `/config_dump` leaves out.
fn as_dumped(routes: &Value) -> Value {
    let is_empty = |field: &Value| {
        field.is_null() || field == "" || field.as_array().is_some_and(Vec::is_empty)
    };

    match routes {
        Value::Object(fields) => {
            let kept = fields
                .iter()
                .filter(|(name, field)| !ADDED.contains(&name.as_str()) && !is_empty(field));
            Value::Object(kept.map(|(name, field)| (name.clone(), as_dumped(field))).collect())
        }
        Value::Array(items) => items.iter().map(as_dumped).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => routes.clone(),
    }
}

/// The path of the first difference.
fn difference(actual: &Node<'_>, wanted: &Value) -> Option<String> {
    if actual.value() == wanted {
        return None;
    }
    let within = match wanted {
        Value::Object(fields) => fields.iter().find_map(|(name, wanted)| match actual.get(name) {
            Some(field) => difference(&field, wanted),
            None => Some(actual.path_of(name)),
        }),
        Value::Array(items) => {
            actual.list().iter().zip(items).find_map(|(item, wanted)| difference(item, wanted))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    };
    within.or_else(|| Some(actual.path().to_owned()))
}
