//! Finds where a generated internal listener no longer has the routes of the client's listener.
//! That can happen in JSON, where the table stands twice, and after an edit of the generated parts.

use serde_json::Value;

use crate::into::inner;
use crate::into::plan::Target;
use crate::node::Node;
use crate::read::{CARRIERS_AFTER, CARRIERS_BEFORE, Inner};

/// The path at which the internal listener `name` or its carriers differ from what the client's
/// listener needs. `None` if they do not, or if no such generated listener shares its routes.
pub(super) fn outdated(target: &Target<'_>, name: &str) -> Option<String> {
    let Inner::Managers(managers) = target.gateway.inner(name) else { return None };
    let inner =
        managers.first().filter(|it| inner::is_generated(&it.listener) && it.restores_context())?;

    let outer = target.manager;
    let field = if target.rds().is_some() { "rds" } else { "route_config" };
    let Some((own, repeated)) = outer.node.get(field).zip(inner.node.get(field)) else {
        return Some(inner.node.path().to_owned());
    };

    // A filter between the first carrier and Latchkey would write metadata that no route gets.
    let guard = target.guard?;
    let is_saved = guard.before().last().is_some_and(|last| CARRIERS_BEFORE.contains(&last.name()));
    let is_removed = guard.after().iter().any(|filter| CARRIERS_AFTER.contains(&filter.name()));
    let lacks_carrier = !is_saved || !is_removed;
    difference(&repeated, own.value())
        .or_else(|| lacks_carrier.then(|| outer.node.path_of("http_filters")))
}

/// The path of the first difference.
pub(in crate::into) fn difference(actual: &Node<'_>, wanted: &Value) -> Option<String> {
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
