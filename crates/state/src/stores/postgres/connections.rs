//! Sends requests through the [pool](super::pool), and opens connections on demand. Connects and
//! requests time out.
//!
//! A *slot* is a request's place on a connection, which can carry several requests at once. A
//! request's [`Weight`] says what kind it is, such as a compare-and-swap or a slow scan.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error, Row};

use super::connection::Connection;
use super::error::{ensure_not_stalled, lock_error, reason, unavailable};
use super::pool::{Pool, Slot, Weight};
use super::primary::Primary;
use super::request::{Parameter, Request, Statement};
use super::settings::Settings;
use super::{durability, schema};
use crate::StoreError;
use crate::stores::network::{TIMEOUT_ADVICE, TimeLimit, keep_renewing};
use crate::stores::risks::{Risks, StoreRisk};

/// After connecting has failed, requests fail fast for this long.
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// How long connecting may take. It continues after the request that needs it has failed.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a connection still waits for Postgres after its caller has timed out, before it is
/// replaced.
const GRACE: Duration = Duration::from_secs(1);

/// For this long after a lock timeout, other requests that time out report the same lock.
const LOCK_REMEMBERED: Duration = Duration::from_secs(3);

/// The time limit of a slow scan ([`Weight::Slow`]).
const SLOW_SCAN_LIMIT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug)]
pub(super) struct Connections(Arc<Inner>);

struct Inner {
    /// The runtime that opened the store. All connections run on it.
    runtime: Handle,
    settings: Arc<Settings>,
    primary: Arc<Primary>,
    /// Queues the requests that wait for a slot in the pool, first in, first out.
    queue: tokio::sync::Mutex<()>,
    /// Wakes the first request in the queue when a slot may have become free.
    pool_changed: Notify,
    /// Limits large writes to half of the connections.
    large_writes: Arc<Semaphore>,
    /// Limits slow scans to a quarter of the connections.
    slow_scans: Arc<Semaphore>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    pool: Pool,
    /// How many connections are being opened in the background.
    connecting: usize,
    connect_failure: Option<Failure>,
    lock_failure: Option<Failure>,
    /// Set once Postgres has reported corruption. All later requests fail with it.
    damaged: Option<StoreError>,
    /// Whether Postgres may still be running timed-out requests whose connections we have closed.
    has_abandoned: bool,
}

/// An error that later requests report too, for a while.
struct Failure {
    at: Instant,
    error: StoreError,
}

// === impl Connections ===

impl Connections {
    /// Connects and prepares the schema. Also returns the warnings that are raised if periodic
    /// reconnects fail.
    pub(super) async fn open(settings: Settings) -> Result<(Self, Arc<Risks>), StoreError> {
        let settings = Arc::new(settings);
        let primary = Primary::follow(&settings).await;
        let inner = within(CONNECT_TIMEOUT, Inner::open(&settings, &primary)).await?;

        let weak = Arc::downgrade(&inner);
        let risks = keep_renewing(settings.hosts(), move |has_moved| {
            Some(weak.upgrade()?.renew(has_moved))
        });
        Ok((Self(inner), risks))
    }

    /// The ways in which the Postgres primary's settings could lose commits.
    pub(super) fn risks(&self) -> Vec<StoreRisk> {
        self.0.settings.risks.list()
    }

    pub(super) fn time_limit(&self) -> &TimeLimit {
        &self.0.settings.timeout
    }

    /// How long Postgres waits for a lock. Its error has to arrive before the caller gives up.
    pub(super) fn lock_timeout(&self) -> Duration {
        self.0.settings.timeout.get() * 3 / 4
    }

    /// The lowest latency of the recent requests to Postgres.
    pub(super) fn round_trip(&self) -> Duration {
        self.0.state().pool.round_trip()
    }

    /// Whether a connection is left for claiming keys while a slow scan runs.
    pub(super) fn has_room_for_slow_scans(&self) -> bool {
        self.0.settings.connections > 1
    }

    /// Sends an SQL statement, and never retries it.
    pub(super) async fn query(
        &self,
        statement: String,
        parameters: Vec<Parameter>,
    ) -> Result<Vec<Row>, StoreError> {
        self.send(Statement { text: statement, parameters }, Weight::Query).await
    }

    /// Sends `request` once, when the pool has a slot for it. The time limit includes that wait.
    pub(super) async fn send<R: Request>(
        &self,
        request: R,
        weight: Weight,
    ) -> Result<Vec<R::Row>, StoreError> {
        let limit = self.0.limit(weight);
        timeout(limit, self.queue_and_run(request, weight, limit))
            .await
            .unwrap_or_else(|_| Err(self.0.timeout_error(limit)))
    }

