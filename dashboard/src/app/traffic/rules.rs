//! The buttons that choose a time window and a rule on the "Requests" page, and the table of
//! requests by rule.

use latchkey_api::overview::rules::RuleRow;
use latchkey_api::statistics::Outcomes;
use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use super::Data;
use crate::app::App;
use crate::app::browser::location::href;
use crate::app::widgets::chart::WindowChoices;
use crate::app::widgets::live::live;
use crate::app::widgets::page::part;
use crate::app::widgets::table::{LinkedCell, NumberCell, Table, TableCard, TextCell};
use crate::app::widgets::times::Ago;
use crate::app::widgets::{chart, page};
use crate::logic::chart::ChartQuery;
use crate::logic::filters::write;
use crate::logic::route::Route;
use crate::logic::time::count;
use crate::logic::words;

/// The choice of window and rule.
#[component]
pub(super) fn WindowAndRule(app: App, data: page::Data<Data>) -> impl IntoView {
    view! {
        <div class="choices">
            <WindowChoices app route=Route::Traffic />
            {part(data, move |data| rule_links(app, data))}
        </div>
    }
}

fn rule_links(app: App, data: &Data) -> AnyView {
    let query = chart::query(app);
    let link = |rule: Option<String>, text: String| {
        let current = (rule == query.rule).then_some("true");
        let address = href(&Route::Traffic, &write(&ChartQuery { rule, ..query.clone() }));
        view! { <a class="button small" href=address aria-current=current>{text}</a> }
    };

    // The statistics obey the filter, so they lack the other rules. The status lacks old rules.
    let current = data.status.rules.iter().map(|row| &row.rule);
    let counted = data.statistics.wholes.iter().map(|whole| &whole.rule);
    let mut names = Vec::new();
    for rule in current.chain(counted).filter(|rule| !rule.is_empty()) {
        if let Err(index) = names.binary_search(rule) {
            names.insert(index, rule.clone());
        }
    }

    let all = link(None, "All rules".to_owned());
    let links = names.into_iter().map(|rule| link(Some(rule.clone()), rule)).collect_view();
    view! { <div class="ranges" role="group" aria-label="Rule">{all}{links}</div> }.into_any()
}

/// A row for each rule. New numbers do not redraw a rule's link, which may have the focus.
#[component]
pub(crate) fn RulesCard(app: App, data: page::Data<Data>) -> impl IntoView {
    let rules = page::select(data, |data| {
        let mut rules = data.status.rules.clone();
        rules.retain(|row| !row.rule.is_empty());
        rules
    });
    let names = Memo::new(move |_| Vec::from_iter(rules.get().into_iter().map(|row| row.rule)));

    live(move || {
        let names = names.get();
        if names.is_empty() {
            return None;
        }

        let title = "Rules in the last 15 minutes";
        let heads =
            [&["Rule", "Mode"][..], &Outcomes::LABELS, &["Missed", "Last success"]].concat();
        let rows = names.into_iter().enumerate().map(|(index, name)| row(app, rules, index, name));
        let rows = rows.collect_view();
        Some(view! {
            <TableCard title>
                <Table id="rules" label=title heads numbers=2..9>{rows}</Table>
            </TableCard>
        })
    })
}

fn row(app: App, rules: Memo<Vec<RuleRow>>, index: usize, name: String) -> AnyView {
    let query = write(&ChartQuery { rule: Some(name.clone()), ..ChartQuery::default() });
    let address = href(&Route::Traffic, &query);
    let cells = move || rules.with(|rules| rules.get(index).map(|row| cells(app, row, &query)));

    view! { <tr><th scope="row"><a href=address>{name}</a></th>{live(cells)}</tr> }.into_any()
}

fn cells(app: App, row: &RuleRow, query: &str) -> AnyView {
    let mode = match row.mode.as_str() {
        "enforce" => "Enforcing".to_owned(),
        "observe" => format!("Only observing ({})", words::many(row.observed, "request")),
        "mixed" => "Partly observing".to_owned(),
        _ => "\u{2013}".to_owned(),
    };
    let last_success = match (row.last_success_s, row.mode.as_str()) {
        (Some(at_s), _) => view! { <Ago app at=StoreTime::from_unix_s(at_s) /> }.into_any(),
        (None, "enforce" | "mixed") => "None in 24 h".into_any(),
        (None, _) => "\u{2013}".into_any(),
    };

    view! {
        <TextCell label="Mode" text=mode />
        <OutcomeCells outcomes=row.outcomes />
        <LinkedCell label="Missed" number=row.missed address=href(&Route::Missed, query) />
        <td data-label="Last success">{last_success}</td>
    }
    .into_any()
}

/// A cell for each of [`Outcomes::LABELS`].
#[component]
pub(super) fn OutcomeCells(outcomes: Outcomes) -> impl IntoView {
    let numbers = Outcomes::LABELS.into_iter().zip(outcomes.numbers());
    numbers.map(|(label, number)| view! { <NumberCell label text=count(number) /> }).collect_view()
}
