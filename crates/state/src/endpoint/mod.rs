//! The state endpoint, which filters call: its handlers, its timeouts, and its limits for the size
//! of a batch.
//!
//! `POST /state/v2/batch` gets a protobuf `BatchRequest` and returns a `BatchReply`
//! (`crates/core/proto/state.proto`). All state is in the store, so any number of servers can use one.
//!
//! * **Each operation stands alone.** If one fails, the others do not. A whole batch fails only if
//!   nothing is known about any of them. It is always safe to retry.
//! * **Everything has a limit**: the size of requests and replies, bodies in memory, and the time
//!   for a body to arrive and for the store to respond.
//! * **Only filters have access.** Tokens are compared by digest in constant time. They may be
//!   limited to namespaces. Browsers are rejected, because a web page could otherwise call a server
//!   on loopback.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use axum::Router;
use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, ORIGIN};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use latchkey_core::questions::AskedRules;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::stream::{METHOD, SERVICE};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use tracing::warn;

use crate::budgets::Budgets;
use crate::reports::client_reports::ClientReports;
use crate::reports::conflicts::Conflicts;
use crate::reports::observations::Observations;
use crate::reports::replayed_errors::ReplayedErrors;
use crate::reports::replayed_keys::ReplayedKeys;
use crate::reports::stored_errors::StoredErrorCounts;
use crate::statistics::Statistics;
use crate::tables::dropped::Dropped;
use crate::{Driver, Incident, StoreError};

mod batch;
mod body;
mod call_log;
mod caller;
mod calls;
mod counting;
mod error;
mod filter_version;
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
pub use gateways::{
    GATEWAY_LIVE, GATEWAYS_MAX, GatewaySeen, Gateways, LiveGateways, RevisionState,
};
pub use meters::{BatchResult, Meters, OperationKind, ResultKind, STORE_BOUNDS_MS};
pub use problem::problem;
pub use rule_modes::RuleModes;
pub use stream::IsCrowded;
pub use tokens::{TOKEN_BYTES_MIN, TOKENS_MAX, TokenError, Tokens, bearer};

use error::CallError;
use last_ping::LastPing;
use receipts::Receipts;
use tokens::Access;

pub use latchkey_core::wire::{BATCH_PATH, OBSERVATIONS_PATH};

/// The media type of requests and replies.
pub const PROTOBUF: &str = "application/x-protobuf";

/// The largest request from a filter to this server, in bytes. Filters split larger batches.
pub const REQUEST_BYTES_MAX: u32 = 4 << 20;

/// The longest reply to more than one operation, in bytes. Envoy drops responses at 32 MiB. A
/// result that does not fit is replaced by `Alone`, which tells the filter to resend that operation
/// in its own batch.
pub const REPLY_BYTES_MAX: usize = 4 << 20;

/// The most operations in a batch: twice what a worker may execute at once by default, so that
/// all its leases can be renewed together.
pub const OPERATIONS_MAX: usize = 8192;

/// How many bytes of gateways' calls the server buffers at once: a quarter of the Helm chart's
/// memory limit, because decoding copies the bodies. Further calls wait. The number of batches has
/// no limit.
const BODIES_BYTES_MAX: usize = 128 << 20;

/// The share of [`BODIES_BYTES_MAX`] for one token or certificate that is limited to namespaces.
const BODIES_SHARE_BYTES: usize = BODIES_BYTES_MAX / 4;

/// How long a batch may take to get memory and to send its body. Filters time out much sooner.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The store's time limit for a batch. Filters have given up by then.
pub const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// The minimum interval between log lines about rejected gateways, because any caller can trigger
/// them.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The HTTP endpoint that filters call to claim keys and report outcomes. Clones share their state.
#[derive(Clone)]
pub struct Endpoint(Arc<Inner>);

