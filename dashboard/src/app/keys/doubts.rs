//! Doubts as facts: what speaks against a decision about a key.

use latchkey_api::keys::doubts::Doubt;
use leptos::prelude::*;

use crate::app::browser::location::href;
use crate::logic::route::Route;

/// The link to the other key that `doubt` is about, if there is one.
pub(crate) fn other_key_link(doubt: &Doubt) -> Option<AnyView> {
    let address = href(&Route::Key(doubt.other_key.clone()?), "");
    Some(view! { <a href=address>"Open the other key"</a> }.into_any())
}

/// The facts, each with its link.
pub(crate) fn list<'a>(doubts: impl IntoIterator<Item = &'a Doubt>) -> AnyView {
    let fact = |doubt: &Doubt| {
        let kind = doubt.kind.name();
        view! { <li data-doubt=kind>{doubt.fact.clone()}" "{other_key_link(doubt)}</li> }
    };
    view! { <ul class="doubts">{doubts.into_iter().map(fact).collect_view()}</ul> }.into_any()
}
