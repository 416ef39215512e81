//! The state endpoint, which filters call: its handlers, its timeouts, and its limits for the size of a batch.
//!
//! `POST /state/v2/batch` gets a protobuf `BatchRequest` and returns a `BatchReply`
//! (`core/proto/state.proto`). All state is in the store, so any number of servers can use one.
//!
//! * **Each operation stands alone.** If one fails, the others do not. A whole batch fails only if
//!   nothing is known about any of them. It is always safe to retry.
//! * **Everything has a limit**: the size of requests and replies, bodies in memory, and the time
//!   for a body to arrive and for the store to respond.
//! * **Only filters have access.** Tokens are compared by digest in constant time. They may be limited
//!   to namespaces. Browsers are rejected, because a web page could otherwise call a server on
//!   loopback.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, ORIGIN};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use latchkey_core::data_loss::SeenStamp;
use latchkey_core::questions::AskedRules;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::TEXT_BYTES_MAX;
use latchkey_core::wire::state_v1::Gateway;
use latchkey_core::wire::stream::{METHOD, SERVICE};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tracing::warn;

use crate::budgets::Budgets;
use crate::reports::client_reports::ClientReports;
use crate::reports::conflicts::Conflicts;
use crate::reports::observations::Observations;

use crate::reports::replayed_errors::ReplayedErrors;
use crate::statistics::{Note, Statistics};
use crate::tables::dropped::Dropped;
use crate::{Driver, Incident, StoreError};

mod batch;
mod body;
mod caller;
mod counting;
mod error;
mod gateways;
mod last_ping;
mod meters;
mod problem;
mod receipts;
mod reports;
mod rule_modes;
mod stream;
#[cfg(test)]
mod tests;
mod tokens;

pub use body::{BodyError, BodyReader, Room};
pub use caller::Caller;
pub use gateways::{GATEWAY_LIVE, GATEWAYS_MAX, GatewaySeen, Gateways, LiveGateways};
pub use meters::{BatchResult, Meters, OperationKind, ResultKind, STORE_BOUNDS_MS};
pub use problem::problem;
pub use rule_modes::RuleModes;
pub use stream::IsCrowded;
pub use tokens::{TOKEN_BYTES_MIN, TOKENS_MAX, TokenError, Tokens, bearer};

use batch::Batch;
use error::CallError;
use last_ping::LastPing;
use receipts::Receipts;
use tokens::Access;

pub use latchkey_core::wire::{BATCH_PATH, OBSERVATIONS_PATH};

/// The path that filters of 0.1.0 call. Their messages are a subset of the current ones.
const BATCH_PATH_V1: &str = "/state/v1/batch";

/// The media type of requests and replies.
pub const PROTOBUF: &str = "application/x-protobuf";

/// The largest request from a filter to this server, in bytes. Filters split larger batches.
pub const REQUEST_BYTES_MAX: u32 = 4 << 20;

/// The longest reply to more than one operation, in bytes. Envoy drops responses at 32 MiB. A result that does
/// not fit is replaced by `Alone`, which tells the filter to resend that operation in its own batch.
pub const REPLY_BYTES_MAX: usize = 4 << 20;

/// The most operations in a batch: twice what a worker may execute at once by default, so that
/// all its leases can be renewed together.
pub const OPERATIONS_MAX: usize = 8192;

/// How many bytes of gateways' calls the server buffers at once: a quarter of the Helm chart's memory limit,
/// because decoding copies the bodies. Further calls wait. The number of batches has no limit.
const BODIES_BYTES_MAX: usize = 128 << 20;

/// The share of [`BODIES_BYTES_MAX`] for one token or certificate that is limited to namespaces.
const BODIES_SHARE_BYTES: usize = BODIES_BYTES_MAX / 4;

/// How long a batch may take to get memory and to send its body. Filters time out much sooner.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The store's time limit for a batch. Filters have given up by then.
pub const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// The minimum interval between log lines about rejected gateways, because any caller can trigger them.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The HTTP endpoint that filters call to claim keys and report outcomes. Clones share their state.
#[derive(Clone)]
pub struct Endpoint(Arc<Inner>);

struct Inner {
    driver: Arc<Driver>,
    conflicts: Conflicts,
    client_reports: ClientReports,
    replayed_errors: ReplayedErrors,
    observations: Observations,
    budgets: Budgets,
    tokens: RwLock<Tokens>,
    asked_rules: RwLock<AskedRules>,
    gateways: Gateways,
    meters: Meters,
    statistics: Statistics,
    receipts: Receipts,
    /// Whether statistics are stored. Metrics do not depend on it.
    notes: bool,
    bodies: BodyReader,
    last_ping: LastPing,
    /// Each send on this channel ends the filters' open gRPC streams. `true` also ends streams that open later.
    going_away: watch::Sender<bool>,
}

