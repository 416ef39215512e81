//! What the overview shows besides the server's status.

use latchkey_api::budgets::BudgetView;
use latchkey_api::overview::Overview;
use latchkey_api::overview::status::{Finding, FindingKind};

use super::figures::keys_in_flight;
use super::series::total;

/// The findings that get a line. Lost data has a banner on every page, and observe mode can have its card.
#[must_use]
pub fn listed_findings(overview: &Overview) -> Vec<Finding> {
    let is_shown_otherwise = |finding: &Finding| {
        finding.kind == FindingKind::DataLoss
            || (finding.kind == FindingKind::ObservedDuplicates && only_observes(overview))
    };
    overview.status.findings.iter().filter(|it| !is_shown_otherwise(it)).cloned().collect()
}

/// Whether all requests met rules that only observe. The usual figures have nothing but zeros then.
#[must_use]
pub fn only_observes(overview: &Overview) -> bool {
    let statistics = &overview.statistics;
    overview.observations.day.requests > 0
        && total(statistics, None).requests() == 0
        && keys_in_flight(&statistics.open) == 0
}

/// Whether the next retry would be rejected.
#[must_use]
pub const fn is_spent(budget: &BudgetView) -> bool {
    budget.left == 0
}
