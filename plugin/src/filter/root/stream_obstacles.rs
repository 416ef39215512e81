//! Why a worker temporarily falls back from gRPC streams to HTTP for its calls to the server, and
//! how it tells Envoy's other workers.

use crate::filter::host::{Host, IdMap};
use crate::time::{Instant, millis};

/// Why calls to the server fall back from gRPC streams to HTTP.
#[derive(Clone, Copy, Debug)]
pub(super) enum Obstacle {
    /// A new stream has ended with `UNIMPLEMENTED`, which is gRPC's 404.
    NoRoute,
    /// A stream could not be opened, or has ended before its first ping was answered.
    Rejected,
    /// A new stream has timed out before its first ping was answered.
    Buffered,
    /// A stream that had worked has ended unexpectedly.
    Cut,
    /// A stream that had worked has timed out.
    Mute,
    /// Streams may be using up the connections of HTTP calls. See [`Shortage`].
    Shortage,
}

impl Obstacle {
    /// Logs why gRPC streams are not used, once per Envoy. This is not a warning, because HTTP
    /// works too.
    pub(super) fn log_once(self, host: &dyn Host) {
        // All workers share this flag, and only the one that sets it logs.
        let name = format!("latchkey-logged-{self:?}");
        let (logged, version) = host.shared_data(&name);
        if !logged.is_empty() || !host.set_shared_data(&name, b"1", version) {
            return;
        }

        let reason = match self {
            Self::NoRoute => "a proxy has no route for streams",
            Self::Rejected => "Envoy, a proxy or a crowded server has rejected a stream",
            Self::Buffered => "a new stream got no answer, as behind a proxy that buffers",
            Self::Cut => "a stream was cut off, as by a proxy's time limit or a server's crash",
            Self::Mute => "a stream got no answer in time",
            Self::Shortage => "another call was rejected or slow, as with low circuit breakers",
        };
        host.info(&format!(
            "latchkey: calls to the server use HTTP until a stream works, because {reason}"
        ));
    }
}

/// Detects when gRPC streams may be using up the connections or requests that HTTP calls need.
///
/// A stream counts towards `max_connections` and `max_requests` of its cluster, also while it is
/// idle. With `max_requests: 2`, the streams of one worker would make every call of the other
/// workers fail. So if a circuit breaker rejects a call, all workers end their streams. They learn
/// of it by the version of a shared value.
///
/// A slow call may be waiting for a connection, which its own worker can free. Other failures, such
/// as a server's error, say nothing about streams.
pub(super) struct Shortage {
    /// The key of the value that all workers share. Only its version matters, and not its content.
    name: String,
    seen_version: u32,
    /// The HTTP calls in flight that began while a gRPC stream was open, and when each counts as
    /// slow: after half of its timeout.
    slow_at: IdMap<Instant>,
}

impl Shortage {
    pub(super) fn new(cluster: &str) -> Self {
        let name = format!("latchkey-shortage-{cluster}");
        Self { name, seen_version: 0, slow_at: IdMap::default() }
    }

    /// Starts timing an HTTP call to the server. A slow call may be waiting for a connection held
    /// by a gRPC stream.
    pub(super) fn watch(&mut self, host: &dyn Host, token: u32, timeout_ms: u32) {
        let half_timeout = millis(timeout_ms).checked_div(2).unwrap_or_default();
        self.slow_at.insert(token, host.now().plus(half_timeout));
    }

    pub(super) fn unwatch(&mut self, token: u32) {
        self.slow_at.remove(&token);
    }

    /// Tells all workers that Envoy has rejected an HTTP call to the server, by bumping a shared
    /// value's version. A concurrent write by another worker has the same effect.
    pub(super) fn announce(&self, host: &dyn Host) {
        let (_, version) = host.shared_data(&self.name);
        host.set_shared_data(&self.name, b"1", version);
    }

    /// Whether Envoy has rejected any worker's HTTP call since the last check, or a call of this
    /// worker has become slow.
    pub(super) fn detect(&mut self, host: &dyn Host) -> bool {
        let now = host.now();
        let is_slow = self.slow_at.values().any(|slow_at| now >= *slow_at);
        if is_slow {
            self.slow_at.clear();
        }

        let (_, version) = host.shared_data(&self.name);
        let was_rejected = version != self.seen_version;
        self.seen_version = version;

        is_slow || was_rejected
    }

    /// Forgets earlier HTTP calls that were slow or rejected by Envoy, so that the next gRPC stream
    /// is not blamed.
    pub(super) fn reset(&mut self, host: &dyn Host) {
        self.slow_at.clear();
        let (_, version) = host.shared_data(&self.name);
        self.seen_version = version;
    }
}
