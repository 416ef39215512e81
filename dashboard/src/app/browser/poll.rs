//! Polling while a page is open. Each request waits for the previous response.

use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use leptos::prelude::*;

use super::dom;
use crate::app::App;
use crate::logic::failure::Failure;
use crate::logic::live_updates::{Connection, Pause, Standing};

/// How often to check whether a poll is due, in ms.
const TICK_MS: i32 = 200;

/// The polling of one page.
#[derive(Clone, Copy)]
pub(crate) struct Poll {
    /// When the next request is due, and whether the last one failed.
    pub(crate) connection: RwSignal<Connection>,
    /// Whether the page still has the response to its previous filter.
    pub(crate) has_old_filter: RwSignal<bool>,
}

/// Sends one request, and passes its response to the page's handler. It hides the response's type,
/// so [`run`] is compiled only once.
type Round = Box<dyn Fn() -> Pin<Box<dyn Future<Output = Result<(), Failure>>>>>;

/// Calls `fetch` every `every_ms`, and `on_response` with each successful response. Polling ends
/// when the calling component is removed.
pub(crate) fn poll<T: 'static, F: Future<Output = Result<T, Failure>> + 'static>(
    app: App,
    every_ms: u64,
    fetch: impl Fn() -> F + 'static,
    on_response: impl Fn(T) + 'static,
) -> Poll {
    let alive = true_until_cleanup();
    let round = new_round(fetch, on_response, Arc::clone(&alive));

    let poll = Poll {
        connection: RwSignal::new(Connection::every(every_ms)),
        has_old_filter: RwSignal::new(false),
    };
    poll.pause_while(Pause::Dialog, move || app.is_dialog_open());
    poll.follow(app);
    leptos::task::spawn_local(run(app, poll.connection, alive, round));
    poll
}

/// A flag that turns false when the calling component is removed.
fn true_until_cleanup() -> Arc<AtomicBool> {
    let alive = Arc::new(AtomicBool::new(true));
    on_cleanup({
        let alive = Arc::clone(&alive);
        move || alive.store(false, Ordering::Relaxed)
    });
    alive
}

/// Joins `fetch` and `on_response`. A response that arrives once `alive` is false is dropped.
fn new_round<T: 'static, F: Future<Output = Result<T, Failure>> + 'static>(
    fetch: impl Fn() -> F + 'static,
    on_response: impl Fn(T) + 'static,
    alive: Arc<AtomicBool>,
) -> Round {
    let on_response = Rc::new(on_response);
    Box::new(move || {
        let response = fetch();
        let on_response = Rc::clone(&on_response);
        let alive = Arc::clone(&alive);
        Box::pin(async move {
            let data = response.await?;
            if alive.load(Ordering::Relaxed) {
                on_response(data);
            }
            Ok(())
        })
    })
}

/// Calls `act` whenever the value of `watched` changes, but not for its first value.
pub(crate) fn on_change<T: PartialEq + 'static>(
    watched: impl Fn() -> T + 'static,
    act: impl Fn() + 'static,
) {
    Effect::new(move |before: Option<T>| {
        let now = watched();
        if before.is_some_and(|before| before != now) {
            act();
        }
        now
    });
}

/// The polling loop: runs a `round` whenever one is due, and records its result in `connection`. It
/// ends once `alive` is false.
async fn run(app: App, connection: RwSignal<Connection>, alive: Arc<AtomicBool>, round: Round) {
    while alive.load(Ordering::Relaxed) {
        let hidden = dom::is_hidden();
        if connection.with_untracked(|state| state.is_paused(Pause::Hidden)) != hidden {
            connection.update(|state| state.pause(Pause::Hidden, hidden));
        }

        if !connection.with_untracked(|state| state.is_due(dom::now_ms())) {
            dom::sleep(TICK_MS).await;
            continue;
        }

        connection.update(Connection::asked);
        let result = round().await;
        if !alive.load(Ordering::Relaxed) {
            break;
        }

        match result {
            Ok(()) => connection.update(|state| state.answered(dom::now_ms())),
            Err(failure) => {
                connection.update(|state| state.failed(dom::now_ms(), failure.clone()));
                app.check_session(&failure);
            }
        }
    }
}

// === impl Poll ===

impl Poll {
    /// Polls as soon as possible.
    pub(crate) fn refresh(self) {
        self.connection.update(Connection::ask_now);
    }

    /// Lets the server's event stream set the pace: poll less often while it is connected, and
    /// sooner when it reports a change.
    fn follow(self, app: App) {
        let connection = self.connection;
        Effect::new(move |_| {
            let connected = app.stream.connected.get();
            connection.update(|state| state.set_connected(connected));
        });
        on_change(move || app.stream.news.get(), move || connection.update(Connection::news));
    }

    /// Polls as soon as possible whenever the watched value changes.
    pub(crate) fn refresh_on_change<T: PartialEq + 'static>(
        self,
        watched: impl Fn() -> T + 'static,
    ) {
        on_change(watched, move || self.refresh());
    }

    /// Pauses while `reason` holds.
    pub(crate) fn pause_while(self, why: Pause, reason: impl Fn() -> bool + 'static) {
        Effect::new(move |_| {
            let on = reason();
            if self.connection.with_untracked(|state| state.is_paused(why)) != on {
                self.connection.update(|state| state.pause(why, on));
            }
        });
    }

    /// Why the last request failed, if it did. The page may then be out of date.
    pub(crate) fn failure(self) -> Option<Failure> {
        self.connection.with(|state| match state.standing() {
            Standing::Stale(_, failure) => Some(failure),
            Standing::Waiting | Standing::Live | Standing::Paused(..) => None,
        })
    }
}
