//! Finds a rule whose successes count as not done, so that each retry runs again. That happens if a
//! proxy puts `Idempotency-Outcome: not_done` on every response.

use latchkey_state::statistics::Statistic;

use super::Level;
use super::failing::Failing;
use super::traffic::RuleTraffic;

/// One or two such responses can be a preview, or a form with a mistake.
const IN_A_ROW_MIN: u64 = 3;

/// Responses without an error that all count as not done, with no success between them.
pub(crate) struct NotDoneStreak {
    pub(crate) level: Level,
    pub(crate) since_s: u64,
    pub(crate) responses: u64,
}

impl RuleTraffic {
    /// A streak explains the rule's `failing` requests, and takes their place. So there is none if
    /// most of them have another cause.
    pub(crate) fn not_done_streak(
        &self,
        failing: Option<&Failing<'_>>,
        now_s: u64,
    ) -> Option<NotDoneStreak> {
        let not_done = self.totals.get(&Statistic::NotDoneWithoutError)?;
        let last_success_s = self.successes.last();
        let since_s = not_done.first_from(last_success_s.map_or(0, |at_s| at_s + 1))?;
        let responses = not_done.since(since_s);
        if responses < IN_A_ROW_MIN || !self.successes.has_stopped(now_s) {
            return None;
        }
        if failing.is_some_and(|failing| 2 * not_done.since(failing.since_s) < failing.failed) {
            return None;
        }

        let retries = self.totals.get(&Statistic::ReExecutions);
        let has_run_again = retries.is_some_and(|retries| retries.since(since_s) > 0);
        let level = if has_run_again && last_success_s.is_none() {
            Level::Urgent
        } else {
            failing.map_or(Level::Note, |failing| failing.level)
        };
        Some(NotDoneStreak { level, since_s, responses })
    }
}
