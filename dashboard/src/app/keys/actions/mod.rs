//! The dialog that releases keys (lets a retry run), resolves them (records a result), deletes or keeps them longer.
//!
//! It shows what will happen to each key, and sends the version (fence and revision) that was on the screen: the server
//! skips keys that have changed since. Nothing happens without a reason, or against a doubt (a safety warning) that you
//! have not ticked.

mod ended;
mod keep;
mod overrides;
mod preview;
mod send;
mod started;
mod supplied;

use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::operations::{Operated, Proposal};
use latchkey_api::keys::retention::KEEP_DAYS_DEFAULT;
use latchkey_api::keys::{KeyDetail, KeySummary};
use latchkey_api::settlements::Settlement;
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::fetch;
use crate::app::widgets::parts::live;
use crate::app::widgets::{dialog, fields, parts};
use crate::logic::actions::{Task, may_run_twice};
use crate::logic::failure::Failure;
use crate::logic::keys::doubts::Overrides;
use crate::logic::keys::remedies::Remedy;
use crate::logic::words;
pub(crate) use overrides::remedy_buttons;
pub(crate) use supplied::{Supplied, fields as supplied_fields};

/// What the dialog is about.
#[derive(Clone, Copy)]
pub(crate) struct Acting {
    /// Whether the dialog is open.
    pub(crate) open: RwSignal<bool>,
    /// Rises whenever keys may have changed: pages then load them again.
    pub(crate) done: RwSignal<u64>,
    task: RwSignal<Task>,
    /// The keys, each as it was seen.
    keys: RwSignal<Vec<KeySummary>>,
    busy: RwSignal<bool>,
    // Your input and its result are here, so that they outlast a session.
    reason: RwSignal<String>,
    force: RwSignal<bool>,
    supplied: Supplied,
    /// For how many days to keep the keys.
    days: RwSignal<String>,
    /// The doubts of a single key. A selection of several has none here, and overrides none.
    overrides: RwSignal<Overrides>,
    /// Whether the last try ended at a doubt that the dialog had not shown.
    has_met_new_doubt: RwSignal<bool>,
    /// What you approve. It replaces the fields for the result.
    proposal: RwSignal<Option<Proposal>>,
    /// The work on a large selection, once the server has taken it over.
    started: RwSignal<Option<Settlement>>,
    wrong: RwSignal<Option<Failure>>,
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
            task: RwSignal::new(Task::Keep),
            keys: RwSignal::new(Vec::new()),
            busy: RwSignal::new(false),
            reason: RwSignal::default(),
            force: RwSignal::default(),
            supplied: Supplied::new("200"),
            days: RwSignal::default(),
            overrides: RwSignal::default(),
            has_met_new_doubt: RwSignal::default(),
            proposal: RwSignal::default(),
            started: RwSignal::default(),
            wrong: RwSignal::default(),
            results: RwSignal::default(),
        }
    }

    /// Asks whether to do `action` to `keys` of a list, as they are on the screen.
    pub(crate) fn ask(self, action: KeyAction, keys: Vec<KeySummary>) {
        if self.open_for(Task::Decide(action), keys) {
            self.load_doubts();
        }
    }

    /// Asks whether to do `action` to the key whose page is open.
    pub(crate) fn ask_about(self, action: KeyAction, detail: &KeyDetail) {
        if self.open_for(Task::Decide(action), vec![detail.summary.clone()]) {
            self.overrides.set(Overrides::new(detail.doubts.clone()));
        }
    }

    /// Does what a doubt on the page of a key suggests.
    pub(crate) fn take_remedy(self, remedy: Remedy, detail: &KeyDetail) {
        match remedy.status() {
            Some(status) => {
                self.ask_about(KeyAction::Resolve, detail);
                self.supplied.reset(&status.to_string());
            }
            None => self.done.update(|done| *done += 1),
        }
    }

    /// The same in the open dialog.
    fn switch_to_remedy(self, remedy: Remedy) {
        if let Some(status) = remedy.status() {
            self.supplied.reset(&status.to_string());
            self.proposal.set(None);
            self.task.set(Task::Decide(KeyAction::Resolve));
        }
        self.overrides.update(Overrides::forget_late);
        self.load_doubts();
    }

    /// Asks for how long to keep `keys`.
    pub(crate) fn ask_to_keep(self, keys: Vec<KeySummary>) {
        self.open_for(Task::Keep, keys);
    }

    /// Asks whether to make the change that another operator has proposed for a key.
    pub(crate) fn approve(self, detail: &KeyDetail, proposal: Proposal) {
        if !self.busy.get_untracked() {
            self.ask_about(proposal.key_action(), detail);
            self.force.set(proposal.force);
            self.proposal.set(Some(proposal));
        }
    }

    /// Opens an empty form, and returns whether that was possible.
    fn open_for(self, task: Task, keys: Vec<KeySummary>) -> bool {
        if keys.is_empty() || self.busy.get_untracked() {
            return false;
        }
        self.task.set(task);
        self.keys.set(keys);
        self.reason.set(String::new());
        self.force.set(false);
        self.supplied.reset("200");
        self.days.set(KEEP_DAYS_DEFAULT.to_string());
        self.overrides.set(Overrides::default());
        self.has_met_new_doubt.set(false);
        self.proposal.set(None);
        self.wrong.set(None);
        self.started.set(None);
        self.results.set(Vec::new());
        self.open.set(true);
        true
    }

    /// The identity of the key that you are about to decide, unless there are several.
    fn only_key(self) -> Option<String> {
        let is_decision = self.task.get_untracked() != Task::Keep;
        self.keys.with_untracked(|keys| match keys.as_slice() {
            [key] if is_decision => Some(key.identity.clone()),
            _ => None,
        })
    }

    /// Lists have no doubts. If they cannot be loaded, the server's refusal brings them.
    fn load_doubts(self) {
        let Some(identity) = self.only_key() else { return };
        leptos::task::spawn_local(async move {
            let detail = fetch::get::<KeyDetail>(&format!("/keys/{identity}")).await;
            // You may have opened the dialog for another key meanwhile.
            if let Ok(detail) = detail
                && self.only_key() == Some(identity)
            {
                self.overrides.update(|overrides| overrides.loaded = detail.doubts);
            }
        });
    }

    /// The status that you are about to record. Doubts depend on it.
    fn status(self) -> Option<u16> {
        if self.task.get() != Task::Decide(KeyAction::Resolve) {
            return None;
        }
        let proposed = self.proposal.with(|proposal| proposal.as_ref()?.status);
        // While you type a status, the doubts against a success stay.
        Some(proposed.or_else(|| self.supplied.number()).unwrap_or(200))
    }

    /// Whether the form can be sent.
    fn is_complete(self) -> bool {
        let are_fields_valid = match self.task.get() {
            Task::Decide(action) => self.supplied.fits(action),
            Task::Keep => keep::valid_days(&self.days.get()).is_some(),
        };
        are_fields_valid
            && self.reason.with(|reason| !reason.trim().is_empty())
            && self.overrides.with(|overrides| overrides.despite(self.status()).is_some())
    }

    fn title(self) -> String {
        let object = self.keys.with(|keys| match keys.as_slice() {
            [key] => key.name().to_owned(),
            keys => words::keys(keys.len()),
        });
        self.task.get().phrase(Some(&object))
    }
}

