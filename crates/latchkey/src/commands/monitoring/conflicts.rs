//! `latchkey conflicts`: shows the requests that gateways have rejected, and the clients that cause
//! conflicts.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use latchkey_api::results::{ErrorRow, error_rows, remedy};
use latchkey_api::statistics::{
    By, ConflictList, ConflictQuery, KeyConflicts, Statistics, StatisticsQuery, Whole, conflicting,
};
use serde_json::json;

use super::statistics::{found_running, print_period};
use crate::commands::shared::arguments::WindowArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::{NO_RULE, Table};
use crate::output::{print, print_aside, print_json};
use crate::text;
use crate::text::short;

/// The most keys in the table.
const KEYS_MAX: usize = 20;

const CUT: &str = "The list of keys is cut, because the server keeps only the latest keys. \
    `latchkey duplicates` has all requests that may have run twice.\n";

pub(crate) fn run(
    WindowArguments { minutes, since, watched }: &WindowArguments,
) -> Result<(), Failure> {
    let client = Client::new(&watched.server)?;
    let minutes = since.unwrap_or(*minutes);

    let query = StatisticsQuery {
        minutes: Some(minutes),
        by: Some(By::Client),
        spans: Some(false),
        ..StatisticsQuery::default()
    };
    // A `Whole` has the sums of one rule and client over the whole time.
    let mut clients = client.get::<Statistics>("/statistics", &query)?.body.wholes;
    let errors = error_rows(&clients);
    let with_conflicts: Vec<_> = conflicting(&clients).into_iter().cloned().collect();
    clients.retain(|whole| whole.sums.rejected() + whole.sums.state_failures > 0);
    clients.sort_by_key(|whole| Reverse(whole.sums.rejected()));

    let query = ConflictQuery { minutes: Some(minutes), ..ConflictQuery::default() };
    let ConflictList { keys, is_cut } = client.get::<ConflictList>("/conflicts", &query)?.body;
    if is_cut {
        print_aside(CUT);
    }

    if watched.server.json {
        let json = json!({
            "errors": errors,
            "clients": clients,
            "conflicting": with_conflicts,
            "keys": keys,
            "is_cut": is_cut,
        });
        print_json(&json.to_string());
        return Ok(());
    }

    print_period(minutes);

    if errors.is_empty() {
        // The server counts its own rejections at once. Gateways report their errors some seconds
        // later, or never if they crash.
        by_client(&clients).print("No rejected requests.\n");
    } else {
        print(&by_code(&errors));
    }

    if !keys.is_empty() {
        print(&format!("\n{}", by_key(&keys).lines()));
    }
    if keys.len() > KEYS_MAX {
        let rest = if is_cut { "the others that the server has kept" } else { "all" };
        print_aside(&format!("{KEYS_MAX} of {} keys. --json has {rest}.\n", keys.len()));
    }

    if !with_conflicts.is_empty() {
        let mut table = Table::new(&["RULE", "CLIENT", "FOUND RUNNING"]);
        for Whole { rule, client, sums, .. } in with_conflicts {
            table.add([rule, client, found_running(&sums)]);
        }
        print(&format!("\nConflicts, whether they waited or got 409\n{}", table.lines()));
    }
    Ok(())
}

fn by_key(keys: &[KeyConflicts]) -> Table {
    let mut table =
        Table::new(&["IDENTITY", "LABEL", "TWICE", "RUNNING", "REUSED", "RULE", "CLIENT", "LAST"]);
    for key in keys.iter().take(KEYS_MAX) {
        table.add([
            short(&key.identity),
            key.label.clone(),
            key.duplicates.to_string(),
            key.conflicts.to_string(),
            key.mismatches.to_string(),
            key.rule.clone(),
            key.client.clone(),
            text::time(key.last_at_us),
        ]);
    }
    table
}

/// The table of errors, and the remedy for each of its codes.
fn by_code(errors: &[ErrorRow]) -> String {
    let mut table = Table::new(&["RULE", "CLIENT", "CODE", "COUNT"]);
    for ErrorRow { rule, client, code, count } in errors.iter().cloned() {
        table.add([
            if rule.is_empty() { NO_RULE.to_owned() } else { rule },
            client,
            code,
            count.to_string(),
        ]);
    }

    let codes: BTreeSet<&str> = errors.iter().map(|row| row.code.as_str()).collect();
    let remedies =
        codes.into_iter().map(|code| format!("{}: {}\n", text::shown(code), remedy(code)));
    format!("{}\n{}", table.lines(), remedies.collect::<String>())
}

fn by_client(clients: &[Whole]) -> Table {
    let mut table = Table::new(&[
        "RULE",
        "CLIENT",
        "REQUESTS",
        "RUNNING",
        "REUSED",
        "UNKNOWN",
        "EXHAUSTED",
        "TOO EARLY",
        "OVER BUDGET",
        "UNAVAILABLE",
    ]);

    for Whole { rule, client, sums, requests, .. } in clients {
        let rule = if rule.is_empty() { NO_RULE } else { rule };
        let numbers = [
            *requests,
            sums.conflicts,
            sums.mismatches,
            sums.held,
            sums.exhausted,
            sums.retry_later,
            sums.over_budget,
            sums.state_failures,
        ];
        table.add(
            [rule.to_owned(), client.clone()]
                .into_iter()
                .chain(numbers.map(|number| number.to_string())),
        );
    }
    table
}
