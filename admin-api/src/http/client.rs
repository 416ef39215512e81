//! The HTTP client for outgoing calls, with its trusted CAs and its DNS resolver.
//!
//! The server uses it for notifications, for single sign-on, and for *questions*: calls that ask a
//! service what has happened to a request with an unknown outcome.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, WeakShared};
use latchkey_state::stores::tls::{certificates, provider, system_authorities};
use parking_lot::Mutex;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, ClientBuilder, redirect, retry};
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};

/// The most header lines of a response.
const HEADERS_MAX: usize = 128;

/// The most idle connections to each host. Many questions at once open a connection each, and
/// those must not all stay open afterwards.
const IDLE_CONNECTIONS_MAX: usize = 3;

/// The system's resolver wants a port with the host. `reqwest` replaces 0 with the URL's port.
const NO_PORT: u16 = 0;

/// Private certificate authorities, which the server trusts for one kind of peer.
#[derive(Clone, Default)]
pub struct PrivateAuthorities(Vec<CertificateDer<'static>>);

impl PrivateAuthorities {
    /// Reads a PEM file.
    ///
    /// # Errors
    /// If it cannot be read, or has no certificate.
    pub fn read(path: &str) -> Result<Self, String> {
        let pem = std::fs::read(path).map_err(|error| error.to_string());
        let read = pem.and_then(|pem| certificates(&pem));
        read.map(Self).map_err(|why| format!("cannot use {path}: {why}. Name a PEM file."))
    }

    /// These private authorities, followed by those that the operating system trusts. Blocks while
    /// it reads the latter from disk.
    #[must_use]
    pub fn and_the_systems(&self) -> Vec<CertificateDer<'static>> {
        [self.0.clone(), system_authorities()].concat()
    }
}

impl std::fmt::Debug for PrivateAuthorities {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} private authorities", self.0.len())
    }
}

/// A client that trusts `authorities` and the system's. It follows no redirects, uses no proxy, and
/// sends nothing twice.
pub(crate) async fn builder(authorities: &PrivateAuthorities) -> Result<ClientBuilder, String> {
    let private = authorities.clone();
    let private_and_system = tokio::task::spawn_blocking(move || private.and_the_systems()).await;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(private_and_system.map_err(|error| error.to_string())?);
    let tls = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();

    Ok(Client::builder()
        .tls_backend_preconfigured(tls)
        .redirect(redirect::Policy::none())
        .retry(retry::never())
        .no_proxy()
        .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
        .http1_only()
        .http1_max_headers(HEADERS_MAX)
        .dns_resolver(Arc::new(SharedLookups::default()))
        .user_agent(concat!("latchkey/", env!("CARGO_PKG_VERSION"))))
}

/// The innermost cause of `error`. The outer ones can quote a URL, and say little.
pub(crate) fn cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut cause: &dyn std::error::Error = &error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

type Lookup = BoxFuture<'static, Result<Vec<SocketAddr>, String>>;

/// The running DNS lookups, by host. The system's resolver blocks a thread for each lookup, so
/// concurrent calls to one host share a lookup.
///
/// That bounds the threads, because the hosts are few: they come from the settings or from the
/// provider of single sign-on, and no client can add any.
#[derive(Default)]
struct SharedLookups(Mutex<HashMap<String, WeakShared<Lookup>>>);

impl Resolve for SharedLookups {
    /// Joins the running lookup of the host `name`, or starts a new lookup.
    fn resolve(&self, name: Name) -> Resolving {
        let mut running = self.0.lock();
        // Drop the lookups that have ended, or that nobody waits for.
        running.retain(|_, lookup| lookup.upgrade().is_some_and(|lookup| lookup.peek().is_none()));

        let host = name.as_str();
        let lookup = running.get(host).and_then(WeakShared::upgrade).unwrap_or_else(|| {
            let new_lookup = tokio::net::lookup_host((host.to_owned(), NO_PORT))
                .map(|addresses| addresses.map(Vec::from_iter).map_err(|error| error.to_string()))
                .boxed()
                .shared();
            if let Some(weak) = new_lookup.downgrade() {
                running.insert(host.to_owned(), weak);
            }
            new_lookup
        });
        Box::pin(async { Ok(Box::new(lookup.await?.into_iter()) as Addrs) })
    }
}
