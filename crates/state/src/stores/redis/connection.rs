//! One connection to one Redis server.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::join_all;
use parking_lot::Mutex;
use redis::aio::MultiplexedConnection;
use redis::{
    AsyncConnectionConfig, Cmd, ErrorKind, RedisConnectionInfo, RedisError, RedisResult,
    ServerErrorKind, Value,
};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;

use super::settings::{Address, Settings};
use crate::StoreError;
use crate::stores::network::TIMEOUT_ADVICE;
use crate::stores::tls_client;
use crate::stores::url::Login;

/// TCP, TLS or a Unix socket.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A multiplexed connection. It never resends a command, and never reconnects.
pub(super) struct Connection {
    address: Address,
    settings: Arc<Settings>,
    redis: MultiplexedConnection,
    /// The link to the connection's I/O task. Nothing is sent: dropping the sender stops the task,
    /// and the channel is closed once the task has ended.
    io_task: oneshot::Sender<()>,
    failed: AtomicBool,
    /// When Redis last answered, or when the connection was opened.
    silent_since: Mutex<Instant>,
}

impl Connection {
    /// Connects and logs in.
    pub(super) async fn open(
        settings: &Arc<Settings>,
        address: &Address,
        login: &Login,
        database: i64,
    ) -> Result<Self, StoreError> {
        let stream = stream(settings.tls()?, address).await.map_err(|error| {
            match tls_client::advice(&error) {
                Some(advice) => StoreError::Unfit(format!("Redis at {address}: {error}. {advice}")),
                None => explain(address, &error.into()),
            }
        })?;

        let info = RedisConnectionInfo::default().set_skip_set_lib_name();
        // Set no response timeout, because callers have a time limit of their own.
        let config = AsyncConnectionConfig::new().set_response_timeout(None);
        let connected = MultiplexedConnection::new_with_config(&info, stream, config).await;
        let (redis, driver) = connected.map_err(|error| explain(address, &error))?;

        let (io_task, dropped) = oneshot::channel();
        tokio::spawn(async move {
            tokio::select! {
                () = driver => {}
                _ = dropped => {}
            }
        });
        let this = Self {
            address: address.clone(),
            settings: Arc::clone(settings),
            redis,
            io_task,
            failed: AtomicBool::new(false),
            silent_since: Mutex::new(Instant::now()),
        };

        // Log in here: the crate `redis` reports any error as a failed login, even "too many
        // clients".
        let commands = login_commands(login, database);
        for reply in join_all(commands.iter().map(|command| this.send(command))).await {
            reply.map_err(|error| this.explain(&error))?;
        }
        Ok(this)
    }

    /// Awaits an `exchange` with Redis, and fails if it has not finished by `deadline`.
    pub(super) async fn until<T>(
        &self,
        deadline: Instant,
        exchange: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        timeout_at(deadline, exchange).await.unwrap_or_else(|_| {
            // Drop the connection only if Redis has been silent for a full timeout. A caller that
            // had to wait for a reconnect times out sooner. If that dropped the connection, each
            // reconnect would cause another.
            if self.silent_since.lock().elapsed() >= self.settings.timeout.get() {
                self.fail();
            }
            Err(late())
        })
    }

    /// Notes that Redis has just answered. A timeout drops the connection only after a long
    /// silence.
    pub(super) fn record_reply(&self) {
        *self.silent_since.lock() = Instant::now();
    }

    /// Whether the connection can be used for another request.
    pub(super) fn works(&self) -> bool {
        !self.failed.load(Ordering::Relaxed) && !self.io_task.is_closed()
    }

    /// Marks the connection as failed, so later requests use a new one. Requests in flight still
    /// get their answers.
    pub(super) fn fail(&self) {
        self.failed.store(true, Ordering::Relaxed);
    }

    /// Marks the connection as failed, and converts `error`.
    pub(super) fn give_up(&self, error: &RedisError) -> StoreError {
        self.fail();
        self.explain(error)
    }

    /// Sends `command` once.
    pub(super) async fn send(&self, command: &Cmd) -> RedisResult<Value> {
        let reply = self.redis.clone().send_packed_command(command).await?;
        self.record_reply();
        if let Value::ServerError(error) = reply { Err(error.into()) } else { Ok(reply) }
    }

    pub(super) const fn address(&self) -> &Address {
        &self.address
    }

    pub(super) fn explain(&self, error: &RedisError) -> StoreError {
        explain(&self.address, error)
    }
}

