//! The dashboard's page of one key: whether it went through, what you can do, and the details.
//!
//! While a request runs, its gateway keeps renewing a *lease* on the key. So responses differ all
//! the time, and the page takes care to redraw only what has really changed.

mod answer;
mod decision;
mod expiry;
mod facts;
mod lookup;
mod proposal;
mod questions;
mod replays;
mod response;
mod timeline;
mod tries;

use std::time::Duration;

use latchkey_api::keys::KeyDetail;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::operations::SeenKey;
use latchkey_api::text::in_reading_order;
use latchkey_api::time::{StoreTime, micros};
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::location::href;
use crate::app::browser::poll::poll;
use crate::app::browser::{dom, fetch};
use crate::app::widgets::confirm::{ConfirmDialog, Confirming};
use crate::app::widgets::copy::{CopyButton, ShellCommands};
use crate::app::widgets::live::live;
use crate::app::widgets::notices::{Empty, FailureAlert};
use crate::app::widgets::page::PageContent;
use crate::app::widgets::status::PollStatus;
use crate::app::widgets::{help, icons};
use crate::logic::actions::label;
use crate::logic::failure::Failure;
use crate::logic::keys::commands;
use crate::logic::keys::headline::second_line;
use crate::logic::route::{Route, start};
use expiry::ExpiryWarning;
use response::ResponseCard;
use timeline::CodesButton;
use tries::Tries;

/// The polling interval without server events, in ms.
const EVERY_MS: u64 = 2_000;

/// What is on the page.
#[derive(Clone, Copy)]
struct Page {
    app: App,
    /// The key, or `None` before the first response. [`Page::show`] has set `now_us` to 0, and
    /// turned `lease_left_us` into the time at which the lease ends.
    detail: RwSignal<Option<KeyDetail>>,
    confirming: Confirming,
    /// Whether the timeline shows codes, executions and fences.
    shows_codes: RwSignal<bool>,
    /// What "Ask again" has done.
    asked: RwSignal<String>,
}

/// The page of one key or order.
#[component]
pub(crate) fn KeyPage(
    app: App,
    /// The key's identity, from the address.
    identity: String,
) -> impl IntoView {
    let page = Page {
        app,
        detail: RwSignal::new(None),
        confirming: Confirming::new(app),
        shows_codes: RwSignal::new(false),
        asked: RwSignal::default(),
    };

    let path = format!("/keys/{identity}");
    let load = move || {
        let path = path.clone();
        async move { fetch::get::<KeyDetail>(&path).await }
    };
    let poll = poll(app, EVERY_MS, load, move |detail| page.show(detail));
    poll.refresh_on_change(move || app.acting.done.get());

    let keyboard = window_event_listener(leptos::ev::keydown, move |event| {
        if help::pressed(&event).as_deref() == Some("r") {
            event.prevent_default();
            decision::open_dialog(page, KeyAction::Release);
        }
    });
    on_cleanup(move || keyboard.remove());

    app.label.set(String::new());
    let heading = {
        let identity = identity.clone();
        move || in_reading_order(&name(page, &identity))
    };

    view! {
        <div class="page-top">
            <h1 id="heading" tabindex="-1">{live(heading)}</h1>
            <PollStatus app poll />
        </div>
        <PageContent poll failure_view=not_found_or_alert>
            <Content page identity=identity.clone() />
        </PageContent>
        <ConfirmDialog confirming=page.confirming poll />
    }
}

// === impl Page ===

impl Page {
    /// Shows a response, unless only the time has changed.
    fn show(self, mut detail: KeyDetail) {
        self.app.sync_clock(detail.now_us);

        remove_current_time(&mut detail);
        if self.detail.with_untracked(|before| before.as_ref() == Some(&detail)) {
            return;
        }

        self.announce_new_headline(&detail);
        self.app.label.set(detail.summary.label.clone());
        self.detail.set(Some(detail));
    }

    /// Tells screen readers if `detail` changes the headline or its second line.
    fn announce_new_headline(self, detail: &KeyDetail) {
        let lines = |key: &KeyDetail| (key.summary.headline_label(), second_line(&key.summary));
        let before = self.detail.with_untracked(|before| before.as_ref().map(lines));
        let now = lines(detail);

        if before.is_some_and(|before| before != now) {
            let (headline, second) = now;
            self.app.announce(format!("{headline}. {}", second.unwrap_or_default()));
        }
    }
}

/// The end of a lease is rounded down to this. It is computed from two clock readings, so it varies
/// a little between responses.
const LEASE_STEP: Duration = Duration::from_millis(500);

/// Takes out what differs in each response: sets `now_us` to 0, and replaces the lease's time left
/// with the time of its end.
fn remove_current_time(detail: &mut KeyDetail) {
    if let Some(left_us) = detail.summary.lease_left_us {
        let end_us = left_us.saturating_add(detail.now_us.0);
        detail.summary.lease_left_us = Some(end_us - end_us % micros(LEASE_STEP));
    }
    detail.now_us = StoreTime(0);
}

