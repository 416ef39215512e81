//! A worker's gRPC streams to the server. A call uses a free stream if there is one, and otherwise HTTP.
//!
//! Envoy picks a server only when a stream opens, and has no time limit for a message. So streams are checked
//! every second, and end after any failure. They open and end in ticks, because Envoy goes on using a stream
//! after its message's callback has returned (`Grpc::AsyncStreamImpl::onData`).
//!
//! A worker opens a stream when it has guarded requests. The stream gets calls only after its first
//! ping has returned, so no request fails where streams cannot work. Streams share Envoy's circuit
//! breakers with HTTP calls: see [`Shortage`].
//!
//! A VM may fail while its streams are open. Envoy clears its pointer to a stream that ends, also without the
//! VM (`GrpcStreamClientHandler::onRemoteClose`, since Envoy's pull request 38865).

use latchkey_core::http::classify::SERVICE_TIME_HEADER;
use latchkey_core::wire::NOT_APPLIED_HEADER;
use latchkey_core::wire::stream::{GO_AWAY, NOT_APPLIED, PING};

use super::stream_obstacles::{Obstacle, Shortage};
use super::{Pending, authority};
use crate::engine::CallResult;
use crate::filter::host::Host;

/// Envoy's router sets this header if a circuit breaker has dropped the request (`Filter::onUpstreamAbort` in its
/// `router.cc`).
const OVERLOADED_HEADER: &str = "x-envoy-overloaded";

/// The most gRPC streams to the server per worker. A worker rarely has more concurrent calls.
const STREAMS_MAX: usize = 2;

/// The lifetime of a gRPC stream to a server, limited so that load is rebalanced between servers. Envoy itself
/// resets a stream when it drops the cached gRPC client, after 50 s
/// (`grpc_async_client_manager_config.max_cached_entry_idle_duration`).
const LIFE_US: u64 = 30_000_000;

/// A gRPC stream is pinged after this idle time. Envoy's health checks find an unresponsive server more slowly.
const IDLE_US: u64 = 1_000_000;

/// The timeout for opening, closing or pinging a gRPC stream. No client request waits for these steps.
const PATIENCE_US: u64 = 5_000_000;

/// How long calls to the server use HTTP after a gRPC stream has failed.
const PAUSE_US: u64 = 1_000_000;

/// How often repeated failures of gRPC streams double the fallback to HTTP ([`PAUSE_US`]): up to
/// about four minutes. A stream that lasts for [`LIFE_US`] resets the backoff.
const DOUBLINGS_MAX: u32 = 8;

/// The gRPC status for HTTP's 404 (`http-grpc-status-mapping.md` in the sources of gRPC).
const UNIMPLEMENTED: u32 = 12;

/// The purpose and the result of a finished call to the server or an upstream.
pub(super) type Ended = (Pending, CallResult);

pub(super) struct StateStreams {
    open: Vec<StateStream>,
    /// Whether to open another gRPC stream, because a call has found no free stream and has succeeded over HTTP.
    is_wanted: bool,
    paused_until_us: u64,
    doublings: u32,
    shortage: Shortage,
    is_draining: bool,
}