// === impl Endpoint ===

impl Endpoint {
    /// Creates the HTTP endpoint that filters call, backed by `driver`. Callers need one of `tokens`.
    #[must_use]
    pub fn new(driver: Arc<Driver>, tokens: Tokens) -> Self {
        Self::with(driver, tokens, true)
    }

    /// Creates the HTTP endpoint that filters call, backed by `driver`. Callers need one of `tokens`. It stores
    /// statistics only if `notes` is set.
    #[must_use]
    pub fn with(driver: Arc<Driver>, tokens: Tokens, notes: bool) -> Self {
        Self(Arc::new(Inner {
            budgets: Budgets::new(Arc::clone(&driver)),
            driver,
            conflicts: Conflicts::default(),
            client_reports: ClientReports::default(),
            replayed_errors: ReplayedErrors::default(),
            observations: Observations::default(),
            tokens: RwLock::new(tokens),
            asked_rules: RwLock::default(),
            gateways: Gateways::default(),
            meters: Meters::default(),
            statistics: Statistics::default(),
            receipts: Receipts::default(),
            notes,
            bodies: BodyReader::new(BODIES_BYTES_MAX, REQUEST_TIMEOUT),
            last_ping: LastPing::default(),
            going_away: watch::Sender::new(false),
        }))
    }

    /// Sets the rules for which this server resolves unknown outcomes by asking the upstream service. All other
    /// rules with `on_ambiguous: ask` behave as `hold`: their keys are held for an operator.
    #[must_use]
    pub fn with_asked_rules(self, asked_rules: AskedRules) -> Self {
        *self.0.asked_rules.write() = asked_rules;
        self
    }

    /// The rules for which this server resolves unknown outcomes by asking the upstream service.
    #[must_use]
    pub fn asked_rules(&self) -> AskedRules {
        self.0.asked_rules.read().clone()
    }

    /// The HTTP routes that filters call, to be merged with the server's other routes.
    pub fn router(&self) -> Router {
        Router::new()
            .route(BATCH_PATH, post(answer))
            .route(BATCH_PATH_V1, post(answer))
            .route(OBSERVATIONS_PATH, post(observe))
            .route(&format!("/{SERVICE}/{METHOD}"), post(stream::open))
            .with_state(self.clone())
    }

    /// Asks filters to end their gRPC streams, so that Envoy picks a server again. With `is_last`, also ends all
    /// streams that open later.
    pub fn end_streams(&self, is_last: bool) {
        self.0.going_away.send_modify(|it| *it |= is_last);
    }

    /// The lines of the token file that expire, and when they do.
    #[must_use]
    pub fn token_expiries(&self) -> Vec<(usize, SystemTime)> {
        self.0.tokens.read().expiries()
    }

    /// Shows whether two servers accept the same callers. It is too short to confirm a guess. `None` without tokens.
    #[must_use]
    pub fn token_checksum(&self) -> Option<u16> {
        self.0.tokens.read().checksum()
    }

    /// Accepts callers with one of `tokens` from now on.
    pub fn replace_tokens(&self, tokens: Tokens) {
        *self.0.tokens.write() = tokens;
    }

    /// The gateways that have called.
    #[must_use]
    pub fn gateways(&self) -> &Gateways {
        &self.0.gateways
    }

    /// The retry budgets. Servers flush their deposits every [`DEPOSIT_INTERVAL`](crate::budgets::DEPOSIT_INTERVAL).
    #[must_use]
    pub fn budgets(&self) -> &Budgets {
        &self.0.budgets
    }

    /// The metrics of the filters' calls since the server started.
    #[must_use]
    pub fn meters(&self) -> &Meters {
        &self.0.meters
    }

    /// The statistics of request outcomes, by rule and client.
    #[must_use]
    pub fn statistics(&self) -> &Statistics {
        &self.0.statistics
    }

    /// Which keys had their requests rejected.
    #[must_use]
    pub fn conflicts(&self) -> &Conflicts {
        &self.0.conflicts
    }

    /// The stored errors that were replayed to clients.
    #[must_use]
    pub fn replayed_errors(&self) -> &ReplayedErrors {
        &self.0.replayed_errors
    }

    /// Each client's history of request outcomes.
    #[must_use]
    pub fn client_reports(&self) -> &ClientReports {
        &self.0.client_reports
    }

    /// Records unknown outcomes and suspected duplicates in the statistics, and the duplicates in the conflict report.
    pub fn note_incidents(&self, now: StoreTime, incidents: &[Incident]) {
        self.0.statistics.note_incidents(now, incidents);
        self.0.conflicts.note_incidents(now, incidents);
    }

    /// What the rules in observe mode would have done if they were enforced.
    #[must_use]
    pub fn observations(&self) -> &Observations {
        &self.0.observations
    }

