//! What differs between the three listeners: the size of headers, HTTP/2, and the limit of
//! unauthenticated connections.

use crate::config::table;

/// For whom a listener is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListenerKind {
    /// The state endpoint, for gateways and probes.
    State,
    /// The metrics, for Prometheus.
    Metrics,
    /// The admin API and the dashboard, for operators.
    Admin,
}

impl ListenerKind {
    /// The name of the setting with the listener's address.
    pub(super) const fn setting(self) -> &'static str {
        match self {
            Self::State => table::LISTEN.name,
            Self::Metrics => table::METRICS_LISTEN.name,
            Self::Admin => table::ADMIN_LISTEN.name,
        }
    }

    /// The maximum size of a request's headers. Only browsers bring cookies.
    pub(super) const fn head_bytes_max(self) -> usize {
        match self {
            Self::State | Self::Metrics => 16 << 10,
            Self::Admin => 64 << 10,
        }
    }

    /// Browsers open only six connections with HTTP/1.1, so they get HTTP/2.
    pub(super) const fn offers_http2(self) -> bool {
        matches!(self, Self::Admin)
    }

    /// The maximum number of connections without an authenticated request. An unfinished TLS
    /// handshake takes 90 kB, and a connection with HTTP/2 up to 250 kB.
    pub(super) const fn unauthenticated_max(self) -> usize {
        match self {
            Self::State | Self::Metrics => 768,
            Self::Admin => 128,
        }
    }

    /// Whether a full listener may close an authenticated connection to make room for a new one.
    /// The admin listener does, so that one operator cannot take all connections and lock the
    /// others out. Gateways need their open connections, so there a new connection waits.
    pub(super) const fn replaces_authenticated(self) -> bool {
        matches!(self, Self::Admin)
    }
}
