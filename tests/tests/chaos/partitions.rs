//! The primary is cut off from its replicas and replaced, but servers still reach it.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::sizes::size;
use latchkey_tests::stage::{StoreKind, counted};
use latchkey_tests::wait::until;

use crate::fleet::{Fleet, go_on_after_a_loss, stage};
use crate::sentinels::{DOWN_AFTER_MS, Sentinels, cut_off, named};
use crate::split::{postgres_takes_keys, redis_takes_keys};

/// How many payments must run after the failover.
const PAYMENTS_AFTERWARDS: usize = 50;

/// One server keeps its connections through `fail_over`, and the other starts after it. Returns how many
/// payments ran twice. The servers have to warn of `setting` unless it `is_set`, and after the failover unless
/// it `stays_set`.
async fn pay_through(
    url: &str,
    (setting, is_set, stays_set): (&str, bool, bool),
    fail_over: impl AsyncFnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<u64> {
    let holding = (&["/payments", "/direct"][..], 1);
    let mut fleet =
        Fleet::start(stage(StoreKind::Sqlite).await?, [url; 2], holding, go_on_after_a_loss)
            .await?;
    fleet.sides[1].server.end().await?;
    let has_warned = |fleet: &Fleet| anyhow::Ok(fleet.sides[0].server.log()?.contains(setting));
    ensure!(!is_set || !has_warned(&fleet)?, "a warning although {setting} is set");
    let cut = Instant::now();
    fail_over().await?;
    fleet.lossy.push(cut..Instant::now());
    fleet.sides[1].server.start_again().await?;
    if !is_set {
        until("the first server has left the old primary, and counted the loss", async || {
            Ok((counted(fleet.sides[0].metrics, "store_lost").await? > 0).then_some(()))
        })
        .await?;
        fleet.slow_down();
        // Clients go on. If a server went back to the old primary, their payments would run twice.
        tokio::time::sleep(Duration::from_secs(size(5, 60))).await;
    }
    let wanted = fleet.stage.all_executions().await?.len() + PAYMENTS_AFTERWARDS;
    until("payments run again", async || {
        Ok((fleet.stage.all_executions().await?.len() >= wanted).then_some(()))
    })
    .await
    .with_context(|| fleet.logs())?;
    if stays_set {
        ensure!(!has_warned(&fleet)?, "a warning although {setting} is still set");
    } else {
        until("the first server warns", async || Ok(has_warned(&fleet)?.then_some(()))).await?;
    }
    fleet.verdict().await
}

async fn behind_sentinels(settings: &[&str]) -> anyhow::Result<u64> {
    let redis = Sentinels::start(settings).await;
    // Neither a busy machine nor the cut may start the failover before the test is ready for it.
    redis.fail_over_after(1_000 * DOWN_AFTER_MS).await;
    let (master, replica, needs_replica) = (&redis.nodes[0], &redis.nodes[1], !settings.is_empty());
    pay_through(&redis.url(), ("min-replicas-to-write", needs_replica, needs_replica), async || {
        ensure!(named(&redis.sentinels[0]).await == master.port, "the master has changed");
        cut_off(master, true).await;
        if needs_replica {
            let refusal = async || Ok(master.info("errorstats").await.find("NOREPLICAS"));
            until("the old master refuses a write", refusal).await?;
        } else {
            redis_takes_keys(master, replica).await?;
        }
        redis.fail_over_after(DOWN_AFTER_MS).await;
        until("another master", async || {
            Ok((named(&redis.sentinels[0]).await != master.port).then_some(()))
        })
        .await
    })
    .await
}

async fn on_postgres(is_synchronous: bool) -> anyhow::Result<u64> {
    let primary = PostgresServer::start();
    primary.run("CREATE ROLE ours LOGIN; CREATE SCHEMA latchkey AUTHORIZATION ours").await;
    let standby = primary.replica();
    if is_synchronous {
        primary.run("ALTER SYSTEM SET synchronous_standby_names = '*'").await;
        primary.run("SELECT pg_reload_conf()").await;
        let synchronous = "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync'";
        until("the standby counts", async || Ok(primary.run(synchronous).await.pop())).await?;
    }
    let hosts = format!("127.0.0.1:{},127.0.0.1:{}", standby.port, primary.port);
    let url = format!("postgres://ours@{hosts}/postgres?sslmode=disable");
    // The promoted standby waits for no standby of its own.
    pay_through(&url, ("synchronous_standby_names", is_synchronous, false), async || {
        standby.run("ALTER SYSTEM SET primary_conninfo = ''").await;
        standby.run("SELECT pg_reload_conf()").await;
        if is_synchronous {
            let is_cut = "SELECT 1 WHERE NOT EXISTS (SELECT FROM pg_stat_replication)";
            let waits = "AND EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')";
            let waiting = async || Ok(primary.run(&format!("{is_cut} {waits}")).await.pop());
            until("a write waits for the standby in vain", waiting).await?;
        } else {
            postgres_takes_keys(&primary, &standby).await?;
        }
        standby.run("SELECT pg_promote()").await;
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_leave_an_old_master_of_redis_and_count_what_it_took() {
    assert!(behind_sentinels(&[]).await.unwrap() > 0, "it took nothing");
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_leave_an_old_primary_of_postgres_and_count_what_it_took() {
    assert!(on_postgres(false).await.unwrap() > 0, "it took nothing");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_that_needs_a_replica_takes_nothing_without_one() {
    let twice = behind_sentinels(&["--min-replicas-to-write", "1", "--min-replicas-max-lag", "2"]);
    // What was on its way to the replicas. Without the setting, it is more than 20.
    assert!(twice.await.unwrap() < 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_synchronous_standby_loses_nothing() {
    assert_eq!(on_postgres(true).await.unwrap(), 0);
}
