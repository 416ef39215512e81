//! Mutual TLS between Envoy and the state endpoint.

use serde::Serialize;

use crate::endpoint::Endpoint;

/// What templates know as `tls`.
#[derive(Serialize)]
pub(super) struct StateTls<'a> {
    /// Where Envoy's certificates are, without a final slash.
    directory: &'a str,
    /// The name that the server's certificate must have.
    server_name: &'a str,
    /// Envoy's `san_type` for that name.
    name_type: &'static str,
}

impl<'a> StateTls<'a> {
    pub(super) fn new(state: &'a Endpoint, directory: &'a str) -> Self {
        Self {
            directory: directory.trim_end_matches('/'),
            server_name: &state.host,
            name_type: if state.is_name() { "DNS" } else { "IP_ADDRESS" },
        }
    }
}
