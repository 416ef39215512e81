//! The dialog that releases, resolves and deletes keys.
//!
//! It shows what will happen to each key, and sends the fence and revision that were on the screen:
//! the server skips keys that have changed since. Nothing happens without a reason.

mod ended;
mod preview;
mod send;
mod supplied;

use latchkey_api::actions::KeyAction;
use latchkey_api::keys::KeySummary;
use latchkey_api::operations::{BULK_MAX, Operated, Proposal};
use leptos::prelude::*;

use super::parts::live;
use super::{App, dialog, fields, parts};
use crate::logic::actions::{label, may_run_twice};
use crate::logic::failure::Failure;
use crate::logic::{time, words};
pub(crate) use supplied::{Supplied, fields as supplied_fields};

/// What the dialog is about.
#[derive(Clone, Copy)]
pub(crate) struct Acting {
    /// Whether the dialog is open.
    pub(crate) open: RwSignal<bool>,
    /// Rises whenever keys may have changed: pages then load them again.
    pub(crate) done: RwSignal<u64>,
    action: RwSignal<KeyAction>,
    /// The keys, each as it was seen.
    keys: RwSignal<Vec<KeySummary>>,
    busy: RwSignal<bool>,
    // Your input and its result are here, so that they outlast a session.
    reason: RwSignal<String>,
    force: RwSignal<bool>,
    supplied: Supplied,
    /// What you approve. It replaces the fields for the result.
    proposal: RwSignal<Option<Proposal>>,
    /// Whether to send no further keys.
    stopping: RwSignal<bool>,
    /// How many keys are done.
    progress: RwSignal<usize>,
    wrong: RwSignal<Option<Failure>>,
    /// Those of the first keys.
    results: RwSignal<Vec<Operated>>,
}

/// The dialog's content.
#[derive(Clone, Copy)]
struct Form {
    app: App,
}

// === impl Acting ===

impl Acting {
    pub(crate) fn new() -> Self {
        Self {
            open: RwSignal::new(false),
            done: RwSignal::new(0),
            action: RwSignal::new(KeyAction::Release),
            keys: RwSignal::new(Vec::new()),
            busy: RwSignal::new(false),
            reason: RwSignal::default(),
            force: RwSignal::default(),
            supplied: Supplied::new("200"),
            proposal: RwSignal::default(),
            stopping: RwSignal::default(),
            progress: RwSignal::default(),
            wrong: RwSignal::default(),
            results: RwSignal::default(),
        }
    }

    /// Asks whether to do `action` to `keys`, as they are on the screen.
    pub(crate) fn ask(self, action: KeyAction, keys: Vec<KeySummary>) {
        if !keys.is_empty() && !self.busy.get_untracked() {
            self.action.set(action);
            self.keys.set(keys);
            self.reason.set(String::new());
            self.force.set(false);
            self.supplied.reset("200");
            self.proposal.set(None);
            self.wrong.set(None);
            self.results.set(Vec::new());
            self.open.set(true);
        }
    }

    /// Asks whether to make the change that another operator has proposed for `key`.
    pub(crate) fn approve(self, key: KeySummary, proposal: Proposal) {
        if !self.busy.get_untracked() {
            self.ask(proposal.key_action(), vec![key]);
            self.force.set(proposal.force);
            self.proposal.set(Some(proposal));
        }
    }

    fn title(self) -> String {
        let label = label(self.action.get());
        self.keys.with(|keys| match keys.as_slice() {
            [key] => format!("{label} {}", key.name()),
            keys => format!("{label} {}", words::keys(keys.len())),
        })
    }
}

/// The dialog, which is on every page.
pub(crate) fn dialog(app: App) -> AnyView {
    let it = app.acting;
    let content = move || {
        fields::keep(app, it.reason, "latchkey-reason");
        let has_ended = Memo::new(move |_| !it.results.with(Vec::is_empty));
        live(move || {
            if has_ended.get() {
                untrack(|| ended::ended(Form { app }))
            } else {
                Form { app }.draw()
            }
        })
    };
    dialog::dialog(it.open, it.busy, move || it.title(), content)
}

/// What another operator has proposed.
pub(crate) fn proposed(proposal: &Proposal) -> AnyView {
    let response = proposal.response_text().map(|text| view! { <pre tabindex="0">{text}</pre> });
    view! { <p class="why">{proposal.sentence()}</p>{response} }.into_any()
}

// === impl Form ===

impl Form {
    fn draw(self) -> AnyView {
        let it = self.app.acting;
        let (action, keys) = (it.action.get_untracked(), it.keys.get_untracked());
        let submit = move |event: web_sys::SubmitEvent| {
            event.prevent_default();
            if !it.busy.get_untracked() {
                self.submit();
            }
        };
        let incomplete = move || {
            it.busy.get()
                || it.reason.with(|reason| reason.trim().is_empty())
                || !it.supplied.fits(action)
        };
        let is_risky = keys.iter().any(|key| action.may_record_unpaid(key.state));
        let class = if is_risky || may_run_twice(action, &keys) { "danger" } else { "primary" };
        let has_parts = keys.len() > BULK_MAX;
        let cancel = move |_| {
            if it.busy.get_untracked() { it.stopping.set(true) } else { it.open.set(false) }
        };
        let advice = move || {
            (has_parts && it.busy.get()).then(|| view! {
                <p class="faint">
                    "Keep this tab open. Cancel or Esc stops, and lets you continue. After a reload, \
                     select the remaining keys again."
                </p>
            })
        };
        let running = preview::running(&keys);
        view! {
            <form on:submit=submit>
                {preview::preview(action, &keys)}
                {match it.proposal.get_untracked() {
                    Some(proposal) => Some(proposed(&proposal)),
                    None => (action == KeyAction::Resolve).then(|| supplied::fields(it.supplied, "Result")),
                }}
                {fields::reason(it.reason, "reasons", &fields::REASONS)}
                {(running > 0 && action != KeyAction::Delete).then(|| preview::force(action, running, it.force))}
                {live(move || it.wrong.get().map(|failure| parts::change_failed(&failure)))}
                {live(advice)}
                <div class="buttons">
                    <button type="button" disabled=move || it.busy.get() && !has_parts on:click=cancel>
                        "Cancel"
                    </button>
                    <button type="submit" class=class disabled=incomplete>
                        {live(move || self.button(label(action), keys.len()))}
                    </button>
                </div>
            </form>
        }
        .into_any()
    }

    /// What its button says.
    fn button(self, label: &str, number: usize) -> String {
        let it = self.app.acting;
        match (it.busy.get(), it.progress.get()) {
            (true, _) if it.stopping.get() && number > BULK_MAX => "Stopping\u{2026}".to_owned(),
            (true, 0) => "Working\u{2026}".to_owned(),
            (true, done) => {
                format!("{} of {}\u{2026}", time::count(done as u64), time::count(number as u64))
            }
            (false, _) if number == 1 => label.to_owned(),
            (false, _) => format!("{label} {}", words::keys(number)),
        }
    }
}
