//! The table, and whether the budget held.

use std::fmt;

use super::timeline::{Second, Timeline};
use super::{Case, MIN_PER_S, OutagePlan, RATIO, WINDOW_S, picture};

/// The service has recovered when it serves this share of its earlier rate.
const WELL: f64 = 0.9;

/// It must keep that rate for this many seconds.
const WELL_S: usize = 3;

/// The results of all runs.
pub struct Outage {
    plan: OutagePlan,
    rows: Vec<Row>,
}

/// The result of one run.
pub(super) struct Row {
    pub(super) case: Case,
    pub(super) seconds: Vec<Second>,
}

/// The figures of one phase of a run.
struct Phase {
    seconds: u32,
    sum: Second,
}

// === impl Outage ===

impl Outage {
    pub(super) fn new(plan: OutagePlan, played: Vec<(Case, Timeline)>) -> Self {
        let rows = played.into_iter().map(|(case, it)| Row { case, seconds: it.seconds() });
        Self { plan, rows: rows.collect() }
    }

    /// The results as SVG.
    #[must_use]
    pub fn picture(&self) -> String {
        picture::draw(self.plan, &self.rows)
    }

    /// Violations of the budget: windows with more re-executions than their first executions allow.
    #[must_use]
    pub fn broken(&self) -> Vec<String> {
        let with_budget = self.rows.iter().filter(|row| row.case.budget);
        with_budget.filter_map(|row| Some((row, row.over_budget()?))).map(describe).collect()
    }
}

fn describe((row, (at, again, allowed)): (&Row, (usize, u64, u64))) -> String {
    format!(
        "clients that retry {}: {again} re-executions in a window that begins at {at} s, where \
         the budget allows {allowed}",
        row.case.clients()
    )
}

impl Row {
    fn phase(&self, from: u32, to: u32) -> Phase {
        let seconds = self.seconds.get(from as usize..to as usize).unwrap_or_default();
        Phase { seconds: to - from, sum: Second::sum(seconds) }
    }

    /// The seconds from `up_s` until the service has recovered, or `None` if it never does.
    fn recovered_after_s(&self, plan: OutagePlan) -> Option<usize> {
        let before = self.phase(0, plan.before_s);
        let well = before.per_s(before.sum.served) * WELL;
        let after = self.seconds.get(plan.up_s() as usize..).unwrap_or_default();
        after.windows(WELL_S).position(|all| all.iter().all(|it| it.served as f64 >= well))
    }

    /// The first window over the budget, its re-executions, and its limit.
    ///
    /// The budget's window moves in tenths, which do not start with our seconds. So this compares
    /// the re-executions of nine seconds with the first executions of eleven.
    fn over_budget(&self) -> Option<(usize, u64, u64)> {
        let window = WINDOW_S as usize - 1;
        let ends = 1..=self.seconds.len();
        ends.filter(|end| self.seconds[end - 1].again > 0)
            .map(|end| (end.saturating_sub(window), end))
            .map(|(from, end)| {
                let again = Second::sum(&self.seconds[from..end]).again;
                let firsts = Second::sum(&self.seconds[from.saturating_sub(2)..end]).firsts;
                let allowed = (RATIO * firsts as f64) as u64 + u64::from(MIN_PER_S * WINDOW_S);
                (from, again, allowed)
            })
            .find(|(_, again, allowed)| again > allowed)
    }
}

impl Phase {
    fn per_s(&self, count: u64) -> f64 {
        count as f64 / f64::from(self.seconds.max(1))
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let OutagePlan { clients, before_s, down_s, after_s } = self.plan;
        writeln!(
            formatter,
            "{clients} clients. The upstream is up for {before_s} s, down for {down_s} s, and up \
             again for {after_s} s\n"
        )?;
        writeln!(
            formatter,
            "| clients retry | budget | before: first/s | down: first/s | again/s | after: first/s \
             | again/s | load ÷ first | served/s | recovers after | given up | unpaid |\n\
             |---|---|{}",
            "---:|".repeat(10)
        )?;
        for row in &self.rows {
            row.write(self.plan, formatter)?;
        }
        Ok(())
    }
}

impl Row {
    fn write(&self, plan: OutagePlan, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let before = self.phase(0, plan.before_s);
        let down = self.phase(plan.before_s, plan.up_s());
        let after = self.phase(plan.up_s(), plan.whole_s());
        let load = after.sum.executions() as f64 / after.sum.firsts.max(1) as f64;
        let recovered =
            self.recovered_after_s(plan).map_or("never".to_owned(), |s| format!("{s} s"));
        let all = Second::sum(&self.seconds);
        writeln!(
            formatter,
            "| {} | {} | {:.0} | {:.0} | {:.0} | {:.0} | {:.0} | {load:.2} | {:.0} | {recovered} | {} | {} |",
            self.case.clients(),
            self.case.budget(),
            before.per_s(before.sum.firsts),
            down.per_s(down.sum.firsts),
            down.per_s(down.sum.again),
            after.per_s(after.sum.firsts),
            after.per_s(after.sum.again),
            after.per_s(after.sum.served),
            all.given_up,
            (all.firsts - all.given_up).saturating_sub(all.served),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{Outage, Row};
    use crate::bench::outage::timeline::Second;
    use crate::bench::outage::{Case, Manner, OutagePlan};

    const PLAN: OutagePlan = OutagePlan { clients: 20, before_s: 10, down_s: 5, after_s: 15 };

    fn row(budget: bool, again: u64, served_again_at: usize) -> Row {
        let down = 10..15;
        let seconds = (0..30).map(|at| Second {
            firsts: 100,
            again: if at < 10 { 0 } else { again },
            served: if down.contains(&at) || (15..served_again_at).contains(&at) { 0 } else { 100 },
            over_budget: 0,
            given_up: 0,
        });
        let case = Case { manner: Manner::AtOnce, budget };
        Row { case, seconds: seconds.collect() }
    }

    #[test]
    fn only_executions_over_the_budget_are_reported() {
        let kept = Outage { plan: PLAN, rows: vec![row(true, 11, 15), row(false, 1_000, 40)] };
        assert!(kept.broken().is_empty(), "{:?}", kept.broken());
        let broken = Outage { plan: PLAN, rows: vec![row(true, 15, 15)] };
        assert_eq!(broken.broken().len(), 1);
    }

    #[test]
    fn the_service_has_recovered_when_it_serves_as_before() {
        assert_eq!(row(true, 11, 15).recovered_after_s(PLAN), Some(0));
        assert_eq!(row(true, 11, 19).recovered_after_s(PLAN), Some(4));
        assert_eq!(row(true, 11, 40).recovered_after_s(PLAN), None);
    }

    #[test]
    fn the_table_and_the_picture_show_every_row() {
        let outage = Outage { plan: PLAN, rows: vec![row(true, 11, 15), row(false, 1_000, 40)] };
        let table = outage.to_string();
        assert!(
            table.contains(
                "| at once | on | 100 | 100 | 11 | 100 | 11 | 1.11 | 100 | 0 s | 0 | 500 |"
            ),
            "{table}"
        );
        assert!(table.contains("| never | 0 | 2000 |"), "{table}");
        let picture = outage.picture();
        assert_eq!(picture.matches("<polygon").count(), 4, "{picture}");
    }
}
