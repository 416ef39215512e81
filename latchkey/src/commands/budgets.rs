//! `budgets`.

use latchkey_api::budgets::{BudgetList, BudgetQuery, BudgetRaise, BudgetView, RaiseBudget};

use super::failure::Failure;
use super::http::Client;
use super::stats::ALL;
use super::table::Table;
use super::{print, print_json, text};
use crate::cli::operator::BudgetsArguments;

pub(super) fn run(arguments: &BudgetsArguments) -> Result<(), Failure> {
    let BudgetsArguments { page, raise, per_s, minutes, reason, watched } = arguments;
    let client = Client::new(&watched.server)?;
    let Some(rule) = raise.clone() else {
        return client.show("/budgets", &BudgetQuery { page: *page, limit: None }, list);
    };
    let (per_s, reason) = (per_s.unwrap_or(0), reason.clone().unwrap_or_default());
    let body = RaiseBudget { rule, per_s, minutes: *minutes, reason };
    let raise: BudgetRaise = client.post("/budgets/raise", &body)?;
    let (rule, until) = (text::shown(&body.rule), text::time(raise.until_us));
    match (watched.server.json, per_s) {
        (true, _) => print_json(&serde_json::json!(raise).to_string()),
        (false, 0) => print(&format!("The budgets of {rule} are no longer raised.\n")),
        (false, _) => {
            print(&format!("The budgets of {rule} are raised by {per_s}/s until {until}.\n"))
        }
    }
    Ok(())
}

fn list(BudgetList { budgets, total, .. }: BudgetList) {
    let heads = [
        "RULE",
        "CLIENT",
        "USED",
        "LIMIT",
        "LEFT",
        "REJECTED/MIN",
        "FIRST",
        "RATIO",
        "WINDOW",
        "RAISE",
    ];
    let (mut table, listed) = (Table::new(&heads), budgets.len());
    for budget in budgets {
        let BudgetView { spent, quota, left, shed_in_a_minute, first_executions, .. } = budget;
        let numbers =
            [spent, quota, left, shed_in_a_minute, first_executions].map(|n| n.to_string());
        let raise =
            budget.raise.map(|it| format!("+{}/s until {}", it.per_s, text::time(it.until_us)));
        let limits = [
            format!("{} + {}/s", budget.ratio, budget.min_per_s),
            format!("{}s", budget.window_s),
            raise.unwrap_or_default(),
        ];
        let name = [budget.rule, budget.client.unwrap_or_else(|| ALL.to_owned())];
        table.add(name.into_iter().chain(numbers).chain(limits));
    }
    table.print("No retry budget activity in the last day.\n");
    if listed < total {
        crate::say_aside(&format!("{listed} of {total} budgets. Use --page for the others.\n"));
    }
}