/// The key's name, or the beginning of the identity while that is loading.
fn name(page: Page, identity: &str) -> String {
    let hit = page.app.found_by.get();
    page.detail.with(|detail| {
        let Some(KeyDetail { summary: key, .. }) = detail else {
            return format!("Key {}", start(identity));
        };

        // A completed key no longer stores its name, and `name()` is then the start of its
        // identity. Use the text that the search found it by, unless that was the identity too.
        let has_no_name = identity.starts_with(key.name());
        let was_found_by_name = hit.identity == identity && !identity.starts_with(&hit.text);
        if has_no_name && was_found_by_name {
            hit.text
        } else if key.is_order {
            format!("Order {}", key.name())
        } else {
            key.name().to_owned()
        }
    })
}

fn not_found_or_alert(failure: Failure) -> AnyView {
    if !failure.is_not_found() {
        return view! { <FailureAlert failure /> }.into_any();
    }

    let detail = "It was never used, has expired, or was deleted.";
    view! {
        <Empty icon=icons::SEARCH title="Key not found" detail>
            <a href=href(&Route::Audit, "")>"Open the audit log"</a>
        </Empty>
    }
    .into_any()
}

#[component]
fn Content(page: Page, identity: String) -> impl IntoView {
    // Redrawn whenever the key changes.
    let part = |draw: fn(Page, &KeyDetail) -> AnyView| {
        live(move || page.detail.with(|detail| detail.as_ref().map(|detail| draw(page, detail))))
    };

    // Renewed leases must not redraw a button that has the focus.
    let stable = Memo::new(move |_| page.detail.get().map(without_frequent_changes));
    let stable_part = |draw: fn(Page, &KeyDetail) -> AnyView| {
        live(move || stable.with(|detail| detail.as_ref().map(|detail| draw(page, detail))))
    };

    view! {
        <section class="card decision" aria-labelledby="heading">
            {stable_part(answer::answer)}
            {part(answer::rejections)}
            {part(replays::replays)}
            {stable_part(lookup::lookup)}
            {stable_part(decision::decision)}
            <ExpiryWarning page />
        </section>
        <Tries page />
        {part(questions::answers)}
        <section class="card" aria-labelledby="timeline-title">
            <h2 id="timeline-title">"Timeline"</h2>
            {part(timeline::timeline)}
            <CodesButton page />
        </section>
        <details class="card" id="details">
            <summary>"Details"</summary>
            {part(facts::facts)}
            {stable_part(decision::delete_button)}
        </details>
        <ResponseCard page identity=identity.clone() />
        <Commands page identity />
    }
}

/// `detail` without the fields that change with each lease renewal, retry, or question to the
/// service.
fn without_frequent_changes(mut detail: KeyDetail) -> KeyDetail {
    detail.summary.lease_left_us = None;
    detail.summary.expires_at_us = StoreTime(0);
    detail.attempt_ended_by_us = StoreTime(0);
    detail.rejected_retries = 0;
    detail.last_rejected_at_us = None;
    detail.replays = None;
    detail.last_replayed_at_us = None;
    detail.mismatches = detail.mismatches.min(1);
    detail.timeline.clear();
    detail.questions = None;
    detail
}

/// The `latchkey` and curl commands that show or change this key, to copy.
#[component]
fn Commands(page: Page, identity: String) -> impl IntoView {
    // `None` is the command that shows the key.
    let chosen = RwSignal::new(None::<KeyAction>);
    let button = move |action: Option<KeyAction>, text: &'static str| {
        view! {
            <button
                type="button"
                class="small"
                aria-pressed=move || (chosen.get() == action).to_string()
                on:click=move |_| chosen.set(action)
            >
                {text}
            </button>
        }
    };

    let cli = {
        let identity = identity.clone();
        move || commands::cli(&dom::root(), chosen.get(), &identity)
    };
    let curl = move || {
        let seen = page.detail.with(|detail| Some(SeenKey::of(&detail.as_ref()?.summary)));
        let Some(seen) = seen else { return String::new() };
        commands::curl(&dom::root(), chosen.get(), &identity, seen)
    };

    view! {
        <ShellCommands app=page.app cli curl>
            <div class="buttons start" role="group" aria-label="Command">
                {button(None, "Show")}
                {KeyAction::ALL.map(|action| button(Some(action), label(action))).collect_view()}
            </div>
        </ShellCommands>
    }
}

/// A value with a button that copies it.
fn copyable(page: Page, what: &'static str, value: &str) -> AnyView {
    view! {
        <code class="whole">{value.to_owned()}</code>
        <CopyButton app=page.app label="Copy" what text=value.to_owned() />
    }
    .into_any()
}
