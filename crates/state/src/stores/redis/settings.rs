//! Where Redis is, as its URL says.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use latchkey_core::data_loss::Evictions;
use parking_lot::Mutex;
use tokio_rustls::TlsConnector;

pub(super) use crate::stores::network::Address;
use crate::stores::network::TimeLimit;
use crate::stores::risks::Risks;
use crate::stores::tls_client;
use crate::stores::url::Login;
use crate::{StoreError, StoreUrl};

/// The only `maxmemory-policy` under which Redis deletes no key.
pub(super) const REQUIRED_POLICY: &str = "noeviction";

const REDIS_PORT: u16 = 6379;
const SENTINEL_PORT: u16 = 26379;

/// The connection settings from a Redis URL.
pub(super) struct Settings {
    pub(super) topology: Topology,
    /// The server, the Sentinels, or some nodes of the cluster.
    pub(super) hosts: Vec<Address>,
    url: StoreUrl,
    pub(super) database: i64,
    pub(super) encrypted: bool,
    /// How long a request may take.
    pub(super) timeout: TimeLimit,
    /// Whether the URL states that Redis evicts no keys. Used only if Redis hides its
    /// `maxmemory-policy`.
    pub(super) states_policy: bool,
    /// The risks found in the configuration of each Redis server.
    pub(super) risks: Risks,
    /// How many keys each Redis server has deleted to free memory.
    pub(super) evictions: Mutex<Evictions>,
}

/// How to find a master.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Topology {
    /// A standalone Redis server, without Sentinels or a cluster.
    Server,
    /// Sentinels know the master of this name.
    Sentinel(String),
    /// Each node knows the masters of all shards.
    Cluster,
}

impl Settings {
    pub(super) fn read(url: &StoreUrl) -> Result<Self, StoreError> {
        url.allow(&["db", "timeout_ms", "maxmemory_policy", "sslmode"])?;
        let stated_policy = url.option("maxmemory_policy");
        if stated_policy.is_some_and(|policy| policy != REQUIRED_POLICY) {
            return Err(url.invalid(
                "`maxmemory_policy` must be `noeviction`, because any other policy deletes keys",
            ));
        }

        let (scheme, kind) = url.scheme.split_once('+').unwrap_or((&url.scheme, ""));
        let (topology, hosts) = topology(url, kind).map_err(|why| url.invalid(why))?;
        let timeout_ms = url
            .option("timeout_ms")
            .map(str::parse::<u32>)
            .transpose()
            .map_err(|_| url.invalid("`timeout_ms` is not a number"))?;

        let encrypted = uses_tls(url, scheme)?;
        if !encrypted {
            url.warn_about(&tls_client::OPTIONS, "the connection has no TLS. Use rediss://");
        }

        Ok(Self {
            topology,
            hosts,
            url: url.clone(),
            database: database(url, kind)?.into(),
            encrypted,
            timeout: TimeLimit::new(timeout_ms.map(u64::from)),
            states_policy: stated_policy.is_some(),
            risks: Risks::default(),
            evictions: Mutex::default(),
        })
    }

    /// How long connecting may take. Requests do not wait for all of it.
    pub(super) fn connect_timeout(&self) -> Duration {
        self.timeout.get().max(Duration::from_secs(1))
    }

    /// Reads the credentials on each call, since administrators rotate their files.
    pub(super) fn login(&self) -> Result<Login, StoreError> {
        self.url.login()
    }

    /// The TLS connector, if the URL asks for TLS. Reads the certificates on each call, so that
    /// they can be rotated.
    pub(super) fn tls(&self) -> Result<Option<TlsConnector>, StoreError> {
        if !self.encrypted {
            return Ok(None);
        }
        // Clusters and Sentinels often announce IP addresses that no certificate has. The hosts in
        // the URL already decide where we connect, so accept their certificates from any node.
        let hosts: Vec<_> = self.url.hosts.iter().map(|(host, _)| host.as_str()).collect();
        Ok(Some(Arc::new(tls_client::config(&self.url, &hosts)?).into()))
    }
}

/// Whether `scheme` asks for TLS. Fails if the option `sslmode` contradicts it.
fn uses_tls(url: &StoreUrl, scheme: &str) -> Result<bool, StoreError> {
    let encrypted = match scheme {
        "redis" | "valkey" => false,
        "rediss" | "valkeys" => true,
        _ => return Err(url.invalid("use redis:// or rediss://")),
    };

    match url.option("sslmode") {
        None => Ok(encrypted),
        Some("require" | "verify-ca" | "verify-full") if encrypted => Ok(true),
        Some(_) => {
            Err(url.invalid("use rediss:// with `sslmode=verify-full` or `sslmode=verify-ca`"))
        }
    }
}

/// The database's number. The path has it only if the scheme has no `kind`, such as `+sentinel`.
fn database(url: &StoreUrl, kind: &str) -> Result<u32, StoreError> {
    let number = if kind.is_empty() && !url.path.is_empty() {
        url.warn_about(&["db"], "the URL's path names the database");
        &url.path
    } else {
        url.option("db").unwrap_or("0")
    };

    number.parse().map_err(|_| {
        url.invalid(
            "the database is not a number. If it names a master, add `+sentinel` to the scheme",
        )
    })
}

/// The topology and the hosts in `url`. `kind` is what follows the `+` in the scheme, or empty.
fn topology(url: &StoreUrl, kind: &str) -> Result<(Topology, Vec<Address>), &'static str> {
    match (kind, &url.hosts[..], url.path.as_str()) {
        ("unix", [], path) => {
            Ok((Topology::Server, vec![Address::Unix(PathBuf::from(format!("/{path}")))]))
        }
        ("unix", ..) => Err("a socket has no host. Use redis+unix:///PATH, or remove `+unix`"),
        (_, [], _) => Err("it names no host"),
        ("", [_], _) => Ok((Topology::Server, tcp_addresses(url, REDIS_PORT))),
        ("", ..) => Err("for several hosts, add `+sentinel` or `+cluster` to the scheme"),
        ("sentinel", _, "") => Err("the name of the master is missing after the hosts"),
        ("sentinel", _, master) => {
            Ok((Topology::Sentinel(master.to_owned()), tcp_addresses(url, SENTINEL_PORT)))
        }
        ("cluster", _, "") => Ok((Topology::Cluster, tcp_addresses(url, REDIS_PORT))),
        ("cluster", ..) => Err(
            "clusters have no databases. Remove the path, or use `+sentinel` if it names a master",
        ),
        _ => Err("use +sentinel, +cluster or +unix after the scheme"),
    }
}

fn tcp_addresses(url: &StoreUrl, default_port: u16) -> Vec<Address> {
    url.hosts
        .iter()
        .map(|(host, port)| Address::Tcp(host.clone(), port.unwrap_or(default_port)))
        .collect()
}
