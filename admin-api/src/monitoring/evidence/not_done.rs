//! Finds, for the status page, a rule whose successes count as *not done*: as attempts without an
//! effect, so that each retry runs again.
//!
//! That happens if a proxy puts `Idempotency-Outcome: not_done` on every response. A response that
//! looks like a success and counts as not done is a *denied* success.

use latchkey_state::statistics::Statistic;

use super::Level;
use super::measures::ENOUGH;
use super::series::Series;
use super::summary::Failing;
use super::traffic::RuleTraffic;

/// One or two such responses can be a preview, or a form with a mistake.
const IN_A_ROW_MIN: u64 = 3;

/// Responses that look like successes, and count as not done.
pub(crate) struct DeniedSuccesses {
    pub(crate) level: Level,
    pub(crate) since_s: u64,
    pub(crate) responses: u64,
}

impl RuleTraffic {
    /// The rule's denied successes, if they are worth a line on the status page.
    ///
    /// `failing` is what the checks for failing payments have found. Denied successes count as
    /// failures there, and this line replaces theirs. So it is `None` if most of those failures
    /// have another cause.
    pub(crate) fn denied_successes(
        &self,
        failing: Option<&Failing<'_>>,
        now_s: u64,
    ) -> Option<DeniedSuccesses> {
        let denied = self.totals.get(&Statistic::NotDoneWithoutError)?;
        let streak = self.streak(denied, now_s);
        let Some(&Failing { level, since_s, failed, .. }) = failing else { return streak };

        let responses = denied.since(since_s);
        if 2 * responses < failed {
            return None;
        }
        if let Some(streak) = streak {
            return Some(DeniedSuccesses { level: streak.level.min(level), ..streak });
        }

        // There is no streak, so other requests succeed, as if only one of two proxies sent the
        // header. That matters only if a retry has run again.
        self.has_run_again(since_s).then_some(DeniedSuccesses { level, since_s, responses })
    }

    /// The `denied` successes after the last real one. `None` if they are too few, or if real
    /// successes have not stopped.
    fn streak(&self, denied: &Series, now_s: u64) -> Option<DeniedSuccesses> {
        let last_success_s = self.successes.last();
        let since_s = denied.first_from(last_success_s.map_or(0, |at_s| at_s + 1))?;
        let responses = denied.since(since_s);
        if responses < IN_A_ROW_MIN || !self.successes.has_stopped(now_s) {
            return None;
        }

        // Under a rule that has worked, a few retries may be one customer who corrects a form.
        let is_urgent =
            responses >= ENOUGH || last_success_s.is_none() && self.has_run_again(since_s);
        let level = if is_urgent { Level::Urgent } else { Level::Note };
        Some(DeniedSuccesses { level, since_s, responses })
    }

    fn has_run_again(&self, since_s: u64) -> bool {
        self.totals.get(&Statistic::ReExecutions).is_some_and(|retries| retries.since(since_s) > 0)
    }
}
