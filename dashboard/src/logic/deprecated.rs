//! What only programs for 0.6.0 and 0.7.0 use.

use latchkey_api::results::RequestResult;
use latchkey_api::statistics::{Open, Statistics, Sums};

use super::figures::Figure;
use super::route::{Link, Route, Section};
use super::series::{share, total};
use super::time::count;

impl Section {
    /// The section with the page of duplicates, which had a section of its own up to 0.7.0.
    #[expect(non_upper_case_globals, reason = "programs name it as a variant")]
    pub const Duplicates: Self = Self::Keys;
}

/// What happened to the retries of `rule`, or of all rules.
#[must_use]
pub fn traffic(statistics: &Statistics, rule: Option<&str>) -> Vec<Figure> {
    let sums = total(statistics, rule);
    let replays = sums.count_of(RequestResult::Replayed);
    let requests = sums.outcomes().total();
    let failures = sums.count_of(RequestResult::StateUnavailable);

    vec![
        Figure {
            name: "replay_rate",
            label: "Replay rate",
            value: share(replays, requests),
            note: format!("{} of {}", count(replays), count(requests)),
            needs_attention: false,
            to: Link::Window(Route::Conflicts),
        },
        Figure {
            name: "re_executions",
            label: "Retries that ran",
            value: count(sums.re_executions),
            note: format!("{} rejected by budgets", count(sums.over_budget)),
            needs_attention: sums.over_budget > 0,
            to: Link::Window(Route::Budgets),
        },
        Figure {
            name: "state_failures",
            label: "Latchkey unavailable",
            value: count(failures),
            note: "requests rejected".to_owned(),
            needs_attention: failures > 0,
            to: Link::Fixed(Route::Gateways, ""),
        },
    ]
}

/// How many keys have no final result. Unlike [`Open::in_flight`], this includes those that wait
/// for a retry.
#[must_use]
pub const fn keys_in_flight(open: &Open) -> u64 {
    open.in_progress + open.lost + open.retryable + open.exhausted + open.held + open.asking
}

/// Like [`Sums::count_of`].
#[must_use]
pub fn count_of(sums: &Sums, result: RequestResult) -> u64 {
    sums.count_of(result)
}

#[cfg(test)]
mod tests {
    use latchkey_api::statistics::Whole;

    use super::*;
    use crate::logic::series::tests::statistics;

    #[test]
    fn the_figures_of_traffic_count_one_rule_or_all() {
        let mut sums = Sums { re_executions: 2, ..Sums::default() };
        sums.results.insert(RequestResult::StateUnavailable.name().to_owned(), 3);
        assert_eq!(count_of(&sums, RequestResult::StateUnavailable), 3);

        let mut statistics = statistics(10, 1, &[]);
        for rule in ["payments", "refunds"] {
            statistics.wholes.push(Whole {
                rule: rule.to_owned(),
                sums: sums.clone(),
                client: String::new(),
                requests: 0,
                conflict_rate: 0.0,
                replay_rate: 0.0,
                claim_p50_ms: None,
                claim_p99_ms: None,
            });
        }

        for (rule, expected) in [(None, ["4", "6"]), (Some("refunds"), ["2", "3"])] {
            let figures = traffic(&statistics, rule);
            assert_eq!([&figures[1].value, &figures[2].value], expected);
        }
    }

    #[test]
    fn keys_in_flight_include_those_that_wait_for_a_retry() {
        assert_eq!(keys_in_flight(&Open { held: 1, retryable: 2, ..Open::default() }), 3);
    }

    #[test]
    fn the_section_of_duplicates_has_their_page() {
        assert_eq!(Route::Duplicates.section(), Some(Section::Duplicates));
    }
}
