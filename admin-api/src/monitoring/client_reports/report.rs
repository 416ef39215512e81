//! Writes the report for an API client's developer: which requests were rejected, why, and how to
//! fix the client.

use std::cmp::Reverse;

use latchkey_api::Named as _;
use latchkey_api::client_reports::{ClientReport, Language, Rejected, ReportQuery};
use latchkey_api::keys::retention::DAY_US;
use latchkey_api::results::label;
use latchkey_api::statistics::Sums;
use latchkey_api::text::{count, many};
use latchkey_state::reports::client_reports::{Example, HISTORY_DAYS, History, IDLE_DAYS};
use latchkey_state::statistics::Statistic;

use super::causes::{Cause, causes};
use super::document::Document;
use crate::time_text::date_and_time;

/// The report from the client's stored `history`. `namespaces` are those that have a client with
/// this name, and are only passed on.
pub(super) fn report(
    ReportQuery { client, language, .. }: &ReportQuery,
    history: &History,
    namespaces: Vec<String>,
) -> ClientReport {
    let mut sums = sums_of_all_days(history);

    // The causes that this client has met, each with its number of requests.
    let all_causes: Vec<_> = causes().collect();
    let mut causes: Vec<(&Cause, u64)> = Vec::new();
    for cause in &all_causes {
        if let Some(&mut requests) = sums.get_mut(cause.statistic)
            && requests > 0
        {
            causes.push((cause, requests));
        }
    }
    let rejected: u64 = causes.iter().map(|(_, requests)| requests).sum();
    // `sums.rejected()` has only the rejections that the server counts. `rejected` also has those
    // that gateways report.
    let requests = sums.requests() - sums.rejected() + rejected;
    causes.sort_by_key(|(_, requests)| Reverse(*requests));

    let mut text = Document::default();
    let name = if client.is_empty() { "anonymous clients" } else { client };
    text.heading(2, &format!("Requests of {name}"));
    text.paragraph(&overall(&sums, requests, rejected));
    for (cause, n) in &causes {
        let examples = history.examples.get(&cause.statistic.position());
        explain(&mut text, cause, *n, examples.map_or(&[], Vec::as_slice));
    }
    if !causes.is_empty() {
        by_day(&mut text, history, &causes);
        text.heading(3, "A client that does it right");
        text.code(language.name(), program(*language));
    }

    let rejected = causes
        .iter()
        .map(|&(cause, requests)| Rejected { reason: cause.kind.slug().into(), requests })
        .collect();
    let Document { markdown, html } = text;
    ClientReport { requests, rejected, markdown, html, namespaces }
}

fn sums_of_all_days(history: &History) -> Sums {
    let mut sums = Sums::default();
    // The history names each statistic by its position in the list of statistics.
    for (position, requests) in history.days.values().flatten() {
        if let Some(statistic) = Statistic::at(*position)
            && let Some(sum) = sums.get_mut(statistic)
        {
            *sum += requests;
        }
    }
    sums
}

fn overall(sums: &Sums, requests: u64, rejected: u64) -> String {
    if requests == 0 {
        return format!(
            "This client is unknown. Check its spelling and case. Clients without rejections are \
             only kept for {IDLE_DAYS} days after their last request."
        );
    }
    let mut text = format!(
        "In the last {HISTORY_DAYS} days, you sent {}. {} ran, {} got the response to \
         an earlier attempt, and we rejected {}.",
        many(requests, "request"),
        count(sums.first_executions + sums.re_executions),
        count(sums.true_replays()),
        count(rejected),
    );
    if sums.failed() > 0 {
        text +=
            &format!(" Our service failed {}, which is not your mistake.", count(sums.failed()));
    }
    text
}

fn explain(text: &mut Document, cause: &Cause, requests: u64, examples: &[Example]) {
    let name = label(cause.kind.slug());
    text.heading(3, &format!("{name}: {}", many(requests, "request")));

    let worst = worst_example(examples);
    let slug = cause.kind.slug();
    text.paragraph(&format!("{}{worst} The error is `{slug}`.", cause.cause));
    text.paragraph(&format!("Fix: {}", cause.fix));

    let row = |example: &Example| {
        let Example { request, label, request_id, .. } = example.clone();
        vec![date_and_time(example.last_at_us), request, label, request_id, count(example.count)]
    };
    let heads = ["Last (UTC)", "Request", "Your number", "Request ID", "Rejected"];
    let rows: Vec<_> = examples.iter().map(row).collect();
    if !rows.is_empty() {
        text.table(&format!("Examples of {name}"), &heads, &rows);
    }
}

/// A sentence about the key with the most rejections. Empty if no key was rejected twice.
fn worst_example(examples: &[Example]) -> String {
    let worst = examples.iter().max_by_key(|example| example.count);
    let Some(worst) = worst.filter(|example| example.count > 1) else { return String::new() };

    let start = if worst.key_start.is_empty() {
        String::new()
    } else {
        format!(" that begins with `{}`", worst.key_start)
    };
    format!(" One key{start} was rejected {} times.", count(worst.count))
}

/// Adds a table with a column for each cause, and a row for each day with rejections, the latest
/// first.
fn by_day(text: &mut Document, history: &History, causes: &[(&Cause, u64)]) {
    let heads: Vec<_> = ["Day (UTC)"]
        .into_iter()
        .chain(causes.iter().map(|(cause, _)| label(cause.kind.slug())))
        .collect();

    let mut rows = Vec::new();
    for (day, by_statistic) in history.days.iter().rev() {
        let rejections: Vec<_> = causes
            .iter()
            .map(|(cause, _)| by_statistic.get(&cause.statistic.position()).copied())
            .collect();
        if rejections.iter().all(Option::is_none) {
            continue;
        }

        let midnight = date_and_time(day.saturating_mul(DAY_US));
        let date = midnight.split(' ').next().unwrap_or_default();
        let mut row = vec![date.to_owned()];
        row.extend(rejections.into_iter().map(|requests| count(requests.unwrap_or(0))));
        rows.push(row);
    }

    text.heading(3, "Rejected requests by day");
    text.table("Rejected requests by day", &heads, &rows);
}

/// The programs of the manual, which tests run against a gateway.
const fn program(language: Language) -> &'static str {
    match language {
        Language::Python => include_str!("../../../../docs/examples/pay.py"),
        Language::Javascript => include_str!("../../../../docs/examples/pay.js"),
        Language::Java => include_str!("../../../../docs/examples/Pay.java"),
        Language::Go => include_str!("../../../../docs/examples/pay.go"),
        Language::Rust => include_str!("../../../../docs/examples/pay.rs"),
    }
}
