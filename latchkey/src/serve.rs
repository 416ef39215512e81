//! The server.
//!
//! It binds its addresses before it opens the store, so that a second server fails immediately. It
//! listens only after the store is open. If the store fails later, the server answers 503 until the
//! store recovers.
//!
//! The first signal stops new connections, and the server answers accepted requests for up to
//! [`DRAIN`]. A second signal ends this early.

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use latchkey_state::Driver;
use latchkey_state::endpoint::Endpoint;
use latchkey_state::statistics::FLUSH_INTERVAL;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use tokio::runtime::{Handle, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{error, info, warn};

use crate::cli::ServeArguments;
use crate::config::{AdminConfig, Config, ConfigError, TlsFiles, process_variables, resolve};
use crate::logs;
use crate::store::open_to_serve;
use latchkey_admin_api::{AdminPlane, AuditLog, GatewaySecrets, LOCAL_NAME};

mod connection;
mod connections;
mod door;
mod dropped;
mod error;
mod expiries;
mod files;
mod health;
mod held;
mod http2;
mod keeper;
mod losses;
mod metrics;
mod routes;
mod strangers;
mod sweep;
mod timeouts;

#[cfg(test)]
mod tests;

pub use error::ServeError;

use connection::stopped;
use connections::{Connections, Limits};
use door::{Door, Socket};
use files::Certificate;
use health::StoreHealth;
use metrics::Metrics;
use routes::{compressed, metrics_routes, state_routes};

/// How long the server finishes accepted requests after a signal. A batch takes less, and Kubernetes
/// (30 s) and systemd (90 s) wait longer.
const DRAIN: Duration = Duration::from_secs(10);

/// How long the runtime waits for its threads at the end.
const THREADS_END: Duration = Duration::from_secs(1);

/// The exit code for an invalid configuration, as for an invalid command line.
const EXIT_CONFIGURATION: u8 = 2;

/// Runs `latchkey serve`.
pub(crate) fn main(arguments: &ServeArguments) -> ExitCode {
    let served = resolve(arguments.config.as_deref(), &arguments.flags, &process_variables())
        .map_err(ServeError::from)
        .and_then(|config| serve_until_signalled(&config));
    match served {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            crate::say_error(&error);
            if matches!(error, ServeError::Config(_) | ServeError::AdminOpen { .. }) {
                ExitCode::from(EXIT_CONFIGURATION)
            } else {
                ExitCode::FAILURE
            }
        }
    }
}

fn serve_until_signalled(config: &Config) -> Result<(), ServeError> {
    let _last_lines = logs::start(&config.logs);
    for variable in crate::config::unknown_variables(&process_variables()) {
        warn!(
            variable,
            "the server ignores an unknown variable. `latchkey serve --help` lists the settings"
        );
    }
    let limits = Limits::within(allow_many_files());
    // The gateway and the store need the other processors.
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let runtime = runtime("state", (processors / 2).max(1))?;
    let others = self::runtime("admin", 1)?;
    let served = runtime.block_on(run(config, limits, others.handle()));
    runtime.shutdown_timeout(THREADS_END);
    others.shutdown_timeout(THREADS_END);
    served
}

/// Raises the limit of open files, which is often 1024, and returns it. Each connection needs one.
fn allow_many_files() -> u32 {
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
        warn!(%error, "cannot allow more open files: gateways may have to wait for a connection");
    }
    let files = getrlimit(Resource::Nofile).current;
    files.and_then(|files| files.try_into().ok()).unwrap_or(u32::MAX)
}

/// A runtime without a scheduler for several threads is no faster, and neither is spinning while the store works.
fn runtime(name: &str, threads: usize) -> Result<Runtime, ServeError> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder
        .worker_threads(threads)
        .thread_name(name)
        .enable_all()
        .build()
        .map_err(ServeError::Runtime)
}

