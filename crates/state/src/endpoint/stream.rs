//! Serves a filter's calls as messages of one long stream. [`latchkey_core::wire::stream`] has
//! their format.
//!
//! The framing is gRPC's (`PROTOCOL-HTTP2.md` in its sources). Envoy also sends it over
//! HTTP/1.1, so the cluster needs no setting.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, BodyDataStream, Bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::{CONNECTION, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt as _;
use futures_util::stream::{iter, unfold};
use latchkey_core::wire::stream::{BATCH, GO_AWAY, NOT_APPLIED, OBSERVATIONS, PING};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::tokens::Access;
use super::{CallError, Endpoint, REQUEST_BYTES_MAX, REQUEST_TIMEOUT, authenticate, problem};

const GRPC: &str = "application/grpc";

/// The size of a gRPC message's prefix: a compression flag and the message's length.
const PREFIX_BYTES: usize = 5;

/// The compression flag of a message that is not compressed.
const UNCOMPRESSED: u8 = 0;

/// How long a gRPC stream waits for the filter's next message. Filters send one every second.
const IDLE: Duration = Duration::from_secs(60);

/// How long calls are still accepted after [`GO_AWAY`], because they may already be in flight.
const GRACE: Duration = Duration::from_secs(1);

/// An HTTP request extension that tells whether the listener is near its connection limit.
///
/// An Envoy worker needs more connections with gRPC streams than without. So near the limit, the
/// server accepts no streams.
#[derive(Clone)]
pub struct IsCrowded(pub Arc<dyn Fn() -> bool + Send + Sync>);

/// The gRPC stream over which one Envoy worker sends its calls.
struct CallStream {
    endpoint: Endpoint,
    head: Parts,
    body: BodyDataStream,
    /// Bytes that were received but not consumed yet.
    buffered: Bytes,
    /// Changes when the server wants the filter to end this stream.
    going_away: watch::Receiver<bool>,
    /// When the stream ends. `None` until the server has sent [`GO_AWAY`], or a call has failed.
    ends_at: Option<Instant>,
}

/// The beginning of a filter's message.
struct Header {
    /// The kind of call, such as [`BATCH`].
    kind: u8,
    /// How many bytes of the message follow.
    length: u32,
}

/// Accepts a filter's stream, and returns a response whose body has one reply for each call.
/// Rejects the stream if the caller is unknown, or the server is crowded or has lost its store.
pub(super) async fn open(State(endpoint): State<Endpoint>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    if let Err(error) = authenticate(&head, &endpoint.tokens(), GRPC) {
        return error.into_response();
    }
    if head.extensions.get::<IsCrowded>().is_some_and(|IsCrowded(is_crowded)| is_crowded()) {
        // Answer 429, because Envoy's outlier detection would count a 5xx against this server.
        let detail = "This server has too many connections for a stream. Send single calls.";
        return problem(StatusCode::TOO_MANY_REQUESTS, detail);
    }
    if let Err(error) = endpoint.reject_while_store_is_lost().await {
        return error.into_response();
    }

    let mut going_away = endpoint.0.going_away.subscribe();
    // `true` means that the server is shutting down, so this new stream must end too.
    if *going_away.borrow() {
        going_away.mark_changed();
    }
    let body = body.into_data_stream();
    let stream =
        CallStream { endpoint, head, body, buffered: Bytes::new(), going_away, ends_at: None };

    // With an async closure, optimised builds fail with a cycle (E0391).
    let replies = unfold(stream, |mut stream| async move { Some((stream.next().await?, stream)) });
    // The first message is an empty reply, which shows the filter that no proxy buffers the stream.
    let messages = iter([encode_message(200, &[])]).chain(replies).map(Ok::<_, Infallible>);
    // A stream ends so that Envoy picks a server again. Behind a load balancer, that needs a new
    // connection.
    ([(CONTENT_TYPE, GRPC), (CONNECTION, "close")], Body::from_stream(messages)).into_response()
}

