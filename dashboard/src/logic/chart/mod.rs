//! Charts: what is in them, as drawings and as tables.
//!
//! Both are markup that contains only numbers and fixed names. The table is for people who can't
//! see the drawing, or tell its colours apart.
//!
//! A chart crate such as `leptos-chartistry` would replace only the drawing. We would still need
//! the accessible tables.

mod axes;
mod draw;
mod kinds;
mod query;
mod table;

pub use axes::between;
pub use draw::drawing;
pub use kinds::{claim_latency, conflict_rate, errors, observed, outcomes, retries};
pub use query::{ChartQuery, DAY, WINDOWS};
pub use table::table;

use super::series::{OVER_MS, percent};
use super::time;

/// Turns a time in UTC into local time, both in s since 1970. Clocks change, so how far they are
/// apart depends on the time.
pub type ToLocal = fn(u64) -> u64;

/// What is in a chart.
#[derive(Clone, Debug, PartialEq)]
pub struct Chart {
    /// When the first point begins, in s since the Unix epoch.
    pub from_s: u64,
    /// How long each point is, in s.
    pub step_s: u64,
    /// How it is drawn.
    pub shape: Shape,
    /// What its numbers are.
    pub unit: Unit,
    /// The series. All have the same number of points.
    pub layers: Vec<Layer>,
}

/// A series of a chart.
#[derive(Clone, Debug, PartialEq)]
pub struct Layer {
    /// What it is called.
    pub name: &'static str,
    /// Its number among all series, from 1. So it has the same colour in every chart.
    pub number: u8,
    /// The value of each point, if it has one.
    pub values: Vec<Option<u64>>,
}

/// How a chart is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Stacked bars.
    Stacked,
    /// Lines.
    Lines,
}

/// What the numbers of a chart are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// How often something happened.
    Count,
    /// Shares, in thousandths.
    Part,
    /// Times, in ms.
    Ms,
}

// === impl Unit ===

impl Unit {
    /// A value, for people.
    #[must_use]
    pub fn text(self, value: u64) -> String {
        match self {
            Self::Count => time::count(value),
            Self::Part => percent(value),
            Self::Ms if value >= OVER_MS => "over 1 s".to_owned(),
            Self::Ms => format!("{value} ms"),
        }
    }
}

// === impl Chart ===

impl Chart {
    fn point_count(&self) -> usize {
        self.layers.first().map_or(0, |layer| layer.values.len())
    }

    /// The name of the time zone.
    fn zone(&self, to_local: ToLocal) -> &'static str {
        let points = self.point_count();
        let ends = [self.from_s, self.from_s + self.step_s * points as u64];
        // Only `to_local` knows the zone. If it moves neither end of the chart, the times are UTC.
        if ends.map(to_local) == ends { "UTC" } else { "local" }
    }

    /// Whether it is so long that a time of day does not name a point.
    fn has_days(&self) -> bool {
        let points = self.point_count();
        // `DAY` is in minutes, so `2 * DAY * 60` is two days in seconds.
        self.step_s >= 3_600 || self.step_s * points as u64 > 2 * DAY * 60
    }

    /// When a point begins.
    fn clock(&self, index: u64, to_local: ToLocal) -> String {
        let local_s = to_local(self.from_s + self.step_s * index);
        let clock = time::clock(local_s);
        if self.has_days() { format!("{} {clock}", time::day(local_s)) } else { clock }
    }

    /// The tooltip of a point: its time, and a line for each series whose value is above 0. `None`
    /// if there is no such series.
    fn point(&self, index: u64, to_local: ToLocal) -> Option<String> {
        let position = usize::try_from(index).ok()?;
        let mut lines = Vec::new();
        for layer in &self.layers {
            if let Some(&Some(value @ 1..)) = layer.values.get(position) {
                lines.push(format!("{}: {}", layer.name, self.unit.text(value)));
            }
        }
        if lines.is_empty() {
            return None;
        }

        let clock = self.clock(index, to_local);
        let zone = self.zone(to_local);
        Some(format!("{clock} {zone}\n{}", lines.join("\n")))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use latchkey_api::statistics::Sums;

    use super::*;
    use crate::logic::series::Points;

    pub(crate) fn points() -> Points {
        let sums = |first, conflicts| Sums {
            first_executions: first,
            succeeded: first,
            conflicts,
            results: [
                ("executed".into(), first),
                ("idempotency-request-in-progress".into(), conflicts),
            ]
            .into(),
            claim_ms: vec![first, 1],
            ..Sums::default()
        };
        Points { from_s: 1_800_000_000, step_s: 10, sums: vec![sums(3, 1), sums(0, 0), sums(8, 0)] }
    }

    #[test]
    fn every_request_is_in_the_outcomes_once() {
        let points = points();
        let chart = outcomes(&points);
        for (at, sums) in points.sums.iter().enumerate() {
            let all: u64 = chart.layers.iter().filter_map(|layer| layer.values[at]).sum();
            assert_eq!(all, sums.requests());
        }
    }

    #[test]
    fn points_without_requests_have_no_rate_and_no_latency() {
        let rates = conflict_rate(&points());
        assert_eq!(rates.layers[0].values[..2], [Some(250), None]);
        let times = claim_latency(&points());
        assert_eq!(times.layers[0].values, [Some(1), Some(2), Some(1)]);
    }

    #[test]
    fn latencies_above_the_last_bucket_are_drawn_and_labelled() {
        let mut slow = vec![0; 11];
        slow[10] = 1;
        let sums = Sums { claim_ms: slow, ..Sums::default() };
        let times = claim_latency(&Points { sums: vec![sums], ..points() });
        let value = times.layers[1].values[0].unwrap();
        assert_eq!(
            (times.unit.text(value), times.unit.text(1_000)),
            ("over 1 s".into(), "1000 ms".into())
        );
    }
}
