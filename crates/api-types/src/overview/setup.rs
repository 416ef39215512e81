//! What only the servers know about a deployment. `latchkey check --production` judges it.

use serde::{Deserialize, Serialize};

use crate::time::StoreTime;

/// How often a server renews its entry, in seconds.
pub const RENEWED_EVERY_S: u64 = 3;

/// The servers of one store, and what surrounds them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Setup {
    /// The store's time.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub now_us: StoreTime,
    /// The servers of the last minute.
    pub servers: Vec<ServerSetup>,
    /// The size of the store. 0 if it does not tell.
    pub used_bytes: u64,
    /// Its free space. Postgres does not tell, nor does Redis without `maxmemory`.
    pub free_bytes: Option<u64>,
    /// Whether less than a tenth of its disk or memory is free.
    #[serde(default)]
    pub is_nearly_full: bool,
    /// Whether it is a single Redis without an append-only file.
    #[serde(default)]
    pub is_memory_only: bool,
    /// Whether it is a Redis that deletes keys when its memory is full.
    #[serde(default)]
    pub evicts_keys: bool,
    /// When `latchkey store backup` last succeeded.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub backup_at_us: Option<StoreTime>,
    /// Whether the last notification was delivered. Null if none has been sent.
    pub was_notified: Option<bool>,
    /// Whether somebody can sign in to this server, and release and resolve keys.
    pub has_operator: bool,
}

/// What a server says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct ServerSetup {
    /// Different for each start.
    pub id: String,
    /// When it last renewed this entry, which it does every three seconds.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub seen_at_us: StoreTime,
    /// Its address for gateways. Null with `only = "admin"`.
    pub listen: Option<String>,
    /// The scheme of its store's URL.
    pub store: String,
    /// Whether it refuses a new store.
    pub store_must_exist: bool,
    /// Whether it has saved the store's last write in a file outside the store's folder.
    pub remembers_store: bool,
    /// Whether it serves gateways that have neither a token nor a certificate.
    pub admits_anybody: bool,
    /// Whether other machines can reach it without TLS.
    pub lacks_tls: bool,
    /// Whether it has a `notify_url`.
    pub notifies: bool,
    /// When somebody last read its metrics.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub scraped_at_us: Option<StoreTime>,
    /// Whether an Envoy has checked its health in the last 70 seconds.
    pub is_checked_by_envoy: bool,
    /// Equal for servers that accept the same gateways. Null without tokens.
    pub token_checksum: Option<u16>,
    /// Equal for servers with the same first secret. Null without a secret.
    pub secret_checksum: Option<u16>,
    /// The configurations of the gateways that have called it, the latest first.
    pub configurations: Vec<SeenConfiguration>,
}

/// A configuration that gateways have run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SeenConfiguration {
    /// Its namespace.
    pub namespace: String,
    /// The SHA-256 of its text.
    pub hash: String,
    /// When its newest worker first called.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub started_at_us: StoreTime,
    /// When one of its workers last called.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub seen_at_us: StoreTime,
}
