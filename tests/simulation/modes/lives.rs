//! The life of an order: payments in both modes, reopening, operators' decisions, deletes, losses and restores.
//!
//! A new key must run exactly if no earlier key may have paid, as far as the store can know.

use fastrand::Rng;
use latchkey_core::data_loss::joined;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{OnAmbiguous, Record};
use latchkey_state::transfer::set_record;
use latchkey_state::{Change, Collection, Entry, Kept, Name, Store as _, Value as Stored, Write};
use serde_json::{Value, json};

use super::{OBSERVING, Payment, Shop};
use crate::chosen_seeds;
use crate::plan::{MS, Plan, SECOND, one_of};
use Effect::{MayHavePaid, Nothing, Paid, Pending};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Nothing,
    MayHavePaid,
    Pending,
    Paid,
}

/// The service's answers to one key, and what `docs/shops.md` says that they mean.
const TRIES: [(&[&str], Effect); 24] = [
    (&["200 Paid"], Paid),
    (&["200 Redirect"], Pending),
    (&["200 Refused"], Nothing),
    (&["200 Error"], MayHavePaid),
    (&["201"], Paid),
    (&["302 succeeded"], Paid),
    (&["307 /payments/7", "201"], Paid),
    (&["202"], Pending),
    (&["200 pending"], Pending),
    (&["429", "202"], Pending),
    (&["402"], Nothing),
    (&["422"], Nothing),
    (&["200 declined"], Nothing),
    (&["419"], Nothing),
    (&["503 not_done"], Nothing),
    (&["308 /payments/", "422"], Nothing),
    (&["503 retryable", "402"], Nothing),
    (&["503 retryable"], MayHavePaid),
    (&["503 retryable", "422"], MayHavePaid),
    (&["503 retryable", "500 not_done"], MayHavePaid),
    (&["307 /payments/7", "405"], MayHavePaid),
    (&["302 /account"], MayHavePaid),
    (&["409"], MayHavePaid),
    (&["500"], MayHavePaid),
];

/// Each try by the key that the service got.
type Tries = Vec<(String, Effect)>;

struct Life<'a> {
    shop: &'a mut Shop,
    random: &'a mut Rng,
    order: String,
    /// The tries that stop the order.
    stopping: Tries,
    /// What the store has lost.
    backup: Option<(Identity, Record, Tries)>,
    has_been_enforced: bool,
    story: Vec<String>,
}

