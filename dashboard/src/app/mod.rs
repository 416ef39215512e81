//! The pages and their event handlers.
//!
//! [`App`] is what all pages share: the URL, the user, the time, and announcements for screen
//! readers. Each page polls for its own data while it is open (`browser::poll`).
//!
//! Pages and widgets are components. Helpers that draw borrowed data, such as a table's row, are
//! plain functions: unlike a component, they subscribe their caller to the signals that they read.
//!
//! `browser` wraps the browser, and `widgets` has what several pages show. Pages use both, and have
//! the names of the admin API. `shell` chooses the page, and no page knows it.

#![expect(unreachable_pub, reason = "`#[component]` generates a `pub` function")]
#![expect(clippy::needless_pass_by_value, reason = "components own their properties")]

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
use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use crate::logic::actions::barred;
use crate::logic::failure::Failure;
use crate::logic::route::Location;

/// The user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Who {
    /// Still loading.
    Loading,
    /// Has to sign in first.
    SignedOut,
    /// Is signed in, with this role.
    SignedIn(Me),
    /// Could not be loaded.
    Failed(Failure),
}

/// How many keys are stuck.
#[derive(Clone, Copy)]
pub(crate) struct StuckKeys {
    pub(crate) count: u64,
    /// Whether there are more keys than the server has counted.
    pub(crate) more: bool,
}

/// A search that has opened a key's page.
#[derive(Clone, Default)]
pub(crate) struct SearchHit {
    pub(crate) identity: String,
    /// The text that found the key.
    pub(crate) text: String,
}

/// Why something that you have asked for has not happened.
#[derive(Clone)]
pub(crate) struct Alert {
    pub(crate) title: String,
    pub(crate) detail: String,
}

/// What all pages share.
#[derive(Clone, Copy)]
pub(crate) struct App {
    /// The address.
    pub(crate) location: RwSignal<Location>,
    /// The user.
    pub(crate) who: RwSignal<Who>,
    /// The announcement for screen readers.
    pub(crate) announcement: RwSignal<String>,
    /// The alert above the page.
    pub(crate) alert: RwSignal<Option<Alert>>,
    /// The browser's time in ms since the Unix epoch, updated once a second.
    pub(crate) second: RwSignal<u64>,
    /// How far the store's clock is ahead of the browser's.
    pub(crate) ahead_us: RwSignal<i64>,
    /// How many keys are stuck, if known.
    pub(crate) stuck: RwSignal<Option<StuckKeys>>,
    /// What the store has lost, until an operator acknowledges it.
    pub(crate) loss: RwSignal<Option<StoreLoss>>,
    /// The label of the key whose page is open, for the tab.
    pub(crate) label: RwSignal<String>,
    /// The last search that has opened a key.
    pub(crate) found_by: RwSignal<SearchHit>,
    /// What the server's events say.
    pub(crate) stream: live_updates::Stream,
    /// The state of the dialog that changes keys.
    pub(crate) acting: keys::actions::Acting,
    /// Whether the search dialog is open.
    pub(crate) search_open: RwSignal<bool>,
    /// Whether the help dialog is open.
    pub(crate) help_open: RwSignal<bool>,
}

/// Draws the dashboard into the page.
pub fn start() {
    // Create everything inside: signals belong to the mounted view, and tasks only run after
    // mounting.
    leptos::mount::mount_to_body(|| {
        let app = App::new();
        browser::location::follow(app);
        browser::activity::follow();
        browser::send_once::drop_repeats();
        app.load_user();
        set_interval(move || app.second.set(browser::dom::now_ms()), Duration::from_secs(1));
        browser::dom::remove_skeleton();

        view! { <shell::Shell app /> }
    });
}

// === impl App ===

impl App {
    fn new() -> Self {
        Self {
            location: RwSignal::new(browser::dom::location()),
            who: RwSignal::new(Who::Loading),
            announcement: RwSignal::new(String::new()),
            alert: RwSignal::new(None),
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
            search_open: RwSignal::new(false),
            help_open: RwSignal::new(false),
        }
    }

    /// Loads the user.
    pub(crate) fn load_user(self) {
        leptos::task::spawn_local(async move {
            match browser::fetch::get("/me").await {
                Ok(me) => access::handover::sign_in(self, me),
                Err(failure) if failure.is_signed_out() => self.who.set(Who::SignedOut),
                Err(failure) => self.who.set(Who::Failed(failure)),
            }
        });
    }

    /// The user who is signed in.
    pub(crate) fn me(self) -> Option<Me> {
        self.who.with(|who| match who {
            Who::SignedIn(me) => Some(me.clone()),
            Who::Loading | Who::SignedOut | Who::Failed(_) => None,
        })
    }

    /// Whether the user is signed in, and may make changes.
    pub(crate) fn may_change(self) -> bool {
        self.me().is_some_and(|me| barred(&me).is_none())
    }

    /// The time now on the clock of the server's database (the store). A view that reads it
    /// is redrawn every second.
    pub(crate) fn store_now(self) -> StoreTime {
        StoreTime((self.second.get() * 1_000).saturating_add_signed(self.ahead_us.get()))
    }

    /// Sets the offset of the store's clock from `now`, the store's time in a response.
    pub(crate) fn sync_clock(self, now: StoreTime) {
        let ours = browser::dom::now_ms() * 1_000;
        let ahead_us = now.0.cast_signed().saturating_sub(ours.cast_signed());
        // Ignore up to half a second, which may be network delay, so that ages do not flicker.
        if self.ahead_us.get_untracked().abs_diff(ahead_us) > 500_000 {
            self.ahead_us.set(ahead_us);
        }
    }

    /// Shows the sign-in form if a request failed because the session ended.
    pub(crate) fn check_session(self, failure: &Failure) {
        if failure.is_signed_out() {
            self.who.set(Who::SignedOut);
        }
    }

    /// Closes the dialogs, which belong to the page that is being left.
    pub(crate) fn close_dialogs(self) {
        for open in [self.search_open, self.help_open, self.acting.open] {
            open.set(false);
        }
    }

    /// Whether a dialog is open.
    pub(crate) fn is_dialog_open(self) -> bool {
        self.search_open.get() || self.help_open.get() || self.acting.open.get()
    }

    /// Shows a failure or a refusal that has no form or dialog to appear in.
    pub(crate) fn alert(self, title: impl Into<String>, detail: impl Into<String>) {
        self.alert.set(Some(Alert { title: title.into(), detail: detail.into() }));
    }

    /// Tells only screen readers, so it is for what the page shows anyway.
    pub(crate) fn announce(self, text: impl Into<String>) {
        let text = text.into();
        if self.announcement.with_untracked(|current| *current != text) {
            self.announcement.set(text);
        }
    }
}
