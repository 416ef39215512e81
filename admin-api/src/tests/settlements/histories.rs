//! Random histories of orders, keys, attempts and exports. An operator follows every preview.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use jiff::Timestamp;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::Claim;
use latchkey_core::record::ExecutionId;
use serde_json::json;

use super::super::world::{SECOND_US, World, secret};
use super::requests::{End, request, send, state_of};
use super::{finish, preview, start};

const SEEDS: u64 = 200;
const EVENTS: usize = 40;
const ORDERS: u64 = 5;

/// What the provider knows of an attempt.
struct LedgerAttempt {
    /// Its place in the list of keys.
    key: usize,
    began_at_us: u64,
    /// From then on, exports have its line.
    ended_at_us: u64,
    is_charged: bool,
}

struct Simulation {
    world: World,
    random: fastrand::Rng,
    keys: Vec<Claim>,
    attempts: Vec<LedgerAttempt>,
    /// When the provider made its exports. Each has all attempts that had ended.
    exports_us: Vec<u64>,
    /// What has happened, for the message of a failure.
    story: String,
    resolved: usize,
    released: usize,
}

impl Simulation {
    async fn new(seed: u64) -> Self {
        Self {
            world: World::start().await,
            random: fastrand::Rng::with_seed(seed),
            keys: Vec::new(),
            attempts: Vec::new(),
            exports_us: Vec::new(),
            story: format!("seed {seed}\n"),
            resolved: 0,
            released: 0,
        }
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.random.u64(..limit)
    }

    fn now_us(&self) -> u64 {
        self.world.clock.now().0
    }

    async fn next_event(&mut self) {
        let longest_pause_s = [1, 1, 20, 500][self.below(4) as usize];
        let pause_us = 1 + self.below(longest_pause_s * SECOND_US);
        self.world.clock.advance(pause_us);
        match self.below(10) {
            0..4 => self.send_new_key().await,
            4..7 => self.exports_us.push(self.now_us()),
            _ if self.exports_us.is_empty() || self.attempts.is_empty() => {}
            _ => self.settle().await,
        }
    }

    async fn send_new_key(&mut self) {
        let order = format!("A{}", self.below(ORDERS));
        let mut key = request(&format!("key-{}", self.keys.len()), &order);
        if self.below(4) == 0 {
            key.subject.client = "globex".to_owned();
            key.candidates[0].upstream_key = secret().upstream_key(&Identity::of(&key.subject));
        }
        if self.below(8) == 0 {
            key.subject.rule = "wallets".to_owned();
        }
        // No key expires during a history.
        key.terms.held_ttl = Duration::from_hours(24);
        self.keys.push(key);
        self.attempt(self.keys.len() - 1).await;
    }

    async fn attempt(&mut self, key: usize) {
        let is_charged = self.below(3) == 0;
        let (end, works_us) = match self.below(6) {
            0 => (End::Status(if is_charged { 201 } else { 402 }), 0),
            1 | 2 => (End::TimedOut, self.below(290 * SECOND_US)),
            _ => (End::Lost, 0),
        };
        let execution = u128::from(self.now_us()).to_le_bytes();
        self.keys[key].execution = ExecutionId(execution);
        if !send(&self.world, &self.keys[key], end).await {
            return;
        }
        let began_at_us = self.now_us();
        let subject = &self.keys[key].subject;
        let who = [&subject.key, &subject.label, &subject.client, &subject.rule];
        let at = time(began_at_us);
        writeln!(self.story, "{at} {who:?}: {end:?}, charged {is_charged} after {works_us} µs")
            .unwrap();
        let has_reached_provider = is_charged || self.below(4) > 0;
        if has_reached_provider {
            let ended_at_us = began_at_us + works_us;
            self.attempts.push(LedgerAttempt { key, began_at_us, ended_at_us, is_charged });
        }
    }

