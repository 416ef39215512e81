//! A worker's gRPC streams to Latchkey's server, which keeps the state of idempotency keys. A call
//! uses a free stream if there is one, and otherwise HTTP, which costs Envoy more.
//!
//! A stream carries one call at a time. It is *proven* once it has answered a ping, and *retired*
//! once it gets no more calls. A *tick* is a callback of the worker's periodic timer.
//!
//! Envoy picks a server only when a stream opens, and has no time limit for a message. So streams
//! are checked every second, and end after any failure. They open and end in ticks, because Envoy
//! goes on using a stream after its message's callback has returned
//! (`Grpc::AsyncStreamImpl::onData`).
//!
//! A worker opens a stream when it has guarded requests. The stream gets calls only after its first
//! ping has returned, so no request fails where streams cannot work. Streams share Envoy's circuit
//! breakers with HTTP calls: see [`Shortage`].
//!
//! A VM may fail while its streams are open. Envoy clears its pointer to a stream that ends, also
//! without the VM (`GrpcStreamClientHandler::onRemoteClose`, since Envoy's pull request 38865).

use std::time::Duration;

use latchkey_core::http::classify::SERVICE_TIME_HEADER;
use latchkey_core::wire::NOT_APPLIED_HEADER;
use latchkey_core::wire::stream::{GO_AWAY, NOT_APPLIED, PING};

use super::calls::{EndedCall, Pending, authority};
use super::stream_obstacles::{Obstacle, Shortage};
use crate::engine::CallResult;
use crate::filter::host::Host;
use crate::time::{Instant, millis};

/// Envoy's router sets this header if a circuit breaker has dropped the request
/// (`Filter::onUpstreamAbort` in its `router.cc`).
const OVERLOADED_HEADER: &str = "x-envoy-overloaded";

/// The most gRPC streams to the server per worker. A worker rarely has more concurrent calls.
const STREAMS_MAX: usize = 2;

/// The lifetime of a gRPC stream to a server, limited so that load is rebalanced between servers.
/// Envoy itself resets a stream when it drops the cached gRPC client, after 50 s
/// (`grpc_async_client_manager_config.max_cached_entry_idle_duration`).
const LIFETIME: Duration = Duration::from_secs(30);

/// A gRPC stream is pinged after this idle time. Envoy's health checks find an unresponsive server
/// more slowly.
const IDLE: Duration = Duration::from_secs(1);

/// The timeout for opening, closing or pinging a gRPC stream. No client request waits for these
/// steps.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// How long calls to the server use HTTP after a gRPC stream has failed.
const PAUSE: Duration = Duration::from_secs(1);

/// How often repeated failures of gRPC streams double the fallback to HTTP ([`PAUSE`]): up to
/// about four minutes. A stream that lasts for [`LIFETIME`] resets the backoff.
const DOUBLINGS_MAX: u32 = 8;

/// The gRPC status for HTTP's 404 (`http-grpc-status-mapping.md` in the sources of gRPC).
const UNIMPLEMENTED: u32 = 12;

pub(super) struct StateStreams {
    open: Vec<StateStream>,
    /// Whether to open another gRPC stream, because a call has found no free stream and has
    /// succeeded over HTTP.
    is_wanted: bool,
    /// No gRPC stream opens before this time.
    paused_until: Instant,
    /// How often the next backoff doubles [`PAUSE`].
    doublings: u32,
    shortage: Shortage,
    is_draining: bool,
}

struct StateStream {
    token: u32,
    phase: Phase,
    /// When the gRPC stream's current step times out, or when an idle stream gets its next ping.
    deadline: Instant,
    /// How far the worker's own delay has moved that deadline.
    postponed: Duration,
    /// From this time on, the gRPC stream is not used for new calls to the server.
    retires_at: Instant,
    /// Whether a failure or the server's `GO_AWAY` has retired the stream, whatever its age.
    is_retired_early: bool,
    /// Whether the server has answered a ping on this gRPC stream. Some proxies break streams: they
    /// stop forwarding a request's body once the response has begun.
    is_proven: bool,
}

/// What a gRPC stream is doing. In each phase but `Free`, it waits for the server.
#[derive(Clone, Copy)]
enum Phase {
    Opening,
    Free,
    Pinging,
    Calling(Pending),
    Closing,
}

