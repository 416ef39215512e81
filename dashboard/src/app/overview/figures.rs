//! The most important numbers, each with a link to its page.

use latchkey_api::statistics::{Statistics, Sums};
use leptos::prelude::*;

use super::Data;
use crate::app::browser::location::href;
use crate::app::widgets::page;
use crate::app::widgets::parts::live;
use crate::logic::route::Route;
use crate::logic::series::{percent, rate, total};
use crate::logic::time::{count, span};

/// Each number's name in the page, its label and its link.
const FIGURES: [(&str, &str, Route, &str); 8] = [
    ("in_flight", "In flight", Route::InFlight, "?state=in_progress"),
    ("stuck", "Stuck", Route::InFlight, "?stuck=true"),
    ("waiting", "Waiting for retry", Route::InFlight, "?state=retryable"),
    ("conflict_rate", "Conflict rate", Route::Conflicts, ""),
    ("replay_rate", "Replay rate", Route::Conflicts, ""),
    ("re_executions", "Re-executions", Route::Budgets, ""),
    ("suspected_duplicates", "Suspected duplicates", Route::Conflicts, ""),
    ("state_failures", "Latchkey unavailable", Route::Gateways, ""),
];

/// The value of each, the text below, and whether it needs attention.
type Values = [(String, String, bool); FIGURES.len()];

fn values(Statistics { open, ever, .. }: &Statistics, sums: &Sums, failures: u64) -> Values {
    let more = |number| format!("{}{}", count(number), if open.more { "+" } else { "" });
    let oldest = open.oldest_in_progress_s.map(|age| format!("oldest {}", span(age * 1_000_000)));
    let stuck = if open.stuck > 0 {
        "need a decision".to_owned()
    } else if open.asking > 0 {
        format!("asking the service about {}", count(open.asking))
    } else {
        "no action needed".to_owned()
    };
    let share = |number| {
        let all = sums.requests();
        (percent(rate(number, all)), format!("{} of {}", count(number), count(all)), false)
    };
    let over_budget = format!("{} rejected by budgets", count(sums.over_budget));
    [
        (more(open.in_progress), oldest.unwrap_or_else(|| "none running".to_owned()), false),
        (more(open.stuck), stuck, open.stuck > 0),
        (more(open.retryable), "until clients retry".to_owned(), false),
        share(sums.conflicts),
        share(sums.replays),
        (count(sums.re_executions), over_budget, sums.over_budget > 0),
        // Never marked, because the mark would stay forever. New ones are listed as needing
        // attention.
        (count(ever.suspected_duplicates), "all time".to_owned(), false),
        (count(failures), "requests rejected".to_owned(), failures > 0),
    ]
}

/// All of them. Rates and re-executions are those of the chosen rule.
pub(super) fn figures(data: page::Data<Data>, rule: Memo<Option<String>>, window: &str) -> AnyView {
    let values = Memo::new(move |_| {
        let of = |Data { statistics, .. }: &Data| {
            // Failures count under no rule.
            let failures = total(statistics, None).state_failures;
            values(statistics, &total(statistics, rule.get().as_deref()), failures)
        };
        data.with(|data| data.as_ref().map(of)).unwrap_or_default()
    });
    let figures = FIGURES.into_iter().enumerate().map(|(at, (name, label, route, query))| {
        let value = move || values.with(|values| values.get(at).cloned().unwrap_or_default());
        let query = if route == Route::InFlight { query } else { window };
        view! {
            <a class="figure" data-figure=name href=href(&route, query) class:warn=move || value().2>
                <span class="figure-label">{label}</span>
                <span class="figure-value">{live(move || value().0)}</span>
                <span class="faint">{live(move || value().1)}</span>
            </a>
        }
    });
    view! { <div class="figures">{figures.collect_view()}</div> }.into_any()
}
