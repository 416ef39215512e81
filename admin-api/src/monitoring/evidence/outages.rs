//! Finds outages: the times in which at least half of a rule's attempts failed. The module
//! `failing` decides whether that needs a person.
//!
//! A [`Series`] counts requests in *buckets* of ten seconds ([`STEP_S`]). A bucket with that share
//! of failures is *down*.

use std::collections::BTreeSet;

use latchkey_api::outages::Outage;
use latchkey_state::statistics::Statistic::{
    self, FirstExecutions, NotSent, OverBudget, ReExecutions, StateFailures, UpstreamErrors,
};

use super::series::{ALWAYS, STEP_S, Series};
use super::{Evidence, INCIDENT_MIN};

/// The statistics that are kept for each rule as a whole. `Attempts::of_rule` relies on their
/// order.
pub(super) const TOTALS: [Statistic; 6] =
    [FirstExecutions, ReExecutions, OverBudget, UpstreamErrors, NotSent, StateFailures];

/// An outage goes on if the service works for at most this time in between.
const WORKING_S: u64 = 60;
/// It also goes on if the service gets no request for at most this time.
const SILENT_S: u64 = 5 * 60;

impl Evidence {
    /// The outages of the last day that customers have felt.
    pub(crate) fn outages(&self) -> Vec<Outage> {
        let rules: BTreeSet<_> = self.rules().map(|(name, _)| name).collect();
        rules.into_iter().flat_map(|rule| self.outages_of(rule)).collect()
    }

    /// The sum of the `wanted` statistics for the rules with this name in all namespaces.
    pub(crate) fn total(&self, rule: &str, wanted: &[Statistic]) -> Series {
        let totals = self.rules_named(rule).flat_map(|rule| &rule.totals);
        Series::sum_of(totals.filter(|(what, _)| wanted.contains(what)).map(|(_, series)| series))
    }

    fn outages_of(&self, rule: &str) -> Vec<Outage> {
        let attempts = Attempts::of_rule(self, rule);
        let down_buckets = attempts.down_buckets();

        down_buckets
            .chunk_by(|last_s, next_s| attempts.is_same_outage(*last_s, *next_s))
            .filter_map(|buckets| self.outage(rule, &attempts, buckets))
            .collect()
    }

    /// The outage in these `down_buckets`, unless it was too small for customers to feel.
    fn outage(&self, rule: &str, attempts: &Attempts, down_buckets: &[u64]) -> Option<Outage> {
        let first_s = *down_buckets.first()?;
        let last_s = *down_buckets.last()?;

        // An outage begins and ends in the middle of a bucket, so the neighbours count too.
        let from_s = attempts.failed.first_from(first_s.saturating_sub(STEP_S))?;
        let to_s = attempts.failed.end_before(last_s + 2 * STEP_S);
        let time = from_s..to_s;
        if attempts.failed.sum(&time) < INCIDENT_MIN {
            return None;
        }

        // If all requests reached the service, its errors may be a few scanners' under a rule that
        // works.
        let not_sent = attempts.not_sent.sum(&time) + attempts.unclaimed.sum(&time);
        if not_sent == 0 && self.are_few(rule, &[UpstreamErrors], &time) {
            return None;
        }

        // Executions of the last seconds may still fail.
        let has_ended = attempts.has_worked(last_s, (self.now_s + 1).saturating_sub(STEP_S));
        Some(Outage {
            rule: rule.to_owned(),
            from_s,
            to_s,
            // An empty rule means that gateways could not reach Latchkey. They report that only
            // when it is back, so such an outage is over.
            ongoing: !rule.is_empty() && !has_ended && self.now_s <= to_s + SILENT_S,
            upstream_errors: attempts.upstream_errors.sum(&time),
            not_sent,
            first_executions: attempts.first_executions.sum(&time),
            re_executions: attempts.re_executions.sum(&time),
            over_budget: attempts.over_budget.sum(&time),
            ..Outage::default()
        })
    }
}

/// The attempts of one rule over time.
struct Attempts {
    first_executions: Series,
    re_executions: Series,
    /// Retries that a retry budget has rejected.
    over_budget: Series,
    upstream_errors: Series,
    not_sent: Series,
    /// Requests that could not claim their key.
    unclaimed: Series,
    /// The sum of both kinds of executions.
    ran: Series,
    /// The sum of `upstream_errors`, `not_sent` and `unclaimed`.
    failed: Series,
}

impl Attempts {
    fn of_rule(evidence: &Evidence, rule: &str) -> Self {
        let [first_executions, re_executions, over_budget, upstream_errors, not_sent, unclaimed] =
            TOTALS.map(|what| evidence.total(rule, &[what]));
        let ran = Series::sum_of([&first_executions, &re_executions]);
        let failed = Series::sum_of([&upstream_errors, &not_sent, &unclaimed]);

        Self {
            first_executions,
            re_executions,
            over_budget,
            upstream_errors,
            not_sent,
            unclaimed,
            ran,
            failed,
        }
    }

    /// Whether at least half of the attempts have failed in the bucket that starts at `at_s`.
    fn is_down(&self, at_s: u64) -> bool {
        let bucket = at_s..at_s + 1;
        2 * self.failed.sum(&bucket) >= self.ran.sum(&bucket)
    }

    /// Whether a bucket in this time has executions, and is not down.
    fn has_worked(&self, from_s: u64, to_s: u64) -> bool {
        self.ran.buckets(&(from_s..to_s)).any(|(at_s, _)| !self.is_down(at_s))
    }

    /// The start of each bucket that has failures, and is down.
    fn down_buckets(&self) -> Vec<u64> {
        let starts = self.failed.buckets(&ALWAYS).map(|(at_s, _)| at_s);
        starts.filter(|at_s| self.is_down(*at_s)).collect()
    }

    /// Whether two consecutive down buckets belong to one outage.
    fn is_same_outage(&self, last_s: u64, next_s: u64) -> bool {
        let gap_max_s = if self.has_worked(last_s, next_s) { WORKING_S } else { SILENT_S };
        next_s - last_s <= gap_max_s
    }
}
