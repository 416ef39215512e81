//! Sends seeded traffic in two rounds, and notes each response in the book.
//!
//! Each round has all stories, under random rules and clients. The second round also continues keys
//! of the first, so that one key has requests at different times.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use fastrand::Rng;
use hyper::Method;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{Act, check_status, pay};
use latchkey_tests::wait::until;
use serde_json::{Value, json};

use super::book::{Book, CLIENTS, Decision, Got, Key, Line, RULES, now_s};
use crate::stand::Visit;

/// The header that names the client.
pub(super) const CLIENT_HEADER: &str = "x-customer";

/// How often a round has each story. The pages' tables have 20 rows, which must be enough.
const REPEATS: usize = 4;

/// The finest span of the statistics.
const SPAN_S: u64 = 10;

const THROTTLED_ONCE: &str = "/flaky?status=429&times=1";
const CRASHES_ONCE: &str = "/flaky?status=500&times=1";

pub(super) struct Traffic<'a> {
    act: &'a Act<'a>,
    visit: &'a Visit,
    /// A viewer's token.
    token: &'a str,
    gateways: Vec<SocketAddr>,
    random: Rng,
    book: Book,
    /// The longest `Retry-After` so far ends before this time, in s.
    may_retry_at_s: u64,
}

fn request(key: &Key, behaviour: &str) -> Request {
    pay(&format!("/{}{behaviour}", key.rule), &key.name).header(CLIENT_HEADER, key.client)
}

/// The sum of the member `name` of each object in `list`.
fn sum(list: &Value, name: &str) -> usize {
    let numbers = list.as_array().into_iter().flatten().filter_map(|item| item[name].as_u64());
    numbers.sum::<u64>() as usize
}

impl<'a> Traffic<'a> {
    pub(super) fn new(
        act: &'a Act<'a>,
        visit: &'a Visit,
        token: &'a str,
        gateways: Vec<SocketAddr>,
        seed: u64,
    ) -> Self {
        let (random, book) = (Rng::with_seed(seed), Book::default());
        Self { act, visit, token, gateways, random, book, may_retry_at_s: 0 }
    }

    /// Sends all traffic, and returns once the first server knows of it.
    pub(super) async fn send(mut self) -> anyhow::Result<Book> {
        let start_s = (now_s() - 1) / SPAN_S * SPAN_S;
        self.tell_stories().await?;
        self.wait_for_statistics().await?;

        let middle_s = (now_s() + 1).max(self.may_retry_at_s).next_multiple_of(SPAN_S);
        until("the next span has begun", async || {
            // The servers' estimates of the store's clock can be a little behind ours.
            let start = Duration::from_secs(middle_s) + Duration::from_millis(500);
            Ok((UNIX_EPOCH.elapsed()? >= start).then_some(()))
        })
        .await?;

        self.continue_keys().await?;
        self.tell_stories().await?;
        self.wait_for_statistics().await?;
        self.wait_for_lists().await?;

        let end_s = (now_s() + 1).next_multiple_of(SPAN_S);
        self.book.rounds = vec![start_s..middle_s, middle_s..end_s];
        Ok(self.book)
    }

    async fn tell_stories(&mut self) -> anyhow::Result<()> {
        for _ in 0..REPEATS {
            let key = self.new_key();
            self.pay(&key, "", Got::Paid).await?;
            for _ in 0..self.random.usize(0..4) {
                self.pay(&key, "", Got::Replayed).await?;
            }

            let key = self.new_key();
            self.pay(&key, "", Got::Paid).await?;
            self.reuse(&key).await?;

            for (behaviour, got) in [
                ("/answer?status=402", Got::Declined),
                (THROTTLED_ONCE, Got::Throttled),
                (CRASHES_ONCE, Got::Crashed),
            ] {
                let key = self.new_key();
                self.pay(&key, behaviour, got).await?;
            }

            self.overlap().await?;
            self.miss().await?;
        }
        Ok(())
    }

    /// Reuses the first round's reused key again, and retries most of its failed requests.
    async fn continue_keys(&mut self) -> anyhow::Result<()> {
        let keys_that = |got: Got| {
            let lines = self.book.lines.iter().filter(|line| line.got == got);
            Vec::from_iter(lines.map(|line| line.key.clone()))
        };
        let (reused, throttled, crashed) =
            (keys_that(Got::KeyReused), keys_that(Got::Throttled), keys_that(Got::Crashed));

        self.reuse(&reused[0]).await?;
        for key in &throttled[1..] {
            self.pay(key, THROTTLED_ONCE, Got::PaidOnRetry).await?;
        }
        self.release("anna", &crashed[1..3]).await?;
        self.release("ben", &crashed[3..]).await?;
        for key in &crashed[1..] {
            self.pay(key, CRASHES_ONCE, Got::PaidOnRetry).await?;
        }
        Ok(())
    }

    fn new_key(&mut self) -> Key {
        Key {
            name: format!("invoice{:06}", self.random.u32(..1_000_000)),
            rule: RULES[self.random.usize(..RULES.len())],
            client: CLIENTS[self.random.usize(..CLIENTS.len())],
        }
    }

