//! The table of each client's request outcomes, for the rule and the time window in the URL.

use latchkey_api::statistics::{By, Outcomes, Statistics, StatisticsQuery, Whole};
use leptos::prelude::*;

use super::rules::outcome_cells;
use crate::app::browser::fetch;
use crate::app::browser::location::href;
use crate::app::widgets::page::part;
use crate::app::widgets::{chart, icons, page, parts};
use crate::app::{App, client_reports};
use crate::logic::chart::ChartQuery;
use crate::logic::filters::write;
use crate::logic::route::Route;
use crate::logic::series::most_first;
use crate::logic::words;

const LINES_MAX: usize = 20;

pub(super) fn card(app: App) -> AnyView {
    let question = move || StatisticsQuery {
        by: Some(By::Client),
        spans: Some(false),
        ..chart::question(app)
    };
    let ask = |query| async move {
        Ok(fetch::get::<Statistics>(&format!("/statistics{}", write(&query))).await?.wholes)
    };
    let (poll, wholes) = page::load(app, question, ask);
    page::content(poll, parts::failed, move || {
        part(wholes, move |wholes: &Vec<Whole>| table(app, wholes))
    })
}

fn table(app: App, wholes: &[Whole]) -> AnyView {
    let guarded = wholes
        .iter()
        .map(|whole| (whole, whole.sums.outcomes()))
        .filter(|(_, got)| got.total() > 0);
    let busiest = most_first(guarded.collect(), |(_, got)| got.total());
    let lines = most_first(busiest, |(_, got)| got.failed + got.declined);
    if lines.is_empty() {
        return parts::empty(icons::CHART, "No guarded requests in this window", "", None);
    }
    let rows =
        lines.iter().take(LINES_MAX).map(|(whole, got)| row(app, whole, *got)).collect_view();
    let heads = [&["Client", "Rule"][..], &Outcomes::LABELS, &["Rejections"]].concat();
    let table = parts::table("clients", "Clients", &heads, 2..9, rows.into_any());
    let cut = parts::shown_of(LINES_MAX, lines.len());
    parts::card("Clients", cut, table)
}

fn row(app: App, Whole { rule, client, sums, .. }: &Whole, got: Outcomes) -> AnyView {
    let own = write(&ChartQuery {
        rule: Some(rule.clone()),
        client: Some(client.clone()),
        ..chart::query(app)
    });
    let mut all = vec![parts::text_cell("Rule", words::rule(rule).to_owned().into_any())];
    all.extend(outcome_cells(got));
    all.push(parts::linked_cell("Rejections", sums.errors(), href(&Route::Conflicts, &own)));
    parts::row(parts::link(client_reports::address(client), words::counted_client(client)), all)
}