struct StateStream {
    token: u32,
    phase: Phase,
    /// When the gRPC stream's current step times out, or when an idle stream gets its next ping.
    until_us: u64,
    /// From this time on, the gRPC stream is not used for new calls to the server.
    retires_at_us: u64,
    /// Whether the server has answered a ping on this gRPC stream. Some proxies break streams: they stop forwarding
    /// a request's body once the response has begun.
    is_proven: bool,
}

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
            paused_until_us: 0,
            doublings: 0,
            shortage: Shortage::new(cluster),
            is_draining: false,
        }
    }

    /// Sends a call to the server on a free gRPC stream. Returns false if the call was not sent.
    pub(super) fn send(
        &mut self,
        host: &dyn Host,
        (kind, body): (u8, &[u8]),
        pending: Pending,
        timeout_ms: u32,
    ) -> bool {
        if self.open.is_empty() {
            return false;
        }
        let now_us = host.now_us();
        let is_free =
            |it: &&mut StateStream| matches!(it.phase, Phase::Free) && it.gets_calls(now_us);
        let Some(stream) = self.open.iter_mut().find(is_free) else { return false };
        let is_sent = host.send_message(stream.token, &[&[kind], body].concat());
        if is_sent {
            stream.enter(
                Phase::Calling(pending),
                now_us,
                u64::from(timeout_ms).saturating_mul(1_000),
            );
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

    /// Stops watching an HTTP call. Tells all workers if its response `headers` show that a circuit breaker dropped it.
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

    /// Asks the next tick to open a gRPC stream. A call over HTTP has succeeded, so the server is reachable.
    pub(super) const fn want(&mut self) {
        self.is_wanted = true;
    }

    /// Handles a message on a gRPC stream, and returns the call that it answers. An unreadable `message` is empty.
    pub(super) fn message(&mut self, token: u32, message: &[u8], now_us: u64) -> Option<Ended> {
        let stream = self.open.iter_mut().find(|it| it.token == token)?;
        let (status, body) = message.split_first_chunk().unzip();
        let status = status.copied().map(u16::from_be_bytes);
        let phase = stream.phase;
        if status == Some(GO_AWAY) || matches!(phase, Phase::Closing) {
            stream.retires_at_us = 0;
            return None;
        }
        if matches!(phase, Phase::Opening) {
            // The gRPC stream has just opened, so make its first ping due at the next tick.
            stream.enter(Phase::Free, now_us, 0);
        } else {
            stream.enter(Phase::Free, now_us, IDLE_US);
            if !std::mem::replace(&mut stream.is_proven, true) {
                // This gRPC stream is now usable, so drop any pending request to open another.
                self.is_wanted = false;
            }
        }
        if status != Some(200) {
            self.pause(now_us, PAUSE_US);
        }
        phase.ended(as_http_reply(status, body.unwrap_or_default().to_vec()))
    }

    /// The server or Envoy has ended a stream, with this gRPC status.
    pub(super) fn closed(&mut self, host: &dyn Host, token: u32, status: u32) -> Option<Ended> {
        // Cancel our side too: Envoy keeps its entry for a gRPC stream until both sides have ended it.
        host.cancel_stream(token);
        let at = self.open.iter().position(|it| it.token == token)?;
        let stream = self.open.swap_remove(at);
        if !stream.is_retired(host.now_us()) {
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
        token: Option<&str>,
    ) -> Vec<Ended> {
        let now_us = host.now_us();
        let holds_connections = self.open.iter().any(|it| !it.is_retired(now_us));
        if holds_connections && self.shortage.has_news(host) {
            self.back_off(host, Obstacle::Shortage);
        }
        let is_late =
            |it: &mut StateStream| !matches!(it.phase, Phase::Free) && now_us >= it.until_us;
        let late: Vec<_> = self.open.extract_if(.., is_late).collect();
        for stream in &late {
            host.cancel_stream(stream.token);
            self.pause(now_us, PAUSE_US);
        }
        if let Some(stream) = late.iter().find(|it| !it.is_retired(now_us)) {
            self.back_off(host, if stream.is_proven { Obstacle::Mute } else { Obstacle::Buffered });
        }
        // Reset outdated gRPC streams that never answered a ping, because a graceful close may get no answer either.
        for stream in self.open.extract_if(.., |it| !it.is_proven && it.is_retired(now_us)) {
            host.cancel_stream(stream.token);
        }
        if self.is_draining {
            self.drain(host);
        }
        for stream in self.open.iter_mut().filter(|it| matches!(it.phase, Phase::Free)) {
            if stream.is_retired(now_us) {
                let has_lasted = stream.retires_at_us != 0;
                if has_lasted {
                    self.doublings = 0;
                }
                host.close_stream(stream.token);
                stream.enter(Phase::Closing, now_us, PATIENCE_US);
            } else if now_us >= stream.until_us {
                host.send_message(stream.token, &[PING]);
                stream.enter(Phase::Pinging, now_us, PATIENCE_US);
            }
        }
        let may_open = !self.is_draining
            && now_us >= self.paused_until_us
            && self.open.len() < STREAMS_MAX
            && self.open.iter().all(|it| it.is_proven);
        if std::mem::take(&mut self.is_wanted) && may_open {
            self.open_stream(host, cluster, token);
        }
        late.iter().filter_map(|it| it.phase.ended(without_reply(Some(504)))).collect()
    }

    fn open_stream(&mut self, host: &dyn Host, cluster: &str, authorization: Option<&str>) {
        let now_us = host.now_us();
        if self.open.iter().all(|it| it.is_retired(now_us)) {
            self.shortage.skip_news(host);
        }
        let Some(token) = host.open_stream(cluster, authority(cluster), authorization) else {
            return self.back_off(host, Obstacle::Rejected);
        };
        self.open.push(StateStream {
            token,
            phase: Phase::Opening,
            until_us: now_us.saturating_add(PATIENCE_US),
            retires_at_us: now_us.saturating_add(LIFE_US),
            is_proven: false,
        });
    }

    /// Cancels all gRPC streams to the server that have no call in flight, and opens no more.
    pub(super) fn drain(&mut self, host: &dyn Host) {
        self.is_draining = true;
        for stream in self.open.extract_if(.., |it| !matches!(it.phase, Phase::Calling(_))) {
            host.cancel_stream(stream.token);
        }
    }

    /// Whether any gRPC stream to the server has opened, and still accepts new calls.
    pub(super) fn is_in_use(&self, now_us: u64) -> bool {
        self.open.iter().any(|it| it.gets_calls(now_us))
    }

    /// Whether no gRPC stream to the server is open.
    pub(super) const fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Falls back from gRPC streams to HTTP with exponential backoff, because the cause of the failure may persist.
    fn back_off(&mut self, host: &dyn Host, obstacle: Obstacle) {
        obstacle.log_once(host);
        self.pause(host.now_us(), PAUSE_US.saturating_mul(2_u64.saturating_pow(self.doublings)));
        self.doublings = self.doublings.saturating_add(1).min(DOUBLINGS_MAX);
    }

    /// Stops using all gRPC streams, and opens none for `us`. Calls use HTTP meanwhile, so Envoy
    /// picks a server for each call.
    fn pause(&mut self, now_us: u64, us: u64) {
        self.paused_until_us = self.paused_until_us.max(now_us.saturating_add(us));
        for stream in &mut self.open {
            stream.retires_at_us = 0;
        }
    }
}

impl StateStream {
    const fn is_retired(&self, now_us: u64) -> bool {
        now_us >= self.retires_at_us
    }

    const fn gets_calls(&self, now_us: u64) -> bool {
        self.is_proven && !self.is_retired(now_us)
    }

    const fn enter(&mut self, phase: Phase, now_us: u64, limit_us: u64) {
        (self.phase, self.until_us) = (phase, now_us.saturating_add(limit_us));
    }
}

impl Phase {
    fn ended(self, result: CallResult) -> Option<Ended> {
        let Self::Calling(pending) = self else { return None };
        Some((pending, result))
    }
}

/// Converts a reply on a gRPC stream to the result that the call would have had over HTTP.
fn as_http_reply(status: Option<u16>, body: Vec<u8>) -> CallResult {
    // Add the service time header, or the server's report of a store failure would look like Envoy's own error.
    let mut headers = vec![(SERVICE_TIME_HEADER.to_owned(), Vec::new())];
    // Mark a 401 as "not applied" too, so that the call is retried without waiting for its deadline: a new
    // connection may have a new TLS certificate.
    if matches!(status, Some(NOT_APPLIED | 401)) {
        headers.push((NOT_APPLIED_HEADER.to_owned(), Vec::new()));
    }
    let status = if status == Some(NOT_APPLIED) { Some(503) } else { status };
    CallResult::Ended { status, headers, body }
}

const fn without_reply(status: Option<u16>) -> CallResult {
    CallResult::Ended { status, headers: Vec::new(), body: Vec::new() }
}