    fn export(&self, exported_at_us: u64, time_column: &str) -> String {
        let mut file =
            format!("id,order,reference,merchant,status,{time_column}\nx,x0,x,x,Paid,\n");
        for (number, attempt) in self.attempts.iter().enumerate() {
            if attempt.ended_at_us <= exported_at_us {
                let key = &self.keys[attempt.key];
                let (order, client) = (&key.subject.label, &key.subject.client);
                let upstream_key = &key.candidates[0].upstream_key;
                let status = if attempt.is_charged { "Paid" } else { "Failed" };
                let created = &time(attempt.began_at_us)[..19];
                writeln!(file, "p{number},{order},{upstream_key},{client},{status},{created}")
                    .unwrap();
            }
        }
        file
    }

    /// Settles the latest export or an older one, with any choices that are true.
    async fn settle(&mut self) {
        let age = [0, 0, 1, 3][self.below(4) as usize];
        let exported_at_us = self.exports_us[self.exports_us.len().saturating_sub(1 + age)];
        let time_column = ["Created (UTC)", "Created", "Note"][self.below(3) as usize];
        let file = self.export(exported_at_us, time_column);
        let mut choices = json!({ "template": "{order}", "column": "status", "paid": ["Paid"], "unpaid": ["Failed"] });
        match self.below(3) {
            0 => {
                (choices["by"], choices["template"]) = (json!("upstream_key"), json!("{reference}"))
            }
            1 => choices["client"] = json!("{merchant}"),
            _ => {}
        }
        if self.below(2) == 0 {
            choices["exported_at"] = json!(time(exported_at_us));
        }
        let preview = preview(&self.world, &file, &choices).await;
        if preview["changes"] == 0 {
            return;
        }
        let now = time(self.now_us());
        writeln!(self.story, "{now} settles with {choices}:\n{file}").unwrap();
        start(&self.world, &file, &preview).await;
        finish(&self.world).await;

        let mut changed = BTreeSet::new();
        for row in preview["rows"].as_array().unwrap() {
            if row["action"] == "resolve" || row["action"] == "release" {
                let is_key =
                    |key: &Claim| row["key"]["identity"] == Identity::of(&key.subject).to_hex();
                changed.extend(self.keys.iter().position(is_key));
            }
        }
        for key in changed {
            self.check_and_retry(key).await;
        }
    }

    async fn check_and_retry(&mut self, key: usize) {
        let subject = &self.keys[key].subject;
        let state = state_of(&self.world, &self.keys[key]).await;
        // These include the charges that the provider is still working on.
        let mut charges = self.attempts.iter().filter(|attempt| attempt.is_charged);
        if state == "completed" {
            let has_run = charges.any(|charge| charge.key == key);
            assert!(has_run, "{} never ran, and is called paid.\n{}", subject.key, self.story);
            self.resolved += 1;
        } else if state == "retryable" {
            let is_paid = charges.any(|charge| {
                let other = &self.keys[charge.key].subject;
                other.label == subject.label && other.client == subject.client
            });
            assert!(!is_paid, "The retry of {} would charge twice.\n{}", subject.key, self.story);
            self.released += 1;
            self.world.clock.advance(1);
            self.attempt(key).await;
        }
    }
}

fn time(us: u64) -> String {
    Timestamp::from_microsecond(us.cast_signed()).unwrap().to_string()
}

#[tokio::test(start_paused = true)]
async fn following_every_preview_never_charges_twice_and_never_calls_an_unpaid_request_paid() {
    let (mut resolved, mut released) = (0, 0);
    for seed in 0..SEEDS {
        let mut simulation = Simulation::new(seed).await;
        for _ in 0..EVENTS {
            simulation.next_event().await;
        }
        resolved += simulation.resolved;
        released += simulation.released;
    }
    // A settlement that refuses everything would be safe too.
    assert!(resolved > 200 && released > 100, "{resolved} resolved, {released} released");
}
