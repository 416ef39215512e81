//! Turns the server's statistics into the points of the dashboard's charts.
//!
//! The statistics have *spans*, each with the sums of `width_s` seconds, and *wholes*, with the
//! sums of the whole time window.
//!
//! The server omits empty spans, so they become zeros here. In a long window, several spans make
//! one point, so that the points fit the chart.

use latchkey_api::latency::{BOUNDS_MS, percentile};
use latchkey_api::statistics::{Statistics, Sums, Whole};

mod shares;

pub use shares::{percent, rate, share};

/// How long a span may wait for its `results`, which gateways report later, in s.
const REPORT_DELAY_S: u64 = 30;

/// The most points of a chart: with a width of a few pixels each.
pub const POINTS_MAX: u64 = 120;

/// The value shown for latencies above the last bucket.
pub const OVER_MS: u64 = 1_500;

/// The window, in points.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Points {
    /// When the first begins, in s since the Unix epoch.
    pub from_s: u64,
    /// How long each is, in s.
    pub step_s: u64,
    /// What happened within each.
    pub sums: Vec<Sums>,
}

/// How far back new statistics are fetched again, in s: servers may report late.
const FETCHED_AGAIN_S: u64 = 120;

/// The start of the spans to fetch, for a page that has `before`.
#[must_use]
pub fn new_from_s(before: &Statistics) -> u64 {
    // The last span still grows, and the one before it can get late reports.
    before.to_s.saturating_sub(FETCHED_AGAIN_S.max(2 * before.width_s))
}

/// Adds the spans in `before` to a response that only has those from [`new_from_s`] on.
pub fn add_earlier(now: &mut Statistics, before: Statistics) {
    let known = now.from_s..new_from_s(&before);
    let earlier = before.spans.into_iter().filter(|span| known.contains(&span.start_s));
    now.spans.splice(0..0, earlier);
}

/// The chart's points. Each sums up all rules and clients in `statistics`.
#[must_use]
pub fn points(statistics: &Statistics) -> Points {
    let Statistics { from_s, to_s, .. } = *statistics;
    let width_s = statistics.width_s.max(1);

    // Each point has a whole number of spans.
    let length_s = to_s.saturating_sub(from_s);
    let spans_per_point = length_s.div_ceil(width_s).div_ceil(POINTS_MAX).max(1);
    let step_s = width_s * spans_per_point;
    let count = length_s.div_ceil(step_s).min(POINTS_MAX);

    let first_results_s = first_results_s(statistics);
    let mut sums = vec![Sums::default(); usize::try_from(count).unwrap_or(0)];
    for span in &statistics.spans {
        let Some(offset_s) = span.start_s.checked_sub(from_s) else { continue };
        let Ok(index) = usize::try_from(offset_s / step_s) else { continue };
        let Some(point) = sums.get_mut(index) else { continue };

        let mut span_sums = span.sums.clone();
        // Servers up to 0.5.0 stored no `results` (what each client got), so derive them from the
        // other sums. A span is that old if it ends well before the first span with results. A
        // later span without results only waits for its gateway's report.
        let is_stored_without_results = span.start_s + width_s + REPORT_DELAY_S <= first_results_s;
        if is_stored_without_results {
            span_sums.derive_missing_results();
        }
        point.join(&span_sums);
    }

    Points { from_s, step_s, sums }
}

/// The start of the first span that has `results`, or else the end of the window.
fn first_results_s(statistics: &Statistics) -> u64 {
    let first = statistics.spans.iter().find(|span| !span.sums.results.is_empty());
    first.map_or(statistics.to_s, |span| span.start_s)
}

/// All that happened, over all rules and clients in `statistics`.
#[must_use]
pub fn total(statistics: &Statistics) -> Sums {
    let mut total = Sums::default();
    for Whole { sums, .. } in &statistics.wholes {
        total.join(sums);
    }
    total
}

/// Sorts `items` by `number`, the largest first. Equal ones keep their order. They are few, and the
/// standard library's sort would enlarge the dashboard's download.
#[must_use]
pub fn most_first<T>(items: Vec<T>, number: impl Fn(&T) -> u64) -> Vec<T> {
    let mut sorted = Vec::with_capacity(items.len());
    for item in items {
        let index = sorted.partition_point(|before| number(before) >= number(&item));
        sorted.insert(index, item);
    }
    sorted
}

