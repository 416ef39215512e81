//! Finds outages in the statistics of one rule.

use latchkey_api::outages::Outage;
use latchkey_state::statistics::{Statistic, Width};

const STEP_S: u64 = Width::TenSeconds.seconds();

/// Fewer failures are no outage.
const FAILURES_MIN: u64 = 10;

/// An outage goes on if the service works for less than this, or gets no request for less than that.
const WORKING_S: u64 = 60;
const SILENT_S: u64 = 5 * 60;

/// What happened under a rule within ten seconds, or within a longer time without failures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Point {
    pub(super) at_s: u64,
    first_executions: u64,
    re_executions: u64,
    over_budget: u64,
    upstream_errors: u64,
    not_sent: u64,
    /// Requests that could not claim their key.
    unclaimed: u64,
}

impl Point {
    pub(super) fn add(&mut self, what: Statistic, n: u64) {
        let numbers = [
            (Statistic::FirstExecutions, &mut self.first_executions),
            (Statistic::ReExecutions, &mut self.re_executions),
            (Statistic::OverBudget, &mut self.over_budget),
            (Statistic::UpstreamErrors, &mut self.upstream_errors),
            (Statistic::NotSent, &mut self.not_sent),
            (Statistic::StateFailures, &mut self.unclaimed),
        ];
        numbers.into_iter().filter(|(it, _)| *it == what).for_each(|(_, number)| *number += n);
    }

    pub(super) const fn join(mut self, other: &Self) -> Self {
        self.first_executions += other.first_executions;
        self.re_executions += other.re_executions;
        self.over_budget += other.over_budget;
        self.upstream_errors += other.upstream_errors;
        self.not_sent += other.not_sent;
        self.unclaimed += other.unclaimed;
        self
    }

    pub(super) const fn failed(&self) -> u64 {
        self.upstream_errors + self.not_sent + self.unclaimed
    }

    const fn is_down(&self) -> bool {
        self.failed() > 0 && 2 * self.failed() >= self.first_executions + self.re_executions
    }

    const fn is_up(&self) -> bool {
        !self.is_down() && self.first_executions + self.re_executions > 0
    }
}

/// The outages in `points`, which are in their order.
pub(super) fn outages(rule: &str, points: &[Point], now_s: u64) -> Vec<Outage> {
    let down: Vec<_> = (0..points.len()).filter(|at| points[*at].is_down()).collect();
    let goes_on = |before: &usize, next: &usize| {
        let has_worked = points[*before..*next].iter().any(Point::is_up);
        points[*next].at_s - points[*before].at_s <= if has_worked { WORKING_S } else { SILENT_S }
    };
    let outage = |run: &[usize]| {
        let (first, last) = (*run.first()?, *run.last()?);
        // It began and ended in the middle of ten seconds.
        let is_edge = |edge: usize, of: usize| {
            let is_next = |it: &Point| it.at_s.abs_diff(points[of].at_s) == STEP_S;
            usize::from(points.get(edge).is_some_and(|it| it.failed() > 0 && is_next(it)))
        };
        let within =
            &points[first - is_edge(first.wrapping_sub(1), first)..=last + is_edge(last + 1, last)];
        let all = within.iter().fold(Point::default(), Point::join);
        let to_s = within.last()?.at_s + STEP_S;
        // Executions of the last seconds may still fail.
        let has_ended = points[last..].iter().any(|it| it.is_up() && it.at_s + STEP_S <= now_s);
        (all.failed() >= FAILURES_MIN).then(|| Outage {
            rule: rule.to_owned(),
            from_s: within[0].at_s,
            to_s,
            ongoing: !rule.is_empty() && !has_ended && now_s <= to_s + SILENT_S,
            upstream_errors: all.upstream_errors,
            not_sent: all.not_sent + all.unclaimed,
            first_executions: all.first_executions,
            re_executions: all.re_executions,
            over_budget: all.over_budget,
            ..Outage::default()
        })
    };
    down.chunk_by(goes_on).filter_map(outage).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is ten seconds: failures of 20 executions in base 36, or `.` without any.
    fn found(seconds: &str) -> Vec<(u64, u64, u64, bool)> {
        let point = |(step, failed): (u64, char)| {
            let upstream_errors = failed.to_digit(36)?.into();
            Some(Point {
                at_s: 10 * step,
                first_executions: 20,
                upstream_errors,
                ..Point::default()
            })
        };
        let points: Vec<_> = (0..).zip(seconds.chars()).filter_map(point).collect();
        let found = outages("orders", &points, 10 * seconds.len() as u64);
        found.iter().map(|it| (it.from_s, it.to_s, it.upstream_errors, it.ongoing)).collect()
    }

    #[test]
    fn an_outage_has_all_its_failures_and_ends_when_the_upstream_works() {
        assert_eq!(found("03kkk200"), [(10, 60, 65, false)]);
        assert_eq!(found("0kk.."), [(10, 30, 40, true)]);
    }

    #[test]
    fn a_short_recovery_or_a_pause_does_not_split_an_outage() {
        assert_eq!(found("kk00kk..........k0"), [(0, 170, 100, false)]);
        assert_eq!(found("kk000000kk0").len(), 2);
    }

    #[test]
    fn some_errors_all_the_time_are_no_outage() {
        assert_eq!(found("1920391"), []);
    }
}