    /// Flushes the buffered statistics, reports and bookkeeping. With `is_last`, also flushes what is not due yet.
    /// Servers call it every [`FLUSH_INTERVAL`](crate::statistics::FLUSH_INTERVAL).
    ///
    /// # Errors
    /// If the store cannot be reached. The next call writes the rest.
    pub async fn flush(&self, is_last: bool) -> Result<(), StoreError> {
        let Inner { driver, conflicts, client_reports, observations, budgets, .. } = &*self.0;
        let flushed = tokio::join!(
            driver.bookkeeping().flush(),
            self.flush_statistics(is_last),
            conflicts.flush(driver, is_last),
            client_reports.flush(driver, is_last),
            self.0.replayed_errors.flush(driver, is_last),
            observations.flush(driver, is_last),
            budgets.exchange(),
        );
        <[_; 7]>::from(flushed).into_iter().collect()
    }

    /// How much data each in-memory write buffer has dropped instead of writing it to the store.
    #[must_use]
    pub fn dropped(&self) -> Vec<Dropped> {
        let Inner { driver, statistics, conflicts, client_reports, observations, budgets, .. } =
            &*self.0;
        let mut dropped = vec![
            conflicts.dropped_clashes(),
            client_reports.dropped(),
            conflicts.dropped_retries(),
            self.0.replayed_errors.dropped(),
        ];
        dropped.extend(statistics.dropped());
        dropped.extend([self.0.receipts.dropped(), observations.dropped(), budgets.dropped()]);
        dropped.extend(driver.bookkeeping().dropped());
        dropped
    }

    fn tokens(&self) -> Tokens {
        self.0.tokens.read().clone()
    }

    /// The caller's own memory quota for bodies, if the caller is limited to namespaces.
    fn share(access: Option<&Access>) -> Option<&Arc<Semaphore>> {
        access.filter(|it| it.is_limited()).map(|it| &it.bodies)
    }

    async fn read<'a>(
        &self,
        request: Request,
        tokens: &'a Tokens,
    ) -> Result<(Option<&'a Access>, (Bytes, Room)), CallError> {
        let (head, body) = request.into_parts();
        let access = check(&head, tokens, PROTOBUF);
        let is_gateway = head.headers.get(CONTENT_TYPE).is_some_and(|value| value == PROTOBUF);
        if is_gateway && matches!(access, Err(CallError::Unauthorised)) {
            self.count_rejected_call();
        }
        let access = access?;
        let request = Request::from_parts(head, body);
        Ok((
            access,
            self.0.bodies.read_within(Self::share(access), request, REQUEST_BYTES_MAX).await?,
        ))
    }

    async fn observe(&self, request: Request) -> Result<Vec<u8>, CallError> {
        let tokens = self.tokens();
        let (access, (body, _room)) = self.read(request, &tokens).await?;
        self.note(body, access).await
    }

    async fn note(&self, body: Bytes, access: Option<&Access>) -> Result<Vec<u8>, CallError> {
        let calls = reports::decode(body, self.0.driver.moment().now)?;
        let namespaces = || calls.iter().flat_map(|call| call.reported.namespaces());
        if let Some(forbidden) =
            access.and_then(|access| namespaces().find(|name| !access.allows(name)))
        {
            return Err(CallError::Namespace(forbidden.clone()));
        }
        let noted = async {
            for call in calls {
                self.take_call(call).await?;
            }
            Ok::<_, StoreError>(())
        };
        match timeout(STORE_TIMEOUT, noted).await {
            Ok(Ok(())) => Ok(reports::reply()),
            Ok(Err(error)) => Err(CallError::Unavailable(error.to_string())),
            Err(_) => Err(CallError::Unavailable("the store did not respond in time".to_owned())),
        }
    }

    /// Takes the stamp (the store's id and last write time) that `gateway` saw last, and returns the stamp that it
    /// should remember instead.
    fn exchange_seen_stamp(&self, gateway: &Gateway, access: Option<&Access>) -> Option<SeenStamp> {
        let only = match access.filter(|it| it.is_limited()) {
            Some(access) => {
                Some(access.allows(&gateway.namespace).then(|| gateway.namespace.clone())?)
            }
            None => None,
        };
        self.0.driver.exchange_seen_stamp(gateway.sighting, only)
    }

    async fn reply(&self, request: Request) -> Result<Vec<u8>, CallError> {
        let tokens = self.tokens();
        let (access, (body, _room)) = self.read(request, &tokens).await?;
        self.apply(body, access).await
    }

    fn count(&self, result: &Result<Vec<u8>, CallError>) {
        self.0
            .meters
            .batch(result.as_ref().map_or_else(CallError::result, |_| BatchResult::Answered));
    }

    async fn apply(&self, body: Bytes, access: Option<&Access>) -> Result<Vec<u8>, CallError> {
        let (batch, gateway) = Batch::decode(body)?;
        if let Some(access) = access {
            batch.check(gateway.as_ref(), access)?;
        }
        let unguarded = gateway.as_ref().map_or((0, 0), |it| (it.unkeyed, it.state_failures));
        let reports_results = gateway.as_ref().is_some_and(|gateway| gateway.reports_results);
        let namespace = gateway.as_ref().map(|it| it.namespace.clone());
        let namespace = namespace.filter(|it| it.len() <= TEXT_BYTES_MAX);
        let sighting =
            gateway.as_ref().and_then(|gateway| self.exchange_seen_stamp(gateway, access));
        if let Some(gateway) = gateway {
            self.0.gateways.note(gateway, gateways::now());
        }
        self.reject_while_store_is_lost().await?;
        let (pending, operations) = batch.split(&self.0.asked_rules.read());
        let heartbeat = operations.is_empty().then(|| self.heartbeat_from_last_ping()).flatten();
        let (applied, took) = if let Some(heartbeat) = heartbeat {
            (Ok(Ok(heartbeat)), Duration::ZERO)
        } else {
            let started = Instant::now();
            let applied = timeout(STORE_TIMEOUT, self.0.budgets.apply(operations)).await;
            let took = started.elapsed();
            self.0.meters.store_took(took);
            (applied, took)
        };
        match applied {
            Ok(Ok(mut applied)) => {
                let now = applied.now;
                let incidents = std::mem::take(&mut applied.incidents);
                let (reply, notes) = pending.encode(applied, sighting, &self.0.meters);
                notes.iter().for_each(Note::log);
                if self.0.notes {
                    let namespace = namespace.unwrap_or_default();
                    self.0.statistics.note(now, took, &notes);
                    self.note_for_reports(now, &notes);
                    self.0.statistics.note_unguarded(now, &namespace, unguarded);
                    if !reports_results {
                        self.0.statistics.infer_results(now, &notes);
                        self.0.statistics.infer_results_without_claim(now, &namespace, unguarded);
                    }
                    self.note_incidents(now, &incidents);
                } else {
                    self.0.statistics.count_for_metrics(&notes, &incidents);
                }
                Ok(reply)
            }
            Ok(Err(error)) => {
                if error.is_temporary() {
                    self.note_failed_batch(&error.to_string());
                }
                Err(CallError::Unavailable(error.to_string()))
            }
            Err(_) => Err(CallError::Unavailable(format!(
                "no answer within {} s",
                STORE_TIMEOUT.as_secs()
            ))),
        }
    }
}

