//! `latchkey budgets`: shows the retry budgets, which limit how many retries reach a service, or
//! raises them.

use clap::Args;
use latchkey_api::budgets::{BudgetList, BudgetQuery, BudgetRaise, BudgetView, RaiseBudget};

use crate::commands::shared::arguments::Watched;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::{ALL, Table};
use crate::output::{print, print_aside, print_json};
use crate::text;

/// The arguments of `budgets`.
#[derive(Args, Debug)]
pub struct BudgetsArguments {
    /// The page, with 1024 budgets each
    #[arg(long, value_name = "N", conflicts_with = "raise")]
    pub page: Option<usize>,

    /// Raise this rule's budget, and that of each of its clients
    #[arg(long, value_name = "RULE", requires_all = ["per_s", "reason"], conflicts_with = "watch")]
    pub raise: Option<String>,

    /// With --raise: additional retries per second. 0 ends a raise
    #[arg(long, value_name = "N", requires = "raise")]
    pub per_s: Option<u32>,

    /// With --raise: duration in minutes
    #[arg(long, value_name = "N", default_value_t = 15, requires = "raise")]
    pub minutes: u32,

    /// With --raise: reason for the audit log
    #[arg(long, value_name = "TEXT", requires = "raise")]
    pub reason: Option<String>,

    /// The server to call, and `--watch`.
    #[command(flatten)]
    pub watched: Watched,
}

pub(crate) fn run(arguments: &BudgetsArguments) -> Result<(), Failure> {
    let BudgetsArguments { page, raise, per_s, minutes, reason, watched } = arguments;
    let client = Client::new(&watched.server)?;
    let Some(rule) = raise.clone() else {
        let query = BudgetQuery { page: *page, ..BudgetQuery::default() };
        return client.show("/budgets", &query, list);
    };

    let per_s = per_s.unwrap_or(0);
    let reason = reason.clone().unwrap_or_default();
    let body = RaiseBudget { rule, per_s, minutes: *minutes, reason };
    let raise: BudgetRaise = client.post("/budgets/raise", &body)?;

    let rule = text::shown(&body.rule);
    let until = text::time(raise.until_us);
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
    let listed = budgets.len();

    let mut table = Table::new(&heads);
    for budget in budgets {
        let BudgetView { spent, quota, left, shed_in_a_minute, first_executions, .. } = budget;
        let numbers = [spent, quota, left, shed_in_a_minute, first_executions]
            .map(|number| number.to_string());
        let raise = budget
            .raise
            .map(|raise| format!("+{}/s until {}", raise.per_s, text::time(raise.until_us)));
        let limits = [
            format!("{} + {}/s", budget.ratio, budget.min_per_s),
            format!("{}s", budget.window_s),
            raise.unwrap_or_default(),
        ];
        let name = [budget.rule, budget.client.unwrap_or_else(|| ALL.to_owned())];
        table.add(name.into_iter().chain(numbers).chain(limits));
    }

    table.print("No retry budget activity in the last day.\n");
    if listed > 0 {
        print("\nREJECTED/MIN covers the last minute. The other numbers cover only the WINDOW.\n");
    }
    if listed < total {
        print_aside(&format!("{listed} of {total} budgets. Use --page for the others.\n"));
    }
}