struct Inner {
    driver: Arc<Driver>,
    conflicts: Conflicts,
    client_reports: ClientReports,
    replayed_errors: ReplayedErrors,
    replayed_keys: ReplayedKeys,
    stored_errors: StoredErrorCounts,
    observations: Observations,
    budgets: Budgets,
    tokens: RwLock<Tokens>,
    asked_rules: RwLock<AskedRules>,
    gateways: Gateways,
    meters: Meters,
    statistics: Statistics,
    /// The gateways' reports that wait until the store confirms that no other server has counted
    /// them.
    receipts: Receipts,
    /// Whether statistics are stored. Metrics do not depend on it.
    stores_statistics: bool,
    bodies: BodyReader,
    /// Whether the store has answered the server's last regular check.
    last_ping: LastPing,
    /// Each send on this channel ends the filters' open gRPC streams. `true` also ends streams that
    /// open later.
    going_away: watch::Sender<bool>,
}

// === impl Endpoint ===

impl Endpoint {
    /// Creates the HTTP endpoint that filters call, backed by `driver`. Callers need one of
    /// `tokens`.
    #[must_use]
    pub fn new(driver: Arc<Driver>, tokens: Tokens) -> Self {
        let stores_statistics = true;
        Self::with(driver, tokens, stores_statistics)
    }

    /// Creates the HTTP endpoint that filters call, backed by `driver`. Callers need one of
    /// `tokens`. It stores statistics only if `stores_statistics` is set.
    #[must_use]
    pub fn with(driver: Arc<Driver>, tokens: Tokens, stores_statistics: bool) -> Self {
        Self(Arc::new(Inner {
            budgets: Budgets::new(Arc::clone(&driver)),
            driver,
            conflicts: Conflicts::default(),
            client_reports: ClientReports::default(),
            replayed_errors: ReplayedErrors::default(),
            replayed_keys: ReplayedKeys::default(),
            stored_errors: StoredErrorCounts::default(),
            observations: Observations::default(),
            tokens: RwLock::new(tokens),
            asked_rules: RwLock::default(),
            gateways: Gateways::default(),
            meters: Meters::default(),
            statistics: Statistics::default(),
            receipts: Receipts::default(),
            stores_statistics,
            bodies: BodyReader::new(BODIES_BYTES_MAX, REQUEST_TIMEOUT),
            last_ping: LastPing::default(),
            going_away: watch::Sender::new(false),
        }))
    }

    /// Sets the rules for which this server resolves unknown outcomes by asking the upstream
    /// service. All other rules with `on_ambiguous: ask` behave as `hold`: their keys are held for
    /// an operator.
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
            .route(BATCH_PATH, post(post_batch))
            .route(OBSERVATIONS_PATH, post(post_reports))
            .route(&format!("/{SERVICE}/{METHOD}"), post(stream::open))
            .with_state(self.clone())
    }

    /// Asks filters to end their gRPC streams, so that Envoy picks a server again. With `is_last`,
    /// also ends all streams that open later.
    pub fn end_streams(&self, is_last: bool) {
        self.0.going_away.send_modify(|ends_later_streams| *ends_later_streams |= is_last);
    }

    /// The lines of the token file that expire, and when they do.
    #[must_use]
    pub fn token_expiries(&self) -> Vec<(usize, SystemTime)> {
        self.0.tokens.read().expiries()
    }

    /// A checksum of the tokens, which shows whether two servers accept the same callers. It is too
    /// short to confirm a guessed token. `None` without tokens.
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

    /// The retry budgets. Servers flush their deposits every
    /// [`DEPOSIT_INTERVAL`](crate::budgets::DEPOSIT_INTERVAL).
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

    /// How often each key was replayed. `None` if this server keeps no statistics.
    #[must_use]
    pub fn replayed_keys(&self) -> Option<&ReplayedKeys> {
        self.0.stores_statistics.then_some(&self.0.replayed_keys)
    }

    /// The errors and redirects that were stored, whether or not a client has retried.
    #[must_use]
    pub fn stored_errors(&self) -> &StoredErrorCounts {
        &self.0.stored_errors
    }

    /// Each client's history of request outcomes.
    #[must_use]
    pub fn client_reports(&self) -> &ClientReports {
        &self.0.client_reports
    }

    /// Records unknown outcomes and suspected duplicates in the statistics, and the duplicates in
    /// the conflict report.
    pub fn note_incidents(&self, now: StoreTime, incidents: &[Incident]) {
        self.0.statistics.note_incidents(now, incidents);
        self.0.conflicts.note_incidents(now, incidents);
    }

    /// What the rules in observe mode would have done if they were enforced.
    #[must_use]
    pub fn observations(&self) -> &Observations {
        &self.0.observations
    }

    /// Flushes the buffered statistics, reports and bookkeeping. With `is_last`, also flushes what
    /// is not due yet. Servers call it every [`FLUSH_INTERVAL`](crate::statistics::FLUSH_INTERVAL).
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
            self.0.replayed_keys.flush(driver, is_last),
            self.0.stored_errors.flush(driver, is_last),
            observations.flush(driver, is_last),
            budgets.refresh_and_flush_limits(),
        );
        // Return the first error, if there is one.
        <[_; 9]>::from(flushed).into_iter().collect()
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
            self.0.replayed_keys.dropped(),
            self.0.stored_errors.dropped(),
        ];
        dropped.extend(statistics.dropped());
        dropped.extend([self.0.receipts.dropped(), observations.dropped(), budgets.dropped()]);
        dropped.extend(driver.bookkeeping().dropped());
        dropped
    }

    fn tokens(&self) -> Tokens {
        self.0.tokens.read().clone()
    }
}

