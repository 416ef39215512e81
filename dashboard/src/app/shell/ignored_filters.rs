//! The notice about the parameters in the address that the open page does not obey.

use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::location::href;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::Notice;
use crate::logic::address;
use crate::logic::words::Tone;

/// The notice. Nothing if the page obeys all of its address.
#[component]
pub(super) fn IgnoredFilters(app: App) -> impl IntoView {
    live(move || {
        let location = app.location.get();
        let ignored = address::ignored(&location);
        if ignored.is_empty() {
            return None;
        }

        let title = format!("Invalid filter: {}", ignored.join(", "));
        let detail = "This page has no such filter, or the value is invalid. The page ignores it.";
        let valid = address::parameters(&location).valid;
        let query = if valid.is_empty() { valid } else { format!("?{valid}") };
        let corrected = href(&location.route, &query);
        Some(view! {
            <div id="ignored-filters" role="alert">
                <Notice tone=Tone::Warn title detail>
                    <a href=corrected>"Remove it from the address"</a>
                </Notice>
            </div>
        })
    })
}
