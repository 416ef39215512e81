//! Shows doubts: warnings that a decision about a key may be unsafe.

use latchkey_api::keys::KeySummary;
use latchkey_api::keys::doubts::{Doubt, DoubtKind};
use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::location::href;
use crate::app::widgets::live::live;
use crate::app::widgets::times::with_local_times;
use crate::logic::route::Route;
use crate::logic::time;

const STILL_WORKING: &str =
    "Your service may still be working, even if its records show nothing yet.";

/// The link to the other key that `doubt` is about, if there is one.
pub(crate) fn other_key_link(doubt: &Doubt) -> Option<AnyView> {
    let address = href(&Route::Key(doubt.other_key.clone()?), "");
    Some(view! { <a href=address>"Open the other key"</a> }.into_any())
}

/// A list with each doubt's `fact` (the server's sentence), and its link to another key.
pub(crate) fn list<'a>(doubts: impl IntoIterator<Item = &'a Doubt>) -> AnyView {
    list_with(doubts, |doubt| with_local_times(&doubt.fact).into_any())
}

/// Like [`list`], for the doubts that `key` has now. A doubt that ends by itself gets a countdown.
pub(crate) fn of_key<'a>(
    app: App,
    key: &KeySummary,
    doubts: impl IntoIterator<Item = &'a Doubt>,
) -> AnyView {
    list_with(doubts, |doubt| fact(app, doubt, key.may_run_until_us))
}

/// The sentence of `doubt`. "Still working" ends by itself at `may_run_until`, so until then it
/// says how long to wait.
fn fact(app: App, doubt: &Doubt, may_run_until: Option<StoreTime>) -> AnyView {
    let fact = with_local_times(&doubt.fact);
    let until = match may_run_until {
        Some(until) if doubt.kind == DoubtKind::StillWorking => until,
        _ => return fact.into_any(),
    };

    let wait = Memo::new(move |_| time::wait(until, app.store_now()));
    live(move || wait.get().map_or_else(|| fact.clone(), |wait| format!("{wait} {STILL_WORKING}")))
}

fn list_with<'a>(
    doubts: impl IntoIterator<Item = &'a Doubt>,
    fact: impl Fn(&Doubt) -> AnyView,
) -> AnyView {
    let item = |doubt: &Doubt| {
        let kind = doubt.kind.name();
        view! { <li data-doubt=kind>{fact(doubt)}" "{other_key_link(doubt)}</li> }
    };
    view! { <ul class="doubts">{doubts.into_iter().map(item).collect_view()}</ul> }.into_any()
}