/// Serves until the first signal, and finishes requests until the second. Everything except claims
/// runs on `others`, so that it does not slow claims.
async fn run(config: &Config, limits: Limits, others: &Handle) -> Result<(), ServeError> {
    let mut signals = Signals::new().map_err(ServeError::Runtime)?;
    let state = config.listen.map(|at| Socket::bind("listen", at)).transpose()?;
    let metrics = config.metrics_listen.map(|at| Socket::bind("metrics_listen", at)).transpose()?;
    let admin = config.admin.as_ref();
    let admin_socket = admin.map(|it| Socket::bind("admin_listen", it.listen)).transpose()?;
    let (opened, has_tokens) = tokio::select! {
        opened = open_to_serve(config) => opened?,
        () = signals.next() => return Ok(()),
    };
    if let Some(admin) = admin.filter(|it| !it.listen.ip().is_loopback() && !has_tokens) {
        return Err(ServeError::AdminOpen { address: admin.listen });
    }
    warn_if_exposed(config).await;
    if admin.is_some_and(|it| matches!(it.settings.secrets, GatewaySecrets::None)) {
        info!("operators can release keys, but neither resolve nor read them: set LATCHKEY_SECRET");
    }
    let mut tasks = JoinSet::new();
    let mut certificate = |files: TlsFiles| {
        let (certificate, following) = files::certificate(files)?;
        tasks.spawn_on(following, others);
        Ok::<_, ConfigError>(certificate)
    };
    let for_gateways = config.tls.clone().map(&mut certificate).transpose()?;
    let for_others = config.tls.as_ref().map(TlsFiles::without_caller_authority);
    let for_others = for_others.map(&mut certificate).transpose()?;
    let server = Server::new(opened, config, for_gateways.clone(), tasks, others);
    let doors = Doors {
        state: state.map(|it| it.listen(limits.gateways, for_gateways)).transpose()?,
        metrics: metrics.map(|it| it.listen(limits.scrapers, for_others.clone())).transpose()?,
        admin: admin_socket.map(|it| it.listen(limits.operators, for_others)).transpose()?,
    };
    let link = server.admin.as_ref().filter(|_| !has_tokens).map(AdminPlane::sign_in_link);
    doors.announce(link.as_deref(), logs::is_output_json(&config.logs));
    server.serve(doors, signals, others).await
}

/// Warns if others can read what the server keeps or sends.
async fn warn_if_exposed(config: &Config) {
    for file in config.store.file().into_iter().chain(config.admin.iter().filter_map(secret_file)) {
        files::warn_if_open(file).await;
    }
    let listen = config.listen.into_iter().chain(config.admin.as_ref().map(|it| it.listen));
    if config.tls.is_none() && listen.into_iter().any(|it| !it.ip().is_loopback()) {
        warn!("other machines can reach this server without TLS: set tls_cert_file");
    }
}

fn secret_file(admin: &AdminConfig) -> Option<&Path> {
    match &admin.settings.secrets {
        GatewaySecrets::File(file) => Some(file.path()),
        GatewaySecrets::None | GatewaySecrets::Text(_) => None,
    }
}

/// The listeners.
struct Doors {
    state: Option<Door>,
    metrics: Option<Door>,
    admin: Option<Door>,
}

impl Doors {
    /// Prints and logs the addresses. Only standard output gets the link, which is a secret.
    fn announce(&self, link: Option<&str>, as_json: bool) {
        let mut lines = String::new();
        if let Some(state) = &self.state {
            info!(address = %state.address(), "state endpoint");
            lines += &format!("latchkey: state endpoint on {}\n", state.url());
        }
        if let Some(metrics) = &self.metrics {
            info!(address = %metrics.address(), "metrics");
            lines += &format!("latchkey: metrics on {}/metrics\n", metrics.url());
        }
        if let Some(admin) = &self.admin {
            info!(address = %admin.address(), "admin API");
            let url = admin.url();
            lines += &format!("latchkey: admin API on {url}\n");
            if let Some(link) = link {
                // Browsers know this name for 127.0.0.1.
                let named = format!("http://{LOCAL_NAME}:");
                let url = url.replace("http://127.0.0.1:", &named);
                lines += &format!("latchkey: sign in, once, at {url}{link}\n");
            }
        }
        if as_json {
            lines = lines
                .lines()
                .map(|it| format!("{}\n", json!({ "level": "INFO", "message": it })))
                .collect();
        }
        crate::say(&lines);
    }
}

/// SIGTERM and SIGINT (Ctrl-C) stop the server. SIGHUP and SIGUSR1, which logrotate sends, do not.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
}

impl Signals {
    fn new() -> std::io::Result<Self> {
        let terminate = signal(SignalKind::terminate())?;
        let (interrupt, hangup) = (signal(SignalKind::interrupt())?, signal(SignalKind::hangup())?);
        // Its handler stays.
        drop(signal(SignalKind::user_defined1())?);
        Ok(Self { terminate, interrupt, hangup })
    }

    async fn next(&mut self) {
        loop {
            tokio::select! {
                _ = self.terminate.recv() => return,
                _ = self.interrupt.recv() => return,
                _ = self.hangup.recv() => files::reload(),
            }
        }
    }
}

/// A running server.
struct Server {
    endpoint: Endpoint,
    health: Arc<StoreHealth>,
    driver: Arc<Driver>,
    certificate: Option<Certificate>,
    admin: Option<AdminPlane>,
    tasks: JoinSet<()>,
}

