//! Prevents false alarms: finds whether a rule's errors have cost no customer a payment, as when the service
//! rate-limits a bot.

use std::ops::Range;

use latchkey_api::results::RequestResult;
use latchkey_state::statistics::Statistic;

use super::failing::{BOTS_MAX, FAILURES_MIN};
use super::series::{OVERDUE_GAPS, STEP_S, Series, USUAL_S, patience_s, reported_until, seconds};
use super::shift::growth;
use super::traffic::{Caller, RuleTraffic, Setback};

impl RuleTraffic {
    /// Whether the errors within `time` are those of callers that never succeeded, while others succeed.
    pub(crate) fn have_only_bots_failed(&self, time: &Range<u64>) -> bool {
        let Some(usual) =
            self.sure_successes.last().and(self.successes.usual(time.start + STEP_S, USUAL_S))
        else {
            return false;
        };
        let (mut all, mut of_known, mut of_strangers) = (0, 0, Vec::new());
        for (_, client, caller) in self.callers() {
            let errors = client
                .others
                .iter()
                .filter(|(what, _)| is_error(**what))
                .map(|(_, series)| series.sum(time));
            let errors = errors.sum::<u64>().max(client.failed_attempts.sum(time));
            all += errors;
            match caller {
                Caller::Known => of_known += errors,
                Caller::Stranger => of_strangers.push(errors),
                Caller::Shared => {}
            }
        }
        of_strangers.sort_unstable();
        let of_bots: u64 = of_strangers.iter().rev().take(BOTS_MAX).sum();
        of_known < FAILURES_MIN
            && 10 * of_known < all
            && (10 * of_bots >= 9 * all || self.have_successes_held(&usual, time))
    }

    /// Whether payments have gone on succeeding within `time`, as when each retry works.
    pub(crate) fn has_kept_succeeding(&self, time: &Range<u64>, now_s: u64) -> bool {
        let (successes, inner) = (
            &self.sure_successes,
            time.start + STEP_S..time.end.saturating_sub(STEP_S).min(reported_until(now_s)),
        );
        let usual = successes
            .usual(time.start + STEP_S, USUAL_S)
            .filter(|usual| successes.sum(usual) >= FAILURES_MIN);
        let is_unbroken = |usual: &Range<u64>| {
            successes.first_from(inner.start).is_some_and(|first_s| {
                first_s < inner.start + patience_s(1.0 / successes.rate(usual))
            })
        };
        usual.is_some_and(|usual| {
            4.0 * successes.rate(&inner) > 3.0 * successes.rate(&usual) && is_unbroken(&usual)
        })
    }

    /// [`Self::have_only_bots_failed`] for a run of this many `errors` that were stored since `since_s`.
    pub(crate) fn have_only_bots_been_refused(&self, errors: u64, since_s: u64) -> bool {
        let refusals = self.setbacks(|what| what == Statistic::RefusedByService);
        let buckets: Vec<_> =
            refusals.buckets(&(since_s..u64::MAX)).map(|(at_s, _)| at_s).collect();
        let wanted = errors.min(refusals.sum(&(since_s..u64::MAX)));
        let runs = buckets.iter().filter_map(|&from_s| {
            let last =
                buckets.partition_point(|to_s| refusals.sum(&(from_s..to_s + STEP_S)) < wanted);
            Some(from_s..from_s.max(*buckets.get(last)?) + STEP_S)
        });
        // Otherwise the run has another kind of response, such as a redirect.
        3 * wanted >= errors.min(300)
            && runs
                .min_by_key(|run| run.end - run.start)
                .is_some_and(|run| self.have_only_bots_failed(&run))
    }

    fn have_successes_held(&self, usual: &Range<u64>, time: &Range<u64>) -> bool {
        let errors = self.setbacks(is_error);
        let ran_before = errors.sum(usual) > 0
            && errors.sum(time) > 0
            && growth(&errors, usual, time) == 0.0
            && usual.end <= time.start;
        // Successes in the first and the last bucket may have come before and after the errors.
        let inner = time.start + STEP_S..time.end.saturating_sub(STEP_S);
        let expected = self.successes.rate(usual) * seconds(&inner);
        // A bot gets refusals. Unknown outcomes get no benefit of the doubt.
        let unknown = self.setbacks(|what| {
            matches!(what, Statistic::Unknown | Statistic::Result(RequestResult::OutcomeUnknown))
        });
        let has_stopped = self.successes.sum(&inner) == 0 && expected >= OVERDUE_GAPS;
        let may_be_chance = unknown.sum(time) == 0
            && self.successes.sum(usual) >= FAILURES_MIN
            && !has_stopped
            && !self.successes.is_surely_higher(usual, &inner);
        ran_before || may_be_chance || 3.0 * self.successes.sum(&inner) as f64 > 2.0 * expected
    }

    fn setbacks(&self, is_wanted: fn(Statistic) -> bool) -> Series {
        let all = self.clients.values().flat_map(|client| &client.others);
        Series::sum_of(all.filter(|(what, _)| is_wanted(**what)).map(|(_, series)| series))
    }
}

fn is_error(what: Statistic) -> bool {
    Setback::of(what).is_some_and(Setback::is_error)
}
