//! The result of `latchkey check --requests`: whether a user's rules protect a purchase that a
//! browser has recorded.

mod findings;
mod judge;
mod kinds;
mod stopped;
mod text;

use latchkey_core::config::RuleMode;
use serde::Serialize;

pub use self::kinds::FindingKind;
use crate::gateway::Rules;
use crate::har::{HarError, Recording};
use crate::steps::{self, Step};

/// About how many characters a finding spends on a list. It only counts the remaining items.
const LIST_WIDTH: usize = 50;

const LIMITS: [&str; 2] = [
    "A recording proves only what you did in it. Buy the same thing twice, and change the payment \
     method once.",
    "It cannot show which call moves the money. So repeat a payment through the gateway, and count \
     the orders.",
];

/// What the rules do to each request of a recording, and what is wrong with that.
#[derive(Default, Serialize)]
pub struct Verdict {
    /// Whether no finding is an error.
    pub passed: bool,
    /// How many requests are guarded.
    pub guarded: usize,
    /// How many findings are errors.
    pub errors: usize,
    /// How many are warnings.
    pub warnings: usize,
    requests: Vec<Step>,
    findings: Vec<Finding>,
    /// What the command has assumed, and what a recording cannot show.
    pub notes: Vec<String>,
}

#[derive(Serialize)]
struct Finding {
    id: &'static str,
    severity: &'static str,
    what: String,
    instead: String,
    /// The entries of the recording that it is about. `what` describes the first.
    entries: Vec<usize>,
}

impl Verdict {
    /// Plays `recording` under `rules`.
    ///
    /// # Errors
    /// If an entry of the recording is invalid.
    pub fn of(recording: &mut Recording, rules: &Rules<'_>) -> Result<Self, HarError> {
        let requests = steps::play(recording, rules)?;
        let findings = judge::findings(rules, recording, &requests);
        let guarded = requests.iter().filter(|step| step.is_guarded()).count();
        let notes = notes(rules, &requests);

        let mut verdict = Self { guarded, notes, requests, findings, ..Self::default() };
        verdict.count();
        Ok(verdict)
    }

    /// Adds an error or a warning that `latchkey check` finds without the recording.
    pub fn add(&mut self, id: &'static str, severity: &'static str, what: String, instead: String) {
        self.findings.push(Finding { id, severity, what, instead, entries: Vec::new() });
        self.count();
    }

    fn count(&mut self) {
        self.errors = self.findings.iter().filter(|finding| finding.severity == "error").count();
        self.warnings = self.findings.len() - self.errors;
        self.passed = self.errors == 0;
    }
}

fn notes(rules: &Rules<'_>, steps: &[Step]) -> Vec<String> {
    let mut notes = Vec::new();
    for rule in &rules.config.rules {
        let mut note = |text: &str| notes.push(format!("The rule {} {text}", rule.name));
        let own =
            Vec::from_iter(steps.iter().filter(|step| step.rule.as_ref() == Some(&rule.name)));
        if own.is_empty() {
            note("guards no request here, so the recording proves nothing about it.");
            continue;
        }

        if rule.mode == RuleMode::Observe {
            note("only observes. It was played as if it enforced.");
        }
        if own.iter().any(|step| step.facts.has_stand_in) {
            note("takes its client from Envoy's authentication. All requests got one stand-in.");
        }
        if let Some(part) = rule.one_at_a_time().filter(|part| !part.is_credential()) {
            note(&format!("has seen one customer. Make sure that `{part}` differs between them."));
        }
        if own.iter().any(|step| step.labels.key.is_some() && step.labels.order.is_none()) {
            note("got the same key in each repeat. A new key for each click needs `once_per`.");
        }
    }

    notes.extend(LIMITS.map(str::to_owned));
    notes
}
