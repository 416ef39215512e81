//! Finds outages: the times in which at least half of a rule's attempts failed. The module
//! `failing` decides whether that needs a person.
//!
//! A [`Series`] counts requests in *buckets* of ten seconds ([`STEP_S`]). A bucket with that share
//! of failures is *down*.

use std::collections::BTreeSet;
use std::ops::Range;

use latchkey_api::outages::Outage;
use latchkey_state::statistics::Statistic::{
    self, Completions, FirstExecutions, NotSent, OverBudget, ReExecutions, StateFailures,
    UpstreamErrors,
};

use super::series::{ALWAYS, STEP_S, Series};
use super::{Evidence, INCIDENT_MIN};

/// The statistics that are kept for each rule as a whole. `Attempts::of_rule` relies on their
/// order.
pub(super) const TOTALS: [Statistic; 6] =
    [FirstExecutions, ReExecutions, OverBudget, UpstreamErrors, NotSent, StateFailures];

/// An outage goes on if the service works for at most this time in between.
const WORKING_S: u64 = 60;
/// It also goes on if the service gets no request for at most this time, or for as long as is usual
/// between its failures.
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
        attempts
            .down_buckets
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
        if not_sent == 0
            && self.are_few(rule, &[UpstreamErrors], &time)
            && !self.has_only_faults(rule, attempts, &time)
        {
            return None;
        }

        // Executions of the last seconds may still fail.
        let since_last = last_s..(self.now_s + 1).saturating_sub(STEP_S);
        let is_latest = attempts.down_buckets.last() == Some(&last_s);
        let keeps_failing = attempts.failed.still_comes(self.now_s);
        let goes_on = if keeps_failing {
            !attempts.has_succeeded(&since_last)
        } else {
            !attempts.has_answered(&since_last) && self.now_s <= to_s + SILENT_S
        };
        Some(Outage {
            rule: rule.to_owned(),
            from_s,
            to_s,
            // An empty rule means that gateways could not reach Latchkey. They report that only
            // when it is back, so such an outage is over.
            ongoing: !rule.is_empty() && is_latest && goes_on,
            upstream_errors: attempts.upstream_errors.sum(&time),
            not_sent,
            first_executions: attempts.first_executions.sum(&time),
            re_executions: attempts.re_executions.sum(&time),
            over_budget: attempts.over_budget.sum(&time),
            ..Outage::default()
        })
    }

    /// Whether nobody has succeeded within `time`, and enough attempts got a 5xx or no response.
    /// Each of them counts then, whoever has sent it.
    fn has_only_faults(&self, rule: &str, attempts: &Attempts, time: &Range<u64>) -> bool {
        let clients = self.rules_named(rule).flat_map(|rule| rule.clients.values());
        let faults: u64 = clients.map(|client| client.attempts_with_fault().sum(time)).sum();
        let whole_buckets = time.start + STEP_S..time.end.saturating_sub(STEP_S);
        faults >= INCIDENT_MIN
            && !whole_buckets.is_empty()
            && attempts.successes.sum(&whole_buckets) == 0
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
    /// The sum of `upstream_errors`, `not_sent` and `unclaimed`.
    failed: Series,
    /// Attempts with a final outcome: successes, but also declines and stored errors.
    completed: Series,
    successes: Series,
    /// The start of each bucket that is down.
    down_buckets: Vec<u64>,
}

impl Attempts {
    fn of_rule(evidence: &Evidence, rule: &str) -> Self {
        let [first_executions, re_executions, over_budget, upstream_errors, not_sent, unclaimed] =
            TOTALS.map(|what| evidence.total(rule, &[what]));
        let ran = Series::sum_of([&first_executions, &re_executions]);
        let failed = Series::sum_of([&upstream_errors, &not_sent, &unclaimed]);
        let completed = evidence.total(rule, &[Completions]);
        let successes = Series::sum_of(evidence.rules_named(rule).map(|rule| &rule.successes));

        let mut down_buckets = Vec::new();
        for (at_s, failures) in failed.buckets(&ALWAYS) {
            if 2 * failures >= ran.sum(&(at_s..at_s + 1)) {
                down_buckets.push(at_s);
            }
        }

        Self {
            first_executions,
            re_executions,
            over_budget,
            upstream_errors,
            not_sent,
            unclaimed,
            failed,
            completed,
            successes,
            down_buckets,
        }
    }

    /// Whether a bucket within `time` has a final outcome, and is not down. An attempt that has
    /// only begun shows nothing, because it may fail in the next bucket.
    fn has_answered(&self, time: &Range<u64>) -> bool {
        self.completed
            .buckets(time)
            .any(|(at_s, _)| self.down_buckets.binary_search(&at_s).is_err())
    }

    /// Gateways date a success by the start of their report, which can be a bucket too early. So
    /// the server's own count of outcomes says when the service has answered.
    fn has_succeeded(&self, time: &Range<u64>) -> bool {
        self.has_answered(time) && self.successes.sum(time) > 0
    }

    /// Whether two consecutive down buckets belong to one outage.
    fn is_same_outage(&self, last_s: u64, next_s: u64) -> bool {
        let gap_s = next_s - last_s;
        if self.has_succeeded(&(last_s..next_s)) {
            return gap_s <= WORKING_S;
        }
        gap_s <= SILENT_S || self.failed.still_comes(next_s - 1)
    }
}
