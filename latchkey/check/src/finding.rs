//! Findings and their places.

use std::fmt;

use serde::Serialize;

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
        if !self.all.iter().any(|it| it.lint == lint && it.place == place) {
            let (what, instead) = (what.into(), instead.into());
            self.all.push(Finding { lint, place, what, keys: None, instead, fix: None });
        }
    }

    /// Adds a finding, unless an equal one exists. One place can concern the keys of several rules.
    pub(crate) fn push(&mut self, finding: Finding) {
        if !self.all.contains(&finding) {
            self.all.push(finding);
        }
    }

    /// Drops the findings of this kind.
    pub(crate) fn remove(&mut self, lint: Lint) {
        self.all.retain(|it| it.lint != lint);
    }

    /// Puts errors first.
    pub(crate) fn sort(&mut self) {
        self.all.sort_by_key(|it| it.lint.severity());
    }

    /// All findings.
    #[must_use]
    pub fn all(&self) -> &[Finding] {
        &self.all
    }

    /// The number of findings with this severity.
    #[must_use]
    pub fn count(&self, severity: Severity) -> usize {
        self.all.iter().filter(|it| it.lint.severity() == severity).count()
    }

    /// 1 if there are errors, or warnings in `strict` mode.
    pub fn exit_code(&self, strict: bool) -> u8 {
        let limit = if strict { Severity::Warning } else { Severity::Error };
        u8::from(self.all.iter().any(|it| it.lint.severity() <= limit))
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