impl Life<'_> {
    fn is_completed(&self) -> bool {
        self.stopping.iter().any(|(_, effect)| matches!(effect, Paid | Pending))
    }

    async fn find(&self) -> Option<Value> {
        let found = self
            .shop
            .api("/keys/find", Some(json!({"text": self.order, "client": self.order})))
            .await;
        let summary = found["keys"].get(0).cloned();
        assert!(summary.is_some() || self.stopping.is_empty(), "not found: {:#?}", self.story);
        summary
    }

    async fn pay(&mut self, is_observed: bool) {
        let ((answers, effect), card) = (one_of(self.random, TRIES), self.story.len());
        self.story.push(format!("key-{card} would get {answers:?}. Observed: {is_observed}"));
        self.has_been_enforced |= !is_observed;
        let error = if self.is_completed() {
            "idempotency-order-completed"
        } else {
            "idempotency-outcome-unknown"
        };
        let expected = (!is_observed && !self.stopping.is_empty()).then_some(error);
        let mut path = "/payments";
        for answer in answers {
            let (order, key) = (self.order.clone(), Some(format!("{}-key-{card}", self.order)));
            let gateway = self.random.usize(..2) + if is_observed { OBSERVING } else { 0 };
            self.shop
                .send(gateway, Payment { order, key, card, path, answer, duration_us: MS })
                .await;
            self.shop.pass(SECOND).await;
            assert_eq!(
                self.shop.sent.last().unwrap().code().as_deref(),
                expected,
                "{:#?}",
                self.story
            );
            path = answer.split(' ').find(|location| location.starts_with('/')).unwrap_or(path);
        }
        self.shop.deliver_reports(self.random).await;
        let Some(upstream_key) = self.shop.sent.last().unwrap().upstream_key.clone() else {
            assert!(
                self.is_completed() || self.find().await.unwrap()["stuck"] == true,
                "{:#?}",
                self.story
            );
            return;
        };
        if self.is_completed() && matches!(effect, Paid | Pending) {
            let listed = self.shop.api(&format!("/duplicates?search={upstream_key}"), None).await;
            assert_eq!(listed["entries"][0]["cause"], "order_paid_twice", "{:#?}", self.story);
        }
        self.stopping.extend((effect != Nothing).then_some((upstream_key, effect)));
    }

    /// A pending payment fails, and the service says so twice.
    async fn reopen(&mut self) {
        let Some(place) = self.stopping.iter().position(|(_, effect)| *effect == Pending) else {
            return;
        };
        let call =
            json!({"upstream_key": self.stopping.remove(place).0, "reason": "3-D Secure failed"});
        self.story.push(format!("reopen {call}"));
        for expected in ["reopened", "already_reopened"] {
            assert_eq!(
                self.shop.api("/orders/reopen", Some(call.clone())).await["outcome"],
                expected,
                "{:#?}",
                self.story
            );
        }
    }

    async fn change(&mut self, summary: &Value, action: &str, mut call: Value) -> Value {
        self.story.push(format!("{action} {} {call}", summary["upstream_key"]));
        (call["seen"], call["reason"]) =
            (json!({"fence": summary["fence"], "revision": summary["revision"]}), json!("checked"));
        let path = format!("/keys/{}/{action}", summary["identity"].as_str().unwrap());
        self.shop.api(&path, Some(call)).await["outcome"].take()
    }

    async fn decide(&mut self) {
        let Some(stuck) = self.find().await.filter(|summary| summary["stuck"] == true) else {
            return;
        };
        assert!(self.has_been_enforced, "an observed attempt needs somebody: {:#?}", self.story);
        let place = self.stopping.iter().position(|(key, _)| stuck["upstream_key"] == *key);
        let (key, _) = self
            .stopping
            .remove(place.unwrap_or_else(|| panic!("stuck without cause: {:#?}", self.story)));
        let (action, call, expected) = match self.random.u8(..4) {
            0 => {
                self.stopping.push((key, Paid));
                ("resolve", json!({"status": 201}), "resolved")
            }
            1 => ("resolve", json!({"status": 402}), "resolved"),
            _ => ("release", json!({}), "released"),
        };
        assert_eq!(self.change(&stuck, action, call).await, expected, "{:#?}", self.story);
    }

    async fn delete(&mut self) {
        let Some(summary) = self.find().await.filter(|summary| summary["state"] == "completed")
        else {
            return;
        };
        self.shop.pass(5 * SECOND).await;
        let mut outcome = self.change(&summary, "forget", json!({})).await;
        if self.is_completed() {
            assert_eq!(outcome, "refused", "{:#?}", self.story);
            outcome = self.change(&summary, "forget", json!({"despite": ["order_paid"]})).await;
        }
        assert_eq!(outcome, "forgotten", "{:#?}", self.story);
        self.stopping.clear();
    }

    async fn lose_or_restore(&mut self) {
        let driver = &self.shop.server.driver;
        let (Identity(name), change) =
            if let Some((identity, backup, mut stopping)) = self.backup.take() {
                self.stopping.append(&mut stopping);
                let present = driver.get(identity).await.unwrap();
                let restored =
                    present.map_or(backup.clone(), |present| joined(&backup, &present).unwrap());
                let mut entry = Entry {
                    collection: Collection::Records,
                    name: Name(identity.0),
                    value: Stored::new(Vec::new()),
                    kept: Kept::Listed,
                };
                set_record(&mut entry, restored);
                (identity, Change::Put(entry.value, entry.kept))
            } else {
                let Some(summary) = self.find().await else { return };
                let identity = Identity::from_hex(summary["identity"].as_str().unwrap()).unwrap();
                let Some(backup) = driver.get(identity).await.unwrap() else { return };
                self.backup = Some((identity, backup, std::mem::take(&mut self.stopping)));
                (identity, Change::Delete)
            };
        self.story.push(if self.backup.is_some() { "loss" } else { "restore" }.to_owned());
        let present =
            self.shop.store.look_up(Collection::Records, vec![Name(name)]).await.unwrap().pop();
        let write =
            Write { change, ..Write::check(Name(name), present.map(|(_, value)| value.version)) };
        self.shop.store.swap(Collection::Records, vec![write]).await.remove(0).unwrap();
        self.shop.pass(2 * SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_key_runs_exactly_if_no_earlier_key_may_have_paid() {
    for seed in chosen_seeds().unwrap_or(0..6) {
        let mut random = Rng::with_seed(seed);
        let plan = Plan {
            policy: OnAmbiguous::Hold,
            once_per: true,
            waits: false,
            conditions: true,
            ..Plan::draw(&mut random)
        };
        let mut shop = Shop::open_with(plan, &json!({"on_store_loss": "continue"})).await;
        for order in 10..30 {
            let (order, story) = (format!("order-{order}"), vec![format!("seed {seed}")]);
            let mut life = Life {
                shop: &mut shop,
                random: &mut random,
                order,
                stopping: Vec::new(),
                backup: None,
                has_been_enforced: false,
                story,
            };
            for _ in 0..16 {
                match life.random.u8(..12) {
                    0..4 => life.pay(false).await,
                    4..6 => life.pay(true).await,
                    6 | 7 => life.reopen().await,
                    8 | 9 => life.decide().await,
                    10 => life.delete().await,
                    _ => life.lose_or_restore().await,
                }
            }
            life.pay(false).await;
        }
    }
}
