//! Server-sent events.
//!
//! Each event has the present state, and makes the open page load what it shows (`logic::live_updates`).
//! Pages work without a stream, but load on a schedule.
//!
//! Browsers open only six connections to a server. So the tab that was shown last has the only stream,
//! and passes its events to the others. If it is closed or hidden, a tab that is visible takes over.

use std::time::Duration;

use latchkey_api::PREFIX;
use latchkey_api::live_updates::Event;
use leptos::prelude::*;
use wasm_bindgen::JsCast as _;
use wasm_bindgen::closure::Closure;
use web_sys::{BroadcastChannel, EventSource, MessageEvent};

use super::App;
use super::browser::dom;

/// Browsers connect again on their own, unless the server, or a proxy, answered with an error. Then
/// we try again this often.
const RETRY_EVERY: Duration = Duration::from_secs(10);

/// What a tab tells the others when it opens a stream.
const TAKEN: &str = "taken";

/// What it tells them when it gives the stream up.
const FREE: &str = "free";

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
    let tabs = BroadcastChannel::new(&format!("latchkey{}", dom::base())).ok();
    let (tabs, source) =
        (StoredValue::new_local(tabs), StoredValue::new_local(None::<EventSource>));
    let tell = move |text: &str| {
        tabs.with_value(|tabs| tabs.as_ref().map(|it| it.post_message(&text.into())));
    };
    let is_free = StoredValue::new(false);
    let close = move || {
        is_free.set_value(false);
        source.update_value(|source| source.take().iter().for_each(EventSource::close));
        app.stream.connected.set(false);
    };
    // Both the stream and other tabs call it.
    let heard = Closure::<dyn FnMut(_)>::new(move |event: web_sys::Event| {
        let text = event.dyn_ref::<MessageEvent>().and_then(|it| it.data().as_string());
        match (event.type_().as_str(), text) {
            ("message", Some(text)) if text == TAKEN => close(),
            ("message", Some(text)) if text == FREE => is_free.set_value(true),
            (kind, Some(text)) => {
                if kind == "state" {
                    tell(&text);
                }
                take(app, &text);
            }
            (kind, None) => app.stream.connected.set(kind == "open"),
        }
    });
    tabs.with_value(|tabs| {
        tabs.iter().for_each(|it| it.set_onmessage(Some(heard.as_ref().unchecked_ref())))
    });
    let heard = StoredValue::new_local(heard);
    let leave = move || {
        if source.with_value(Option::is_some) {
            tell(FREE);
        }
        close();
    };
    let connect = move || {
        leave();
        if dom::is_hidden() {
            return;
        }
        tell(TAKEN);
        let Ok(new) = EventSource::new(&format!("{}{PREFIX}/events", dom::base())) else { return };
        for kind in ["open", "error", "state"] {
            // It fails only for a listener that is no function.
            let _ = heard.with_value(|it| {
                new.add_event_listener_with_callback(kind, it.as_ref().unchecked_ref())
            });
        }
        source.set_value(Some(new));
    };
    connect();
    let shown = window_event_listener_untyped("visibilitychange", move |_| connect());
    let closed = window_event_listener_untyped("pagehide", move |_| leave());
    let retry = move || {
        let has_failed = |source: &EventSource| source.ready_state() == EventSource::CLOSED;
        if is_free.get_value() || source.with_value(|it| it.as_ref().is_some_and(has_failed)) {
            connect();
        }
    };
    let retries = set_interval_with_handle(retry, RETRY_EVERY);
    on_cleanup(move || {
        let _ = retries.map(|it| it.clear());
        shown.remove();
        closed.remove();
        leave();
        tabs.with_value(|tabs| tabs.iter().for_each(BroadcastChannel::close));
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
