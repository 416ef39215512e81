//! The table of keys, and its pages.

use latchkey_api::keys::list::SortBy;
use leptos::prelude::*;

use super::rows::Row;
use super::{Listed, Page, export, row};
use crate::app::browser::dom;
use crate::app::browser::poll::Poll;
use crate::app::widgets::parts::live;
use crate::app::widgets::{icons, page, parts};
use crate::logic::{filters, time, words};

/// Keys per page, unless the address says otherwise.
const PAGE: usize = 50;

/// The table, or the reason if it is empty.
pub(super) fn content(it: Page, poll: Poll) -> AnyView {
    // Whether this page has rows, whether other pages have rows, and whether filters are set.
    let found = Memo::new(move |_| {
        let found = |it: &Listed| (it.number > 0, it.total > 0, filters::narrows(&it.query));
        it.listed.with(|listed| listed.as_ref().map(found))
    });
    let drawn = move || match found.get() {
        // The response is for an older query.
        None => parts::waiting(),
        Some((true, ..)) => table(it),
        Some((_, true, _)) => page_end(it),
        Some((.., true)) => no_match(it),
        Some(_) => parts::empty(
            icons::CHECK,
            "No open keys",
            "Every request has its final result. New requests appear here while they run.",
            None,
        ),
    };
    page::content(poll, parts::failed, move || live(drawn))
}

fn no_match(it: Page) -> AnyView {
    let clear = view! {
        <button type="button" on:click=move |_| it.app.ask_else("")>"Clear filters"</button>
    };
    parts::empty(icons::SEARCH, "No keys match these filters", "", Some(clear.into_any()))
}

fn page_end(it: Page) -> AnyView {
    let first = view! {
        <button type="button" on:click=move |_| it.ask_else(|_| ())>"First page"</button>
    };
    let detail = "These keys are no longer open.";
    parts::empty(icons::CHECK, "Nothing on this page", detail, Some(first.into_any()))
}

/// The columns, with what they sort by.
const COLUMNS: [(&str, SortBy, bool); 7] = [
    ("Key", SortBy::Key, false),
    ("State", SortBy::State, false),
    ("Age", SortBy::Age, true),
    ("Attempts", SortBy::Attempts, true),
    ("Rule", SortBy::Rule, false),
    ("Client", SortBy::Client, false),
    ("Gateway", SortBy::Gateway, false),
];

fn table(it: Page) -> AnyView {
    let all = move |_| {
        it.rows.with_keys(|rows| it.selection.update(|selection| selection.toggle_all(rows)));
    };
    let all_on = move || {
        let on = |row: &Row| it.selection.with(|selection| selection.has(&row.identity));
        it.rows.list.with(|rows| !rows.is_empty() && rows.iter().all(on))
    };
    view! {
        <div class="table-scroll" role="region" aria-label="Open keys" tabindex="0">
            <table id="keys" class="cards">
                <thead>
                    <tr>
                        <th scope="col">
                            <input type="checkbox" aria-label="Select all on this page"
                                prop:checked=all_on on:change=all />
                        </th>
                        {COLUMNS.map(|(name, by, number)| column(it, name, by, number)).collect_view()}
                    </tr>
                </thead>
                <tbody>
                    <For each=move || it.rows.list.get() key=|row| row.identity.clone()
                        children=move |row| row::row(it, row) />
                </tbody>
            </table>
        </div>
        {pages(it)}
    }
    .into_any()
}

/// The head of a column. A click sorts by it, the next one reverses the order.
fn column(it: Page, name: &'static str, by: SortBy, number: bool) -> AnyView {
    let order = move || {
        let sorted = it.query.with(|query| (query.sort == Some(by), query.reverse == Some(true)));
        match sorted {
            (false, _) => None,
            (true, false) => Some("ascending"),
            (true, true) => Some("descending"),
        }
    };
    let sort = move |_| {
        let reverse = untrack(order) == Some("ascending");
        it.ask_else(|query| {
            (query.sort, query.reverse) = (Some(by), reverse.then_some(true));
        });
    };
    view! {
        <th scope="col" class:number=number aria-sort=order>
            <button type="button" class="sort" on:click=sort>{name}</button>
        </th>
    }
    .into_any()
}

fn pages(it: Page) -> AnyView {
    let total = Memo::new(move |_| it.listed.with(|it| it.as_ref().map_or(0, |it| it.total)));
    let position = Memo::new(move |_| {
        let (page, limit) = it.query.with(|query| (query.page, query.limit));
        (page.unwrap_or(1).max(1), total.get().div_ceil(limit.unwrap_or(PAGE).max(1)))
    });
    let text = move || match position.get() {
        (page, last) if last > 1 => {
            format!("Page {page} of {last}, {} keys", time::count(total.get() as u64))
        }
        _ => words::keys(total.get()),
    };
    // The buttons stay, so that they keep the focus while keys come and go.
    let step = move |name: &'static str, forth: bool| {
        let to = move |(page, last): (usize, usize)| {
            let to = if forth { page + 1 } else { page - 1 };
            (1..=last).contains(&to).then_some(to)
        };
        let go = move |_| {
            if let Some(to) = to(position.get_untracked()) {
                it.ask_else(|query| query.page = Some(to).filter(|to| *to > 1));
                dom::focus("heading");
            }
        };
        view! { <button type="button" disabled=move || to(position.get()).is_none() on:click=go>{name}</button> }
    };
    let more = move || {
        it.listed.with(|listed| listed.as_ref().is_some_and(|it| it.more)).then_some(
            "More than 50,000 keys are open. The list and its filters have the oldest stuck ones: decide these first.",
        )
    };
    view! {
        <div class="pages">
            <p class="faint">{live(text)}</p>{live(more)}{export::button(it)}
            <span class="buttons" hidden=move || position.get().1 < 2>
                {step("Previous page", false)}{step("Next page", true)}
            </span>
        </div>
    }
    .into_any()
}
