//! The warning before a stuck key expires.

use leptos::prelude::*;

use super::Page;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::Notice;
use crate::logic::words::{AFTER_EXPIRY, Tone};

/// The warning, while the key expires soon.
#[component]
pub(super) fn ExpiryWarning(page: Page) -> impl IntoView {
    let warning = Memo::new(move |_| {
        page.detail.with(|detail| detail.as_ref()?.summary.expiry_warning(page.app.store_now()))
    });

    live(move || {
        let title = format!("This key {}", warning.get()?);
        Some(view! {
            <div id="expiry">
                <Notice tone=Tone::Warn title detail=AFTER_EXPIRY>
                    <div class="buttons start"><KeepButton page /></div>
                </Notice>
            </div>
        })
    })
}

/// A button that opens the dialog "Keep longer". Nothing if you may not make changes.
#[component]
pub(super) fn KeepButton(
    page: Page,
    /// The button's CSS class.
    #[prop(optional)]
    class: &'static str,
) -> impl IntoView {
    let keep = move |_| {
        let key = page.detail.get_untracked().map(|detail| detail.summary);
        page.app.acting.ask_to_keep(key.into_iter().collect());
    };

    page.app.may_change().then(|| {
        view! { <button type="button" class=class on:click=keep>"Keep longer\u{2026}"</button> }
    })
}
