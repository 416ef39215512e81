//! Keyboard shortcuts of the list of keys. No shortcut changes a key without a dialog.

use latchkey_api::keys::actions::KeyAction;
use leptos::prelude::*;

use super::Page;
use super::row::link_id;
use crate::app::browser::dom;
use crate::app::widgets::help;
use crate::logic::keys::selection::{Selection, moved};

/// Listens until the page is left.
pub(super) fn listen(it: Page) {
    let handle = window_event_listener(leptos::ev::keydown, move |event| {
        let Some(key) = help::pressed(&event) else { return };
        match key.as_str() {
            "j" => step(it, 1),
            "k" => step(it, -1),
            "x" => toggle(it),
            "r" => it.act(KeyAction::Release),
            "Escape" => it.selection.set(Selection::default()),
            "Enter" if dom::is_nothing_focused() => open(it),
            _ => return,
        }
        event.prevent_default();
    });
    on_cleanup(move || handle.remove());
}

fn step(it: Page, step: isize) {
    let rows = it.rows.identities();
    let current = it.current.get_untracked();
    let there = moved(&rows, current.as_deref(), step);
    if let Some(identity) = &there {
        dom::focus(&link_id(identity));
    }
    it.current.set(there);
}

fn toggle(it: Page) {
    let current = it.current.get_untracked();
    if let Some(key) = current.and_then(|current| it.rows.key(&current)) {
        it.selection.update(|all| all.toggle(&key));
    }
}

/// Opens the current row. If an element has the focus, the browser handles the key.
fn open(it: Page) {
    if let Some(identity) = it.current.get_untracked() {
        it.app.go(&crate::logic::route::Route::Key(identity), "");
    }
}
