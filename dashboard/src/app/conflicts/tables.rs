//! The tables of the "Rejections" page: conflicts and errors by client, and the keys with the most
//! rejections.

use latchkey_api::results::{ErrorRow, label};
use latchkey_api::statistics::{ConflictList, KeyConflicts, Whole, conflicting};
use latchkey_api::text::in_reading_order;
use leptos::prelude::*;

use super::remedies;
use crate::app::browser::location::href;
use crate::app::widgets::icons;
use crate::app::widgets::notices::Empty;
use crate::app::widgets::table::{NumberCell, ShownOf, Table, TableCard, TextCell};
use crate::app::widgets::times::Ago;
use crate::app::{App, client_reports};
use crate::logic::route::{Route, start};
use crate::logic::series::{most_first, share};
use crate::logic::time::count;
use crate::logic::words;

/// The most rows of a table. Further ones have very small numbers.
const ROWS_MAX: usize = 20;

/// Which clients had conflicts: requests that arrived while their key was still running. Each of
/// `wholes` has the totals of one rule and client in the chosen time window.
pub(super) fn conflicts(wholes: &[Whole]) -> AnyView {
    let title = "Conflicts by client";
    let clients = conflicting(wholes);
    if clients.is_empty() {
        return empty_card(title, "No conflicts in this window");
    }

    let rows = clients.iter().take(ROWS_MAX).map(|whole| conflict_row(whole)).collect_view();
    let heads = ["Client", "Rule", "Conflicts", "Rate"];
    let table =
        view! { <Table id="conflicts" label=title heads numbers=2..4>{rows}</Table> }.into_any();
    card(title, clients.len(), table)
}

/// Which client got which error, and how often.
pub(super) fn errors(errors: &[ErrorRow]) -> AnyView {
    let title = "Errors by client";
    if errors.is_empty() {
        return empty_card(title, "No rejected requests in this window");
    }

    let rows = errors.iter().take(ROWS_MAX).map(error_row).collect_view();
    let heads = ["Client", "Rule", "Error", "Requests"];
    let table = view! { <Table id="errors" label=title heads numbers=3..4>{rows}</Table> };
    card(title, errors.len(), table.into_any())
}

/// The keys with the most rejections: conflicts, and different requests with the same key
/// (`mismatches`). The server keeps them for a day, which the title says if the page's window
/// `is_over_a_day`. Otherwise, there is nothing without keys.
pub(super) fn keys(app: App, list: &ConflictList, is_over_a_day: bool) -> Option<AnyView> {
    let title = if is_over_a_day {
        "Keys with the most rejections in the last 24 hours"
    } else {
        "Keys with the most rejections"
    };

    let number = |key: &&KeyConflicts| key.in_window.requests;
    let keys = most_first(list.keys.iter().filter(|key| number(key) > 0).collect(), number);
    let cut = list.is_cut.then(|| {
        view! {
            <p class="faint">
                "The list of keys is cut, because the server keeps only the latest keys."
            </p>
        }
    });
    if keys.is_empty() {
        let is_incomplete = is_over_a_day || list.is_cut;
        return is_incomplete.then(|| view! { {empty_card(title, "No keys")}{cut} }.into_any());
    }

    let rows = keys.iter().take(ROWS_MAX).map(|key| key_row(app, key)).collect_view();
    let heads = ["Key", "Rejected", "Rule", "Client", "Last"];
    let table =
        view! { <Table id="conflicts-by-key" label=title heads numbers=1..2>{rows}</Table> }
            .into_any();

    let coarse = keys.iter().any(|key| key.in_window.is_upper_bound).then(|| {
        view! {
            <p class="faint">
                "A number with \"up to\" can include rejections outside the chosen time."
            </p>
        }
    });
    Some(view! { {card(title, keys.len(), table)}{coarse}{cut} }.into_any())
}

fn card(title: &'static str, total: usize, content: AnyView) -> AnyView {
    view! { <TableCard title><ShownOf shown=ROWS_MAX total />{content}</TableCard> }.into_any()
}

fn empty_card(title: &'static str, why: &'static str) -> AnyView {
    card(title, 0, view! { <Empty icon=icons::CHECK title=why /> }.into_any())
}

fn conflict_row(Whole { rule, client, sums, .. }: &Whole) -> AnyView {
    view! {
        <tr>
            {client_and_rule(client, rule)}
            <NumberCell label="Conflicts" text=count(sums.all_conflicts()) />
            <NumberCell label="Rate" text=share(sums.all_conflicts(), sums.outcomes().total()) />
        </tr>
    }
    .into_any()
}

fn error_row(error: &ErrorRow) -> AnyView {
    let remedy = format!("#{}", remedies::anchor(&error.code));
    view! {
        <tr>
            {client_and_rule(&error.client, &error.rule)}
            <td data-label="Error"><a href=remedy>{label(&error.code).to_owned()}</a></td>
            <NumberCell label="Requests" text=count(error.count) />
        </tr>
    }
    .into_any()
}

/// The first two cells of a row.
fn client_and_rule(client: &str, rule: &str) -> AnyView {
    let name = words::counted_client(client).to_owned();
    view! {
        <th scope="row"><a href=client_reports::address(client)>{name}</a></th>
        <TextCell label="Rule" text=words::rule(rule) />
    }
    .into_any()
}

fn key_row(app: App, key: &KeyConflicts) -> AnyView {
    let address = href(&Route::Key(key.identity.clone()), "");
    // The server knows only the rejected request's label if that request reused the key.
    let (name, note) = match (key.label.as_str(), key.rejected_label.as_str()) {
        ("", "") => (start(&key.identity), None),
        ("", label) => {
            (label, Some(view! { <p class="faint">"Label of the rejected request"</p> }))
        }
        (label, _) => (label, None),
    };
    let bound = if key.in_window.is_upper_bound { "up to " } else { "" };
    let rejected = format!("{bound}{}", count(key.in_window.requests));

    view! {
        <tr data-identity=key.identity.clone()>
            <th scope="row"><a href=address><code>{in_reading_order(name)}</code></a>{note}</th>
            <NumberCell label="Rejected" text=rejected />
            <TextCell label="Rule" text=key.rule.clone() />
            <TextCell label="Client" text=words::client(&key.client) />
            <td data-label="Last"><Ago app at=key.in_window.last_at_us /></td>
        </tr>
    }
    .into_any()
}
