//! The axes of a chart: positions and labels.

use std::fmt::Write as _;
use std::ops::Range;

use super::{Chart, Shape, ToLocal};
use crate::logic::time;

/// The height, and the least width, in CSS pixels.
pub(super) const HEIGHT: u64 = 200;
const WIDTH_MIN: u32 = 240;
/// Where the plot begins and ends: next to it are the labels.
const LEFT: u64 = 56;
const RIGHT_MARGIN: u64 = 8;
pub(super) const TOP: u64 = 10;
pub(super) const BOTTOM: u64 = 174;

/// The most grid lines above the base line. The scale also reaches at least this value, so that a
/// single request does not look like a peak.
const LINES_MAX: u64 = 4;

/// The width that a time label needs, in pixels.
const TIME_WIDTH: u64 = 56;
/// The possible distances between time labels, in s.
const TIMES_S: [u64; 15] = [
    10,
    30,
    60,
    120,
    300,
    600,
    1_800,
    3_600,
    7_200,
    10_800,
    21_600,
    43_200,
    DAY_S,
    2 * DAY_S,
    5 * DAY_S,
];
const DAY_S: u64 = 86_400;

/// The plot of a chart. All in whole pixels, which are sharp.
#[derive(Clone, Copy)]
pub(super) struct Plot {
    pub(super) width: u64,
    /// How many points there are from left to right.
    pub(super) points: u64,
    /// The difference in value between two grid lines.
    step: u64,
    /// The value at the highest grid line.
    top: u64,
}

// === impl Plot ===

impl Plot {
    /// The plot in a drawing of this width.
    pub(super) fn new(chart: &Chart, width: u32) -> Self {
        let points = chart.point_count();
        let highest = (0..points).map(|index| height_at(chart, index)).max().unwrap_or(0);
        let highest = highest.max(LINES_MAX);

        let step = step(highest);
        let top = highest.div_ceil(step).saturating_mul(step);
        Self { width: width.max(WIDTH_MIN).into(), points: points as u64, step, top }
    }

    const fn right(self) -> u64 {
        self.width - RIGHT_MARGIN
    }

    /// The left edge of a point.
    pub(super) const fn x(self, index: u64) -> u64 {
        let points = if self.points == 0 { 1 } else { self.points };
        LEFT + (self.right() - LEFT) * index / points
    }

    /// The y position of `value`, to the nearest pixel. It computes half pixels, and then rounds.
    pub(super) const fn y(self, value: u64) -> u64 {
        BOTTOM - (value.saturating_mul(2 * (BOTTOM - TOP)) / self.top).div_ceil(2)
    }

