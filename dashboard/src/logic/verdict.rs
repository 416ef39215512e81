//! What needs attention, each with the page that has the details.

use latchkey_api::budgets::{BudgetList, BudgetView};
use latchkey_api::gateways::GatewayList;
use latchkey_api::statistics::Statistics;

use super::route::Route;
use super::series::{percent, rate, total};
use super::tally::fleet;
use super::words::{Tone, many};

/// The share of conflicts, in thousandths, that is reported.
const CONFLICTS_HIGH: u64 = 100;

/// The fewest requests that make a meaningful rate.
const REQUESTS_MIN: u64 = 20;

/// Something that needs attention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How bad it is.
    pub tone: Tone,
    /// What it is.
    pub text: String,
    /// The page with the details, and its query.
    pub to: (Route, &'static str),
}

/// What needs attention, the worst first.
#[must_use]
pub fn findings(
    statistics: &Statistics,
    gateways: &GatewayList,
    budgets: &BudgetList,
) -> Vec<Finding> {
    let (open, sums, fleet) = (&statistics.open, total(statistics, None), fleet(gateways));
    let conflicts = rate(sums.conflicts, sums.requests());
    let spent = budgets.budgets.iter().filter(|budget| is_spent(budget)).count() as u64;
    let mut found = Vec::new();
    let mut add = |tone, text, to| found.push(Finding { tone, text, to });
    if sums.state_failures > 0 {
        let requests = many(sums.state_failures, "request");
        let text = format!("{requests} rejected because Latchkey was unavailable");
        add(Tone::Bad, text, (Route::Gateways, ""));
    }
    if sums.duplicates > 0 {
        let text = format!("{} may have run twice", many(sums.duplicates, "request"));
        add(Tone::Bad, text, (Route::Conflicts, ""));
    }
    if open.stuck > 0 {
        let more = if open.more { "More than " } else { "" };
        let need = if open.stuck == 1 { "needs" } else { "need" };
        let text = format!("{more}{} {need} a decision", many(open.stuck, "stuck key"));
        add(Tone::Warn, text, (Route::InFlight, "?stuck=true"));
    }
    if sums.over_budget > 0 {
        let text = format!("{} rejected by budgets", many(sums.over_budget, "re-execution"));
        add(Tone::Warn, text, (Route::Budgets, ""));
    }
    if sums.requests() >= REQUESTS_MIN && conflicts >= CONFLICTS_HIGH {
        let share = percent(conflicts);
        let text = format!("{share} of requests hit a conflict (409). Clients may retry too early");
        add(Tone::Warn, text, (Route::Conflicts, ""));
    }
    if fleet.workers == 0 {
        let text = "No gateways connected in the last minute".to_owned();
        add(Tone::Warn, text, (Route::Gateways, ""));
    }
    if fleet.configurations > 1 || fleet.versions > 1 {
        let text = "Live gateways have different configurations or filter versions".to_owned();
        add(Tone::Warn, text, (Route::Gateways, ""));
    }
    if spent > 0 {
        let text = format!("{} used up", many(spent, "retry budget"));
        add(Tone::Warn, text, (Route::Budgets, ""));
    }
    found
}

/// Whether the next retry would be rejected.
#[must_use]
pub const fn is_spent(budget: &BudgetView) -> bool {
    budget.left == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use latchkey_api::gateways::GatewayWorker;
    use latchkey_api::statistics::{Ever, Open, Sums, Whole};

    fn statistics(sums: Sums, open: Open) -> Statistics {
        let requests = sums.requests();
        let whole = Whole {
            rule: "payments".to_owned(),
            client: String::new(),
            sums,
            requests,
            conflict_rate: 0.0,
            replay_rate: 0.0,
            claim_p50_ms: None,
            claim_p99_ms: None,
        };
        Statistics {
            width_s: 10,
            from_s: 0,
            to_s: 900,
            spans: Vec::new(),
            wholes: vec![whole],
            open,
            ever: Ever { suspected_duplicates: 9, ..Ever::default() },
            now_us: 0,
        }
    }

    fn one_gateway() -> GatewayList {
        let worker = GatewayWorker {
            node: "edge".to_owned(),
            worker: "0".to_owned(),
            filter_version: "1".to_owned(),
            configuration_hash: "a".to_owned(),
            executions_in_flight: 0,
            silent_s: 1,
            live: true,
        };
        GatewayList { workers: vec![worker] }
    }

    #[test]
    fn ordinary_traffic_is_well() {
        let sums = Sums { first_executions: 90, replays: 5, conflicts: 5, ..Sums::default() };
        let open = Open { in_progress: 4, retryable: 2, ..Open::default() };
        let none = BudgetList { budgets: Vec::new() };
        assert_eq!(findings(&statistics(sums, open), &one_gateway(), &none), []);
    }

    #[test]
    fn the_worst_problem_comes_first() {
        let sums = Sums { state_failures: 3, over_budget: 1, ..Sums::default() };
        let open = Open { stuck: 1, ..Open::default() };
        let spent = BudgetView {
            namespace: "n".to_owned(),
            rule: "r".to_owned(),
            client: None,
            window_s: 10,
            ratio: 0.1,
            min_per_s: 1,
            first_executions: 0,
            spent: 10,
            quota: 10,
            left: 0,
            shed_in_a_minute: 1,
        };
        let none = GatewayList { workers: Vec::new() };
        let budgets = BudgetList { budgets: vec![spent] };
        let found = findings(&statistics(sums, open), &none, &budgets);
        let texts: Vec<_> = found.iter().map(|finding| finding.text.as_str()).collect();
        assert_eq!(
            texts,
            [
                "3 requests rejected because Latchkey was unavailable",
                "1 stuck key needs a decision",
                "1 re-execution rejected by budgets",
                "No gateways connected in the last minute",
                "1 retry budget used up",
            ]
        );
    }

    #[test]
    fn a_rate_of_few_requests_says_nothing() {
        let none = BudgetList { budgets: Vec::new() };
        let of = |conflicts, first_executions| {
            let sums = Sums { conflicts, first_executions, ..Sums::default() };
            findings(&statistics(sums, Open::default()), &one_gateway(), &none).len()
        };
        assert_eq!((of(5, 5), of(50, 50)), (0, 1));
    }
}