impl Server {
    fn new(
        driver: Arc<Driver>,
        config: &Config,
        certificate: Option<Certificate>,
        mut tasks: JoinSet<()>,
        others: &Handle,
    ) -> Self {
        let endpoint = Endpoint::with(driver.clone(), config.tokens.clone(), config.statistics);
        let health = Arc::new(StoreHealth::up());
        tasks.spawn(timeouts::follow(driver.clone(), endpoint.clone()));
        tasks.spawn(keeper::ping(driver.clone(), endpoint.clone(), health.clone()));
        tasks.spawn_on(losses::watch(driver.clone(), endpoint.clone(), health.clone()), others);
        tasks.spawn_on(keeper::probe(driver.clone(), health.clone()), others);
        if let Some(file) = config.token_file.clone() {
            tasks.spawn_on(files::tokens(file, endpoint.clone()), others);
        }
        let audit_log = || AuditLog::new(driver.clone(), config.secrets.clone());
        tasks.spawn_on(sweep::sweep(driver.clone(), audit_log(), config.audit_retention), others);
        tasks.spawn_on(strangers::trim(driver.clone()), others);
        tasks.spawn_on(audit_log().follow_rotations(), others);
        tasks.spawn_on(keeper::revoked(driver.clone()), others);
        tasks.spawn_on(keeper::deposit(endpoint.clone(), driver.clone()), others);
        tasks.spawn_on(dropped::warn_regularly(endpoint.clone()), others);
        tasks.spawn_on(keeper::flush(endpoint.clone()), others);
        tasks.spawn_on(keeper::namespaces(endpoint.clone(), driver.clone()), others);
        let plane = |admin: &AdminConfig| {
            AdminPlane::new(driver.clone(), endpoint.clone(), admin.settings.clone())
        };
        let admin = config.admin.as_ref().map(plane);
        if let Some(plane) = admin.clone() {
            tasks.spawn_on(plane.clone().sign_tokens(), others);
            tasks.spawn_on(plane.settle(), others);
        }
        Self { endpoint, health, driver, certificate, admin, tasks }
    }

    async fn serve(
        mut self,
        doors: Doors,
        mut signals: Signals,
        others: &Handle,
    ) -> Result<(), ServeError> {
        let Doors { state, metrics, admin } = doors;
        let (stop, mut stop_state) = watch::channel(false);
        let connections =
            state.as_ref().map_or_else(|| Connections::none(0, false), Door::connections);
        let routes = state_routes(&self.endpoint, self.health.clone());
        let mut serving = tokio::spawn(async move {
            match state {
                Some(door) => door.serve(routes, stop_state).await,
                None => stopped(&mut stop_state).await,
            }
        });
        // These also serve while the state endpoint stops.
        let mut serve_until_end = |door: Door, routes: Router| {
            let (never, stopped) = watch::channel(false);
            let serving = async move {
                door.serve(routes, stopped).await;
                drop(never);
            };
            self.tasks.spawn_on(serving, others);
        };
        if let Some(door) = metrics {
            let metrics = Metrics::new(
                self.endpoint.clone(),
                self.driver.clone(),
                self.health,
                connections,
                self.certificate,
            );
            serve_until_end(door, metrics_routes(metrics));
        }
        if let Some((door, plane)) = admin.zip(self.admin) {
            serve_until_end(door, compressed(plane.router()));
        }
        tokio::select! {
            () = signals.next() => info!("stopping: answering what was accepted"),
            ended = self.tasks.join_next() => return Err(task_ended(ended)),
            ended = &mut serving => return Err(task_ended(Some(ended))),
        }
        let _ = stop.send(true);
        self.endpoint.end_streams(true);
        let drained = tokio::select! {
            drained = tokio::time::timeout(DRAIN, &mut serving) => drained.is_ok(),
            () = signals.next() => false,
        };
        // Without the store, the evidence of the last seconds is lost.
        let _ = tokio::time::timeout(FLUSH_INTERVAL, self.endpoint.flush(true)).await;
        if drained {
            info!("stopped");
        } else {
            warn!("stopped with requests that were not answered");
            serving.abort();
        }
        self.tasks.shutdown().await;
        Ok(())
    }
}

fn task_ended(ended: Option<Result<(), tokio::task::JoinError>>) -> ServeError {
    let why = match ended {
        Some(Err(error)) => error.to_string(),
        Some(Ok(())) | None => "it returned".to_owned(),
    };
    error!(%why, "a background task has ended");
    ServeError::TaskEnded(why)
}