impl StateStreams {
    pub(super) fn new(cluster: &str) -> Self {
        Self {
            open: Vec::new(),
            is_wanted: false,
            paused_until: Instant::START,
            doublings: 0,
            shortage: Shortage::new(cluster),
            is_draining: false,
        }
    }

    /// Sends a call to the server on a free gRPC stream. Returns false if the call was not sent.
    pub(super) fn send(
        &mut self,
        host: &dyn Host,
        kind: u8,
        body: &[u8],
        pending: Pending,
        timeout_ms: u32,
    ) -> bool {
        if self.open.is_empty() {
            return false;
        }

        let now = host.now();
        let free =
            self.open.iter_mut().find(|stream| stream.is_free() && stream.accepts_calls(now));
        let Some(stream) = free else { return false };

        // A call's message is one byte for its kind, and then the body that it would have over
        // HTTP.
        let is_sent = host.send_message(stream.token, &[&[kind], body].concat());
        if is_sent {
            let timeout = millis(timeout_ms);
            stream.enter(Phase::Calling(pending), now, timeout);
        }
        is_sent
    }

    /// Watches a new HTTP call for signs that gRPC streams exhaust Envoy's circuit breakers.
    /// `token` is `None` if Envoy has rejected the call.
    pub(super) fn http_call_began(&mut self, host: &dyn Host, token: Option<u32>, timeout_ms: u32) {
        match token {
            Some(token) if !self.open.is_empty() => self.shortage.watch(host, token, timeout_ms),
            Some(_) => {}
            None => self.shortage.announce(host),
        }
    }

    /// Stops watching an HTTP call. Tells all workers if its response `headers` show that a circuit
    /// breaker dropped it.
    pub(super) fn http_call_ended(
        &mut self,
        host: &dyn Host,
        token: u32,
        headers: &[(String, Vec<u8>)],
    ) {
        self.shortage.unwatch(token);
        if headers.iter().any(|(name, _)| name == OVERLOADED_HEADER) {
            self.shortage.announce(host);
        }
    }

    /// Asks the next tick to open a gRPC stream. A call over HTTP has succeeded, so the server is
    /// reachable.
    pub(super) const fn request_stream(&mut self) {
        self.is_wanted = true;
    }

    /// Handles a message on a gRPC stream, and returns the call that it answers. `None` if it
    /// answers no call, as with the greeting of a new stream or the reply to a ping. An unreadable
    /// `message` is empty.
    pub(super) fn on_message(
        &mut self,
        token: u32,
        message: &[u8],
        now: Instant,
    ) -> Option<EndedCall> {
        let stream = self.open.iter_mut().find(|stream| stream.token == token)?;
        let (status, body) = split_reply(message);

        let phase = stream.phase;
        // `GO_AWAY` answers no call: the server asks to end the stream after its current call.
        if status == Some(GO_AWAY) || matches!(phase, Phase::Closing) {
            stream.is_retired_early = true;
            return None;
        }

        if matches!(phase, Phase::Opening) {
            // The gRPC stream has just opened, so make its first ping due at the next tick.
            stream.enter(Phase::Free, now, Duration::ZERO);
        } else {
            stream.enter(Phase::Free, now, IDLE);
            if !stream.is_proven {
                stream.is_proven = true;
                // This gRPC stream is now usable, so drop any pending request to open another.
                self.is_wanted = false;
            }
        }

        // A stream stays with one server, and this one has failed. Let Envoy pick another.
        if status != Some(200) {
            self.pause(now, PAUSE);
        }
        phase.ended(as_http_reply(status, body.to_vec()))
    }

    /// The server or Envoy has ended a stream, with this gRPC status. Returns the call that was in
    /// flight on it, which ends without a reply.
    pub(super) fn on_close(
        &mut self,
        host: &dyn Host,
        token: u32,
        status: u32,
    ) -> Option<EndedCall> {
        // Cancel our side too: Envoy keeps its entry for a gRPC stream until both sides have ended
        // it.
        host.cancel_stream(token);
        let index = self.open.iter().position(|stream| stream.token == token)?;
        let stream = self.open.swap_remove(index);

        // A retired stream is expected to end. The end of any other is a failure.
        if !stream.is_retired(host.now()) {
            // The obstacle only chooses the text for the log.
            let obstacle = if stream.is_proven {
                Obstacle::Cut
            } else if status == UNIMPLEMENTED {
                Obstacle::NoRoute
            } else {
                Obstacle::Rejected
            };
            self.back_off(host, obstacle);
        }

        stream.phase.ended(without_reply(None))
    }

