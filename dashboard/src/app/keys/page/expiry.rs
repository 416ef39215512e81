//! The warning before a stuck key expires.

use leptos::prelude::*;

use super::Page;
use crate::app::widgets::parts;
use crate::app::widgets::parts::live;
use crate::logic::actions::barred;
use crate::logic::words::{AFTER_EXPIRY, Tone};

/// The warning, while the key expires soon.
pub(super) fn warning(page: Page) -> AnyView {
    let warning = Memo::new(move |_| {
        page.detail.with(|detail| detail.as_ref()?.summary.expiry_warning(page.app.store_now()))
    });
    live(move || {
        let title = format!("This key {}", warning.get()?);
        let button = view! { <div class="buttons start">{keep_button(page, "")}</div> }.into_any();
        let notice = parts::notice(Tone::Warn, title, AFTER_EXPIRY.to_owned(), Some(button));
        Some(view! { <div id="expiry">{notice}</div> })
    })
}

/// A button of this CSS `class` that opens the dialog, if you may make changes.
pub(super) fn keep_button(page: Page, class: &'static str) -> Option<AnyView> {
    page.app.me().filter(|me| barred(me).is_none())?;
    let keep = move |_| {
        let key = page.detail.get_untracked().map(|detail| detail.summary);
        page.app.acting.ask_to_keep(key.into_iter().collect());
    };
    Some(
        view! { <button type="button" class=class on:click=keep>"Keep longer\u{2026}"</button> }
            .into_any(),
    )
}
