//! Calls the admin endpoint of a running Envoy.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use ureq::Agent;
use ureq::http::{Method, Request};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The listeners of a large mesh have tens of megabytes.
const BODY_BYTES_MAX: u64 = 512 << 20;

pub(crate) struct EnvoyAdmin {
    url: String,
}

impl EnvoyAdmin {
    /// `address` is a URL, or only a host and a port.
    pub(crate) fn new(address: &str) -> Self {
        let scheme = if address.contains("://") { "" } else { "http://" };
        Self { url: format!("{scheme}{}", address.trim_end_matches('/')) }
    }

    pub(crate) async fn get(&self, path: &str) -> Result<String> {
        self.call(Method::GET, path).await
    }

    pub(crate) async fn post(&self, path: &str) -> Result<()> {
        self.call(Method::POST, path).await.map(drop)
    }

    /// Returns the body of a successful response.
    async fn call(&self, method: Method, path: &str) -> Result<String> {
        ensure!(self.url.starts_with("http://"), "Envoy's admin endpoint speaks plain HTTP");
        // Each path would become a part of the query, and Envoy would seem to obey.
        ensure!(!self.url.contains(['?', '#']), "The address must not have a `?` or a `#`");

        let url = format!("{}/{path}", self.url);
        let request = Request::builder().method(method).uri(url).body(())?;
        let settings = Agent::config_builder().proxy(None).timeout_global(Some(TIMEOUT));
        let agent = settings.build().new_agent();

        let send = move || {
            agent.run(request)?.into_body().with_config().limit(BODY_BYTES_MAX).read_to_string()
        };
        let body = tokio::task::spawn_blocking(send).await?;
        if matches!(body, Err(ureq::Error::StatusCode(403))) {
            let path = path.split_once('?').map_or(path, |(path, _)| path);
            return body.with_context(|| format!("{} forbids /{path}", self.url));
        }
        body.with_context(|| format!("Cannot use Envoy's admin endpoint at {}", self.url))
    }
}

/// Whether the endpoint has answered 403, as Envoy does for a path outside `admin.allow_paths`.
pub(crate) fn is_forbidden(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(ureq::Error::StatusCode(403)))
}

/// Whether the connection was refused or closed. After a timeout or an error status, the endpoint
/// may still be there.
pub(super) fn is_disconnected(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(ureq::Error::Io(_) | ureq::Error::ConnectionFailed))
}

/// Whether nothing listens there. A closed connection proves less: a tunnel may have broken.
pub(super) fn is_refused(error: &anyhow::Error) -> bool {
    let Some(ureq::Error::Io(cause)) = error.downcast_ref() else { return false };
    cause.kind() == std::io::ErrorKind::ConnectionRefused
}
