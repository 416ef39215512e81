//! Collects the findings about a recording, and merges those that repeat each other.

use std::collections::BTreeMap;

use super::{Finding, FindingKind};
use crate::steps::Step;

/// One finding for each kind, call and remedy.
#[derive(Default)]
pub(super) struct Findings(BTreeMap<FindingKey, Finding>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FindingKey {
    kind: FindingKind,
    call: String,
    instead: String,
}

impl Findings {
    /// Adds a finding about the whole recording, with its kind's own texts.
    pub(super) fn add_general(&mut self, id: FindingKind) {
        self.entry(id, "", id.explained().0.to_owned(), None);
    }

    /// `what` continues a sentence that begins with the request.
    pub(super) fn add(&mut self, id: FindingKind, step: &Step, what: &str, instead: Option<&str>) {
        let what = format!("Entry {}, {}, {what}.", step.entry, step.request);
        self.entry(id, &step.request, what, instead).entries.push(step.entry);
    }

    /// Returns the finding for this kind, call and remedy, and creates it if it is new. `call` is
    /// empty for the whole recording. Without `instead`, the remedy is the kind's usual one.
    pub(super) fn entry(
        &mut self,
        id: FindingKind,
        call: &str,
        what: String,
        instead: Option<&str>,
    ) -> &mut Finding {
        let instead = instead.unwrap_or(id.explained().1).to_owned();
        let severity = if id.is_error() { "error" } else { "warning" };
        let finding = Finding { id: id.into(), severity, what, instead, entries: Vec::new() };

        let key = FindingKey { kind: id, call: call.to_owned(), instead: finding.instead.clone() };
        self.0.entry(key).or_insert(finding)
    }

    pub(super) fn has(&self, kind: FindingKind) -> bool {
        self.0.keys().any(|key| key.kind == kind)
    }

    /// By kind, and then by their first entry.
    pub(super) fn into_sorted(self) -> Vec<Finding> {
        let mut all = Vec::from_iter(self.0);
        all.sort_by_key(|(key, finding)| (key.kind, finding.entries.first().copied()));
        all.into_iter().map(|(_, finding)| finding).collect()
    }
}