    /// Draws the horizontal grid lines, each with its value.
    pub(super) fn scale(self, svg: &mut String, chart: &Chart) {
        let right = self.right();
        let label_x = LEFT - 8;

        for line in 0..=self.top / self.step {
            let value = line * self.step;
            let text = chart.unit.text(value);
            let y = self.y(value);
            let label_y = y + 4;
            let _ = write!(svg, r#"<path class="grid" d="M{LEFT} {y}H{right}"/>"#);
            let _ = write!(svg, r#"<text class="y" x="{label_x}" y="{label_y}">{text}</text>"#);
        }
    }

    /// Draws round local times or days below the plot, far enough apart for their labels to fit.
    pub(super) fn times(self, svg: &mut String, chart: &Chart, to_local: ToLocal) {
        let length_s = chart.step_s * self.points;
        let width = self.right() - LEFT;
        let apart_s = label_distance_s(length_s, width);

        let zone = chart.zone(to_local);
        let zone_x = LEFT - 28;
        let y = BOTTOM + 18;
        let _ = write!(svg, r#"<text class="y" x="{zone_x}" y="{y}">{zone}</text>"#);

        let every_s = candidate_distance_s(apart_s);
        let first_s = chart.from_s.next_multiple_of(every_s);
        let every_s = usize::try_from(every_s).unwrap_or(60);
        for at_s in (first_s..chart.from_s + length_s).step_by(every_s) {
            let local_s = to_local(at_s);
            if local_s.is_multiple_of(apart_s) {
                let x = LEFT + width * (at_s - chart.from_s) / length_s;
                let text = time_label(chart, local_s, apart_s);
                let _ = write!(svg, r#"<text class="x" x="{x}" y="{y}">{text}</text>"#);
            }
        }
    }
}

/// The highest value that the chart draws for a point.
fn height_at(chart: &Chart, index: usize) -> u64 {
    let values = chart.layers.iter().filter_map(|layer| layer.values.get(index)?.as_ref());
    match chart.shape {
        Shape::Stacked => values.sum(),
        Shape::Lines => values.max().copied().unwrap_or(0),
    }
}

/// The shortest round time between two labels at which they fit, in a plot that is `width` pixels
/// wide and covers `length_s`.
fn label_distance_s(length_s: u64, width: u64) -> u64 {
    for apart_s in TIMES_S {
        if width * apart_s >= TIME_WIDTH * length_s {
            return apart_s;
        }
    }
    10 * DAY_S
}

/// The step between the times that are tested for a label, if labels are `apart_s` apart.
///
/// Labels belong at round local times, and these shift if clocks change within the chart. Zones
/// differ by multiples of 15 minutes, so for labels an hour or more apart, that step is enough.
fn candidate_distance_s(apart_s: u64) -> u64 {
    if apart_s >= 3_600 { 900 } else { apart_s.min(60) }
}

/// The day at midnight of a long chart. Otherwise the time, with seconds only if labels need them.
fn time_label(chart: &Chart, local_s: u64, apart_s: u64) -> String {
    if chart.has_days() && local_s.is_multiple_of(DAY_S) {
        return time::day(local_s);
    }

    let mut clock = time::clock(local_s);
    if apart_s >= 60 {
        clock.truncate("00:00".len());
    }
    clock
}

/// The difference between grid lines: the smallest of 1, 2, 5, 10, … that reaches `highest` in
/// [`LINES_MAX`] steps.
fn step(highest: u64) -> u64 {
    let mut power = 1_u64;
    while power.saturating_mul(5 * LINES_MAX) < highest {
        power = power.saturating_mul(10);
    }
    let steps = [1, 2, 5].map(|step| power.saturating_mul(step));
    steps.into_iter().find(|step| step.saturating_mul(LINES_MAX) >= highest).unwrap_or(u64::MAX)
}

/// The time of the points between two x positions in a drawing of this width, in s since the Unix
/// epoch.
#[must_use]
pub fn between(chart: &Chart, width: u32, (from, to): (u32, u32)) -> Range<u64> {
    let plot = Plot::new(chart, width);
    let plot_width = plot.right() - LEFT;
    let offset = |x: u32| u64::from(x).clamp(LEFT, plot.right()) - LEFT;

    let first_point = offset(from.min(to)) * plot.points / plot_width;
    let end_point = (offset(from.max(to)) * plot.points).div_ceil(plot_width);

    let start_s = |point| chart.from_s + chart.step_s * point;
    start_s(first_point)..start_s(end_point)
}

#[cfg(test)]
mod tests {
    use super::super::tests::points;
    use super::super::{Layer, drawing, outcomes};
    use super::*;

    /// 15 minutes from 08:00:50 on, unless changed.
    fn chart(step_s: u64, points_number: usize) -> Chart {
        let layers = vec![Layer { name: "n", number: 1, values: vec![Some(1); points_number] }];
        Chart { from_s: 1_800_000_050, step_s, layers, ..outcomes(&points()) }
    }

    fn times(chart: &Chart, width: u32, to_local: ToLocal) -> Vec<String> {
        let svg = drawing(chart, to_local, "out", "Outcomes", width);
        let labels = svg.split("class=\"x\"").skip(1);
        labels.filter_map(|it| it.split(['>', '<']).nth(1)).map(str::to_owned).collect()
    }

    #[test]
    fn scales_have_few_lines_at_round_numbers() {
        let ends = [4, 5, 8, 11, 20, 21, 420, 1_000_000].map(|highest| (step(highest), highest));
        let steps = [1, 2, 2, 5, 5, 10, 200, 500_000];
        assert_eq!(ends.map(|(step, _)| step), steps);
        for (step, highest) in ends {
            assert!((2..=LINES_MAX).contains(&highest.div_ceil(step)), "{highest} by {step}");
        }
        assert!(step(u64::MAX) > 0);
    }

    #[test]
    fn times_are_round_and_apart() {
        let utc = |at_s| at_s;
        assert_eq!(
            times(&chart(10, 90), 640, utc),
            ["08:02", "08:04", "08:06", "08:08", "08:10", "08:12", "08:14"]
        );
        assert_eq!(times(&chart(10, 90), 300, utc), ["08:05", "08:10", "08:15"]);
        assert_eq!(times(&chart(720, 120), 300, utc), ["12:00", "18:00", "00:00", "06:00"]);
        assert_eq!(times(&chart(10, 2), 300, utc), ["08:00:50", "08:01:00"]);
    }

    #[test]
    fn a_week_and_a_month_have_days() {
        let utc = |at_s| at_s;
        assert_eq!(times(&chart(7_200, 84), 300, utc), ["Jan 16", "Jan 18", "Jan 20", "Jan 22"]);
        assert_eq!(times(&chart(21_600, 120), 300, utc).len(), 3);
        assert!(
            drawing(&chart(7_200, 84), utc, "out", "Outcomes", 300)
                .contains("<title>Jan 15 08:00:50 UTC")
        );
    }

    #[test]
    fn times_follow_the_clocks_when_they_change() {
        // Summer time ends at 09:00 UTC: 10:59 is followed by 10:00.
        let to_local = |at_s| at_s + if at_s < 1_800_003_600 { 7_200 } else { 3_600 };
        let chart = Chart { from_s: 1_800_000_000, ..chart(60, 120) };
        let hours = ["10:00", "10:30", "10:00", "10:30"];
        assert_eq!(times(&chart, 300, to_local), hours);
        let svg = drawing(&chart, to_local, "out", "Outcomes", 640);
        assert!(svg.contains("<title>10:59:00 local") && !svg.contains("11:00:00"), "{svg}");
    }

    #[test]
    fn a_part_of_a_drawing_is_the_time_of_its_points() {
        let chart = chart(10, 90);
        let from_s = chart.from_s;
        // A point is 6.4 pixels wide.
        assert_eq!(between(&chart, 640, (56 + 65, 56 + 127)), from_s + 100..from_s + 200);
        assert_eq!(between(&chart, 640, (56 + 127, 56 + 65)), from_s + 100..from_s + 200);
        assert_eq!(between(&chart, 640, (0, 9_000)), from_s..from_s + 900);
    }
}
