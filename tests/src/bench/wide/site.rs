//! Servers with their stores and gateways. Each starts when a row first needs it.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hyper::Method;
use serde_json::{Value, json};

use super::dashboard::Visitor;
use super::gateway::{Gateway, rule};
use super::traffic::{Payment, Upstream};
use crate::bench::cpu::{CpuTime, ended_children};
use crate::client::{Request, Response};
use crate::stage::{Options, Service, Stage, StoreKind};

/// A store at scale 1 has this many keys of each kind: stuck, resolved by an operator, and with a stored
/// error. Twice as many have succeeded.
pub(super) const KEYS_OF_A_KIND: usize = 500;

/// The input of rows that depend on all of these keys, and of those that depend on the stuck ones.
pub(super) const ALL_KEYS: &str = "2,500/25,000 keys";
pub(super) const STUCK_KEYS: &str = "500/5,000 stuck keys";

/// The most keys that the admin API changes in one call.
const BULK_KEYS_MAX: usize = 200;

/// All that runs.
#[derive(Default)]
pub(super) struct Sites {
    pub(super) visitor: Option<Visitor>,
    running: Vec<Site>,
}

/// A server, its store, a service and gateways.
pub(super) struct Site {
    pub(super) gateways: Vec<Gateway>,
    pub(super) upstream: Upstream,
    pub(super) stage: Stage,
    pub(super) store: StoreKind,
    /// An operator's token.
    pub(super) token: String,
    scale: usize,
    next_number: u32,
}

/// Measures the CPU time of running processes and their children.
pub(super) struct Meter {
    processes: Vec<(&'static str, u32)>,
    running: CpuTime,
    ended: Duration,
}

// === impl Sites ===

impl Sites {
    /// The site whose store is filled to `scale`.
    pub(super) async fn filled(
        &mut self,
        store: StoreKind,
        scale: usize,
    ) -> anyhow::Result<&mut Site> {
        let known = self.running.iter().position(|site| (site.store, site.scale) == (store, scale));
        if let Some(index) = known {
            return Ok(&mut self.running[index]);
        }
        let mut site = Site::start(store, scale).await?;
        site.fill().await.map_err(|error| site.stage.explain(error))?;
        Ok(self.running.push_mut(site))
    }

    /// The site for rows to which the store's content does not matter.
    pub(super) async fn any(&mut self, store: StoreKind) -> anyhow::Result<&mut Site> {
        self.filled(store, 0).await
    }

    /// Ends all that is quick to start again.
    pub(super) fn keep_only_filled(&mut self) {
        self.visitor = None;
        self.running.retain(|site| site.scale > 0);
    }
}

// === impl Site ===

impl Site {
    async fn start(store: StoreKind, scale: usize) -> anyhow::Result<Self> {
        let stage = Stage::start(Options { gateways: 0, durable: false, ..Options::on(store) });
        let stage = stage.await?;
        let (token, upstream) = (stage.token("operator")?, Upstream::start().await?);
        Ok(Self { gateways: vec![], upstream, stage, store, token, scale, next_number: 10_000_000 })
    }

    async fn fill(&mut self) -> anyhow::Result<()> {
        if self.scale > 0 {
            eprintln!("  filling {:?} with {} keys", self.store, 5 * KEYS_OF_A_KIND * self.scale);
        }
        for part in 0..self.scale {
            let client = format!("client-{part}");
            self.pay(&client, 500, KEYS_OF_A_KIND).await?;
            self.change_keys("resolve", &client, KEYS_OF_A_KIND).await?;
            // After a 400, Envoy would close the connection.
            for status in [201, 201, 422, 500] {
                self.pay(&client, status, KEYS_OF_A_KIND).await?;
            }
        }
        Ok(())
    }

    /// Numbers that no request has had.
    pub(super) fn new_numbers(&mut self, count: usize) -> Range<u32> {
        let first = self.next_number;
        self.next_number += count as u32;
        first..self.next_number
    }