    /// Opens, pings and closes gRPC streams to the server. Returns the calls that have timed out.
    pub(super) fn tick(
        &mut self,
        host: &dyn Host,
        cluster: &str,
        authorization: Option<&str>,
    ) -> Vec<EndedCall> {
        let now = host.now();
        // An idle stream also uses up a connection. If HTTP calls lack connections, give ours back.
        let holds_connections = self.open.iter().any(|stream| !stream.is_retired(now));
        if holds_connections && self.shortage.detect(host) {
            self.back_off(host, Obstacle::Shortage);
        }

        let timed_out = self.cancel_timed_out(host, now);
        self.cancel_retired_unproven(host, now);
        if self.is_draining {
            self.drain(host);
        }
        self.close_or_ping_free_streams(host, now);

        let is_wanted = std::mem::take(&mut self.is_wanted);
        if is_wanted && self.may_open(now) {
            self.open_stream(host, cluster, authorization);
        }

        // Over HTTP, Envoy would have answered these calls with 504.
        timed_out.iter().filter_map(|stream| stream.phase.ended(without_reply(Some(504)))).collect()
    }

    /// Gives the calls in flight `lost` more, because their replies may only wait for this worker
    /// to read them. Each gets up to `max` in all, so that it can still try another server.
    pub(super) fn postpone_calls(&mut self, lost: Duration, max: Duration) {
        for stream in self.open.iter_mut().filter(|stream| !stream.is_free()) {
            let more = lost.min(max.saturating_sub(stream.postponed));
            stream.postponed = stream.postponed.saturating_add(more);
            stream.deadline = stream.deadline.plus(more);
        }
    }

    /// Cancels the gRPC streams whose current step has timed out, and returns them.
    fn cancel_timed_out(&mut self, host: &dyn Host, now: Instant) -> Vec<StateStream> {
        let timed_out: Vec<_> = self
            .open
            .extract_if(.., |stream| !stream.is_free() && now >= stream.deadline)
            .collect();
        for stream in &timed_out {
            host.cancel_stream(stream.token);
            self.pause(now, PAUSE);
        }

        if let Some(stream) = timed_out.iter().find(|stream| !stream.is_retired(now)) {
            let obstacle = if stream.is_proven { Obstacle::Mute } else { Obstacle::Buffered };
            self.back_off(host, obstacle);
        }
        timed_out
    }

    /// Cancels the retired gRPC streams that never answered a ping, because a graceful close may
    /// get no answer either.
    fn cancel_retired_unproven(&mut self, host: &dyn Host, now: Instant) {
        for stream in self.open.extract_if(.., |stream| !stream.is_proven && stream.is_retired(now))
        {
            host.cancel_stream(stream.token);
        }
    }

    /// Closes the free gRPC streams that have retired, and pings those that have been idle.
    fn close_or_ping_free_streams(&mut self, host: &dyn Host, now: Instant) {
        for stream in self.open.iter_mut().filter(|stream| stream.is_free()) {
            if stream.is_retired(now) {
                // A stream that has worked for its whole lifetime resets the backoff.
                let has_lasted = !stream.is_retired_early;
                if has_lasted {
                    self.doublings = 0;
                }
                host.close_stream(stream.token);
                stream.enter(Phase::Closing, now, STEP_TIMEOUT);
            } else if now >= stream.deadline {
                host.send_message(stream.token, &[PING]);
                stream.enter(Phase::Pinging, now, STEP_TIMEOUT);
            }
        }
    }

    fn may_open(&self, now: Instant) -> bool {
        !self.is_draining
            && now >= self.paused_until
            && self.open.len() < STREAMS_MAX
            && self.open.iter().all(|stream| stream.is_proven)
    }

