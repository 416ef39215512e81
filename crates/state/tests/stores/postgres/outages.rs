//! Postgres crashes, is full, and fails over.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use latchkey_harness::postgres::PostgresServer;
use latchkey_state::stores::postgres::PostgresStore;
use latchkey_state::{Collection, Kept, Name, Store as _, StoreError, Swapped, Value, Write};
use tokio::task::JoinSet;

use crate::support::postgres::{SHARED, connect, eventually, new_schema};
use crate::support::{get, name, put, value};

/// Puts one new entry.
async fn put_one(store: &PostgresStore, name: Name) -> Result<Value, StoreError> {
    let value = value("kept");
    let write = Write { name, ..put(0, None, &value, Kept::Listed) };
    store.swap(Collection::Records, vec![write]).await.remove(0).map(|answer| {
        assert_eq!(answer.result, Swapped::Done);
        value
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_postgres_crash_under_load_loses_no_acknowledged_write() {
    let server = PostgresServer::start();
    let url = server.url("postgres", "sslmode=disable&timeout_ms=60000");
    let store = Arc::new(connect(&url).await.unwrap());
    let stop = Arc::new(AtomicBool::new(false));
    let mut writers = JoinSet::new();
    for writer in 0..8 {
        let (store, stop) = (Arc::clone(&store), Arc::clone(&stop));
        writers.spawn(async move {
            let mut kept = Vec::new();
            for nth in 0_u32.. {
                if stop.load(Ordering::Relaxed) {
                    break;
                }
                let mut name = name(writer);
                name.0[1..5].copy_from_slice(&nth.to_be_bytes());
                match put_one(&store, name).await {
                    Ok(value) => kept.push(Write::check(name, Some(value.version))),
                    Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
                }
            }
            kept
        });
    }
    // Wait for over 100 acknowledged entries. Each of the eight writers can have one that is not acknowledged yet.
    let many = "SELECT 1 FROM latchkey.entries LIMIT 1 OFFSET 108";
    eventually(async || !server.run(many).await.is_empty()).await;
    // If one process crashes, Postgres ends all of them and recovers.
    let sessions = "SELECT pid FROM pg_stat_activity WHERE application_name = 'latchkey'";
    let session = server.run(sessions).await.remove(0);
    assert!(Command::new("kill").args(["-KILL", &session]).status().unwrap().success());
    eventually(async || server.log().contains("database system was not properly shut down")).await;
    eventually(async || store.counts().await.is_ok()).await;
    stop.store(true, Ordering::Relaxed);

    let kept: Vec<_> = writers.join_all().await.into_iter().flatten().collect();
    assert!(kept.len() > 100);
    for answer in store.swap(Collection::Records, kept).await {
        assert_eq!(answer.unwrap().result, Swapped::Done);
    }
}

#[tokio::test]
async fn reaching_the_postgres_connection_limit_is_an_error_and_a_lost_connection_is_replaced() {
    SHARED.run("CREATE ROLE crowded LOGIN SUPERUSER").await;
    let url = SHARED.url("crowded", &new_schema());
    let store = connect(&url).await.unwrap();
    put_one(&store, name(1)).await.unwrap();
    // Take away `SUPERUSER` too, because superusers have no connection limit.
    SHARED.run("ALTER ROLE crowded NOSUPERUSER CONNECTION LIMIT 0").await;
    let end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'crowded'";
    SHARED.run(end).await;
    eventually(async || match put_one(&store, name(2)).await {
        Err(StoreError::Down(why)) => why.contains("too many connections"),
        other => panic!("{other:?}"),
    })
    .await;
    SHARED.run("ALTER ROLE crowded CONNECTION LIMIT -1").await;
    eventually(async || put_one(&store, name(2)).await.is_ok()).await;
}

#[tokio::test]
async fn a_replica_is_used_after_its_promotion_only() {
    let primary = PostgresServer::start();
    let replica = primary.replica();
    let options = "sslmode=disable&timeout_ms=60000";
    let refused = connect(&replica.url("postgres", options)).await.unwrap_err();
    assert!(refused.to_string().contains("does not allow writes"), "{refused}");

    let hosts = format!("127.0.0.1:{},127.0.0.1:{}", replica.port, primary.port);
    let store = connect(&format!("postgres://postgres@{hosts}/postgres?{options}")).await.unwrap();
    let first = put_one(&store, name(1)).await.unwrap();
    let copied = "SELECT 1 FROM pg_stat_replication WHERE replay_lsn = pg_current_wal_lsn()";
    eventually(async || !primary.run(copied).await.is_empty()).await;
    drop(primary);
    let lost = put_one(&store, name(2)).await;
    assert!(matches!(&lost, Err(error) if error.is_temporary()), "{lost:?}");
    replica.run("SELECT pg_promote()").await;
    eventually(async || put_one(&store, name(2)).await.is_ok()).await;
    assert_eq!(get(&store, 1).await, Some(first));
}

#[tokio::test]
async fn a_missing_synchronous_standby_is_named_in_the_error_and_does_not_use_up_connections() {
    let server = PostgresServer::start();
    let store = connect(&server.url("postgres", "sslmode=disable&connections=2")).await.unwrap();
    server.run("ALTER SYSTEM SET synchronous_standby_names = '*'").await;
    server.run("SELECT pg_reload_conf()").await;
    eventually(async || {
        let answer = put_one(&store, Name(std::array::from_fn(|_| fastrand::u8(..)))).await;
        answer.is_err_and(|error| error.to_string().contains("a synchronous standby"))
    })
    .await;
    assert!(
        server.run("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'").await.len() <= 4
    );
}

#[tokio::test]
async fn postgres_hosts_that_refuse_to_report_their_wal_timeline_are_not_polled_again() {
    let server = PostgresServer::start();
    server.run("CREATE ROLE limited LOGIN; CREATE SCHEMA latchkey AUTHORIZATION limited").await;
    server.run("REVOKE EXECUTE ON FUNCTION pg_current_wal_lsn FROM PUBLIC").await;
    let hosts = format!("127.0.0.1:{0},127.0.0.1:{0}", server.port);
    let options = "sslmode=disable&timeout_ms=60000&connections=1";
    let store = connect(&format!("postgres://limited@{hosts}/postgres?{options}")).await.unwrap();
    put_one(&store, name(1)).await.unwrap();
    let asking = "SELECT 1 FROM pg_stat_activity WHERE usename = 'limited'
                  AND (query = 'SELECT 1' OR query LIKE '%pg_walfile_name%')";
    eventually(async || server.run(asking).await.is_empty()).await;
    assert_eq!(server.log().matches("permission denied for function").count(), 2);
}
