//! The pages and their event handlers.
//!
//! [`App`] is what all pages share: the URL, the user, the time, and announcements for screen
//! readers. Each page polls for its own data while it is open (`browser::poll`).
//!
//! `browser` wraps the browser, and `widgets` has what several pages show. Pages use both, and have the
//! names of the admin API. `shell` chooses the page, and no page knows it.

mod access;
mod audit;
mod browser;
mod budgets;
mod client_reports;
mod conflicts;
mod data_loss;
mod duplicates;
mod gateways;
mod keys;
mod live_updates;
mod outages;
mod overview;
mod refused_events;
mod settlements;
mod shell;
mod stored_errors;
mod traffic;
mod widgets;

use std::time::Duration;

use latchkey_api::access::Me;
use latchkey_api::data_loss::StoreLoss;
use leptos::prelude::*;

use crate::logic::failure::Failure;
use crate::logic::route::Location;

/// The user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Who {
    /// Still loading.
    Asking,
    /// Has to sign in first.
    SignedOut,
    /// Is signed in, with this role.
    SignedIn(Me),
    /// Could not be loaded.
    Failed(Failure),
}

/// What all pages share.
#[derive(Clone, Copy)]
pub(crate) struct App {
    /// The address.
    pub(crate) location: RwSignal<Location>,
    /// The user.
    pub(crate) who: RwSignal<Who>,
    /// The announcement for screen readers.
    pub(crate) said: RwSignal<String>,
    /// The browser's time, in ms, of the last full second.
    pub(crate) second: RwSignal<u64>,
    /// How far the store's clock is ahead of the browser's, in µs.
    pub(crate) ahead_us: RwSignal<i64>,
    /// How many keys are stuck, if known, and whether there are more.
    pub(crate) stuck: RwSignal<Option<(u64, bool)>>,
    /// What the store has lost, until an operator acknowledges it.
    pub(crate) loss: RwSignal<Option<StoreLoss>>,
    /// The label of the key whose page is open, for the tab.
    pub(crate) label: RwSignal<String>,
    /// The identity of the key that a search has opened, and the name that found it.
    pub(crate) found_by: RwSignal<(String, String)>,
    /// What the server's events say.
    pub(crate) stream: live_updates::Stream,
    /// What is about to be done to keys.
    pub(crate) acting: keys::actions::Acting,
    /// Whether the dialog is open that finds a key.
    pub(crate) finding: RwSignal<bool>,
    /// Whether the help dialog is open.
    pub(crate) helping: RwSignal<bool>,
}

/// Draws the dashboard into the page.
pub fn start() {
    // Create everything inside: signals belong to the mounted view, and tasks only run after
    // mounting.
    leptos::mount::mount_to_body(|| {
        let app = App::new();
        browser::location::follow(app);
        browser::activity::follow();
        app.ask_who();
        set_interval(move || app.second.set(browser::dom::now_ms()), Duration::from_secs(1));
        browser::dom::take_away_skeleton();
        shell::shell(app)
    });
}

// === impl App ===

impl App {
    fn new() -> Self {
        Self {
            location: RwSignal::new(browser::dom::location()),
            who: RwSignal::new(Who::Asking),
            said: RwSignal::new(String::new()),
            second: RwSignal::new(browser::dom::now_ms()),
            ahead_us: RwSignal::new(0),
            stuck: RwSignal::new(None),
            loss: RwSignal::new(None),
            label: RwSignal::new(String::new()),
            found_by: RwSignal::default(),
            stream: live_updates::Stream {
                connected: RwSignal::new(false),
                news: RwSignal::new(0),
            },
            acting: keys::actions::Acting::new(),
            finding: RwSignal::new(false),
            helping: RwSignal::new(false),
        }
    }

    /// Loads the user.
    pub(crate) fn ask_who(self) {
        leptos::task::spawn_local(async move {
            let me = browser::fetch::get("/me").await;
            self.who.set(match me {
                Ok(me) => Who::SignedIn(me),
                Err(failure) if failure.is_signed_out() => Who::SignedOut,
                Err(failure) => Who::Failed(failure),
            });
        });
    }

    /// The user who is signed in.
    pub(crate) fn me(self) -> Option<Me> {
        self.who.with(|who| match who {
            Who::SignedIn(me) => Some(me.clone()),
            Who::Asking | Who::SignedOut | Who::Failed(_) => None,
        })
    }

    /// The store's time now, in µs. It follows the clock.
    pub(crate) fn store_now(self) -> u64 {
        (self.second.get() * 1_000).saturating_add_signed(self.ahead_us.get())
    }

    /// The store has said what time it is.
    pub(crate) fn heard(self, now_us: u64) {
        let ours = browser::dom::now_ms() * 1_000;
        let ahead = now_us.cast_signed().saturating_sub(ours.cast_signed());
        // Ignore a few ms of network delay, so that ages do not flicker.
        if self.ahead_us.get_untracked().abs_diff(ahead) > 500_000 {
            self.ahead_us.set(ahead);
        }
    }

    /// Shows the sign-in form if a request failed because the session ended.
    pub(crate) fn note(self, failure: &Failure) {
        if failure.is_signed_out() {
            self.who.set(Who::SignedOut);
        }
    }

    /// Closes the dialogs, which belong to the page that is being left.
    pub(crate) fn close_dialogs(self) {
        for open in [self.finding, self.helping, self.acting.open] {
            open.set(false);
        }
    }

    /// Whether a dialog is open.
    pub(crate) fn is_dialog_open(self) -> bool {
        self.finding.get() || self.helping.get() || self.acting.open.get()
    }

    /// Tells screen readers.
    pub(crate) fn say(self, text: impl Into<String>) {
        let text = text.into();
        if self.said.with_untracked(|said| *said != text) {
            self.said.set(text);
        }
    }
}
