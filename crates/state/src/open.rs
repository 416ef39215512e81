//! Opening a store by its URL.

use std::path::Path;
use std::sync::Arc;

use crate::old_records::migration;
#[cfg(feature = "remote")]
use crate::stores::postgres::PostgresStore;
#[cfg(feature = "remote")]
use crate::stores::redis::RedisStore;
use crate::stores::sqlite::SqliteStore;
use crate::stores::sqlite::schema::OpenFileError;
use crate::{Driver, Inventory, Store, StoreClock, StoreError, StoreUrl};

/// What a store's URL looks like, for errors and help.
pub const FORMS: &str = "sqlite:<file>, postgres://<host>/<database> or rediss://<host>:<port>";

/// The URL schemes of Redis and Valkey: for a single server (TCP, TLS or socket), for Sentinel, and
/// for a cluster.
const REDIS_SCHEMES: [&str; 14] = [
    "redis",
    "valkey",
    "rediss",
    "valkeys",
    "redis+unix",
    "valkey+unix",
    "redis+sentinel",
    "valkey+sentinel",
    "rediss+sentinel",
    "valkeys+sentinel",
    "redis+cluster",
    "valkey+cluster",
    "rediss+cluster",
    "valkeys+cluster",
];

/// Checks that `url` names a supported store.
///
/// # Errors
/// If it does not.
pub fn check(url: &StoreUrl) -> Result<(), String> {
    match url.scheme.as_str() {
        "sqlite" if url.path.is_empty() => Err("it names no file".to_owned()),
        "sqlite" | "postgres" | "postgresql" => Ok(()),
        other if REDIS_SCHEMES.contains(&other) => Ok(()),
        other => Err(explain_unknown_scheme(other)),
    }
}

fn explain_unknown_scheme(scheme: &str) -> String {
    // A likely typo, such as `redis-cluster` for `redis+cluster`.
    let corrected = scheme.replace(['-', '_'], "+");
    if REDIS_SCHEMES.contains(&corrected.as_str()) {
        format!("write the scheme as `{corrected}:`")
    } else {
        format!("unknown store `{scheme}:`")
    }
}

/// Opens the store at `url`, and returns a connected driver.
///
/// # Errors
/// A [temporary](StoreError::is_temporary) error if it may help to try again, else
/// [`StoreError::Unfit`].
pub async fn open(url: &StoreUrl) -> Result<Arc<Driver>, StoreError> {
    drive(connect(url).await?).await
}

/// Opens the store at `url`.
///
/// # Errors
/// Those of [`open`].
pub async fn connect(url: &StoreUrl) -> Result<Arc<dyn Inventory>, StoreError> {
    Ok(match url.scheme.as_str() {
        "sqlite" => Arc::new(open_sqlite(url).await.map_err(OpenFileError::into_store_error)?),
        #[cfg(feature = "remote")]
        "postgres" | "postgresql" => Arc::new(PostgresStore::connect(url).await?),
        #[cfg(not(feature = "remote"))]
        _ => {
            return Err(StoreError::Unfit(
                "this build has only SQLite. Use `cargo xtask build`".into(),
            ));
        }
        #[cfg(feature = "remote")]
        _ => Arc::new(connect_redis(url).await?),
    })
}

/// Opens the store at `url`, and migrates it if it has the first release's format. The migration
/// needs the gateways' `secrets`.
///
/// # Errors
/// Those of [`open`].
pub async fn connect_migrated(
    url: &StoreUrl,
    secrets: Vec<String>,
) -> Result<Arc<dyn Inventory>, StoreError> {
    #[cfg(feature = "remote")]
    if REDIS_SCHEMES.contains(&url.scheme.as_str()) {
        return Ok(Arc::new(connect_migrated_redis(url, &secrets).await?));
    }

    let Some(path) = url.file().map(Path::to_owned) else { return connect(url).await };
    match open_sqlite(url).await {
        Ok(store) => Ok(Arc::new(store)),
        Err(OpenFileError::NeedsMigration) => {
            let task =
                tokio::task::spawn_blocking(move || migration::sqlite::migrate(&path, &secrets));
            let migration_error = task.await.map_err(migration::failed)?.err();
            // Open the store even if our migration has failed, because another server may have
            // migrated it meanwhile. If that fails too, the migration's error says more.
            connect(url).await.map_err(|error| migration_error.unwrap_or(error))
        }
        Err(OpenFileError::Other(error)) => Err(error),
    }
}

#[cfg(feature = "remote")]
async fn connect_redis(url: &StoreUrl) -> Result<RedisStore, StoreError> {
    let store = RedisStore::connect(url).await?;
    // Old data need not be migrated first if gateways already use the current format here.
    if store.has_first_format().await? && !store.is_in_use().await? {
        return Err(StoreError::needs_migration());
    }
    Ok(store)
}

#[cfg(feature = "remote")]
async fn connect_migrated_redis(
    url: &StoreUrl,
    secrets: &[String],
) -> Result<RedisStore, StoreError> {
    let store = RedisStore::connect(url).await?;
    if !store.has_first_format().await? {
        return Ok(store);
    }

    let with_long_timeout = RedisStore::connect(&url.clone().patient()).await?;
    if let Err(error) = with_long_timeout.migrate(secrets).await {
        if !store.is_in_use().await? {
            return Err(error);
        }
        // The migration failed, but a version without it has already used this store in the current
        // format. So keep serving.
        tracing::error!(%error, "retries of keys in the first format run again");
    }
    Ok(store)
}

async fn open_sqlite(url: &StoreUrl) -> Result<SqliteStore, OpenFileError> {
    let url = url.clone();
    let opened = tokio::task::spawn_blocking(move || SqliteStore::open_file(&url)).await;
    opened.map_err(|error| StoreError::Down(error.to_string()))?
}

/// A driver that is connected to `store`.
///
/// # Errors
/// If the store does not answer.
pub async fn drive(store: Arc<dyn Store>) -> Result<Arc<Driver>, StoreError> {
    let driver = Driver::new(store, StoreClock::system());
    driver.ping().await?;
    Ok(Arc::new(driver))
}
