//! Detects *runs* (bursts) of one error status among the results that a server stores for a rule.
//! So operators hear of these errors before any retry gets them replayed.
//!
//! Each error adds two points, and each other result takes one away. With 20 points, the errors are
//! a run. So ten errors in a row make a run, and so do twenty among forty results. A status that
//! fewer than a third of the results have does not.

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::time::StoreTime;

const POINTS_OF_ERROR: u32 = 2;
const POINTS_OF_RUN: u32 = 20;

/// Caps the score that detects a burst of one error status. Each other result subtracts a point, so
/// even a long burst ends within this many other results.
const POINTS_MAX: u32 = 40;

/// The longest gap between two errors of one burst.
pub(super) const GAP_MAX: Duration = Duration::from_hours(1);

/// The most pairs of a rule and a status that are watched for error bursts at once.
const WATCHED_MAX: usize = 256;

/// The score of one error status under one rule. It is dropped when its points reach 0.
#[derive(Debug, Default)]
struct Watched {
    points: u32,
    /// The errors that have not been reported as part of a burst yet.
    uncounted: u64,
    last_at: StoreTime,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RuleStatus {
    namespace: String,
    rule: String,
    status: u16,
}

/// Detects bursts among the errors that this server has recently stored, by namespace, rule and
/// status.
#[derive(Debug, Default)]
pub(super) struct ErrorRuns(BTreeMap<RuleStatus, Watched>);

impl ErrorRuns {
    /// Tracks a stored outcome of `rule`, with its status if it is an `error`. Returns how many
    /// errors newly count as part of an error burst.
    pub(super) fn note(
        &mut self,
        namespace: &str,
        rule: &str,
        error: Option<u16>,
        now: StoreTime,
    ) -> u64 {
        // This result takes a point from each other status of its rule. Stop watching a status that
        // has no points left, or whose last error was long ago.
        self.0.retain(|key, watched| {
            let is_same_rule = key.namespace == namespace && key.rule == rule;
            if is_same_rule && Some(key.status) != error {
                watched.points -= 1;
            }
            watched.points > 0 && now.since(watched.last_at) <= GAP_MAX
        });

        let Some(status) = error else { return 0 };
        let key = RuleStatus { namespace: namespace.to_owned(), rule: rule.to_owned(), status };
        if self.0.len() >= WATCHED_MAX && !self.0.contains_key(&key) {
            return 0;
        }

        let watched = self.0.entry(key).or_default();
        watched.points = (watched.points + POINTS_OF_ERROR).min(POINTS_MAX);
        watched.uncounted += 1;
        watched.last_at = now;

        if watched.points >= POINTS_OF_RUN { std::mem::take(&mut watched.uncounted) } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many errors in `results` are part of a burst, if `x` is a 405 and `.` a success.
    fn in_runs(results: &str) -> u64 {
        let mut runs = ErrorRuns::default();
        let error = |result: char| (result == 'x').then_some(405);
        results.chars().map(|it| runs.note("shop", "payments", error(it), StoreTime(1))).sum()
    }

    #[test]
    fn errors_are_a_burst_only_if_they_are_many_and_over_a_third_of_the_results() {
        assert_eq!(in_runs(&"x".repeat(9)), 0);
        assert_eq!(in_runs(&format!("x...{}....", "x".repeat(25))), 25);
        assert_eq!(in_runs(&"x.".repeat(30)), 30);
        assert_eq!(in_runs(&"xx.....".repeat(1_000)), 0);
    }
}
