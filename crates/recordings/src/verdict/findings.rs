//! `latchkey check --requests`: collects the findings (errors and warnings) about a recorded
//! purchase, and merges those that repeat each other.
//!
//! The recording numbers its requests, and calls them *entries*. If three entries have the same
//! problem with `POST /pay`, the user gets one finding that lists all three.

use std::collections::BTreeMap;

use super::{Finding, FindingKind};
use crate::steps::Step;

/// The subject of a finding that is about no single request or rule.
pub(super) const WHOLE_RECORDING: &str = "";

/// One finding for each kind, subject and remedy.
#[derive(Default)]
pub(super) struct Findings(BTreeMap<FindingKey, Finding>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FindingKey {
    kind: FindingKind,
    /// What the finding is about: a request, a rule's name, or [`WHOLE_RECORDING`].
    subject: String,
    remedy: String,
}

impl Findings {
    /// Adds a finding about the whole recording, with its kind's own texts.
    pub(super) fn add_general(&mut self, kind: FindingKind) {
        let (meaning, _) = kind.explained();
        self.get_or_add(kind, WHOLE_RECORDING, meaning.to_owned(), None);
    }

    /// Adds a finding about the request of `step`, or adds its entry to an equal finding. `what`
    /// continues a sentence that begins with the request.
    pub(super) fn add(&mut self, kind: FindingKind, step: &Step, what: &str, remedy: Option<&str>) {
        let what = format!("Entry {}, {}, {what}.", step.entry, step.request);
        self.get_or_add(kind, &step.request, what, remedy).entries.push(step.entry);
    }

    /// Returns the finding for this kind, subject and remedy. Only a new finding gets the text
    /// `what`. Without a `remedy`, the kind's usual one counts.
    pub(super) fn get_or_add(
        &mut self,
        kind: FindingKind,
        subject: &str,
        what: String,
        remedy: Option<&str>,
    ) -> &mut Finding {
        let remedy = remedy.unwrap_or_else(|| kind.usual_remedy()).to_owned();
        let key = FindingKey { kind, subject: subject.to_owned(), remedy: remedy.clone() };

        // The output calls the kind `id`, and the remedy `instead`.
        let severity = if kind.is_error() { "error" } else { "warning" };
        let finding =
            Finding { id: kind.into(), severity, what, instead: remedy, entries: Vec::new() };
        self.0.entry(key).or_insert(finding)
    }

    pub(super) fn has(&self, kind: FindingKind) -> bool {
        self.0.keys().any(|key| key.kind == kind)
    }

    /// Sorts the findings by kind, and then by the number of their first entry.
    pub(super) fn into_sorted(self) -> Vec<Finding> {
        let mut all = Vec::from_iter(self.0);
        all.sort_by_key(|(key, finding)| (key.kind, finding.entries.first().copied()));
        all.into_iter().map(|(_, finding)| finding).collect()
    }
}