    /// Waits for a slot, and runs `request` in it. Never returns if the wait takes most of `limit`.
    async fn queue_and_run<R: Request>(
        &self,
        request: R,
        weight: Weight,
        limit: Duration,
    ) -> Result<Vec<R::Row>, StoreError> {
        let admission = async {
            let permit = self.0.acquire_permit(weight).await;
            (permit, self.0.acquire_slot(weight).await)
        };
        // Shed load: a request that is sent just before its deadline would only delay the others.
        // Do not fail here, but wait for the timeout in `send`, which chooses the error.
        let Ok((permit, slot)) = timeout(limit * 3 / 4, admission).await else {
            return std::future::pending().await;
        };
        let slot = slot?;

        // The task outlives a caller that times out: the slot stays taken until Postgres answers.
        let inner = Arc::clone(&self.0);
        let task = self.0.runtime.spawn(async move {
            let rows = inner.run(&slot, &request, weight).await;
            drop(slot);
            drop(permit);
            inner.pool_changed.notify_waiters();
            rows
        });
        task.await.unwrap_or_else(|error| Err(StoreError::Down(error.to_string())))
    }
}

// === impl Inner ===

impl Inner {
    /// Opens the first connection, and prepares the schema over it.
    async fn open(
        settings: &Arc<Settings>,
        primary: &Arc<Primary>,
    ) -> Result<Arc<Self>, StoreError> {
        let connection = primary.connect(settings).await?;
        schema::prepare(&connection.client, &settings.schema, settings.url.must_exist).await?;

        let inner = Arc::new(Self {
            runtime: Handle::current(),
            settings: Arc::clone(settings),
            primary: Arc::clone(primary),
            queue: tokio::sync::Mutex::default(),
            pool_changed: Notify::new(),
            large_writes: Arc::new(Semaphore::new(settings.connections.div_ceil(2))),
            slow_scans: Arc::new(Semaphore::new(settings.connections.div_ceil(4))),
            state: Mutex::default(),
        });
        inner.add(connection).await?;
        Ok(inner)
    }

    fn limit(&self, weight: Weight) -> Duration {
        let limit = self.settings.timeout.get();
        if weight == Weight::Slow { limit.max(SLOW_SCAN_LIMIT) } else { limit }
    }

    /// The error for a request that has timed out: a recent lock timeout, if there was one.
    fn timeout_error(&self, limit: Duration) -> StoreError {
        match &self.state().lock_failure {
            Some(failure) if failure.at.elapsed() < LOCK_REMEMBERED => failure.error.clone(),
            Some(_) | None => late(limit),
        }
    }

    /// Runs `request` on the connection of `slot`. After an error, takes that connection out of the
    /// pool. After a timeout, takes out all connections that are older than the request.
    async fn run<R: Request>(
        &self,
        slot: &Slot,
        request: &R,
        weight: Weight,
    ) -> Result<Vec<R::Row>, StoreError> {
        let connection = slot.connection();
        let began = Instant::now();
        let limit = self.limit(weight);

        let exchange = async {
            match request.run(&connection.client).await {
                Ok(rows) => Ok(rows),
                Err(error) => Err(self.explain(&connection.client, &error).await),
            }
        };
        let Ok(rows) = timeout(limit + GRACE, exchange).await else {
            self.abandon(slot, weight, began).await;
            return Err(late(limit));
        };

        match rows {
            Ok(_) => self.state().pool.record_latency(began.elapsed()),
            // After a failover, this connection may point at a replica.
            Err(_) => self.state().pool.close(slot),
        }
        rows
    }

    /// Gives up on the request in `slot`, which Postgres has not answered since `began`.
    async fn abandon(&self, slot: &Slot, weight: Weight, began: Instant) {
        // The other connections use the same network path, so replace them too.
        self.state().pool.close_older(began);
        self.state().has_abandoned = true;

        // Cancel a query: a Postgres session that waits for a lock does not notice that its client
        // is gone. Compare-and-swaps have a lock timeout, and if cancelled would not wait for a
        // synchronous standby.
        if matches!(weight, Weight::Query | Weight::Slow) && slot.is_alone() {
            let _may_be_gone = timeout(GRACE, slot.connection().cancel()).await;
        }
    }

    /// Converts the `error` of a request, and remembers a lock timeout or damage for later
    /// requests.
    async fn explain(&self, client: &Client, error: &Error) -> StoreError {
        match error.code() {
            Some(&SqlState::LOCK_NOT_AVAILABLE) => {
                let error = lock_error(client, &self.settings.schema).await;
                self.state().lock_failure = Some(Failure::now(error.clone()));
                error
            }
            Some(&SqlState::DATA_CORRUPTED | &SqlState::INDEX_CORRUPTED) => {
                let why = format!(
                    "Postgres says \"{}\". Repair or restore the database, and restart the server",
                    reason(error)
                );
                let error = StoreError::Damaged(why);
                self.state().damaged = Some(error.clone());
                error
            }
            _ => unavailable(error),
        }
    }