/// Whether a line that was last `logged` at that time is due again. If so, notes the time.
fn is_time_to_log(logged: &Mutex<Option<Instant>>) -> bool {
    let mut logged = logged.lock();
    let is_due = logged.is_none_or(|at| at.elapsed() > LOG_INTERVAL);
    if is_due {
        *logged = Some(Instant::now());
    }
    is_due
}

/// Logs that a gateway was rejected, at most once in [`LOG_INTERVAL`].
fn log_rejected_gateway(certificate: &[String], has_token: bool) {
    static LOGGED: Mutex<Option<Instant>> = Mutex::new(None);
    if is_time_to_log(&LOGGED) {
        warn!(
            ?certificate,
            has_token, "rejected a gateway: its token or certificate is unknown or has expired"
        );
    }
}

/// Checks a request's headers and authenticates its caller. Returns the caller's access, or `None`
/// if the server has no tokens, and so accepts every caller.
fn authenticate<'a>(
    head: &Parts,
    tokens: &'a Tokens,
    media_type: &str,
) -> Result<Option<&'a Access>, CallError> {
    let headers = &head.headers;
    if headers.contains_key(ORIGIN) {
        return Err(CallError::Browser);
    }

    let caller = head.extensions.get::<Arc<Caller>>();
    let names = caller.map_or(&[][..], |caller| caller.names());
    let authorization = headers.get(AUTHORIZATION).map(HeaderValue::as_bytes);
    let access = tokens
        .admit(authorization, names, SystemTime::now())
        .inspect_err(|_| log_rejected_gateway(names, authorization.is_some()))?;
    if let Some(caller) = caller {
        caller.accept();
    }

    if headers.get(CONTENT_TYPE).is_none_or(|value| value != media_type) {
        return Err(CallError::WrongMediaType);
    }
    Ok(access)
}

async fn post_batch(State(endpoint): State<Endpoint>, request: Request) -> Response {
    let result = endpoint.serve_batch(request).await;
    endpoint.meter_batch(&result);
    to_response(result)
}

async fn post_reports(State(endpoint): State<Endpoint>, request: Request) -> Response {
    to_response(endpoint.serve_reports(request).await)
}

fn to_response(result: Result<Vec<u8>, CallError>) -> Response {
    match result {
        Ok(reply) => ([(CONTENT_TYPE, HeaderValue::from_static(PROTOBUF))], reply).into_response(),
        Err(error) => error.into_response(),
    }
}
