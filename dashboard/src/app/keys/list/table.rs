//! The table of keys, and its pages.

use latchkey_api::keys::{KeyQuery, SortBy};
use leptos::prelude::*;

use super::export::ExportButton;
use super::row::KeyRow;
use super::rows::Row;
use super::{Listed, Page};
use crate::app::browser::dom;
use crate::app::browser::poll::Poll;
use crate::app::widgets::icons;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::{Empty, Loading};
use crate::app::widgets::page::PageContent;
use crate::logic::{filters, time, words};

/// Keys per page, unless the address says otherwise.
const PAGE: usize = 50;

/// The table, or the reason if it is empty.
#[component]
pub(super) fn KeyList(page: Page, poll: Poll) -> impl IntoView {
    let matches = Memo::new(move |_| page.listed.with(|listed| listed.as_ref().map(Matches::of)));
    let content = move || match matches.get() {
        // So far there have only been responses to older queries, which the page ignores.
        None => view! { <Loading /> }.into_any(),
        Some(Matches { on_this_page: true, .. }) => view! { <KeyTable page /> }.into_any(),
        Some(Matches { on_any_page: true, .. }) => past_last_page(page),
        Some(Matches { is_filtered: true, .. }) => no_match(page),
        Some(_) => {
            let detail =
                "Every request has its final result. New requests appear here while they run.";
            view! { <Empty icon=icons::CHECK title="No open keys" detail /> }.into_any()
        }
    };

    view! { <PageContent poll>{live(content)}</PageContent> }
}

/// Whether keys match the query.
#[derive(Clone, Copy, PartialEq)]
struct Matches {
    on_this_page: bool,
    on_any_page: bool,
    is_filtered: bool,
}

impl Matches {
    fn of(listed: &Listed) -> Self {
        Self {
            on_this_page: listed.on_page > 0,
            on_any_page: listed.total > 0,
            is_filtered: filters::narrows(&listed.query),
        }
    }
}

fn no_match(page: Page) -> AnyView {
    let clear = view! {
        <button type="button" on:click=move |_| page.app.set_query("")>"Clear filters"</button>
    };
    view! { <Empty icon=icons::SEARCH title="No keys match these filters">{clear}</Empty> }
        .into_any()
}

fn past_last_page(page: Page) -> AnyView {
    let first = view! {
        <button type="button" on:click=move |_| page.change_query(|_| ())>"First page"</button>
    };
    let detail = "These keys are no longer open.";
    view! { <Empty icon=icons::CHECK title="Nothing on this page" detail>{first}</Empty> }
        .into_any()
}

#[component]
fn KeyTable(page: Page) -> impl IntoView {
    let toggle_all = move |_| {
        page.rows.with_keys(|rows| page.selection.update(|selection| selection.toggle_all(rows)));
    };
    let are_all_selected = move || {
        let is_selected = |row: &Row| page.selection.with(|selection| selection.has(&row.identity));
        page.rows.list.with(|rows| !rows.is_empty() && rows.iter().all(is_selected))
    };

    view! {
        <div class="table-scroll" role="region" aria-label="Open keys" tabindex="0">
            <table id="keys" class="cards">
                <thead>
                    <tr>
                        <th scope="col">
                            <input
                                type="checkbox"
                                aria-label="Select all on this page"
                                prop:checked=are_all_selected
                                on:change=toggle_all
                            />
                        </th>
                        <Column page name="Key" by=SortBy::Key />
                        <Column page name="State" by=SortBy::State />
                        <Column page name="Age" by=SortBy::Age is_number=true />
                        <Column page name="Attempts" by=SortBy::Attempts is_number=true />
                        <Column page name="Rule" by=SortBy::Rule />
                        <Column page name="Client" by=SortBy::Client />
                        <Column page name="Gateway" by=SortBy::Gateway />
                    </tr>
                </thead>
                <tbody>
                    <For
                        each=move || page.rows.list.get()
                        key=|row| row.identity.clone()
                        children=move |row| view! { <KeyRow page row /> }
                    />
                </tbody>
            </table>
        </div>
        <Pager page />
    }
}

/// The head of a column. A click sorts by it, the next one reverses the order.
#[component]
fn Column(
    page: Page,
    name: &'static str,
    by: SortBy,
    #[prop(optional)] is_number: bool,
) -> impl IntoView {
    let order = move || {
        let sorted = page.query.with(|query| (query.sort == Some(by), query.reverse == Some(true)));
        match sorted {
            (false, _) => None,
            (true, false) => Some("ascending"),
            (true, true) => Some("descending"),
        }
    };
    let sort = move |_| {
        let reverse = untrack(order) == Some("ascending");
        page.change_query(|query| {
            query.sort = Some(by);
            query.reverse = reverse.then_some(true);
        });
    };

    view! {
        <th scope="col" class:number=is_number aria-sort=order>
            <button type="button" class="sort" on:click=sort>{name}</button>
        </th>
    }
}

/// The current page and the last one, both counted from 1.
#[derive(Clone, Copy, PartialEq)]
struct Position {
    current: usize,
    last: usize,
}

/// The number of keys, the export, and the buttons for the previous and the next page.
#[component]
fn Pager(page: Page) -> impl IntoView {
    let total = Memo::new(move |_| {
        page.listed.with(|listed| listed.as_ref().map_or(0, |listed| listed.total))
    });
    let position = Memo::new(move |_| {
        let KeyQuery { page: current, limit, .. } = page.query.get();
        let per_page = limit.unwrap_or(PAGE).max(1);
        Position { current: current.unwrap_or(1).max(1), last: total.get().div_ceil(per_page) }
    });

    let text = move || match position.get() {
        Position { current, last } if last > 1 => {
            format!("Page {current} of {last}, {} keys", time::count(total.get() as u64))
        }
        Position { .. } => words::keys(total.get()),
    };
    let more = move || {
        let is_cut = page.listed.with(|listed| listed.as_ref().is_some_and(|listed| listed.more));
        is_cut.then_some(
            "More than 50,000 keys are open. The list and its filters have the oldest stuck ones: \
             decide these first.",
        )
    };

    // The buttons stay, so that they keep the focus while keys come and go.
    view! {
        <div class="pages">
            <p class="faint">{live(text)}</p>
            {live(more)}
            <ExportButton page />
            <span class="buttons" hidden=move || position.get().last < 2>
                <PageButton page position text="Previous page" step=|current| current - 1 />
                <PageButton page position text="Next page" step=|current| current + 1 />
            </span>
        </div>
    }
}

#[component]
fn PageButton(
    page: Page,
    position: Memo<Position>,
    text: &'static str,
    /// Returns the page that the button leads to, given the current one.
    step: fn(usize) -> usize,
) -> impl IntoView {
    let target = move || {
        let Position { current, last } = position.get();
        Some(step(current)).filter(|target| (1..=last).contains(target))
    };
    let on_click = move |_| {
        if let Some(target) = untrack(target) {
            page.change_query(|query| query.page = (target > 1).then_some(target));
            dom::focus("heading");
        }
    };

    view! {
        <button type="button" disabled=move || target().is_none() on:click=on_click>{text}</button>
    }
}
