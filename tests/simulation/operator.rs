//! The operator on call. They look at the ledger at that moment, do what the key's page offers or upload a
//! true file, and never override a doubt.

use std::time::{Duration, UNIX_EPOCH};

use latchkey_core::record::OnAmbiguous;
use latchkey_settlements::encode_file;
use serde_json::{Value, json};

use crate::judge::Promise;
use crate::ledger::Booking;
use crate::plan::{EPOCH_US, SECOND};
use crate::service::receipt;
use crate::world::{Event, World};

const REASON: &str = "checked with the provider";

pub(crate) enum OperatorEvent {
    /// The operator looks at the list of stuck keys.
    Visit,
    /// A server carries out the file that has lines about these keys.
    Settle(Vec<(usize, Booking)>),
}

impl World {
    pub(crate) async fn operator_event(&mut self, event: OperatorEvent) {
        match (event, self.reliable_server()) {
            (event, None) => self.after(SECOND, Event::Operator(event)),
            (OperatorEvent::Settle(lines), Some(server)) => self.settle(server, &lines).await,
            (OperatorEvent::Visit, Some(server)) => {
                self.visit(server).await;
                let pause_max_us = if self.has_faults() { 30 * SECOND } else { 150 * SECOND };
                let pause_us = self.random.u64(5 * SECOND..pause_max_us);
                self.after(pause_us, Event::Operator(OperatorEvent::Visit));
            }
        }
    }

    pub(crate) fn reliable_server(&mut self) -> Option<usize> {
        let first = self.random.usize(..2);
        [first, 1 - first].into_iter().find(|at| self.servers[*at].link.is_reliable())
    }

    pub(crate) async fn get(&self, server: usize, path: &str) -> Value {
        self.servers[server].api(&self.operator_token, path, None).await
    }

    pub(crate) async fn post(&self, server: usize, path: &str, body: Value) -> Value {
        self.servers[server].api(&self.operator_token, path, Some(body)).await
    }

    async fn visit(&mut self, server: usize) {
        // An impatient operator does not wait for the service's answers.
        let is_impatient = self.plan.policy == OnAmbiguous::Ask && self.chance(30);
        let list = self
            .get(server, if is_impatient { "/keys?asking=true" } else { "/keys?stuck=true" })
            .await;
        let mut summaries: Vec<&Value> = list["keys"].as_array().unwrap().iter().collect();
        summaries.sort_by_key(|summary| summary["request_id"].as_str());

        if self.plan.policy == OnAmbiguous::Ask && !summaries.is_empty() {
            // That makes questions race with the decisions below.
            let identities: Vec<_> = summaries.iter().map(|summary| &summary["identity"]).collect();
            self.post(server, "/keys/ask", json!({"identities": identities})).await;
        }

        let mut lines = Vec::new();
        let prefers_file = self.chance(35);
        for summary in summaries {
            let key = self.ledger.key_named(summary["request_id"].as_str().unwrap());
            self.ledger.note_handled(key, server, self.now_us);
            self.ledger.keys[key].upstream_key =
                summary["upstream_key"].as_str().unwrap().to_owned();
            let order = self.ledger.keys[key].order;
            let is_only_key = self.ledger.keys.iter().filter(|key| key.order == order).count() == 1;
            if self.plan.policy == OnAmbiguous::Ask
                && !is_impatient
                && (is_only_key || self.plan.once_per)
            {
                self.broken(
                    Promise::AskingNeedsNoPerson,
                    key,
                    format!("it is {}", summary["state"]),
                );
            }
            // Only the provider knows how a pending payment ends.
            if self.ledger.has(key, Booking::Pending) {
                continue;
            }
            let booking = [Booking::Charged, Booking::Authorised]
                .into_iter()
                .find(|booking| self.ledger.has(key, *booking))
                .unwrap_or(Booking::Nothing);
            let path = format!("/keys/{}", summary["identity"].as_str().unwrap());
            if prefers_file || !self.decide_on_page(server, key, &path, booking).await {
                lines.push((key, booking));
            }
        }
        if !lines.is_empty() {
            self.upload(server, lines).await;
        }
    }

