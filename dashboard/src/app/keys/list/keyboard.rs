//! Keyboard shortcuts of the list of keys. No shortcut changes a key without a dialog.

use latchkey_api::keys::actions::KeyAction;
use leptos::prelude::*;

use super::Page;
use super::row::link_id;
use crate::app::browser::dom;
use crate::app::widgets::help;
use crate::logic::keys::selection::{Selection, moved};
use crate::logic::route::Route;

/// Listens until the page is left.
pub(super) fn listen(page: Page) {
    let handle = window_event_listener(leptos::ev::keydown, move |event| {
        let Some(key) = help::pressed(&event) else { return };
        match key.as_str() {
            "j" => step(page, 1),
            "k" => step(page, -1),
            "x" => toggle(page),
            "r" => page.act(KeyAction::Release),
            "Escape" => page.selection.set(Selection::default()),
            "Enter" if dom::is_nothing_focused() => open(page),
            _ => return,
        }
        event.prevent_default();
    });
    on_cleanup(move || handle.remove());
}

fn step(page: Page, step: isize) {
    let rows = page.rows.identities();
    let current = page.current.get_untracked();
    let there = moved(&rows, current.as_deref(), step);
    if let Some(identity) = &there {
        dom::focus(&link_id(identity));
    }
    page.current.set(there);
}

fn toggle(page: Page) {
    let current = page.current.get_untracked();
    if let Some(key) = current.and_then(|current| page.rows.key(&current)) {
        page.selection.update(|all| all.toggle(&key));
    }
}

/// Opens the current row. If an element has the focus, the browser handles the key.
fn open(page: Page) {
    if let Some(identity) = page.current.get_untracked() {
        page.app.go(&Route::Key(identity), "");
    }
}
