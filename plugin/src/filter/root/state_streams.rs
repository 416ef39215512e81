//! A worker's streams to the server. A call uses one that is free, and otherwise HTTP.
//!
//! Envoy picks a server only when a stream opens, and has no time limit for a message. So streams are checked
//! every second, and end after any failure. They open and end in ticks, because Envoy goes on using a stream
//! after its message's callback has returned (`Grpc::AsyncStreamImpl::onData`).

use latchkey_core::http::classify::SERVICE_TIME_HEADER;
use latchkey_core::wire::stream::{GO_AWAY, PING};

use super::Pending;
use crate::engine::CallResult;
use crate::filter::host::Host;

/// A worker rarely has more calls at once.
const STREAMS_MAX: usize = 2;

/// Streams move to other servers this often. Envoy resets them when it drops their client, after 50 s
/// (`grpc_async_client_manager_config.max_cached_entry_idle_duration`).
const LIFE_US: u64 = 30_000_000;

/// A stream that was idle for this long gets a ping. Health checks need longer to find a mute server.
const IDLE_US: u64 = 1_000_000;

/// The time limit for opening, closing and pings. No request waits for them.
const PATIENCE_US: u64 = 5_000_000;

/// How long calls use HTTP after a stream has failed, and after one that cannot work.
const PAUSE_US: u64 = 1_000_000;
const LONG_PAUSE_US: u64 = 60_000_000;

/// The gRPC status for HTTP's 404 (`http-grpc-status-mapping.md` in the sources of gRPC).
const UNIMPLEMENTED: u32 = 12;

/// A call that has ended.
pub(super) type Ended = (Pending, CallResult);

#[derive(Default)]
pub(super) struct StateStreams {
    open: Vec<StateStream>,
    /// Whether a call has found no free stream, and has succeeded over HTTP.
    is_wanted: bool,
    paused_until_us: u64,
    is_draining: bool,
}

struct StateStream {
    token: u32,
    phase: Phase,
    /// When this phase ends at the latest.
    until_us: u64,
    /// From then on it gets no more calls.
    retires_at_us: u64,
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
    /// Returns false if the call was not sent.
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
            |it: &&mut StateStream| matches!(it.phase, Phase::Free) && now_us < it.retires_at_us;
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

    /// A call over HTTP has succeeded, so a stream can too.
    pub(super) const fn want(&mut self) {
        self.is_wanted = true;
    }

    /// A message has arrived. It is empty if it could not be read.
    pub(super) fn message(&mut self, token: u32, message: &[u8], now_us: u64) -> Option<Ended> {
        let stream = self.open.iter_mut().find(|it| it.token == token)?;
        let (status, body) = message.split_first_chunk().unzip();
        let status = status.copied().map(u16::from_be_bytes);
        let phase = stream.phase;
        if status == Some(GO_AWAY) || matches!(phase, Phase::Closing) {
            stream.retires_at_us = 0;
            return None;
        }
        stream.enter(Phase::Free, now_us, IDLE_US);
        if status != Some(200) {
            self.pause(now_us, PAUSE_US);
        }
        // Without this header, the server's text about its store would be read as Envoy's own.
        let headers = vec![(SERVICE_TIME_HEADER.to_owned(), Vec::new())];
        phase.ended(CallResult::Ended { status, headers, body: body.unwrap_or_default().to_vec() })
    }

    /// The server or Envoy has ended a stream, with this gRPC status.
    pub(super) fn closed(&mut self, host: &dyn Host, token: u32, status: u32) -> Option<Ended> {
        // Otherwise Envoy keeps a pointer to it, and uses that when the root ends (`Wasm::Context::~Context`).
        host.cancel_stream(token);
        let at = self.open.iter().position(|it| it.token == token)?;
        let phase = self.open.swap_remove(at).phase;
        if status == UNIMPLEMENTED {
            host.warn("latchkey: the server has no streams, so calls use HTTP. Upgrade it, or remove `state.stream`");
            self.pause(host.now_us(), LONG_PAUSE_US);
        } else if !matches!(phase, Phase::Closing) {
            self.pause(host.now_us(), PAUSE_US);
        }
        phase.ended(without_reply(None))
    }

    /// Opens, checks and ends streams. Returns the calls that have timed out.
    pub(super) fn tick(
        &mut self,
        host: &dyn Host,
        cluster: &str,
        token: Option<&str>,
    ) -> Vec<Ended> {
        let now_us = host.now_us();
        let is_late =
            |it: &mut StateStream| !matches!(it.phase, Phase::Free) && now_us >= it.until_us;
        let late: Vec<_> = self.open.extract_if(.., is_late).collect();
        for stream in &late {
            host.cancel_stream(stream.token);
            if matches!(stream.phase, Phase::Opening) {
                host.warn("latchkey: a stream to the server did not open, so calls use HTTP for a minute. Check that the server responds, and that no proxy buffers it");
                self.pause(now_us, LONG_PAUSE_US);
            }
            self.pause(now_us, PAUSE_US);
        }
        if self.is_draining {
            self.drain(host);
        }
        for stream in self.open.iter_mut().filter(|it| matches!(it.phase, Phase::Free)) {
            if now_us >= stream.retires_at_us {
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
            && self.open.iter().all(|it| !matches!(it.phase, Phase::Opening));
        if std::mem::take(&mut self.is_wanted)
            && may_open
            && let Some(token) = host.open_stream(cluster, token)
        {
            let (until_us, retires_at_us) =
                (now_us.saturating_add(PATIENCE_US), now_us.saturating_add(LIFE_US));
            self.open.push(StateStream { token, phase: Phase::Opening, until_us, retires_at_us });
        }
        late.iter().filter_map(|it| it.phase.ended(without_reply(Some(504)))).collect()
    }

    /// Ends all streams that have no call, and opens no more.
    pub(super) fn drain(&mut self, host: &dyn Host) {
        self.is_draining = true;
        for stream in self.open.extract_if(.., |it| !matches!(it.phase, Phase::Calling(_))) {
            host.cancel_stream(stream.token);
        }
    }

    /// Whether a stream has opened, and still gets calls.
    pub(super) fn is_in_use(&self, now_us: u64) -> bool {
        self.open.iter().any(|it| !matches!(it.phase, Phase::Opening) && now_us < it.retires_at_us)
    }

    /// Whether no stream is open.
    pub(super) const fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Lets Envoy pick the server for each call again.
    fn pause(&mut self, now_us: u64, us: u64) {
        self.paused_until_us = self.paused_until_us.max(now_us.saturating_add(us));
        for stream in &mut self.open {
            stream.retires_at_us = 0;
        }
    }
}

impl StateStream {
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

const fn without_reply(status: Option<u16>) -> CallResult {
    CallResult::Ended { status, headers: Vec::new(), body: Vec::new() }
}
