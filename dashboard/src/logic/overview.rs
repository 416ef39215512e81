//! What needs attention, each with the page that has the details.

use latchkey_api::budgets::BudgetView;
use latchkey_api::gateways::Fleet;
use latchkey_api::outages::Outage;
use latchkey_api::statistics::Statistics;

use super::route::Route;
use super::series::{percent, rate, total};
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
    /// The page with the details, and its query unless that is the chosen window.
    pub to: (Route, Option<&'static str>),
}

/// What needs attention, the worst first. The cards of `outages` say the rest.
#[must_use]
pub fn findings(statistics: &Statistics, fleet: &Fleet, outages: &[Outage]) -> Vec<Finding> {
    let (open, sums) = (&statistics.open, total(statistics, None));
    let conflicts = rate(sums.conflicts, sums.requests());
    let mut found = Vec::new();
    let mut add = |tone, text, to| found.push(Finding { tone, text, to });
    if sums.state_failures > 0 {
        let requests = many(sums.state_failures, "request");
        let text = format!("{requests} rejected because Latchkey was unavailable");
        add(Tone::Bad, text, (Route::Gateways, None));
    }
    if sums.duplicates > 0 {
        let text = format!("{} may have run twice", many(sums.duplicates, "request"));
        add(Tone::Bad, text, (Route::Conflicts, None));
    }
    if open.stuck > 0 {
        let more = if open.more { "More than " } else { "" };
        let need = if open.stuck == 1 { "needs" } else { "need" };
        let text = format!("{more}{} {need} a decision", many(open.stuck, "stuck key"));
        add(Tone::Warn, text, (Route::InFlight, Some("?stuck=true")));
    }
    if open.needs_approval > 0 {
        let wait = if open.needs_approval == 1 { "waits" } else { "wait" };
        let text = format!("{} {wait} for a second operator", many(open.needs_approval, "change"));
        add(Tone::Warn, text, (Route::InFlight, Some("?needs_approval=true")));
    }
    if sums.over_budget > 0 && outages.iter().all(|it| it.over_budget == 0) {
        let text = format!("{} rejected by budgets", many(sums.over_budget, "re-execution"));
        add(Tone::Warn, text, (Route::Budgets, None));
    }
    if sums.requests() >= REQUESTS_MIN && conflicts >= CONFLICTS_HIGH {
        let share = percent(conflicts);
        let text = format!("{share} of requests hit a conflict (409). Clients may retry too early");
        add(Tone::Warn, text, (Route::Conflicts, None));
    }
    if fleet.workers == 0 {
        let text = "No gateways connected in the last minute".to_owned();
        add(Tone::Warn, text, (Route::Gateways, None));
    }
    if fleet.configurations > 1 || fleet.versions > 1 {
        let text = "Live gateways have different configurations or filter versions".to_owned();
        add(Tone::Warn, text, (Route::Gateways, None));
    }
    found
}

/// Says that `rule` asks in vain, and how to change that.
#[must_use]
pub fn missing_address(rule: &str) -> Finding {
    let text = format!(
        "The rule {rule} says ask, but this server has no address for it. Start every server with --ask {rule}=URL"
    );
    Finding { tone: Tone::Warn, text, to: (Route::InFlight, Some("?stuck=true")) }
}

/// Whether the next retry would be rejected.
#[must_use]
pub const fn is_spent(budget: &BudgetView) -> bool {
    budget.left == 0
}

#[cfg(test)]
mod tests {
    use super::*;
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

    fn one_gateway() -> Fleet {
        Fleet { gateways: 1, workers: 1, configurations: 1, versions: 1, ..Fleet::default() }
    }

    #[test]
    fn ordinary_traffic_is_well() {
        let sums = Sums { first_executions: 90, replays: 5, conflicts: 5, ..Sums::default() };
        let open = Open { in_progress: 4, retryable: 2, ..Open::default() };
        assert_eq!(findings(&statistics(sums, open), &one_gateway(), &[]), []);
    }

    #[test]
    fn keys_that_are_asked_about_need_no_attention() {
        let open = Open { asking: 3_000, ..Open::default() };
        assert_eq!(findings(&statistics(Sums::default(), open), &one_gateway(), &[]), []);
    }

    #[test]
    fn a_rule_without_an_address_comes_with_the_setting() {
        assert!(missing_address("payments").text.ends_with("--ask payments=URL"));
    }

    #[test]
    fn the_worst_problem_comes_first() {
        let sums = Sums { state_failures: 3, over_budget: 1, ..Sums::default() };
        let open = Open { stuck: 1, ..Open::default() };
        let none = Fleet::default();
        let found = findings(&statistics(sums, open), &none, &[]);
        let texts: Vec<_> = found.iter().map(|finding| finding.text.as_str()).collect();
        assert_eq!(
            texts,
            [
                "3 requests rejected because Latchkey was unavailable",
                "1 stuck key needs a decision",
                "1 re-execution rejected by budgets",
                "No gateways connected in the last minute",
            ]
        );
    }

    #[test]
    fn a_rate_of_few_requests_says_nothing() {
        let of = |conflicts, first_executions| {
            let sums = Sums { conflicts, first_executions, ..Sums::default() };
            findings(&statistics(sums, Open::default()), &one_gateway(), &[]).len()
        };
        assert_eq!((of(5, 5), of(50, 50)), (0, 1));
    }
}
