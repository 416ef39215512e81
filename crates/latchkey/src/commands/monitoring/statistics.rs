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
use crate::output::{print, print_aside};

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
        rule: arguments.rule.clone(),
        client: arguments.client.clone(),
        ..StatisticsQuery::default()
    };

    let client = Client::new(&arguments.watched.server)?;
    client.show("/statistics", &query, |statistics: Statistics| {
        print_statistics(&statistics, arguments.by, minutes);
    })?;

    if !arguments.watched.server.json
        && let Some((saved, trend)) = client.get::<Savings>("/savings", &())?.body.sentences()
    {
        print(&format!("\n{saved} {trend}\n"));
    }
    Ok(())
}

fn print_statistics(statistics: &Statistics, by: By, minutes: u64) {
    let unnamed = if by == By::Total { ALL } else { NO_RULE };
    let table = outcome_table(&statistics.wholes, unnamed);
    print_period(minutes);
    table.print(&format!("No requests in the last {}.\n", many(minutes, "minute")));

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
    print(&format!("\nKeys now\n{}", open_keys(statistics)));
}

/// Says which time the numbers below cover.
pub(super) fn print_period(minutes: u64) {
    print(&format!("The last {}\n", many(minutes, "minute")));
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
    let table = table_of(observing.iter().copied(), &columns);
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

/// A table with the rule, the client and these `columns`.
fn table_of<'a>(rows: impl Iterator<Item = &'a Whole>, columns: &[Column]) -> Table {
    let mut headings = vec!["RULE", "CLIENT"];
    headings.extend(columns.iter().map(|(heading, _)| *heading));

    let mut table = Table::new(&headings);
    for row in rows {
        let mut cells = vec![row.rule.clone(), row.client.clone()];
        cells.extend(columns.iter().map(|(_, cell)| cell(row)));
        table.add(cells);
    }
    table
}

/// The requests that found their key running, whether they waited or got 409, and their share.
pub(super) fn found_running(sums: &Sums) -> String {
    match sums.all_conflicts() {
        0 => "0".to_owned(),
        conflicts => format!("{conflicts} ({:.1}%)", sums.conflict_rate() * 100.0),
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
