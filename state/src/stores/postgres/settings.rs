//! Where Postgres is, as its URL says.

use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, SslMode, TargetSessionAttrs};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::stores::network::{Address, TimeLimit};
use crate::stores::risks::Risks;
use crate::stores::tls_client;
use crate::{StoreError, StoreUrl};

const OPTIONS: [&str; 10] = [
    "host",
    "port",
    "sslmode",
    "sslrootcert",
    "sslcert",
    "sslkey",
    "channel_binding",
    "schema",
    "connections",
    "timeout_ms",
];

/// Options of libpq that vendors put into their URLs.
const IGNORED_OPTIONS: [&str; 3] = ["application_name", "connect_timeout", "target_session_attrs"];

/// The connection settings from a Postgres URL.
pub(super) struct Settings {
    pub(super) url: StoreUrl,
    /// The client's configuration without hosts and credentials, which are added for each connection.
    config: Config,
    pub(super) schema: String,
    /// How many connections there are at most.
    pub(super) connections: usize,
    /// How long a request to Postgres may take.
    pub(super) timeout: TimeLimit,
    pub(super) risks: Risks,
}

impl Settings {
    pub(super) fn read(url: &StoreUrl) -> Result<Self, StoreError> {
        url.allow(&[&OPTIONS[..], &IGNORED_OPTIONS].concat())?;
        url.warn_about(&IGNORED_OPTIONS, "Latchkey chooses its value");
        let unfit = |why: &str| StoreError::Unfit(format!("invalid URL {url}: {why}"));
        let number = |option: &str, default: u16| match url.option(option) {
            None => Ok(default),
            Some(text) => text.parse().ok().filter(|number| *number > 0).ok_or_else(|| {
                unfit(&format!("the option `{option}` is not a number from 1 to 65535"))
            }),
        };
        let mut config = Config::new();
        match (url.option("host"), &url.hosts[..]) {
            (Some(folder), []) => _ = config.host_path(folder).port(number("port", 5432)?),
            (None, [_, ..]) => url.warn_about(&["port"], "a port belongs after its host"),
            _ => return Err(unfit("name hosts, or the folder of a socket with the option `host`")),
        }
        if !url.path.is_empty() {
            config.dbname(&url.path);
        }
        let schema = url.option("schema").unwrap_or("latchkey");
        if !schema.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'_')) {
            return Err(unfit("use a schema of a-z, 0-9 and _"));
        }
        // Default to TLS, not to libpq's `prefer`: an attacker on the network could say that the server has no TLS.
        let encrypted = match url.option("sslmode") {
            _ if url.hosts.is_empty() => false,
            None | Some("require" | "verify-ca" | "verify-full") => true,
            Some("disable") => false,
            Some(_) => {
                return Err(unfit(
                    "this `sslmode` is unknown, or lets an attacker switch TLS off. Use `sslmode=verify-full`",
                ));
            }
        };
        if !encrypted {
            url.warn_about(&tls_client::OPTIONS, "the connection has no TLS");
        }
        let channel_binding = match url.option("channel_binding") {
            None | Some("prefer") => ChannelBinding::Prefer,
            Some("require") => ChannelBinding::Require,
            Some("disable") => ChannelBinding::Disable,
            Some(_) => return Err(unfit("`channel_binding` is `require`, `prefer` or `disable`")),
        };
        config
            .channel_binding(channel_binding)
            .ssl_mode(if encrypted { SslMode::Require } else { SslMode::Disable })
            .application_name("latchkey")
            // A dead host closes no connections, so detect it with timeouts and keepalives.
            .connect_timeout(Duration::from_secs(1))
            .tcp_user_timeout(Duration::from_secs(2))
            .keepalives_idle(Duration::from_secs(5))
            .keepalives_interval(Duration::from_secs(1))
            .keepalives_retries(2);
        Ok(Self {
            config,
            risks: Risks::default(),
            url: url.clone(),
            schema: schema.to_owned(),
            connections: number("connections", 8)?.into(),
            timeout: TimeLimit::new(
                url.option("timeout_ms").and(Some(number("timeout_ms", 0)?.into())),
            ),
        })
    }

    pub(super) fn hosts(&self) -> Vec<Address> {
        let port = self.url.option("port").unwrap_or("5432");
        let socket =
            self.url.option("host").map(|it| Address::Unix(format!("{it}/.s.PGSQL.{port}").into()));
        let tcp = self
            .url
            .hosts
            .iter()
            .map(|(host, port)| Address::Tcp(host.clone(), port.unwrap_or(5432)));
        tcp.chain(socket).collect()
    }

    /// The configuration for the URL's hosts at the indexes `hosts`. Reads credentials and certificates on each call,
    /// since administrators rotate these files.
    pub(super) fn current(
        &self,
        hosts: &[usize],
        kind: TargetSessionAttrs,
    ) -> Result<(Config, MakeRustlsConnect), StoreError> {
        let (mut config, login) = (self.config.clone(), self.url.login()?);
        config.target_session_attrs(kind);
        for (host, port) in hosts.iter().map(|at| &self.url.hosts[*at]) {
            config.host(host).port(port.unwrap_or(5432));
        }
        if let Some(user) = login.user {
            config.user(user);
        }
        if let Some(password) = login.password {
            config.password(password);
        }
        let tls = if config.get_ssl_mode() == SslMode::Require {
            tls_client::config(&self.url, &[])?
        } else {
            tls_client::unused_config()?
        };
        Ok((config, MakeRustlsConnect::new(tls)))
    }
}
