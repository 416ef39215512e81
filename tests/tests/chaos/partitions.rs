//! The primary is cut off from its replicas and replaced, but servers still reach it.

use std::time::{Duration, Instant};

use anyhow::ensure;
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::wait::until_some;
use latchkey_tests::stage::StoreKind;

use crate::fleet::{Fleet, stage};
use crate::sentinels::{Sentinels, cut_off, named};

/// How long clients keep paying, without and with a setting that stops the old primary.
const LONG: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_secs(3);

/// One server keeps its connections through `fail_over`, and the other starts after it. Returns how many
/// payments ran twice. The servers have to warn of `setting` unless it `is_set`.
async fn pay_through(
    url: &str,
    (setting, is_set): (&str, bool),
    fail_over: impl AsyncFnOnce(),
) -> anyhow::Result<u64> {
    let holding = (&["/payments", "/direct"][..], 1);
    let mut fleet =
        Fleet::start(stage(StoreKind::Sqlite).await?, [url; 2], holding, |_| ()).await?;
    fleet.sides[1].server.end().await?;
    let cut = Instant::now();
    fail_over().await;
    fleet.lossy.push(cut..Instant::now());
    fleet.sides[1].server.start_again().await?;
    tokio::time::sleep(if is_set { SHORT } else { LONG }).await;
    let has_warned = fleet.sides[0].server.log()?.contains(setting);
    let twice = fleet.verdict().await?;
    ensure!(has_warned != is_set, "the warning about {setting}");
    Ok(twice)
}

async fn behind_sentinels(settings: &[&str]) -> anyhow::Result<u64> {
    let redis = Sentinels::start(settings).await;
    pay_through(&redis.url(), ("min-replicas-to-write", !settings.is_empty()), async || {
        cut_off(&redis.nodes[0], true).await;
        until_some("another master", async || {
            (named(&redis.sentinels[0]).await != redis.nodes[0].port).then_some(())
        })
        .await;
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
        until_some("the standby counts", async || primary.run(synchronous).await.pop()).await;
    }
    let hosts = format!("127.0.0.1:{},127.0.0.1:{}", standby.port, primary.port);
    let url = format!("postgres://ours@{hosts}/postgres?sslmode=disable");
    pay_through(&url, ("synchronous_standby_names", is_synchronous), async || {
        standby.run("ALTER SYSTEM SET primary_conninfo = ''").await;
        standby.run("SELECT pg_reload_conf()").await;
        // The time in which a failover tool decides.
        tokio::time::sleep(Duration::from_secs(2)).await;
        standby.run("SELECT pg_promote()").await;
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