    fn open_stream(&mut self, host: &dyn Host, cluster: &str, authorization: Option<&str>) {
        let now = host.now();
        if self.open.iter().all(|stream| stream.is_retired(now)) {
            self.shortage.reset(host);
        }

        let Some(token) = host.open_stream(cluster, authority(cluster), authorization) else {
            return self.back_off(host, Obstacle::Rejected);
        };
        self.open.push(StateStream {
            token,
            phase: Phase::Opening,
            deadline: now.plus(STEP_TIMEOUT),
            retires_at: now.plus(LIFETIME),
            is_retired_early: false,
            postponed: Duration::ZERO,
            is_proven: false,
        });
    }

    /// Cancels all gRPC streams to the server that have no call in flight, and opens no more.
    pub(super) fn drain(&mut self, host: &dyn Host) {
        self.is_draining = true;
        for stream in self.open.extract_if(.., |stream| !matches!(stream.phase, Phase::Calling(_)))
        {
            host.cancel_stream(stream.token);
        }
    }

    /// Whether any gRPC stream to the server has opened, and still accepts new calls.
    pub(super) fn is_in_use(&self, now: Instant) -> bool {
        self.open.iter().any(|stream| stream.accepts_calls(now))
    }

    /// Whether no gRPC stream to the server is open.
    pub(super) const fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Falls back from gRPC streams to HTTP with exponential backoff, because the cause of the
    /// failure may persist.
    fn back_off(&mut self, host: &dyn Host, obstacle: Obstacle) {
        obstacle.log_once(host);

        let pause = PAUSE.saturating_mul(2_u32.saturating_pow(self.doublings));
        self.pause(host.now(), pause);
        self.doublings = self.doublings.saturating_add(1).min(DOUBLINGS_MAX);
    }

    /// Stops using all gRPC streams, and opens none for `pause`. Calls use HTTP meanwhile, so
    /// Envoy picks a server for each call.
    fn pause(&mut self, now: Instant, pause: Duration) {
        self.paused_until = self.paused_until.max(now.plus(pause));
        for stream in &mut self.open {
            stream.is_retired_early = true;
        }
    }
}

impl StateStream {
    const fn is_free(&self) -> bool {
        matches!(self.phase, Phase::Free)
    }

    fn is_retired(&self, now: Instant) -> bool {
        self.is_retired_early || now >= self.retires_at
    }

    fn accepts_calls(&self, now: Instant) -> bool {
        self.is_proven && !self.is_retired(now)
    }

    const fn enter(&mut self, phase: Phase, now: Instant, limit: Duration) {
        self.phase = phase;
        self.postponed = Duration::ZERO;
        self.deadline = now.plus(limit);
    }
}

impl Phase {
    /// The call that ends with `result`, if the gRPC stream has one in flight.
    fn ended(self, result: CallResult) -> Option<EndedCall> {
        let Self::Calling(pending) = self else { return None };
        Some(EndedCall { pending, result })
    }
}

/// Splits a reply into its HTTP status (two bytes, big-endian) and its body. A `message` that is
/// too short has neither.
fn split_reply(message: &[u8]) -> (Option<u16>, &[u8]) {
    match message.split_first_chunk() {
        Some((status, body)) => (Some(u16::from_be_bytes(*status)), body),
        None => (None, &[][..]),
    }
}

/// Converts a reply on a gRPC stream to the result that the call would have had over HTTP.
fn as_http_reply(status: Option<u16>, body: Vec<u8>) -> CallResult {
    // Add the service time header, or the server's report of a store failure would look like
    // Envoy's own error.
    let mut headers = vec![(SERVICE_TIME_HEADER.to_owned(), Vec::new())];
    // Mark a 401 as "not applied" too, so that the call is retried without waiting for its
    // deadline: a new connection may have a new TLS certificate.
    if matches!(status, Some(NOT_APPLIED | 401)) {
        headers.push((NOT_APPLIED_HEADER.to_owned(), Vec::new()));
    }

    // `NOT_APPLIED` says that nothing of the call has reached the store. Over HTTP, that is a 503
    // with the header above.
    let status = if status == Some(NOT_APPLIED) { Some(503) } else { status };
    CallResult::Ended { status, headers, body }
}

const fn without_reply(status: Option<u16>) -> CallResult {
    CallResult::Ended { status, headers: Vec::new(), body: Vec::new() }
}
