//! Background work takes small steps, also if entries are large.

use std::collections::BTreeSet;
use std::sync::Arc;

use latchkey_core::time::StoreTime;
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_state::open::{connect, drive};
use latchkey_state::stores::STEP_BYTES;
use latchkey_state::transfer::Pages;
use latchkey_state::{Inventory, Kept, Store, Value};

use crate::support::{EVER, Fixture as _, Memory, put, sqlite, swap};

/// Four such entries fill a step.
const ENTRY_BYTES: usize = STEP_BYTES / 4 + 1;

async fn put_large_entries(store: &dyn Store, count: u8, kept: Kept) {
    for n in 0..count {
        swap(store, put(n, None, &Value::new(vec![n; ENTRY_BYTES]), kept)).await;
    }
}

async fn check_scan(store: &dyn Inventory) {
    put_large_entries(store, 10, Kept::Until(EVER)).await;
    let mut pages = Pages::of(store);
    let mut found = BTreeSet::new();
    while let Some(page) = pages.next().await.unwrap() {
        assert!(page.len() <= 4, "{} entries", page.len());
        found.extend(page.iter().map(|entry| entry.value.bytes[0]));
    }
    assert_eq!(found, (0..10).collect());
}

async fn check_expiry(store: &dyn Store) {
    for n in 10..20 {
        let value = Value::new(vec![n; ENTRY_BYTES]);
        swap(store, put(n, None, &value, Kept::Until(StoreTime(1)))).await;
    }
    for expected in [(4, true), (4, true), (2, false)] {
        let dropped = store.drop_expired(500).await.unwrap();
        assert_eq!((dropped.entries, dropped.has_more), expected);
    }
}

async fn open(url: &str) -> Arc<dyn Inventory> {
    connect(&format!("{url}timeout_ms=60000").parse().unwrap()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn sqlite_scans_and_drops_large_entries_in_small_steps() {
    let folder = tempfile::tempdir().unwrap();
    let store = sqlite::open(&folder.path().join("state.sqlite")).unwrap();
    check_scan(&store).await;
    check_expiry(&store).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_scans_and_drops_large_entries_in_small_steps() {
    let postgres = PostgresServer::start();
    let store = open(&postgres.url("postgres", "sslmode=disable&")).await;
    check_scan(&*store).await;
    check_expiry(&*store).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_scans_large_entries_in_small_steps() {
    let redis = RedisServer::start(&[]).await;
    check_scan(&*open(&format!("{}?", redis.url("").trim_end_matches('?'))).await).await;
}

#[tokio::test]
async fn the_sweep_reads_large_unfinished_keys_in_small_steps() {
    let store = Memory::start().await.store();
    put_large_entries(&*store, 40, Kept::Listed).await;
    let driver = drive(store).await.unwrap();
    assert!(driver.sweep(None, 500).await.unwrap().next.is_some());
}
