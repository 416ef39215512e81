//! One of two servers behind one address loses its store.
//!
//! A proxy stands for a Kubernetes Service. It leads new connections to the healthy server, but the
//! gateway's open connections stay with the other one.

use anyhow::Context as _;
use hyper::Method;
use latchkey_tests::chaos::ChaosProxy;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{check_replay, check_status, pay};
use latchkey_tests::stage::{Options, Setup, Side, Stage, StoreKind};
use latchkey_tests::wait::until;
use tokio::task::JoinSet;

/// Enough at once that the gateway opens several connections.
const PAYMENTS: usize = 12;

async fn pay_and_retry_at_once(stage: &Stage, name: &str) -> anyhow::Result<()> {
    let mut clients = JoinSet::new();
    for number in 0..PAYMENTS {
        let (request, gateway) = (pay("/direct", &format!("{name}-{number}")), stage.gateway());
        clients.spawn(async move {
            let first = request.send(gateway).await?;
            check_status(&first, 201)?;
            check_replay(&first, &request.send(gateway).await?)
        });
    }
    clients.join_all().await.into_iter().collect()
}

async fn payments_go_on(uses_stream: bool, lose_store: fn(&ChaosProxy)) {
    let options = Options { chaos: true, durable: false, ..Options::on(StoreKind::Postgres) };
    let change = |setup: &mut Setup| {
        setup.filter["state"]["stream"] = uses_stream.into();
        // For busy machines. The stage's leases allow no more.
        setup.filter["state"]["timeout_ms"] = 800.into();
        Ok(())
    };
    Stage::prove_with(options, change, async |stage| {
        let store = stage.store().context("no Postgres")?.address();
        let url = format!("postgres://postgres@{store}/postgres?sslmode=disable");
        let healthy = Side::start(stage, "healthy", &url, |_| Ok(())).await?;
        pay_and_retry_at_once(stage, "before").await?;

        stage.chaos().lead_to(healthy.server.address());
        lose_store(stage.store_chaos().context("no proxy before Postgres")?);
        pay_and_retry_at_once(stage, "at-once").await?;
        until("the server is not ready", async || {
            let ready = Request::new(Method::GET, "/readyz").send(stage.server.address()).await?;
            Ok((ready.status == 503).then_some(()))
        })
        .await?;
        pay_and_retry_at_once(stage, "later").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_whose_store_refuses_connections_costs_no_payment() {
    payments_go_on(false, ChaosProxy::break_off).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_whose_store_is_silent_costs_no_payment() {
    payments_go_on(false, ChaosProxy::hold).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_leave_a_server_whose_store_is_silent() {
    payments_go_on(true, ChaosProxy::hold).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_leave_a_server_whose_store_refuses_connections() {
    payments_go_on(true, ChaosProxy::break_off).await;
}
