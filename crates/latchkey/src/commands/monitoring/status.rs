//! `latchkey status`: says whether an operator must act. A *finding* is a problem that needs
//! action, and makes the command fail. A *note* only informs. A *miss* is a request that passed the
//! gateway unguarded.

use latchkey_api::Named as _;
use latchkey_api::overview::status::Status;
use latchkey_api::text::many;
use latchkey_core::time::StoreTime;

use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::{ApiResponse, Client};
use crate::commands::shared::table::{Table, outcome_heads, rule_name};
use crate::output::{print, print_json};
use crate::text;

const MISSES_MAX: usize = 10;

pub(crate) fn run(server: &ServerArguments) -> Result<(), Failure> {
    let ApiResponse { text, body: status } = Client::new(server)?.get::<Status>("/status", &())?;
    if server.json {
        print_json(&text);
    } else {
        print(&lines(&status));
        if !status.rules.is_empty() {
            print(&tables(&status));
        }
    }

    if status.must_act {
        let findings = many(status.findings.len() as u64, "finding");
        let kind = status.findings.first().map_or("", |finding| finding.kind.name());
        return Err(Failure::NotDone(format!(
            "You must act: {findings}. See `latchkey explain {kind}`."
        )));
    }
    Ok(())
}

fn lines(status: &Status) -> String {
    let mut lines = String::new();
    if !status.must_act {
        lines += &format!("{}.\n", text::shown(&status.calm_headline()));
    }

    for finding in &status.findings {
        let level = if finding.is_urgent { "URGENT" } else { "ACT" };
        let what = text::shown(&finding.text);
        let remedy = text::shown(&finding.remedy);
        lines += &format!("{level:6}  {what}.\n        {remedy}\n");
    }

    for note in &status.notes {
        lines += &format!("NOTE    {}.\n", text::shown(&note.text));
    }
    lines
}

/// The rows of the dashboard's overview, and the leading misses.
fn tables(status: &Status) -> String {
    let mut rules = outcome_heads(&["RULE", "MODE"], &["MISSED", "LAST SUCCESS"]);
    for row in &status.rules {
        let mode = if row.observed > 0 {
            format!("{} ({} observed)", row.mode, row.observed)
        } else {
            row.mode.clone()
        };
        let numbers =
            row.outcomes.numbers().into_iter().chain([row.missed]).map(|number| number.to_string());
        let last_success = row
            .last_success_s
            .map(|at_s| text::time(StoreTime::from_unix_s(at_s)))
            .unwrap_or_default();
        rules.add([rule_name(&row.rule), mode].into_iter().chain(numbers).chain([last_success]));
    }

    let mut misses = Table::new(&["RULE", "MISSED", "REASON", "REQUEST"]);
    for miss in status.misses.iter().take(MISSES_MAX) {
        misses.add([
            rule_name(&miss.rule),
            miss.requests.to_string(),
            miss.why.clone(),
            miss.request.clone(),
        ]);
    }
    let misses = match status.misses.len() {
        0 => String::new(),
        1..=MISSES_MAX => format!("\n{}", misses.lines()),
        all => format!("\n{}{MISSES_MAX} of {all} rows. --json has all.\n", misses.lines()),
    };

    format!("\nThe last 15 minutes\n{}{misses}", rules.lines())
}
