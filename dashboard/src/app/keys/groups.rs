//! The texts of a group of stuck keys, which the list and the dialog that changes keys share.

use latchkey_api::keys::stuck_groups::{EARLIER_UNKNOWN, StuckGroup};
use latchkey_api::text::in_reading_order;
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::dom;
use crate::app::widgets::live::live;
use crate::logic::time;

/// For example `POST /v1/messages, 500, 15:23:07 to 15:24:10, 128 keys`, in the browser's zone.
pub(super) fn title(app: App, group: &StuckGroup) -> String {
    let now = untrack(|| app.store_now());
    in_reading_order(&group.title(|at| time::clock_with_day(at, now, dom::to_local)))
}

/// Explains the periods in titles.
pub(super) fn period_note() -> String {
    let zone = time::zone(dom::now_ms() / 1_000, dom::to_local);
    format!("A period is when the last attempts began, in {zone}.")
}

/// What stands below a group's title.
#[component]
pub(super) fn GroupNotes(
    app: App,
    group: StuckGroup,
    /// The group's rule and namespace, if other groups have different ones.
    origin: Option<String>,
) -> impl IntoView {
    let earlier_unknown =
        group.earlier_unknown.then(|| view! { <p class="group-warning">{EARLIER_UNKNOWN}</p> });
    // A dialog does not load its groups again.
    let waiting = Memo::new(move |_| {
        let now = app.store_now();
        let has_ended = group.wait_until_us.is_some_and(|until| until <= now);
        if has_ended { None } else { group.waiting(now) }
    });

    view! {
        {origin.map(|origin| view! { <p class="faint">{origin}</p> })}
        {earlier_unknown}
        {live(move || waiting.get().map(|text| view! { <p class="group-warning">{text}</p> }))}
    }
}
