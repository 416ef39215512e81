//! `latchkey envoy-config`: the template values for TLS to the upstream, and for mutual TLS to
//! `latchkey serve`.

use std::path::PathBuf;

use serde::Serialize;
use serde_json::{Value, json};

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

/// How Envoy verifies a service with `https://`.
#[derive(Clone, Debug)]
pub struct UpstreamTls {
    /// As in the URL. The certificate must have this host.
    pub server: Endpoint,
    /// The PEM file with the authorities to trust, on Envoy's machine.
    pub authorities: PathBuf,
}

impl UpstreamTls {
    /// What the service expects in `Host`.
    #[must_use]
    pub fn host_header(&self) -> String {
        let Endpoint { host, port } = &self.server;
        let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
        if *port == 443 { host } else { format!("{host}:{port}") }
    }

    /// What the template knows as `upstream_tls`.
    pub(super) fn for_template(&self) -> Value {
        json!({
            "name": self.server.host.trim_end_matches('.').to_ascii_lowercase(),
            "is_dns": self.server.is_name(),
            "host_header": self.host_header(),
            "authorities": self.authorities.to_string_lossy(),
        })
    }
}
