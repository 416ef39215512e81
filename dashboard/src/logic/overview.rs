//! Chooses what the overview page shows: which of the server's findings (problems that need a
//! person) and notes (information only) get a line, and what appears besides them.

use latchkey_api::budgets::BudgetView;
use latchkey_api::overview::Overview;
use latchkey_api::overview::status::{Finding, FindingKind};

/// The findings that get a line. Lost data gets none, because it has a banner on every page. Nor do
/// observed duplicates if all rules only observe, because their card says it.
#[must_use]
pub fn listed_findings(overview: &Overview) -> Vec<Finding> {
    let is_shown_otherwise = |finding: &Finding| {
        finding.kind == FindingKind::DataLoss
            || (finding.kind == FindingKind::ObservedDuplicates && only_observes(overview))
    };
    overview
        .status
        .findings
        .iter()
        .filter(|finding| !is_shown_otherwise(finding))
        .cloned()
        .collect()
}

/// The notes in two lists: those about a lack of traffic, which stand next to "No problem seen",
/// and the others. Notes that a rule observes are dropped, because the rule's row says so.
#[must_use]
pub fn notes(overview: &Overview) -> (Vec<Finding>, Vec<Finding>) {
    let notes = overview.status.notes.iter().filter(|note| note.kind != FindingKind::Observing);
    notes.cloned().partition(|note| note.kind == FindingKind::Idle && !overview.status.must_act)
}

/// Whether a live gateway has a rule in observe mode.
#[must_use]
pub fn any_rule_observes(overview: &Overview) -> bool {
    overview.gateways.rules.iter().any(|rule| rule.observes)
}

/// Whether all rules only observe, and no key is in flight. The usual figures have nothing but
/// zeros then.
#[must_use]
pub fn only_observes(overview: &Overview) -> bool {
    any_rule_observes(overview)
        && overview.gateways.rules.iter().all(|rule| rule.observes)
        && overview.statistics.open.in_flight() == 0
}

/// Whether `budget` has rejected a retry in the last minute, which is what the status and the
/// overview count.
#[must_use]
pub const fn is_spent(budget: &BudgetView) -> bool {
    budget.shed_in_a_minute > 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_is_spent_by_its_rejections_and_not_by_what_is_left() {
        let idle = BudgetView {
            namespace: String::new(),
            rule: "payments".to_owned(),
            client: Some("acme".to_owned()),
            window_s: 10,
            ratio: 0.1,
            min_per_s: 0,
            first_executions: 0,
            spent: 0,
            quota: 0,
            left: 0,
            allowed_in_a_minute: 0,
            shed_in_a_minute: 0,
            raise: None,
        };
        assert!(!is_spent(&idle));
        assert!(is_spent(&BudgetView { left: 12, shed_in_a_minute: 13, ..idle }));
    }
}
