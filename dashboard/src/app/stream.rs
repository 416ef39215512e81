//! Server-sent events.
//!
//! Each event has the present state, and makes the open page load what it shows (`logic::live`).
//! Pages work without a stream, but load on a schedule.

use std::time::Duration;

use latchkey_api::PREFIX;
use latchkey_api::events::Event;
use leptos::prelude::*;
use wasm_bindgen::JsCast as _;
use wasm_bindgen::closure::Closure;
use web_sys::{EventSource, MessageEvent};

use super::{App, dom};

/// Browsers connect again on their own, unless the server, or a proxy, answered with an error. Then
/// we try again this often.
const RETRY_EVERY: Duration = Duration::from_secs(10);

/// What pages know of the stream.
#[derive(Clone, Copy)]
pub(crate) struct Stream {
    /// Whether it is connected.
    pub(crate) connected: RwSignal<bool>,
    /// Rises with every event.
    pub(crate) news: RwSignal<u64>,
}

/// Listens until its owner is gone.
pub(crate) fn listen(app: App) {
    let heard = Closure::<dyn FnMut(_)>::new(move |event: web_sys::Event| {
        match event.dyn_ref::<MessageEvent>() {
            Some(message) => take(app, &message.data().as_string().unwrap_or_default()),
            None => app.stream.connected.set(event.type_() == "open"),
        }
    });
    let connect = move || {
        let source = EventSource::new(&format!("{}{PREFIX}/events", dom::base())).ok()?;
        for kind in ["open", "error", "state"] {
            let listener = heard.as_ref().unchecked_ref();
            source.add_event_listener_with_callback(kind, listener).ok()?;
        }
        Some(source)
    };
    let source = StoredValue::new_local(connect());
    let retry = move || {
        let is_open = |source: &EventSource| source.ready_state() != EventSource::CLOSED;
        if !source.with_value(|source| source.as_ref().is_some_and(is_open)) {
            source.set_value(connect());
        }
    };
    let retries = set_interval_with_handle(retry, RETRY_EVERY);
    on_cleanup(move || {
        let _ = retries.map(|it| it.clear());
        source.with_value(|source| source.iter().for_each(EventSource::close));
        app.stream.connected.set(false);
    });
}

fn take(app: App, text: &str) {
    let Ok(event) = serde_json::from_str::<Event>(text) else { return };
    if event.store {
        app.heard(event.now_us);
        app.stuck.set(Some((event.open.stuck, event.open.more)));
    }
    app.stream.news.update(|news| *news += 1);
}
