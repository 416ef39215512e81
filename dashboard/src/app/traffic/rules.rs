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

/// A row for each rule. New numbers do not redraw a rule's link, which may have the focus.
pub(crate) fn card(app: App, data: page::Data<Data>) -> AnyView {
    let rules = Memo::new(move |_| {
        let mut rules =
            data.with(|data| Some(data.as_ref()?.status.rules.clone())).unwrap_or_default();
        rules.retain(|row| !row.rule.is_empty());
        rules
    });
    let names = Memo::new(move |_| Vec::from_iter(rules.get().into_iter().map(|row| row.rule)));
    live(move || {
        let lines: Vec<_> =
            names.get().iter().enumerate().map(|(at, name)| row(app, rules, at, name)).collect();
        let heads =
            [&["Rule", "Mode"][..], &Outcomes::LABELS, &["Missed", "Last success"]].concat();
        let title = "Rules in the last 15 minutes";
        let table = (!lines.is_empty())
            .then(|| parts::table("rules", title, &heads, 2..9, lines.into_any()));
        table.map(|table| parts::card(title, None, table))
    })
}

fn row(app: App, rules: Memo<Vec<RuleRow>>, at: usize, name: &str) -> AnyView {
    let own = write(&ChartQuery { rule: Some(name.to_owned()), ..ChartQuery::default() });
    let heading = parts::link(href(&Route::Traffic, &own), name);
    let cells = move || rules.with(|rules| rules.get(at).map(|row| cells(app, row, &own)));
    parts::row(heading, vec![live(cells)])
}

fn cells(app: App, row: &RuleRow, query: &str) -> Vec<AnyView> {
    let mode = match row.mode.as_str() {
        "enforce" => "Enforcing".to_owned(),
        "observe" => format!("Only observing ({})", words::many(row.observed, "request")),
        "mixed" => "Partly observing".to_owned(),
        _ => "\u{2013}".to_owned(),
    };
    let last_success = match (row.last_success_s, row.mode.as_str()) {
        (Some(at_s), _) => parts::ago(app, at_s * 1_000_000),
        (None, "enforce" | "mixed") => "None in 24 h".into_any(),
        (None, _) => "\u{2013}".into_any(),
    };
    let mut cells = vec![parts::text_cell("Mode", mode.into_any())];
    cells.extend(outcome_cells(row.outcomes));
    cells.push(parts::linked_cell("Missed", row.missed, href(&Route::Missed, query)));
    cells.push(parts::text_cell("Last success", last_success));
    cells
}

/// A cell for each of [`Outcomes::LABELS`].
pub(super) fn outcome_cells(outcomes: Outcomes) -> impl Iterator<Item = AnyView> {
    let numbers = Outcomes::LABELS.into_iter().zip(outcomes.numbers());
    numbers.map(|(label, number)| parts::cell(label, count(number)))
}
