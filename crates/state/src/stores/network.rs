//! The network to a store on another machine: its time limit, and when its connections are renewed.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use latchkey_core::network::{TIMEOUT_MAX_MS, TIMEOUT_MS, store_timeout_ms};
use tokio::net::lookup_host;
use tokio::time::{sleep, timeout};

use super::risks::{Risks, StoreRisk};
use crate::StoreError;

/// How often the store's host name is resolved.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// How often to reconnect even if DNS has not changed. Behind a proxy, a store moves without a new
/// address.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

/// After this many failed reconnects in a row, the server logs a warning and reports a risk. A
/// failover ends sooner.
const FAILURES_MIN: u64 = 3;

/// The advice in timeout errors.
pub(crate) const TIMEOUT_ADVICE: &str =
    "If it is far away, increase `state.timeout_ms`, or `timeout_ms` in its URL";

/// How long a request to the store may take.
#[derive(Debug)]
pub struct TimeLimit {
    /// The option `timeout_ms` of the store's URL.
    in_url_ms: Option<u64>,
    /// How long gateways wait for the server. The limit follows from it, unless the URL has one.
    gateways_ms: AtomicU32,
}

impl TimeLimit {
    pub(crate) const fn new(in_url_ms: Option<u64>) -> Self {
        Self { in_url_ms, gateways_ms: AtomicU32::new(TIMEOUT_MS) }
    }

    /// Derives the timeout from the gateways' timeout. A timeout in the store's URL takes
    /// precedence.
    pub fn follow(&self, gateways_ms: u32) {
        self.gateways_ms.store(gateways_ms.clamp(TIMEOUT_MS, TIMEOUT_MAX_MS), Ordering::Relaxed);
    }

    /// The current timeout for requests to the store.
    #[must_use]
    pub fn get(&self) -> Duration {
        let derived_ms = store_timeout_ms(self.gateways_ms.load(Ordering::Relaxed).into());
        Duration::from_millis(self.in_url_ms.unwrap_or(derived_ms))
    }
}

/// Where a store listens.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Address {
    Tcp(String, u16),
    Unix(PathBuf),
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Tcp(host, port) => write!(f, "{host}:{port}"),
            Self::Unix(path) => write!(f, "{}", path.display()),
        }
    }
}

/// Renews connections periodically, and at once when `hosts` resolve to other addresses, until
/// `renew` returns `None`. `renew` gets `true` if none of the old addresses is left: it must then
/// close the old connections, even if reconnecting fails. Returns the warnings for operators that
/// failed renewals raise.
pub(crate) fn keep_renewing<F>(
    hosts: Vec<Address>,
    renew: impl Fn(bool) -> Option<F> + Send + 'static,
) -> Arc<Risks>
where
    F: Future<Output = Result<(), StoreError>> + Send + 'static,
{
    let risks = Arc::new(Risks::default());
    tokio::spawn(renewal_loop(hosts, renew, Arc::clone(&risks)));
    risks
}

async fn renewal_loop<F>(hosts: Vec<Address>, renew: impl Fn(bool) -> Option<F>, risks: Arc<Risks>)
where
    F: Future<Output = Result<(), StoreError>>,
{
    let mut known_addresses = resolve(&hosts).await;
    let mut last_attempt = Instant::now();
    let mut failures = 0_u64;

    loop {
        sleep(LOOKUP_INTERVAL).await;
        // If the lookup fails or finds nothing, assume that the addresses have not changed.
        let addresses = match timeout(RENEWAL_INTERVAL, resolve(&hosts)).await {
            Ok(addresses) if !addresses.is_empty() => addresses,
            Ok(_) | Err(_) => known_addresses.clone(),
        };

        // Call `renew` even if no renewal is due, to notice that the store was closed. Its future
        // does nothing until it is awaited.
        let has_moved = !known_addresses.is_empty() && addresses.is_disjoint(&known_addresses);
        let Some(renewal) = renew(has_moved) else { return };
        if addresses == known_addresses && last_attempt.elapsed() < RENEWAL_INTERVAL {
            continue;
        }

        match renewal.await {
            Ok(()) => {
                known_addresses = addresses;
                failures = 0;
                risks.set("renewal", Vec::new());
            }
            Err(error) => {
                failures += 1;
                report_failed_renewal(&error, failures, &risks);
            }
        }
        last_attempt = Instant::now();
    }
}

/// From [`FAILURES_MIN`] `failures` in a row on, reports `error` as a risk. Logs it once.
fn report_failed_renewal(error: &StoreError, failures: u64, risks: &Risks) {
    if failures >= FAILURES_MIN {
        risks.set("renewal", vec![StoreRisk::CannotReconnect(error.to_string())]);
    }
    if failures == FAILURES_MIN {
        tracing::warn!(
            %error,
            "cannot renew connections to the store. If it has moved, stop the old one"
        );
    }
}

/// The socket addresses and canonical paths of `hosts`. Skips hosts that cannot be resolved.
async fn resolve(hosts: &[Address]) -> BTreeSet<String> {
    let mut resolved = BTreeSet::new();
    for host in hosts {
        match host {
            Address::Tcp(host, port) => {
                if let Ok(addresses) = lookup_host((host.as_str(), *port)).await {
                    resolved.extend(addresses.map(|address| address.to_string()));
                }
            }
            Address::Unix(path) => {
                if let Ok(path) = path.canonicalize() {
                    resolved.insert(path.display().to_string());
                }
            }
        }
    }
    resolved
}
