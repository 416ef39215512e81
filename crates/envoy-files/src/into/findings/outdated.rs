//! Finds where a generated internal listener no longer has the routes of the client's listener.
//! That can happen in JSON, where the table stands twice, and after an edit of the generated parts.

use latchkey_core::config::{Execute, ExecuteTo, Rule};
use serde_json::Value;

use crate::into::inner;
use crate::into::target::Target;
use crate::node::Node;
use crate::read::Inner;

/// The path at which the internal listener `name`, or a rule that calls it, differs from what the
/// client's listener needs. `None` if they do not, or if no such generated listener shares its
/// routes.
pub(super) fn outdated(target: &Target<'_>, name: &str) -> Option<String> {
    let Inner::Managers(managers) = target.gateway.inner(name) else { return None };
    let inner = managers
        .first()
        .filter(|manager| inner::is_generated(&manager.listener) && manager.restores_context())?;

    let outer = target.manager;
    let field = if target.rds().is_some() { "rds" } else { "route_config" };
    let Some((own, repeated)) = outer.node.get(field).zip(inner.node.get(field)) else {
        return Some(inner.node.path().to_owned());
    };

    let calls_without_context = |rule: &Rule| match &rule.execute {
        Execute::Detached { to: ExecuteTo::Cluster(cluster), .. } => {
            cluster == name && !rule.sends_context
        }
        Execute::Detached { .. } | Execute::Attached => false,
    };
    let lacks_context = target.config.rules.iter().any(calls_without_context);
    difference(&repeated, own.value())
        .or_else(|| lacks_context.then(|| outer.node.path_of("http_filters")))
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
