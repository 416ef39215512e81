//! Redis dies, freezes, loses its scripts and fills up.

use std::sync::Arc;
use std::time::Duration;

use latchkey_core::time::StoreTime;
use latchkey_harness::redis::RedisServer;
use latchkey_harness::wait::until_some;
use latchkey_state::{Change, Collection, Kept, Store, StoreError, SwapResult, Swapped, Write};

use crate::support::redis::connect;
use crate::support::{EVER, get, listed, name, now, put, swap, value};

/// Sends one write to the store, and returns its result.
pub(super) async fn attempt(store: &dyn Store, write: Write) -> Result<SwapResult, StoreError> {
    store.swap(Collection::Records, vec![write]).await.remove(0)
}

/// Waits until the store answers.
pub(super) async fn recovered(store: &dyn Store) {
    until_some("the store works again", async || {
        let answer = attempt(store, Write::check(name(0), None)).await;
        assert!(!matches!(answer, Err(StoreError::Unfit(_) | StoreError::Unreadable(_))));
        answer.ok()
    })
    .await;
}

/// A store whose timeout is long enough for a busy machine.
async fn start(settings: &[&str]) -> (RedisServer, Arc<dyn Store>) {
    let server = RedisServer::start(settings).await;
    let store = connect(&server.url("?timeout_ms=60000")).await.unwrap();
    (server, store)
}

#[tokio::test]
async fn lua_scripts_that_redis_has_lost_are_loaded_again() {
    let (server, store) = start(&[]).await;
    let () = server.ask(redis::cmd("SCRIPT").arg("FLUSH")).await;
    let first = value("1");
    assert_eq!(swap(&*store, put(1, None, &first, Kept::Listed)).await, Swapped::Done);
    assert_eq!(get(&*store, 1).await, Some(first));
}

#[tokio::test]
async fn requests_fail_while_redis_is_down_and_work_after_its_restart() {
    let settings = ["--appendonly", "yes", "--appendfsync", "always"];
    let (mut server, store) = start(&settings).await;
    let (first, second) = (value("1"), value("2"));
    swap(&*store, put(1, None, &first, Kept::Listed)).await;
    swap(&*store, put(2, None, &second, Kept::Until(EVER))).await;
    server.kill();
    for _ in 0..3 {
        let dead = attempt(&*store, put(3, None, &first, Kept::Listed)).await;
        assert!(matches!(&dead, Err(error) if error.is_temporary()), "{dead:?}");
    }
    assert!(matches!(&store.counts().await, Err(error) if error.is_temporary()));
    server.restart().await;
    recovered(&*store).await;
    assert_eq!(get(&*store, 1).await, Some(first));
    assert_eq!(get(&*store, 2).await, Some(second));
    assert_eq!(get(&*store, 3).await, None);
}

#[tokio::test]
async fn a_connection_that_redis_closed_costs_no_request() {
    let (server, store) = start(&[]).await;
    // The store does not reconnect within 50 ms of connecting.
    tokio::time::sleep(Duration::from_millis(60)).await;
    let () = server.ask(redis::cmd("CLIENT").arg("KILL").arg("TYPE").arg("normal")).await;
    until_some("the connection is closed", async || {
        let clients: String = server.ask(redis::cmd("CLIENT").arg("LIST")).await;
        (!clients.contains("cmd=eval")).then_some(())
    })
    .await;
    // Let the connection's task notice that it was closed.
    tokio::task::yield_now().await;
    assert_eq!(get(&*store, 1).await, None);
}

#[tokio::test]
async fn a_frozen_store_is_an_error_and_late_writes_do_nothing() {
    let (server, store) = start(&[]).await;
    let impatient = until_some("it connects", async || connect(&server.url("")).await.ok()).await;
    let calls = async || {
        let statistics = server.info("commandstats").await;
        let calls = statistics.split("cmdstat_evalsha:calls=").nth(1).unwrap();
        calls.split(',').next().unwrap().parse::<usize>().unwrap()
    };
    let (before, start) = (calls().await, now(&*store).await);
    server.freeze();
    // Without a time limit of its own, the store would answer only after the frozen Redis resumes.
    let void_after = StoreTime(start.0 + 100_000);
    let late = Write { void_after, ..put(1, None, &value("late"), Kept::Listed) };
    let frozen = attempt(&*impatient, late).await;
    assert!(matches!(&frozen, Err(error) if error.is_temporary()), "{frozen:?}");
    server.thaw();
    until_some("Redis runs the late write", async || (calls().await >= before + 2).then_some(()))
        .await;
    recovered(&*impatient).await;
    assert_eq!(get(&*store, 1).await, None);
}

#[tokio::test]
async fn a_full_store_refuses_new_keys_and_lets_running_keys_finish() {
    let (server, store) = start(&[]).await;
    let [first, second, third] = ["1", "2", "3"].map(value);
    for n in [1, 2] {
        swap(&*store, put(n, None, &first, Kept::Listed)).await;
    }
    server.set("maxmemory", "1").await;

    let batch = vec![
        put(3, None, &second, Kept::Listed),
        put(4, None, &second, Kept::Until(EVER)),
        Write::check(name(1), None),
        put(1, Some(first.version), &second, Kept::Listed),
        put(2, Some(first.version), &second, Kept::Until(EVER)),
    ];
    let answers = store.swap(Collection::Records, batch).await;
    for refused in &answers[..2] {
        assert!(
            matches!(refused, Err(StoreError::Down(why)) if why.contains("OOM")),
            "{refused:?}"
        );
    }
    let results = answers[2..].iter().map(|answer| &answer.as_ref().unwrap().result);
    let expected = [Swapped::Changed(Some(first)), Swapped::Done, Swapped::Done];
    assert!(results.eq(&expected), "{answers:?}");
    assert_eq!(listed(&*store, Collection::Records, 10).await, [(name(1), second.clone())]);
    assert_eq!((get(&*store, 3).await, get(&*store, 4).await), (None, None));
    let delete = Write { change: Change::Delete, ..Write::check(name(1), Some(second.version)) };
    assert_eq!(swap(&*store, delete).await, Swapped::Done);

    server.set("maxmemory", "0").await;
    assert_eq!(swap(&*store, put(1, None, &third, Kept::Listed)).await, Swapped::Done);
}

#[tokio::test]
async fn a_damaged_redis_entry_is_unreadable_but_other_entries_stay_readable() {
    let (server, store) = start(&[]).await;
    for n in 1..4 {
        swap(&*store, put(n, None, &value("1"), Kept::Listed)).await;
    }
    let keys: Vec<Vec<u8>> = server.ask(redis::cmd("KEYS").arg("lk:*:records:*")).await;
    let key = |n| keys.iter().find(|key| key.ends_with(&name(n).0)).unwrap();
    let () = server.ask(redis::cmd("SET").arg(key(1)).arg("short")).await;
    let () = server.ask(redis::cmd("DEL").arg(key(2))).await;
    let () = server.ask(redis::cmd("HSET").arg(key(2)).arg("a").arg("hash")).await;
    let checks = (1..4).map(|n| Write::check(name(n), None)).collect();
    let answers = store.swap(Collection::Records, checks).await;
    assert!(matches!(answers[0], Err(StoreError::Unreadable(_))), "{answers:?}");
    assert!(matches!(answers[1], Err(StoreError::Unreadable(_))), "{answers:?}");
    assert!(answers[2].is_ok(), "{answers:?}");
    assert_eq!(listed(&*store, Collection::Records, 1).await.len(), 1);
}
