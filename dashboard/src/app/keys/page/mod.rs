//! One key: whether it was paid, what you can do, and the details.

mod answer;
mod decision;
mod expiry;
mod facts;
mod proposal;
mod questions;
mod response;
mod timeline;
mod tries;

use latchkey_api::keys::KeyDetail;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::operations::SeenKey;
use latchkey_api::text::in_reading_order;
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::location::href;
use crate::app::browser::poll::poll;
use crate::app::browser::{dom, fetch};
use crate::app::widgets::confirm::Confirming;
use crate::app::widgets::parts::live;
use crate::app::widgets::{icons, page, parts, status};
use crate::logic::actions::label;
use crate::logic::failure::Failure;
use crate::logic::keys::commands;
use crate::logic::keys::headline::second_line;
use crate::logic::route::{Route, start};

/// The polling interval without server events, in ms.
const EVERY_MS: u64 = 2_000;

/// What is on the page.
#[derive(Clone, Copy)]
struct Page {
    app: App,
    /// The key without the store's time, or `None` before the first response.
    detail: RwSignal<Option<KeyDetail>>,
    confirming: Confirming,
    /// Whether the timeline shows codes, executions and fences.
    shows_codes: RwSignal<bool>,
    /// What "Ask again" has done.
    asked: RwSignal<String>,
}

/// The page.
pub(crate) fn page(app: App, identity: String) -> AnyView {
    let (detail, shows_codes) = (RwSignal::new(None), RwSignal::new(false));
    let it = Page {
        app,
        detail,
        confirming: Confirming::new(app),
        shows_codes,
        asked: RwSignal::default(),
    };
    let path = format!("/keys/{identity}");
    let ask = move || {
        let path = path.clone();
        async move { fetch::get::<KeyDetail>(&path).await }
    };
    let poll = poll(app, EVERY_MS, ask, move |data| it.take(data));
    let done = app.acting.done;
    poll.ask_on_change(move || done.get());
    let keyboard = window_event_listener(leptos::ev::keydown, move |event| {
        if crate::app::widgets::help::pressed(&event).as_deref() == Some("r") {
            event.prevent_default();
            decision::ask(it, KeyAction::Release);
        }
    });
    app.label.set(String::new());
    on_cleanup(move || keyboard.remove());
    let titled = identity.clone();
    view! {
        <div class="page-top">
            <h1 id="heading" tabindex="-1">{live(move || in_reading_order(&name(it, &titled)))}</h1>
            {status::status(app, poll)}
        </div>
        {page::content(poll, unknown, move || known(it, &identity))}
        {it.confirming.dialog(poll)}
    }
    .into_any()
}

// === impl Page ===

impl Page {
    fn take(self, mut data: KeyDetail) {
        self.app.heard(data.now_us);
        // When it ends, rather than how long it has left: that changes all the time.
        if let Some(left) = data.summary.lease_left_us.as_mut() {
            *left = left.saturating_add(data.now_us) / LEASE_STEP_US * LEASE_STEP_US;
        }
        data.now_us = 0;
        let data = Some(data);
        if self.detail.with_untracked(|before| *before != data) {
            let lines = |detail: &KeyDetail| {
                (detail.summary.headline_label(), second_line(&detail.summary))
            };
            let before = self.detail.with_untracked(|before| before.as_ref().map(lines));
            let now = data.as_ref().map(lines);
            if let Some((headline, second)) = now.filter(|_| before.is_some() && before != now) {
                self.app.say(format!("{headline}. {}", second.unwrap_or_default()));
            }
            self.app
                .label
                .set(data.as_ref().map(|it| it.summary.label.clone()).unwrap_or_default());
            self.detail.set(data);
        }
    }
}

/// The end of a lease is computed from two clock readings, so it varies a little.
const LEASE_STEP_US: u64 = 500_000;

