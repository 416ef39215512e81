//! Makes one signed call, with limits on its time and on the size of its response.

use std::collections::HashMap;
use std::io::{ErrorKind, Read as _};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, timeout_at};
use ureq::Agent;

use super::url::basic_credentials;
use super::{WebhookSecrets, host_of};
use crate::http::tls::PrivateAuthorities;

/// The limit for a whole call, from looking up the host to the last byte of the response.
const TIMEOUT: Duration = Duration::from_secs(10);

/// As large as an operator's request to resolve a key: 1 MiB of body in base64, and its headers.
const RESPONSE_BYTES_MAX: u64 = 4 << 20;

/// Each address can have many calls at once. So all of them share a few places for longer responses.
const SHORT_BYTES_MAX: u64 = BUFFER_BYTES as u64;
const LONG_RESPONSES_MAX: usize = 4;

/// Each call has a thread. With the usual 2 MiB, the calls to eight addresses would fill a limit of 512 MiB on data.
const STACK_BYTES: usize = 256 << 10;

/// The size of each buffer of a call. For a buffer above 84 KiB, as the client has by default, the allocator
/// reserves 4 MiB in each thread (`MI_MEDIUM_MAX_OBJ_SIZE` in mimalloc). That counts towards such a limit too.
const BUFFER_BYTES: usize = 64 << 10;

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
    /// By address.
    paused_until: Arc<Mutex<HashMap<String, Instant>>>,
    /// Made for the first call, because most servers never need the system's certificates.
    agent: Arc<OnceLock<Agent>>,
    #[cfg(feature = "simulated")]
    pub(crate) network: Option<Network>,
}

/// Takes the body of a call in place of a socket, and later sends the body of a response with status 200.
#[cfg(feature = "simulated")]
pub type Network = Arc<dyn Fn(Vec<u8>) -> tokio::sync::oneshot::Receiver<Vec<u8>> + Send + Sync>;

/// A response with any status, also a redirect.
#[derive(Debug)]
pub(crate) struct CallResponse {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
    /// The place of a long response. Keep it for as long as you keep what you have read from `body`.
    pub(crate) place: Option<OwnedSemaphorePermit>,
}