    /// Takes turns, so that the seed gives the same stories for any number of gateways.
    fn gateway(&self) -> SocketAddr {
        self.gateways[self.book.lines.len() % self.gateways.len()]
    }

    async fn pay(&mut self, key: &Key, behaviour: &str, got: Got) -> anyhow::Result<()> {
        self.expect(key, &request(key, behaviour), got).await
    }

    /// Sends `request`, checks that its client `got` this, and writes that into the book.
    async fn expect(&mut self, key: &Key, request: &Request, got: Got) -> anyhow::Result<()> {
        let status = match got {
            Got::Paid | Got::PaidOnRetry | Got::Replayed => 201,
            Got::Declined => 402,
            Got::Throttled => 429,
            Got::Crashed => 500,
            Got::StillRunning => 409,
            Got::KeyReused => 422,
        };
        let response = request.send(self.gateway()).await?;
        check_status(&response, status).with_context(|| format!("{key:?} must get {got:?}"))?;
        ensure!(response.is_replayed() == (got == Got::Replayed), "{key:?} got {response}");

        let pause = response.retry_after().unwrap_or(Duration::ZERO);
        self.may_retry_at_s = self.may_retry_at_s.max(now_s() + pause.as_secs() + 1);
        self.book.lines.push(Line { key: key.clone(), got, at_s: now_s() });
        Ok(())
    }

    /// Sends other payments with a key that has paid.
    async fn reuse(&mut self, key: &Key) -> anyhow::Result<()> {
        let other =
            request(key, "").bytes(json!({ "amount": 1, "reference": key.name }).to_string());
        for _ in 0..self.random.usize(1..4) {
            self.expect(key, &other, Got::KeyReused).await?;
        }
        Ok(())
    }

    /// Retries a payment while it runs.
    async fn overlap(&mut self) -> anyhow::Result<()> {
        let key = self.new_key();
        let (slow, gateway) = (request(&key, "/on-approval"), self.gateway());
        let first = tokio::spawn(async move { slow.send(gateway).await });
        self.act.stage.wait_for_executions(&key.name, 1).await?;

        for _ in 0..self.random.usize(1..4) {
            self.pay(&key, "/on-approval", Got::StillRunning).await?;
        }

        self.act.stage.approve(&key.name).await?;
        check_status(&first.await??, 201)?;
        self.book.lines.push(Line { key, got: Got::Paid, at_s: now_s() });
        Ok(())
    }

    /// Sends a request with a method that its rule does not guard.
    async fn miss(&mut self) -> anyhow::Result<()> {
        let Key { rule, .. } = self.new_key();
        Request::new(Method::PUT, &format!("/{rule}/7")).send(self.gateway()).await?;
        self.book.misses.push(rule);
        Ok(())
    }

    async fn release(&mut self, operator: &'static str, keys: &[Key]) -> anyhow::Result<()> {
        let create = ["token", "create", "--name", operator, "--role", "operator"];
        let token = self.act.stage.latchkey(&create)?;
        let names = Vec::from_iter(keys.iter().map(|key| (key.client, key.name.as_str())));
        self.visit.release(self.act, token.trim(), &names, "not in the provider's list").await?;
        self.book.decisions.push(Decision { operator, keys: keys.to_vec() });
        Ok(())
    }

    async fn get(&self, path: &str) -> anyhow::Result<Value> {
        self.visit.api(self.act, self.token, path, None).await
    }

    /// Gateways report what clients got some seconds later, and it counts at that time.
    async fn wait_for_statistics(&self) -> anyhow::Result<()> {
        until("the gateways have reported all requests", async || {
            let wholes = self.get("/statistics?by=total&spans=false").await?["wholes"].take();
            let results = &wholes[0]["results"];
            let guarded =
                results.as_object().into_iter().flatten().filter(|(name, _)| *name != "unmatched");
            let reported: u64 = guarded.filter_map(|(_, number)| number.as_u64()).sum();
            ensure!(
                reported as usize == self.book.lines.len(),
                "{} sent: {wholes}",
                self.book.lines.len()
            );
            Ok(Some(()))
        })
        .await
    }

    /// Servers write their lists in the background too.
    async fn wait_for_lists(&self) -> anyhow::Result<()> {
        let rejected = self.book.lines.iter().filter(|line| line.got.error().is_some()).count();
        let released: usize = self.book.decisions.iter().map(|decision| decision.keys.len()).sum();

        until("the servers have written their lists", async || {
            let keys = self.get("/conflicts").await?["keys"].take();
            ensure!(sum(&keys, "conflicts") + sum(&keys, "mismatches") == rejected, "{keys}");
            let misses = self.get("/status").await?["misses"].take();
            ensure!(sum(&misses, "requests") == self.book.misses.len(), "{misses}");
            let entries = self.get("/duplicates?after_release=true").await?["entries"].take();
            ensure!(entries.as_array().map(Vec::len) == Some(released), "{entries}");
            Ok(Some(()))
        })
        .await
    }
}
