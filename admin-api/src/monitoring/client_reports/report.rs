//! Writes the report for an API client's developer: which requests were rejected, why, and how to
//! fix the client.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use latchkey_api::Named as _;
use latchkey_api::client_reports::{ClientReport, Language, Rejected, ReportQuery};
use latchkey_api::results::{RequestResult, label};
use latchkey_api::statistics::Sums;
use latchkey_api::text::{count, many};
use latchkey_core::time::{DAY, StoreTime};
use latchkey_state::reports::client_reports::{Example, HISTORY_DAYS, History, IDLE_DAYS};
use latchkey_state::statistics::Statistic;

use super::causes::{Cause, causes};
use super::document::Document;
use crate::time_text::date_and_time;

/// The report from the client's stored `history`. `namespaces` are those that have a client with
/// this name, and are only passed on. `is_listed` says whether the statistics have this client.
pub(super) fn report(
    ReportQuery { client, language, .. }: &ReportQuery,
    history: &History,
    namespaces: Vec<String>,
    is_listed: bool,
) -> ClientReport {
    let mut sums = sums_of(history.days.values());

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
    if requests == 0 {
        text.paragraph(&without_requests(is_listed));
    } else {
        text.paragraph(&overall(&sums, requests, rejected));
    }
    for (cause, n) in &causes {
        let examples = history.examples.get(&cause.statistic.position());
        explain(&mut text, cause, *n, examples.map_or(&[], Vec::as_slice));
    }
    explain_waits(&mut text, history);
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

fn sums_of<'a>(days: impl IntoIterator<Item = &'a BTreeMap<usize, u64>>) -> Sums {
    let mut sums = Sums::default();
    // The history names each statistic by its position in the list of statistics.
    for (position, requests) in days.into_iter().flatten() {
        if let Some(statistic) = Statistic::at(*position)
            && let Some(sum) = sums.get_mut(statistic)
        {
            *sum += requests;
        }
    }
    sums
}

fn without_requests(is_listed: bool) -> String {
    let cause = if is_listed {
        "This client has sent requests, but its report has none of them. A server stores reports \
         once a minute, and loses that minute if it is killed."
    } else {
        "This client is unknown. Check its spelling and case."
    };
    format!(
        "{cause} Clients without rejections are only kept for {IDLE_DAYS} days after their last \
         request."
    )
}

/// What became of all `requests`. Each is in exactly one of the parts of the second sentence.
fn overall(sums: &Sums, requests: u64, rejected: u64) -> String {
    let attempts = sums.first_executions + sums.re_executions;
    let replays = sums.true_replays();
    let mut parts = vec![
        format!("{} ran", count(attempts.saturating_sub(sums.not_sent))),
        format!("{} got the response to an earlier attempt", count(replays)),
    ];
    for (number, what) in [
        (sums.replays - replays, "repeated a request whose response we had not kept"),
        (sums.asking, "had to come back while we looked up an earlier result"),
        (sums.not_sent, "did not reach our service"),
    ] {
        if number > 0 {
            parts.push(format!("{} {what}", count(number)));
        }
    }

    let mut text = format!(
        "In the last {HISTORY_DAYS} days, you sent {}. {}, and we rejected {}.",
        many(requests, "request"),
        parts.join(", "),
        count(rejected),
    );
    if sums.upstream_errors > 0 {
        text += &format!(" Our service failed {} of those that ran.", count(sums.upstream_errors));
    }
    if sums.failed() > 0 {
        text += " The failures of our service are not your mistake.";
    }
    text + " These numbers can lack a minute of requests, such as the last one."
}

/// Adds a section about the conflicts that did not end in `idempotency-request-in-progress`.
fn explain_waits(text: &mut Document, history: &History) {
    // Day by day, because older days may have the errors, but not the number of all conflicts.
    let mut waits = 0;
    for day in history.days.values() {
        let sums = sums_of([day]);
        let rejected = sums.conflicts.min(sums.count_of(RequestResult::RequestInProgress));
        waits += sums.all_conflicts() - rejected;
    }
    if waits == 0 {
        return;
    }

    text.heading(3, &format!("Waited: {}", many(waits, "request")));
    text.paragraph(
        "You sent a request again while its first attempt was still running, so it had to wait for \
         that attempt.",
    );
    text.paragraph("Fix: Raise your timeout, and let only one worker send each request.");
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

        let midnight = date_and_time(StoreTime::from_unix_s(day.saturating_mul(DAY.as_secs())));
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
