//! Makes one HTTP call to an address of the user, with limits on its time and on the size of
//! its response.
//!
//! A call is a lookup, a notification, or a question to a service: "did this request take effect?"
//! The last two are signed. The answer to a question can contain the response to record for the key.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use reqwest::header::{HeaderName, HeaderValue};
use reqwest::{Client, Response, Url};
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use super::url::basic_credentials;
use super::{WebhookSecrets, host_of};
use crate::http::client::{self, PrivateAuthorities};

/// The limit for a whole call, from looking up the host to the last byte of the response.
const TIMEOUT: Duration = Duration::from_secs(10);

/// As large as an operator's request to resolve a key: 1 MiB of body in base64, and its headers.
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// The answer to a lookup is parsed whole, which takes many times its size.
const LOOKUP_BYTES_MAX: usize = 1 << 20;

/// A longer response needs one of [`LONG_RESPONSES_MAX`] permits, which all addresses share. That
/// limits memory, because each address can have many calls at once.
const SHORT_BYTES_MAX: usize = 64 << 10;
const LONG_RESPONSES_MAX: usize = 4;

/// The longest `Retry-After` that is heeded. Payments wait for these calls.
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// Services close idle connections, gunicorn after 2 s. A call that meets such a close fails.
const IDLE_MAX: Duration = Duration::from_secs(1);

/// Calls addresses from the settings. It follows no redirects, and uses no proxy.
#[derive(Clone)]
pub(crate) struct Caller {
    secrets: WebhookSecrets,
    authorities: PrivateAuthorities,
    timeout: Duration,
    long_responses: Arc<Semaphore>,
    /// For each address that has answered 429: when its `Retry-After` ends.
    paused_until: Arc<Mutex<HashMap<String, Instant>>>,
    /// Made for the first call, because most servers never need the system's certificates.
    client: Arc<OnceCell<Client>>,
    #[cfg(feature = "simulated")]
    pub(crate) network: Option<Network>,
}

/// Takes the body of a call in place of a socket, and later sends the body of a response with
/// status 200.
#[cfg(feature = "simulated")]
pub type Network = Arc<dyn Fn(Vec<u8>) -> tokio::sync::oneshot::Receiver<Vec<u8>> + Send + Sync>;

/// A response with any status, also a redirect.
#[derive(Debug)]
pub(crate) struct CallResponse {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
    /// The permit for a long response. Keep it for as long as you keep what you have read from
    /// `body`.
    pub(crate) permit: Option<OwnedSemaphorePermit>,
}

/// Why a call has no complete response. Of the URL, it has only the host.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CallError {
    #[error("{host} did not respond within {} s", TIMEOUT.as_secs())]
    Timeout { host: String },
    #[error("the response of {host} is larger than {limit_mib} MiB")]
    TooLarge { host: String, limit_mib: usize },
    #[error("the call to {host} failed: {why}")]
    Failed { host: String, why: String },
}

impl Caller {
    pub(crate) fn new(secrets: WebhookSecrets) -> Self {
        Self {
            secrets,
            authorities: PrivateAuthorities::default(),
            timeout: TIMEOUT,
            long_responses: Arc::new(Semaphore::new(LONG_RESPONSES_MAX)),
            paused_until: Arc::default(),
            client: Arc::default(),
            #[cfg(feature = "simulated")]
            network: None,
        }
    }

    pub(crate) fn trusting(self, authorities: PrivateAuthorities) -> Self {
        Self { authorities, ..self }
    }

    /// Whether `url` has answered 429 with a `Retry-After` that has not passed yet.
    pub(crate) fn is_paused(&self, url: &str) -> bool {
        let paused_until = self.paused_until.lock();
        paused_until.get(url).is_some_and(|until| Instant::now() < *until)
    }

    #[cfg(test)]
    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Posts the JSON in `body`, with `id` as its `webhook-id`.
    pub(crate) async fn post(
        &self,
        url: &str,
        id: &str,
        body: Vec<u8>,
    ) -> Result<CallResponse, CallError> {
        let called = timeout(self.timeout, self.call(url, id, body)).await;
        called.unwrap_or_else(|_| Err(CallError::Timeout { host: host_of(url) }))
    }

