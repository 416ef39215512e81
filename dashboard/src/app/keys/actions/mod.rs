//! The dialog that releases keys (lets a retry run), resolves them (records a result), deletes or
//! keeps them longer.
//!
//! It shows what will happen to each key, and sends the version of it that was on the screen: the
//! server skips keys that have changed since. Nothing happens without a reason, or against a doubt
//! (a safety warning) that you have not ticked.
//!
//! On a key's page, the dialog then shows the result. Over the list of keys it closes, and the list
//! shows the results.

mod ended;
mod form;
mod keep;
mod overrides;
mod preview;
mod send;
mod supplied;
mod waits;

use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::operations::{Operated, OperationOutcome, Proposal, Selected};
use latchkey_api::keys::retention::KEEP_DAYS_DEFAULT;
use latchkey_api::keys::{KeyDetail, KeySummary};
use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::fetch;
use crate::app::browser::poll::on_change;
use crate::app::widgets::dialog::Dialog;
use crate::app::widgets::fields;
use crate::app::widgets::live::live;
use crate::logic::actions::Task;
use crate::logic::failure::Failure;
use crate::logic::keys::doubts::Overrides;
use crate::logic::keys::remedies::Remedy;
use crate::logic::route::Route;
use ended::DialogResults;
pub(crate) use ended::ResultCard;
use form::ActionForm;
pub(crate) use form::proposed_response;
pub(crate) use overrides::RemedyButtons;
pub(crate) use supplied::{ResultFields, Supplied};

/// The state of the dialog. There is one for the whole dashboard.
#[derive(Clone, Copy)]
pub(crate) struct Acting {
    /// Whether the dialog is open.
    pub(crate) open: RwSignal<bool>,
    /// Rises whenever keys may have changed: pages then load them again.
    pub(crate) done: RwSignal<u64>,
    task: RwSignal<Task>,
    /// The keys, each as it was seen.
    keys: RwSignal<Vec<KeySummary>>,
    /// How many keys of a group of stuck keys are left out, because a selection is bounded.
    beyond_selection: RwSignal<usize>,
    busy: RwSignal<bool>,
    // Your input and its result are here, so that they survive a new sign-in.
    reason: RwSignal<String>,
    /// Whether to change keys whose request is still running, too.
    force: RwSignal<bool>,
    /// A release leaves out the keys on which the service could still be working at this time.
    waits_ended_by: RwSignal<StoreTime>,
    /// The status and the response that a resolve records.
    supplied: Supplied,
    /// For how many days to keep the keys.
    days: RwSignal<String>,
    /// The doubts of a single key. A selection of several has none here, and overrides none.
    overrides: RwSignal<Overrides>,
    /// Whether the last submit was stopped by a doubt that the dialog had not shown yet.
    has_met_new_doubt: RwSignal<bool>,
    /// Another operator's change that you are approving. It replaces the fields for the result.
    proposal: RwSignal<Option<Proposal>>,
    /// The id of the server's background job, if the selection was too large for one request.
    pub(crate) started: RwSignal<Option<String>>,
    failure: RwSignal<Option<Failure>>,
    results: RwSignal<Vec<Operated>>,
}

// === impl Acting ===

impl Acting {
    pub(crate) fn new() -> Self {
        Self {
            open: RwSignal::new(false),
            done: RwSignal::new(0),
            task: RwSignal::new(Task::Keep),
            keys: RwSignal::new(Vec::new()),
            beyond_selection: RwSignal::default(),
            busy: RwSignal::new(false),
            reason: RwSignal::default(),
            force: RwSignal::default(),
            waits_ended_by: RwSignal::default(),
            supplied: Supplied::new("200"),
            days: RwSignal::default(),
            overrides: RwSignal::default(),
            has_met_new_doubt: RwSignal::default(),
            proposal: RwSignal::default(),
            started: RwSignal::default(),
            failure: RwSignal::default(),
            results: RwSignal::default(),
        }
    }

    /// Opens the dialog to do `action` to `keys` of a list, as they are on the screen.
    pub(crate) fn ask(self, action: KeyAction, keys: Vec<KeySummary>) {
        let total = keys.len();
        self.ask_about_group(action, keys, total);
    }

    /// The same for the first `keys` of a group, which has `total` keys.
    pub(crate) fn ask_about_group(self, action: KeyAction, keys: Vec<KeySummary>, total: usize) {
        let beyond_selection = total.saturating_sub(keys.len());
        if self.open_for(Task::Decide(action), keys) {
            self.beyond_selection.set(beyond_selection);
            self.load_doubts();
        }
    }

