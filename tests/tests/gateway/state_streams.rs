//! Calls to the server over `state.stream`. `LATCHKEY_STREAM=1` runs all other tests over it too.

use std::cell::Cell;

use anyhow::ensure;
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

/// Pays and retries until a round makes no HTTP call.
async fn uses_a_stream(stage: &Stage, name: &str) -> anyhow::Result<()> {
    let number = Cell::new(0);
    until("payments use the stream", async || {
        let before = stage.first_gateway().statistic(REQUESTS).await?;
        for _ in 0..PAYMENTS {
            let key = format!("{name}-{}", number.replace(number.get() + 1));
            let request = pay("/direct", &key);
            let first = request.send(stage.gateway()).await?;
            check_status(&first, 201)?;
            check_replay(&first, &request.send(stage.gateway()).await?)?;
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
