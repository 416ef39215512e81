//! The requests that no rule has guarded, with their reasons.

use latchkey_api::overview::rules::MissRow;
use latchkey_api::overview::status::Status;
use leptos::prelude::*;

use crate::app::App;

use crate::app::browser::location::href;
use crate::app::widgets::page::part;
use crate::app::widgets::{chart, icons, page, parts, status};
use crate::logic::route::Route;
use crate::logic::time::count;
use crate::logic::words;

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let (poll, data) = super::load(app);
    view! {
        {status::top(app, poll, "Missed")}
        {page::content(poll, parts::failed, move || part(data, move |data| table(app, &data.status)))}
    }
    .into_any()
}

fn table(app: App, status: &Status) -> AnyView {
    let rule = chart::query(app).rule;
    let rows: Vec<_> = status
        .misses
        .iter()
        .filter(|miss| rule.as_ref().is_none_or(|rule| *rule == miss.rule))
        .map(row)
        .collect();
    let all = rule.map(|_| parts::link(href(&Route::Missed, ""), "Show all rules"));
    if rows.is_empty() {
        return parts::empty(icons::CHECK, "No missed requests in the last 15 minutes", "", all);
    }
    let title = "Not guarded in the last 15 minutes";
    let table = parts::table(
        "missed",
        title,
        &["Request", "Closest rule", "Reason", "Requests"],
        3..4,
        rows.into_any(),
    );
    view! { {parts::card(title, None, table)}{all} }.into_any()
}

fn row(miss: &MissRow) -> AnyView {
    let request = if miss.request.is_empty() { "Other paths" } else { &miss.request };
    parts::row(
        request.to_owned().into_any(),
        vec![
            parts::text_cell("Closest rule", words::rule(&miss.rule).to_owned().into_any()),
            parts::text_cell("Reason", miss.why.clone().into_any()),
            parts::cell("Requests", count(miss.requests)),
        ],
    )
}
