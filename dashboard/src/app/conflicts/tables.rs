//! The tables of the "Rejections" page: conflicts and errors by client, and the keys with the most rejections.

use latchkey_api::results::{ErrorRow, label};
use latchkey_api::statistics::{ConflictList, KeyConflicts, Whole};
use leptos::prelude::*;

use super::super::App;
use super::remedies;
use crate::app::browser::location::href;
use crate::app::client_reports;
use crate::app::widgets::{chart, icons, parts};
use crate::logic::chart::DAY;
use crate::logic::route::{Route, start};
use crate::logic::series::{most_first, share};
use crate::logic::time::count;
use crate::logic::words;

/// The most rows of a table. Further ones have very small numbers.
const LINES_MAX: usize = 20;

/// Which clients' requests found their key running.
pub(super) fn conflicts(wholes: &[Whole]) -> AnyView {
    let title = "Conflicts by client";
    let number = |whole: &&Whole| whole.sums.all_conflicts();
    let clients = most_first(wholes.iter().filter(|whole| number(whole) > 0).collect(), number);
    if clients.is_empty() {
        return card(title, 0, parts::empty(icons::CHECK, "No conflicts in this window", "", None));
    }
    let lines = clients.iter().take(LINES_MAX).map(|Whole { rule, client, sums, .. }| {
        let number = parts::cell("Conflicts", count(sums.all_conflicts()));
        let rate = parts::cell("Rate", share(sums.all_conflicts(), sums.outcomes().total()));
        client_line(rule, client, [number, rate])
    });
    let heads = ["Client", "Rule", "Conflicts", "Rate"];
    let table = parts::table("conflicts", title, &heads, 2..4, lines.collect_view().into_any());
    card(title, clients.len(), table)
}

/// Which client got which error, and how often.
pub(super) fn errors(rows: &[ErrorRow]) -> AnyView {
    let title = "Errors by client";
    let content = if rows.is_empty() {
        parts::empty(icons::CHECK, "No rejected requests in this window", "", None)
    } else {
        let lines = rows.iter().take(LINES_MAX).map(error_line).collect_view();
        parts::table(
            "errors",
            title,
            &["Client", "Rule", "Error", "Requests"],
            3..4,
            lines.into_any(),
        )
    };
    card(title, rows.len(), content)
}

/// The keys with the most rejections. Nothing if there are none.
pub(super) fn keys(app: App, list: &ConflictList) -> Option<AnyView> {
    let number = |key: &&KeyConflicts| key.conflicts + key.mismatches;
    let keys = most_first(list.keys.iter().filter(|key| number(key) > 0).collect(), number);
    if keys.is_empty() {
        return None;
    }
    let title = if chart::minutes(app) > DAY {
        "Keys with the most rejections in the last 24 hours"
    } else {
        "Keys with the most rejections"
    };
    let lines = keys.iter().take(LINES_MAX).map(|key| key_line(app, key)).collect_view();
    let heads = ["Key", "Rejected", "Rule", "Client", "Last"];
    let table = parts::table("conflicts-by-key", title, &heads, 1..2, lines.into_any());
    let cut = list.is_cut.then(|| {
        view! { <p class="faint">"The list of keys is cut, because the server keeps only the latest keys."</p> }
    });
    Some(view! { {card(title, keys.len(), table)}{cut} }.into_any())
}

fn card(title: &'static str, total: usize, content: AnyView) -> AnyView {
    parts::card(title, parts::shown_of(LINES_MAX, total), content)
}

fn error_line(row: &ErrorRow) -> AnyView {
    let error = parts::link(format!("#{}", remedies::anchor(&row.code)), label(&row.code));
    let cells = [parts::text_cell("Error", error), parts::cell("Requests", count(row.count))];
    client_line(&row.rule, &row.client, cells)
}

fn client_line(rule: &str, client: &str, rest: [AnyView; 2]) -> AnyView {
    let mut cells = vec![parts::text_cell("Rule", words::rule(rule).to_owned().into_any())];
    cells.extend(rest);
    parts::row(parts::link(client_reports::address(client), words::counted_client(client)), cells)
}

fn key_line(app: App, key: &KeyConflicts) -> AnyView {
    let address = href(&Route::Key(key.identity.clone()), "");
    let name = if key.label.is_empty() { start(&key.identity) } else { &key.label };
    view! {
        <tr data-identity=key.identity.clone()>
            <th scope="row"><a href=address><code>{name.to_owned()}</code></a></th>
            {parts::cell("Rejected", count(key.conflicts + key.mismatches))}
            {parts::text_cell("Rule", key.rule.clone().into_any())}
            {parts::text_cell("Client", words::client(&key.client).to_owned().into_any())}
            {parts::text_cell("Last", parts::ago(app, key.last_at_us))}
        </tr>
    }
    .into_any()
}
