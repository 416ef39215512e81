//! The toolbar of the list of keys: how many keys are selected, and the buttons that change them
//! all.

use latchkey_api::keys::actions::KeyAction;
use leptos::prelude::*;

use super::Page;
use crate::app::keys::ask_again::AskAgainButton;
use crate::app::widgets::live::live;
use crate::logic::actions::{barred, barred_from, label};
use crate::logic::keys::selection::Selection;
use crate::logic::{time, words};

/// The bar. It is there while keys are selected.
#[component]
pub(super) fn SelectionBar(page: Page) -> impl IntoView {
    let count = Memo::new(move |_| page.selection.with(Selection::len));
    live(move || (count.get() > 0).then(|| view! { <Toolbar page count /> }))
}

#[component]
fn Toolbar(
    page: Page,
    /// How many keys are selected.
    count: Memo<usize>,
) -> impl IntoView {
    let why = move || page.app.me().and_then(|me| barred(&me));
    let why_not = move |action| page.app.me().and_then(|me| barred_from(action, &me));
    let text = move || format!("{} selected", words::keys(count.get()));

    let total = Memo::new(move |_| {
        page.listed.with(|listed| listed.as_ref().map_or(0, |listed| listed.total))
    });
    let select_all = move || {
        (total.get() > count.get()).then(|| {
            let text = format!("Select all {} that match", time::count(total.get() as u64));
            view! {
                <button type="button" class="quiet" on:click=move |_| page.select_all()>
                    {text}
                </button>
            }
        })
    };

    let are_released =
        Memo::new(move |_| page.selection.with(Selection::keys).iter().all(|key| key.released));
    let buttons = [KeyAction::Release, KeyAction::Resolve].map(|action| {
        let is_needless = move || action == KeyAction::Release && are_released.get();
        view! {
            <button
                type="button"
                aria-describedby="bar-why"
                disabled=move || why_not(action).is_some()
                hidden=is_needless
                on:click=move |_| page.act(action)
            >
                {label(action)}"\u{2026}"
            </button>
        }
    });
    let keep = move |_| page.app.acting.ask_to_keep(page.selection.with_untracked(Selection::keys));

    let selected = move || page.selection.with(Selection::keys);
    let can_ask = Memo::new(move |_| selected().iter().any(|key| key.has_ask_address));
    let asked = RwSignal::default();
    let identities = move || untrack(selected).into_iter().map(|key| key.identity).collect();
    let ask = move || {
        can_ask.get().then(|| {
            view! { <AskAgainButton app=page.app result=asked identities /> }
        })
    };

    view! {
        <div class="selection-bar" role="region" aria-label="Selection">
            <p role="status">{live(text)}</p>
            {live(select_all)}
            {buttons.collect_view()}
            <button
                type="button"
                aria-describedby="bar-why"
                disabled=move || why().is_some()
                on:click=keep
            >
                "Keep longer\u{2026}"
            </button>
            {live(ask)}
            <button
                type="button"
                class="quiet"
                on:click=move |_| page.selection.set(Selection::default())
            >
                "Clear selection"
            </button>
            <p id="bar-why" class="faint">{live(move || why_not(KeyAction::Resolve))}</p>
        </div>
    }
}