/// The key's name, or the beginning of the identity while that is loading.
fn name(it: Page, identity: &str) -> String {
    let (found, found_by) = it.app.found_by.get();
    it.detail.with(|detail| match detail {
        // A completed key no longer stores its name.
        Some(KeyDetail { summary, .. })
            if found == identity
                && identity.starts_with(summary.name())
                && !identity.starts_with(&found_by) =>
        {
            found_by
        }
        Some(detail) if detail.summary.is_order => format!("Order {}", detail.summary.name()),
        Some(detail) => detail.summary.name().to_owned(),
        None => format!("Key {}", start(identity)),
    })
}

fn unknown(failure: &Failure) -> AnyView {
    if !failure.is_not_found() {
        return parts::failed(failure);
    }
    let detail = "It was never used, has expired, or was deleted.";
    let more = view! { <a href=href(&Route::Audit, "")>"Open the audit log"</a> };
    parts::empty(icons::SEARCH, "Key not found", detail, Some(more.into_any()))
}

fn known(it: Page, identity: &str) -> AnyView {
    let part = |draw: fn(Page, &KeyDetail) -> AnyView| {
        live(move || it.detail.with(|detail| detail.as_ref().map(|detail| draw(it, detail))))
    };
    // Renewed leases must not redraw a button that has the focus.
    let steady = Memo::new(move |_| {
        let mut detail = it.detail.get()?;
        (detail.summary.lease_left_us, detail.summary.expires_at_us) = (None, 0);
        (detail.rejected_retries, detail.last_rejected_at_us) = (0, None);
        detail.mismatches = detail.mismatches.min(1);
        detail.timeline.clear();
        detail.questions = None;
        Some(detail)
    });
    let steady = |draw: fn(Page, &KeyDetail) -> AnyView| {
        live(move || steady.with(|detail| detail.as_ref().map(|detail| draw(it, detail))))
    };
    view! {
        <section class="card decision" aria-labelledby="heading">
            {steady(answer::answer)}{steady(decision::decision)}{expiry::warning(it)}{part(answer::request)}
        </section>
        {tries::tries(it)}
        {part(questions::answers)}
        <section class="card" aria-labelledby="timeline-title">
            <h2 id="timeline-title">"Timeline"</h2>{part(timeline::timeline)}{timeline::unfold_button(it)}
        </section>
        <details class="card" id="details">
            <summary>"Details"</summary>{part(facts::facts)}{steady(decision::delete_button)}
        </details>
        {response::response(it, identity.to_owned())}
        {shell_lines(it, identity.to_owned())}
    }
    .into_any()
}

/// The same on the command line.
fn shell_lines(it: Page, identity: String) -> AnyView {
    let act = RwSignal::new(None::<KeyAction>);
    let choice = move |which: Option<KeyAction>, text: &'static str| {
        view! {
            <button type="button" class="small" aria-pressed=move || (act.get() == which).to_string()
                on:click=move |_| act.set(which)>{text}</button>
        }
    };
    let named = identity.clone();
    let cli = move || commands::cli(&dom::root(), act.get(), &named);
    let curl = move || {
        let seen = it.detail.with(|it| it.as_ref().map(|it| SeenKey::of(&it.summary)));
        seen.map(|seen| commands::curl(&dom::root(), act.get(), &identity, seen))
            .unwrap_or_default()
    };
    let choices = view! {
        <div class="buttons start" role="group" aria-label="Command">
            {choice(None, "Show")}
            {KeyAction::ALL.map(|action| choice(Some(action), label(action))).collect_view()}
        </div>
    };
    parts::shell_lines(it.app, Some(choices.into_any()), cli, curl)
}

/// A value with a button that copies it.
fn copied(it: Page, what: &'static str, value: &str) -> AnyView {
    if value.is_empty() {
        return view! { <span class="faint">"none"</span> }.into_any();
    }
    let (shown, value) = (value.to_owned(), value.to_owned());
    view! { <code class="whole">{shown}</code>{parts::copy_button(it.app, "Copy", what, move || value.clone())} }
        .into_any()
}
