//! Polling while a page is open. Each request waits for the previous response.

use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use leptos::prelude::*;

use super::dom;
use crate::app::App;
use crate::logic::failure::Failure;
use crate::logic::live_updates::{Connection, Pause};

/// How often to check whether a poll is due, in ms.
const LOOK_MS: i32 = 200;

/// The polling of one page.
#[derive(Clone, Copy)]
pub(crate) struct Poll {
    /// How it stands.
    pub(crate) connection: RwSignal<Connection>,
}

/// One request and its handler. It hides the response's type, so the code below is compiled once.
type Round = Box<dyn Fn() -> Pin<Box<dyn Future<Output = Result<(), Failure>>>>>;

/// Polls every `every_ms`, and gives each response to `take`. It ends with its owner.
pub(crate) fn poll<T: 'static, F: Future<Output = Result<T, Failure>> + 'static>(
    app: App,
    every_ms: u64,
    ask: impl Fn() -> F + 'static,
    take: impl Fn(T) + 'static,
) -> Poll {
    let alive = Arc::new(AtomicBool::new(true));
    let (ended, take) = (Arc::clone(&alive), Rc::new(take));
    on_cleanup(move || ended.store(false, Ordering::Relaxed));
    let lives = Arc::clone(&alive);
    let round: Round = Box::new(move || {
        let (data, take, lives) = (ask(), Rc::clone(&take), Arc::clone(&lives));
        Box::pin(async move {
            let data = data.await?;
            if lives.load(Ordering::Relaxed) {
                take(data);
            }
            Ok(())
        })
    });
    let poll = Poll { connection: RwSignal::new(Connection::every(every_ms)) };
    poll.pause_while(Pause::Dialog, move || app.is_dialog_open());
    poll.follow(app);
    leptos::task::spawn_local(go_on(app, poll.connection, alive, round));
    poll
}

/// Acts whenever the watched value changes.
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

async fn go_on(app: App, connection: RwSignal<Connection>, alive: Arc<AtomicBool>, round: Round) {
    while alive.load(Ordering::Relaxed) {
        let hidden = dom::is_hidden();
        if connection.with_untracked(|it| it.is_paused(Pause::Hidden)) != hidden {
            connection.update(|it| it.pause(Pause::Hidden, hidden));
        }
        if !connection.with_untracked(|it| it.is_due(dom::now_ms())) {
            dom::sleep(LOOK_MS).await;
            continue;
        }
        connection.update(Connection::asked);
        let data = round().await;
        if !alive.load(Ordering::Relaxed) {
            break;
        }
        match data {
            Ok(()) => connection.update(|it| it.answered(dom::now_ms())),
            Err(failure) => {
                connection.update(|it| it.failed(dom::now_ms(), failure.clone()));
                app.note(&failure);
            }
        }
    }
}

// === impl Poll ===

impl Poll {
    /// Polls as soon as possible.
    pub(crate) fn ask_now(self) {
        self.connection.update(Connection::ask_now);
    }

    /// Polls sooner if the server reports a change.
    fn follow(self, app: App) {
        let connection = self.connection;
        Effect::new(move |_| {
            let connected = app.stream.connected.get();
            connection.update(|it| it.set_connected(connected));
        });
        on_change(move || app.stream.news.get(), move || connection.update(Connection::news));
    }

    /// Polls as soon as possible whenever the watched value changes.
    pub(crate) fn ask_on_change<T: PartialEq + 'static>(self, watched: impl Fn() -> T + 'static) {
        on_change(watched, move || self.ask_now());
    }

    /// Pauses while `reason` holds.
    pub(crate) fn pause_while(self, why: Pause, reason: impl Fn() -> bool + 'static) {
        Effect::new(move |_| {
            let on = reason();
            if self.connection.with_untracked(|it| it.is_paused(why)) != on {
                self.connection.update(|it| it.pause(why, on));
            }
        });
    }

    /// Whether the page may be out of date, because requests fail.
    pub(crate) fn failure(self) -> Option<Failure> {
        self.connection.with(|it| match it.standing() {
            crate::logic::live_updates::Standing::Stale(_, failure) => Some(failure),
            crate::logic::live_updates::Standing::Waiting
            | crate::logic::live_updates::Standing::Live
            | crate::logic::live_updates::Standing::Paused(..) => None,
        })
    }
}
