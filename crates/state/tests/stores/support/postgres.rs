//! Stores in a real Postgres.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};

use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::wait::until_some;
use latchkey_state::stores::postgres::PostgresStore;
use latchkey_state::{Store, StoreError};

use super::Fixture;

/// The server that tests share.
pub(crate) static SHARED: LazyLock<PostgresServer> = LazyLock::new(PostgresServer::start);

/// A store in a schema of its own.
pub(crate) struct Postgres(Arc<PostgresStore>);

impl Fixture for Postgres {
    async fn start() -> Self {
        Self(Arc::new(connect(&SHARED.url("postgres", &new_schema())).await.unwrap()))
    }

    fn store(&self) -> Arc<dyn Store> {
        Arc::clone(&self.0) as Arc<dyn Store>
    }
}

/// URL options for a new schema, with a timeout that is long enough for a busy machine.
pub(crate) fn new_schema() -> String {
    static SCHEMAS: AtomicU32 = AtomicU32::new(0);
    let nth = SCHEMAS.fetch_add(1, Ordering::Relaxed);
    format!("sslmode=disable&timeout_ms=60000&schema=test_{nth}")
}

pub(crate) async fn connect(url: &str) -> Result<PostgresStore, StoreError> {
    PostgresStore::connect(&url.parse().unwrap()).await
}

/// Waits until `condition` holds.
pub(crate) async fn eventually(condition: impl AsyncFn() -> bool) {
    until_some("the condition holds", async || condition().await.then_some(())).await;
}
