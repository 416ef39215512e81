//! The form of the dashboard's dialog that changes keys: the preview, the fields, and the button
//! that sends it.
//!
//! An operator can release a key (let a retry run), resolve it (record its result), delete it, or
//! keep it longer. A *doubt* is the server's warning that the change may be unsafe.

use latchkey_api::keys::KeySummary;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::operations::Proposal;
use leptos::prelude::*;

use super::overrides::OverrideFields;
use super::preview::{ForceCheckbox, LeftOut, SelectedGroups};
use super::supplied::ResultFields;
use super::waits::EndedWaits;
use super::{keep, preview, send};
use crate::app::App;
use crate::app::widgets::dialog::CloseButton;
use crate::app::widgets::fields;
use crate::app::widgets::fields::ReasonField;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::{ChangeFailureAlert, Notice};
use crate::logic::actions::{Task, barred_from, may_run_twice};
use crate::logic::words::Tone;

/// The form for the keys that the dialog was opened for.
#[component]
pub(super) fn ActionForm(
    app: App,
    /// What to do to the keys. A remedy can change it, which draws a new form.
    task: Task,
) -> impl IntoView {
    let acting = app.acting;
    let keys = acting.keys.get_untracked();

    let (fields, suggestions) = match task {
        Task::Decide(action) => (decision_fields(app, action, &keys), &fields::REASONS[..]),
        Task::Keep => (keep::fields(&keys, acting.days), &["Still checking"][..]),
    };
    let running = preview::running(&keys);
    let force = match task {
        Task::Decide(action @ (KeyAction::Release | KeyAction::Resolve)) if running > 0 => {
            Some(view! { <ForceCheckbox action running force=acting.force /> })
        }
        Task::Decide(_) | Task::Keep => None,
    };

    let is_risky = is_risky(task, &keys);
    let button_class = move || {
        let has_doubts = acting.overrides.with(|all| !all.against(acting.status()).is_empty());
        if is_risky || has_doubts { "danger" } else { "primary" }
    };
    let is_selection = acting.is_selection();
    // A single key's group has the warning about its earlier attempt.
    let shows_groups = is_selection || keys.iter().any(|key| key.earlier_unknown);
    let to_send = Memo::new(move |_| acting.keys_to_send().len());
    let button_text = move || {
        if acting.busy.get() {
            "Working\u{2026}".to_owned()
        } else if is_selection {
            task.selection_button(to_send.get())
        } else {
            task.phrase(None)
        }
    };

    // You get here to read a proposal, even if you cannot approve it.
    let why_barred = match task {
        Task::Decide(action) => app.me().and_then(|me| barred_from(action, &me)),
        Task::Keep => None,
    };
    let is_barred = why_barred.is_some();
    let barred = why_barred.map(
        |detail| view! { <Notice tone=Tone::Bad title="You can't make this change" detail /> },
    );

    let is_disabled =
        move || is_barred || acting.busy.get() || to_send.get() == 0 || !acting.is_complete();
    let on_submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        if !untrack(is_disabled) {
            send::submit(app);
        }
    };

    let alert =
        move || acting.failure.get().map(|failure| view! { <ChangeFailureAlert failure /> });

    view! {
        <form on:submit=on_submit>
            {barred}
            {shows_groups.then(|| view! { <SelectedGroups app /> })}
            {fields}
            <LeftOut app to_send />
            <EndedWaits app to_send />
            <ReasonField reason=acting.reason list_id="reasons" suggestions />
            {force}
            {live(alert)}
            <div class="buttons">
                <CloseButton open=acting.open busy=acting.busy text="Cancel" />
                <button type="submit" class=button_class disabled=is_disabled>
                    {live(button_text)}
                </button>
            </div>
        </form>
    }
}

/// Whether `task` may record a success for a request that never ran, or let a request run twice.
fn is_risky(task: Task, keys: &[KeySummary]) -> bool {
    let Task::Decide(action) = task else { return false };

    let mut states = keys.iter().filter_map(|key| key.state.known());
    states.any(|state| action.may_record_unpaid(state)) || may_run_twice(action, keys)
}

/// What `action` will do, its result, and what speaks against it.
fn decision_fields(app: App, action: KeyAction, keys: &[KeySummary]) -> AnyView {
    let acting = app.acting;
    let result = if let Some(proposal) = acting.proposal.get_untracked() {
        let response = proposed_response(&proposal);
        Some(view! { <p class="why">{proposal.sentence()}</p>{response} }.into_any())
    } else if action == KeyAction::Resolve {
        Some(view! { <ResultFields supplied=acting.supplied title="Result" /> }.into_any())
    } else {
        None
    };

    view! { {preview::preview(action, keys)}{result}<OverrideFields app /> }.into_any()
}

/// The response that another operator has proposed, if there is one.
pub(crate) fn proposed_response(proposal: &Proposal) -> Option<AnyView> {
    proposal.response_text().map(|text| view! { <pre tabindex="0">{text}</pre> }.into_any())
}
