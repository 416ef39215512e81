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

/// The statistics that are kept for each rule as a whole.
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

        let not_sent = attempts.not_sent.sum(&time) + attempts.unclaimed.sum(&time);
        let all_reached_service = not_sent == 0;
        if all_reached_service && self.may_be_scanners(rule, attempts, &time) {
            return None;
        }

        // Gateways that cannot reach Latchkey report that under no rule's name, and only once they
        // reach it again. So such an outage is always over.
        let is_latchkey_outage = rule.is_empty();
        let is_latest = attempts.down_buckets.last() == Some(&last_s);
        let ongoing =
            !is_latchkey_outage && is_latest && attempts.goes_on(last_s, to_s, self.now_s);

        Some(Outage {
            rule: rule.to_owned(),
            from_s,
            to_s,
            ongoing,
            upstream_errors: attempts.upstream_errors.sum(&time),
            not_sent,
            first_executions: attempts.first_executions.sum(&time),
            re_executions: attempts.re_executions.sum(&time),
            over_budget: attempts.over_budget.sum(&time),
            ..Outage::default()
        })
    }

    /// Whether a few scanners, and no customers, may have got the service's errors within `time`.
    fn may_be_scanners(&self, rule: &str, attempts: &Attempts, time: &Range<u64>) -> bool {
        if !self.are_few(rule, &[UpstreamErrors], time) {
            return false;
        }

        // Attempts with a 5xx or without a response are an outage if nobody has succeeded meanwhile,
        // even if they all came from one unknown caller.
        let clients = self.rules_named(rule).flat_map(|rule| rule.clients.values());
        let faults: u64 = clients.map(|client| client.attempts_with_fault().sum(time)).sum();
        let whole_buckets = time.start + STEP_S..time.end.saturating_sub(STEP_S);
        let nobody_succeeded =
            !whole_buckets.is_empty() && attempts.successes.sum(&whole_buckets) == 0;
        faults < INCIDENT_MIN || !nobody_succeeded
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
        let total = |what| evidence.total(rule, &[what]);
        let first_executions = total(FirstExecutions);
        let re_executions = total(ReExecutions);
        let upstream_errors = total(UpstreamErrors);
        let not_sent = total(NotSent);
        let unclaimed = total(StateFailures);

        let executions = Series::sum_of([&first_executions, &re_executions]);
        let failed = Series::sum_of([&upstream_errors, &not_sent, &unclaimed]);
        let successes = Series::sum_of(evidence.rules_named(rule).map(|rule| &rule.successes));

        let mut down_buckets = Vec::new();
        for (at_s, failures) in failed.buckets(&ALWAYS) {
            let bucket = at_s..at_s + 1;
            if 2 * failures >= executions.sum(&bucket) {
                down_buckets.push(at_s);
            }
        }

        Self {
            first_executions,
            re_executions,
            over_budget: total(OverBudget),
            upstream_errors,
            not_sent,
            unclaimed,
            failed,
            completed: total(Completions),
            successes,
            down_buckets,
        }
    }

    /// Whether an outage goes on at `now_s`. Its last down bucket starts at `last_s`, and its
    /// failures end at `to_s`.
    fn goes_on(&self, last_s: u64, to_s: u64, now_s: u64) -> bool {
        // Executions of the last seconds may still fail.
        let since_last = last_s..(now_s + 1).saturating_sub(STEP_S);

        // While attempts keep failing, only a success ends it. After that, any answer does, and so
        // does a long silence.
        if self.failed.still_comes(now_s) {
            return !self.has_succeeded(&since_last);
        }
        !self.has_answered(&since_last) && now_s <= to_s + SILENT_S
    }

    /// Whether a bucket within `time` has a final outcome, and is not down. An attempt that has
    /// only begun shows nothing, because it may fail in the next bucket.
    fn has_answered(&self, time: &Range<u64>) -> bool {
        self.completed
            .buckets(time)
            .any(|(at_s, _)| self.down_buckets.binary_search(&at_s).is_err())
    }

    /// Whether the service has answered within `time`, and somebody has succeeded. `successes`
    /// alone could be misleading, because gateways can date a success a bucket too early.
    fn has_succeeded(&self, time: &Range<u64>) -> bool {
        self.has_answered(time) && self.successes.sum(time) > 0
    }

    /// Whether two consecutive down buckets belong to one outage.
    fn is_same_outage(&self, last_s: u64, next_s: u64) -> bool {
        let gap_s = next_s - last_s;
        if self.has_succeeded(&(last_s..next_s)) {
            return gap_s <= WORKING_S;
        }

        let just_before_next_s = next_s - 1;
        let is_usual_gap = self.failed.still_comes(just_before_next_s);
        gap_s <= SILENT_S || is_usual_gap
    }
}
