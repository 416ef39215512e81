//! Modal dialogs. They hold the focus while they are open.
//!
//! A dialog that has sent nothing gives the focus back to the button that opened it. After a
//! change, that button's row may leave its list, and the button is then reused for the next record.
//! So the focus goes to the list itself.

use leptos::html;
use leptos::prelude::*;
use wasm_bindgen::JsCast as _;
use web_sys::Element;

use super::live::live;
use crate::app::browser::dom;

/// A modal dialog. The element with `data-focus` gets the focus.
#[component]
pub(crate) fn Dialog(
    /// Set it to open or close the dialog. The dialog clears it when the user closes it.
    open: RwSignal<bool>,
    /// Whether a request is under way. Then neither Esc nor a click outside closes the dialog.
    #[prop(optional)]
    busy: RwSignal<bool>,
    /// If a signal that it reads changes, the children are drawn again too.
    #[prop(into)]
    title: TextProp,
    /// Drawn each time the dialog opens.
    children: ChildrenFn,
) -> impl IntoView {
    let node = NodeRef::<html::Dialog>::new();
    let has_sent = StoredValue::new(false);
    Effect::new(move |_| {
        if busy.get() {
            has_sent.set_value(true);
        }
    });
    Effect::new(move |_| {
        if let (false, Some(element)) = (open.get(), node.get()) {
            element.close();
            if has_sent.get_value() {
                dom::focus_region();
            }
            has_sent.set_value(false);
        }
    });

    let on_cancel = move |event: web_sys::Event| {
        if busy.get_untracked() {
            event.prevent_default();
        }
    };

    // A drag from a field to the outside, as when you select text, also ends with a click on the
    // dialog element. And the second click of a double click on the opening button lands outside.
    let is_click_outside = StoredValue::new(false);
    let on_mousedown = move |event: web_sys::MouseEvent| {
        is_click_outside.set_value(is_outside(&event) && event.detail() <= 1);
    };
    let on_mouseup = move |event: web_sys::MouseEvent| {
        is_click_outside.set_value(is_click_outside.get_value() && is_outside(&event));
    };
    let on_click = move |event: web_sys::MouseEvent| {
        if is_click_outside.get_value() && is_outside(&event) && !busy.get_untracked() {
            open.set(false);
        }
    };

    let on_close = move |_| {
        // The event may arrive after the dialog was opened again.
        if node.get_untracked().is_some_and(|element| element.open()) {
            return;
        }

        open.set(false);
        // The browser gives the focus back, unless the element that had it is gone.
        if dom::is_nothing_focused() {
            dom::focus_page();
        }
    };

    let body = move || {
        if !open.get() {
            return None;
        }

        // An effect runs after its content is drawn and before the browser handles the next key
        // press. Waiting for a frame would lose the first characters to the page's shortcuts.
        Effect::new(move |_| show(node));
        let title = title.get().into_owned();
        Some(view! {
            <div class="dialog-body"><h2 id="dialog-title">{title}</h2>{children()}</div>
        })
    };

    view! {
        <dialog
            node_ref=node
            aria-labelledby="dialog-title"
            on:close=on_close
            on:cancel=on_cancel
            on:mousedown=on_mousedown
            on:mouseup=on_mouseup
            on:click=on_click
        >
            {live(body)}
        </dialog>
    }
}

/// Closes a dialog, but not while it is `busy`: the result of its request would be lost.
#[component]
pub(crate) fn CloseButton(
    open: RwSignal<bool>,
    busy: RwSignal<bool>,
    text: &'static str,
) -> impl IntoView {
    view! {
        <button type="button" disabled=move || busy.get() on:click=move |_| open.set(false)>
            {text}
        </button>
    }
}

/// An event on the dialog element itself is outside of its content.
fn is_outside(event: &web_sys::MouseEvent) -> bool {
    let target = event.target().and_then(|target| target.dyn_into::<Element>().ok());
    target.is_some_and(|element| element.tag_name() == "DIALOG")
}

fn show(node: NodeRef<html::Dialog>) {
    let Some(element) = node.get_untracked().filter(|element| !element.open()) else { return };
    if element.show_modal().is_ok()
        && let Some(wanted) = element.query_selector("[data-focus]").ok().flatten()
    {
        dom::focus_on(wanted);
    }
}
