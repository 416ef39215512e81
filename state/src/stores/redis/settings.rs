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
pub(super) const NEEDED: &str = "noeviction";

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
    /// Whether the URL states that Redis evicts no keys. Used only if Redis hides its `maxmemory-policy`.
    pub(super) states_policy: bool,
    /// The risks found in the configuration of each Redis server.
    pub(super) risks: Risks,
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
        let unfit = |why: &str| StoreError::Unfit(format!("invalid URL {url}: {why}"));
        url.allow(&["db", "timeout_ms", "maxmemory_policy", "sslmode"])?;
        let stated_policy = url.option("maxmemory_policy");
        if stated_policy.is_some_and(|policy| policy != NEEDED) {
            return Err(unfit(
                "`maxmemory_policy` must be `noeviction`, because any other policy deletes keys",
            ));
        }
        let (scheme, kind) = url.scheme.split_once('+').unwrap_or((&url.scheme, ""));
        let (topology, hosts) = topology(url, kind).map_err(unfit)?;
        let number = |text: &str, why: &str| text.parse::<u32>().map_err(|_| unfit(why));
        let path = Some(&*url.path).filter(|path| kind.is_empty() && !path.is_empty());
        let database = path.or(url.option("db")).unwrap_or("0");
        let timeout_ms = url
            .option("timeout_ms")
            .map(|it| number(it, "`timeout_ms` is not a number"))
            .transpose()?;
        let encrypted = match scheme {
            "redis" | "valkey" => false,
            "rediss" | "valkeys" => true,
            _ => return Err(unfit("use redis:// or rediss://")),
        };
        match url.option("sslmode") {
            None => {}
            Some("require" | "verify-ca" | "verify-full") if encrypted => {}
            Some(_) => {
                return Err(unfit(
                    "use rediss:// with `sslmode=verify-full` or `sslmode=verify-ca`",
                ));
            }
        }
        if !encrypted {
            url.warn_about(&tls_client::OPTIONS, "the connection has no TLS. Use rediss://");
        }
        if path.is_some() {
            url.warn_about(&["db"], "the URL's path names the database");
        }
        Ok(Self {
            topology,
            hosts,
            url: url.clone(),
            database: number(
                database,
                "the database is not a number. If it names a master, add `+sentinel` to the scheme",
            )?
            .into(),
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

    /// The TLS connector, if the URL asks for TLS. Reads the certificates on each call, so that they can be rotated.
    pub(super) fn tls(&self) -> Result<Option<TlsConnector>, StoreError> {
        if !self.encrypted {
            return Ok(None);
        }
        // Clusters and Sentinels often announce IP addresses that no certificate has. The hosts in the URL already
        // decide where we connect, so accept their certificates from any node.
        let hosts: Vec<_> = self.url.hosts.iter().map(|(host, _)| host.as_str()).collect();
        Ok(Some(Arc::new(tls_client::config(&self.url, &hosts)?).into()))
    }
}

fn topology(url: &StoreUrl, kind: &str) -> Result<(Topology, Vec<Address>), &'static str> {
    let tcp = |port: u16| {
        let hosts = url.hosts.iter();
        hosts.map(|(host, given)| Address::Tcp(host.clone(), given.unwrap_or(port))).collect()
    };
    match (kind, &url.hosts[..], url.path.as_str()) {
        ("unix", [], path) => {
            Ok((Topology::Server, vec![Address::Unix(PathBuf::from(format!("/{path}")))]))
        }
        ("unix", ..) => Err("a socket has no host. Use redis+unix:///PATH, or remove `+unix`"),
        (_, [], _) => Err("it names no host"),
        ("", [_], _) => Ok((Topology::Server, tcp(6379))),
        ("", ..) => Err("for several hosts, add `+sentinel` or `+cluster` to the scheme"),
        ("sentinel", _, "") => Err("the name of the master is missing after the hosts"),
        ("sentinel", _, master) => Ok((Topology::Sentinel(master.to_owned()), tcp(26379))),
        ("cluster", _, "") => Ok((Topology::Cluster, tcp(6379))),
        ("cluster", ..) => Err(
            "clusters have no databases. Remove the path, or use `+sentinel` if it names a master",
        ),
        _ => Err("use +sentinel, +cluster or +unix after the scheme"),
    }
}
