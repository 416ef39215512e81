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
use latchkey_api::operations::Operated;
use leptos::prelude::*;

use super::parts::live;
use super::{App, dialog, fields, parts};
use crate::logic::actions::{label, may_run_twice};
use crate::logic::failure::Failure;
use crate::logic::{time, words};
use supplied::Supplied;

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
}

/// Your input and its result. It is reset each time the dialog opens.
#[derive(Clone, Copy)]
struct Form {
    app: App,
    reason: RwSignal<String>,
    force: RwSignal<bool>,
    supplied: Supplied,
    /// How many keys are done.
    progress: RwSignal<usize>,
    wrong: RwSignal<Option<Failure>>,
    results: RwSignal<Option<Vec<Operated>>>,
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
        }
    }

    /// Asks whether to do `action` to `keys`, as they are on the screen.
    pub(crate) fn ask(self, action: KeyAction, keys: Vec<KeySummary>) {
        if !keys.is_empty() && !self.busy.get_untracked() {
            self.action.set(action);
            self.keys.set(keys);
            self.open.set(true);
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
        let form = Form {
            app,
            reason: RwSignal::new(String::new()),
            force: RwSignal::new(false),
            supplied: Supplied::new(),
            progress: RwSignal::new(0),
            wrong: RwSignal::new(None),
            results: RwSignal::new(None),
        };
        live(move || match form.results.get() {
            Some(results) => ended::ended(form, &results),
            None => form.draw(),
        })
    };
    dialog::dialog(it.open, it.busy, move || it.title(), content)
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
                || self.reason.with(|reason| reason.trim().is_empty())
                || !self.supplied.fits(action)
        };
        let class = if may_run_twice(action, &keys) { "danger" } else { "primary" };
        let running = preview::running(&keys);
        view! {
            <form on:submit=submit>
                {preview::preview(action, &keys)}
                {(action == KeyAction::Resolve).then(|| supplied::fields(self.supplied))}
                {fields::reason(self.reason, "reasons", &fields::REASONS)}
                {(running > 0 && action != KeyAction::Delete).then(|| preview::force(action, running, self.force))}
                {live(move || self.wrong.get().map(|failure| parts::change_failed(&failure)))}
                <div class="buttons">
                    <button type="button" disabled=move || it.busy.get() on:click=move |_| it.open.set(false)>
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
        match (self.app.acting.busy.get(), self.progress.get()) {
            (true, 0) => "Working\u{2026}".to_owned(),
            (true, done) => {
                format!("{} of {}\u{2026}", time::count(done as u64), time::count(number as u64))
            }
            (false, _) if number == 1 => label.to_owned(),
            (false, _) => format!("{label} {}", words::keys(number)),
        }
    }
}
