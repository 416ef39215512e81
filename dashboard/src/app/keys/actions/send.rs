//! Submits the dialog that changes keys to the admin API: either one key with the safety warnings
//! (doubts) that the operator overrides, or a selection of keys.
//!
//! Each is a single request, so closing the tab never leaves a selection half done.

use latchkey_api::keys::KeyDetail;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::doubts::{Doubt, DoubtKind};
use latchkey_api::keys::operations::{
    BULK_MAX, BulkOperated, BulkRelease, BulkResolve, Forget, Operated, Proposal, Release, Resolve,
    Selected, SuppliedResponse,
};
use latchkey_api::keys::retention::BulkKeep;
use latchkey_api::selections::{SelectionChange, StartSelection};
use latchkey_api::settlements::Settlement;
use leptos::ev;
use leptos::prelude::*;

use super::{Acting, keep};
use crate::app::App;
use crate::app::browser::send_once::send_once;
use crate::app::browser::{dom, fetch};
use crate::logic::actions::Task;
use crate::logic::route::Route;
use crate::logic::words;

/// What you entered.
struct Change {
    task: Task,
    reason: String,
    force: bool,
    /// For `resolve`: the status and the response to record.
    status: u16,
    response: Option<SuppliedResponse>,
    /// For `keep`.
    days: u32,
}

/// Changes the keys, and shows the results.
pub(super) fn submit(app: App) {
    send_once(app.acting.busy, send_and_show(app));
}

async fn send_and_show(app: App) {
    let acting = app.acting;
    acting.failure.set(None);
    acting.has_met_new_doubt.set(false);

    let leaving = window_event_listener(ev::beforeunload, |event| event.prevent_default());
    let escape = window_event_listener(ev::keydown, move |event| {
        if event.key() == "Escape" {
            // Browsers close a dialog on the second Esc, whatever the dialog says.
            event.prevent_default();
        }
    });

    let response = send(acting).await;
    leaving.remove();
    escape.remove();
    show_response(app, response);
}

/// Shows the results or the failure, and makes pages reload if any key may have changed.
fn show_response(app: App, response: fetch::ApiResult<Vec<Operated>>) {
    let acting = app.acting;
    let (results, failure) = match response {
        Ok(results) => (results, None),
        Err(failure) => (Vec::new(), Some(failure)),
    };

    let has_started = acting.started.with_untracked(Option::is_some);
    let is_unknown = failure.as_ref().is_some_and(|failure| failure.leaves_change_unknown());
    if has_started || !results.is_empty() || is_unknown {
        acting.done.update(|done| *done += 1);
    }

    if let Some(failure) = &failure {
        app.check_session(failure);
    }
    acting.failure.set(failure.filter(|failure| !failure.is_signed_out()));

    let is_over_list = app.location.with_untracked(|location| location.route == Route::InFlight);
    if has_started || (is_over_list && !results.is_empty()) {
        acting.open.set(false);
    }

    if !results.is_empty() {
        app.announce(words::sentence(&results));
        acting.results.set(results);
    }
}

/// Sends the change, and returns each key's result. There are none if a doubt has stopped the
/// change of a single key, or if the server changes a large selection in the background.
async fn send(acting: Acting) -> fetch::ApiResult<Vec<Operated>> {
    let change = Change::from_form(acting);
    let keys = untrack(|| acting.keys_to_send());

    if let Task::Decide(action) = change.task
        && !untrack(|| acting.is_selection())
        && let [key] = keys.as_slice()
    {
        let result = decide_one_key(acting, &change, action, key).await?;
        return Ok(result.into_iter().collect());
    }

    if keys.len() > BULK_MAX
        && let Some(in_background) = change.in_background()
    {
        let start = StartSelection { keys, reason: change.reason, change: in_background };
        let started: Settlement = fetch::upload("/settlements/selection", &start).await?;
        acting.started.set(Some(started.id));
        return Ok(Vec::new());
    }

    change.send_several(&keys).await
}

