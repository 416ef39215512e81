//! Prints the result of `latchkey check --requests`: the recorded requests in their order, then
//! errors and warnings.

use std::collections::BTreeSet;
use std::fmt;

use super::{Finding, LIST_WIDTH, Verdict};
use crate::gateway::{ClientResult, ResponseMeaning};
use crate::steps::{Labels, Miss, Step};
use crate::survey::list;

impl fmt::Display for Verdict {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_requests(to)?;
        self.write_findings(to)?;
        writeln!(to, "\n{}\n", self.notes.join("\n"))?;

        let counts = [
            counted(self.guarded, "guarded request"),
            counted(self.errors, "error"),
            counted(self.warnings, "warning"),
        ];
        let result = if self.passed { "pass" } else { "FAIL" };
        writeln!(to, "The rules {result} this recording: {}.", counts.join(", "))
    }
}

impl Verdict {
    fn write_requests(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut listed = BTreeSet::new();
        let mut left_out = 0;
        let mut host = "";
        for step in &self.requests {
            let call = (&step.host, &step.request, &step.facts.action);
            if step.result == ClientResult::Unguarded && !listed.insert(call) {
                left_out += 1;
                continue;
            }

            if step.host != host {
                host = &step.host;
                writeln!(to, "{host}")?;
            }
            write!(to, "{step}")?;
        }

        if left_out > 0 {
            writeln!(to, "Further repeats of these unguarded calls: {left_out}. --json has all.")?;
        }
        Ok(())
    }

    fn write_findings(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Finding { id, severity, what, instead, entries } in &self.findings {
            writeln!(to, "\n{severity}[{id}]: {what}")?;
            if entries.len() > 1 {
                writeln!(to, "  also: entry {}", list(&entries[1..], LIST_WIDTH))?;
            }
            writeln!(to, "  instead: {instead}")?;
        }

        if !self.findings.is_empty() {
            writeln!(to, "\n`latchkey explain NAME` explains each finding.")?;
        }
        Ok(())
    }
}

impl fmt::Display for Step {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = self.status.map_or("no response".to_owned(), |status| status.to_string());
        write!(to, "{:>4}  {} -> {status}", self.entry, self.request)?;

        if self.result == ClientResult::Unguarded {
            self.write_misses(to)?;
        } else {
            self.write_handling(to)?;
        }
        writeln!(to)
    }
}

impl Step {
    fn write_misses(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, ", unguarded{}", if self.is_other_site { ": another site" } else { "" })?;
        for Miss { rule, why, .. } in &self.missed {
            if let Some(rule) = rule {
                write!(to, ": {why} (rule {rule})")?;
            }
        }
        Ok(())
    }

    fn write_handling(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let treatment = if self.is_guarded() { "GUARDED" } else { "REFUSED" };
        write!(to, ", {treatment}: rule {}", self.rule.as_deref().unwrap_or_default())?;

        let Labels { key, order, session } = &self.labels;
        for (kind, label) in [("key", key), ("order", order), ("session", session)] {
            if let Some(label) = label {
                write!(to, ", {kind} {label}")?;
            }
        }

        let repeat_text = |result| result_text(result, "runs again");
        let rows = [
            ("the response means", self.meaning.map(meaning_text)),
            ("this request", Some(result_text(self.result, "runs"))),
            ("a double click", self.double_click.map(repeat_text)),
            ("a retry after a lost response", self.lost_response.map(repeat_text)),
        ];
        for (name, text) in rows {
            if let Some(text) = text {
                write!(to, "\n        {name:30} {text}")?;
            }
        }
        Ok(())
    }
}

fn meaning_text(meaning: ResponseMeaning) -> String {
    if meaning == ResponseMeaning::Redirected {
        return "unknown (a redirect)".to_owned();
    }
    meaning.to_string().replace('_', " ")
}

fn result_text(result: ClientResult, if_executed: &str) -> String {
    match result {
        ClientResult::Executed => if_executed.to_owned(),
        ClientResult::Replayed => "gets a replay".to_owned(),
        ClientResult::SharedFailure => {
            "gets the first request's error, or what a retry gets".to_owned()
        }
        ClientResult::Uncounted
        | ClientResult::Unguarded
        | ClientResult::Error(_)
        | ClientResult::Other(_) => format!("gets {result}"),
    }
}

/// `1 error` or `2 errors`.
fn counted(count: usize, thing: &str) -> String {
    format!("{count} {thing}{}", if count == 1 { "" } else { "s" })
}
