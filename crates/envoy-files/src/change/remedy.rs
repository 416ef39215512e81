//! `latchkey check --against`: suggests the `previous` setting with which a changed rule still
//! finds its stored keys.
//!
//! `previous` lists a rule's earlier settings, under which the filter also looks for keys. If only
//! the namespace has changed, the top-level `previous_namespace` is enough.

use latchkey_core::config::Config;
use serde_json::{Map, Value};

use super::requests::Move;
use super::{Findings, Version};
use crate::finding::{Finding, Fix};

/// The fields of a rule that an entry of `previous` can have.
const FIELDS: [&str; 6] = ["profile", "source", "key", "client", "charset", "fingerprint"];

/// An entry needs these too if both rules have `once_per`.
const ORDER_FIELDS: [&str; 2] = ["once_per", "orders"];

/// Findings wait here until all fixes are known: a rule that replaces several needs an entry for
/// each.
pub(super) struct Remedies {
    /// The new configuration as the user wrote it.
    written: Value,
    /// The new configuration with all fixes so far.
    fixed: Value,
    findings: Vec<(Finding, Remedy)>,
    /// Findings that no entry in `previous` can fix.
    without_fix: Vec<Finding>,
}

/// The setting that fixes a finding.
enum Remedy {
    /// The `previous` of the rule with this index.
    Previous(usize),
    PreviousNamespace,
}

impl Remedies {
    pub(super) fn new(new: &Version<'_>) -> Self {
        Self {
            written: new.written.clone(),
            fixed: new.written.clone(),
            findings: Vec::new(),
            without_fix: Vec::new(),
        }
    }

    /// Adds the entry to `fixed` with which the new rule `to` finds the keys of the old rule
    /// `moved.from`, and holds `finding` back until [`Self::finish`]. The entry has the old values
    /// of the changed fields.
    pub(super) fn add(&mut self, finding: Finding, old: &Version<'_>, moved: &Move, to: usize) {
        // An entry of `previous` has no paths of its own, so it cannot read a path parameter by its
        // old name.
        let old_text = old.written["rules"][moved.from].to_string();
        if let Some(name) =
            moved.renamed.keys().find(|old_name| old_text.contains(&format!("\"path:{old_name}\"")))
        {
            let instead = format!("keep the name `{name}` for the same piece of the path");
            return self.without_fix.push(Finding { instead, ..finding });
        }

        let before = &old.written["rules"][moved.from];
        let after = &self.fixed["rules"][to];
        let mut entry = changed_fields(before, after);
        let namespace = &old.written["namespace"];
        let previous_namespace = &self.fixed["previous_namespace"];

        // The filter also accepts a rule that is written as a JSON array, where we cannot add the
        // field `previous`.
        if !after.is_object() {
            return self.findings.push((finding, Remedy::Previous(to)));
        }
        if *namespace != self.fixed["namespace"] {
            if entry.is_empty() && (previous_namespace.is_null() || previous_namespace == namespace)
            {
                self.fixed["previous_namespace"] = namespace.clone();
                return self.findings.push((finding, Remedy::PreviousNamespace));
            }
            entry.insert("namespace".to_owned(), namespace.clone());
        }

        let mut entries = after["previous"].as_array().cloned().unwrap_or_default();
        let entry = Value::Object(entry);
        if !entries.contains(&entry) {
            entries.insert(0, entry);
        }
        self.fixed["rules"][to]["previous"] = entries.into();
        self.findings.push((finding, Remedy::Previous(to)));
    }

    /// Adds all findings to `found`, each with its fix in front of its advice, `instead`. If the
    /// filter would reject the fixed configuration, the advice says so, and there is no fix.
    pub(super) fn finish(self, found: &mut Findings) {
        for finding in self.without_fix {
            found.push(finding);
        }

        let error = Config::from_json(self.fixed.to_string().as_bytes()).err();
        for (mut finding, remedy) in self.findings {
            let (pointer, parent, field) = match remedy {
                Remedy::Previous(index) => {
                    (format!("/rules/{index}/previous"), format!("rules[{index}]"), "previous")
                }
                Remedy::PreviousNamespace => (
                    "/previous_namespace".to_owned(),
                    "the configuration".to_owned(),
                    "previous_namespace",
                ),
            };
            if let Some(error) = &error {
                finding.instead =
                    format!("change less at a time. `previous` would be invalid: {error}");
            } else if let Some(value) = self.fixed.pointer(&pointer).cloned() {
                let verb = if self.written.pointer(&pointer).is_some() { "set" } else { "add" };
                finding.instead.insert_str(0, &format!("in {parent}, {verb} \"{field}\": {value}"));
                finding.fix = Some(Fix { pointer, value });
            }
            found.push(finding);
        }
    }
}

/// The fields for an entry of `previous` that differ between two rules, with their old values.
fn changed_fields(before: &Value, after: &Value) -> Map<String, Value> {
    let has_orders = !before["once_per"].is_null() && !after["once_per"].is_null();
    let order_fields: &[&str] = if has_orders { &ORDER_FIELDS } else { &[] };

    let mut changed = Map::new();
    for &field in FIELDS.iter().chain(order_fields) {
        if before[field] != after[field] {
            changed.insert(field.to_owned(), before[field].clone());
        }
    }
    changed
}
