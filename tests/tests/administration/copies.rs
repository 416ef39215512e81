//! `latchkey store copy`, `backup` and `restore`.

use anyhow::ensure;
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_harness::sizes::size;
use latchkey_tests::wait::until;

use crate::site::{CONTINUES, SQLITE, on, postgres_url};

/// A copy reads 256 entries at a time. `LATCHKEY_PAYMENTS=100000` takes several minutes.
fn payments() -> usize {
    std::env::var("LATCHKEY_PAYMENTS").map_or(size(600, 2_000), |it| it.parse().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn everything_moves_from_sqlite_to_redis_to_postgres_and_back() {
    let (redis, postgres) = (RedisServer::start(&[]).await, PostgresServer::start());
    let urls = [SQLITE, &redis.url(""), &postgres_url(&postgres), "sqlite:back.sqlite"];
    on(SQLITE, async |site| {
        site.run("latchkey token create --name anna --role operator > token")?;
        let paid = site.pay(CONTINUES, "order", payments()).await?;
        site.holds("unknown").await?;
        let export = "latchkey audit --export --token-file token";
        let audit =
            until("the server knows the token", async || site.run(export).map(Some)).await?;
        ensure!(audit.contains("create_token"));
        for [from, to] in urls.array_windows() {
            let copy = format!("latchkey store copy '{from}' '{to}'");
            site.fails(&copy, 1, "Stop all servers")?;
            site.stage.server.end().await?;
            let began = std::time::Instant::now();
            ensure!(site.json(&copy)?["keys"] == paid.len() + 1);
            println!("{copy}: {:?}", began.elapsed());
            site.fails(&copy, 1, "Nothing was changed")?;
            site.start_on(to, "store_must_exist = true").await?;
            site.keeps(&paid).await?;
            site.holds("unknown").await?;
            site.shows("holds_total", 1).await?;
            ensure!(site.run(export)? == audit);
            ensure!(site.json("latchkey store check")?["open_keys"] == 1);
        }
        site.paid_once(0).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn half_a_copy_is_not_served_and_can_be_repeated() {
    let postgres = PostgresServer::start();
    let url = postgres_url(&postgres);
    on(SQLITE, async |site| {
        let token = site.json("latchkey token create --name gone --role viewer")?;
        let paid = site.pay(CONTINUES, "order", 20).await?;
        site.holds("unknown").await?;
        site.stage.server.end().await?;
        postgres.run(include_str!("../../../crates/state/src/stores/postgres/schema.sql")).await;
        // Counts come after the entries.
        let (session, connection) = tokio_postgres::connect(&url, tokio_postgres::NoTls).await?;
        tokio::spawn(connection);
        session.batch_execute("BEGIN; LOCK latchkey.counts").await?;
        let copy = format!("exec latchkey store copy {SQLITE} '{url}'");
        let mut copying = site.shell(&copy)?.spawn()?;
        let waiting = "SELECT 1 FROM pg_locks WHERE NOT granted";
        let waits = until("the copy waits", async || Ok(postgres.run(waiting).await.pop())).await;
        copying.kill().and_then(|()| copying.wait())?;
        waits?;
        session.batch_execute("ROLLBACK").await?;

        site.run(&format!("latchkey token revoke {}", token["id"]))?;
        site.cannot_start_on(&url, "", "has not ended").await?;
        site.run(&copy)?;
        site.start_on(&url, "").await?;
        ensure!(site.run("latchkey token list --json")? == "{\"tokens\":[]}\n");
        site.keeps(&paid).await?;
        site.paid_once(0).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_lists_the_gap_open_keys_duplicates_and_tokens() {
    let redis = RedisServer::start(&[]).await;
    on(&redis.url(""), async |site| {
        let token = site.json("latchkey token create --name gone --role viewer")?;
        let kept = site.json("latchkey token create --name kept --role viewer")?;
        let paid = site.pay(CONTINUES, "order", 20).await?;
        site.holds("unknown").await?;
        // The first file is what a killed backup leaves, and the second is somebody else's.
        site.run("echo half | tee backup.0123456789abcdef.partial backup.own.partial")?;
        let backup = site.json("latchkey store backup backup")?;
        let full_disk = "ulimit -f 8; trap '' XFSZ; latchkey store backup backup-2";
        site.fails(full_disk, 1, "Cannot write backup-2")?;
        ensure!(site.run("echo backup*")? == "backup backup.own.partial\n");
        site.fails("latchkey store backup backup", 1, "exists")?;
        site.run(&format!("latchkey token revoke {}", token["id"]))?;

        let report = site.json("latchkey store restore backup")?;
        ensure!(report["keys"] == 0 && report["loss"].is_null(), "{report}");
        ensure!(report["revoked_tokens"][0]["subject"] == token["id"], "{report}");
        let listed = site.json("latchkey token list")?;
        ensure!(listed["tokens"][0]["id"] == kept["id"] && listed["tokens"][1].is_null());

        redis.tell("FLUSHALL").await;
        site.shows("store_loss_open", 1).await?;
        site.fails("latchkey store backup worse", 1, "keep the older ones")?;
        site.fails("head -c -100 backup > short; latchkey store restore short", 1, "damaged")?;
        site.fails("gzip -k backup; latchkey store restore backup.gz", 1, "unpack it")?;
        site.run("latchkey token create --name a --role viewer --store sqlite:staging")?;
        site.run("latchkey store backup foreign --store sqlite:staging")?;
        site.fails("latchkey store restore foreign", 1, "another store")?;
        ensure!(site.replays(&paid[..1]).await? == 0);
        let newer = site.pay(CONTINUES, "newer", 5).await?;
        let report = site.json("latchkey store restore backup")?;
        ensure!(
            report["keys"] == 20 && report["loss"]["from_us"] == backup["until_us"],
            "{report}"
        );
        // The revoked one is back too, unless the server has seen its revocation before the loss.
        let mut restored = report["restored_tokens"].as_array().into_iter().flatten();
        ensure!(restored.any(|it| it["id"] == kept["id"]), "{report}");
        let held = site.stage.executions("unknown").await?.remove(0).key;
        ensure!(
            report["without_outcome"][0]["upstream_key"].as_str() == held.as_deref(),
            "{report}"
        );
        site.keeps(&paid[1..]).await?;
        site.keeps(&newer).await?;
        site.holds("unknown").await?;
        let twice = site.twice().await?;
        ensure!(twice.len() == 1 && report["ran_twice"][0]["upstream_key"] == twice[&paid[0].name]);
        Ok(())
    })
    .await;
}
