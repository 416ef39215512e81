//! `envoy-config --into`: `Edits` collects the changes to the user's files with their explanations,
//! or the reasons to refuse.

use std::collections::BTreeSet;
use std::fmt::Display;

use serde_json::Value;

use crate::edit::{Action, Change};
use crate::finding::Findings;

/// What has to change, or why nothing can. This is only output: what a later step has to know, an
/// earlier step returns.
#[derive(Default)]
pub(super) struct Edits {
    pub(super) changes: Vec<Change>,
    /// Sentences that tell the user what was chosen or changed.
    pub(super) reasons: Vec<String>,
    /// The fields of the user's own listeners and clusters that change. The user gets their
    /// names, and `docs/envoy-files.md` explains each.
    pub(super) adjusted: BTreeSet<&'static str>,
    /// The limits and timeouts that change, each with its old and its new value.
    pub(super) limits: BTreeSet<String>,
    /// What the changes improve in a file that already has Latchkey, each as a noun.
    /// `latchkey check` lists them.
    pub(super) gains: BTreeSet<&'static str>,
    pub(super) refusals: Findings,
}

impl Edits {
    /// Adds a change, unless the same field is already set. Rules and listeners share clusters and
    /// routes.
    pub(super) fn change(&mut self, change: Change) {
        let is_same = |planned: &Change| {
            planned.path == change.path && matches!(planned.action, Action::Set(_))
        };
        if !self.changes.iter().any(is_same) {
            self.changes.push(change.compact());
        }
    }

    /// Removes the change at `path`. Returns the value that it has set, so that you can add to it.
    pub(super) fn take(&mut self, path: &str) -> Option<Value> {
        let index = self.changes.iter().position(|change| change.path == path)?;
        match self.changes.remove(index).action {
            Action::Set(value) => Some(value),
            Action::Insert { .. } | Action::Remove => None,
        }
    }

    /// Records for the user that the limit in `field` changes.
    pub(super) fn note_limit(&mut self, field: &str, old: impl Display, new: impl Display) {
        self.limits.insert(format!("`{field}` from {old} to {new}"));
    }

    pub(super) fn explain(&mut self, reason: String) {
        if !self.reasons.contains(&reason) {
            self.reasons.push(reason);
        }
    }
}
