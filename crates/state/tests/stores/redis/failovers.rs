//! Redis masters fail over while Latchkey servers write.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use latchkey_core::time::StoreTime;
use latchkey_harness::redis::{Cluster, RedisServer};
use latchkey_harness::wait::until_some;
use latchkey_state::{Kept, Name, Store, Swapped, Write};
use tokio::task::JoinSet;

use super::outages::{attempt, recovered};
use crate::support::redis::connect;
use crate::support::{name, now, put, swap, value};

/// Sends writes with short deadlines until `stop`, and returns those whose result is unknown.
async fn load(store: Arc<dyn Store>, mut clock: StoreTime, stop: Arc<AtomicBool>) -> Vec<Write> {
    let mut unknown = Vec::new();
    while !stop.load(Ordering::SeqCst) {
        let name = Name(std::array::from_fn(|_| fastrand::u8(..)));
        let void_after = StoreTime(clock.0 + 1_000_000);
        let write = Write { name, void_after, ..put(0, None, &value("load"), Kept::Listed) };
        match attempt(&*store, write.clone()).await {
            Ok(answer) => clock = answer.now,
            Err(error) if error.is_temporary() => unknown.push(write),
            Err(error) => panic!("{error}"),
        }
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
    }
    unknown
}

/// The stored values for the names in `writes`.
async fn present(store: &dyn Store, writes: &[Write]) -> Vec<Swapped> {
    let mut present = Vec::new();
    for write in writes {
        present.push(swap(store, Write::check(write.name, None)).await);
    }
    present
}

/// Freezes `master` under load until another takes its place, and lets it come back.
async fn fail_over(url: &str, master: &RedisServer, new: &RedisServer) {
    let store = connect(url).await.unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let (mut servers, start) = (JoinSet::new(), now(&*store).await);
    for _ in 0..4 {
        servers.spawn(load(connect(url).await.unwrap(), start, Arc::clone(&stop)));
    }
    master.freeze();
    role(new, "master").await;
    for shard in 0..16 {
        let name = Name([shard << 4; 32]);
        let write = || Write { name, ..put(0, None, &value("after"), Kept::Listed) };
        until_some("every shard works", async || attempt(&*store, write()).await.ok()).await;
    }
    stop.store(true, Ordering::SeqCst);
    let unknown = servers.join_all().await.concat();
    assert!(!unknown.is_empty(), "no server noticed the failover");

    let end = unknown.iter().map(|write| write.void_after).max().unwrap();
    until_some("all writes are void", async || (now(&*store).await > end).then_some(())).await;
    let before = present(&*store, &unknown).await;
    master.thaw();
    role(master, "slave").await;
    assert!(present(&*store, &unknown).await == before, "a late write appeared");
}

async fn role(server: &RedisServer, role: &str) {
    until_some(role, async || {
        server.info("replication").await.contains(&format!("role:{role}")).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_resume_after_a_redis_cluster_failover_and_none_lands_late() {
    let cluster = Cluster::start(1).await;
    fail_over(&cluster.url(), &cluster.masters[0], &cluster.replicas[0]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_resume_after_a_sentinel_failover_and_none_lands_late() {
    let master = RedisServer::start(&[]).await;
    let replica = replica_of(&master).await;
    let sentinel = RedisServer::sentinel(&master).await;
    until_some("the sentinel knows the replica", async || {
        let mut ask = redis::cmd("SENTINEL");
        let replicas: Vec<redis::Value> = sentinel.ask(ask.arg("REPLICAS").arg("latchkey")).await;
        (!replicas.is_empty()).then_some(())
    })
    .await;
    for server in [&master, &replica] {
        let mut user = redis::cmd("ACL");
        let () = server.ask(user.arg("SETUSER").arg("me").arg(&["on", ">x", "~*", "+@all"])).await;
    }
    // One of the Sentinels is dead, and the other does not know the user.
    let hosts = format!("127.0.0.1:1,127.0.0.1:{}", sentinel.port);
    let url = format!("redis+sentinel://me:x@{hosts}/latchkey");
    fail_over(&url, &master, &replica).await;
}

#[tokio::test]
async fn redis_sentinels_that_report_an_outdated_master_are_ignored() {
    let (old, new) = (RedisServer::start(&[]).await, RedisServer::start(&[]).await);
    let (behind, mut latest) =
        (RedisServer::sentinel(&old).await, RedisServer::sentinel(&new).await);
    latest.kill();
    let monitor = format!(
        "sentinel monitor latchkey 127.0.0.1 {} 1\nsentinel config-epoch latchkey 1",
        new.port
    );
    std::fs::write(latest.folder.path().join("redis.conf"), monitor).unwrap();
    latest.restart().await;
    let url = format!(
        "redis+sentinel://127.0.0.1:{},127.0.0.1:{}/latchkey?timeout_ms=60000",
        behind.port, latest.port
    );
    let store = connect(&url).await.unwrap();
    latest.kill();
    new.tell("CLIENT KILL TYPE normal").await;
    recovered(&*store).await;
    swap(&*store, put(1, None, &value("1"), Kept::Listed)).await;
    assert!(new.info("keyspace").await.contains("db0"));
}

async fn replica_of(master: &RedisServer) -> RedisServer {
    let port = master.port.to_string();
    let replica = RedisServer::start(&["--replicaof", "127.0.0.1", &port]).await;
    until_some("the replica has a copy", async || {
        replica.info("replication").await.contains("master_link_status:up").then_some(())
    })
    .await;
    replica
}

#[tokio::test]
async fn a_store_replica_is_not_used_for_requests() {
    let master = RedisServer::start(&[]).await;
    let store = connect(&master.url("")).await.unwrap();
    swap(&*store, put(1, None, &value("1"), Kept::Listed)).await;
    let replica = replica_of(&master).await;
    let refused = connect(&replica.url("")).await;
    assert!(matches!(&refused, Err(error) if error.is_temporary()), "{refused:?}");

    // Demote the Redis master to a replica while the store's connection to it stays open.
    let port = replica.port.to_string();
    let () = replica.ask(redis::cmd("REPLICAOF").arg("NO").arg("ONE")).await;
    let () = master.ask(redis::cmd("REPLICAOF").arg("127.0.0.1").arg(port)).await;
    let stale = attempt(&*store, Write::check(name(1), None)).await;
    assert!(matches!(&stale, Err(error) if error.is_temporary()), "{stale:?}");
    let () = master.ask(redis::cmd("REPLICAOF").arg("NO").arg("ONE")).await;
    recovered(&*store).await;
}