/// Logs that a gateway was rejected, at most once in [`LOG_INTERVAL`].
fn log_unknown(certificate: &[String], has_token: bool) {
    static LOGGED: Mutex<Option<Instant>> = Mutex::new(None);
    let mut logged = LOGGED.lock();
    if logged.is_none_or(|at| at.elapsed() > LOG_INTERVAL) {
        *logged = Some(Instant::now());
        warn!(
            ?certificate,
            has_token, "rejected a gateway: its token or certificate is unknown or has expired"
        );
    }
}

/// Checks a request's headers and authenticates its caller. Returns the caller's access, or `None` without tokens.
fn check<'a>(
    head: &Parts,
    tokens: &'a Tokens,
    media_type: &str,
) -> Result<Option<&'a Access>, CallError> {
    let headers = &head.headers;
    if headers.contains_key(ORIGIN) {
        return Err(CallError::Browser);
    }
    let caller = head.extensions.get::<Arc<Caller>>();
    let names = caller.map_or(&[][..], |it| it.names());
    let authorization = headers.get(AUTHORIZATION).map(HeaderValue::as_bytes);
    let access = tokens.admit(authorization, names, SystemTime::now());
    if access.is_err() {
        log_unknown(names, authorization.is_some());
    }
    let access = access?;
    if let Some(caller) = caller {
        caller.accept();
    }
    if headers.get(CONTENT_TYPE).is_none_or(|value| value != media_type) {
        return Err(CallError::WrongMediaType);
    }
    Ok(access)
}

async fn answer(State(endpoint): State<Endpoint>, request: Request) -> Response {
    let result = endpoint.reply(request).await;
    endpoint.count(&result);
    match result {
        Ok(reply) => ([(CONTENT_TYPE, HeaderValue::from_static(PROTOBUF))], reply).into_response(),
        Err(error) => error.into_response(),
    }
}

async fn observe(State(endpoint): State<Endpoint>, request: Request) -> Response {
    match endpoint.observe(request).await {
        Ok(reply) => ([(CONTENT_TYPE, HeaderValue::from_static(PROTOBUF))], reply).into_response(),
        Err(error) => error.into_response(),
    }
}
