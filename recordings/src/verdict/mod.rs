//! The result of `latchkey check --requests`: whether a user's rules protect a purchase that a browser has recorded.

mod judge;
mod kinds;
mod text;

use std::collections::BTreeSet;

use serde::Serialize;

pub use self::kinds::FindingKind;
use crate::gateway::Rules;
use crate::har::{HarError, Recording};
use crate::steps::{self, Step};

/// What the rules do to each request of a recording, and what is wrong with that.
#[derive(Serialize)]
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
    id: FindingKind,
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
        let played = steps::play(recording, rules)?;
        let findings = judge::findings(rules, &played);
        let errors = findings.iter().filter(|finding| finding.id.is_error()).count();
        Ok(Self {
            passed: errors == 0,
            guarded: played.steps.iter().filter(|step| step.is_guarded()).count(),
            errors,
            warnings: findings.len() - errors,
            notes: notes(rules, &played.steps),
            requests: played.steps,
            findings,
        })
    }
}

fn notes(rules: &Rules<'_>, steps: &[Step]) -> Vec<String> {
    let rules_of = |is_wanted: fn(&Step) -> bool| -> BTreeSet<&str> {
        steps
            .iter()
            .filter(|step| is_wanted(step))
            .filter_map(|step| step.rule.as_deref())
            .collect()
    };
    let used = rules_of(|_| true);
    let mut notes = Vec::new();
    for rule in rules.observing().filter(|rule| used.contains(rule.name.as_str())) {
        notes.push(format!(
            "The rule {} only observes. It was played as if it enforced.",
            rule.name
        ));
    }
    for name in rules_of(|step| step.facts.has_stand_in) {
        notes.push(format!(
            "The rule {name} takes its client's name from Envoy's authentication, which no recording has. All requests got one stand-in."
        ));
    }
    for rule in rules
        .config
        .rules
        .iter()
        .filter(|rule| !used.is_empty() && !used.contains(rule.name.as_str()))
    {
        notes.push(format!(
            "The rule {} guards no request here, so the recording proves nothing about it.",
            rule.name
        ));
    }
    for rule in rules.config.rules.iter().filter(|rule| used.contains(rule.name.as_str())) {
        let part = rule.one_at_a_time().filter(|part| !part.is_credential());
        notes.extend(part.map(|part| {
            format!(
                "A recording has one customer. Make sure that `{part}` differs between customers."
            )
        }));
    }
    if steps.iter().any(|step| step.labels.key.is_some() && step.labels.order.is_none()) {
        notes.push("A repeat was played with the same key. A page that makes a new key for each click needs `once_per`.".to_owned());
    }
    notes.push(
        "A recording cannot show which call moves the money, or whether your shop refuses a repeat. Make sure that no unguarded call pays."
            .to_owned(),
    );
    notes
}
