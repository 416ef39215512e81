//! Sends requests through the [pool](super::pool), and opens connections on demand. Connects and requests time out.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error, Row};

use super::connection::Connection;
use super::error::{locked, reason, stalled, unavailable};
use super::pool::{Place, Pool, Weight};
use super::primary::Primary;
use super::request::{Parameter, Request, Statement};
use super::settings::Settings;
use super::{durability, schema};
use crate::StoreError;
use crate::stores::network::{IF_FAR, TimeLimit, keep_renewing};
use crate::stores::risks::{Risks, StoreRisk};

/// After connecting has failed, requests fail fast for this long.
const PAUSE: Duration = Duration::from_millis(100);

/// How long connecting may take. It continues after the request that needs it has failed.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a connection still waits for Postgres after its caller has timed out, before it is replaced.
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
    line: tokio::sync::Mutex<()>,
    changed: Notify,
    /// Limits large writes to half of the connections.
    large: Arc<Semaphore>,
    /// Limits slow scans to a quarter of the connections.
    slow: Arc<Semaphore>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    pool: Pool,
    connecting: usize,
    failed: Option<(Instant, StoreError)>,
    locked: Option<(Instant, StoreError)>,
    damaged: Option<StoreError>,
    /// Whether Postgres may still be running timed-out requests whose connections we have closed.
    has_abandoned: bool,
}

// === impl Connections ===

impl Connections {
    /// Connects and prepares the schema. Also returns the warnings that are raised if periodic reconnects fail.
    pub(super) async fn open(settings: Settings) -> Result<(Self, Arc<Risks>), StoreError> {
        let settings = Arc::new(settings);
        let primary = Primary::follow(&settings).await;
        let open = async {
            let client = primary.connect(&settings).await?;
            schema::prepare(&client.client, &settings.schema, settings.url.must_exist).await?;
            let inner = Arc::new(Inner {
                runtime: Handle::current(),
                settings: Arc::clone(&settings),
                primary: Arc::clone(&primary),
                line: tokio::sync::Mutex::default(),
                changed: Notify::new(),
                large: Arc::new(Semaphore::new(settings.connections.div_ceil(2))),
                slow: Arc::new(Semaphore::new(settings.connections.div_ceil(4))),
                state: Mutex::default(),
            });
            inner.add(client).await.map(|()| inner)
        };
        let inner = within(CONNECT_TIMEOUT, open).await?;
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

    pub(super) async fn send<R: Request>(
        &self,
        request: R,
        weight: Weight,
    ) -> Result<Vec<R::Row>, StoreError> {
        let limit = self.0.limit(weight);
        let place = async {
            let permit = match weight {
                Weight::Large => Arc::clone(&self.0.large).acquire_owned().await.ok(),
                Weight::Slow => Arc::clone(&self.0.slow).acquire_owned().await.ok(),
                Weight::Swap | Weight::Query => None,
            };
            (permit, self.0.place(weight).await)
        };
        let answer = async {
            // Shed load: a request that is sent just before its deadline would only delay the others.
            let Ok((permit, place)) = tokio::time::timeout(limit * 3 / 4, place).await else {
                return std::future::pending().await;
            };
            let (inner, place) = (Arc::clone(&self.0), place?);
            // The task outlives a caller that times out: the slot stays taken until Postgres answers.
            let running = self.0.runtime.spawn(async move {
                let rows = inner.request(&place, &request, weight).await;
                drop((place, permit));
                inner.changed.notify_waiters();
                rows
            });
            running.await.unwrap_or_else(|error| Err(StoreError::Down(error.to_string())))
        };
        tokio::time::timeout(limit, answer).await.unwrap_or_else(|_| {
            let locked =
                self.0.state().locked.clone().filter(|(at, _)| at.elapsed() < LOCK_REMEMBERED);
            Err(locked.map_or_else(|| late(limit), |(_, error)| error))
        })
    }
}

// === impl Inner ===

impl Inner {
    fn limit(&self, weight: Weight) -> Duration {
        let limit = self.settings.timeout.get();
        if weight == Weight::Slow { limit.max(SLOW_SCAN_LIMIT) } else { limit }
    }

