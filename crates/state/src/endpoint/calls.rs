//! Serves one call from a gateway: a batch of operations on keys, or its reports.
//!
//! A call arrives as an HTTP request of its own, or as a message of a [stream](super::stream).
//!
//! A caller's `Access` says which namespaces its token may use. It is `None` if the server has no
//! tokens, and so accepts every caller.

use std::time::{Duration, Instant};

use axum::body::Bytes;
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use latchkey_core::data_loss::SeenStamp;
use latchkey_core::operation::Operation;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::TEXT_BYTES_MAX;
use latchkey_core::wire::state_v1::Gateway;
use tokio::time::timeout;
use tracing::Instrument as _;

use super::batch::Batch;
use super::reports;
use super::tokens::Access;
use super::{
    BatchResult, CallError, Endpoint, PROTOBUF, REQUEST_BYTES_MAX, Room, STORE_TIMEOUT, Tokens,
    authenticate, filter_version, gateways,
};
use crate::statistics::{Note, UnguardedCounts};
use crate::{Applied, Incident};

/// An HTTP request whose caller is authenticated, and whose body has been read.
struct Received<'a> {
    /// `None` if the server has no tokens, and accepts every caller.
    access: Option<&'a Access>,
    body: Bytes,
    /// The body's share of the memory quota. Keep it until the call is served.
    room: Room,
}

/// What statistics need from the description that a gateway sends with its batch.
#[derive(Default)]
struct GatewayCounts {
    /// Empty if the gateway has sent none, or one that is too long.
    namespace: String,
    unguarded: UnguardedCounts,
}

impl GatewayCounts {
    fn of(gateway: &Gateway) -> Self {
        let is_valid = gateway.namespace.len() <= TEXT_BYTES_MAX;
        Self {
            namespace: if is_valid { gateway.namespace.clone() } else { String::new() },
            unguarded: UnguardedCounts {
                unkeyed: gateway.unkeyed,
                state_failures: gateway.state_failures,
            },
        }
    }
}

impl Endpoint {
    /// Serves a batch that has an HTTP request of its own.
    pub(super) async fn serve_batch(&self, request: Request) -> Result<Vec<u8>, CallError> {
        let tokens = self.tokens();
        let Received { access, body, room: _room } = self.receive(request, &tokens).await?;
        self.apply_batch(body, access).await
    }

    /// Serves reports that have an HTTP request of their own.
    pub(super) async fn serve_reports(&self, request: Request) -> Result<Vec<u8>, CallError> {
        let tokens = self.tokens();
        let Received { access, body, room: _room } = self.receive(request, &tokens).await?;
        self.accept_reports(body, access).await
    }

