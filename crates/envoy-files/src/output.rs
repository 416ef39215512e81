//! Formats the findings of `latchkey check` as text or JSON. `Output` is what a command prints,
//! with its exit code.

use std::fmt::{Display, Write as _};

use serde::Serialize;

use crate::finding::route_list::RouteList;
use crate::finding::{Finding, Findings, Fix, Place};
use crate::input::InputError;
use crate::lint::{Lint, Severity};

/// The exit code if a file is invalid, or cannot be read or written.
pub const EXIT_UNUSABLE: u8 = 2;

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
    /// The output for a generated file.
    pub(crate) fn generated(stdout: String, findings: &Findings, notes: &[impl Display]) -> Self {
        let found = if findings.all().is_empty() { String::new() } else { human(findings) };
        Self { stdout, stderr: found + &as_lines(notes), code: findings.exit_code(false) }
    }

    /// The output for a file that cannot be checked.
    #[must_use]
    pub fn unusable(error: &InputError, as_json: bool) -> Self {
        let json = || pretty(&serde_json::json!({ "unusable": error }));
        let stdout = if as_json { json() } else { String::new() };
        Self { stdout, stderr: format!("latchkey: {error}\n"), code: EXIT_UNUSABLE }
    }
}

/// Messages for standard error.
#[must_use]
pub fn as_lines(notes: &[impl Display]) -> String {
    let mut text = String::new();
    for note in notes {
        text += &format!("latchkey: {note}\n");
    }
    text
}

/// The routes and then the findings, as text. It leaves out the note that orders need storage,
/// because `check --production` judges the store's room.
#[must_use]
pub fn report(findings: &Findings) -> String {
    let mut findings = findings.clone();
    findings.remove(Lint::OrdersNeedStorage);
    format!("{}{}", findings.routes, human(&findings))
}

/// The findings as text.
#[must_use]
pub fn human(findings: &Findings) -> String {
    let mut text = String::new();
    for finding in findings.all() {
        let Finding { lint, place, what, keys, instead, fix, is_after_switch, .. } = finding;
        let severity = finding.severity().name();
        let id = lint.id();
        let why = lint.why();
        let when = match (is_after_switch, lint.severity()) {
            (false, _) => "",
            (true, Severity::Error) => "  when: after you switch to enforce. It is an error then\n",
            (true, Severity::Warning) => {
                "  when: after you switch to enforce. It is a warning then\n"
            }
            (true, Severity::Note) => "  when: after you switch to enforce\n",
        };

        let keys = keys.as_ref().map(|keys| format!("  keys: {keys}\n")).unwrap_or_default();
        let label = if fix.is_some() { "fix" } else { "instead" };
        let _infallible = writeln!(
            text,
            "{severity}[{id}]: {what}\n  at: {place}\n{when}{keys}  why: {why}\n  {label}: \
             {instead}\n  docs: latchkey explain {id}\n"
        );
    }

    if findings.keeps_keys {
        for gap in &findings.not_compared {
            let _infallible = writeln!(text, "Not compared: {gap}.");
        }
        text += "Stored keys are kept, as far as the configurations show.\n";
    }
    let counts = [Severity::Error, Severity::Warning, Severity::Note].map(|severity| {
        let count = findings.count(severity);
        format!("{count} {}{}", severity.name(), if count == 1 { "" } else { "s" })
    });
    text + &counts.join(", ") + "\n"
}

/// The findings of a command that has more to say. A note gets one line, and `latchkey check` has
/// the rest.
#[must_use]
pub fn brief(findings: &Findings) -> String {
    let mut text = String::new();
    for finding @ Finding { lint, place, what, instead, .. } in findings.all() {
        let line = format!("{}[{}]: {what}\n", finding.severity().name(), lint.id());
        if finding.severity() != Severity::Note {
            text += &format!("{line}  at: {place}\n  why: {}\n  instead: {instead}\n", lint.why());
        } else if !text.contains(&line) {
            text += &line;
        }
    }
    text
}

#[derive(Serialize)]
struct FindingsJson<'a> {
    findings: Vec<FindingJson<'a>>,
    errors: usize,
    warnings: usize,
    notes: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    not_compared: Vec<&'a String>,
    #[serde(flatten)]
    routes: &'a RouteList,
}

#[derive(Serialize)]
struct FindingJson<'a> {
    id: &'static str,
    severity: Severity,
    #[serde(skip_serializing_if = "Option::is_none")]
    severity_when_enforced: Option<Severity>,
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
    let all = findings.all().iter().map(|finding| {
        let Finding { lint, place, what, keys, instead, fix, is_after_switch, .. } = finding;
        FindingJson {
            id: lint.id(),
            severity: finding.severity(),
            severity_when_enforced: is_after_switch.then_some(lint.severity()),
            place,
            what,
            keys: keys.as_deref(),
            why: lint.why(),
            instead,
            fix: fix.as_ref(),
            docs: "docs/envoy-files.md#check-a-configuration",
        }
    });
    pretty(&FindingsJson {
        findings: all.collect(),
        errors: findings.count(Severity::Error),
        warnings: findings.count(Severity::Warning),
        notes: findings.count(Severity::Note),
        not_compared: findings.not_compared.iter().collect(),
        routes: &findings.routes,
    })
}

fn pretty(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).unwrap_or_default() + "\n"
}
