//! The dashboard's preview of a settlement, which decides stuck keys from a payment provider's
//! export.
//!
//! A row pairs a line of the file with the key that it names, and has an action: what confirming
//! would do to that key. A line that names no key, and a stuck key that no line names, get rows
//! too.

use std::ops::Range;

use latchkey_api::Open;
use latchkey_api::settlements::{
    ActionCount, RowAction, SettlementPreview, SettlementRow, action_label,
};
use leptos::prelude::*;

use crate::app::browser::location::href;
use crate::app::widgets::badges::Badge;
use crate::app::widgets::icons;
use crate::app::widgets::notices::Notice;
use crate::app::widgets::table::Table;
use crate::app::widgets::times::{date_and_time, with_local_times};
use crate::logic::route::Route;
use crate::logic::settlements::{action_words, has_match};
use crate::logic::words::Tone;
use crate::logic::{time, words};

/// The index of "Line", the only column that is aligned as numbers.
const LINE_COLUMN: Range<usize> = 1..2;

/// How many rows have each action, and what the action means.
pub(super) fn counts(preview: &SettlementPreview) -> AnyView {
    let mut items = Vec::new();
    for &ActionCount { action, rows, proposals } in &preview.actions {
        for (rows, is_proposal) in [(rows.saturating_sub(proposals), false), (proposals, true)] {
            items.extend((rows > 0).then(|| count_item(action, is_proposal, rows)));
        }
    }

    // The summary says why: no keys are stuck, or the column is wrong.
    let no_match = (!has_match(preview)).then(|| {
        let title = "No line names a stuck order".to_owned();
        view! { <Notice tone=Tone::Warn title detail=preview.summary.join(" ") /> }.into_any()
    });
    view! {
        {no_match}
        <ul class="action-counts">{items}</ul>
    }
    .into_any()
}

fn count_item(action: Open<RowAction>, is_proposal: bool, rows: usize) -> AnyView {
    let words = action_words(action);
    let consequence = if is_proposal {
        "Nothing changes until a second operator settles the same file, or approves each key."
    } else {
        words.consequence
    };
    view! {
        <li data-action=words.id>
            <strong>{time::count(rows as u64)}</strong>
            <span>{badge(action, is_proposal)}</span>
            <span class="faint">{consequence}</span>
        </li>
    }
    .into_any()
}

/// The table, if it has any rows.
pub(super) fn table(preview: &SettlementPreview) -> Option<AnyView> {
    if preview.rows.is_empty() {
        return None;
    }

    let heads = ["Order", "Line", "The file says", "Client", "Rule", "Request sent", "Action"];
    let rows = preview.rows.iter().map(row).collect_view();
    let table = view! {
        <Table id="settle-table" label="Lines and their keys" heads numbers=LINE_COLUMN>
            {rows}
        </Table>
    }
    .into_any();
    let left_out = (preview.rows_left_out > 0).then(|| {
        let more = words::many(preview.rows_left_out as u64, "more row");
        view! {
            <p id="settle-left-out">
                {more}" did not fit here. Download the table to check them all."
            </p>
        }
    });
    Some(view! { {table}{left_out} }.into_any())
}

/// The badge of an action. `Open` allows for actions of a newer server, which this build does not
/// know. Those get the icon of `Check`.
fn badge(action: Open<RowAction>, is_proposal: bool) -> AnyView {
    let tone = if is_proposal { Tone::Warn } else { action_words(action).tone };
    let shape = match action.known().unwrap_or(RowAction::Check) {
        RowAction::Release => icons::AGAIN,
        RowAction::NotInFile | RowAction::NoChange => icons::PAUSE,
        RowAction::PaidTwice | RowAction::Check | RowAction::Resolve => icons::of_tone(tone),
    };
    view! { <Badge text=action_label(action, is_proposal) tone icon=shape /> }.into_any()
}

/// One row. Its last cell has the action, and below it `row.doubt`: the server's sentence on what
/// speaks against a change, or why there is none.
fn row(row: &SettlementRow) -> AnyView {
    let key = row.key.as_ref();
    let order = match key {
        // Open the key in a new browser tab. Leaving this page would lose the chosen file and the
        // operator's choices.
        Some(key) => {
            let address = href(&Route::Key(key.identity.clone()), "");
            view! { <a href=address target="_blank">{row.order.clone()}</a> }.into_any()
        }
        None if row.order.is_empty() => "(empty)".into_any(),
        None => row.order.clone().into_any(),
    };

    // Narrow screens show `data-label` before a cell's text, so an empty cell gets none.
    let cell = |label: &'static str, text: Option<String>| {
        view! { <td data-label=text.is_some().then_some(label)>{text.clone()}</td> }
    };
    view! {
        <tr data-action=action_words(row.action).id data-order=row.order.clone()>
            <th scope="row">{order}</th>
            <td class="number" data-label=row.line.map(|_| "Line")>{row.line}</td>
            <td data-label=row.line.map(|_| "The file says")>
                {row.value.clone()}" "<small>{row.line_time.clone()}</small>
            </td>
            {cell("Client", key.map(|key| words::client(&key.client).to_owned()))}
            {cell("Rule", key.map(|key| key.rule.clone()))}
            {cell("Request sent", key.map(|key| date_and_time(key.requested_at_us)))}
            <td class="row-action">
                {badge(row.action, row.is_proposal)}
                <p>{with_local_times(&row.doubt)}</p>
            </td>
        </tr>
    }
    .into_any()
}