    /// Authenticates the caller, and then reads the body within the memory quota.
    async fn receive<'a>(
        &self,
        request: Request,
        tokens: &'a Tokens,
    ) -> Result<Received<'a>, CallError> {
        let (head, body) = request.into_parts();
        let access = authenticate(&head, tokens, PROTOBUF);
        // Count a wrong token only if the call looks like a gateway's, by its media type.
        let is_gateway = head.headers.get(CONTENT_TYPE).is_some_and(|value| value == PROTOBUF);
        if is_gateway && matches!(access, Err(CallError::Unauthorised)) {
            self.count_rejected_call();
        }
        let access = access?;

        let request = Request::from_parts(head, body);
        let quota = access.and_then(Access::body_quota);
        let (body, room) = self.0.bodies.read_within(quota, request, REQUEST_BYTES_MAX).await?;
        Ok(Received { access, body, room })
    }

    /// Applies the encoded batch in `body`, and returns the encoded reply.
    pub(super) async fn apply_batch(
        &self,
        body: Bytes,
        access: Option<&Access>,
    ) -> Result<Vec<u8>, CallError> {
        let (batch, gateway) = Batch::decode(body)?;
        let mut log = batch.start_log(gateway.as_ref());
        if let Some(access) = access {
            batch
                .check_namespaces(gateway.as_ref(), access)
                .inspect_err(|error| log.failed(error))?;
        }

        let mut gateway_counts = GatewayCounts::default();
        let mut seen_stamp = None;
        if let Some(gateway) = gateway {
            if let Err(error) = filter_version::check(&gateway) {
                log.failed(&error);
                // List it all the same, so that operators find it with its version.
                self.0.gateways.note(gateway, gateways::now());
                return Err(error);
            }
            gateway_counts = GatewayCounts::of(&gateway);
            seen_stamp = self.exchange_seen_stamp(&gateway, access);
            self.0.gateways.note(gateway, gateways::now());
        }

        self.reject_while_store_is_lost().await.inspect_err(|error| log.failed(error))?;
        let (pending, operations) = batch.split(&self.0.asked_rules.read());
        let result = self.apply_operations(operations).instrument(log.span()).await;
        let (mut applied, took) = result.inspect_err(|error| log.failed(error))?;

        let now = applied.now;
        let incidents = std::mem::take(&mut applied.incidents);
        let (reply, notes) = pending.encode(applied, seen_stamp, &self.0.meters, &mut log);
        notes.iter().for_each(Note::log);
        self.count_batch(now, took, &notes, &incidents, &gateway_counts);
        Ok(reply)
    }

    /// Takes the stamp (the store's id and last write time) that `gateway` saw last, and returns
    /// the stamp that it should remember instead.
    fn exchange_seen_stamp(&self, gateway: &Gateway, access: Option<&Access>) -> Option<SeenStamp> {
        // A gateway that may use only some namespaces can report lost data only for its own.
        let mut only_namespace = None;
        if let Some(access) = access
            && access.is_limited()
        {
            if !access.allows(&gateway.namespace) {
                return None;
            }
            only_namespace = Some(gateway.namespace.clone());
        }

        self.0.driver.exchange_seen_stamp(gateway.sighting, only_namespace)
    }

    /// Applies `operations` within the retry budgets. Also returns how long the store took.
    async fn apply_operations(
        &self,
        operations: Vec<Operation>,
    ) -> Result<(Applied, Duration), CallError> {
        // An empty batch is a heartbeat, which needs only the store's time.
        if operations.is_empty()
            && let Some(heartbeat) = self.heartbeat_from_last_ping()
        {
            return Ok((heartbeat, Duration::ZERO));
        }

        let started = Instant::now();
        let result = timeout(STORE_TIMEOUT, self.0.budgets.apply(operations)).await;
        let took = started.elapsed();
        self.0.meters.store_took(took);

        match result {
            Ok(Ok(applied)) => Ok((applied, took)),
            Ok(Err(error)) => {
                if error.is_temporary() {
                    self.note_failed_batch(&error.to_string());
                }
                Err(CallError::Unavailable(error.to_string()))
            }
            Err(_) => {
                let why = format!("no answer within {} s", STORE_TIMEOUT.as_secs());
                Err(CallError::Unavailable(why))
            }
        }
    }

    /// Adds a batch that was applied to the statistics, and to the reports that operators read.
    fn count_batch(
        &self,
        now: StoreTime,
        took: Duration,
        notes: &[Note],
        incidents: &[Incident],
        gateway: &GatewayCounts,
    ) {
        let statistics = &self.0.statistics;
        if !self.0.stores_statistics {
            statistics.count_for_metrics(notes, incidents);
            return;
        }

        statistics.note(now, took, notes);
        self.note_for_reports(now, notes);

        statistics.note_unguarded(now, &gateway.namespace, gateway.unguarded);
        self.note_incidents(now, incidents);
    }

    /// Counts the result of a whole batch in the metrics.
    pub(super) fn meter_batch(&self, result: &Result<Vec<u8>, CallError>) {
        self.0.meters.batch(match result {
            Ok(_) => BatchResult::Answered,
            Err(error) => error.result(),
        });
    }

    /// Takes the encoded reports in `body`, and returns the encoded reply.
    pub(super) async fn accept_reports(
        &self,
        body: Bytes,
        access: Option<&Access>,
    ) -> Result<Vec<u8>, CallError> {
        let call = reports::decode(body, self.0.driver.moment().now)?;
        if let Some(access) = access
            && let Some(forbidden) = call.reported.namespaces().find(|name| !access.allows(name))
        {
            return Err(CallError::Namespace(forbidden.clone()));
        }

        match timeout(STORE_TIMEOUT, self.take_call(call)).await {
            Ok(Ok(())) => Ok(reports::reply()),
            Ok(Err(error)) => Err(CallError::Unavailable(error.to_string())),
            Err(_) => Err(CallError::Unavailable("the store did not respond in time".to_owned())),
        }
    }
}
