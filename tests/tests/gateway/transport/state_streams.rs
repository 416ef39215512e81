//! Calls to the server over `state.stream`. `LATCHKEY_STREAM=1` runs all other tests over it too.

use std::cell::Cell;

use anyhow::ensure;
use latchkey_core::wire::stream::SERVICE;
use latchkey_tests::scenario::{check_replay, check_status, pay};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;

/// Envoy counts a stream as one request.
const REQUESTS: &str = "cluster.latchkey.upstream_rq_total";

const PAYMENTS: u64 = 20;

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn streamed(setup: &mut Setup) -> anyhow::Result<()> {
    (setup.filter["state"]["stream"], setup.workers) = (true.into(), 1);
    Ok(())
}

async fn pay_and_retry(stage: &Stage, key: &str) -> anyhow::Result<()> {
    let request = pay("/direct", key);
    let first = request.send(stage.gateway()).await?;
    check_status(&first, 201)?;
    check_replay(&first, &request.send(stage.gateway()).await?)
}

/// Pays and retries until a round makes no HTTP call.
async fn uses_a_stream(stage: &Stage, name: &str) -> anyhow::Result<()> {
    let number = Cell::new(0);
    until("payments use the stream", async || {
        let before = stage.first_gateway().statistic(REQUESTS).await?;
        for _ in 0..PAYMENTS {
            let key = format!("{name}-{}", number.replace(number.get() + 1));
            pay_and_retry(stage, &key).await?;
        }
        Ok((stage.first_gateway().statistic(REQUESTS).await? == before).then_some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_lets_its_server_stop_and_comes_back_after_a_restart_or_a_crash() {
    Stage::prove_with(Options::on(StoreKind::Sqlite), streamed, async |stage| {
        uses_a_stream(stage, "first").await?;
        stage.server.end().await?;
        ensure!(!stage.server.log()?.contains("were not answered"), "the stream held the server");
        stage.server.start_again().await?;
        uses_a_stream(stage, "restarted").await?;
        stage.server.kill();
        stage.server.start_again().await?;
        uses_a_stream(stage, "killed").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mute_stream_is_replaced() {
    let options = Options { chaos: true, ..Options::on(StoreKind::Sqlite) };
    Stage::prove_with(options, streamed, async |stage| {
        uses_a_stream(stage, "before").await?;
        stage.chaos().hold();
        until("the filter resets the stream", async || {
            let active =
                stage.first_gateway().statistic("cluster.latchkey.upstream_rq_active").await?;
            Ok((active == 0).then_some(()))
        })
        .await?;
        stage.chaos().pass();
        uses_a_stream(stage, "after").await
    })
    .await;
}

/// Calls go through a second proxy, as with a sidecar next to the server. It sends streams to `path`.
fn behind_a_proxy(setup: &mut Setup, path: &str) -> anyhow::Result<()> {
    let routes = format!(
        "- match: {{ prefix: /state/ }}\n  route: {{ cluster: latchkey }}\n\
         - match: {{ prefix: /{SERVICE} }}\n  route: {{ cluster: latchkey, prefix_rewrite: /{path} }}"
    );
    setup.inner.insert_before("- match: { prefix: \"/\" }", &routes)?;
    setup.filter["state"]["cluster"] = "latchkey_execute".into();
    streamed(setup)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_passes_a_proxy() {
    let change = |setup: &mut Setup| behind_a_proxy(setup, SERVICE);
    Stage::prove_with(Options::on(StoreKind::Sqlite), change, async |stage| {
        uses_a_stream(stage, "proxied").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_finds_out_that_a_server_has_no_streams_and_calls_go_on_over_http() {
    let change = |setup: &mut Setup| behind_a_proxy(setup, "unknown");
    Stage::prove_with(Options::on(StoreKind::Sqlite), change, async |stage| {
        let has_warned = || {
            let log = stage.first_gateway().process().log()?;
            anyhow::Ok(log.contains("the server has no streams, so calls use HTTP"))
        };
        // The worker and Envoy's main thread have both greeted the server by then.
        until("a heartbeat", async || Ok((stage.counted("batches").await? > 2).then_some(())))
            .await?;
        ensure!(!has_warned()?, "an idle gateway has opened a stream");
        pay_and_retry(stage, "before").await?;
        until("the filter warns", async || Ok(has_warned()?.then_some(()))).await?;
        pay_and_retry(stage, "after").await
    })
    .await;
}
