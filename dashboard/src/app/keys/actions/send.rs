//! Sends what you entered: one key with the doubts that you override, or many keys a part at a time.

use latchkey_api::keys::KeyDetail;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::doubts::{Doubt, DoubtKind};
use latchkey_api::keys::operations::{
    BULK_MAX, BulkOperated, BulkRelease, BulkResolve, Forget, Operated, Release, Resolve, Selected,
    SuppliedResponse,
};
use latchkey_api::keys::retention::BulkKeep;
use leptos::ev;
use leptos::prelude::*;

use super::{Form, keep};
use crate::app::browser::{dom, fetch};
use crate::logic::actions::Task;
use crate::logic::words;

/// How often a part of many keys is sent, and the pause in between.
const TRIES: u32 = 5;
const TRY_AGAIN_MS: i32 = 1_000;

/// What you entered, which holds for all parts.
struct Change {
    task: Task,
    reason: String,
    force: bool,
    /// For `resolve`.
    result: (u16, Option<SuppliedResponse>),
    /// For `keep`.
    days: u32,
}

// === impl Form ===

impl Form {
    /// Changes the keys that have no result yet, and shows the results.
    pub(super) fn submit(self) {
        let (app, it) = (self.app, self.app.acting);
        let mut results = it.results.get_untracked();
        it.results.set(Vec::new());
        it.progress.set(results.len());
        it.stopping.set(false);
        it.busy.set(true);
        it.wrong.set(None);
        it.has_met_new_doubt.set(false);
        let leaving = window_event_listener(ev::beforeunload, |event| event.prevent_default());
        let escape = window_event_listener(ev::keydown, move |event| {
            if event.key() == "Escape" {
                // Browsers close a dialog on the second Esc, whatever the dialog says.
                event.prevent_default();
                it.stopping.set(true);
            }
        });
        leptos::task::spawn_local(async move {
            let failure = self.send(&mut results).await.err();
            leaving.remove();
            escape.remove();
            it.busy.set(false);
            if !results.is_empty() || failure.as_ref().is_some_and(|it| it.leaves_change_unknown())
            {
                it.done.update(|done| *done += 1);
            }
            if let Some(failure) = &failure {
                app.note(failure);
            }
            it.wrong.set(failure.filter(|it| !it.is_signed_out()));
            if !results.is_empty() {
                app.say(words::sentence(&results));
                it.results.set(results);
            }
        });
    }

    /// Adds to `results` until a part fails, or you stop it.
    async fn send(self, results: &mut Vec<Operated>) -> fetch::ApiResult<()> {
        let it = self.app.acting;
        let change = Change {
            task: it.task.get_untracked(),
            reason: it.reason.get_untracked().trim().to_owned(),
            force: it.force.get_untracked(),
            result: (it.proposal.get_untracked().and_then(|it| Some((it.status?, it.response))))
                .unwrap_or_else(|| it.supplied.result()),
            days: keep::valid_days(&it.days.get_untracked()).unwrap_or_default(),
        };
        let keys: Vec<_> = it.keys.with_untracked(|keys| keys.iter().map(Selected::of).collect());
        if let (Task::Decide(action), [key]) = (change.task, keys.as_slice()) {
            results.extend(self.decide_one_key(&change, action, key).await?);
            return Ok(());
        }
        let tries = if keys.len() > BULK_MAX { TRIES } else { 1 };
        for part in keys.get(results.len()..).unwrap_or_default().chunks(BULK_MAX) {
            results.extend(change.send_until_certain(part, tries).await?);
            it.progress.set(results.len());
            if it.stopping.get_untracked() || !it.open.get_untracked() {
                break;
            }
        }
        Ok(())
    }

    /// Returns no result if there is a doubt that you have not ticked. The form then stays, and shows it.
    async fn decide_one_key(
        self,
        change: &Change,
        action: KeyAction,
        key: &Selected,
    ) -> fetch::ApiResult<Option<Operated>> {
        let acting = self.app.acting;
        let status = untrack(|| acting.status());
        let ticked_kinds = || acting.overrides.with_untracked(|it| it.despite(status));
        let add = |doubts: &[Doubt]| acting.overrides.update(|it| it.add_late(status, doubts));
        if ticked_kinds().is_some_and(|kinds| !kinds.is_empty()) {
            // `despite` has only kinds. It would also override a second payment that you have not seen.
            let detail: KeyDetail = fetch::get(&format!("/keys/{}", key.identity)).await?;
            add(detail.doubts.against(status));
        }
        if let Some(despite) = ticked_kinds() {
            let result = change.send_one(action, key, despite).await?;
            if result.doubts.is_empty() {
                return Ok(Some(result));
            }
            add(&result.doubts);
        }
        acting.has_met_new_doubt.set(true);
        request_animation_frame(|| dom::focus("overrides"));
        Ok(None)
    }
}

// === impl Change ===

impl Change {
    /// Sends a part again if the store was away for a moment and nothing was changed.
    async fn send_until_certain(
        &self,
        part: &[Selected],
        tries: u32,
    ) -> fetch::ApiResult<Vec<Operated>> {
        let mut answer = self.send_part(part).await;
        for _ in 1..tries {
            match &answer {
                Err(failure) if failure.may_pass() && !failure.leaves_change_unknown() => {
                    dom::sleep(TRY_AGAIN_MS).await;
                    answer = self.send_part(part).await;
                }
                _ => break,
            }
        }
        answer
    }

    /// A selection overrides no doubt.
    async fn send_part(&self, keys: &[Selected]) -> fetch::ApiResult<Vec<Operated>> {
        let (keys, reason, force) = (keys.to_vec(), self.reason.clone(), self.force);
        let operated: BulkOperated = match self.task {
            Task::Decide(KeyAction::Release) => {
                fetch::post("/keys/release", &BulkRelease { keys, reason, force }).await?
            }
            Task::Decide(KeyAction::Resolve) => {
                let (status, response) = self.result.clone();
                let body = BulkResolve { keys, reason, force, status, response };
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

    async fn send_one(
        &self,
        action: KeyAction,
        key: &Selected,
        despite: Vec<DoubtKind>,
    ) -> fetch::ApiResult<Operated> {
        let path = format!("/keys/{}/{}", key.identity, action.name());
        let (seen, reason, force) = (key.seen, self.reason.clone(), self.force);
        match action {
            KeyAction::Release => {
                fetch::post(&path, &Release { seen, reason, force, despite }).await
            }
            KeyAction::Resolve => {
                let (status, response) = self.result.clone();
                fetch::post(&path, &Resolve { seen, reason, force, status, response, despite })
                    .await
            }
            KeyAction::Delete => fetch::post(&path, &Forget { seen, reason, despite }).await,
        }
    }
}