/// Why a call has no complete response. Of the URL, it has only the host.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CallError {
    #[error("{host} did not respond within {} s", TIMEOUT.as_secs())]
    Timeout { host: String },
    #[error("the response of {host} is larger than {} MiB", RESPONSE_BYTES_MAX >> 20)]
    TooLarge { host: String },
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
            agent: Arc::default(),
            #[cfg(feature = "simulated")]
            network: None,
        }
    }

    pub(crate) fn trusting(self, authorities: PrivateAuthorities) -> Self {
        Self { authorities, ..self }
    }

    /// Whether `url` has answered 429 with a `Retry-After` that has not passed yet.
    pub(crate) fn is_paused(&self, url: &str) -> bool {
        let paused_until = self.paused_until.lock().unwrap_or_else(PoisonError::into_inner);
        paused_until.get(url).is_some_and(|until| Instant::now() < *until)
    }

    #[cfg(test)]
    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Posts the JSON in `body`, with `id` as its `webhook-id`.
    ///
    /// Each call takes a thread until it ends, also if you drop the future. So limit how many run at once.
    pub(crate) async fn post(
        &self,
        url: &str,
        id: &str,
        body: Vec<u8>,
    ) -> Result<CallResponse, CallError> {
        let host = host_of(url);
        #[cfg(feature = "simulated")]
        if let Some(network) = &self.network {
            return match tokio::time::timeout(self.timeout, network(body)).await {
                Ok(Ok(body)) => Ok(CallResponse { status: 200, body, place: None }),
                Ok(Err(_)) => Err(CallError::new(host, &ureq::Error::ConnectionFailed)),
                Err(_) => Err(CallError::Timeout { host }),
            };
        }
        let (caller, url, id) = (self.clone(), url.to_owned(), id.to_owned());
        let (runtime, (sender, receiver)) = (Handle::current(), oneshot::channel());
        let call = move || {
            let _entered = runtime.enter();
            let _nobody_waits = sender.send(caller.post_blocking(&url, &id, &body));
        };
        // If the thread cannot start, the sender is dropped.
        let _detached = thread::Builder::new().stack_size(STACK_BYTES).spawn(call);
        match receiver.await {
            Ok(result) => result.map_err(|error| CallError::new(host, &error)),
            Err(_) => Err(CallError::Failed { host, why: "it was interrupted".to_owned() }),
        }
    }

    fn post_blocking(&self, url: &str, id: &str, body: &[u8]) -> Result<CallResponse, ureq::Error> {
        let agent = self.agent.get_or_init(|| new_agent(self.timeout, &self.authorities));
        let deadline = Instant::now() + self.timeout;
        // The receiver compares this time with its own clock, so the store's clock is of no use.
        let now_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let mut request = agent
            .post(url)
            .header("content-type", "application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", now_s.to_string());
        if let Some(signature) = self.secrets.sign(id, now_s, body) {
            request = request.header("webhook-signature", signature);
        }
        if let Some(credentials) = basic_credentials(url) {
            request = request.header("authorization", credentials);
        }
        let (head, mut body) = request.send(body)?.into_parts();
        let retry_after = head.headers.get("retry-after").filter(|_| head.status == 429);
        if let Some(seconds) = retry_after.and_then(|it| it.to_str().ok()?.parse().ok()) {
            let until = Instant::now() + Duration::from_secs(seconds).min(PAUSE_MAX);
            let mut paused_until = self.paused_until.lock().unwrap_or_else(PoisonError::into_inner);
            paused_until.insert(url.to_owned(), until);
        }

        let mut reader = body.with_config().limit(RESPONSE_BYTES_MAX).reader();
        let (mut body, mut place) = (Vec::with_capacity(BUFFER_BYTES), None);
        if reader.by_ref().take(SHORT_BYTES_MAX).read_to_end(&mut body)? as u64 == SHORT_BYTES_MAX {
            let waiting = timeout_at(deadline, Arc::clone(&self.long_responses).acquire_owned());
            let waited = Handle::current().block_on(waiting);
            place = waited.map_err(|_| std::io::Error::from(ErrorKind::TimedOut))?.ok();
            // A buffer that doubles leaves twice its size to the allocator.
            body.reserve_exact(usize::try_from(RESPONSE_BYTES_MAX - SHORT_BYTES_MAX).unwrap_or(0));
            reader.read_to_end(&mut body)?;
        }
        Ok(CallResponse { status: head.status.as_u16(), body, place })
    }
}

fn new_agent(timeout: Duration, authorities: &PrivateAuthorities) -> Agent {
    Agent::config_builder()
        .http_status_as_error(false)
        .max_redirects(0)
        .max_redirects_will_error(false)
        .proxy(None)
        .user_agent(concat!("latchkey/", env!("CARGO_PKG_VERSION")))
        .tls_config(authorities.and_the_systems())
        .timeout_global(Some(timeout))
        .max_idle_age(IDLE_MAX)
        .input_buffer_size(BUFFER_BYTES)
        .output_buffer_size(BUFFER_BYTES)
        .build()
        .new_agent()
}

impl CallError {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other errors can quote the URL")]
    fn new(host: String, error: &ureq::Error) -> Self {
        let why = match error {
            ureq::Error::Timeout(_) => return Self::Timeout { host },
            ureq::Error::Io(error) if error.kind() == ErrorKind::TimedOut => {
                return Self::Timeout { host };
            }
            ureq::Error::BodyExceedsLimit(_) => return Self::TooLarge { host },
            ureq::Error::Io(error) => error.to_string(),
            ureq::Error::Rustls(error) => error.to_string(),
            ureq::Error::Tls(why) => (*why).to_owned(),
            ureq::Error::HostNotFound => "the host is unknown".to_owned(),
            ureq::Error::ConnectionFailed => "cannot connect".to_owned(),
            _ => "the request or its response is not valid HTTP".to_owned(),
        };
        Self::Failed { host, why }
    }
}