    async fn call(&self, url: &str, id: &str, body: Vec<u8>) -> Result<CallResponse, CallError> {
        let failed = |why: String| CallError::Failed { host: host_of(url), why };
        #[cfg(feature = "simulated")]
        if let Some(network) = &self.network {
            let body = network(body).await.map_err(|_| failed("cannot connect".to_owned()))?;
            return Ok(CallResponse { status: 200, body, permit: None });
        }

        let response = self.send(url, id, body).await.map_err(failed)?;
        self.read(url, response, RESPONSE_BYTES_MAX).await
    }

    /// Gets `url`, which is one of those of the lookup with this `address`.
    pub(crate) async fn get(
        &self,
        address: &str,
        url: &str,
        credential: Option<(HeaderName, HeaderValue)>,
    ) -> Result<CallResponse, CallError> {
        let failed = |why: String| CallError::Failed { host: host_of(address), why };
        let call = async {
            let request = self.client().await.map_err(failed)?.get(url);
            let request = request.header("accept", "application/json");
            let request = request.headers(credential.into_iter().collect());
            let response = request.send().await.map_err(client::cause).map_err(failed)?;
            self.read(address, response, LOOKUP_BYTES_MAX).await
        };
        let called = timeout(self.timeout, call).await;
        called.unwrap_or_else(|_| Err(CallError::Timeout { host: host_of(address) }))
    }

    async fn client(&self) -> Result<&Client, String> {
        let build = async || {
            let builder = client::builder(&self.authorities).await?;
            builder.pool_idle_timeout(IDLE_MAX).build().map_err(client::cause)
        };
        self.client.get_or_try_init(build).await
    }

    async fn read(
        &self,
        url: &str,
        mut response: Response,
        bytes_max: usize,
    ) -> Result<CallResponse, CallError> {
        let failed = |why: String| CallError::Failed { host: host_of(url), why };
        self.heed_retry_after(url, &response);

        let mut body = Vec::new();
        let mut permit = None;
        while let Some(chunk) = response.chunk().await.map_err(client::cause).map_err(failed)? {
            let length = body.len() + chunk.len();
            if length > bytes_max {
                return Err(CallError::TooLarge { host: host_of(url), limit_mib: bytes_max >> 20 });
            }
            if length > SHORT_BYTES_MAX && permit.is_none() {
                permit = Arc::clone(&self.long_responses).acquire_owned().await.ok();
                // Reserve the most at once. A buffer that doubles leaves twice its size to the
                // allocator.
                body.reserve_exact(bytes_max - body.len());
            }
            body.extend_from_slice(&chunk);
        }
        Ok(CallResponse { status: response.status().as_u16(), body, permit })
    }

    async fn send(&self, url: &str, id: &str, body: Vec<u8>) -> Result<Response, String> {
        // The HTTP client would drop a password that is not UTF-8. So take the credentials out of
        // the URL, and send them as a header below.
        let mut address = Url::parse(url).map_err(|error| error.to_string())?;
        let _fails_only_without_host = address.set_username("").and(address.set_password(None));

        // The receiver compares this time with its own clock, so the store's clock is of no use.
        let now_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let mut request = self
            .client()
            .await?
            .post(address)
            .header("content-type", "application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", now_s.to_string());
        if let Some(signature) = self.secrets.sign(id, now_s, &body) {
            request = request.header("webhook-signature", signature);
        }
        if let Some(credentials) = basic_credentials(url) {
            request = request.header("authorization", credentials);
        }
        request.body(body).send().await.map_err(client::cause)
    }

    fn heed_retry_after(&self, url: &str, response: &Response) {
        if response.status() != 429 {
            return;
        }
        let Some(retry_after) = response.headers().get("retry-after") else { return };
        let Some(seconds) = retry_after.to_str().ok().and_then(|text| text.parse().ok()) else {
            return;
        };

        let until = Instant::now() + Duration::from_secs(seconds).min(PAUSE_MAX);
        self.paused_until.lock().insert(url.to_owned(), until);
    }
}
