//! The tables of the "Rejections" page: errors by client and code, and the keys that were sent again while still
//! running (conflicts) or with a different request (reuses).

use latchkey_api::results::ErrorRow;
use latchkey_api::statistics::{ConflictList, KeyConflicts};
use leptos::prelude::*;

use super::super::App;
use super::remedies;
use crate::app::browser::location::href;
use crate::app::client_reports;
use crate::app::widgets::{chart, icons, parts};
use crate::logic::chart::{ChartQuery, DAY};
use crate::logic::filters::write;
use crate::logic::route::{Route, start};
use crate::logic::series::most_first;
use crate::logic::time::count;
use crate::logic::words;

/// The most rows of a table. Further ones have very small numbers.
const LINES_MAX: usize = 20;

/// Which client got which error, and how often.
pub(super) fn errors(app: App, rows: &[ErrorRow]) -> AnyView {
    let title = "Errors by client";
    let content = if rows.is_empty() {
        parts::empty(icons::CHECK, "No rejected requests in this window", "", None)
    } else {
        let lines = rows.iter().take(LINES_MAX).map(|row| error_line(app, row)).collect_view();
        parts::table(
            "errors",
            title,
            &["Client", "Rule", "Code", "Requests"],
            3..4,
            lines.into_any(),
        )
    };
    card(title, rows.len(), content)
}

/// The keys with the most conflicts. Nothing if there are none.
pub(super) fn keys(app: App, list: &ConflictList) -> Option<AnyView> {
    let number = |key: &&KeyConflicts| key.conflicts + key.mismatches;
    let keys = most_first(list.keys.iter().filter(|key| number(key) > 0).collect(), number);
    if keys.is_empty() {
        return None;
    }
    let title = if chart::minutes(app) > DAY {
        "Keys with the most conflicts and reuses in the last 24 hours"
    } else {
        "Keys with the most conflicts and reuses"
    };
    let lines = keys.iter().take(LINES_MAX).map(|key| key_line(app, key)).collect_view();
    let heads = ["Key", "Twice", "409", "422", "Rule", "Client", "Last"];
    let table = parts::table("conflicts-by-key", title, &heads, 1..4, lines.into_any());
    let cut = list.is_cut.then(|| {
        view! { <p class="faint">"The list of keys is cut, because the server keeps only the latest keys."</p> }
    });
    Some(view! { {card(title, keys.len(), table)}{cut} }.into_any())
}

fn card(title: &'static str, total: usize, content: AnyView) -> AnyView {
    parts::card(title, parts::shown_of(LINES_MAX, total), content)
}

fn error_line(app: App, row: &ErrorRow) -> AnyView {
    let query = ChartQuery {
        rule: Some(row.rule.clone()),
        client: Some(row.client.clone()),
        ..chart::query(app)
    };
    let rule = words::rule(&row.rule);
    let client =
        parts::link(href(&Route::Conflicts, &write(&query)), words::counted_client(&row.client));
    let report =
        view! { <a class="button small" href=client_reports::address(&row.client)>"Report"</a> };
    let code = parts::link(format!("#{}", remedies::anchor(&row.code)), &row.code);
    let cells = vec![
        parts::text_cell("Rule", rule.to_owned().into_any()),
        parts::text_cell("Code", code),
        parts::cell("Requests", count(row.count)),
    ];
    parts::row(vec![client, " ".into_any(), report.into_any()].into_any(), cells)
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
            {parts::text_cell("Rule", key.rule.clone().into_any())}
            {parts::text_cell("Client", words::client(&key.client).to_owned().into_any())}
            {parts::text_cell("Last", parts::ago(app, key.last_at_us))}
        </tr>
    }
    .into_any()
}