fn login_commands(login: &Login, database: i64) -> Vec<Cmd> {
    let mut commands = Vec::new();
    if let Some(password) = &login.password {
        // If the user is `None`, it adds no argument, and Redis logs in its default user.
        commands.push(redis::cmd("AUTH").arg(&login.user).arg(password).take());
    }
    if database != 0 {
        commands.push(redis::cmd("SELECT").arg(database).take());
    }
    commands
}

/// Opens a socket to `address`. With `tls`, a TCP connection is encrypted. A Unix socket never is.
pub(super) async fn stream(
    tls: Option<TlsConnector>,
    address: &Address,
) -> io::Result<Box<dyn Stream>> {
    let (host, port) = match address {
        Address::Unix(path) => return Ok(Box::new(UnixStream::connect(path).await?)),
        Address::Tcp(host, port) => (host, *port),
    };
    let tcp = TcpStream::connect((host.as_str(), port)).await?;
    tcp.set_nodelay(true)?;

    let Some(tls) = tls else { return Ok(Box::new(tcp)) };
    let server_name = ServerName::try_from(host.clone()).map_err(io::Error::other)?;
    Ok(Box::new(tls.connect(server_name, tcp).await?))
}

/// Converts `error`, and adds advice. A wrong login, database, scheme or ACL becomes `Unfit`, which
/// no retry mends. Anything else becomes the temporary `Down`, also a missing client certificate.
fn explain(address: &Address, error: &RedisError) -> StoreError {
    let text = error.to_string();
    if let Some(mistake) = mistake_in_url(error, &text) {
        return StoreError::Unfit(format!("Redis at {address} {mistake}"));
    }

    if text.contains("CertificateRequired") {
        return StoreError::Down(format!(
            "Redis at {address} needs a client certificate. Name its files with the options \
             `cert` and `key`"
        ));
    }
    forbidden(&text).unwrap_or_else(|| StoreError::Down(format!("Redis at {address}: {error}")))
}

/// What is wrong with the login, database or scheme, if `error` and its `text` show that.
fn mistake_in_url(error: &RedisError, text: &str) -> Option<&'static str> {
    Some(match (error.kind(), error.code()) {
        (_, Some("ERR")) if text.contains("without any password") => {
            "has no password. Give it one with `requirepass`, or name its user in the URL"
        }
        (_, Some("ERR")) if text.contains("DB index") => {
            "has no such database. Check its number in the URL"
        }
        (_, Some("ERR")) if text.contains("SELECT is not allowed") => {
            "has only one database. Remove the number from the URL"
        }
        (_, Some("NOAUTH" | "WRONGPASS")) => "refused the login. Check the user and the password",
        (ErrorKind::Server(ServerErrorKind::CrossSlot), _) => {
            "has several shards. Add `+cluster` to the scheme of its URL"
        }
        _ => return None,
    })
}

/// The error for a command that is renamed, or that the ACL forbids. Matches the text, because
/// errors from scripts have no code for these cases.
pub(super) fn forbidden(error: &str) -> Option<StoreError> {
    // Cut off the arguments, which contain the script's source.
    let error = error.split(", with args").next().unwrap_or(error);
    let signs =
        ["no permissions", "unknown command", "unknown redis command", "user executing the script"];
    if !signs.iter().any(|sign| error.to_lowercase().contains(sign)) {
        return None;
    }

    Some(StoreError::Unfit(format!(
        "Redis: {error}. Allow the commands and keys that docs/stores.md lists"
    )))
}

/// The error for a timeout. Redis may still carry out the command.
pub(super) fn late() -> StoreError {
    StoreError::Late(format!("Redis did not answer in time. {TIMEOUT_ADVICE}"))
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use latchkey_harness::redis::RedisServer;
    use tokio::time::{advance, pause, resume};

    use super::*;

    #[tokio::test]
    async fn a_timeout_drops_the_connection_only_if_redis_was_silent_for_the_whole_time_limit() {
        let server = RedisServer::start(&[]).await;
        let url = server.url("?timeout_ms=3600000").parse().unwrap();
        let settings = Arc::new(Settings::read(&url).unwrap());
        let redis =
            Connection::open(&settings, &settings.hosts[0], &Login::default(), 0).await.unwrap();
        let works_after = async |minutes| {
            pause();
            advance(Duration::from_mins(minutes)).await;
            resume();
            assert!(redis.until::<()>(Instant::now(), pending()).await.is_err());
            redis.works()
        };
        assert!(works_after(40).await);
        redis.send(&redis::cmd("TIME")).await.unwrap();
        assert!(works_after(40).await);
        assert!(!works_after(40).await);
    }
}
