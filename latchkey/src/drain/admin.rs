//! Calls the admin endpoint of a running Envoy.

use std::time::Duration;

use anyhow::{Context as _, Result};

const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct EnvoyAdmin {
    url: String,
}

impl EnvoyAdmin {
    /// `address` is a URL, or only a host and a port.
    pub(crate) fn new(address: &str) -> Self {
        let scheme = if address.contains("://") { "" } else { "http://" };
        Self { url: format!("{scheme}{}", address.trim_end_matches('/')) }
    }

    /// Returns the body of a successful response. Envoy takes a POST for each of its paths.
    pub(crate) async fn call(&self, path: &str) -> Result<String> {
        let request = ureq::post(format!("{}/{path}", self.url));
        let request = request.config().proxy(None).timeout_global(Some(TIMEOUT)).build();

        let send = move || request.send_empty()?.into_body().read_to_string();
        let body = tokio::task::spawn_blocking(send).await?;
        body.with_context(|| format!("Cannot use Envoy's admin endpoint at {}", self.url))
    }
}
