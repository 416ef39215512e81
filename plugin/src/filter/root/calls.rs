//! Sends the root context's calls to the server and to upstreams, and handles their responses.
//!
//! The *root context* is the part of the filter that outlives a worker's requests. The *server* is
//! Latchkey's, which keeps the state of idempotency keys. The *engine* is the state machine that
//! asks for the calls, and gets their results as an [`Input`]. Envoy identifies a call by a
//! *token*.

use latchkey_core::request::age;
use latchkey_core::wire::{BATCH_PATH, OBSERVATIONS_PATH, stream};

use super::Running;
use crate::engine::{Call, CallResult, Input};
use crate::filter::host::{Buffer, Map, read_buffer, split_response};
use crate::request::value;

/// The purpose of a call in flight, which decides who handles its response.
#[derive(Clone, Copy)]
pub(super) enum Pending {
    /// A batch of claims and results for the server.
    State { batch: u64 },
    /// A client's request for the upstream.
    Upstream { execution: u64 },
    /// Background reports for the server, such as statistics.
    Reports,
}

/// A finished call to the server or an upstream.
pub(super) struct EndedCall {
    pub(super) pending: Pending,
    pub(super) result: CallResult,
}

impl Running {
    /// Sends the queued background reports and request counts to the server. No request waits for
    /// this call.
    pub(super) fn send_reports(&mut self) {
        let now = self.host.now();
        // A root context that is draining (`owes_done`) or replaced must not let its counts wait.
        let is_replaced =
            self.shared.revision.as_ref().is_some_and(|revision| revision.is_replaced());
        self.shared.results.tick(now, self.owes_done || is_replaced);
        if let Some(body) = self.reports.next_call(&self.shared, now) {
            self.call_server(Pending::Reports, &body, self.shared.config.state.timeout_ms);
        }
    }

    /// Calls the server on a free gRPC stream, or else over HTTP. Returns `None` if the call is on
    /// its way. If Envoy rejects a batch, returns that failure as an input for the engine.
    pub(super) fn call_server(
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
        if self.state_streams.send(self.host.as_ref(), kind, body, pending, timeout_ms) {
            return None;
        }

        let cluster = self.shared.config.state.cluster.as_str();
        let mut headers = vec![
            (":method", "POST"),
            (":path", path),
            (":authority", authority(cluster)),
            ("content-type", "application/x-protobuf"),
        ];
        if let Some(authorization) = &self.authorization {
            headers.push(("authorization", authorization));
        }

        let headers = headers.into_iter().map(|(name, value)| (name, value.as_bytes()));
        let token = self.host.call(cluster, headers.collect(), body, timeout_ms);
        self.state_streams.http_call_began(self.host.as_ref(), token, timeout_ms);
        self.track_call(token, pending)
    }

    /// Sends a client's request to the upstream, and returns the call's token. `None` if Envoy
    /// rejects the call.
    pub(super) fn call_upstream(&self, call: &Call) -> Option<u32> {
        let lines: Vec<_> =
            call.headers.iter().map(|(name, text)| (name, value::bytes(text))).collect();
        let headers = lines.iter().map(|(name, value)| (name.as_str(), value.as_ref()));
        self.host.call(&call.cluster, headers.collect(), &call.body, call.timeout_ms)
    }

    /// Remembers the purpose of the call with this `token`, and returns `None`. Without a token,
    /// Envoy has rejected the call. It then ends at once, with the result of
    /// [`Self::route_call_result`].
    pub(super) fn track_call(&mut self, token: Option<u32>, pending: Pending) -> Option<Input> {
        let Some(token) = token else {
            return self
                .route_call_result(EndedCall { pending, result: CallResult::NotDispatched });
        };
        self.pending.insert(token, pending);
        None
    }

    /// Reads the response to an HTTP call from Envoy, and passes it on. A call that was reset has
    /// no headers, and so no status.
    pub(super) fn on_http_call_response(
        &mut self,
        token: u32,
        header_count: usize,
        body_size: usize,
    ) {
        let Some(pending) = self.pending.remove(&token) else { return };
        let host = self.host.as_ref();

        let pairs = if header_count == 0 { Vec::new() } else { host.map(Map::CallHeaders) };
        let body = read_buffer(host, Buffer::CallBody, body_size);
        let (mut status, mut headers) = split_response(pairs);
        // Treat a truncated response as no response.
        if body.len() != body_size {
            status = None;
        }

        if let Pending::Upstream { execution } = pending {
            // Record when the response was made, so that a replay can say its `Age`.
            age::note_arrival(&mut headers, host.unix_s());
            // For the access log: the upstream's time ends, and that of storing begins.
            if let Some(stream) = self.engine.stream_of(execution) {
                self.shared.timings.start_next_step(host, stream);
            }
        } else {
            self.state_streams.http_call_ended(host, token, &headers);
            // Open a gRPC stream only while requests are in flight. Heartbeats are too rare to be
            // worth a stream and its pings.
            let has_requests = self.engine.executions_in_flight() > 0;
            if status == Some(200) && self.shared.config.state.stream && has_requests {
                self.state_streams.request_stream();
            }
        }

        self.finish_call(EndedCall {
            pending,
            result: CallResult::Ended { status, headers, body },
        });
    }

    /// Handles a finished call, and runs the engine.
    pub(super) fn finish_call(&mut self, call: EndedCall) {
        let input = self.route_call_result(call);
        self.run_engine(input);
    }

    /// Handles a finished call to the server or an upstream. Returns the resulting input for the
    /// engine, if any.
    pub(super) fn route_call_result(&mut self, call: EndedCall) -> Option<Input> {
        let EndedCall { pending, result } = call;
        match pending {
            Pending::State { batch } => Some(Input::StateAnswered { batch, answer: result }),
            Pending::Upstream { execution } => {
                Some(Input::UpstreamAnswered { execution, answer: result })
            }
            Pending::Reports => {
                // After a change of rules, the VM stays, so the reports can wait for a server.
                let must_end = self.owes_done && self.shared.revision.is_none();
                self.reports.call_ended(&self.shared, &result, must_end);
                None
            }
        }
    }
}

/// The `:authority` of calls to the server: the cluster's name if that is a valid host with an
/// optional port, and otherwise `latchkey`. A proxy in front of the server, such as its sidecar,
/// rejects a name like Istio's `outbound|7070||latchkey.latchkey.svc.cluster.local`.
pub(super) fn authority(cluster: &str) -> &str {
    let (host, port) = cluster.split_once(':').unwrap_or((cluster, "80"));
    let is_host = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    if is_host && port.parse::<u16>().is_ok() { cluster } else { "latchkey" }
}