impl CallStream {
    /// Waits for the filter's next call, serves it, and returns the reply. Returns [`GO_AWAY`]
    /// instead if the server wants the filter to leave. `None` ends the stream.
    async fn next(&mut self) -> Option<Bytes> {
        let ends_at = self.ends_at.unwrap_or_else(|| Instant::now() + IDLE);
        if Instant::now() >= ends_at {
            return None;
        }

        while self.buffered.is_empty() {
            tokio::select! {
                biased;
                _ = self.going_away.changed(), if self.ends_at.is_none() => {
                    self.ends_at = Some(Instant::now() + GRACE);
                    return Some(encode_message(GO_AWAY, &[]));
                }
                received = timeout_at(ends_at, self.body.next()) => {
                    // A timeout, the end of the body and a broken connection all end the stream.
                    let Ok(Some(Ok(bytes))) = received else { return None };
                    self.buffered = bytes;
                }
            }
        }

        self.answer_call().await
    }

    /// Reads and serves the call that has begun to arrive. `None` if its header is late or invalid.
    async fn answer_call(&mut self) -> Option<Bytes> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let Header { kind, length } = self.read_header(deadline).await?;
        let result = self.serve_call(kind, length, deadline).await;
        if kind == BATCH {
            self.endpoint.meter_batch(&result);
        }

        Some(match result {
            Ok(reply) => encode_message(200, &reply),
            Err(error) => {
                // End the stream, since the rest of the request may be unread. Filters end it after
                // a failure anyway.
                self.ends_at = Some(Instant::now());
                encode_error(&error)
            }
        })
    }

    /// `None` if the header is late or incomplete, or the message is compressed or empty.
    async fn read_header(&mut self, deadline: Instant) -> Option<Header> {
        let bytes = self.read(PREFIX_BYTES + 1, deadline).await.ok()?;
        let [UNCOMPRESSED, a, b, c, d, kind] = *bytes else { return None };
        // The length in gRPC's prefix includes the byte with the kind.
        let length = u32::from_be_bytes([a, b, c, d]).checked_sub(1)?;
        Some(Header { kind, length })
    }

    /// Reads the `length` bytes of a call of this `kind`, and returns its encoded reply.
    async fn serve_call(
        &mut self,
        kind: u8,
        length: u32,
        deadline: Instant,
    ) -> Result<Vec<u8>, CallError> {
        // The token may have expired or been removed since the last message.
        let tokens = self.endpoint.tokens();
        let access = authenticate(&self.head, &tokens, GRPC)?;
        if length > REQUEST_BYTES_MAX {
            return Err(CallError::TooLarge);
        }

        let quota = access.and_then(Access::body_quota);
        let _room = self.endpoint.0.bodies.reserve(quota, length, deadline).await?;
        let body = self.read(length as usize, deadline).await?;

        match kind {
            PING => Ok(Vec::new()),
            BATCH => self.endpoint.apply_batch(body, access).await,
            OBSERVATIONS => self.endpoint.accept_reports(body, access).await,
            _ => Err(CallError::Undecodable(format!("unknown kind {kind}"))),
        }
    }

    /// Reads exactly `length` bytes of the stream.
    async fn read(&mut self, length: usize, deadline: Instant) -> Result<Bytes, CallError> {
        if length <= self.buffered.len() {
            return Ok(self.buffered.split_to(length));
        }

        let mut bytes = Vec::with_capacity(length);
        loop {
            let available = self.buffered.len().min(length - bytes.len());
            bytes.extend_from_slice(&self.buffered.split_to(available));
            if bytes.len() == length {
                return Ok(bytes.into());
            }

            let more =
                timeout_at(deadline, self.body.next()).await.map_err(|_| CallError::TooSlow)?;
            self.buffered = more.and_then(Result::ok).ok_or(CallError::Incomplete)?;
        }
    }
}

fn encode_error(error: &CallError) -> Bytes {
    let is_not_applied = matches!(error, CallError::StoreLost(_));
    let status = if is_not_applied { NOT_APPLIED } else { error.status().as_u16() };
    encode_message(status, error.detail().as_bytes())
}

/// A message for the filter: gRPC's prefix, an HTTP status in two bytes, and `body`.
fn encode_message(status: u16, body: &[u8]) -> Bytes {
    // The length fits in a `u32`, because replies have at most a few MiB.
    let length = u32::try_from(body.len() + 2).unwrap_or(u32::MAX);
    [&[UNCOMPRESSED][..], &length.to_be_bytes(), &status.to_be_bytes(), body].concat().into()
}