    /// The gateway that fills the store.
    pub(super) async fn usual_gateway(&mut self) -> anyhow::Result<Gateway> {
        self.gateway(vec![rule("pay", &json!({ "label": "body:id" }))]).await
    }

    /// Sends payments that the service answers with `status`. Returns their labels.
    pub(super) async fn pay(
        &mut self,
        client: &str,
        status: u16,
        count: usize,
    ) -> anyhow::Result<Vec<String>> {
        let (gateway, numbers) = (self.usual_gateway().await?, self.new_numbers(count));
        let payment = Payment { client: client.to_owned(), status, ..Payment::to("/pay/") };
        payment.send(gateway.address(), numbers.clone(), 50).await?;
        Ok(numbers.map(|number| format!("order-{number}")).collect())
    }

    /// Releases or resolves all stuck keys of `client`, with one list and as few calls as possible.
    pub(super) async fn change_keys(
        &self,
        action: &str,
        client: &str,
        count: usize,
    ) -> anyhow::Result<()> {
        let list = self.get(&format!("/keys?stuck=true&client={client}&limit={count}")).await?;
        let target = |key: &Value| {
            let seen = json!({ "fence": key["fence"], "revision": key["revision"] });
            json!({ "identity": key["identity"], "seen": seen })
        };
        let list = list.json();

        let mut changed = 0;
        for keys in list["keys"].as_array().context("no keys")?.chunks(BULK_KEYS_MAX) {
            let keys: Vec<_> = keys.iter().map(target).collect();
            let mut change = json!({ "keys": keys, "reason": "checked" });
            if action == "resolve" {
                change["status"] = 201.into();
            }
            let request = Request::post(&format!("/api/v1/keys/{action}")).json(&change);
            let answer = self.call(request).await?.json();
            let results = answer["results"].as_array().into_iter().flatten();
            changed += results.filter(|result| result["outcome"] == format!("{action}d")).count();
        }
        ensure!(changed == count, "{action} has changed {changed} of {count} keys");
        Ok(())
    }

    /// The summary of a stuck key.
    pub(super) async fn stuck_key(&self) -> anyhow::Result<Value> {
        Ok(self.get("/keys?stuck=true&limit=1").await?.json()["keys"][0].take())
    }

    /// Reads from the admin API.
    pub(super) async fn get(&self, path: &str) -> anyhow::Result<Response> {
        self.call(Request::new(Method::GET, &format!("/api/v1{path}"))).await
    }

    /// Calls the admin API as the operator.
    pub(super) async fn call(&self, request: Request) -> anyhow::Result<Response> {
        self.call_at(self.stage.admin(), request).await
    }

    pub(super) async fn call_at(
        &self,
        address: SocketAddr,
        request: Request,
    ) -> anyhow::Result<Response> {
        let request = request.header("authorization", format!("Bearer {}", self.token));
        let response = request.clone().header("host", address.to_string()).send(address).await?;
        ensure!(response.status == 200, "{request} got {response}: {:?}", response.body);
        Ok(response)
    }

    /// The processes of the server and its store.
    pub(super) fn backend(&self) -> Vec<u32> {
        std::iter::once(&self.stage.server).chain(self.stage.store()).map(Service::pid).collect()
    }
}

// === impl Meter ===

impl Meter {
    pub(super) fn start(pids: &[u32]) -> Self {
        let processes: Vec<_> = pids.iter().map(|pid| ("", *pid)).collect();
        let ended = pids.iter().copied().map(ended_children).sum();
        Self { running: CpuTime::of(&processes), ended, processes }
    }

    pub(super) fn stop(self) -> Duration {
        let running = CpuTime::of(&self.processes).since(&self.running);
        let running: Duration = running.into_iter().map(|(_, used)| used).sum();
        let ended: Duration = self.processes.iter().map(|(_, pid)| ended_children(*pid)).sum();
        running + ended.saturating_sub(self.ended)
    }
}