/// An SVG path with a bar for each of `numbers`, 4 units apart and up to 24 high.
#[must_use]
pub fn trend(numbers: &[u64]) -> String {
    let most = numbers.iter().copied().max().unwrap_or(0).max(1);

    let mut path = String::new();
    for (index, number) in numbers.iter().enumerate() {
        let height = (24 * number).div_ceil(most).max(1);
        path += &format!("M{} 24v-{height}", 4 * index + 2);
    }
    format!(r#"<path d="{path}"/>"#)
}

/// A percentile of latencies in ms, or [`OVER_MS`] above the last bucket. `None` without data.
#[must_use]
pub fn quantile_ms(counts: &[u64], percent: u64) -> Option<u64> {
    percentile(counts, percent).map(|bucket| BOUNDS_MS.get(bucket).copied().unwrap_or(OVER_MS))
}

#[cfg(test)]
pub(super) mod tests {
    use latchkey_api::time::StoreTime;

    use super::*;
    use latchkey_api::statistics::{Ever, Open, Span};

    pub(crate) fn statistics(width_s: u64, minutes: u64, spans: &[(u64, u64)]) -> Statistics {
        let span = |(start_s, conflicts): &(u64, u64)| Span {
            start_s: *start_s,
            rule: "payments".to_owned(),
            client: String::new(),
            sums: Sums { conflicts: *conflicts, claim_ms: vec![1, 2], ..Sums::default() },
        };
        Statistics {
            width_s,
            from_s: 1_000,
            to_s: 1_000 + minutes * 60,
            spans: spans.iter().map(span).collect(),
            wholes: Vec::new(),
            open: Open::default(),
            ever: Ever::default(),
            now_us: StoreTime(0),
        }
    }

    #[test]
    fn a_page_keeps_the_spans_that_it_has() {
        let before = statistics(10, 15, &[(1_000, 1), (1_010, 1), (1_770, 2), (1_780, 3)]);
        assert_eq!(new_from_s(&before), 1_780);
        let mut now = statistics(10, 15, &[(1_780, 4), (1_900, 5)]);
        now.from_s = 1_010;
        add_earlier(&mut now, before);
        let spans: Vec<_> = now.spans.iter().map(|it| (it.start_s, it.sums.conflicts)).collect();
        assert_eq!(spans, [(1_010, 1), (1_770, 2), (1_780, 4), (1_900, 5)]);
    }

    #[test]
    fn the_current_hour_is_fetched_again() {
        let before = statistics(3_600, 10_080, &[]);
        assert_eq!(new_from_s(&before), before.to_s - 7_200);
    }

    #[test]
    fn missing_spans_are_zero_and_rules_add_up() {
        let points = points(&statistics(10, 15, &[(1_010, 2), (1_010, 3), (1_890, 1)]));
        assert_eq!((points.step_s, points.sums.len()), (10, 90));
        let conflicts: Vec<_> = points.sums.iter().map(|sums| sums.conflicts).collect();
        assert_eq!((conflicts[0], conflicts[1], conflicts[89]), (0, 5, 1));
        assert_eq!(points.sums[1].claim_ms, [2, 4]);
    }

    #[test]
    fn long_windows_have_no_more_points_than_can_be_seen() {
        let hour = points(&statistics(10, 60, &[(1_000, 1), (1_020, 1), (1_030, 1)]));
        assert_eq!((hour.step_s, hour.sums.len()), (30, 120));
        assert_eq!((hour.sums[0].conflicts, hour.sums[1].conflicts), (2, 1));
        let day = points(&statistics(60, 1_440, &[]));
        assert_eq!((day.step_s, day.sums.len()), (720, 120));
    }

    #[test]
    fn a_span_outside_of_the_window_is_left_out() {
        let points = points(&statistics(10, 15, &[(10, 7), (5_000, 7)]));
        assert!(points.sums.iter().all(|sums| sums.conflicts == 0));
    }

    #[test]
    fn quantiles_are_the_upper_bounds_of_their_spans() {
        assert_eq!(quantile_ms(&[], 50), None);
        assert_eq!(quantile_ms(&[0, 0], 50), None);
        assert_eq!(quantile_ms(&[5, 4, 1], 50), Some(1));
        assert_eq!(quantile_ms(&[5, 4, 1], 99), Some(5));
        assert_eq!(quantile_ms(&[0, 3], 1), Some(2), "nothing was within the first bound");
        let mut slow = vec![0; 11];
        slow[10] = 1;
        assert_eq!(quantile_ms(&slow, 50), Some(OVER_MS), "more than a second");
        assert!(BOUNDS_MS.iter().all(|bound| *bound < OVER_MS));
    }

    #[test]
    fn minutes_of_a_server_without_results_still_show_and_recent_claims_wait_for_their_results() {
        let span = |start_s| latchkey_api::statistics::Span {
            start_s,
            rule: String::new(),
            client: String::new(),
            sums: Sums { first_executions: 3, replays: 1, ..Sums::default() },
        };
        let (wholes, open, ever) = Default::default();
        let statistics = Statistics {
            width_s: 60,
            from_s: 0,
            to_s: 180,
            spans: vec![span(0), span(120)],
            wholes,
            open,
            ever,
            now_us: StoreTime(0),
        };
        let shown = points(&statistics).sums;
        assert_eq!([0, 2].map(|at| shown[at].outcomes().numbers()), [[0, 0, 0, 0, 1, 3], [0; 6]]);
    }

    #[test]
    fn a_small_rate_is_not_rounded_to_zero() {
        assert_eq!(
            [(0, 0), (0, 9), (1, 4), (9, 9)].map(|(n, all)| rate(n, all)),
            [0, 0, 250, 1_000]
        );
        assert_eq!(
            [(1, 50_000), (7_118, 472_878), (2, 3), (0, 9)].map(|(n, all)| share(n, all)),
            ["< 0.1 %", "1.5 %", "67 %", "0 %"]
        );
        let texts = [0, 4, 45, 100, 995, 1_000].map(percent);
        assert_eq!(texts, ["0 %", "0.4 %", "4.5 %", "10 %", "100 %", "100 %"]);
    }
}
