//! Where the server keeps its state.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use latchkey_harness::{postgres, redis};

use super::service::{Ready, Service};
use super::tls::{StateTls, issue_to_host};
use crate::chaos::ChaosProxy;
use crate::ports;
use crate::processes::Watchdog;
use crate::tools::redis_server;

/// Kinds of store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum StoreKind {
    /// A SQLite file.
    Sqlite,
    /// A Redis or Valkey of our own.
    Redis,
    /// A Postgres of our own.
    Postgres,
}

/// A store.
pub(super) enum Store {
    /// The data folder.
    Sqlite(PathBuf),
    /// The Redis.
    Redis(Box<Service>),
    /// The Postgres, and where servers find it.
    Postgres(Box<Service>, String),
}

// === impl Store ===

impl Store {
    /// Only a `durable` store is sure to keep its data through a crash.
    pub(super) async fn start(
        kind: StoreKind,
        folder: &Path,
        watchdog: &Watchdog,
        durable: bool,
        tls: Option<&StateTls>,
    ) -> anyhow::Result<Self> {
        match kind {
            StoreKind::Sqlite => Ok(Self::Sqlite(folder.join("state"))),
            StoreKind::Redis => start_redis(folder, watchdog, durable).await,
            StoreKind::Postgres => start_postgres(folder, watchdog, durable, tls).await,
        }
    }

    /// Puts a proxy between a Postgres and the servers that will start.
    pub(super) async fn stand_before(&mut self) -> anyhow::Result<Option<ChaosProxy>> {
        let Self::Postgres(process, url) = self else { return Ok(None) };
        let address = process.address();
        let proxy = ChaosProxy::start(address).await?;
        *url = url.replace(&address.to_string(), &proxy.address().to_string());
        Ok(Some(proxy))
    }

    /// Adds this store to the arguments of a `latchkey` command.
    pub(super) fn configure(&self, command: &mut Command) {
        match self {
            Self::Sqlite(data) => {
                // After `latchkey init` on this machine, a new data directory would get no store.
                if command.get_args().all(|argument| argument != "--config") {
                    command.env("LATCHKEY_STORE_MUST_EXIST", "false");
                }
                command.arg("--data-dir").arg(data)
            }
            Self::Redis(redis) => {
                command.args(["--store", &format!("redis://{}", redis.address())])
            }
            Self::Postgres(_, url) => command.args(["--store", url]),
        };
    }

    pub(super) const fn process(&self) -> Option<&Service> {
        match self {
            Self::Sqlite(_) => None,
            Self::Redis(store) | Self::Postgres(store, _) => Some(store),
        }
    }
}

async fn start_redis(folder: &Path, watchdog: &Watchdog, durable: bool) -> anyhow::Result<Store> {
    let at = ports::free()?;
    let mut command = redis::command(&redis_server()?, &folder.join("redis"), at.port())?;
    if durable {
        command.args(["--appendonly", "yes", "--appendfsync", "always"]);
    }
    let redis = Service::start("redis", at, Ready::Redis { at }, command, folder, watchdog).await?;
    Ok(Store::Redis(Box::new(redis)))
}

async fn start_postgres(
    folder: &Path,
    watchdog: &Watchdog,
    durable: bool,
    tls: Option<&StateTls>,
) -> anyhow::Result<Store> {
    // Postgres may run as another user, and must reach its own folder.
    std::fs::set_permissions(folder, Permissions::from_mode(0o711))?;
    let (at, home) = (ports::free()?, folder.join("postgres"));
    let mut command = postgres::create(&home, at.port())?;
    if !durable {
        command.args(["-c", "fsync=off"]);
    }
    let mut options = "sslmode=disable".to_owned();
    if let Some(tls) = tls {
        let issued = issue_to_host(&tls.authority)?;
        postgres::write_private(&home.join("data/server.crt"), &issued.certificate)?;
        postgres::write_private(&home.join("data/server.key"), &issued.key)?;
        command.args(["-c", "ssl=on"]);
        options = format!("ca={}", tls.folder().join("ca.crt").display());
    }
    let ready = Ready::Postgres { at };
    let postgres = Service::start("postgres", at, ready, command, folder, watchdog).await?;
    Ok(Store::Postgres(Box::new(postgres), format!("postgres://postgres@{at}/postgres?{options}")))
}
