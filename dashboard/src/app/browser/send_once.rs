//! Keeps a form or a button from sending its change twice.
//!
//! The second click of a double click, or a second Enter, can arrive before or after the response.
//! Before it, the form is busy. After it, the page has changed, and the input would reach whatever
//! is there now: "Continue" in place of "Stop", or a row behind the dialog. So it is dropped.

use std::cell::Cell;

use leptos::prelude::*;
use wasm_bindgen::JsCast as _;
use wasm_bindgen::closure::Closure;
use web_sys::{KeyboardEvent, MouseEvent};

use super::dom;

/// For how long after one Enter another counts as its repeat, in ms.
const REPEAT_MS: u64 = 1_000;

thread_local! {
    /// Whether the last input has sent a change.
    static HAS_SENT: Cell<bool> = const { Cell::new(false) };
    /// When that input was, in ms since the Unix epoch. `None` if it was no key press.
    static PRESSED_AT_MS: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Runs `send`, unless the form is still `busy` with its last request. All that changes something
/// on the server goes through here.
pub(crate) fn send_once(busy: RwSignal<bool>, send: impl Future<Output = ()> + 'static) {
    if busy.get_untracked() {
        return;
    }

    busy.set(true);
    HAS_SENT.set(true);
    leptos::task::spawn_local(async move {
        send.await;
        // The form may be gone by now.
        busy.try_set(false);
    });
}

/// Drops each input that repeats the one that has sent a change, as long as the page is open.
pub(crate) fn drop_repeats() {
    let listener = Closure::<dyn Fn(_)>::new(|event: web_sys::Event| {
        if HAS_SENT.get() && is_repeat(&event) {
            event.prevent_default();
            return event.stop_propagation();
        }

        HAS_SENT.set(false);
        // A key that presses a button causes a click too.
        if event.type_() != "click" {
            PRESSED_AT_MS.set((event.type_() == "keydown").then(dom::now_ms));
        }
    });

    // `mousedown` would move the focus.
    for kind in ["mousedown", "click", "keydown"] {
        let comes_first = true;
        // It fails only for a listener that is no function.
        let _ = window().add_event_listener_with_callback_and_bool(
            kind,
            listener.as_ref().unchecked_ref(),
            comes_first,
        );
    }
    listener.forget();
}

fn is_repeat(event: &web_sys::Event) -> bool {
    if let Some(click) = event.dyn_ref::<MouseEvent>() {
        // The browser counts the clicks of a double click.
        return click.detail() > 1;
    }

    let Some(key) = event.dyn_ref::<KeyboardEvent>() else { return false };
    let Some(pressed_at_ms) = PRESSED_AT_MS.get() else { return false };
    let presses_buttons = matches!(key.key().as_str(), "Enter" | " ");
    let is_held = key.repeat();
    presses_buttons && (is_held || dom::now_ms().saturating_sub(pressed_at_ms) < REPEAT_MS)
}
