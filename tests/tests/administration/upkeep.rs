//! Passwords, signals, locks, rights and damage around a running server.

use anyhow::ensure;
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;

use crate::site::{CONTINUES, on, postgres_url};

#[tokio::test(flavor = "multi_thread")]
async fn a_new_password_of_redis_and_signals_need_no_restart() {
    let (redis, file) = (RedisServer::start(&[]).await, tempfile::NamedTempFile::new().unwrap());
    let rotate = async |password| {
        std::fs::write(&file, password).unwrap();
        redis.tell(&format!("ACL SETUSER ours on resetpass >{password} ~* +@all")).await;
        redis.tell("CLIENT KILL USER ours").await;
    };
    rotate("old").await;
    let url =
        redis.url(&format!("?password_file={}", file.path().display())).replace("//", "//ours@");
    on(&url, async |site| {
        let paid = site.pay(CONTINUES, "order", 5).await?;
        rotate("new").await;
        site.keeps(&paid).await?;
        site.run(&format!("kill -USR1 {0}; kill -HUP {0}", site.stage.server.pid()))?;
        site.logs("reading tokens and certificates again").await?;
        site.keeps(&paid).await?;
        site.paid_once(0).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_password_of_postgres_needs_no_restart() {
    let (postgres, file) = (PostgresServer::start(), tempfile::NamedTempFile::new().unwrap());
    postgres.run("CREATE ROLE secretive LOGIN SUPERUSER PASSWORD 'old'").await;
    std::fs::write(&file, "old").unwrap();
    let options = format!("sslmode=disable&password_file={}", file.path().display());
    on(&postgres.url("secretive", &options), async |site| {
        let paid = site.pay(CONTINUES, "order", 5).await?;
        std::fs::write(&file, "new")?;
        postgres.run("ALTER ROLE secretive PASSWORD 'new'").await;
        postgres.run("SELECT pg_terminate_backend(pid, 9000) FROM pg_stat_activity WHERE usename = 'secretive'").await;
        site.keeps(&paid).await?;
        site.paid_once(0).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_and_damage_in_postgres_are_named() {
    let postgres = PostgresServer::start();
    let url = postgres_url(&postgres);
    on(&url, async |site| {
        let paid = site.pay(CONTINUES, "order", 20).await?;
        let (session, connection) = tokio_postgres::connect(&url, tokio_postgres::NoTls).await?;
        tokio::spawn(connection);
        let pid: i32 = session.query_one("SELECT pg_backend_pid()", &[]).await?.get(0);
        session.batch_execute("BEGIN; ALTER TABLE latchkey.entries ADD COLUMN note text").await?;
        site.rejects(&paid).await?;
        let lock = format!("pid {pid} holds or wants AccessExclusiveLock on latchkey.entries");
        site.logs(&lock).await?;
        site.is_not_ready(&lock).await?;
        session.batch_execute("ROLLBACK").await?;
        site.keeps(&paid).await?;
        site.paid_once(0).await?;

        // Nothing was counted, so Postgres has no page of this table in memory.
        let file = postgres.run("SELECT pg_relation_filepath('latchkey.counts')").await.remove(0);
        std::fs::write(postgres.folder.join("data").join(file), [0xab; 8192])?;
        site.paid_once(1).await?;
        site.is_not_ready("the store is damaged").await?;
        site.rejects(&paid).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_answers_gets_advice_that_fits() {
    let postgres = PostgresServer::start();
    let renamed = RedisServer::start(&["--rename-command", "EVAL", ""]).await;
    let redis = RedisServer::start(&[]).await;
    on(&postgres_url(&postgres), async |site| {
        site.stage.server.end().await?;
        postgres.run("CREATE ROLE reader LOGIN IN ROLE pg_read_all_data").await;
        site.cannot_start_on(&postgres.url("reader", "sslmode=disable"), "", "GRANT").await?;
        site.cannot_start_on("sqlite:/proc/state.sqlite", "", "able to write").await?;
        site.cannot_start_on(&renamed.url(""), "", "Allow the commands").await?;
        ensure!(!site.stage.server.log()?.contains("Carries out"), "it shows the script");
        for missing in ["-evalsha", "-time", "-get", "-zrem", "resetkeys"] {
            redis.tell(&format!("ACL SETUSER ours reset on >secret ~* +@all {missing}")).await;
            let url = redis.url("").replace("//", "//ours:secret@");
            site.cannot_start_on(&url, "", "Allow the commands").await?;
        }
        Ok(())
    })
    .await;
}

/// systemd.service(5) and systemd.unit(5) say what these lines do.
#[test]
fn the_unit_tells_systemd_never_to_give_up() {
    let unit = include_str!("../../../deploy/systemd/latchkey.service");
    let (general, service) = unit.split_once("[Service]").unwrap();
    assert!(
        general.contains("\nStartLimitIntervalSec=0\n") && service.contains("\nRestart=always\n")
    );
}
