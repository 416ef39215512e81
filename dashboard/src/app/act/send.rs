//! Sends what you entered, a part of the keys at a time.

use latchkey_api::actions::KeyAction;
use latchkey_api::operations::{
    BULK_MAX, BulkOperated, BulkRelease, BulkResolve, Forget, Operated, Selected, SuppliedResponse,
};
use leptos::ev;
use leptos::prelude::*;

use super::super::{dom, fetch};
use super::{Form, ended};

/// How often a part of many keys is sent, and the pause in between.
const TRIES: u32 = 5;
const TRY_AGAIN_MS: i32 = 1_000;

/// What you entered, which holds for all parts.
struct Change {
    action: KeyAction,
    reason: String,
    force: bool,
    /// For `resolve`.
    result: (u16, Option<SuppliedResponse>),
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
                app.say(ended::sentence(&results));
                it.results.set(results);
            }
        });
    }

    /// Adds to `results` until a part fails, or you stop it.
    async fn send(self, results: &mut Vec<Operated>) -> fetch::ApiResult<()> {
        let it = self.app.acting;
        let change = Change {
            action: it.action.get_untracked(),
            reason: it.reason.get_untracked().trim().to_owned(),
            force: it.force.get_untracked(),
            result: (it.proposal.get_untracked().and_then(|it| Some((it.status?, it.response))))
                .unwrap_or_else(|| it.supplied.result()),
        };
        let keys: Vec<_> = it.keys.with_untracked(|keys| keys.iter().map(Selected::of).collect());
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
}

// === impl Change ===

impl Change {
    /// Sends a part again if the store was away for a moment and nothing was changed.
    async fn send_until_certain(
        &self,
        part: &[Selected],
        tries: u32,
    ) -> fetch::ApiResult<Vec<Operated>> {
        let mut answer = self.send(part).await;
        for _ in 1..tries {
            match &answer {
                Err(failure) if failure.may_pass() && !failure.leaves_change_unknown() => {
                    dom::sleep(TRY_AGAIN_MS).await;
                    answer = self.send(part).await;
                }
                _ => break,
            }
        }
        answer
    }

    async fn send(&self, keys: &[Selected]) -> fetch::ApiResult<Vec<Operated>> {
        let (keys, reason, force) = (keys.to_vec(), self.reason.clone(), self.force);
        let operated: BulkOperated = match self.action {
            KeyAction::Release => {
                fetch::post("/keys/release", &BulkRelease { keys, reason, force }).await?
            }
            KeyAction::Resolve => {
                let (status, response) = self.result.clone();
                let body = BulkResolve { keys, reason, force, status, response };
                fetch::post("/keys/resolve", &body).await?
            }
            KeyAction::Delete => {
                let mut results = Vec::new();
                for Selected { identity, seen } in keys {
                    let path = format!("/keys/{identity}/{}", KeyAction::Delete.name());
                    let body = Forget { seen, reason: reason.clone(), despite: Vec::new() };
                    results.push(fetch::post(&path, &body).await?);
                }
                BulkOperated { results }
            }
        };
        Ok(operated.results)
    }
}
