//! Counts what a request to the admin API asks of the store.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use latchkey_core::record::counter::Counts;
use latchkey_state::endpoint::{Endpoint, Tokens};
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{Collection, Driver, Name, Store, StoreError, SwapResult, Value, Write};

use crate::tests::world::{World, defaults};
use crate::{AdminPlane, AdminSettings};

/// Counts the requests to the store, and the entries that its lists return.
#[derive(Debug)]
struct CountingStore {
    store: Arc<MemoryStore>,
    requests: AtomicUsize,
    listed: AtomicUsize,
}

#[async_trait]
impl Store for CountingStore {
    async fn swap(
        &self,
        collection: Collection,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.store.swap(collection, writes).await
    }

    async fn list(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        let entries = self.store.list(collection, after, limit).await?;
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.listed.fetch_add(entries.len(), Ordering::Relaxed);
        Ok(entries)
    }

    async fn counts(&self) -> Result<Counts, StoreError> {
        self.store.counts().await
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cost {
    pub(super) requests: usize,
    pub(super) listed: usize,
}

/// A new server for the store of `world`, which reaches it through `store`.
pub(super) async fn server(world: &World, store: Arc<dyn Store>, settings: AdminSettings) -> World {
    let driver = Arc::new(Driver::new(store, world.clock.clone()));
    driver.ping().await.unwrap();
    let endpoint = Endpoint::new(driver.clone(), Tokens::none());
    let plane = AdminPlane::new(driver.clone(), endpoint.clone(), settings);
    World { driver, endpoint, plane, routes: Arc::default(), ..world.clone() }
}

impl Cost {
    /// What a new server needs to answer `body`.
    pub(super) async fn of_post(world: &World, path: &str, body: &serde_json::Value) -> Self {
        let (requests, listed) = Default::default();
        let store = Arc::new(CountingStore { store: world.store.clone(), requests, listed });
        let server = server(world, store.clone(), defaults()).await;
        assert_eq!(server.post(path, body).await.status, 200);
        Self {
            requests: store.requests.load(Ordering::Relaxed),
            listed: store.listed.load(Ordering::Relaxed),
        }
    }
}
