//! The store comes back empty, older or as another one.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::ensure;
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_tests::tools::fetched;

use crate::site::{CONTINUES, REJECTS, SQLITE, Site, on, postgres_url, with_postgres};

const EMPTY: &str = "The store came back empty. It has lost keys from 20";
const OLDER: &str = "The store went back to an earlier state. It has lost keys from 20";
const ACKNOWLEDGE: &str = "latchkey store acknowledge --reason seen";

fn now_us() -> Option<u64> {
    SystemTime::now().duration_since(UNIX_EPOCH).ok()?.as_micros().try_into().ok()
}

/// Pays under both rules, has the store `lose` that, and retries.
async fn is_noticed(
    site: &Site<'_>,
    says: &str,
    lose: impl AsyncFnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let guarded = site.pay(REJECTS, "guarded", 20).await?;
    let between = now_us();
    let exposed = site.pay(CONTINUES, "exposed", 20).await?;
    lose().await?;
    site.rejects(&guarded).await?;
    site.logs(says).await?;
    site.shows("store_loss_open", 1).await?;
    ensure!(site.stage.counted("store_lost").await? > 0);
    site.fails("latchkey store check", 1, says)?;

    ensure!(site.replays(&exposed).await? == 0);
    let twice = site.twice().await?;
    ensure!(
        twice.len() == 20 && exposed.iter().all(|it| twice.contains_key(&it.name)),
        "{twice:?}"
    );
    site.shows("suspected_duplicates_total", 20).await?;
    for upstream_key in twice.values() {
        site.logs(upstream_key).await?;
    }

    let loss = &site.json(ACKNOWLEDGE)?["acknowledged"];
    ensure!(loss["from_us"].as_u64() < between && between < loss["until_us"].as_u64(), "{loss}");
    site.pay(REJECTS, "later", 1).await?;
    site.shows("store_loss_open", 0).await
}

async fn restarts_with_appendonly(mut redis: RedisServer) {
    on(&redis.url(""), async |site| {
        site.logs("CONFIG SET appendonly yes").await?;
        is_noticed(site, EMPTY, async || {
            redis.tell("SAVE").await;
            redis.kill();
            std::fs::write(redis.folder.path().join("redis.conf"), "appendonly yes")?;
            redis.restart().await;
            Ok(())
        })
        .await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redis_that_appendonly_has_emptied_is_noticed() {
    restarts_with_appendonly(RedisServer::start(&[]).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_valkey_that_appendonly_has_emptied_is_noticed() {
    let valkey = fetched(&["valkey"]).unwrap();
    restarts_with_appendonly(RedisServer::start_program(&valkey, &[]).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redis_that_crashed_just_after_its_snapshot_is_noticed() {
    let mut redis = RedisServer::start(&[]).await;
    on(&redis.url(""), async |site| {
        let saved = site.pay(REJECTS, "saved", 5).await?;
        redis.tell("SAVE").await;
        is_noticed(site, OLDER, async || {
            redis.kill();
            redis.restart().await;
            site.keeps(&saved).await
        })
        .await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncated_table_is_noticed_before_the_next_request_runs() {
    let postgres = PostgresServer::start();
    on(&postgres_url(&postgres), async |site| {
        is_noticed(site, EMPTY, async || {
            postgres.run("TRUNCATE latchkey.entries").await;
            Ok(())
        })
        .await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_dump_of_postgres_is_noticed() {
    let postgres = PostgresServer::start();
    on(&postgres_url(&postgres), async |site| {
        let run = |command| site.run(&(with_postgres(&postgres) + command)).map(drop);
        run("pg_dump --format custom --file dump")?;
        is_noticed(site, OLDER, async || {
            run("pg_restore --clean --single-transaction -d postgres dump")
        })
        .await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gateways_show_a_new_server_that_its_store_is_older_empty_or_another() {
    on(SQLITE, async |site| {
        site.run("latchkey token create --name a --role viewer --store sqlite:unused")?;
        site.run("latchkey store copy sqlite:unused sqlite:other.sqlite")?;
        site.stage.server.end().await?;
        site.run("cp state.sqlite older.sqlite")?;
        site.cannot_start_on("sqlite:typo.sqlite", "store_must_exist = true", "it is new").await?;
        site.start_on(SQLITE, "store_must_exist = true").await?;
        let other = "The store is another one";
        for (file, says) in [("older", OLDER), ("typo", EMPTY), ("other", other)] {
            let lost = site.pay(REJECTS, file, 20).await?;
            site.stage.server.end().await?;
            site.start_on(&format!("sqlite:{file}.sqlite"), "").await?;
            site.pay(CONTINUES, &format!("report-{file}"), 20).await?;
            // A worker that has sent nothing since the copy would know of no loss.
            site.logs(says).await?;
            site.rejects(&lost).await?;
            site.stage.server.kill();
            site.stage.server.start_again().await?;
            site.shows("store_loss_open", 1).await?;
            site.run(ACKNOWLEDGE)?;
        }
        ensure!(site.stage.server.log()?.matches("store opened, and it is new").count() == 2);
        ensure!(site.twice().await?.is_empty());
        Ok(())
    })
    .await;
}
