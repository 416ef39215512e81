//! Sends the root context's calls to the server and to upstreams, and handles their responses.

use latchkey_core::request::age;
use latchkey_core::wire::{BATCH_PATH, OBSERVATIONS_PATH, stream};

use super::Running;
use super::state_streams::Ended;
use crate::engine::{Call, CallResult, Input};
use crate::filter::host::{Buffer, Map, response};
use crate::request::value;

/// The purpose of a call in flight, which decides who handles its response.
#[derive(Clone, Copy)]
pub(super) enum Pending {
    State { batch: u64 },
    Upstream { execution: u64 },
    Reports,
}

impl Running {
    /// Sends the queued background reports and request counts to the server. No request waits for this call.
    pub(super) fn send_reports(&mut self) {
        let now_us = self.host.now_us();
        self.shared.results.tick(now_us, self.owes_done);
        if let Some(body) = self.reports.next_call(&self.shared, now_us) {
            self.call_state(Pending::Reports, &body, self.shared.config.state.timeout_ms);
        }
    }

    pub(super) fn call_state(
        &mut self,
        pending: Pending,
        body: &[u8],
        timeout_ms: u32,
    ) -> Option<Input> {
        let (kind, path) = if matches!(pending, Pending::Reports) {
            (stream::OBSERVATIONS, OBSERVATIONS_PATH)
        } else {
            (stream::BATCH, BATCH_PATH)
        };
        if self.state_streams.send(self.host.as_ref(), (kind, body), pending, timeout_ms) {
            return None;
        }
        let cluster = self.shared.config.state.cluster.as_str();
        let mut headers = vec![
            (":method", "POST"),
            (":path", path),
            (":authority", authority(cluster)),
            ("content-type", "application/x-protobuf"),
        ];
        if let Some(token) = &self.token {
            headers.push(("authorization", token));
        }
        let headers = headers.into_iter().map(|(name, value)| (name, value.as_bytes()));
        let token = self.host.call(cluster, headers.collect(), body, timeout_ms);
        self.state_streams.http_call_began(self.host.as_ref(), token, timeout_ms);
        self.expect(token, pending)
    }

    pub(super) fn call_upstream(&self, call: &Call) -> Option<u32> {
        let lines: Vec<_> =
            call.headers.iter().map(|(name, it)| (name, value::bytes(it))).collect();
        let headers = lines.iter().map(|(name, value)| (name.as_str(), value.as_ref()));
        self.host.call(&call.cluster, headers.collect(), &call.body, call.timeout_ms)
    }

    pub(super) fn expect(&mut self, token: Option<u32>, pending: Pending) -> Option<Input> {
        match token {
            Some(token) => {
                self.pending.insert(token, pending);
                None
            }
            None => self.ended((pending, CallResult::NotDispatched)),
        }
    }

    pub(super) fn call_ended(&mut self, token: u32, headers: usize, body_size: usize) {
        let Some(pending) = self.pending.remove(&token) else { return };
        let pairs = if headers == 0 { Vec::new() } else { self.host.map(Map::CallHeaders) };
        let body =
            if body_size == 0 { Vec::new() } else { self.host.buffer(Buffer::CallBody, body_size) };
        let (status, mut headers) = response(pairs);
        // Treat a truncated response as no response.
        let status = status.filter(|_| body.len() == body_size);
        if let Pending::Upstream { execution } = pending {
            age::note_arrival(&mut headers, self.host.unix_s());
            if let Some(stream) = self.engine.stream_of(execution) {
                self.shared.timings.next(self.host.as_ref(), stream);
            }
        } else {
            self.state_streams.http_call_ended(self.host.as_ref(), token, &headers);
            // Open a gRPC stream only while requests are in flight. Heartbeats are too rare to be
            // worth a stream and its pings.
            let has_requests = self.engine.executions_in_flight() > 0;
            if status == Some(200) && self.shared.config.state.stream && has_requests {
                self.state_streams.want();
            }
        }
        self.finish((pending, CallResult::Ended { status, headers, body }));
    }

    pub(super) fn finish(&mut self, call: Ended) {
        let input = self.ended(call);
        self.feed(input);
    }

    /// Handles a finished call to the server or an upstream. Returns the resulting input for the engine, if any.
    pub(super) fn ended(&mut self, (pending, answer): Ended) -> Option<Input> {
        match pending {
            Pending::State { batch } => Some(Input::StateAnswered { batch, answer }),
            Pending::Upstream { execution } => Some(Input::UpstreamAnswered { execution, answer }),
            Pending::Reports => {
                self.reports.ended(&self.shared, &answer, self.owes_done);
                None
            }
        }
    }
}

/// The `:authority` of calls to the server. A proxy in front of the server, such as its sidecar, rejects a name
/// like Istio's `outbound|7070||latchkey.latchkey.svc.cluster.local`.
pub(super) fn authority(cluster: &str) -> &str {
    let (host, port) = cluster.split_once(':').unwrap_or((cluster, "80"));
    let is_host = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    if is_host && port.parse::<u16>().is_ok() { cluster } else { "latchkey" }
}
