//! The numbers at the top of the overview.

use latchkey_api::budgets::BudgetList;
use latchkey_api::statistics::{Open, Statistics, Sums};

use super::chart::WINDOWS;
use super::route::{Link, Route};
use super::series::{share, total};
use super::time::count;
use super::words::many;

/// A number, with what it means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Figure {
    /// Its name in the page's markup.
    pub name: &'static str,
    /// Its name for people.
    pub label: &'static str,
    /// The number.
    pub value: String,
    /// The text below the number.
    pub note: String,
    /// Whether the number is marked.
    pub needs_attention: bool,
    /// The page with the details.
    pub to: Link,
}

/// The overview's three figures: keys in flight, the conflict rate, and retry budgets. Each note
/// names its period.
#[must_use]
pub fn watched(statistics: &Statistics, budgets: &BudgetList) -> Vec<Figure> {
    let sums = total(statistics);
    let period = period(statistics);
    vec![
        in_flight(&statistics.open),
        conflict_rate(&sums, &period),
        retry_budgets(budgets, &sums, &period),
    ]
}

/// The window of `statistics`, as its button names it: `Last 24 h`. A zoom has no button.
fn period(statistics: &Statistics) -> String {
    let minutes = statistics.to_s.saturating_sub(statistics.from_s) / 60;
    // The server reads its clock last, so a new span can have begun by then.
    let ends_now = statistics.to_s + statistics.width_s > statistics.now_us.unix_s();
    match WINDOWS.iter().find(|(window, _)| *window == minutes) {
        Some((_, name)) if ends_now => format!("Last {name}"),
        Some(_) | None => "Chosen time".to_owned(),
    }
}

fn in_flight(open: &Open) -> Figure {
    let more = if open.more { "+" } else { "" };
    let mut parts = vec![format!("Now: {} running", count(open.in_progress))];
    let stuck = open.lost + open.exhausted + open.held;
    if stuck > 0 {
        parts.push(format!("{} stuck", count(stuck)));
    }
    if open.asking > 0 {
        parts.push(format!("asking the service about {}", count(open.asking)));
    }

    let mut note = parts.join(", ");
    if open.retryable > 0 {
        note += &format!(". Also {} waiting for retry", count(open.retryable));
    }

    Figure {
        name: "in_flight",
        label: "In flight",
        value: format!("{}{more}", count(open.in_flight())),
        note,
        // Stuck keys have their own line.
        needs_attention: false,
        to: Link::Fixed(Route::InFlight, "?in_flight=true"),
    }
}

fn conflict_rate(sums: &Sums, period: &str) -> Figure {
    let conflicts = sums.all_conflicts();
    let requests = sums.outcomes().total();
    Figure {
        name: "conflict_rate",
        label: "Conflict rate",
        value: share(conflicts, requests),
        note: format!(
            "{period}: {} of {} found their key running",
            count(conflicts),
            many(requests, "request")
        ),
        needs_attention: false,
        to: Link::Window(Route::Conflicts),
    }
}

fn retry_budgets(budgets: &BudgetList, sums: &Sums, period: &str) -> Figure {
    let allowed = count(sums.re_executions);
    let rejected = count(sums.over_budget);
    let noun = if sums.re_executions == 1 { "retry" } else { "retries" };
    let retries = format!("{period}: {allowed} {noun} allowed, {rejected} rejected");

    let (value, note) = match (budgets.total, budgets.rejecting) {
        (0, _) => ("None".to_owned(), "Last 24 h: no budget in use".to_owned()),
        (_, 0) if sums.over_budget > 0 => ("Recovered".to_owned(), retries),
        (_, 0) => ("OK".to_owned(), retries),
        (all, rejecting) => {
            (format!("{rejecting} of {all}"), format!("used up in the last minute. {retries}"))
        }
    };

    Figure {
        name: "budgets",
        label: "Retry budgets",
        value,
        note,
        needs_attention: budgets.rejecting > 0,
        to: Link::Window(Route::Budgets),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logic::series::tests::statistics;

    #[test]
    fn each_figure_names_its_period() {
        let budgets = BudgetList { total: 5, rejecting: 2, ..BudgetList::default() };
        for (minutes, period) in [(15, "Last 15 min"), (1_440, "Last 24 h"), (20, "Chosen time")] {
            let window =
                Statistics { from_s: 600, to_s: 600 + minutes * 60, ..statistics(10, 1, &[]) };
            let notes =
                Vec::from_iter(watched(&window, &budgets).into_iter().map(|tile| tile.note));
            assert_eq!(
                notes,
                [
                    "Now: 0 running".to_owned(),
                    format!("{period}: 0 of 0 requests found their key running"),
                    format!("used up in the last minute. {period}: 0 retries allowed, 0 rejected"),
                ]
            );
        }
    }

    #[test]
    fn in_flight_counts_each_key_once_and_none_that_waits_for_a_retry() {
        let by_state = Open { in_progress: 1, lost: 2, retryable: 4, ..Open::default() };
        let by_state = Open { exhausted: 8, held: 16, asking: 32, ..by_state };
        let open = Open { stuck: 26, needs_approval: 3, ..by_state };
        assert_eq!(in_flight(&open).value, "59");
        assert_eq!(in_flight(&Open { more: true, ..open }).value, "59+");
    }

    #[test]
    fn budgets_are_marked_only_while_they_reject_retries() {
        let earlier = Sums { over_budget: 895, ..Sums::default() };
        let shown = |total, rejecting| {
            let budgets = BudgetList { total, rejecting, ..BudgetList::default() };
            let figure = retry_budgets(&budgets, &earlier, "Last 1 h");
            (figure.value, figure.needs_attention)
        };
        assert_eq!(shown(0, 0), ("None".to_owned(), false));
        assert_eq!(shown(5, 0), ("Recovered".to_owned(), false));
        assert_eq!(shown(5, 2), ("2 of 5".to_owned(), true));
    }
}
