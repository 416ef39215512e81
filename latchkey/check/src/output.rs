//! Text and JSON output.

use std::fmt::Write as _;

use serde::Serialize;

use crate::finding::{Finding, Findings, Fix, Place};
use crate::input::InputError;
use crate::lint::Severity;

/// The exit code if a file is unreadable or invalid.
const EXIT_UNUSABLE: u8 = 2;

/// What a command prints, and its exit code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    /// For standard output.
    pub stdout: String,
    /// For standard error.
    pub stderr: String,
    /// The exit code.
    pub code: u8,
}

impl Output {
    pub(crate) fn unusable(error: &InputError, as_json: bool) -> Self {
        let json = || pretty(&serde_json::json!({ "unusable": error }));
        let stdout = if as_json { json() } else { String::new() };
        Self { stdout, stderr: format!("latchkey: {error}\n"), code: EXIT_UNUSABLE }
    }
}

/// The findings as text.
#[must_use]
pub fn human(findings: &Findings) -> String {
    let mut text = String::new();
    for Finding { lint, place, what, keys, instead, fix } in findings.all() {
        let (severity, id, why) = (lint.severity().name(), lint.id(), lint.why());
        let keys = keys.as_ref().map(|it| format!("  keys: {it}\n")).unwrap_or_default();
        let docs = lint.docs();
        let label = if fix.is_some() { "fix" } else { "instead" };
        let _infallible = writeln!(
            text,
            "{severity}[{id}]: {what}\n  at: {place}\n{keys}  why: {why}\n  {label}: {instead}\n  docs: {docs}\n"
        );
    }
    if findings.keeps_keys {
        text += "Stored keys are kept, as far as the configurations show.\n";
    }
    let counts = [Severity::Error, Severity::Warning, Severity::Note].map(|severity| {
        let count = findings.count(severity);
        format!("{count} {}{}", severity.name(), if count == 1 { "" } else { "s" })
    });
    text + &counts.join(", ") + "\n"
}

#[derive(Serialize)]
struct FindingsJson<'a> {
    findings: Vec<FindingJson<'a>>,
    errors: usize,
    warnings: usize,
    notes: usize,
}

#[derive(Serialize)]
struct FindingJson<'a> {
    id: &'static str,
    severity: Severity,
    #[serde(flatten)]
    place: &'a Place,
    what: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<&'a str>,
    why: &'static str,
    instead: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    fix: Option<&'a Fix>,
    docs: &'static str,
}

/// The findings as JSON.
#[must_use]
pub fn json(findings: &Findings) -> String {
    let all = findings.all().iter().map(|Finding { lint, place, what, keys, instead, fix }| {
        FindingJson {
            id: lint.id(),
            severity: lint.severity(),
            place,
            what,
            keys: keys.as_deref(),
            why: lint.why(),
            instead,
            fix: fix.as_ref(),
            docs: lint.docs(),
        }
    });
    pretty(&FindingsJson {
        findings: all.collect(),
        errors: findings.count(Severity::Error),
        warnings: findings.count(Severity::Warning),
        notes: findings.count(Severity::Note),
    })
}

fn pretty(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).unwrap_or_default() + "\n"
}
