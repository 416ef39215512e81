//! The warning before stuck keys of the list expire.

use latchkey_api::keys::KeySummary;
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::parts;
use crate::app::widgets::parts::live;
use crate::logic::actions::barred;
use crate::logic::words::{self, AFTER_EXPIRY, Tone};

/// The warning, while keys on this page expire soon.
pub(super) fn warning(page: Page) -> AnyView {
    let count = Memo::new(move |_| expiring_keys(page).len());
    live(move || {
        let count = Some(count.get()).filter(|count| *count > 0)?;
        let expire = if count == 1 { "expires" } else { "expire" };
        let title = format!("{} on this page {expire} soon", words::keys(count));
        let keep = move |_| page.app.acting.ask_to_keep(untrack(|| expiring_keys(page)));
        let button = page.app.me().filter(|me| barred(me).is_none()).map(|_| {
            view! { <div class="buttons start"><button type="button" on:click=keep>"Keep longer\u{2026}"</button></div> }
                .into_any()
        });
        let notice = parts::notice(Tone::Warn, title, AFTER_EXPIRY.to_owned(), button);
        Some(view! { <div id="expiry">{notice}</div> })
    })
}

fn expiring_keys(page: Page) -> Vec<KeySummary> {
    let now_us = page.app.store_now();
    let mut keys = Vec::new();
    for row in page.rows.list.get() {
        if row.key.with(|key| key.expiry_warning(now_us).is_some()) {
            keys.push(row.key.get());
        }
    }
    keys
}
