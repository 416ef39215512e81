//! Network links with high latency or low bandwidth, and links that silently drop all traffic.

use anyhow::{Context as _, ensure};
use futures_util::future::{join_all, try_join_all};
use latchkey_harness::redis::RedisServer;
use latchkey_tests::chaos::{ChaosProxy, Line};
use latchkey_tests::client::Request;
use latchkey_tests::far::{Far, payments};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::wait::until;

const SLOW: Line = Line { round_trip_ms: 2, jitter_percent: 0, mbit_per_s: Some(10) };

async fn start(
    store: StoreKind,
    round_trip_ms: u64,
    change: fn(&mut Setup),
) -> anyhow::Result<Far> {
    // The pool has only two connections to the store, so that even a slow test machine can saturate it.
    let mut far = Far::start(Options::on(store), 2, change).await?;
    far.store_link.set_line(Line { round_trip_ms, ..Line::default() });
    far.restart_server().await?;
    Ok(far)
}

/// Waits for three seconds in which no payment gets an error.
async fn payments_pass(far: &Far) -> anyhow::Result<()> {
    let wave = async || {
        let refused = far.send(&payments("/direct", 60), 20).await.refused;
        ensure!(refused == 0, "{refused} of 60 got an error");
        Ok(Some(()))
    };
    until("payments pass", wave).await.with_context(|| far.side.server.log_end())
}

#[tokio::test(flavor = "multi_thread")]
async fn payments_pass_after_a_rush_on_a_far_postgres() -> anyhow::Result<()> {
    let far = start(StoreKind::Postgres, 90, |setup| setup.workers = 16).await?;
    far.send(&payments("/direct", 400), 100).await;
    payments_pass(&far).await
}

#[tokio::test(flavor = "multi_thread")]
async fn payments_pass_after_all_connections_to_postgres_went_mute() -> anyhow::Result<()> {
    let far = start(StoreKind::Postgres, 10, |_| ()).await?;
    far.send(&payments("/direct", 50), 1000).await;
    far.store_link.mute();
    payments_pass(&far).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_that_waited_for_a_new_connection_to_redis_does_not_end_it() -> anyhow::Result<()> {
    let redis = RedisServer::start(&[]).await;
    let link = ChaosProxy::start(([127, 0, 0, 1], redis.port).into()).await?;
    let url = format!("redis://{}?timeout_ms=3900", link.address());
    let driver = latchkey_state::open(&url.parse().map_err(anyhow::Error::msg)?).await?;
    // Connecting takes three round trips, so the call that waits for it misses its answer.
    link.set_line(Line { round_trip_ms: 1000, ..Line::default() });
    for _outage in 0..2 {
        link.mute();
        let mut calls = 0;
        let answered = async || {
            calls += 1;
            Ok(Some(driver.ping().await?))
        };
        until("Redis answers", answered).await?;
        ensure!(calls <= 3, "call {calls} was the first with an answer");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_run_and_do_not_hold_up_other_payments() -> anyhow::Result<()> {
    for store in [StoreKind::Redis, StoreKind::Postgres] {
        let far = start(store, 200, |_| ()).await?;
        let retry = async |request: &Request| while request.send(far.gateway).await.is_ok() {};
        let failing = payments("/orders/flaky?status=503&times=1000", 8);
        let others = async {
            let retried =
                async || Ok(far.stage.all_executions().await?.into_iter().nth(3 * failing.len()));
            until("retries run", retried).await?;
            payments_pass(&far).await
        };
        tokio::select! {
            passed = others => passed?,
            _ = join_all(failing.iter().map(&retry)) => anyhow::bail!("the gateway is gone"),
        }
    }
    Ok(())
}

/// Makes five payments with responses of 1 MB, and waits until their statuses are stored.
async fn pay_large(far: &Far) -> anyhow::Result<()> {
    let reference = fastrand::u64(..).to_string();
    let path = format!("/direct/answer?status=201&bytes=1000000&reference={reference}");
    let large: Vec<_> =
        (0..5).map(|n| Request::post(&path).key(&format!("{reference}-{n}"))).collect();
    let ends = async |request: &Request| {
        let ended = async || {
            let response = request.send(far.gateway).await?;
            Ok(response.problem().filter(|it| it == "idempotency-replay-unavailable"))
        };
        until("the outcome is stored", ended).await
    };
    tokio::try_join!(try_join_all(large.iter().map(&ends)), payments_pass(far))?;
    ensure!(far.stage.executions(&reference).await?.len() == large.len());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn large_responses_give_way_on_a_slow_line_and_are_stored_by_their_status()
-> anyhow::Result<()> {
    let far = start(StoreKind::Redis, 0, |_| ()).await?;
    for link in [&far.side.link, &far.store_link] {
        link.set_line(SLOW);
        pay_large(&far).await?;
        link.set_line(Line::default());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_gateways_timeout_also_counts_for_the_store() -> anyhow::Result<()> {
    let patient = |setup: &mut Setup| {
        setup.filter["state"]["timeout_ms"] = 3000.into();
        setup.rule("direct")["lease_ms"] = 18_000.into();
        setup.filter["rules"] = vec![setup.rule("direct").take()].into();
    };
    let far = start(StoreKind::Redis, 0, patient).await?;
    far.store_link.set_line(Line { round_trip_ms: 450, ..Line::default() });
    payments_pass(&far).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_names_the_time_limits_that_are_too_short_for_its_link() -> anyhow::Result<()> {
    let far = start(StoreKind::Redis, 250, |_| ()).await?;
    let named =
        async || Ok(far.side.server.log()?.find("set `state.timeout_ms` of the gateways to"));
    until("the server names them", named).await.map(drop)
}
