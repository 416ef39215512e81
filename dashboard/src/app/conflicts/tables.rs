//! Rejected requests by rule, client and key.

use std::ops::Range;

use latchkey_api::statistics::{KeyConflicts, Sums, Whole};
use leptos::prelude::*;

use super::super::App;
use super::Data;
use crate::app::browser::location::href;
use crate::app::client_reports;
use crate::app::widgets::{chart, icons, parts};
use crate::logic::chart::{ChartQuery, REJECTIONS};
use crate::logic::filters::write;
use crate::logic::route::{Route, start};
use crate::logic::series::{by_rule, most_first, percent, rate};
use crate::logic::time::count;
use crate::logic::words;

/// The most rows of a table. Further ones have very small numbers.
const LINES_MAX: usize = 20;

/// By rule, by client, and by key.
pub(super) fn tables(app: App, data: &Data) -> AnyView {
    let rules = by_rule(&data.whole.wholes);
    let rules = rules.iter().filter(|(rule, _)| !rule.is_empty());
    let rules = rules.map(|(rule, sums)| line(app, rule, None, sums)).collect();
    let rejected = |whole: &&Whole| whole.sums.rejected();
    let clients = data.whole.wholes.iter().filter(|it| !it.rule.is_empty() && rejected(it) > 0);
    let clients = most_first(clients.collect(), rejected);
    let (total, clients) = (clients.len(), clients.iter().take(LINES_MAX));
    let clients = clients.map(|it| line(app, &it.rule, Some(&it.client), &it.sums)).collect();
    let keys = |id, title, number: fn(&KeyConflicts) -> u64| {
        let keys = data.keys.keys.iter().filter(|key| number(key) > 0).collect();
        let keys = most_first(keys, |key: &&KeyConflicts| number(key));
        let rows = keys.iter().take(LINES_MAX).map(|key| key_line(app, key)).collect();
        let heads = ["Key", "Twice", "409", "422", "Rule", "Client", "Last"];
        (!keys.is_empty()).then(|| table((id, title), &heads, 1..4, (rows, keys.len())))
    };
    let cut = data.keys.is_cut.then(|| {
        view! { <p class="faint">"The list of keys is cut, because the server keeps only the latest keys."</p> }
    });
    let heads = |name| {
        [name].into_iter().chain(REJECTIONS.map(|it| it.0)).chain(["Rate"]).collect::<Vec<_>>()
    };
    view! {
        {table(("conflicts-by-client", "Clients with the most rejections"), &heads("Rule, client"), 1..8, (clients, total))}
        {table(("conflicts-by-rule", "Rules"), &heads("Rule"), 1..8, (rules, 0))}
        {keys("conflicts-by-key", "Keys with the most conflicts and reuses", |key| key.conflicts + key.mismatches)}
        {cut}
    }
    .into_any()
}

fn table(
    (id, title): (&'static str, &'static str),
    heads: &[&'static str],
    numbers: Range<usize>,
    (rows, total): (Vec<AnyView>, usize),
) -> AnyView {
    let content = if rows.is_empty() {
        parts::empty(icons::CHECK, "No rejected requests in this window", "", None)
    } else {
        parts::table(id, title, heads, numbers, rows.into_any())
    };
    view! { <section class="card flush"><h2>{title}</h2>{parts::shown_of(LINES_MAX, total)}{content}</section> }.into_any()
}

fn line(app: App, rule: &str, client: Option<&String>, sums: &Sums) -> AnyView {
    let name = match client {
        Some(client) => format!("{rule}, {}", words::counted_client(client)),
        None => rule.to_owned(),
    };
    let report = client.map(
        |it| view! { " "<a class="button small" href=client_reports::address(it)>"Report"</a> },
    );
    let (rule, client) = (Some(rule.to_owned()), client.cloned());
    let query = ChartQuery { rule, client, ..chart::query(app) };
    let numbers =
        REJECTIONS.map(|(name, _, number)| parts::cell(name, count(number(sums).unwrap_or(0))));
    view! {
        <tr>
            <th scope="row"><a href=href(&Route::Conflicts, &write(&query))>{name}</a>{report}</th>
            {numbers.collect_view()}{parts::cell("Rate", percent(rate(sums.rejected(), sums.requests())))}
        </tr>
    }
    .into_any()
}

fn key_line(app: App, key: &KeyConflicts) -> AnyView {
    let address = href(&Route::Key(key.identity.clone()), "");
    let name = if key.label.is_empty() { start(&key.identity) } else { &key.label };
    view! {
        <tr data-identity=key.identity.clone()>
            <th scope="row"><a href=address><code>{name.to_owned()}</code></a></th>
            {parts::cell("Twice", count(key.duplicates))}
            {parts::cell("409", count(key.conflicts))}
            {parts::cell("422", count(key.mismatches))}
            <td data-label="Rule">{key.rule.clone()}</td>
            <td data-label="Client">{words::client(&key.client).to_owned()}</td>
            <td data-label="Last">{parts::ago(app, key.last_at_us)}</td>
        </tr>
    }
    .into_any()
}
