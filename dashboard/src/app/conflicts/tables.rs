//! Rejected requests by rule, client and key.

use std::ops::Range;

use latchkey_api::statistics::{KeyConflicts, Sums, Whole};
use leptos::prelude::*;

use super::super::location::href;
use super::super::{App, chart, icons, parts};
use super::Data;
use crate::logic::chart::ChartQuery;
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
    let refused = |whole: &&Whole| whole.sums.conflicts + whole.sums.mismatches;
    let clients = data.whole.wholes.iter().filter(|it| !it.rule.is_empty() && refused(it) > 0);
    let clients = most_first(clients.collect(), refused);
    let clients = clients.iter().take(LINES_MAX);
    let clients = clients.map(|it| line(app, &it.rule, Some(&it.client), &it.sums)).collect();
    let keys = |number: fn(&KeyConflicts) -> u64| {
        let keys = data.keys.keys.iter().filter(|key| number(key) > 0).collect();
        let keys = most_first(keys, |key: &&KeyConflicts| number(key));
        keys.into_iter().take(LINES_MAX).map(|key| key_line(app, key)).collect::<Vec<_>>()
    };
    let duplicates = keys(|key| key.duplicates);
    let refused_keys = keys(|key| key.conflicts + key.mismatches);
    let heads = ["Key", "Twice", "409", "422", "Rule", "Client", "Last"];
    let none = "No rejected requests in this window";
    view! {
        {(!duplicates.is_empty()).then(|| {
            table("duplicates", "Requests that may have run twice (last hour)", &heads, 1..4, duplicates, none)
        })}
        <div class="columns">
            {table("conflicts-by-rule", "Rules", &["Rule", "409", "422", "409 rate", "422 rate"], 1..5, rules, "No requests in this window")}
            {table("conflicts-by-client", "Clients with the most rejections", &["Rule, client", "409", "422", "409 rate", "422 rate"], 1..5, clients, none)}
        </div>
        {table("conflicts-by-key", "Keys with the most rejections (last hour)", &heads, 1..4, refused_keys, "No rejected keys")}
    }
    .into_any()
}

fn table(
    id: &'static str,
    title: &'static str,
    heads: &[&'static str],
    numbers: Range<usize>,
    rows: Vec<AnyView>,
    none: &'static str,
) -> AnyView {
    let content = if rows.is_empty() {
        parts::empty(icons::CHECK, none, "", None)
    } else {
        parts::table(id, title, heads, numbers, rows.into_any())
    };
    view! { <section class="card flush"><h2>{title}</h2>{content}</section> }.into_any()
}

fn line(app: App, rule: &str, client: Option<&String>, sums: &Sums) -> AnyView {
    let name = match client {
        Some(client) => format!("{rule}, {}", words::client(client)),
        None => rule.to_owned(),
    };
    let (rule, client) = (Some(rule.to_owned()), client.cloned());
    let query = ChartQuery { rule, client, ..chart::query(app) };
    let address = href(&Route::Conflicts, &write(&query));
    view! {
        <tr>
            <th scope="row"><a href=address>{name}</a></th>
            <td class="number">{count(sums.conflicts)}</td>
            <td class="number">{count(sums.mismatches)}</td>
            <td class="number">{percent(rate(sums.conflicts, sums.requests()))}</td>
            <td class="number">{percent(rate(sums.mismatches, sums.requests()))}</td>
        </tr>
    }
    .into_any()
}

fn key_line(app: App, key: &KeyConflicts) -> AnyView {
    let address = href(&Route::Key(key.identity.clone()), "");
    view! {
        <tr data-identity=key.identity.clone()>
            <th scope="row"><a href=address><code>{start(&key.identity).to_owned()}</code></a></th>
            <td class="number">{count(key.duplicates)}</td>
            <td class="number">{count(key.conflicts)}</td>
            <td class="number">{count(key.mismatches)}</td>
            <td>{key.rule.clone()}</td>
            <td>{words::client(&key.client).to_owned()}</td>
            <td>{parts::ago(app, key.last_at_us)}</td>
        </tr>
    }
    .into_any()
}
