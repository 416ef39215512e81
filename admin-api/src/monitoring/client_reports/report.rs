//! Writes the report for an API client's developer: which requests were rejected, why, and how to fix the client.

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

pub(super) fn report(
    ReportQuery { client, language, .. }: &ReportQuery,
    history: &History,
    namespaces: Vec<String>,
) -> ClientReport {
    let mut sums = Sums::default();
    for (position, n) in history.days.values().flatten() {
        Statistic::at(*position)
            .and_then(|it| sums.get_mut(it))
            .into_iter()
            .for_each(|sum| *sum += n);
    }
    let all_causes: Vec<_> = causes().collect();
    let mut causes: Vec<(&Cause, u64)> = Vec::new();
    for cause in &all_causes {
        causes.extend(sums.get_mut(cause.statistic).filter(|n| **n > 0).map(|n| (cause, *n)));
    }
    let rejected: u64 = causes.iter().map(|(_, requests)| requests).sum();
    let requests = sums.requests() - sums.rejected() + rejected;
    causes.sort_by_key(|(_, n)| Reverse(*n));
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
    let rejected = |&(cause, requests): &(&Cause, u64)| Rejected {
        reason: cause.kind.slug().into(),
        requests,
    };
    let (rejected, Document { markdown, html }) = (causes.iter().map(rejected).collect(), text);
    ClientReport { requests, rejected, markdown, html, namespaces }
}

fn overall(sums: &Sums, requests: u64, rejected: u64) -> String {
    if requests == 0 {
        return format!(
            "This client is unknown. Check its spelling and case. Clients without rejections are only kept \
             for {IDLE_DAYS} days after their last request."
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
    let worst = examples.iter().max_by_key(|it| it.count).filter(|it| it.count > 1).map(|it| {
        let start = format!(" that begins with `{}`", it.key_start);
        let start = if it.key_start.is_empty() { "" } else { &start };
        format!(" One key{start} was rejected {} times.", count(it.count))
    });
    let (worst, slug) = (worst.unwrap_or_default(), cause.kind.slug());
    text.paragraph(&format!("{}{worst} The error is `{slug}`.", cause.cause));
    text.paragraph(&format!("Fix: {}", cause.fix));
    let row = |it: &Example| {
        let Example { request, label, request_id, .. } = it.clone();
        vec![date_and_time(it.last_at_us), request, label, request_id, count(it.count)]
    };
    let heads = ["Last (UTC)", "Request", "Your number", "Request ID", "Rejected"];
    let rows: Vec<_> = examples.iter().map(row).collect();
    if !rows.is_empty() {
        text.table(&format!("Examples of {name}"), &heads, &rows);
    }
}

fn by_day(text: &mut Document, history: &History, causes: &[(&Cause, u64)]) {
    let heads: Vec<_> = ["Day (UTC)"]
        .into_iter()
        .chain(causes.iter().map(|(cause, _)| label(cause.kind.slug())))
        .collect();
    let rows = history.days.iter().rev().filter_map(|(day, numbers)| {
        let numbers = causes.iter().map(|(it, _)| numbers.get(&it.statistic.position()).copied());
        let date = date_and_time(day.saturating_mul(DAY_US)).split(' ').next()?.to_owned();
        let cells = [date].into_iter().chain(numbers.clone().map(|n| count(n.unwrap_or(0))));
        numbers.flatten().next().map(|_| cells.collect())
    });
    text.heading(3, "Rejected requests by day");
    text.table("Rejected requests by day", &heads, &rows.collect::<Vec<_>>());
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
