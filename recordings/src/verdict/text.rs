//! Prints the result of `latchkey check --requests`: the recorded requests in their order, then errors and warnings.

use std::collections::BTreeSet;
use std::fmt;

use latchkey_plugin::responses::{EXECUTED, REPLAYED};

use super::{Finding, Verdict};
use crate::gateway::SHARED_FAILURE;
use crate::steps::{Labels, Miss, Step, UNGUARDED};
use crate::survey::list;

impl fmt::Display for Verdict {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut listed = BTreeSet::new();
        let (mut left_out, mut host) = (0, "");
        for step in &self.requests {
            let call = (&step.host, &step.request, &step.facts.action);
            if step.result == UNGUARDED && !listed.insert(call) {
                left_out += 1;
                continue;
            }
            if std::mem::replace(&mut host, &step.host) != step.host {
                writeln!(to, "{host}")?;
            }
            step.fmt(to)?;
        }
        if left_out > 0 {
            writeln!(to, "Further repeats of these unguarded calls: {left_out}. --json has all.")?;
        }
        for Finding { id, severity, what, instead, entries } in &self.findings {
            writeln!(to, "\n{severity}[{id}]: {what}")?;
            if entries.len() > 1 {
                writeln!(to, "  also: entry {}", list(&entries[1..], 50))?;
            }
            writeln!(to, "  instead: {instead}")?;
        }
        if !self.findings.is_empty() {
            writeln!(to, "\n`latchkey explain NAME` explains each finding.")?;
        }
        writeln!(to, "\n{}\n", self.notes.join("\n"))?;
        let counts =
            [(self.guarded, "guarded request"), (self.errors, "error"), (self.warnings, "warning")];
        let counts = counts
            .map(|(count, thing)| format!("{count} {thing}{}", if count == 1 { "" } else { "s" }));
        let result = if self.passed { "pass" } else { "FAIL" };
        writeln!(to, "The rules {result} this recording: {}.", counts.join(", "))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = self.status.map_or("no response".to_owned(), |status| status.to_string());
        write!(to, "{:>4}  {} -> {status}", self.entry, self.request)?;
        if self.result == UNGUARDED {
            write!(to, ", unguarded{}", if self.is_other_site { ": another site" } else { "" })?;
            for Miss { rule, why, .. } in &self.missed {
                rule.iter().try_for_each(|rule| write!(to, ": {why} (rule {rule})"))?;
            }
            return writeln!(to);
        }
        let treatment = if self.is_guarded() { "GUARDED" } else { "REFUSED" };
        write!(to, ", {treatment}: rule {}", self.rule.as_deref().unwrap_or_default())?;
        let Labels { key, order, session } = &self.labels;
        for (kind, label) in [("key", key), ("order", order), ("session", session)] {
            label.iter().try_for_each(|label| write!(to, ", {kind} {label}"))?;
        }
        let meaning = self.meaning.map(|text| text.replace("redirected", "unknown (a redirect)"));
        let again = |result| got(result, "runs again");
        for (name, text) in [
            ("the response means", meaning.map(|text| text.replace('_', " "))),
            ("this request", Some(got(self.result, "runs"))),
            ("a double click", self.double_click.map(again)),
            ("a retry after a lost response", self.lost_response.map(again)),
        ] {
            text.iter().try_for_each(|text| write!(to, "\n        {name:30} {text}"))?;
        }
        writeln!(to)
    }
}

fn got(result: &str, if_executed: &str) -> String {
    match result {
        EXECUTED => if_executed.to_owned(),
        REPLAYED => "gets a replay".to_owned(),
        SHARED_FAILURE => "gets the first request's error, or what a retry gets".to_owned(),
        code => format!("gets {code}"),
    }
}
