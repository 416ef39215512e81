//! Client-side routing: follows links without a reload, and handles the back and forward buttons.

use leptos::prelude::*;
use wasm_bindgen::{JsCast as _, JsValue};
use web_sys::{Element, MouseEvent};

use super::dom;
use crate::app::App;
use crate::logic::route::Route;

/// The address of a page, with the base path.
pub(crate) fn href(route: &Route, query: &str) -> String {
    format!("{}{}{query}", dom::base(), route.path())
}

/// Follows clicks on links, and the browser's buttons. It lasts as long as the page.
pub(crate) fn follow(app: App) {
    let _popped = window_event_listener(leptos::ev::popstate, move |_| sync_location(app));
    let _clicked = window_event_listener(leptos::ev::click, move |event| {
        if let Some(address) = internal_link(&event) {
            event.prevent_default();
            // A search result may link to the page that is already open. The route then stays, so
            // `sync_location` would not close the search dialog.
            app.search_open.set(false);
            push(app, &address);
        }
    });
}

/// The address of an internal link that was clicked without modifier keys.
fn internal_link(event: &MouseEvent) -> Option<String> {
    let modified = event.ctrl_key() || event.meta_key() || event.shift_key() || event.alt_key();
    if event.button() != 0 || modified || event.default_prevented() {
        return None;
    }

    let target = event.target()?.dyn_into::<Element>().ok()?;
    let link = target.closest("a[href]").ok().flatten()?;
    if link.has_attribute("download") || link.has_attribute("target") {
        return None;
    }

    let address = link.get_attribute("href")?;
    // The browser handles anchors and external links.
    address.starts_with('/').then_some(address)
}

/// Adds `address` to the browser's history, and shows its page.
fn push(app: App, address: &str) {
    if let Ok(history) = window().history()
        && history.push_state_with_url(&JsValue::NULL, "", Some(address)).is_ok()
    {
        sync_location(app);
    }
}

/// Copies the browser's address into `app`. If that leads to another page, it also closes the
/// dialogs and scrolls to the top.
fn sync_location(app: App) {
    let location = dom::location();
    let moved = app.location.with_untracked(|before| before.route != location.route);
    if app.location.with_untracked(|before| *before != location) {
        app.location.set(location);
    }

    if moved {
        app.close_dialogs();
        window().scroll_to_with_x_and_y(0.0, 0.0);
        // Screen readers announce the new page when its heading gets the focus.
        request_animation_frame(|| dom::focus("heading"));
    }
}

// === impl App ===

impl App {
    /// Goes to a page.
    pub(crate) fn go(self, route: &Route, query: &str) {
        push(self, &href(route, query));
    }

    /// Changes the query of this page. The browser's Back button returns to the one before.
    pub(crate) fn set_query(self, query: &str) {
        let route = self.location.with_untracked(|location| location.route.clone());
        self.go(&route, query);
    }
}
