//! All charts.

use latchkey_api::statistics::Sums;

use super::{Chart, Layer, Shape, Unit};
use crate::logic::series::{Points, quantile_ms, rate};

/// A series by its name, number and the value of each point.
type Wanted = (&'static str, u8, fn(&Sums) -> Option<u64>);

fn chart(points: &Points, shape: Shape, unit: Unit, wanted: &[Wanted]) -> Chart {
    let layer = |(name, number, value): &Wanted| Layer {
        name,
        number: *number,
        values: points.sums.iter().map(value).collect(),
    };
    let layers = wanted.iter().map(layer).collect();
    Chart { from_s: points.from_s, step_s: points.step_s, shape, unit, layers }
}

/// Executions that failed or have no known result. A slow one may have begun in an earlier point.
fn failed(sums: &Sums) -> u64 {
    sums.failed().max(sums.unknown_results).min(sums.first_executions + sums.re_executions)
}

/// How many of them count as re-executions: their share of all executions.
fn failed_again(sums: &Sums) -> u64 {
    let all = sums.first_executions + sums.re_executions;
    (failed(sums) * sums.re_executions).checked_div(all).unwrap_or(0)
}

/// The outcomes of requests. Each request counts once.
#[must_use]
pub fn outcomes(points: &Points) -> Chart {
    let wanted: [Wanted; 7] = [
        ("Failed or unknown", 7, |sums| Some(failed(sums))),
        ("First attempts", 1, |it| Some(it.first_executions + failed_again(it) - failed(it))),
        ("Replays", 2, |sums| Some(sums.replays)),
        ("Later attempts", 3, |sums| Some(sums.re_executions - failed_again(sums))),
        ("Conflicts (409)", 4, |sums| Some(sums.conflicts)),
        ("Key reused (422)", 5, |sums| Some(sums.mismatches)),
        ("Other rejections", 6, |sums| Some(sums.refused())),
    ];
    chart(points, Shape::Stacked, Unit::Count, &wanted)
}

/// The share of requests that arrived while the same key was still running.
#[must_use]
pub fn conflict_rate(points: &Points) -> Chart {
    let wanted: [Wanted; 1] = [("Conflict rate", 4, |sums| {
        let all = sums.requests();
        (all > 0).then(|| rate(sums.conflicts, all))
    })];
    chart(points, Shape::Lines, Unit::Part, &wanted)
}

/// How long the store took for claims.
#[must_use]
pub fn claim_latency(points: &Points) -> Chart {
    let wanted: [Wanted; 2] = [
        ("p50", 1, |sums| quantile_ms(&sums.claim_ms, 50)),
        ("p99", 3, |sums| quantile_ms(&sums.claim_ms, 99)),
    ];
    chart(points, Shape::Lines, Unit::Ms, &wanted)
}

/// The reasons for which requests are rejected.
pub const REJECTIONS: [Wanted; 6] = [
    ("Still running (409)", 4, |sums| Some(sums.conflicts)),
    ("Key reused (422)", 5, |sums| Some(sums.mismatches)),
    ("Unknown result (409)", 7, |sums| Some(sums.held)),
    ("Out of attempts (409)", 2, |sums| Some(sums.exhausted)),
    ("Too early (503)", 3, |sums| Some(sums.retry_later)),
    ("Over budget (429, 503)", 6, |sums| Some(sums.over_budget)),
];

/// Requests that were rejected, by reason.
#[must_use]
pub fn conflicts(points: &Points) -> Chart {
    chart(points, Shape::Stacked, Unit::Count, &REJECTIONS)
}

/// Requests that rules only observed.
#[must_use]
pub fn observed(points: &Points) -> Chart {
    let wanted: [Wanted; 2] = [
        ("Ran twice", 7, |sums| Some(sums.observed.ran_twice())),
        ("Others", 1, |it| Some(it.observed.requests.saturating_sub(it.observed.ran_twice()))),
    ];
    chart(points, Shape::Stacked, Unit::Count, &wanted)
}

/// Retries that budgets allowed and rejected.
#[must_use]
pub fn retries(points: &Points) -> Chart {
    let wanted: [Wanted; 2] = [
        ("Later attempts", 3, |sums| Some(sums.re_executions)),
        ("Rejected by a budget", 5, |sums| Some(sums.over_budget)),
    ];
    chart(points, Shape::Stacked, Unit::Count, &wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bars_of_outcomes_add_up_to_the_requests() {
        let sums =
            Sums { first_executions: 5_000, re_executions: 7, replays: 193, ..Sums::default() };
        for (unknown_results, upstream_errors) in [(3_000, 3_000), (0, 5_003), (9_000, 0)] {
            let sums = vec![Sums { unknown_results, upstream_errors, ..sums.clone() }];
            let layers = outcomes(&Points { sums, ..Points::default() }).layers;
            assert_eq!(layers.iter().filter_map(|it| it.values[0]).sum::<u64>(), 5_200);
        }
    }
}
