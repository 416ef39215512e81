//! Finds the times in which at least half of a rule's attempts failed. `failing` decides whether that needs a person.

use std::collections::BTreeSet;

use latchkey_api::outages::Outage;
use latchkey_state::statistics::Statistic::{
    self, FirstExecutions, NotSent, OverBudget, ReExecutions, StateFailures, UpstreamErrors,
};

use super::series::{ALWAYS, STEP_S, Series};
use super::{Evidence, INCIDENT_MIN};

/// What is kept for each rule as a whole.
pub(super) const TOTALS: [Statistic; 6] =
    [FirstExecutions, ReExecutions, OverBudget, UpstreamErrors, NotSent, StateFailures];

/// An outage goes on if the service works for less than this, or gets no request for less than that.
const WORKING_S: u64 = 60;
const SILENT_S: u64 = 5 * 60;

impl Evidence {
    /// Those of the last day that customers have felt.
    pub(crate) fn outages(&self) -> Vec<Outage> {
        let rules: BTreeSet<_> = self.rules().map(|(name, _)| name).collect();
        rules.into_iter().flat_map(|rule| self.outages_of(rule)).collect()
    }

    pub(crate) fn total(&self, rule: &str, wanted: &[Statistic]) -> Series {
        let totals = self.rules_named(rule).flat_map(|rule| &rule.totals);
        Series::sum_of(totals.filter(|(what, _)| wanted.contains(what)).map(|(_, series)| series))
    }

    fn outages_of(&self, rule: &str) -> Vec<Outage> {
        let [firsts, retries, over_budget, errors, not_sent, unclaimed] =
            TOTALS.map(|what| self.total(rule, &[what]));
        let failed = Series::sum_of([&errors, &not_sent, &unclaimed]);
        let ran = Series::sum_of([&firsts, &retries]);
        let is_down = |at_s: u64| 2 * failed.sum(&(at_s..at_s + 1)) >= ran.sum(&(at_s..at_s + 1));
        let has_worked =
            |from_s: u64, to_s: u64| ran.buckets(&(from_s..to_s)).any(|(at_s, _)| !is_down(at_s));
        let goes_on = |last_s: &u64, next_s: &u64| {
            next_s - last_s <= if has_worked(*last_s, *next_s) { WORKING_S } else { SILENT_S }
        };
        let outage = |run: &[u64]| {
            let last_s = *run.last()?;
            // It began and ended in the middle of ten seconds.
            let from_s = failed.first_from(run.first()?.saturating_sub(STEP_S))?;
            let to_s = failed.end_before(last_s + 2 * STEP_S);
            let time = from_s..to_s;
            // Executions of the last seconds may still fail.
            let has_ended = has_worked(last_s, (self.now_s + 1).saturating_sub(STEP_S));
            let unsent = not_sent.sum(&time) + unclaimed.sum(&time);
            let is_felt = || unsent > 0 || !self.are_few(rule, &[UpstreamErrors], &time);
            (failed.sum(&time) >= INCIDENT_MIN && is_felt()).then(|| Outage {
                rule: rule.to_owned(),
                from_s,
                to_s,
                ongoing: !rule.is_empty() && !has_ended && self.now_s <= to_s + SILENT_S,
                upstream_errors: errors.sum(&time),
                not_sent: unsent,
                first_executions: firsts.sum(&time),
                re_executions: retries.sum(&time),
                over_budget: over_budget.sum(&time),
                ..Outage::default()
            })
        };
        let down = failed.buckets(&ALWAYS).map(|(at_s, _)| at_s).filter(|at_s| is_down(*at_s));
        Vec::from_iter(down).chunk_by(goes_on).filter_map(outage).collect()
    }
}
