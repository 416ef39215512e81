//! Where Postgres is, as its URL says.

use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, SslMode, TargetSessionAttrs};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::stores::network::{Address, TimeLimit};
use crate::stores::risks::Risks;
use crate::stores::tls_client;
use crate::{StoreError, StoreUrl};

const DEFAULT_PORT: u16 = 5432;

const DEFAULT_CONNECTIONS: u16 = 8;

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
    /// The client's configuration without hosts and credentials, which are added for each
    /// connection.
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

        let mut config = Config::new();
        // The URL has either hosts for TCP, or the option `host` with the folder of a Unix socket.
        match (url.option("host"), &url.hosts[..]) {
            (Some(folder), []) => {
                let port = number_option(url, "port")?.unwrap_or(DEFAULT_PORT);
                config.host_path(folder).port(port);
            }
            (None, [_, ..]) => url.warn_about(&["port"], "a port belongs after its host"),
            _ => {
                let why = "name hosts, or the folder of a socket with the option `host`";
                return Err(url.invalid(why));
            }
        }
        if !url.path.is_empty() {
            config.dbname(&url.path);
        }

        let schema = url.option("schema").unwrap_or("latchkey");
        // The schema's name goes into SQL unquoted, so allow only safe characters.
        if !schema.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_')) {
            return Err(url.invalid("use a schema of a-z, 0-9 and _"));
        }

        let encrypted = uses_tls(url)?;
        if !encrypted {
            url.warn_about(&tls_client::OPTIONS, "the connection has no TLS");
        }
        let channel_binding = channel_binding(url)?;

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

        let connections = number_option(url, "connections")?.unwrap_or(DEFAULT_CONNECTIONS);
        let timeout_ms = number_option(url, "timeout_ms")?;
        Ok(Self {
            config,
            risks: Risks::default(),
            url: url.clone(),
            schema: schema.to_owned(),
            connections: connections.into(),
            timeout: TimeLimit::new(timeout_ms.map(u64::from)),
        })
    }

    pub(super) fn hosts(&self) -> Vec<Address> {
        let port = self.url.option("port").unwrap_or("5432");
        let socket = self
            .url
            .option("host")
            .map(|folder| Address::Unix(format!("{folder}/.s.PGSQL.{port}").into()));
        let tcp = self
            .url
            .hosts
            .iter()
            .map(|(host, port)| Address::Tcp(host.clone(), port.unwrap_or(DEFAULT_PORT)));
        tcp.chain(socket).collect()
    }

    /// The configuration for the URL's hosts at the indexes `hosts`. Reads credentials and
    /// certificates on each call, since administrators rotate these files.
    pub(super) fn current(
        &self,
        hosts: &[usize],
        kind: TargetSessionAttrs,
    ) -> Result<(Config, MakeRustlsConnect), StoreError> {
        let login = self.url.login()?;

        let mut config = self.config.clone();
        config.target_session_attrs(kind);
        for (host, port) in hosts.iter().map(|index| &self.url.hosts[*index]) {
            config.host(host).port(port.unwrap_or(DEFAULT_PORT));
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

/// Whether connections use TLS. A Unix socket never does.
fn uses_tls(url: &StoreUrl) -> Result<bool, StoreError> {
    if url.hosts.is_empty() {
        return Ok(false);
    }

    // Default to TLS, not to libpq's `prefer`: an attacker on the network could say that the server
    // has no TLS.
    match url.option("sslmode") {
        None | Some("require" | "verify-ca" | "verify-full") => Ok(true),
        Some("disable") => Ok(false),
        Some(_) => Err(url.invalid(
            "this `sslmode` is unknown, or lets an attacker switch TLS off. Use \
             `sslmode=verify-full`",
        )),
    }
}

fn channel_binding(url: &StoreUrl) -> Result<ChannelBinding, StoreError> {
    match url.option("channel_binding") {
        None | Some("prefer") => Ok(ChannelBinding::Prefer),
        Some("require") => Ok(ChannelBinding::Require),
        Some("disable") => Ok(ChannelBinding::Disable),
        Some(_) => Err(url.invalid("`channel_binding` is `require`, `prefer` or `disable`")),
    }
}

fn number_option(url: &StoreUrl, option: &str) -> Result<Option<u16>, StoreError> {
    let Some(text) = url.option(option) else { return Ok(None) };
    match text.parse() {
        Ok(number) if number > 0 => Ok(Some(number)),
        Ok(_) | Err(_) => {
            Err(url.invalid(&format!("the option `{option}` is not a number from 1 to 65535")))
        }
    }
}
