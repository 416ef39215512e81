//! The toolbar of the list of keys: how many keys are selected, and the buttons that change them all.

use latchkey_api::keys::actions::KeyAction;
use leptos::prelude::*;

use super::super::ask_again;
use super::Page;
use crate::app::widgets::parts::live;
use crate::logic::actions::{barred, label};
use crate::logic::keys::selection::Selection;
use crate::logic::{time, words};

/// The bar. It is there while keys are selected.
pub(super) fn bar(it: Page) -> AnyView {
    let number = Memo::new(move |_| it.selection.with(Selection::len));
    let drawn = move || (number.get() > 0).then(|| filled(it, number));
    live(drawn)
}

fn filled(it: Page, number: Memo<usize>) -> AnyView {
    let why = move || it.app.me().and_then(|me| barred(&me));
    let text = move || format!("{} selected", words::keys(number.get()));
    let total =
        Memo::new(move |_| it.listed.with(|listed| listed.as_ref().map_or(0, |it| it.total)));
    let all = move || {
        (total.get() > number.get()).then(|| {
            let text = format!("Select all {} that match", time::count(total.get() as u64));
            view! { <button type="button" class="quiet" on:click=move |_| it.select_all()>{text}</button> }
        })
    };
    let are_released =
        Memo::new(move |_| it.selection.with(Selection::keys).iter().all(|key| key.released));
    let buttons = [KeyAction::Release, KeyAction::Resolve].map(|action| {
        let is_needless = move || action == KeyAction::Release && are_released.get();
        view! {
            <button type="button" aria-describedby="bar-why" disabled=move || why().is_some()
                hidden=is_needless on:click=move |_| it.act(action)>{label(action)}"\u{2026}"</button>
        }
    });
    let keep = move |_| it.app.acting.ask_to_keep(it.selection.with_untracked(Selection::keys));
    let selected = move || it.selection.with(Selection::keys);
    let can_ask = Memo::new(move |_| selected().iter().any(|key| key.has_ask_address));
    let asked = RwSignal::default();
    let identities = move || untrack(selected).into_iter().map(|key| key.identity).collect();
    let ask = move || can_ask.get().then(|| ask_again::button(it.app, asked, identities));
    view! {
        <div class="selection-bar" role="region" aria-label="Selection">
            <p role="status">{live(text)}</p>
            {live(all)}
            {buttons.collect_view()}
            <button type="button" aria-describedby="bar-why" disabled=move || why().is_some()
                on:click=keep>"Keep longer\u{2026}"</button>
            {live(ask)}
            <button type="button" class="quiet" on:click=move |_| it.selection.set(Selection::default())>"Clear selection"</button>
            <p id="bar-why" class="faint">{live(why)}</p>
        </div>
    }
    .into_any()
}
