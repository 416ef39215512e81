//! The "Export as CSV" button of the list of keys. It saves the keys that match the filters, from all pages.

use latchkey_api::keys::list::KeyPage;
use leptos::prelude::*;

use super::{Page, all_matching};
use crate::app::browser::dom;
use crate::app::widgets::parts::live;
use crate::logic::keys::export::keys_file;
use crate::logic::words;

/// The button, and what it has saved.
pub(super) fn button(page: Page) -> AnyView {
    let result = RwSignal::new(String::new());
    let save = move |_| {
        let query = page.query.get_untracked();
        leptos::task::spawn_local(async move {
            let text = match all_matching(&query).await {
                Ok(KeyPage { keys, total, more, .. }) => {
                    dom::save_file("latchkey-keys.csv", &keys_file(&keys, dom::iso));
                    let rest = if more || total > keys.len() {
                        " More keys match. Use filters to export them."
                    } else {
                        ""
                    };
                    format!("Exported {}.{rest}", words::keys(keys.len()))
                }
                Err(failure) => {
                    page.app.note(&failure);
                    failure.title()
                }
            };
            // The page may be gone by now.
            let _is_gone = result.try_set(text);
        });
    };
    view! {
        <span class="faint" role="status" id="exported">{live(move || result.get())}</span>
        <button type="button" on:click=save>"Export as CSV"</button>
    }
    .into_any()
}
