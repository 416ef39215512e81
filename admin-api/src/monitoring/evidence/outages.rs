//! Finds outages: the times in which at least half of a rule's attempts failed. The module
//! `failing` decides whether that needs a person.
//!
//! A [`Series`] counts requests in *buckets* of ten seconds ([`STEP_S`]). A bucket with that share
//! of failures is *down*.
//!
//! Only a success ends an outage. If clients give up before that, the outage is *quiet*.

use std::collections::BTreeSet;
use std::ops::Range;

use latchkey_api::outages::Outage;
use latchkey_state::statistics::Statistic::{
    self, Completions, FirstExecutions, NotSent, ObservedSucceeded, OverBudget, ReExecutions,
    StateFailures, UpstreamErrors,
};

use super::series::{ALWAYS, STEP_S, Series};
use super::{Evidence, INCIDENT_MIN};

/// An outage goes on if the service works for at most this time in between.
const WORKING_S: u64 = 60;
/// Failures belong together if no request comes in between for at most this time, or for as long as
/// is usual between them.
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

        let mut outages = Vec::new();
        let mut down_buckets = Vec::new();
        for &next_s in &attempts.down_buckets {
            if !self.continues(rule, &attempts, &down_buckets, next_s) {
                outages.extend(self.outage(rule, &attempts, &down_buckets));
                down_buckets.clear();
            }
            down_buckets.push(next_s);
        }
        outages.extend(self.outage(rule, &attempts, &down_buckets));
        outages
    }

    /// Whether the down bucket at `next_s` belongs to the earlier `down_buckets`.
    fn continues(
        &self,
        rule: &str,
        attempts: &Attempts,
        down_buckets: &[u64],
        next_s: u64,
    ) -> bool {
        let (Some(&first_s), Some(&last_s)) = (down_buckets.first(), down_buckets.last()) else {
            return true;
        };

        let gap_s = next_s - last_s;
        if gap_s <= WORKING_S {
            return true;
        }
        if attempts.has_worked(&(last_s..next_s)) {
            return false;
        }

        // With little traffic, one failure makes a bucket down although it has a success. The few
        // failures before that success are no part of a later outage, unless they had successes
        // among them too: then the service has failed in part all along.
        let is_outage = || self.outage(rule, attempts, down_buckets).is_some();
        let has_success = |time| attempts.successes.sum(&time) > 0;
        // Gateways can date a success a bucket too early.
        let (start_s, end_s) = (first_s.saturating_sub(STEP_S), last_s + STEP_S);
        if has_success(end_s..next_s + STEP_S) && !has_success(start_s..end_s) && !is_outage() {
            return false;
        }

        let just_before_next_s = next_s - 1;
        if gap_s <= SILENT_S || attempts.failed.still_comes(just_before_next_s) {
            return true;
        }

        // No silence ends an outage. But one failure in the night does not begin the outage of the
        // next morning.
        is_outage() && !is_latchkey(rule)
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

        // Executions of the last seconds may still fail.
        let since_last = last_s..(self.now_s + 1).saturating_sub(STEP_S);
        let is_latest = attempts.down_buckets.last() == Some(&last_s);
        let ongoing = is_latest && !attempts.has_worked(&since_last) && !is_latchkey(rule);

        Some(Outage {
            rule: rule.to_owned(),
            from_s,
            to_s,
            ongoing,
            is_quiet: ongoing && !attempts.failed.still_comes(self.now_s),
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

/// Whether the failures under `rule` are Latchkey's own. Gateways report those under no rule's name,
/// and only once they reach Latchkey again. So such an outage is always over.
const fn is_latchkey(rule: &str) -> bool {
    rule.is_empty()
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
    /// Attempts with a final outcome: successes, but also declines and stored errors. It includes
    /// observed successes, because a rule can switch to observing during an outage.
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
            completed: evidence.total(rule, &[Completions, ObservedSucceeded]),
            successes,
            down_buckets,
        }
    }

    fn is_down(&self, bucket_s: u64) -> bool {
        self.down_buckets.binary_search(&bucket_s).is_ok()
    }

    /// Whether somebody has succeeded within `time`, and a bucket with a final outcome is not down.
    ///
    /// `successes` alone could be misleading, because gateways can date a success a bucket too
    /// early. An attempt that has only begun shows nothing, because it may fail in the next bucket.
    fn has_worked(&self, time: &Range<u64>) -> bool {
        let has_answered = self.completed.buckets(time).any(|(at_s, _)| !self.is_down(at_s));
        has_answered && self.successes.sum(time) > 0
    }
}
