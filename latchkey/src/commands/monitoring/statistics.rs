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
    let mut heads = vec![
        "RULE",
        "CLIENT",
        "OBSERVED",
        "RAN TWICE",
        "PREVENTABLE",
        "LIKE RETRIES",
        "WOULD REJECT",
        "WOULD BLOCK",
        "ENVOY RETRIED",
    ];
    // Only rules with `once_per` know orders. For other rules, a 0 would promise too much.
    let has_orders = wholes.iter().any(|whole| whole.sums.observed.orders_paid_twice > 0);
    if has_orders {
        heads.push("ORDERS PAID TWICE");
    }

    let mut table = Table::new(&heads);
    let observing: Vec<_> =
        wholes.iter().filter(|whole| whole.sums.observed.requests > 0).collect();
    for Whole { rule, client, sums: Sums { observed, .. }, .. } in &observing {
        let numbers = [
            observed.requests,
            observed.ran_twice(),
            observed.prevented,
            observed.alike,
            observed.would_reject(),
            observed.blocked,
            observed.resent,
        ];
        let mut cells = vec![rule.clone(), client.clone()];
        cells.extend(numbers.map(|number| number.to_string()));
        if has_orders {
            cells.push(observed.orders_paid_twice.to_string());
        }
        table.add(cells);
    }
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

/// The server's own sums, for pipes. Scripts find columns by their headings.
fn sum_table(wholes: &[Whole], unnamed: &str) -> Table {
    let mut table = Table::new(&[
        "RULE",
        "CLIENT",
        "REQUESTS",
        "FIRST",
        "AGAIN",
        "REPLAYS",
        "CONFLICTS",
        "MISMATCHES",
        "REFUSED",
        "FAILURES",
        "UNKEYED",
        "STATE",
        "CLAIM P50",
        "CLAIM P99",
        "UPSTREAM ERRORS",
        "FOUND RUNNING",
    ]);

    for whole in wholes {
        // Servers up to 0.6.0 counted failures under no rule. Leave out a row without a rule that
        // has nothing else.
        if whole.rule.is_empty()
            && whole.requests + whole.sums.unkeyed + whole.sums.state_failures == 0
        {
            continue;
        }

        let Sums { first_executions, re_executions, mismatches, failures, .. } = whole.sums;
        table.add([
            if whole.rule.is_empty() { unnamed.to_owned() } else { whole.rule.clone() },
            whole.client.clone(),
            // Only gateways count what they reject alone, and they report it some seconds later.
            whole.requests.max(whole.sums.outcomes().total()).to_string(),
            first_executions.to_string(),
            re_executions.to_string(),
            share(whole.sums.replays, whole.replay_rate),
            share(whole.sums.conflicts, whole.sums.conflicts as f64 / whole.requests as f64),
            mismatches.to_string(),
            whole.sums.refused().to_string(),
            failures.to_string(),
            whole.sums.unkeyed.to_string(),
            whole.sums.state_failures.to_string(),
            claim_latency(whole, whole.claim_p50_ms),
            claim_latency(whole, whole.claim_p99_ms),
            whole.sums.failed().to_string(),
            found_running(&whole.sums),
        ]);
    }
    table
}

/// The conflicts, and the conflict rate.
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
