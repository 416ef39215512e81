//! Server-sent events.
//!
//! Each event has the present state, and makes the open page load what it shows
//! (`logic::live_updates`). Pages work without a stream, but load on a schedule.
//!
//! Browsers open only six connections to a server. So the tab that was shown last has the only
//! stream, and passes its events to the others. If it is closed or hidden, a tab that is visible
//! takes over.

use std::time::Duration;

use latchkey_api::PREFIX;
use latchkey_api::live_updates::Event;
use leptos::prelude::*;
use wasm_bindgen::JsCast as _;
use wasm_bindgen::closure::Closure;
use web_sys::{BroadcastChannel, EventSource, MessageEvent};

use super::App;
use super::browser::dom;
use crate::app::StuckKeys;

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

/// This tab's connection to the server's events, direct or through another tab.
#[derive(Clone, Copy)]
struct Tab {
    app: App,
    /// Reaches the other tabs.
    channel: StoredValue<Option<BroadcastChannel>, LocalStorage>,
    /// The stream, while this tab has it.
    source: StoredValue<Option<EventSource>, LocalStorage>,
    /// Whether another tab has given the stream up, and no tab has taken it since.
    is_free: StoredValue<bool>,
}

/// Calls [`Tab::on_event`].
type Listener = StoredValue<Closure<dyn FnMut(web_sys::Event)>, LocalStorage>;

/// Listens until its owner is gone.
pub(crate) fn listen(app: App) {
    let channel = BroadcastChannel::new(&format!("latchkey{}", dom::base())).ok();
    let tab = Tab {
        app,
        channel: StoredValue::new_local(channel),
        source: StoredValue::new_local(None),
        is_free: StoredValue::new(false),
    };

    let listener = Closure::<dyn FnMut(_)>::new(move |event: web_sys::Event| tab.on_event(&event));
    tab.channel.with_value(|channel| {
        if let Some(channel) = channel {
            channel.set_onmessage(Some(listener.as_ref().unchecked_ref()));
        }
    });
    let listener = StoredValue::new_local(listener);

    tab.connect(listener);
    let on_shown =
        window_event_listener_untyped("visibilitychange", move |_| tab.connect(listener));
    let on_closed = window_event_listener_untyped("pagehide", move |_| tab.leave());
    let retries = set_interval_with_handle(move || tab.retry(listener), RETRY_EVERY);

    on_cleanup(move || {
        if let Ok(retries) = retries {
            retries.clear();
        }
        on_shown.remove();
        on_closed.remove();
        tab.leave();
        tab.channel.with_value(|channel| channel.iter().for_each(BroadcastChannel::close));
    });
}

// === impl Tab ===

impl Tab {
    /// Takes the stream over, unless this tab is hidden.
    fn connect(self, listener: Listener) {
        self.leave();
        if dom::is_hidden() {
            return;
        }

        self.broadcast(TAKEN);
        let Ok(source) = EventSource::new(&format!("{}{PREFIX}/events", dom::base())) else {
            return;
        };
        for kind in ["open", "error", "state"] {
            // It fails only for a listener that is no function.
            let _ = listener.with_value(|listener| {
                source.add_event_listener_with_callback(kind, listener.as_ref().unchecked_ref())
            });
        }
        self.source.set_value(Some(source));
    }

    /// Connects if no tab has the stream, or if this tab's stream has failed for good.
    fn retry(self, listener: Listener) {
        if self.is_free.get_value() || self.has_failed() {
            self.connect(listener);
        }
    }

    fn has_failed(self) -> bool {
        self.source.with_value(|source| {
            source.as_ref().is_some_and(|source| source.ready_state() == EventSource::CLOSED)
        })
    }

    /// Handles the events of the stream, and the messages of other tabs.
    fn on_event(self, event: &web_sys::Event) {
        let text = event.dyn_ref::<MessageEvent>().and_then(|message| message.data().as_string());
        let kind = event.type_();
        // Only the stream's "open" and "error" have no text.
        let Some(text) = text else { return self.app.stream.connected.set(kind == "open") };

        if kind == "message" {
            return self.on_message_from_tab(&text);
        }
        if kind == "state" {
            self.broadcast(&text);
        }
        let Ok(state) = serde_json::from_str::<Event>(&text) else { return };
        // Only the stream sets the clock. Another tab's message can be old, because it waits while
        // this tab is frozen.
        self.app.sync_clock(state.now_us);
        apply_event(self.app, &state);
    }

    fn on_message_from_tab(self, text: &str) {
        match text {
            TAKEN => self.close(),
            FREE => self.is_free.set_value(true),
            // The other tab passes on the server's state.
            _ => {
                if let Ok(state) = serde_json::from_str(text) {
                    apply_event(self.app, &state);
                }
            }
        }
    }

    /// Closes the stream, and offers it to the other tabs.
    fn leave(self) {
        if self.source.with_value(Option::is_some) {
            self.broadcast(FREE);
        }
        self.close();
    }

    fn close(self) {
        self.is_free.set_value(false);
        self.source.update_value(|source| source.take().iter().for_each(EventSource::close));
        self.app.stream.connected.set(false);
    }

    fn broadcast(self, text: &str) {
        self.channel.with_value(|channel| {
            if let Some(channel) = channel {
                let _ = channel.post_message(&text.into());
            }
        });
    }
}

/// Takes the number of stuck keys from `event`, and makes pages reload.
fn apply_event(app: App, event: &Event) {
    // `store` says that the server can reach its store. Otherwise the numbers are old.
    if event.store {
        app.stuck.set(Some(StuckKeys { count: event.open.stuck, more: event.open.more }));
    }
    app.stream.news.update(|news| *news += 1);
}
