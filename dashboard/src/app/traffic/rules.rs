//! The buttons that choose a time window and a rule on the "Requests" page, and the table of requests by rule.

use latchkey_api::overview::rules::RuleRow;
use latchkey_api::statistics::Outcomes;
use leptos::prelude::*;

use super::super::App;
use super::Data;
use crate::app::browser::location::href;
use crate::app::widgets::page::part;
use crate::app::widgets::parts::live;
use crate::app::widgets::{chart, page, parts};
use crate::logic::chart::ChartQuery;
use crate::logic::filters::write;
use crate::logic::route::Route;
use crate::logic::time::count;
use crate::logic::words;

const MODE: &str = "Mode";
const MISSED: &str = "Missed";
const LAST_SUCCESS: &str = "Last success";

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
    view! { <div class="ranges" role="group" aria-label="Rule">{all}{links}</div> }.into_any()
}

/// A row for each rule. Only the texts are drawn again when a number changes, so a link keeps the focus.
pub(crate) fn card(app: App, data: page::Data<Data>) -> AnyView {
    let names = Memo::new(move |_| {
        data.with(|data| {
            data.iter()
                .flat_map(|data| &data.status.rules)
                .map(|row| row.rule.clone())
                .collect::<Vec<_>>()
        })
    });
    live(move || {
        let lines: Vec<_> =
            names.get().iter().enumerate().map(|(at, name)| row(app, data, at, name)).collect();
        let heads = [&["Rule", MODE][..], &Outcomes::LABELS, &[MISSED, LAST_SUCCESS]].concat();
        let title = "Rules in the last 15 minutes";
        let table = (!lines.is_empty())
            .then(|| parts::table("rules", title, &heads, 2..8, lines.into_any()));
        table.map(|table| parts::card(title, None, table))
    })
}

fn row(app: App, data: page::Data<Data>, at: usize, name: &str) -> AnyView {
    let text = |label| {
        part(data, move |data| data.status.rules.get(at).map(|row| content(app, row, label)))
    };
    let own = write(&ChartQuery { rule: Some(name.to_owned()), ..ChartQuery::default() });
    let mut cells = vec![parts::text_cell(MODE, text(MODE))];
    for label in Outcomes::LABELS.into_iter().chain([MISSED]) {
        let page = if label == MISSED { Route::Missed } else { Route::Traffic };
        cells.push(view! { <td class="number" data-label=label><a href=href(&page, &own)>{text(label)}</a></td> }.into_any());
    }
    cells.push(parts::text_cell(LAST_SUCCESS, text(LAST_SUCCESS)));
    parts::row(words::rule(name).to_owned().into_any(), cells)
}

fn content(app: App, row: &RuleRow, label: &str) -> AnyView {
    let text = match (label, row.mode.as_str(), row.last_success_s) {
        (MODE, "enforce", _) => "Enforcing".to_owned(),
        (MODE, "observe", _) => {
            format!("Only observing ({})", words::many(row.observed, "request"))
        }
        (MODE, "mixed", _) => "Partly observing".to_owned(),
        (LAST_SUCCESS, _, Some(at_s)) => return parts::ago(app, at_s * 1_000_000),
        (LAST_SUCCESS, "enforce" | "mixed", None) => "None in 24 h".to_owned(),
        (MODE | LAST_SUCCESS, ..) => "\u{2013}".to_owned(),
        _ => {
            let outcome = Outcomes::LABELS
                .into_iter()
                .zip(row.outcomes.numbers())
                .find(|(own, _)| *own == label);
            count(outcome.map_or(row.missed, |(_, number)| number))
        }
    };
    text.into_any()
}
