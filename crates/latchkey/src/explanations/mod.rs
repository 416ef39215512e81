//! What each name in a message means, for `latchkey explain`. Texts are Markdown, because
//! some also stand in the manual.
//!
//! Each list comes from the type that the program prints, so a new variant does not compile without
//! its text. Texts in embedded files have a test instead.

pub(crate) mod checklist;
mod decisions;
mod doubts;
mod errors;
mod files;
mod findings;
#[cfg(test)]
mod restart_tests;
#[cfg(test)]
mod tests;

use clap::ValueEnum as _;
use latchkey_api::Named as _;
use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_api::overview::status::FindingKind;
use latchkey_api::problem::Code;
use latchkey_api::results::{RequestResult, remedy};
use latchkey_core::http::problem::Kind;
use latchkey_core::request::misses::Reason;
use latchkey_envoy_files::Lint;
use latchkey_recordings::verdict;

use self::checklist::Item;
use crate::config::table::{OTHER_VARIABLES, Row, SETTINGS};

/// The names of one kind, such as all alerts.
pub(crate) struct Topic {
    pub(crate) title: &'static str,
    /// The page in `docs/` that says more.
    pub(crate) page: &'static str,
    pub(crate) entries: Vec<Entry>,
}

/// One name that a user can look up, with what it means and what to do.
pub(crate) struct Entry {
    pub(crate) name: String,
    pub(crate) meaning: String,
    pub(crate) remedy: String,
}

impl Entry {
    fn new(
        name: impl Into<String>,
        (meaning, remedy): (impl Into<String>, impl Into<String>),
    ) -> Self {
        Self { name: name.into(), meaning: meaning.into(), remedy: remedy.into() }
    }
}

pub(crate) fn topics() -> Vec<Topic> {
    let topic = |title, page, entries| Topic { title, page, entries };
    vec![
        topic("Errors that clients get", "problems.md", gateway_errors()),
        topic("Errors of the admin API", "api.md", Code::all().map(admin_error).collect()),
        topic("Findings of the status", "status.md", status_findings()),
        topic(
            "Reasons for a missed request",
            "status.md#unguarded-requests",
            Reason::ALL.map(miss).into(),
        ),
        topic(
            "Warnings about a decision",
            "stuck-keys.md#if-latchkey-refuses-your-decision",
            DoubtKind::all().map(doubt).collect(),
        ),
        topic("Alerts", "metrics.md", files::alerts()),
        topic(
            "Findings of check",
            "envoy-files.md#check-a-configuration",
            Lint::ALL.iter().map(lint).collect(),
        ),
        topic("Findings about a recording", "recipes.md", recording_findings()),
        topic("Items of check --production", "go-live.md#7-check-the-setup", checklist_items()),
        topic("Results of a decision", "api.md", decision_results()),
        topic("Fields of the rules", "filter.md", files::fields()),
        topic("Settings of the server", "settings.md", settings()),
    ]
}

fn gateway_errors() -> Vec<Entry> {
    let with_code = Kind::ALL
        .map(|kind| (kind.slug(), format!("Status {}. {}", kind.statuses(), kind.meaning())));
    // The statistics also list errors under these two names.
    let others = [
        (
            RequestResult::EnvoyError.name(),
            "Envoy has answered with an error of its own, which has no code.".to_owned(),
        ),
        (
            RequestResult::OtherError.name(),
            "A gateway has reported an error that this version does not know.".to_owned(),
        ),
    ];
    with_code
        .into_iter()
        .chain(others)
        .map(|(code, meaning)| Entry::new(code, (meaning, remedy(code))))
        .collect()
}

fn status_findings() -> Vec<Entry> {
    FindingKind::all().map(|kind| Entry::new(kind.name(), findings::finding(kind))).collect()
}

fn admin_error(code: Code) -> Entry {
    let meaning = format!("Status {}. {}.", code.status(), code.title());
    Entry::new(code.name(), (meaning, errors::admin_remedy(code)))
}

/// A *miss* is a request that looks like one of a rule's, but that the rule did not guard.
fn miss(reason: Reason) -> Entry {
    let (why, remedy) = reason.explained();
    Entry::new(reason.name(), (format!("A request passed unguarded: {why}."), remedy))
}

fn recording_findings() -> Vec<Entry> {
    verdict::FindingKind::all().map(|kind| Entry::new(kind.name(), kind.explained())).collect()
}

fn checklist_items() -> Vec<Entry> {
    Item::value_variants().iter().map(|item| Entry::new(item.id(), item.explained())).collect()
}

fn decision_results() -> Vec<Entry> {
    let outcomes = OperationOutcome::all();
    outcomes.map(|outcome| Entry::new(outcome.name(), decisions::result(outcome))).collect()
}

/// A *doubt* is a fact that speaks against an operator's decision about a key.
fn doubt(kind: DoubtKind) -> Entry {
    let [fact, against, remedy] = doubts::doubt(kind);
    Entry::new(kind.name(), (format!("{fact}\nIt speaks against: {against}"), remedy))
}

fn lint(lint: &Lint) -> Entry {
    let fix = if lint.fix().is_empty() {
        "Follow the line `instead` of the finding."
    } else {
        lint.fix()
    };
    Entry::new(lint.id(), (lint.why(), fix))
}

fn settings() -> Vec<Entry> {
    let variables = OTHER_VARIABLES.map(|(name, meaning)| {
        Entry::new(format!("LATCHKEY_{name}"), (meaning, "Set it in the environment."))
    });
    SETTINGS.iter().map(setting).chain(variables).collect()
}

fn setting(Row { name, default, help, example, .. }: &Row) -> Entry {
    let default =
        if default.is_empty() { String::new() } else { format!(" Default: `{default}`.") };
    let example =
        if example.is_empty() { String::new() } else { format!(" Example: `{example}`.") };

    let flag = name.replace('_', "-");
    let variable = name.to_uppercase();
    let remedy = format!(
        "Add `{name}` to server.toml, or use --{flag} or LATCHKEY_{variable}. Then restart the \
         server."
    );
    Entry::new(*name, (format!("{help}.{default}{example}"), remedy))
}

/// Markdown for a terminal: a link becomes its text, and a block of code loses its fence.
pub(crate) fn plain(markdown: &str) -> String {
    let mut text = markdown
        .lines()
        .filter(|line| !line.starts_with("```"))
        .collect::<Vec<_>>()
        .join("\n")
        .replace("**", "");

    // `[text](page.md)` becomes `text`.
    while let Some(middle) = text.find("](")
        && let Some(start) = text[..middle].rfind('[')
        && let Some(length) = text[middle..].find(')')
    {
        text.replace_range(middle..=middle + length, "");
        text.remove(start);
    }
    text
}
