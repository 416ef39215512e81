//! Follows the clock in the dialog that changes keys. The dialog shows its keys as they were when
//! it opened, but the time for which a service may still work on them ends meanwhile.

use std::time::Duration;

use latchkey_api::keys::KeySummary;
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::poll::on_change;
use crate::app::widgets::live::live;
use crate::logic::actions::has_waited;
use crate::logic::words;

/// The page's clock can be a little ahead of the store's, which decides.
const CLOCK_MARGIN: Duration = Duration::from_secs(1);

/// A button that adds the keys whose wait has ended to a release.
///
/// A release that you could confirm never grows without that click. One that has no keys yet gets
/// them when the last wait ends, and a single key then loses its doubt.
#[component]
pub(super) fn EndedWaits(
    app: App,
    /// How many of the selected keys a submit sends.
    to_send: Memo<usize>,
) -> impl IntoView {
    let acting = app.acting;
    let now = move || app.store_now().minus(CLOCK_MARGIN);
    let add_keys = move || acting.waits_ended_by.set(untrack(now));
    // You may have selected the keys long before you opened the dialog.
    add_keys();

    let have_all_waited = move || {
        let now = now();
        acting.keys.with(|keys| keys.iter().all(|key| has_waited(key, now)))
    };
    on_change(have_all_waited, move || {
        if to_send.get_untracked() == 0 {
            add_keys();
        }
        acting.reload_doubts();
    });

    let ready = move |keys: &Vec<KeySummary>| {
        acting.task.get().keys_to_send(keys, acting.force.get(), now()).len()
    };
    let left_out = Memo::new(move |_| acting.keys.with(ready).saturating_sub(to_send.get()));

    live(move || {
        let count = Some(left_out.get()).filter(|count| *count > 0)?;
        Some(view! {
            <div id="ended-waits" class="buttons start" role="status">
                <p>{format!("The wait of {} has ended.", words::keys(count))}</p>
                <button type="button" on:click=move |_| add_keys()>"Add to release"</button>
            </div>
        })
    })
}
