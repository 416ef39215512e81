//! Defines each chart of the dashboard: its series, and how their values come from the request
//! statistics.

use latchkey_api::results::{RequestResult, label};
use latchkey_api::statistics::{Outcomes, Sums};

use super::{Chart, Layer, Shape, Unit};
use crate::logic::series::{Points, most_first, quantile_ms, rate};

/// A series: its name, the number of its colour (1 to 7, as in the style sheet), and the function
/// that takes its value from the sums of one point in time. `None` leaves a gap.
type Series = (&'static str, u8, fn(&Sums) -> Option<u64>);

fn chart(points: &Points, shape: Shape, unit: Unit, series: &[Series]) -> Chart {
    let layer = |(name, number, value): &Series| Layer {
        name,
        number: *number,
        values: points.sums.iter().map(value).collect(),
    };
    let layers = series.iter().map(layer).collect();
    Chart { from_s: points.from_s, step_s: points.step_s, shape, unit, layers }
}

/// What clients got. Each request counts once.
#[must_use]
pub fn outcomes(points: &Points) -> Chart {
    // The position in `Outcomes::LABELS` and the colour of each layer, from the bottom.
    const LAYERS: [(usize, u8); 6] = [(2, 7), (3, 5), (1, 3), (0, 1), (4, 2), (5, 6)];

    let numbers = Vec::from_iter(points.sums.iter().map(|sums| sums.outcomes().numbers()));
    let layers = LAYERS.map(|(position, number)| Layer {
        name: Outcomes::LABELS[position],
        number,
        values: numbers.iter().map(|point| Some(point[position])).collect(),
    });
    Chart { layers: layers.into(), ..chart(points, Shape::Stacked, Unit::Count, &[]) }
}

/// The share of requests that arrived while the same key was still running.
#[must_use]
pub fn conflict_rate(points: &Points) -> Chart {
    let series: [Series; 1] = [("Conflict rate", 4, |sums| {
        let all = sums.outcomes().total();
        (all > 0).then(|| rate(sums.all_conflicts(), all))
    })];
    chart(points, Shape::Lines, Unit::Part, &series)
}

/// How long the store took for claims: the step in which a request gets the right to run.
#[must_use]
pub fn claim_latency(points: &Points) -> Chart {
    let series: [Series; 2] = [
        ("p50", 1, |sums| quantile_ms(&sums.claim_ms, 50)),
        ("p99", 3, |sums| quantile_ms(&sums.claim_ms, 99)),
    ];
    chart(points, Shape::Lines, Unit::Ms, &series)
}

/// The colours of the most frequent error codes, in this order.
const CODE_SERIES: [u8; 5] = [7, 3, 5, 2, 4];

/// The errors that clients got: the most frequent codes, and all others together.
#[must_use]
pub fn errors(points: &Points) -> Chart {
    let codes = most_frequent_errors(points);

    let mut layers = Vec::new();
    for (code, number) in codes.iter().zip(CODE_SERIES) {
        let values = points.sums.iter().map(|sums| Some(sums.count_of(*code))).collect();
        layers.push(Layer { name: label(code.name()), number, values });
    }

    let others = |sums: &Sums| {
        Some(sums.count_results(|result| result.is_error() && !codes.contains(&result)))
    };
    layers.push(Layer {
        name: "Other errors",
        number: 6,
        values: points.sums.iter().map(others).collect(),
    });

    Chart { layers, ..chart(points, Shape::Stacked, Unit::Count, &[]) }
}

/// The errors that have occurred most often, at most one for each of [`CODE_SERIES`].
fn most_frequent_errors(points: &Points) -> Vec<RequestResult> {
    let mut occurred = Vec::new();
    for result in RequestResult::ALL {
        if result.is_error() && total_of(points, result) > 0 {
            occurred.push(result);
        }
    }

    let mut most_frequent = most_first(occurred, |result| total_of(points, *result));
    most_frequent.truncate(CODE_SERIES.len());
    most_frequent
}

fn total_of(points: &Points, result: RequestResult) -> u64 {
    points.sums.iter().map(|sums| sums.count_of(result)).sum()
}

/// Requests that rules only observed.
#[must_use]
pub fn observed(points: &Points) -> Chart {
    let series: [Series; 3] = [
        ("Ran twice", 7, |sums| Some(sums.observed.ran_twice())),
        ("Would reject or block", 3, |sums| Some(would_stop(sums))),
        ("Others", 1, |sums| Some(other_observed(sums))),
    ];
    chart(points, Shape::Stacked, Unit::Count, &series)
}

fn would_stop(sums: &Sums) -> u64 {
    sums.observed.would_reject() + sums.observed.blocked
}

fn other_observed(sums: &Sums) -> u64 {
    sums.observed.requests.saturating_sub(sums.observed.ran_twice() + would_stop(sums))
}

/// Retries that budgets allowed and rejected.
#[must_use]
pub fn retries(points: &Points) -> Chart {
    let series: [Series; 2] = [
        ("Allowed", 3, |sums| Some(sums.re_executions)),
        ("Rejected by a budget", 5, |sums| Some(sums.over_budget)),
    ];
    chart(points, Shape::Stacked, Unit::Count, &series)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn got(results: &[(&str, u64)]) -> Points {
        let results =
            results.iter().map(|(name, requests)| ((*name).to_owned(), *requests)).collect();
        Points { sums: vec![Sums { results, ..Sums::default() }], ..Points::default() }
    }

    fn bars(chart: &Chart) -> Vec<(&str, u64)> {
        let bars = chart.layers.iter().map(|layer| (layer.name, layer.values[0].unwrap()));
        bars.filter(|(_, requests)| *requests > 0).collect()
    }

    #[test]
    fn the_charts_have_errors_that_no_server_has_seen() {
        let (missing, completed) = ("idempotency-order-missing", "idempotency-order-completed");
        let points =
            got(&[(missing, 150), (completed, 5), ("executed", 2), ("of-a-later-version", 1)]);
        assert_eq!(
            bars(&outcomes(&points)),
            [("Not done", 151), ("Duplicates stopped", 5), ("Other", 2)]
        );
        assert_eq!(
            bars(&errors(&points)),
            [("Order missing", 150), ("Order completed", 5), ("Other errors", 1)]
        );
    }

    #[test]
    fn the_chart_of_outcomes_has_the_words_of_the_tables() {
        let mut points = got(&[("executed", 3), ("idempotency-outcome-unknown", 12)]);
        points.sums[0].succeeded = 1;
        points.sums[0].refused_by_service = 2;
        points.sums[0].stopped_retries = 8;
        assert_eq!(
            bars(&outcomes(&points)),
            [("Unknown", 4), ("Declined", 2), ("Succeeded", 1), ("Duplicates stopped", 8)]
        );
    }

    #[test]
    fn the_bars_of_outcomes_add_up_to_the_requests() {
        let sums =
            got(&[("executed", 5_000), ("idempotency-outcome-unknown", 7), ("replayed", 193)])
                .sums
                .remove(0);
        for (not_sent, upstream_errors) in [(3_000, 3_000), (0, 5_003), (9_000, 0)] {
            let sums = vec![Sums { not_sent, upstream_errors, ..sums.clone() }];
            let layers = outcomes(&Points { sums, ..Points::default() }).layers;
            assert_eq!(layers.iter().filter_map(|it| it.values[0]).sum::<u64>(), 5_200);
        }
    }
}
