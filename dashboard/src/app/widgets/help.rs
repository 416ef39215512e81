//! Keyboard shortcuts that work on every page, and the dialog that lists all of them.

use leptos::prelude::*;
use wasm_bindgen::JsCast as _;
use web_sys::{Element, KeyboardEvent};

use super::dialog::Dialog;
use crate::app::App;
use crate::app::browser::dom;

const KEYS: [(&str, &str); 8] = [
    ("/", "Search"),
    ("j", "Next row"),
    ("k", "Previous row"),
    ("x", "Select or deselect the row"),
    ("Enter", "Open the row's key"),
    ("r", "Release the selected keys (asks first)"),
    ("Esc", "Close the dialog or clear the selection"),
    ("?", "Show these shortcuts"),
];

/// The key that was pressed, unless a text field has the focus or a dialog is open.
pub(crate) fn pressed(event: &KeyboardEvent) -> Option<String> {
    let target = event.target().and_then(|target| target.dyn_into::<Element>().ok());
    let is_typing = target.as_ref().is_some_and(takes_text);
    let has_modifier = event.ctrl_key() || event.meta_key() || event.alt_key();
    if is_typing || has_modifier || event.default_prevented() || dom::is_dialog_open() {
        return None;
    }

    Some(event.key())
}

fn takes_text(element: &Element) -> bool {
    let is_checkbox = element.get_attribute("type").is_some_and(|kind| kind == "checkbox");
    matches!(element.tag_name().as_str(), "INPUT" | "SELECT" | "TEXTAREA") && !is_checkbox
}

/// Listens on every page.
pub(crate) fn listen(app: App) {
    let handle = window_event_listener(leptos::ev::keydown, move |event| {
        let opened = match pressed(&event).as_deref() {
            Some("/") => app.search_open,
            Some("?") => app.help_open,
            Some(_) | None => return,
        };
        event.prevent_default();
        opened.set(true);
    });
    on_cleanup(move || handle.remove());
}

/// The dialog that lists the shortcuts.
#[component]
pub(crate) fn HelpDialog(open: RwSignal<bool>) -> impl IntoView {
    let row = |(key, what)| view! { <div><dt><kbd>{key}</kbd></dt><dd>{what}</dd></div> };
    view! {
        <Dialog open title="Keyboard shortcuts">
            <dl class="keys">{KEYS.map(row).collect_view()}</dl>
            <div class="buttons">
                <button type="button" data-focus="" on:click=move |_| open.set(false)>
                    "Close"
                </button>
            </div>
        </Dialog>
    }
}
