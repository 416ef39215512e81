//! Prints the result of `latchkey check --requests`: the recorded requests in their order, then errors and warnings.

use std::collections::BTreeMap;
use std::fmt;

use latchkey_plugin::responses::{EXECUTED, REPLAYED};

use super::{Finding, Verdict};
use crate::gateway::SHARED_FAILURE;
use crate::steps::{Step, UNGUARDED};

/// A tracker can make one call a thousand times.
const UNGUARDED_REPEATS_MAX: usize = 5;

impl fmt::Display for Verdict {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut repeats, mut left_out, mut host) = (BTreeMap::<_, usize>::new(), 0, "");
        for step in &self.requests {
            let count = repeats.entry((&step.host, &step.request, step.result)).or_default();
            *count += 1;
            if step.result == UNGUARDED && *count > UNGUARDED_REPEATS_MAX {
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
            writeln!(to, "\n{severity}[{}]: {what}", <&str>::from(id))?;
            if let [_, others @ ..] = &entries[..]
                && !others.is_empty()
            {
                let numbers: Vec<_> = others.iter().take(10).map(usize::to_string).collect();
                writeln!(
                    to,
                    "  also: entry {}{}",
                    numbers.join(", "),
                    if others.len() > 10 { ", ..." } else { "" }
                )?;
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
        writeln!(
            to,
            "The rules {} this recording: {}.",
            if self.passed { "pass" } else { "FAIL" },
            counts.join(", ")
        )
    }
}

impl fmt::Display for Step {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = self.status.map_or("no response".to_owned(), |status| status.to_string());
        write!(to, "{:>4}  {} -> {status}", self.entry, self.request)?;
        if self.result == UNGUARDED {
            let near = self
                .missed
                .iter()
                .filter_map(|miss| Some(format!("{} (rule {})", miss.why, miss.rule.as_ref()?)));
            let why = match near.collect::<Vec<_>>() {
                _ if self.is_other_site => "another site".to_owned(),
                reasons if reasons.is_empty() => "no rule comes close".to_owned(),
                reasons => reasons.join("; "),
            };
            return writeln!(to, ", unguarded: {why}");
        }
        let names = [
            ("rule", &self.rule),
            ("key", &self.labels.key),
            ("order", &self.labels.order),
            ("session", &self.labels.session),
        ];
        let names: Vec<_> = names
            .iter()
            .filter_map(|(kind, name)| Some(format!("{kind} {}", name.as_ref()?)))
            .collect();
        writeln!(
            to,
            ", {}: {}",
            if self.is_guarded() { "GUARDED" } else { "REFUSED" },
            names.join(", ")
        )?;
        let lines = [
            (
                "the response means",
                self.meaning.map(|meaning| {
                    meaning.replace("redirected", "unknown (a redirect)").replace('_', " ")
                }),
            ),
            ("this request", Some(got(self.result, "runs"))),
            ("a double click", self.double_click.map(|result| got(result, "runs again"))),
            (
                "a retry after a lost response",
                self.lost_response.map(|result| got(result, "runs again")),
            ),
        ];
        lines.iter().try_for_each(|(name, text)| {
            text.iter().try_for_each(|text| writeln!(to, "        {name:30} {text}"))
        })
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
