//! A few connections. Each has one open request at most.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Error, Row};

use super::connection::Connection;
use super::error::{locked, reason, stalled, unavailable};
use super::primary::{self, Primary};
use super::schema;
use super::settings::Settings;
use crate::StoreError;

/// A value for a statement.
pub(super) type Parameter = (Box<dyn ToSql + Sync + Send>, Type);

pub(super) fn parameter(value: impl ToSql + Sync + Send + 'static, kind: Type) -> Parameter {
    (Box::new(value), kind)
}

/// How long requests fail at once after a connection failed.
const PAUSE: Duration = Duration::from_millis(100);

/// How long connecting may take. It goes on when the request that needs it has failed.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How much longer than its caller a connection waits for an answer, before it is replaced.
const GRACE: Duration = Duration::from_secs(1);

/// For how long a lock explains why other requests are late.
const LOCK_REMEMBERED: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct Connections(Arc<Inner>);

struct Inner {
    /// Where the store was opened. Connections stay there, whichever task needs them first.
    runtime: Handle,
    settings: Arc<Settings>,
    primary: Arc<Primary>,
    free: Arc<Semaphore>,
    idle: Mutex<Idle>,
}

#[derive(Default)]
struct Idle {
    clients: Vec<Connection>,
    failed: Option<(Instant, StoreError)>,
    locked: Option<(Instant, StoreError)>,
    damaged: Option<StoreError>,
    /// Whether sessions may still work on requests whose connections are closed.
    has_abandoned: bool,
}

// === impl Connections ===

impl Connections {
    pub(super) async fn open(settings: Settings) -> Result<Self, StoreError> {
        let settings = Arc::new(settings);
        let primary = Primary::follow(&settings).await;
        let open = async {
            let client = primary.connect(&settings).await?;
            primary::warn_if_unfenced(&client.client, &settings).await;
            schema::prepare(&client.client, &settings.schema).await?;
            Ok(client)
        };
        let client = within(CONNECT_TIMEOUT, open).await?;
        let free = Arc::new(Semaphore::new(settings.connections));
        let idle = Mutex::new(Idle { clients: vec![client], ..Idle::default() });
        Ok(Self(Arc::new(Inner { runtime: Handle::current(), settings, primary, free, idle })))
    }

    /// How long Postgres waits for a lock. Its error has to arrive before the caller gives up.
    pub(super) fn lock_timeout(&self) -> Duration {
        self.0.settings.timeout * 3 / 4
    }

    /// Sends a statement, once.
    pub(super) async fn query(
        &self,
        statement: String,
        parameters: Vec<Parameter>,
    ) -> Result<Vec<Row>, StoreError> {
        let request = async {
            let free = Arc::clone(&self.0.free).acquire_owned().await;
            let inner = Arc::clone(&self.0);
            // It goes on if the caller gives up: until Postgres answers, the connection is not free.
            let request = self.0.runtime.spawn(async move {
                let _free = free;
                inner.request(&statement, &parameters).await
            });
            request.await.unwrap_or_else(|error| Err(StoreError::Unavailable(error.to_string())))
        };
        let limit = self.0.settings.timeout;
        tokio::time::timeout(limit, request).await.unwrap_or_else(|_| {
            let locked =
                self.0.idle().locked.clone().filter(|(at, _)| at.elapsed() < LOCK_REMEMBERED);
            Err(locked.map_or_else(|| late(limit), |(_, error)| error))
        })
    }
}

// === impl Inner ===

impl Inner {
    async fn request(&self, statement: &str, values: &[Parameter]) -> Result<Vec<Row>, StoreError> {
        let began = Instant::now();
        let client = match self.idle_client()? {
            Some(client) => client,
            None => self.new_client().await?,
        };
        if began.elapsed() > self.settings.timeout {
            self.idle().clients.push(client);
            return Err(StoreError::Unavailable("connecting took too long".into()));
        }
        let values: Vec<_> = values.iter().map(|(it, kind)| (&**it as _, kind.clone())).collect();
        let exchange = async {
            match client.client.query_typed(statement, &values).await {
                Ok(rows) => Ok(rows),
                Err(error) => Err(self.explain(&client.client, &error).await),
            }
        };
        let Ok(rows) = tokio::time::timeout(self.settings.timeout + GRACE, exchange).await else {
            // The others took the same way.
            self.idle().clients.clear();
            self.idle().has_abandoned = true;
            // A session that waits for a lock does not notice that its client is gone. Swaps limit that
            // wait themselves, and one that is cancelled would not wait for a synchronous standby.
            if !statement.starts_with("CALL") {
                let _may_be_gone = tokio::time::timeout(GRACE, client.cancel()).await;
            }
            return Err(late(self.settings.timeout));
        };
        // After an error the connection is closed: it may lead to a replica now.
        rows.inspect(|_| self.idle().clients.push(client))
    }

    async fn explain(&self, client: &Client, error: &Error) -> StoreError {
        match error.code() {
            Some(&SqlState::LOCK_NOT_AVAILABLE) => {
                let error = locked(client, &self.settings.schema).await;
                self.idle().locked.insert((Instant::now(), error)).1.clone()
            }
            Some(&SqlState::DATA_CORRUPTED | &SqlState::INDEX_CORRUPTED) => {
                let why = format!(
                    "Postgres says \"{}\". Repair or restore the database, and restart the server",
                    reason(error)
                );
                self.idle().damaged.insert(StoreError::Damaged(why)).clone()
            }
            _ => unavailable(error),
        }
    }

    async fn new_client(&self) -> Result<Connection, StoreError> {
        let connect = async {
            let new = self.primary.connect(&self.settings).await.map_err(StoreError::while_open)?;
            if self.idle().has_abandoned {
                stalled(&new.client, &self.settings).await?;
                self.idle().has_abandoned = false;
            }
            Ok(new)
        };
        within(CONNECT_TIMEOUT, connect).await.inspect_err(|error| {
            self.idle().failed = Some((Instant::now(), error.clone()));
        })
    }

    fn idle_client(&self) -> Result<Option<Connection>, StoreError> {
        let mut idle = self.idle();
        idle.damaged.clone().map_or(Ok(()), Err)?;
        while let Some(client) = idle.clients.pop() {
            if !client.client.is_closed() && client.timeline == self.primary.timeline() {
                return Ok(Some(client));
            }
        }
        match &idle.failed {
            Some((at, error)) if at.elapsed() < PAUSE => Err(error.clone()),
            _ => Ok(None),
        }
    }

    fn idle(&self) -> MutexGuard<'_, Idle> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connections").finish_non_exhaustive()
    }
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    tokio::time::timeout(limit, work).await.unwrap_or_else(|_| Err(late(limit)))
}

fn late(limit: Duration) -> StoreError {
    StoreError::Unavailable(format!("Postgres did not answer within {limit:?}"))
}
