//! `latchkey check --requests`: shows what the filter's rules would do to a purchase that a browser
//! has recorded in a HAR file. The crate `latchkey-recordings` does the work.

use std::fmt::Display;
use std::path::Path;
use std::time::{Duration, Instant};

use latchkey_envoy_files::{Filter, Findings, InputError, Output, Severity, with_filters_of_files};
use latchkey_recordings::har::Recording;
use latchkey_recordings::survey::Survey;
use latchkey_recordings::verdict::Verdict;
use latchkey_recordings::{Route, Rules};
use serde::Serialize;

use super::CheckArguments;
use crate::output::print_aside;

const PROGRESS_EVERY: Duration = Duration::from_secs(5);

pub(super) fn run(file: &Path, arguments: &CheckArguments) -> Result<Output, InputError> {
    let CheckArguments { filter, envoy, resources, .. } = arguments;
    let checked = with_filters_of_files(
        filter.as_deref(),
        envoy.as_deref(),
        resources,
        |filters, findings| {
            check(file, filters, findings, arguments)
                .map_err(|error| InputError::whole(&file.display().to_string(), error.to_string()))
        },
    );
    checked.flatten()
}

/// Plays the recording in `file` through each of the `filters`, and reports on the one that guards
/// the most requests. `findings` are those about the configuration itself.
fn check(
    file: &Path,
    filters: &[Filter<'_>],
    findings: &Findings,
    arguments: &CheckArguments,
) -> anyhow::Result<Output> {
    let mut recording = Recording::open(file)?;
    print_progress_of(&mut recording);

    let mut verdicts = Vec::new();
    for filter in filters {
        let mut verdict = play(&mut recording, filter)?;
        if filters.len() > 1 {
            let listener = filter.listener();
            verdict.notes.insert(
                0,
                format!(
                    "Envoy has several filters. This is the one of the \
                listener `{listener}`, which guards the most."
                ),
            );
        }
        verdicts.push(verdict);
    }

    // A recording does not show which listener is behind its host.
    let best = verdicts.into_iter().max_by_key(|verdict| (verdict.guarded, verdict.errors));
    // Without any filter, only list the recorded calls.
    let Some(mut verdict) = best else {
        let fails = false;
        return printed(&Survey::of(&mut recording)?, arguments.json, fails);
    };

    add_configuration_findings(&mut verdict, findings);
    if arguments.strict && verdict.warnings > 0 {
        verdict.passed = false;
    }
    printed(&verdict, arguments.json, !verdict.passed)
}

fn print_progress_of(recording: &mut Recording) {
    let mut last_progress = Instant::now();
    recording.on_progress = Box::new(move |done, all| {
        if last_progress.elapsed() >= PROGRESS_EVERY {
            last_progress = Instant::now();
            print_aside(&format!("{done} of {all} entries\n"));
        }
    });
}

/// Plays `recording` through the rules and the routes of one filter.
fn play(recording: &mut Recording, filter: &Filter<'_>) -> anyhow::Result<Verdict> {
    let router = |method: &str, host: &str, path: &str| {
        let named = filter.named_rule(method, host, path);
        Route { rule: named.rule.map(str::to_owned), is_uncertain: named.is_uncertain }
    };
    let rules = Rules::new(filter.written(), &router)?;
    Ok(Verdict::of(recording, &rules)?)
}

/// Adds the `findings` that are errors or warnings once the rules enforce.
fn add_configuration_findings(verdict: &mut Verdict, findings: &Findings) {
    for found in findings.all() {
        let severity_when_enforcing = found.lint.severity();
        if severity_when_enforcing == Severity::Note {
            continue;
        }

        // While a rule observes, a finding can be one step milder. The rules were played as if they
        // enforced, so report at least a warning.
        let severity = match found.severity() {
            Severity::Error => Severity::Error,
            Severity::Warning | Severity::Note => Severity::Warning,
        };
        let what = format!("{} ({})", found.what, found.place);
        verdict.add(found.lint.id(), severity.name(), what, found.instead.clone());
    }
}

fn printed(
    report: &(impl Display + Serialize),
    as_json: bool,
    fails: bool,
) -> anyhow::Result<Output> {
    let stdout =
        if as_json { serde_json::to_string_pretty(report)? + "\n" } else { report.to_string() };
    Ok(Output { stdout, stderr: String::new(), code: fails.into() })
}