/// Releases, resolves or deletes `key`. Returns `None` if there is a doubt that you have not
/// ticked. The form then stays, and shows that doubt.
async fn decide_one_key(
    acting: Acting,
    change: &Change,
    action: KeyAction,
    key: &Selected,
) -> fetch::ApiResult<Option<Operated>> {
    let status = untrack(|| acting.status());

    let overrides_a_doubt = ticked_kinds(acting, status).is_some_and(|kinds| !kinds.is_empty());
    if overrides_a_doubt {
        // The request overrides doubts by their kind, so a tick for one payment would also cover a
        // second payment that you have not seen. Read the doubts again: a new doubt gets an empty
        // checkbox, and stops the request.
        let detail: KeyDetail = fetch::get(&format!("/keys/{}", key.identity)).await?;
        add_checkboxes(acting, status, detail.doubts.against(status));
    }

    if let Some(despite) = ticked_kinds(acting, status) {
        let result = change.send_one(action, key, despite).await?;
        if result.doubts.is_empty() {
            return Ok(Some(result));
        }
        add_checkboxes(acting, status, &result.doubts);
    }

    acting.has_met_new_doubt.set(true);
    request_animation_frame(|| dom::focus("overrides"));
    Ok(None)
}

/// The kinds of the doubts against the decision, which records `status` if it is a resolve. `None`
/// while a doubt's checkbox is not ticked, and empty if there is no doubt.
fn ticked_kinds(acting: Acting, status: Option<u16>) -> Option<Vec<DoubtKind>> {
    acting.overrides.with_untracked(|overrides| overrides.despite(status))
}

fn add_checkboxes(acting: Acting, status: Option<u16>, doubts: &[Doubt]) {
    acting.overrides.update(|overrides| overrides.add_late(status, doubts));
}

// === impl Change ===

impl Change {
    fn from_form(acting: Acting) -> Self {
        // An approval records the proposed result, not what is in the fields.
        let (status, response) = match acting.proposal.get_untracked() {
            Some(Proposal { status: Some(status), response, .. }) => (status, response),
            _ => acting.supplied.result(),
        };

        Self {
            task: acting.task.get_untracked(),
            reason: acting.reason.get_untracked().trim().to_owned(),
            force: acting.force.get_untracked(),
            status,
            response,
            days: keep::valid_days(&acting.days.get_untracked()).unwrap_or_default(),
        }
    }

    /// The change as a background job of the server. `None` for a delete, which lists do not offer
    /// for a selection.
    fn in_background(&self) -> Option<SelectionChange> {
        let force = self.force;
        match self.task {
            Task::Decide(KeyAction::Release) => Some(SelectionChange::Release { force }),
            Task::Decide(KeyAction::Resolve) => {
                let status = self.status;
                let response = self.response.clone();
                Some(SelectionChange::Resolve { force, status, response })
            }
            Task::Decide(KeyAction::Delete) => None,
            Task::Keep => Some(SelectionChange::Keep { days: self.days }),
        }
    }

    /// Applies the change to `keys`, and overrides no doubt: the server skips keys that have one.
    async fn send_several(&self, keys: &[Selected]) -> fetch::ApiResult<Vec<Operated>> {
        let keys = keys.to_vec();
        let reason = self.reason.clone();
        let force = self.force;

        let operated: BulkOperated = match self.task {
            Task::Decide(KeyAction::Release) => {
                fetch::post(
                    "/keys/release",
                    &BulkRelease { keys, reason, force, despite: Vec::new() },
                )
                .await?
            }
            Task::Decide(KeyAction::Resolve) => {
                let status = self.status;
                let response = self.response.clone();
                let body =
                    BulkResolve { keys, reason, force, status, response, despite: Vec::new() };
                fetch::post("/keys/resolve", &body).await?
            }
            Task::Decide(KeyAction::Delete) => {
                let mut results = Vec::new();
                for key in &keys {
                    results.push(self.send_one(KeyAction::Delete, key, Vec::new()).await?);
                }
                BulkOperated { results }
            }
            Task::Keep => {
                fetch::post("/keys/keep", &BulkKeep { keys, reason, days: self.days }).await?
            }
        };
        Ok(operated.results)
    }

    /// Applies `action` to `key`, and overrides the kinds of doubts in `despite`.
    async fn send_one(
        &self,
        action: KeyAction,
        key: &Selected,
        despite: Vec<DoubtKind>,
    ) -> fetch::ApiResult<Operated> {
        let path = format!("/keys/{}/{}", key.identity, action.name());
        let seen = key.seen;
        let proposal = key.proposal.clone();
        let reason = self.reason.clone();
        let force = self.force;

        match action {
            KeyAction::Release => {
                fetch::post(&path, &Release { seen, proposal, reason, force, despite }).await
            }
            KeyAction::Resolve => {
                let status = self.status;
                let response = self.response.clone();
                let body = Resolve { seen, proposal, reason, force, status, response, despite };
                fetch::post(&path, &body).await
            }
            KeyAction::Delete => {
                fetch::post(&path, &Forget { seen, proposal, reason, despite }).await
            }
        }
    }
}
