//! Stores under test, and helpers to read and write them.

pub(crate) mod postgres;
pub(crate) mod redis;
pub(crate) mod sqlite;

use std::sync::Arc;

use latchkey_core::time::StoreTime;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{
    Change, Collection, Kept, Name, Store, StoreClock, SwapResult, Swapped, Value, Version, Write,
};

/// A deadline that no write misses.
pub(crate) const EVER: StoreTime = StoreTime(i64::MAX as u64);

/// An empty store under test, and what it runs on.
pub(crate) trait Fixture: Sized {
    async fn start() -> Self;
    fn store(&self) -> Arc<dyn Store>;
}

pub(crate) struct Memory(Arc<MemoryStore>);

impl Fixture for Memory {
    async fn start() -> Self {
        Self(Arc::new(MemoryStore::new(StoreClock::system())))
    }

    fn store(&self) -> Arc<dyn Store> {
        Arc::clone(&self.0) as Arc<dyn Store>
    }
}

/// The name of test entry `n`. The names are spread over all shards.
pub(crate) fn name(n: u8) -> Name {
    let mut bytes = [n; 32];
    bytes[0] = n.wrapping_mul(37);
    Name(bytes)
}

pub(crate) fn value(text: &str) -> Value {
    Value::new(text.as_bytes().to_vec())
}

pub(crate) fn put(n: u8, expected: Option<Version>, value: &Value, kept: Kept) -> Write {
    let change = Change::Put(value.clone(), kept);
    Write { change, void_after: EVER, ..Write::check(name(n), expected) }
}

pub(crate) async fn swap_in(store: &dyn Store, collection: Collection, write: Write) -> SwapResult {
    let mut answers = store.swap(collection, vec![write]).await;
    assert_eq!(answers.len(), 1);
    answers.remove(0).unwrap()
}

pub(crate) async fn swap(store: &dyn Store, write: Write) -> Swapped {
    swap_in(store, Collection::Records, write).await.result
}

/// Reads the current value of test entry `n`.
pub(crate) async fn get(store: &dyn Store, n: u8) -> Option<Value> {
    match swap(store, Write::check(name(n), None)).await {
        Swapped::Done => None,
        Swapped::Changed(value) => Some(value.expect("an entry that is not absent")),
        Swapped::Void => panic!("a check is never void"),
    }
}

pub(crate) async fn now(store: &dyn Store) -> StoreTime {
    swap_in(store, Collection::Records, Write::check(name(0), None)).await.now
}

/// All entries that `Store::list` returns, read in pages of `limit`.
pub(crate) async fn listed(
    store: &dyn Store,
    collection: Collection,
    limit: usize,
) -> Vec<(Name, Value)> {
    let mut all = Vec::new();
    loop {
        let after = all.last().map(|(name, _)| *name);
        let page = store.list(collection, after, limit).await.unwrap();
        assert!(page.len() <= limit);
        let ended = page.len() < limit;
        all.extend(page);
        if ended {
            return all;
        }
    }
}
