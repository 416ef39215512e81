//! The warning before stuck keys of the list expire.

use latchkey_api::keys::KeySummary;
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::Notice;
use crate::logic::words;
use crate::logic::words::{AFTER_EXPIRY, Tone};

/// The warning, while keys on this page expire soon.
#[component]
pub(super) fn ExpiringKeys(page: Page) -> impl IntoView {
    let count = Memo::new(move |_| expiring_keys(page).len());
    let keep = move |_| page.app.acting.ask_to_keep(untrack(|| expiring_keys(page)));

    live(move || {
        let count = count.get();
        if count == 0 {
            return None;
        }

        let expire = if count == 1 { "expires" } else { "expire" };
        let title = format!("{} on this page {expire} soon", words::keys(count));
        let button = page.app.may_change().then(|| {
            view! {
                <div class="buttons start">
                    <button type="button" on:click=keep>"Keep longer\u{2026}"</button>
                </div>
            }
        });
        Some(view! {
            <div id="expiry">
                <Notice tone=Tone::Warn title detail=AFTER_EXPIRY>{button}</Notice>
            </div>
        })
    })
}

fn expiring_keys(page: Page) -> Vec<KeySummary> {
    let now = page.app.store_now();
    let mut keys = Vec::new();
    for row in page.rows.list.get() {
        if row.key.with(|key| key.expiry_warning(now).is_some()) {
            keys.push(row.key.get());
        }
    }
    keys
}
