//! Many keys pay each order at the same moment, and many tabs each cart, through two gateways with a server each.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, ensure};
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use latchkey_harness::redis::Cluster;
use latchkey_harness::sizes::size;
use latchkey_tests::client::{Request, Response};
use latchkey_tests::payments::carts::{Carts, check_out};
use latchkey_tests::scenario::IN_PROGRESS;
use latchkey_tests::stage::{Options, Setup, Side, Stage, StoreKind};
use serde_json::json;

const KEYS: usize = 10;

/// How many orders are being paid at any moment.
const AT_ONCE: usize = 8;

fn order_count() -> usize {
    size(40, 200)
}

/// One stall of the machine rejects all requests that are running. Many more are a fault.
const REPEATS_MAX: usize = 150;

/// Sends requests through two gateways.
struct Crowd {
    gateways: [SocketAddr; 2],
    repeats: AtomicUsize,
}

impl Crowd {
    /// No gateway waits longer than 3 s for its server, which a busy machine can exceed. The
    /// request was then not sent, and its error says to retry.
    async fn send(&self, request: &Request, sender: usize) -> anyhow::Result<Response> {
        loop {
            let response = request.send(self.gateways[sender % 2]).await?;
            let is_unavailable =
                response.problem().as_deref() == Some("idempotency-state-unavailable");
            if !is_unavailable || self.repeats.fetch_add(1, Ordering::Relaxed) >= REPEATS_MAX {
                return Ok(response);
            }
            tokio::time::sleep(response.retry_after().context("no retry is invited")?).await;
        }
    }
}

async fn pay_with_all_keys(order: usize, crowd: &Crowd) -> anyhow::Result<()> {
    let pay = async |key: usize| {
        // Some keys bring the same request, and some another one.
        let amount = 1200 + key % 3;
        let body =
            json!({ "amount": amount, "currency": "EUR", "reference": format!("order-{order}") });
        let request = Request::post("/direct").key(&format!("key-{order}-{key}")).json(&body);
        crowd.send(&request, key).await
    };
    let mut first_responses = 0;
    for response in try_join_all((0..KEYS).map(pay)).await? {
        match (response.status, response.problem().as_deref()) {
            (201, None) => first_responses += usize::from(!response.is_replayed()),
            (409, Some(IN_PROGRESS | "idempotency-order-completed")) => {}
            _ => anyhow::bail!("order {order} got {response}"),
        }
    }
    ensure!(first_responses == 1, "order {order} got {first_responses} first responses");
    Ok(())
}

/// Of the five tabs of each session, two are double clicks.
async fn check_out_in_five_tabs(carts: &Carts, crowd: &Crowd) -> anyhow::Result<()> {
    let open_tab = async |cart, tab: usize| {
        let response = crowd.send(&check_out(cart, tab % 3), tab).await?;
        ensure!(
            response.json()["request"] == json!({ "cart": cart, "card": tab % 3 }),
            "cart {cart} got {response}"
        );
        Ok(())
    };
    let session = async |cart| try_join_all((0..5).map(|tab| open_tab(cart, tab))).await.map(drop);
    stream::iter(0..100).map(Ok).try_for_each_concurrent(size(AT_ONCE, 25), &session).await?;
    let all = carts.all().await;
    ensure!(
        all.len() == 100 && all.values().all(|cart| (cart.overlaps, cart.charges) == (0, 1)),
        "{all:?}"
    );
    Ok(())
}

/// `url` makes the store's address of the process that the stage has started, if any.
async fn each_order_is_charged_once(kind: StoreKind, url: impl FnOnce(String) -> String) {
    let options = Options { gateways: 0, durable: false, ..Options::on(kind) };
    Stage::prove(options, async |stage| {
        stage.server.kill();
        let url = url(stage.store().map(|store| store.address().to_string()).unwrap_or_default());
        let carts = Carts::start().await?;
        let once = |setup: &mut Setup| {
            setup.rule("direct")["once_per"] = json!("body:reference");
            carts.stand_behind(setup)?;
            setup.be_patient()
        };
        let mut a = Side::start(stage, "a", &url, once).await?;
        let mut b = Side::start(stage, "b", &url, once).await?;
        let gateways = [a.gateway().address(), b.gateway().address()];
        let crowd = Crowd { gateways, repeats: AtomicUsize::new(0) };
        let orders = stream::iter(0..order_count()).map(Ok);
        orders.try_for_each_concurrent(AT_ONCE, |order| pay_with_all_keys(order, &crowd)).await?;

        let mut charges = BTreeMap::<_, usize>::new();
        for execution in stage.all_executions().await? {
            *charges.entry(execution.reference).or_default() += 1;
        }
        ensure!(
            charges.len() == order_count() && charges.values().all(|count| *count == 1),
            "{charges:?}"
        );
        check_out_in_five_tabs(&carts, &crowd).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn crowds_charge_each_order_and_each_cart_once_on_sqlite() {
    each_order_is_charged_once(StoreKind::Sqlite, |_| "sqlite:shared.sqlite".to_owned()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn crowds_charge_each_order_and_each_cart_once_on_postgres() {
    let url = |address| format!("postgres://postgres@{address}/postgres?sslmode=disable");
    each_order_is_charged_once(StoreKind::Postgres, url).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn crowds_charge_each_order_and_each_cart_once_on_redis() {
    each_order_is_charged_once(StoreKind::Redis, |address| format!("redis://{address}")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn crowds_charge_each_order_and_each_cart_once_on_a_redis_cluster() {
    let cluster = Cluster::start(0).await;
    each_order_is_charged_once(StoreKind::Sqlite, |_| cluster.url()).await;
}