    /// Waits until a large write or a slow scan may use a connection. Others need no permit.
    async fn acquire_permit(&self, weight: Weight) -> Option<OwnedSemaphorePermit> {
        let semaphore = match weight {
            Weight::Large => &self.large_writes,
            Weight::Slow => &self.slow_scans,
            Weight::Swap | Weight::Query => return None,
        };
        Arc::clone(semaphore).acquire_owned().await.ok()
    }

    /// Waits for this request's turn, and then for a free slot.
    async fn acquire_slot(self: &Arc<Self>, weight: Weight) -> Result<Slot, StoreError> {
        let _turn = self.queue.lock().await;
        loop {
            let changed = self.pool_changed.notified();
            if let Some(slot) = self.try_acquire_slot(weight)? {
                return Ok(slot);
            }
            changed.await;
        }
    }

    /// Takes a slot if one is free. If no connection is idle and the pool has room, opens another
    /// in the background.
    fn try_acquire_slot(self: &Arc<Self>, weight: Weight) -> Result<Option<Slot>, StoreError> {
        let mut state = self.state();
        if let Some(error) = &state.damaged {
            return Err(error.clone());
        }

        let slot = state.pool.take(self.primary.timeline(), weight);
        if let Some(failure) = &state.connect_failure
            && failure.at.elapsed() < RECONNECT_PAUSE
        {
            // Connecting has just failed, so open no connection now. If the pool has none, fail
            // fast.
            return if state.pool.len() == 0 { Err(failure.error.clone()) } else { Ok(slot) };
        }

        let has_room = state.pool.len() + state.connecting < self.settings.connections;
        let found_idle_connection = slot.as_ref().is_some_and(|slot| slot.was_idle);
        if has_room && !found_idle_connection {
            state.connecting += 1;
            self.runtime.spawn(Arc::clone(self).grow_pool());
        }
        Ok(slot)
    }

    /// Opens a connection that the caller has counted in [`State::connecting`].
    async fn grow_pool(self: Arc<Self>) {
        let failure = self.connect().await.err().map(Failure::now);

        let mut state = self.state();
        state.connecting -= 1;
        state.connect_failure = failure;
        self.pool_changed.notify_waiters();
    }

    /// Opens a connection to the primary, and adds it to the pool. Fails if Postgres is still stuck
    /// on requests that we have abandoned.
    async fn connect(&self) -> Result<(), StoreError> {
        let connect = async {
            let new = self.primary.connect(&self.settings).await.map_err(StoreError::while_open)?;
            if self.state().has_abandoned {
                ensure_not_stalled(&new.client, &self.settings).await?;
                self.state().has_abandoned = false;
            }
            self.add(new).await
        };
        within(CONNECT_TIMEOUT, connect).await
    }

    /// Adds `new` to the pool, after asking which Postgres instance it reaches. That query also
    /// measures the round trip.
    async fn add(&self, new: Connection) -> Result<(), StoreError> {
        let began = Instant::now();
        // Identify the Postgres instance by its start time. A promoted standby has the same store
        // id and system identifier as its old primary.
        let select = "SELECT extract(epoch FROM pg_postmaster_start_time())::text";
        let timed = async { (new.client.query_typed_one(select, &[]).await, began.elapsed()) };
        // Pipelined, so that checking the durability settings costs no round trip.
        let ((row, round_trip), ()) =
            tokio::join!(timed, durability::check(&new.client, &self.settings));

        let instance = match row {
            Ok(row) => row.get(0),
            // Postgres refuses the query, so the connection works, but its instance is unknown.
            // The pool treats all connections with an empty name as reaching the same instance.
            Err(error) if error.as_db_error().is_some() => String::new(),
            Err(error) => return Err(unavailable(&error)),
        };
        self.state().pool.add(new, instance, round_trip);
        Ok(())
    }

    /// Opens a new connection, and closes old ones. `has_moved` means that the hosts' names resolve
    /// to none of their old addresses.
    async fn renew(self: Arc<Self>, has_moved: bool) -> Result<(), StoreError> {
        let connected = self.connect().await;

        let pool = &mut self.state().pool;
        if has_moved && connected.is_err() {
            pool.close_older(Instant::now());
        }
        // In a full pool, close old connections even if connecting failed: Postgres may not allow
        // another connection.
        if connected.is_ok() || pool.len() >= self.settings.connections {
            pool.retire();
        }

        self.pool_changed.notify_waiters();
        connected
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connections").finish_non_exhaustive()
    }
}

// === impl Failure ===

impl Failure {
    fn now(error: StoreError) -> Self {
        Self { at: Instant::now(), error }
    }
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    timeout(limit, work).await.unwrap_or_else(|_| Err(late(limit)))
}

fn late(limit: Duration) -> StoreError {
    StoreError::Late(format!("Postgres did not answer within {limit:?}. {TIMEOUT_ADVICE}"))
}
