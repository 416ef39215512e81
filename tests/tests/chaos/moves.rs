//! The store's name leads to a promoted replica, while the old store still takes writes.

use std::os::unix::fs::symlink;
use std::time::{Duration, Instant};

use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_tests::chaos::ChaosProxy;
use latchkey_tests::stage::{StoreKind, counted};
use latchkey_tests::wait::until;

use crate::fleet::{Fleet, go_on_after_a_loss, stage};
use crate::split::{postgres_takes_keys, redis_takes_keys};

/// One server keeps running through `moves`, and the other starts after it. Once the first has followed,
/// no payment may run twice, and those before have to be counted.
async fn pay_through(url: &str, moves: impl AsyncFnOnce()) -> anyhow::Result<()> {
    let holding = (&["/payments", "/direct"][..], 1);
    let mut fleet =
        Fleet::start(stage(StoreKind::Sqlite).await?, [url; 2], holding, go_on_after_a_loss)
            .await?;
    fleet.sides[1].server.end().await?;
    let began = Instant::now();
    moves().await;
    fleet.sides[1].server.start_again().await?;
    let follows =
        async || Ok((counted(fleet.sides[0].metrics, "store_lost").await? > 0).then_some(()));
    until("the server follows, and finds its last keys missing", follows).await?;
    fleet.lossy.push(began..Instant::now());
    // Clients go on.
    tokio::time::sleep(Duration::from_secs(5)).await;
    fleet.verdict().await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_follow_the_name_of_redis() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let [name, first, second] =
        ["name", "first", "second"].map(|it| folder.path().join(it).display().to_string());
    let old =
        RedisServer::start(&["--unixsocket", &first, "--repl-diskless-sync-delay", "0"]).await;
    let new = RedisServer::start(&["--unixsocket", &second]).await;
    new.tell(&format!("REPLICAOF 127.0.0.1 {}", old.port)).await;
    until("it follows", async || Ok(new.info("replication").await.find("master_link_status:up")))
        .await?;
    symlink(first, &name)?;
    pay_through(&format!("redis+unix://{name}"), async || {
        new.tell("REPLICAOF NO ONE").await;
        redis_takes_keys(&old, &new).await.unwrap();
        std::fs::remove_file(&name).and_then(|()| symlink(second, &name)).unwrap();
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_follow_a_proxy_in_front_of_postgres() -> anyhow::Result<()> {
    let old = PostgresServer::start();
    let new = old.replica();
    let proxy = ChaosProxy::start(([127, 0, 0, 1], old.port).into()).await?;
    pay_through(
        &format!("postgres://postgres@{}/postgres?sslmode=disable", proxy.address()),
        async || {
            new.run("SELECT pg_promote()").await;
            postgres_takes_keys(&old, &new).await.unwrap();
            proxy.lead_to(([127, 0, 0, 1], new.port).into());
        },
    )
    .await
}
