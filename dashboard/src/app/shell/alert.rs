//! The alert above every page, which stays in view while the page scrolls.

use leptos::prelude::*;

use crate::app::browser::poll::on_change;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::Notice;
use crate::app::{Alert, App};
use crate::logic::words::Tone;

/// Shows the last [`App::alert`], until you dismiss it or go on to another page or a dialog.
#[component]
pub(super) fn AlertBanner(app: App) -> impl IntoView {
    let dismiss = move || app.alert.set(None);
    on_change(move || (app.location.get(), app.is_dialog_open()), dismiss);
    on_cleanup(dismiss);

    live(move || {
        let Alert { title, detail } = app.alert.get()?;
        Some(view! {
            <div id="alert" role="alert">
                <Notice tone=Tone::Warn title detail>
                    <div class="buttons start">
                        <button type="button" class="small" on:click=move |_| dismiss()>
                            "Dismiss"
                        </button>
                    </div>
                </Notice>
            </div>
        })
    })
}
