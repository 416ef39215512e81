//! The "Export as CSV" button of the list of keys. It saves the keys that match the filters, from
//! all pages.

use latchkey_api::keys::list::KeyPage;
use leptos::prelude::*;

use super::{Page, all_matching};
use crate::app::browser::dom;
use crate::app::widgets::live::live;
use crate::logic::keys::export::keys_file;
use crate::logic::words;

/// The button, and what it has saved.
#[component]
pub(super) fn ExportButton(page: Page) -> impl IntoView {
    let result = RwSignal::new(String::new());
    let on_click = move |_| {
        let query = page.query.get_untracked();
        leptos::task::spawn_local(async move {
            let text = match all_matching(&query).await {
                Ok(list) => save(&list),
                Err(failure) => {
                    page.app.check_session(&failure);
                    failure.title()
                }
            };
            // The page may be gone by now.
            let _is_gone = result.try_set(text);
        });
    };

    view! {
        <span class="faint" role="status" id="exported">{live(move || result.get())}</span>
        <button type="button" on:click=on_click>"Export as CSV"</button>
    }
}

/// Saves the file, and returns the message about it.
fn save(KeyPage { keys, total, more, .. }: &KeyPage) -> String {
    dom::save_file("latchkey-keys.csv", &keys_file(keys, dom::iso));

    let is_cut = *more || *total > keys.len();
    let rest = if is_cut { " More keys match. Use filters to export them." } else { "" };
    format!("Exported {}.{rest}", words::keys(keys.len()))
}
