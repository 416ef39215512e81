//! Thousands of requests that one worker has to respond to in the same moment, while another
//! client's payments run there.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use latchkey_tests::client::{Client, Request, Response};
use latchkey_tests::scenario::{
    Act, Later, Narrator, check_problem, check_replay, check_status, pay,
};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// Some 300 responses in one turn overflow the stack of Envoy's V8.
const CROWD: usize = 2_000;

/// How many payments of another client run meanwhile.
const OTHERS: usize = 10;

const STATE_TIMEOUT: Duration = Duration::from_secs(3);

/// A claim is tried three times.
const CLAIM_TIMEOUT: Duration = STATE_TIMEOUT.saturating_mul(3);

/// The other client's payments run during a whole test, also on a busy machine.
const PAYMENT_TIMEOUT_MS: u64 = 120_000;

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn one_worker(setup: &mut Setup) -> anyhow::Result<()> {
    setup.workers = 1;
    setup.filter["limits"] = json!({ "waiters_max": CROWD });
    setup.filter["state"]["timeout_ms"] = json!(STATE_TIMEOUT.as_millis());
    for rule in ["payments", "orders", "direct"] {
        setup.rule(rule)["lease_ms"] = json!(10 * STATE_TIMEOUT.as_millis());
    }
    setup.rule("payments")["execute"]["timeout_ms"] = json!(PAYMENT_TIMEOUT_MS);
    setup.rule("payments")["on_conflict"] = json!({ "wait": { "timeout_ms": 60_000 } });
    Ok(())
}

async fn on_one_worker(store: StoreKind, step: impl AsyncFn(&mut Act<'_>) -> anyhow::Result<()>) {
    let options = Options { chaos: true, ..Options::on(store) };
    let act = async |stage: &mut Stage| step(&mut Act::new(stage, &Narrator)).await;
    Stage::prove_with(options, one_worker, act).await;
}

/// Payments of another client, which end when they are approved.
async fn others_run(act: &Act<'_>) -> anyhow::Result<Vec<(String, Later)>> {
    let mut running = Vec::new();
    for number in 0..OTHERS {
        let name = format!("other-{number}");
        let request = pay("/payments/on-approval", &name).client(Client::Globex);
        let later = act.send_for_later(&request);
        act.begun(&name, 1).await?;
        running.push((name, later));
    }
    Ok(running)
}

async fn others_are_paid_once(act: &Act<'_>, running: Vec<(String, Later)>) -> anyhow::Result<()> {
    for (name, later) in running {
        act.stage.approve(&name).await?;
        check_status(&act.get(later).await?, 201).with_context(|| name.clone())?;
        act.executed(&name, 1).await?;
    }
    Ok(())
}

/// Sends them all, each on a connection of its own.
fn send(
    requests: impl Iterator<Item = Request>,
    act: &Act<'_>,
) -> JoinSet<anyhow::Result<Response>> {
    let to = act.gateway();
    requests.map(|request| async move { request.send(to).await }).collect()
}

async fn counts(act: &Act<'_>, statistic: &str, wanted: usize) -> anyhow::Result<()> {
    let name = format!("wasmcustom.latchkey_{statistic}");
    until(&format!("{statistic} is {wanted}"), async || {
        let count = act.stage.first_gateway().statistic(&name).await?;
        Ok((count >= wanted as u64).then_some(()))
    })
    .await
}

async fn a_crowd_waits_for_one_response(act: &mut Act<'_>) -> anyhow::Result<()> {
    let others = others_run(act).await?;
    let name = "crowd";
    let request = pay("/payments/on-approval", name);
    let first = act.send_for_later(&request);
    act.begun(name, 1).await?;
    let mut crowd = send(std::iter::repeat_n(request, CROWD), act);
    counts(act, "waits", CROWD).await?;
    act.stage.approve(name).await?;
    let first = act.get(first).await?;
    check_status(&first, 201)?;
    while let Some(duplicate) = crowd.join_next().await {
        check_replay(&first, &duplicate??)?;
    }
    act.executed(name, 1).await?;
    others_are_paid_once(act, others).await
}

async fn a_crowd_of_claims_times_out(act: &mut Act<'_>) -> anyhow::Result<()> {
    let others = others_run(act).await?;
    act.stage.chaos().hold();
    let requests = (0..CROWD).map(|number| pay("/payments", &format!("late-{number}")));
    let mut crowd = send(requests, act);
    counts(act, "executions_in_flight", CROWD + OTHERS).await?;
    // When Envoy goes on, all claims have the same deadline, and it has one turn to answer them.
    act.stage.first_gateway().process().freeze()?;
    tokio::time::sleep(CLAIM_TIMEOUT).await;
    act.stage.first_gateway().process().thaw()?;
    let mut refused = 0;
    while let Some(response) = crowd.join_next().await {
        // The gateway has been late itself, so it need not blame the server.
        let response = response??;
        check_problem(&response, 503, "idempotency-state-unavailable")
            .or_else(|_| check_problem(&response, 503, "idempotency-gateway-overloaded"))?;
        refused += 1;
    }
    ensure!(refused == CROWD, "{refused} of {CROWD} got a response");
    act.stage.chaos().pass();
    others_are_paid_once(act, others).await
}

#[tokio::test(flavor = "multi_thread")]
async fn two_thousand_duplicates_that_wait_get_their_response() {
    on_one_worker(StoreKind::Sqlite, a_crowd_waits_for_one_response).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_thousand_claims_that_time_out_together_get_a_response() {
    on_one_worker(StoreKind::Sqlite, a_crowd_of_claims_times_out).await;
}

/// Sends 999,000 of a million bytes on each of 600 connections. Half of 128 MiB has room for 67.
async fn a_client_finishes_no_body(act: &mut Act<'_>) -> anyhow::Result<()> {
    let heap = async || act.stage.first_gateway().statistic("server.memory_allocated").await;
    let head = "POST /payments HTTP/1.1\r\nhost: a\r\nx-api-key: globex-demo-key\r\n\
                idempotency-key: half\r\ncontent-length: 1000000\r\n\r\n";
    let (bytes, mut connections) = ([head.as_bytes(), &vec![b'a'; 999_000]].concat(), Vec::new());
    for _ in 0..600 {
        let mut connection = TcpStream::connect(act.gateway()).await?;
        let _may_be_closed = connection.write_all(&bytes).await;
        connections.push(connection);
    }
    counts(act, "overloads", 600 - 70).await?;
    until("Envoy holds less than 200 MB", async || Ok((heap().await? < 200_000_000).then_some(())))
        .await?;
    let large =
        |name, client| pay("/payments/document", name).client(client).bytes(vec![b'a'; 999_000]);
    check_status(&act.send(&large("other", Client::Acme)).await?, 201)?;
    drop(connections);
    until("the client has its share again", async || {
        Ok((act.send(&large("later", Client::Globex)).await?.status == 201).then_some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_bodies_take_only_their_clients_share() {
    on_one_worker(StoreKind::Sqlite, a_client_finishes_no_body).await;
}
