//! `latchkey stats`: prints the outcomes of recent requests by rule or client, and how many keys
//! are unfinished. A `Whole` has the sums of one rule or client over the whole time range.

use clap::Args;
use latchkey_api::keys::{APPROVAL_LABEL, ASKING_LABEL, KeyState};
use latchkey_api::results::error_rows;
use latchkey_api::statistics::{
    By, HISTORY_MINUTES, Savings, Statistics, StatisticsQuery, Sums, Whole,
};
use latchkey_api::text::many;

use crate::commands::shared::arguments::{Watched, named};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::since;
use crate::commands::shared::table::{ALL, NO_RULE, Table, fields, outcome_heads};
use crate::output::{is_for_people, print, print_aside};

/// The arguments of `stats`.
#[derive(Args, Debug)]
pub struct StatsArguments {
    /// Time range in minutes, 1 to 43200 (30 days)
    #[arg(long, value_name = "N", default_value_t = 15,
        value_parser = clap::value_parser!(u64).range(1..=HISTORY_MINUTES))]
    pub minutes: u64,

    /// Instead of --minutes: a start time or age within the last 30 days, such as 2026-05-04T14:00:00Z or 7d
    #[arg(long, value_name = "TIME", conflicts_with = "minutes", value_parser = since::history_minutes)]
    pub since: Option<u64>,

    /// Group by
    #[arg(long, value_name = "WHAT", default_value = "rule", value_parser = named::<By>())]
    pub by: By,

    /// Only this rule
    #[arg(long, value_name = "NAME")]
    pub rule: Option<String>,

    /// Only this client
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// The server to call, and `--watch`.
    #[command(flatten)]
    pub watched: Watched,
}

pub(crate) fn run(arguments: &StatsArguments) -> Result<(), Failure> {
    let minutes = arguments.since.unwrap_or(arguments.minutes);
    let query = StatisticsQuery {
        minutes: Some(minutes),
        by: Some(arguments.by),
        // Only the JSON output has the sums for each span of time.
        spans: Some(arguments.watched.server.json),
        spans_from_s: None,
        rule: arguments.rule.clone(),
        client: arguments.client.clone(),
    };

    let client = Client::new(&arguments.watched.server)?;
    client.show("/statistics", &query, |statistics: Statistics| {
        print_statistics(&statistics, arguments.by, minutes);
    })?;

    // Older servers do not count savings.
    if !arguments.watched.server.json
        && let Ok(savings) = client.get::<Savings>("/savings", &())
        && let Some((saved, trend)) = savings.body.sentences()
    {
        print(&format!("\n{saved} {trend}\n"));
    }
    Ok(())
}

fn print_statistics(statistics: &Statistics, by: By, minutes: u64) {
    let unnamed = if by == By::Total { ALL } else { NO_RULE };
    let table = if is_for_people() {
        outcome_table(&statistics.wholes, unnamed)
    } else {
        sum_table(&statistics.wholes, unnamed)
    };
    print_period(minutes);
    table.print(&format!("No requests in the last {minutes} minutes.\n"));

    let errors: u64 = error_rows(&statistics.wholes).iter().map(|row| row.count).sum();
    if errors > 0 {
        print_aside(&format!(
            "Errors from gateways: {errors}, also of requests that reached no server. \
             `latchkey conflicts` lists them by code.\n"
        ));
    }
    if let Some(sentence) = statistics.differing_events() {
        print(&format!("\n{sentence}\n"));
    }

    print_observed(&statistics.wholes);
    let heading = if is_for_people() { "Keys now\n" } else { "" };
    print(&format!("\n{heading}{}", open_keys(statistics)));
}

/// Tells people which time the numbers below cover. Scripts expect a table in the first line.
pub(super) fn print_period(minutes: u64) {
    if is_for_people() {
        print(&format!("The last {}\n", many(minutes, "minute")));
    }
}

/// What rules in observe mode would have done, if there are any.
fn print_observed(wholes: &[Whole]) {
    let mut columns: Vec<Column> = vec![
        ("OBSERVED", |row| row.sums.observed.requests.to_string()),
        ("RAN TWICE", |row| row.sums.observed.ran_twice().to_string()),
        ("PREVENTABLE", |row| row.sums.observed.prevented.to_string()),
        ("LIKE RETRIES", |row| row.sums.observed.alike.to_string()),
        ("WOULD REJECT", |row| row.sums.observed.would_reject().to_string()),
        ("WOULD BLOCK", |row| row.sums.observed.blocked.to_string()),
        ("ENVOY RETRIED", |row| row.sums.observed.resent.to_string()),
    ];
    // Only rules with `once_per` count this. Under other rules, a 0 would read as "none".
    if wholes.iter().any(|whole| whole.sums.observed.orders_paid_twice > 0) {
        columns.push(("ORDERS PAID TWICE", |row| row.sums.observed.orders_paid_twice.to_string()));
    }

    let observing: Vec<_> =
        wholes.iter().filter(|whole| whole.sums.observed.requests > 0).collect();
    let table = table_of(observing.iter().copied(), &columns, "");
    if !observing.is_empty() {
        print(&format!("\nObserve mode\n{}", table.lines()));
    }

    let cannot_tell: u64 = observing.iter().map(|whole| whole.sums.observed.cannot_tell).sum();
    if cannot_tell > 0 {
        print(&format!(
            "Latchkey cannot tell what enforcing would have done with {cannot_tell} of these \
             requests. The dashboard and /api/v1/observations say why.\n"
        ));
    }
    if observing.iter().any(|whole| whole.sums.observed.resent > 0) {
        print(
            "ENVOY RETRIED includes retries after a failed connection, which reached your service \
             only once.\n",
        );
    }
}