    async fn request<R: Request>(
        &self,
        place: &Place,
        request: &R,
        weight: Weight,
    ) -> Result<Vec<R::Row>, StoreError> {
        let (client, began, limit) = (place.connection(), Instant::now(), self.limit(weight));
        let exchange = async {
            match request.run(&client.client).await {
                Ok(rows) => Ok(rows),
                Err(error) => Err(self.explain(&client.client, &error).await),
            }
        };
        let Ok(rows) = tokio::time::timeout(limit + GRACE, exchange).await else {
            // The other connections use the same network path, so replace them too.
            self.state().pool.close_older(began);
            self.state().has_abandoned = true;
            // Cancel a query: a Postgres session that waits for a lock does not notice that its client is gone.
            // Compare-and-swaps have a lock timeout, and if cancelled would not wait for a synchronous standby.
            if matches!(weight, Weight::Query | Weight::Slow) && place.is_alone() {
                let _may_be_gone = tokio::time::timeout(GRACE, client.cancel()).await;
            }
            return Err(late(limit));
        };
        match rows {
            Ok(_) => self.state().pool.answered(began.elapsed()),
            // After a failover, this connection may point at a replica.
            Err(_) => self.state().pool.close(place),
        }
        rows
    }

    async fn explain(&self, client: &Client, error: &Error) -> StoreError {
        match error.code() {
            Some(&SqlState::LOCK_NOT_AVAILABLE) => {
                let error = locked(client, &self.settings.schema).await;
                self.state().locked.insert((Instant::now(), error)).1.clone()
            }
            Some(&SqlState::DATA_CORRUPTED | &SqlState::INDEX_CORRUPTED) => {
                let why = format!(
                    "Postgres says \"{}\". Repair or restore the database, and restart the server",
                    reason(error)
                );
                self.state().damaged.insert(StoreError::Damaged(why)).clone()
            }
            _ => unavailable(error),
        }
    }

    async fn place(self: &Arc<Self>, weight: Weight) -> Result<Place, StoreError> {
        let _turn = self.line.lock().await;
        loop {
            let changed = self.changed.notified();
            if let Some(place) = self.free_place(weight)? {
                return Ok(place);
            }
            changed.await;
        }
    }

    /// Takes a slot if one is free. If no connection is idle and the pool has room, opens another in the background.
    fn free_place(self: &Arc<Self>, weight: Weight) -> Result<Option<Place>, StoreError> {
        let mut state = self.state();
        state.damaged.clone().map_or(Ok(()), Err)?;
        let place = state.pool.take(self.primary.timeline(), weight);
        let has_room = state.pool.len() + state.connecting < self.settings.connections;
        match state.failed.as_ref().filter(|(at, _)| at.elapsed() < PAUSE) {
            Some((_, error)) if state.pool.len() == 0 => return Err(error.clone()),
            None if has_room && !place.as_ref().is_some_and(|it| it.is_first) => {
                state.connecting += 1;
                let this = Arc::clone(self);
                self.runtime.spawn(async move {
                    let failed = this.connect().await.err().map(|error| (Instant::now(), error));
                    let mut state = this.state();
                    (state.connecting, state.failed) = (state.connecting - 1, failed);
                    this.changed.notify_waiters();
                });
            }
            Some(_) | None => {}
        }
        Ok(place)
    }

    async fn connect(&self) -> Result<(), StoreError> {
        let connect = async {
            let new = self.primary.connect(&self.settings).await.map_err(StoreError::while_open)?;
            if self.state().has_abandoned {
                stalled(&new.client, &self.settings).await?;
                self.state().has_abandoned = false;
            }
            self.add(new).await
        };
        within(CONNECT_TIMEOUT, connect).await
    }

    async fn add(&self, new: Connection) -> Result<(), StoreError> {
        let began = Instant::now();
        // Identify the Postgres instance by its start time. A promoted standby has the same store id and system
        // identifier as its old primary.
        let select = "SELECT extract(epoch FROM pg_postmaster_start_time())::text";
        let timed = async { (new.client.query_typed_one(select, &[]).await, began.elapsed()) };
        // Pipelined, so that checking the durability settings costs no round trip.
        let ((row, round_trip), ()) =
            tokio::join!(timed, durability::check(&new.client, &self.settings));
        let instance = match row {
            Ok(row) => row.get(0),
            Err(error) if error.as_db_error().is_some() => String::new(),
            Err(error) => return Err(unavailable(&error)),
        };
        self.state().pool.add(new, instance, round_trip);
        Ok(())
    }

    async fn renew(self: Arc<Self>, has_moved: bool) -> Result<(), StoreError> {
        let connected = self.connect().await;
        let pool = &mut self.state().pool;
        if has_moved && connected.is_err() {
            pool.close_older(Instant::now());
        }
        // In a full pool, close old connections even if connecting failed: Postgres may not allow another connection.
        if connected.is_ok() || pool.len() >= self.settings.connections {
            pool.retire();
        }
        self.changed.notify_waiters();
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

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    tokio::time::timeout(limit, work).await.unwrap_or_else(|_| Err(late(limit)))
}

fn late(limit: Duration) -> StoreError {
    StoreError::Late(format!("Postgres did not answer within {limit:?}. {IF_FAR}"))
}