    /// Opens the dialog to do `action` to the key whose page is open.
    pub(crate) fn ask_about(self, action: KeyAction, detail: &KeyDetail) {
        if self.open_for(Task::Decide(action), vec![detail.summary.clone()]) {
            self.overrides.set(Overrides::new(detail.doubts.clone()));
        }
    }

    /// Follows a doubt's suggestion (its remedy) from a key's page. A remedy with a status opens
    /// the dialog to resolve the key with that status. "Check again" has none, and reloads the
    /// page's data.
    pub(crate) fn take_remedy(self, remedy: Remedy, detail: &KeyDetail) {
        match remedy.status() {
            Some(status) => {
                self.ask_about(KeyAction::Resolve, detail);
                self.supplied.reset(&status.to_string());
            }
            None => self.done.update(|done| *done += 1),
        }
    }

    /// Follows a remedy in the open dialog: switches to a resolve if the remedy has a status, and
    /// reloads the doubts.
    fn switch_to_remedy(self, remedy: Remedy) {
        if let Some(status) = remedy.status() {
            self.supplied.reset(&status.to_string());
            self.proposal.set(None);
            self.task.set(Task::Decide(KeyAction::Resolve));
        }
        self.reload_doubts();
    }

    fn reload_doubts(self) {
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
        self.beyond_selection.set(0);
        self.reason.set(String::new());
        self.force.set(false);
        self.supplied.reset("200");
        self.days.set(KEEP_DAYS_DEFAULT.to_string());
        self.overrides.set(Overrides::default());
        self.has_met_new_doubt.set(false);
        self.proposal.set(None);
        self.failure.set(None);
        self.forget_results();

        self.open.set(true);
        true
    }

    /// Drops the results of the last change.
    pub(crate) fn forget_results(self) {
        self.started.set(None);
        self.results.set(Vec::new());
    }

    /// Whether the dialog is about several keys.
    fn is_selection(self) -> bool {
        self.keys.with(|keys| keys.len() > 1)
    }

    /// The keys that a submit sends. A single key is always sent, because you can override its
    /// doubts.
    fn keys_to_send(self) -> Vec<Selected> {
        self.keys.with(|keys| {
            if let [key] = keys.as_slice() {
                return vec![Selected::of(key)];
            }
            let to_send =
                self.task.get().keys_to_send(keys, self.force.get(), self.waits_ended_by.get());
            to_send.into_iter().map(Selected::of).collect()
        })
    }

    /// The identity of the key that you are about to decide, unless there are several.
    fn only_key(self) -> Option<String> {
        let is_decision = self.task.get_untracked() != Task::Keep;
        self.keys.with_untracked(|keys| match keys.as_slice() {
            [key] if is_decision => Some(key.identity.clone()),
            _ => None,
        })
    }

    /// Fetches the doubts, if the dialog decides a single key: lists do not include them. A failure
    /// is ignored, because the server refuses a change with doubts, and names them then.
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

    /// The HTTP status that a resolve is about to record, or `None` for any other task. Doubts
    /// depend on it.
    fn status(self) -> Option<u16> {
        if self.task.get() != Task::Decide(KeyAction::Resolve) {
            return None;
        }

        let proposed = self.proposal.with(|proposal| proposal.as_ref()?.status);
        // A half-typed status counts as 200, so that the doubts against a success stay visible.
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
            _ => "selected keys".to_owned(),
        });
        self.task.get().phrase(Some(&object))
    }
}

/// The dialog, which is on every page.
#[component]
pub(crate) fn ActionDialog(app: App) -> impl IntoView {
    let acting = app.acting;
    on_change(move || acting.open.get(), move || leave_deleted_key(app));

    view! {
        <Dialog open=acting.open busy=acting.busy title=move || acting.title()>
            <Content app />
        </Dialog>
    }
}

/// Goes to the list of keys if the dialog has deleted the key whose page is open.
fn leave_deleted_key(app: App) {
    let Route::Key(identity) = app.location.get_untracked().route else { return };
    let has_deleted_key = |result: &Operated| {
        result.identity == identity && result.outcome == OperationOutcome::Forgotten
    };
    if app.acting.results.with_untracked(|results| results.iter().any(has_deleted_key)) {
        app.go(&Route::InFlight, "");
    }
}

/// The form, and then the results.
#[component]
fn Content(app: App) -> impl IntoView {
    let acting = app.acting;
    fields::keep_across_sign_in(app, acting.reason, "latchkey-reason");
    let has_ended = Memo::new(move |_| !acting.results.with(Vec::is_empty));

    live(move || {
        if has_ended.get() {
            view! { <DialogResults app /> }.into_any()
        } else {
            view! { <ActionForm app task=acting.task.get() /> }.into_any()
        }
    })
}
