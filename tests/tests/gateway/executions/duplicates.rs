//! Many duplicates of many keys, through two gateways on one store.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, bail, ensure};
use latchkey_harness::sizes::size;
use latchkey_tests::client::{Request, Response};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use serde_json::json;
use tokio::task::JoinSet;

const COPIES: usize = 20;
/// The number of concurrent clients.
const IN_FLIGHT: usize = 64;

fn request(key: usize) -> Request {
    let name = name(key);
    Request::post("/payments").key(&name).json(&json!({
        "amount": 1 + key, "currency": "EUR", "reference": name,
    }))
}

fn name(key: usize) -> String {
    format!("duplicate-{key}")
}

/// Every copy of every key once, in an order that looks random and is the same in every run.
fn shuffled() -> Vec<usize> {
    let mut order: Vec<usize> =
        (0..key_count() * COPIES).map(|number| number % key_count()).collect();
    fastrand::Rng::with_seed(1).shuffle(&mut order);
    order
}

async fn send_all(stage: &Stage) -> anyhow::Result<Vec<(usize, Response)>> {
    let gateways: Vec<_> = stage.gateways().iter().map(|gateway| gateway.address()).collect();
    let mut responses = Vec::with_capacity(key_count() * COPIES);
    let mut in_flight = JoinSet::new();
    for (number, key) in shuffled().into_iter().enumerate() {
        if in_flight.len() == IN_FLIGHT {
            responses.push(in_flight.join_next().await.context("none in flight")???);
        }
        let gateway = gateways[number % gateways.len()];
        in_flight
            .spawn(async move { Ok::<_, anyhow::Error>((key, request(key).send(gateway).await?)) });
    }
    while let Some(response) = in_flight.join_next().await {
        responses.push(response??);
    }
    Ok(responses)
}

fn check(responses: &[(usize, Response)]) -> anyhow::Result<()> {
    ensure!(responses.len() == key_count() * COPIES, "{} responses", responses.len());
    let mut executed = BTreeMap::new();
    for (key, response) in responses {
        match (response.status, response.is_replayed(), response.problem().as_deref()) {
            (201, false, None) => {
                let earlier = executed.insert(key, &response.body);
                ensure!(earlier.is_none(), "key {key} has two first responses");
            }
            (201, true, None) | (409, false, Some("idempotency-request-in-progress")) => {}
            _ => bail!("a copy of key {key} got {response}: {:?}", response.body),
        }
    }
    ensure!(executed.len() == key_count(), "{} keys have a first response", executed.len());
    for (key, response) in responses.iter().filter(|(_, response)| response.status == 201) {
        ensure!(executed[key] == &response.body, "a replay of key {key} has another body");
    }
    Ok(())
}

async fn twenty_duplicates_of_each_key_execute_once(stage: &mut Stage) -> anyhow::Result<()> {
    check(&send_all(stage).await?)?;
    let executions = stage.all_executions().await?;
    ensure!(executions.len() == key_count(), "{} executions", executions.len());
    let keys: BTreeSet<_> = executions.iter().map(|execution| &execution.key).collect();
    ensure!(keys.len() == key_count(), "{} derived keys", keys.len());
    // Rejected duplicates get the response on their next retry, at either gateway.
    for key in 0..key_count() {
        for gateway in stage.gateways() {
            let response = request(key).send(gateway.address()).await?;
            ensure!(response.status == 201 && response.is_replayed(), "key {key}: {response}");
        }
    }
    ensure!(stage.all_executions().await?.len() == key_count(), "a retry has executed");
    ensure!(stage.counted("suspected_duplicates").await? == 0, "a duplicate is suspected");
    Ok(())
}

const fn two_gateways(store: StoreKind) -> Options {
    Options { gateways: 2, ..Options::on(store) }
}

fn key_count() -> usize {
    size(50, 200)
}

/// A busy machine must not look like a store that is down.
#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn patient(setup: &mut Setup) -> anyhow::Result<()> {
    setup.filter["state"]["timeout_ms"] = 3000.into();
    for rule in ["payments", "orders", "direct"] {
        setup.rule(rule)["lease_ms"] = 30_000.into();
    }
    Ok(())
}

/// Envoy's router executes the payments.
fn attached(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["execute"] = json!({ "mode": "attached" });
    patient(setup)
}

#[tokio::test(flavor = "multi_thread")]
async fn twenty_duplicates_of_each_key_execute_once_on_sqlite() {
    let options = two_gateways(StoreKind::Sqlite);
    Stage::prove_with(options, patient, twenty_duplicates_of_each_key_execute_once).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn twenty_duplicates_of_each_key_execute_once_on_redis() {
    let options = two_gateways(StoreKind::Redis);
    Stage::prove_with(options, patient, twenty_duplicates_of_each_key_execute_once).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn twenty_duplicates_of_each_key_execute_once_through_the_router_on_sqlite() {
    let options = two_gateways(StoreKind::Sqlite);
    Stage::prove_with(options, attached, twenty_duplicates_of_each_key_execute_once).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn twenty_duplicates_of_each_key_execute_once_through_the_router_on_redis() {
    let options = two_gateways(StoreKind::Redis);
    Stage::prove_with(options, attached, twenty_duplicates_of_each_key_execute_once).await;
}
