//! The tries of an order.

use latchkey_api::keys::orders::{self, OrderTry};
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::parts::live;
use crate::app::widgets::{icons, parts};
use crate::logic::words::Tone;

/// How many tries are shown until you ask for all.
const FOLDED_MAX: usize = 10;

/// The tries, the latest first. Nothing if the page is not an order's.
pub(super) fn tries(page: Page) -> AnyView {
    let tries = Memo::new(move |_| {
        page.detail.with(|detail| detail.as_ref().map(|it| it.tries.clone()).unwrap_or_default())
    });
    let count = Memo::new(move |_| tries.with(Vec::len));
    let shows_all = RwSignal::new(false);
    let table = move || {
        let most = if shows_all.get() { usize::MAX } else { FOLDED_MAX };
        let rows: Vec<_> =
            tries.with(|all| orders::latest(all, most).into_iter().rev().map(row).collect());
        view! {
            <table>
                <thead><tr>
                    <th scope="col">"Try"</th><th scope="col">"Began"</th><th scope="col">"Result"</th>
                    <th scope="col">"Status"</th><th scope="col">"Upstream key"</th>
                </tr></thead>
                <tbody>{rows}</tbody>
            </table>
        }
    };
    live(move || {
        let count = count.get();
        let unfold = (count > FOLDED_MAX).then(|| view! {
            <div class="buttons start">
                <button type="button" class="small" id="all-tries" aria-expanded=move || shows_all.get().to_string()
                    on:click=move |_| shows_all.update(|shows| *shows = !*shows)>{format!("Show all {count} tries")}</button>
            </div>
        });
        (count > 0).then(|| view! {
            <section class="card" id="tries" aria-labelledby="tries-title">
                <h2 id="tries-title">"Tries of this order"</h2>
                <p>{live(move || tries.with(|all| orders::meaning(all)))}" "<span class="faint">"The rest of this page is about the current try."</span></p>
                <div class="table-scroll" role="region" aria-label="Tries" tabindex="0">{live(table)}</div>
                {unfold}
            </section>
        })
    })
}

fn row(order_try: &OrderTry) -> AnyView {
    let tone = match order_try.standing.as_str() {
        _ if order_try.is_pending => Tone::Busy,
        "succeeded" => Tone::Good,
        "running" => Tone::Busy,
        "unknown" => Tone::Warn,
        _ => Tone::Calm,
    };
    // The icon of a calm tone is a tick, which would look like a payment.
    let icon = if tone == Tone::Calm { icons::BAD } else { icons::of_tone(tone) };
    let current = if order_try.is_current { " (current)" } else { "" };
    view! {
        <tr>
            <th scope="row">{format!("Try {}{current}", order_try.number)}</th>
            <td data-label="Began">{parts::utc(order_try.created_at_us)}</td>
            <td>{parts::badge(order_try.label(), tone, icon)}</td>
            <td data-label="Status">{order_try.status.map_or_else(|| "none".to_owned(), |it| it.to_string())}</td>
            <td data-label="Upstream key"><code class="whole">{order_try.upstream_key.clone()}</code></td>
        </tr>
    }
    .into_any()
}
