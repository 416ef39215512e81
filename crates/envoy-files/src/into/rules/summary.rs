//! `envoy-config --into`: tells the user what a new rule does, and which fields of the other rules
//! change.

use std::collections::BTreeSet;

use latchkey_core::config::{Rule, RuleMode};
use serde_json::Value;

use super::paths_of;
use crate::input::{Document, InputError};
use crate::into::edits::Edits;
use crate::into::target::Target;
use crate::read::Guard;

/// Compares the target's filter, if it has one, with the final `rules`.
pub(in crate::into) fn explain(
    target: &Target<'_>,
    rules: &Document,
    edits: &mut Edits,
) -> Result<(), InputError> {
    let mut old_rules =
        target.guard.and_then(Guard::config).map(|config| config.rules).unwrap_or_default();
    let old_json = target.guard.and_then(|guard| guard.filter().our_rules()).unwrap_or_default();
    let new_json = rules.json();
    if !old_rules.is_empty() {
        changed_fields("", "", &old_json, &new_json, edits);
    }

    let new_rules = rules.config()?.rules;
    for (index, rule) in new_rules.iter().enumerate() {
        let name = &rule.name;
        let old_index = old_rules.iter().position(|old| old.name == *name);
        if let Some(old_index) = old_index {
            let owner = format!("In the rule `{name}`, ");
            changed_fields(
                &owner,
                "",
                &old_json["rules"][old_index],
                &new_json["rules"][index],
                edits,
            );
        } else {
            let methods = rule.matches.methods.join(" and ");
            edits.explain(format!("The rule `{name}` guards {methods} to {}.", paths_of(rule)));
            if rule.matches.has_keyed_methods {
                edits.explain(format!("`{name}` guards a PUT or DELETE there if that has a key."));
            }
        }
        if old_index.is_none_or(|old_index| demands(&old_rules[old_index]) != demands(rule)) {
            edits.explain(demands(rule));
        }
    }

    old_rules.retain(|old| new_rules.iter().all(|new| new.name != old.name));
    for old in &old_rules {
        edits.explain(format!("The rule `{}` for {} is removed.", old.name, paths_of(old)));
    }
    Ok(())
}

/// The rule's mode, and the requests that it refuses.
fn demands(rule: &Rule) -> String {
    let key = if rule.key.is_session { "a session" } else { "a key" };
    let demand = match (rule.key.required, &rule.once_per) {
        (true, Some(_)) => "refuses requests without a key or an order".to_owned(),
        (false, Some(_)) => "refuses requests without an order, but needs no key".to_owned(),
        (true, None) => format!("refuses requests without {key}"),
        (false, None) => format!("lets requests without {key} pass"),
    };

    match rule.mode {
        RuleMode::Enforce => format!("`{}` enforces, and {demand}.", rule.name),
        RuleMode::Observe => {
            format!("`{}` only observes. Once it enforces, it {demand}.", rule.name)
        }
    }
}

/// A sentence for each field below `path` that differs, apart from the list of rules. `owner`
/// begins each sentence, and is empty for the fields outside of rules.
fn changed_fields(owner: &str, path: &str, old: &Value, new: &Value, edits: &mut Edits) {
    let field = path.trim_start_matches('.');
    match (old, new) {
        _ if old == new || field == "rules" => {}
        (Value::Object(before), Value::Object(after)) => {
            for name in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
                changed_fields(owner, &format!("{path}.{name}"), &old[name], &new[name], edits);
            }
        }
        (_, Value::Null) => edits.explain(format!("{owner}`{field}` is no longer {old}.")),
        _ => edits.explain(format!("{owner}`{field}` is now {new}.")),
    }
}