/// The dialog, which is on every page.
pub(crate) fn dialog(app: App) -> AnyView {
    let it = app.acting;
    let content = move || {
        fields::keep(app, it.reason, "latchkey-reason");
        let has_ended = Memo::new(move |_| !it.results.with(Vec::is_empty));
        let has_started = Memo::new(move |_| it.started.with(Option::is_some));
        live(move || {
            if has_started.get() {
                untrack(|| started::progress(Form { app }))
            } else if has_ended.get() {
                untrack(|| ended::ended(Form { app }))
            } else {
                Form { app }.draw()
            }
        })
    };
    dialog::dialog(it.open, it.busy, move || it.title(), content)
}

/// The response that another operator has proposed, if there is one.
pub(crate) fn proposed_response(proposal: &Proposal) -> Option<AnyView> {
    proposal.response_text().map(|text| view! { <pre tabindex="0">{text}</pre> }.into_any())
}

// === impl Form ===

impl Form {
    fn draw(self) -> AnyView {
        let it = self.app.acting;
        let (task, keys) = (it.task.get(), it.keys.get_untracked());
        let submit = move |event: web_sys::SubmitEvent| {
            event.prevent_default();
            if !it.busy.get_untracked() && untrack(|| it.is_complete()) {
                self.submit();
            }
        };
        let incomplete = move || it.busy.get() || !it.is_complete();
        let (fields, is_risky, reasons) = match task {
            Task::Decide(action) => {
                let may_record_unpaid = keys
                    .iter()
                    .filter_map(|key| key.state.known())
                    .any(|state| action.may_record_unpaid(state));
                let is_risky = may_record_unpaid || may_run_twice(action, &keys);
                (self.decision_fields(action, &keys), is_risky, &fields::REASONS[..])
            }
            Task::Keep => (keep::fields(&keys, it.days), false, &["Waiting for the provider"][..]),
        };
        let class = move || {
            let has_doubts = it.overrides.with(|all| !all.against(it.status()).is_empty());
            if is_risky || has_doubts { "danger" } else { "primary" }
        };
        let running = preview::running(&keys);
        let force = match task {
            Task::Decide(action @ (KeyAction::Release | KeyAction::Resolve)) if running > 0 => {
                Some(preview::force(action, running, it.force))
            }
            Task::Decide(_) | Task::Keep => None,
        };
        view! {
            <form on:submit=submit>
                {fields}
                {fields::reason(it.reason, "reasons", reasons)}
                {force}
                {live(move || it.wrong.get().map(|failure| parts::change_failed(&failure)))}
                <div class="buttons">
                    <button type="button" disabled=move || it.busy.get() on:click=move |_| it.open.set(false)>
                        "Cancel"
                    </button>
                    <button type="submit" class=class disabled=incomplete>
                        {live(move || self.button(task, keys.len()))}
                    </button>
                </div>
            </form>
        }
        .into_any()
    }

    /// What `action` will do, its result, and what speaks against it.
    fn decision_fields(self, action: KeyAction, keys: &[KeySummary]) -> AnyView {
        let it = self.app.acting;
        let result = match it.proposal.get_untracked() {
            Some(proposal) => Some(
                view! { <p class="why">{proposal.sentence()}</p>{proposed_response(&proposal)} }
                    .into_any(),
            ),
            None => (action == KeyAction::Resolve).then(|| supplied::fields(it.supplied, "Result")),
        };
        view! { {preview::preview(action, keys)}{result}{overrides::fields(self.app)} }.into_any()
    }

    /// What its button says.
    fn button(self, task: Task, number: usize) -> String {
        if self.app.acting.busy.get() {
            "Working\u{2026}".to_owned()
        } else if number == 1 {
            task.phrase(None)
        } else {
            task.phrase(Some(&words::keys(number)))
        }
    }
}
