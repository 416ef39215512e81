//! The results of `latchkey check`. A `Finding` is one problem in a configuration, with its file,
//! line and fix.

pub(crate) mod route_list;

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;

use self::route_list::RouteList;
use crate::lint::{Lint, Severity};

/// Where a finding is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Place {
    /// The file.
    pub document: String,
    /// The field, as `rules[0].client.header`. Empty for the whole file.
    pub path: String,
    /// The line of the field. If the field is missing, the line of its parent.
    pub line: Option<u64>,
    /// The listener, if the field belongs to one.
    pub listener: Option<String>,
}

/// A mistake in a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The kind of mistake.
    pub lint: Lint,
    /// Where it is.
    pub place: Place,
    /// What is wrong.
    pub what: String,
    /// The stored keys that a change affects, and how long they last.
    pub keys: Option<String>,
    /// What to write instead.
    pub instead: String,
    /// The same for scripts, if one field prevents the mistake.
    pub fix: Option<Fix>,
    /// Whether it only applies after a rule that observes is switched to enforce.
    pub is_after_switch: bool,
    /// Whether it is about requests that `"on_unmatched": "reject"` refuses after a change.
    pub(crate) is_unmatched: bool,
}

impl Finding {
    pub(crate) const fn new(lint: Lint, place: Place, what: String, instead: String) -> Self {
        Self {
            lint,
            place,
            what,
            keys: None,
            instead,
            fix: None,
            is_after_switch: false,
            is_unmatched: false,
        }
    }

    /// How serious it is now. Before the switch to enforce, that is one step less than its lint.
    #[must_use]
    pub const fn severity(&self) -> Severity {
        match (self.is_after_switch, self.lint.severity()) {
            (false, severity) => severity,
            (true, Severity::Error) => Severity::Warning,
            (true, Severity::Warning | Severity::Note) => Severity::Note,
        }
    }
}

/// A field to set in the filter's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Fix {
    /// The field, as a JSON pointer. It may not exist yet.
    pub pointer: String,
    /// Its whole new value.
    pub value: serde_json::Value,
}

/// All findings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    all: Vec<Finding>,
    /// Whether a change was compared, and puts no stored key at risk.
    pub(crate) keeps_keys: bool,
    /// What decides clients' names too, but the comparison could not see.
    pub(crate) not_compared: BTreeSet<String>,
    /// The old and the new names of the rules under which observed requests are now enforced.
    pub(crate) enforced: BTreeSet<String>,
    /// The rules that were paused for their switch to enforce, and now observe again.
    pub(crate) abandoned: BTreeSet<String>,
    pub(crate) routes: RouteList,
}

impl Finding {
    fn is_at(&self, lint: Lint, place: &Place) -> bool {
        // A large file can have thousands of findings, and lines compare much faster than paths.
        self.place.line == place.line && self.lint == lint && self.place == *place
    }
}

impl Findings {
    /// Adds a finding, unless the same one exists at this place.
    pub(crate) fn add(
        &mut self,
        lint: Lint,
        place: Place,
        what: impl Into<String>,
        instead: impl Into<String>,
    ) {
        let is_same = |known: &Finding| known.is_at(lint, &place);
        // What is wrong now replaces what would be wrong after a switch.
        self.all.retain(|known| !(known.is_after_switch && is_same(known)));
        if !self.all.iter().any(is_same) {
            self.all.push(Finding::new(lint, place, what.into(), instead.into()));
        }
    }

    /// Adds what would be wrong if the rules that observe were switched to enforce.
    pub(crate) fn add_after_switch(&mut self, later: Self) {
        for finding in later.all {
            if !self.all.iter().any(|known| known.is_at(finding.lint, &finding.place)) {
                self.all.push(Finding { is_after_switch: true, ..finding });
            }
        }
    }

    /// Adds a finding, unless an equal one exists. One place can concern the keys of several rules.
    pub(crate) fn push(&mut self, finding: Finding) {
        if !self.all.contains(&finding) {
            self.all.push(finding);
        }
    }

    /// Adds the findings about the rules that Envoy runs to those about the file `rules_file`. A
    /// mistake that both have is listed once, and applies now if it does in either.
    pub(crate) fn merge(&mut self, running: Self, rules_file: &str) {
        for finding in running.all {
            let twin = self.all.iter_mut().find(|known| {
                let is_there = known.place == finding.place || known.place.document == rules_file;
                is_there && known.lint == finding.lint && known.what == finding.what
            });
            match twin {
                Some(twin) => twin.is_after_switch &= finding.is_after_switch,
                None => self.all.push(finding),
            }
        }
    }

    /// Gives each finding the place that it has in another version of its file.
    pub(crate) fn relocate(&mut self, new_place: impl Fn(&Place) -> Place) {
        for Finding { place, .. } in &mut self.all {
            *place = new_place(place);
        }
    }

    /// Drops the findings of this kind.
    pub(crate) fn remove(&mut self, lint: Lint) {
        self.all.retain(|finding| finding.lint != lint);
    }

    /// Removes the findings that match, and returns them.
    pub(crate) fn take(&mut self, matches: impl Fn(&Finding) -> bool) -> Vec<Finding> {
        let (taken, kept) = std::mem::take(&mut self.all).into_iter().partition(matches);
        self.all = kept;
        taken
    }

    /// Replaces the advice of each finding of these kinds.
    pub(crate) fn advise(&mut self, lints: &[Lint], instead: &str) {
        for finding in self.all.iter_mut().filter(|finding| lints.contains(&finding.lint)) {
            instead.clone_into(&mut finding.instead);
        }
    }

    /// Adds a `sentence` to the advice of each finding that `matches`.
    pub(crate) fn extend_advice(&mut self, matches: impl Fn(&Finding) -> bool, sentence: &str) {
        for finding in self.all.iter_mut().filter(|finding| matches(finding)) {
            finding.instead = format!("{}. {sentence}", finding.instead);
        }
    }

    /// Puts errors first.
    pub(crate) fn sort(&mut self) {
        self.all.sort_by_key(Finding::severity);
    }

    /// All findings.
    #[must_use]
    pub fn all(&self) -> &[Finding] {
        &self.all
    }

    /// The number of findings with this severity.
    #[must_use]
    pub fn count(&self, severity: Severity) -> usize {
        self.all.iter().filter(|finding| finding.severity() == severity).count()
    }

    /// 1 if there are errors, or warnings in `strict` mode.
    pub fn exit_code(&self, strict: bool) -> u8 {
        // `Severity` sorts the worst first, so `<=` means "at least as serious".
        let limit = if strict { Severity::Warning } else { Severity::Error };
        u8::from(self.all.iter().any(|finding| finding.severity() <= limit))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.document)?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        if !self.path.is_empty() {
            write!(f, ": {}", self.path)?;
        }
        match &self.listener {
            Some(listener) => write!(f, " (listener {listener})"),
            None => Ok(()),
        }
    }
}