/// What clients got, a line for each rule or client.
fn outcome_table(wholes: &[Whole], unnamed: &str) -> Table {
    let mut table = outcome_heads(&["RULE", "CLIENT", "REQUESTS"], &["FOUND RUNNING"]);
    for Whole { rule, client, sums, .. } in wholes {
        let outcomes = sums.outcomes();
        if outcomes.total() == 0 {
            continue;
        }

        let rule = if rule.is_empty() { unnamed } else { rule };
        let mut cells = vec![rule.to_owned(), client.clone(), outcomes.total().to_string()];
        cells.extend(outcomes.numbers().iter().map(ToString::to_string));
        cells.push(found_running(sums));
        table.add(cells);
    }
    table
}

/// A column's heading, and its cell for one rule or client.
type Column = (&'static str, fn(&Whole) -> String);

/// The server's own sums, for pipes. Scripts find columns by their headings, so those must stay.
const SUM_COLUMNS: [Column; 14] = [
    // The server counts claims at once. Gateways report their answers some seconds later, but
    // also those to requests that they have rejected without a claim.
    ("REQUESTS", |row| row.requests.max(row.sums.outcomes().total()).to_string()),
    ("FIRST", |row| row.sums.first_executions.to_string()),
    ("AGAIN", |row| row.sums.re_executions.to_string()),
    ("REPLAYS", |row| share(row.sums.replays, row.replay_rate)),
    ("CONFLICTS", |row| share(row.sums.conflicts, row.sums.conflicts as f64 / row.requests as f64)),
    ("MISMATCHES", |row| row.sums.mismatches.to_string()),
    ("REFUSED", |row| row.sums.refused().to_string()),
    ("FAILURES", |row| row.sums.failures.to_string()),
    ("UNKEYED", |row| row.sums.unkeyed.to_string()),
    ("STATE", |row| row.sums.state_failures.to_string()),
    ("CLAIM P50", |row| claim_latency(row, row.claim_p50_ms)),
    ("CLAIM P99", |row| claim_latency(row, row.claim_p99_ms)),
    ("UPSTREAM ERRORS", |row| row.sums.failed().to_string()),
    ("FOUND RUNNING", |row| found_running(&row.sums)),
];

fn sum_table(wholes: &[Whole], unnamed: &str) -> Table {
    // Servers up to 0.6.0 counted all failed attempts in a row without a rule. Leave that row out
    // unless it has requests too.
    let is_shown = |row: &&Whole| {
        !row.rule.is_empty() || row.requests + row.sums.unkeyed + row.sums.state_failures > 0
    };
    table_of(wholes.iter().filter(is_shown), &SUM_COLUMNS, unnamed)
}

/// A table with the rule, the client and these `columns`. `unnamed` stands for an empty rule.
fn table_of<'a>(rows: impl Iterator<Item = &'a Whole>, columns: &[Column], unnamed: &str) -> Table {
    let mut headings = vec!["RULE", "CLIENT"];
    headings.extend(columns.iter().map(|(heading, _)| *heading));

    let mut table = Table::new(&headings);
    for row in rows {
        let rule = if row.rule.is_empty() { unnamed } else { &row.rule };
        let mut cells = vec![rule.to_owned(), row.client.clone()];
        cells.extend(columns.iter().map(|(_, cell)| cell(row)));
        table.add(cells);
    }
    table
}

/// The requests that found their key running, and their share. Unlike `CONFLICTS`, that includes
/// those that then waited for its response.
pub(super) fn found_running(sums: &Sums) -> String {
    share(sums.all_conflicts(), sums.conflict_rate())
}

fn share(number: u64, rate: f64) -> String {
    if number == 0 { "0".to_owned() } else { format!("{number} ({:.1}%)", rate * 100.0) }
}

/// An upper bound of the store's latency for claims. `ms` is `None` without claims, or above 1 s.
fn claim_latency(whole: &Whole, ms: Option<u64>) -> String {
    let has_no_claims = whole.sums.claim_ms.iter().all(|number| *number == 0);
    match ms {
        Some(ms) => format!("{ms} ms"),
        None if has_no_claims => String::new(),
        None => "> 1 s".to_owned(),
    }
}

/// The open keys, and the totals since the store was created.
fn open_keys(statistics: &Statistics) -> String {
    let Statistics { open, ever, .. } = statistics;
    let more = if open.more { "+" } else { "" };
    let number = |number: u64| format!("{number}{more}");

    let mut rows = vec![
        (KeyState::InProgress.label(), number(open.in_progress)),
        (KeyState::Lost.label(), number(open.lost)),
        (KeyState::Retryable.label(), number(open.retryable)),
        (KeyState::Exhausted.label(), number(open.exhausted)),
        (KeyState::Held.label(), number(open.held)),
    ];
    if open.asking > 0 {
        rows.push((ASKING_LABEL, number(open.asking)));
    }
    rows.extend([
        ("stuck", number(open.stuck)),
        (
            "oldest running",
            open.oldest_in_progress_s.map(|age| format!("{age}s")).unwrap_or_default(),
        ),
        ("suspected duplicates, ever", ever.suspected_duplicates.to_string()),
        ("take-overs, ever", ever.take_overs.to_string()),
        ("holds, ever", ever.holds.to_string()),
        ("restored, ever", ever.restored.to_string()),
        ("expired unresolved, ever", ever.expired_unresolved.to_string()),
    ]);
    if open.needs_approval > 0 {
        rows.push((APPROVAL_LABEL, number(open.needs_approval)));
    }
    fields(&rows)
}
