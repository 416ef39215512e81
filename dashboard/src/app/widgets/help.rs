//! Keyboard shortcuts that work on every page, and the dialog that lists all of them.

use leptos::prelude::*;
use wasm_bindgen::JsCast as _;
use web_sys::{Element, KeyboardEvent};

use super::dialog;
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
    let target = event.target().and_then(|it| it.dyn_into::<Element>().ok());
    let writes = target.is_some_and(|it| {
        let checks = it.get_attribute("type").is_some_and(|kind| kind == "checkbox");
        matches!(it.tag_name().as_str(), "INPUT" | "SELECT" | "TEXTAREA") && !checks
    });
    let modified = event.ctrl_key() || event.meta_key() || event.alt_key();
    (!writes && !modified && !event.default_prevented() && !dom::is_dialog_open())
        .then(|| event.key())
}

/// Listens on every page.
pub(crate) fn listen(app: App) {
    let handle = window_event_listener(leptos::ev::keydown, move |event| {
        let opened = match pressed(&event).as_deref() {
            Some("/") => app.finding,
            Some("?") => app.helping,
            Some(_) | None => return,
        };
        event.prevent_default();
        opened.set(true);
    });
    on_cleanup(move || handle.remove());
}

/// The dialog.
pub(crate) fn help(app: App) -> AnyView {
    let content = move || {
        let rows = KEYS
            .map(|(key, what)| view! { <div><dt><kbd>{key}</kbd></dt><dd>{what}</dd></div> })
            .collect_view();
        view! {
            <dl class="keys">{rows}</dl>
            <div class="buttons">
                <button type="button" data-focus="" on:click=move |_| app.helping.set(false)>"Close"</button>
            </div>
        }
        .into_any()
    };
    dialog::dialog(app.helping, RwSignal::new(false), || "Keyboard shortcuts".to_owned(), content)
}
