//! Reads the entries of the collections that came with 0.4.0. `recorder/filling.py` has written them.

use std::sync::{Arc, Mutex};

use anyhow::ensure;
use axum::{Json, Router};
use latchkey_state::Collection;
use latchkey_tests::client::Request;
use latchkey_tests::wait::until;
use serde_json::{Value, json};

use super::get;
use super::past::{Past, has};
use crate::site::Site;

/// The rule of the dump's forged event, but with room for only one such key.
pub(super) fn rule_for_events() -> Value {
    json!({
        "name": "events",
        "paths": ["/events"],
        "source": "stripe-events",
        "client": { "fixed": "stripe" },
        "stranger_keys_max": 1,
    })
}

/// What a server posts to its `notify_url`.
pub(super) struct Notifications {
    /// The line for the server's settings.
    pub(super) setting: String,
    messages: Arc<Mutex<Vec<Value>>>,
}

impl Notifications {
    pub(super) async fn receive() -> anyhow::Result<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let setting = format!("notify_url = \"http://{}/\"", listener.local_addr()?);
        let messages = Arc::<Mutex<Vec<Value>>>::default();
        let received = Arc::clone(&messages);
        let note = async move |Json(message): Json<Value>| received.lock().unwrap().push(message);
        tokio::spawn(axum::serve(listener, Router::new().fallback(note)).into_future());
        Ok(Self { setting, messages })
    }

    async fn first_of(&self, kind: &str) -> anyhow::Result<Value> {
        until(kind, async || {
            Ok(self.messages.lock().unwrap().iter().find(|it| it["type"] == kind).cloned())
        })
        .await
    }
}

impl Past {
    pub(super) fn has_newer_collections(&self) -> bool {
        let collections = self.dump.about["collections"].as_array().unwrap();
        collections.contains(&json!(Collection::Labels as u8))
    }

    /// Call this before a retry adds a duplicate, or lists a waiting key again.
    pub(super) async fn reads_newer_collections(
        &self,
        site: &Site<'_>,
        notifications: &Notifications,
    ) -> anyhow::Result<()> {
        let duplicate = |rule| json!({ "rule": rule, "cause": "unknown_outcome" });
        let waiting = |name| json!({ "key": self.key(name), "state": "retryable" });
        let expiry = json!({ "action": "expire", "expired_key": { "rule": "expiring" } });
        for (path, expected) in [
            ("duplicates", json!({ "entries": [duplicate("orders"), duplicate("budgeted")] })),
            // Only their pointers in `waiting` and `unconfirmed` lead to these keys.
            ("keys", json!({ "keys": [waiting("later"), waiting("failed-once")] })),
            // The note in `expired` is empty once the audit log has its entry.
            ("audit", json!({ "entries": [expiry] })),
        ] {
            has(&get(site, &self.dump.about["operator"], path).await?, &expected)?;
        }

        // Only the label's history leads to the other key.
        let doubted = self.latchkey(site, &format!("keys show {}", self.key("doubted")))?;
        has(&doubted["doubts"], &json!({ "release": [{ "kind": "other_key_succeeded" }] }))?;

        let asked = self.latchkey(site, &format!("keys show {}", self.key("asked")))?;
        let answer = json!({ "answer": "not_done", "is_trial": true });
        has(&asked["questions"], &json!({ "answers": [answer] }))?;

        // The release has told people of the first duplicate. Before 0.6.0, it noted that in a row that is not read.
        let new = if self.has_a_shop() { 1 } else { 2 };
        // Since 0.6.0, the list also has the key and the order that ran twice in observe mode.
        let observed = if self.has_a_shop() { 2 } else { 0 };
        let message = notifications.first_of("latchkey.suspected_duplicates").await?;
        has(&message["data"], &json!({ "new": new + observed, "total": 2 + observed }))?;

        self.drops_its_forged_event(site).await
    }

    /// Only the queue in `strangers` says which key is the oldest.
    async fn drops_its_forged_event(&self, site: &Site<'_>) -> anyhow::Result<()> {
        let forged = self.latchkey(site, &format!("keys show {}", self.key("forged")))?;
        let page = format!("/api/v1/keys/{}", forged["identity"].as_str().unwrap());
        let refused = site.send(&Request::post("/events").json(&json!({ "id": "new" }))).await?;
        ensure!(refused.status == 404, "the service has not refused the event: {refused}");
        let request = Request::new(hyper::Method::GET, &page).header("host", "localhost");
        let request = request.header("authorization", format!("Bearer {}", self.text("operator")));
        until("the older event is dropped", async || {
            Ok((request.send(site.stage.admin()).await?.status == 404).then_some(()))
        })
        .await
    }
}
