//! The table of tries on an order's page. Under `once_per`, all keys for one customer's order share
//! a record, and each key is a try: for example a declined card, and then the card that pays.

use latchkey_api::keys::orders;
use latchkey_api::keys::orders::OrderTry;
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::badges::HeadlineBadge;
use crate::app::widgets::live::live;
use crate::app::widgets::times::date_and_time;

/// How many tries are shown until you ask for all.
const FOLDED_MAX: usize = 10;

/// The tries, the latest first. Nothing if there is only one, because the rest of the page is about
/// that try.
#[component]
pub(super) fn Tries(page: Page) -> impl IntoView {
    let tries = Memo::new(move |_| {
        page.detail.with(|detail| detail.as_ref().map(|key| key.tries.clone()).unwrap_or_default())
    });
    let count = Memo::new(move |_| tries.with(Vec::len));
    let shows_all = RwSignal::new(false);

    live(move || {
        let count = count.get();
        if count <= 1 {
            return None;
        }

        let unfold = (count > FOLDED_MAX).then(|| unfold_button(count, shows_all));
        Some(view! {
            <section class="card" id="tries" aria-labelledby="tries-title">
                <h2 id="tries-title">"Tries of this order"</h2>
                <p class="faint">
                    "The headline speaks for all tries. The rest of this page is about the current \
                     try."
                </p>
                <div class="table-scroll" role="region" aria-label="Tries" tabindex="0">
                    {live(move || table(tries, shows_all))}
                </div>
                {unfold}
            </section>
        })
    })
}

fn table(tries: Memo<Vec<OrderTry>>, shows_all: RwSignal<bool>) -> AnyView {
    let most = if shows_all.get() { usize::MAX } else { FOLDED_MAX };
    let rows: Vec<_> =
        tries.with(|all| orders::latest(all, most).into_iter().rev().map(row).collect());
    view! {
        <table>
            <thead>
                <tr>
                    <th scope="col">"Try"</th>
                    <th scope="col">"Began"</th>
                    <th scope="col">"Result"</th>
                    <th scope="col">"Status"</th>
                    <th scope="col">"Upstream key"</th>
                </tr>
            </thead>
            <tbody>{rows}</tbody>
        </table>
    }
    .into_any()
}

fn unfold_button(count: usize, shows_all: RwSignal<bool>) -> AnyView {
    view! {
        <div class="buttons start">
            <button
                type="button"
                class="small"
                id="all-tries"
                aria-expanded=move || shows_all.get().to_string()
                on:click=move |_| shows_all.update(|shows| *shows = !*shows)
            >
                {format!("Show all {count} tries")}
            </button>
        </div>
    }
    .into_any()
}

fn row(order_try: &OrderTry) -> AnyView {
    let reopened =
        order_try.is_reopened.then(|| view! { <span class="second-line">"Reopened"</span> });
    let current = if order_try.is_current { " (current)" } else { "" };

    view! {
        <tr>
            <th scope="row">{format!("Try {}{current}", order_try.number)}</th>
            <td data-label="Began">{date_and_time(order_try.created_at_us)}</td>
            <td class="state-cell"><HeadlineBadge headline=order_try.headline />{reopened}</td>
            <td data-label="Status">
                {order_try.status.map_or_else(|| "none".to_owned(), |status| status.to_string())}
            </td>
            <td data-label="Upstream key">
                <code class="whole">{order_try.upstream_key.clone()}</code>
            </td>
        </tr>
    }
    .into_any()
}
