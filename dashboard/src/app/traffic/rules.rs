//! The choice of window and rule, and the numbers of each rule.

use latchkey_api::results::RequestResult;
use leptos::prelude::*;

use super::super::App;
use super::Data;
use crate::app::browser::location::href;
use crate::app::widgets::page::part;
use crate::app::widgets::{chart, page, parts};
use crate::logic::chart::{ChartQuery, Unit};
use crate::logic::filters::write;
use crate::logic::route::Route;
use crate::logic::series::{count_of, quantile_ms};
use crate::logic::time::count;

/// The choice of window and rule.
pub(super) fn choices(app: App, data: page::Data<Data>) -> AnyView {
    view! {
        <div class="choices">
            {chart::choices(app, &Route::Traffic)}
            {part(data, move |data| rules(app, data))}
        </div>
    }
    .into_any()
}

fn rules(app: App, data: &Data) -> AnyView {
    let query = chart::query(app);
    let link = |rule: Option<String>, text: String| {
        let current = (rule == query.rule).then_some("true");
        let address = href(&Route::Traffic, &write(&ChartQuery { rule, ..query.clone() }));
        view! { <a class="button small" href=address aria-current=current>{text}</a> }
    };
    let names = data.statistics.wholes.iter().map(|whole| whole.rule.clone());
    let names = names.filter(|rule| !rule.is_empty());
    let all = link(None, "All rules".to_owned());
    let links = names.map(|rule| link(Some(rule.clone()), rule)).collect_view();
    let of = query
        .rule
        .is_some()
        .then(|| view! { <p class="faint">"Rates and later attempts show this rule only."</p> });
    view! { <div class="ranges" role="group" aria-label="Rule">{all}{links}</div>{of} }.into_any()
}

/// A row for each rule that had requests.
pub(super) fn by_rule(data: &Data) -> AnyView {
    let known = data
        .statistics
        .wholes
        .iter()
        .filter(|whole| !whole.rule.is_empty() && !whole.sums.results.is_empty());
    if known.clone().next().is_none() {
        return ().into_any();
    }
    let rows = known.map(|whole| {
        let sums = &whole.sums;
        let time = quantile_ms(&sums.claim_ms, 99);
        let numbers = [
            count(sums.results.values().sum()),
            count(count_of(sums, RequestResult::Executed)),
            count(count_of(sums, RequestResult::Replayed)),
            count(sums.re_executions),
            count(sums.errors()),
            count(sums.failed()),
            time.map_or_else(|| "\u{2013}".to_owned(), |ms| Unit::Ms.text(ms)),
        ];
        let cells = numbers.map(|text| view! { <td class="number">{text}</td> }).collect_view();
        view! { <tr><th scope="row">{whole.rule.clone()}</th>{cells}</tr> }
    });
    let heads = [
        "Rule",
        "Requests",
        "Ran",
        "Replays",
        "Later attempts",
        "Rejected",
        "Service errors",
        "Claim p99",
    ];
    parts::table("by-rule", "By rule", &heads, 1..8, rows.collect_view().into_any())
}
