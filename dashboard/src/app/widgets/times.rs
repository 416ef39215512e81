//! Times in the browser's zone, and ages that are kept up to date.

use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use super::badges::Badge;
use super::live::live;
use crate::app::App;
use crate::app::browser::dom;
use crate::logic::time;
use crate::logic::words::Tone;

/// How long ago something was.
#[component]
pub(crate) fn Ago(
    app: App,
    /// When it happened, on the store's clock.
    at: StoreTime,
) -> impl IntoView {
    view! { <Age app at />" ago" }
}

/// How old something is, kept up to date, with its date and time.
#[component]
pub(crate) fn Age(
    app: App,
    /// When it began, on the store's clock.
    at: StoreTime,
) -> impl IntoView {
    let text = move || time::age(at, app.store_now());
    view! { <time datetime=dom::iso(at) title=date_and_time(at)>{live(text)}</time> }
}

/// How long something still works, kept up to date, or that it has expired.
#[component]
pub(crate) fn Expiry(
    app: App,
    /// When it expires, on the store's clock.
    at: StoreTime,
) -> impl IntoView {
    let left = Memo::new(move |_| time::left(at, app.store_now()));
    let text = move || match left.get() {
        Some(left) => format!("In {left}").into_any(),
        None => view! { <Badge text="Expired" tone=Tone::Bad /> }.into_any(),
    };

    view! { <span title=date_and_time(at)>{live(text)}</span> }
}

/// The date and the time of day in the browser's zone, to the second.
pub(crate) fn date_and_time(at: StoreTime) -> String {
    let zone = time::zone(at.unix_s(), dom::to_local);
    format!("{} {zone}", dom::local_time(at).replace('T', " "))
}

/// The time of day in the browser's zone, of seconds since the Unix epoch.
pub(crate) fn clock(at_s: u64) -> String {
    format!("{} {}", time::clock(dom::to_local(at_s)), time::zone(at_s, dom::to_local))
}

/// A `text` of the server, with its times in the browser's zone.
pub(crate) fn with_local_times(text: &str) -> String {
    time::replace_times(text, |utc| dom::parse_time(utc).map(date_and_time))
}
