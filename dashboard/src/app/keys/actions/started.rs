//! The dialog's progress bar for a change to many selected keys, which the server makes in the
//! background.

use latchkey_api::PREFIX;
use latchkey_api::settlements::{Settlement, SettlementList, SettlementState};
use leptos::prelude::*;

use super::Acting;
use crate::app::App;
use crate::app::browser::location::href;
use crate::app::browser::poll::on_change;
use crate::app::browser::{dom, fetch};
use crate::app::widgets::live::live;
use crate::logic::route::Route;

/// The results so far, and where to find them later.
#[component]
pub(super) fn Progress(app: App) -> impl IntoView {
    let acting = app.acting;
    let Some(first) = acting.started.get_untracked() else { return ().into_any() };

    // The server's event stream does not report progress, so load it every second.
    on_change(move || app.second.get(), move || load_progress(acting));
    // The button that had the focus is gone.
    Effect::new(|_| dom::focus("dialog-close"));

    let done = move || acting.started.get().map_or(0, |now| now.done).to_string();
    let summary = move || acting.started.get().map(|now| now.summary).unwrap_or_default();
    let result = format!("{}{PREFIX}/settlements/{}/result", dom::base(), first.id);
    let list = href(&Route::Settle, "");

    view! {
        <progress aria-label="Keys with a result" max=first.changes.to_string() value=done>
        </progress>
        <p role="status">{live(summary)}</p>
        <p class="faint">
            "The server changes these keys, so you can close this tab. To stop it, or to see the \
             result later, open "
            <a href=list on:click=move |_| acting.open.set(false)>"Settlements and selections"</a>
            "."
        </p>
        <div class="buttons">
            <a class="button" download="latchkey-results.csv" href=result>"Download result"</a>
            <button
                type="button"
                class="primary"
                id="dialog-close"
                on:click=move |_| acting.open.set(false)
            >
                "Close"
            </button>
        </div>
    }
    .into_any()
}

/// Updates the progress of the running job, which the API lists as a settlement. If this fails, the
/// dialog keeps its last numbers, and tries again in a second.
fn load_progress(acting: Acting) {
    let is_running = |now: &Settlement| now.state == SettlementState::Running;
    if !acting.started.get_untracked().as_ref().is_some_and(is_running) {
        return;
    }

    leptos::task::spawn_local(async move {
        let Ok(list) = fetch::get::<SettlementList>("/settlements").await else { return };
        // You may have opened the dialog for other keys meanwhile.
        let Some(shown) = acting.started.get_untracked() else { return };
        let is_newer = |now: &Settlement| now.id == shown.id && now.done >= shown.done;
        if let Some(now) = list.settlements.into_iter().find(is_newer) {
            acting.started.set(Some(now));
        }
    });
}