    /// Returns false if the ledger has a charge, but a doubt speaks against recording it by hand.
    async fn decide_on_page(
        &mut self,
        server: usize,
        key: usize,
        path: &str,
        booking: Booking,
    ) -> bool {
        let page = self.get(server, path).await;
        let is_offered = |decision: &str| page["doubts"][decision].as_array().unwrap().is_empty();
        let seen = json!({"fence": page["fence"], "revision": page["revision"]});
        let mut change = json!({"seen": seen, "reason": REASON});
        let mut resolve = |status: u16, body: &str| {
            change["status"] = json!(status);
            change["response"] = json!({"headers": [], "body": body});
            "resolve"
        };
        let charge =
            self.ledger.attempts_of(key).find(|it| it.booking == Booking::Charged).map(receipt);
        let action = match charge {
            Some(receipt) if is_offered("success") => resolve(201, &receipt),
            Some(_) => return false,
            None if booking == Booking::Authorised => return true,
            None if is_offered("release") && self.chance(85) => "release",
            None if is_offered("failure") => resolve(402, "failed, as an operator has recorded"),
            None => return true,
        };
        let status = change["status"].as_u64();
        let outcome =
            self.post(server, &format!("{path}/{action}"), change).await["outcome"].take();
        self.tell(
            key,
            format!(
                "The ledger says {booking:?}, so the operator tries to {action} the key: {outcome}."
            ),
        );
        let is_order_paid =
            self.ledger.charges_of_order(self.ledger.keys[key].order).next().is_some();
        let noted = &mut self.ledger.keys[key];
        if outcome == "resolved" && status == Some(201) {
            noted.success_stored_at_us.get_or_insert(self.now_us);
        } else if outcome == "resolved" {
            noted.is_failed_for_other_key = is_order_paid;
        }
        true
    }

    /// Exports the provider's records now, and uploads them.
    async fn upload(&mut self, server: usize, lines: Vec<(usize, Booking)>) {
        let mut file = "reference,status,receipt\n".to_owned();
        for (key, booking) in &lines {
            let charge = self.ledger.attempts_of(*key).find(|it| it.booking == Booking::Charged);
            let receipt = charge.map_or_else(|| "authorised".to_owned(), receipt);
            file += &format!("{},{booking:?},{receipt}\n", self.ledger.keys[*key].upstream_key);
        }
        let exported_at = UNIX_EPOCH + Duration::from_micros(EPOCH_US + self.now_us);
        let choices = json!({
            "by": "upstream_key",
            "template": "{reference}",
            "column": "status",
            "paid": ["Charged", "Authorised"],
            "unpaid": ["Nothing"],
            "time_column": "",
            "exported_at": humantime::format_rfc3339_seconds(exported_at).to_string(),
            "response": {"headers": [], "body": "{receipt}"},
        });
        let file = encode_file(file.as_bytes());
        let preview = self
            .post(server, "/settlements/preview", json!({"file": file, "choices": choices}))
            .await;
        if preview["changes"] == 0 {
            return;
        }
        let start = json!({
            "name": "export.csv", "file": file, "choices": preview["choices"], "seen": preview["seen"], "reason": REASON,
        });
        if self.post(server, "/settlements", start).await["state"] == "running" {
            self.within(3 * SECOND, Event::Operator(OperatorEvent::Settle(lines)));
        }
    }

    async fn settle(&mut self, server: usize, lines: &[(usize, Booking)]) {
        let newest = |audit: &Value| audit["entries"][0]["number"].as_u64().unwrap_or(0);
        let before = newest(&self.get(server, "/audit").await);
        let mut worker = self.servers[server].plane.settlement_worker().unwrap();
        while self.get(server, "/settlements").await["settlements"][0]["state"] == "running" {
            worker.run_next_part().await.unwrap();
        }
        let audit = self.get(server, "/audit").await;
        for &(key, booking) in lines {
            let noted = &mut self.ledger.keys[key];
            let Some(entry) = audit["entries"].as_array().unwrap().iter().find(|entry| {
                entry["number"].as_u64() > Some(before)
                    && entry["actor"] == "operator"
                    && entry["key"]["upstream_key"] == noted.upstream_key
                    && entry["outcome"].is_string()
            }) else {
                continue;
            };
            if entry["outcome"] == "resolved" {
                noted.success_stored_at_us.get_or_insert(self.now_us);
                noted.is_paid_by_file = booking == Booking::Authorised;
            }
            self.ledger.note_handled(key, server, self.now_us);
            self.tell(key, format!("The provider's file says {booking:?}: {}.", entry["outcome"]));
        }
    }
}
