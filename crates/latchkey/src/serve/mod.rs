//! `latchkey serve`: starts and stops the server, and sets how long a shutdown waits for open
//! requests.
//!
//! The server has up to three listeners: the *state endpoint*, at which gateways claim keys and
//! report outcomes, the metrics, and the admin API for operators.
//!
//! It binds its addresses before it opens the store, so that a second server fails immediately. It
//! listens only after the store is open. If the store fails later, the server answers 503 until the
//! store recovers.
//!
//! The first signal stops new connections, and the server answers accepted requests for up to
//! `DRAIN_TIMEOUT`. A second signal ends this early.

mod background;
mod error;
mod exposure;
mod health;
mod listeners;
mod metrics;
mod routes;
mod signals;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use latchkey_admin_api::{AdminPlane, AuditLog, GatewaySecrets, LOCAL_NAME};
use latchkey_api::overview::setup::ServerSetup;
use latchkey_state::Driver;
use latchkey_state::endpoint::Endpoint;
use latchkey_state::statistics::FLUSH_INTERVAL;
use parking_lot::Mutex;
use serde_json::json;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{error, info, warn};

use crate::config::{Config, TlsFiles, process_variables};
use crate::logs;
use crate::output::print;
use crate::store::stamp_file::StampFile;
use crate::store::{ServedStore, open_to_serve};
use background::TaskStatuses;
use health::StoreHealth;
use listeners::certificate::{Certificate, CertificateSource};
use listeners::{Connections, Limits, Listener, ListenerKind, Socket, allow_many_files, stopped};
use metrics::Metrics;
use routes::{compressed, metrics_routes, state_routes};
use signals::Signals;

pub use error::ServeError;

/// How long the server finishes accepted requests after a signal. A batch takes less, and
/// Kubernetes (30 s) and systemd (90 s) wait longer.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the server tries to save the store's last *stamp*: its id, and the time of its last
/// write.
const LAST_STAMP_TIMEOUT: Duration = Duration::from_secs(3);

/// How long the runtime waits for its threads at the end.
const THREADS_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves until a signal stops the server.
pub(crate) fn serve_until_signalled(config: &Config) -> Result<(), ServeError> {
    disable_huge_pages();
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
    let state_runtime = build_runtime("state", (processors / 2).max(1))?;
    let admin_runtime = build_runtime("admin", 1)?;

    let file_store = OnceLock::new();
    let served = state_runtime.block_on(run(config, limits, admin_runtime.handle(), &file_store));

    state_runtime.shutdown_timeout(THREADS_TIMEOUT);
    admin_runtime.shutdown_timeout(THREADS_TIMEOUT);
    // Close a SQLite file here, without a time limit. That can take longer than the runtimes wait,
    // and the next start would take an unclosed file for a crash.
    drop(file_store);
    served
}

/// With transparent huge pages, one used byte keeps 2 MiB in memory, which nearly doubles what the
/// server takes. The allocator's feature `no_thp` would not help on systems that give huge pages to
/// every program.
fn disable_huge_pages() {
    // If a sandbox forbids this, the server only takes more memory.
    #[cfg(target_os = "linux")]
    let _may_be_forbidden = rustix::thread::disable_transparent_huge_pages(true);
}

fn build_runtime(name: &str, threads: usize) -> Result<Runtime, ServeError> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder
        .worker_threads(threads)
        .thread_name(name)
        .enable_all()
        .build()
        .map_err(ServeError::Runtime)
}

/// Serves until the first signal, and finishes requests until the second. Everything except claims
/// runs on `admin_runtime`, so that it does not slow claims. If the store is a file, `file_store`
/// keeps it open.
async fn run(
    config: &Config,
    limits: Limits,
    admin_runtime: &Handle,
    file_store: &OnceLock<Arc<Driver>>,
) -> Result<(), ServeError> {
    let mut signals = Signals::new().map_err(ServeError::Runtime)?;
    let admin_address = config.admin.as_ref().map(|admin| admin.listen);
    let state_socket = bind(ListenerKind::State, config.listen)?;
    let metrics_socket = bind(ListenerKind::Metrics, config.metrics_listen)?;
    let admin_socket = bind(ListenerKind::Admin, admin_address)?;

    let store = tokio::select! {
        opened = open_to_serve(config) => opened?,
        () = signals.next() => return Ok(()),
    };
    if config.store.file().is_some() {
        file_store.get_or_init(|| store.driver.clone());
    }

    // Without any token for operators in the store, the admin API may only listen on loopback.
    let has_tokens = store.has_tokens;
    if let Some(address) = admin_address
        && !address.ip().is_loopback()
        && !has_tokens
    {
        return Err(ServeError::AdminOpen { address });
    }
    exposure::warn_if_exposed(config).await;
    log_missing_features(config);

    // Only gateways have to show a certificate of their own.
    let for_gateways = config.tls.clone().map(CertificateSource::read).transpose()?;
    let for_others = config.tls.as_ref().map(TlsFiles::without_caller_authority);
    let for_others = for_others.map(CertificateSource::read).transpose()?;
    let certificate_for_gateways = for_gateways.as_ref().map(CertificateSource::certificate);
    let certificate_for_others = for_others.as_ref().map(CertificateSource::certificate);
    let sources = for_gateways.into_iter().chain(for_others).collect();

    let server =
        Server::start(store, config, certificate_for_gateways.clone(), sources, admin_runtime);
    let listeners = Listeners {
        state: listen(state_socket, limits.gateways, certificate_for_gateways)?,
        metrics: listen(metrics_socket, limits.scrapers, certificate_for_others.clone())?,
        admin: listen(admin_socket, limits.operators, certificate_for_others)?,
    };
    // With port 0, only the listener knows its address.
    server.setup.lock().listen = listeners.state.as_ref().map(|state| state.address().to_string());

    let sign_in_link = match &server.admin {
        Some(admin) if !has_tokens => Some(admin.sign_in_link()),
        Some(_) | None => None,
    };
    listeners.announce(sign_in_link.as_deref(), logs::is_output_json(&config.logs));

    server.serve(listeners, signals, admin_runtime).await
}

/// A listener that is off has no address, and gets no socket.
fn bind(kind: ListenerKind, address: Option<SocketAddr>) -> Result<Option<Socket>, ServeError> {
    address.map(|address| Socket::bind(kind, address)).transpose()
}

fn listen(
    socket: Option<Socket>,
    connections_max: u32,
    certificate: Option<Certificate>,
) -> Result<Option<Listener>, ServeError> {
    socket.map(|socket| socket.listen(connections_max, certificate)).transpose()
}

/// Logs which features the settings leave without effect.
fn log_missing_features(config: &Config) {
    if let Some(admin) = &config.admin
        && matches!(admin.settings.secrets, GatewaySecrets::None)
    {
        info!("operators can release keys, but neither resolve nor read them: set LATCHKEY_SECRET");
    }
    // The setting `ask` names the URLs at which the user's service answers *questions*: whether a
    // request with an unknown outcome took effect. Only a process with the admin API sends them.
    if config.admin.is_none() && !config.webhooks.asked.is_empty() {
        info!(
            "this process asks no questions. Give the process with `only = admin` the same `ask`"
        );
    }
}

/// The listeners of this server.
struct Listeners {
    state: Option<Listener>,
    metrics: Option<Listener>,
    admin: Option<Listener>,
}

impl Listeners {
    /// Prints and logs the addresses. Only standard output gets the sign-in link, which is a
    /// secret.
    fn announce(&self, sign_in_link: Option<&str>, as_json: bool) {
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
            if let Some(sign_in_link) = sign_in_link {
                // Browsers know this name for 127.0.0.1.
                let named = format!("http://{LOCAL_NAME}:");
                let url = url.replace("http://127.0.0.1:", &named);
                lines += &format!("latchkey: sign in, once, at {url}{sign_in_link}\n");
            }
        }

        if as_json {
            lines = lines
                .lines()
                .map(|line| format!("{}\n", json!({ "level": "INFO", "message": line })))
                .collect();
        }
        print(&lines);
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
    task_statuses: TaskStatuses,
    setup: Arc<Mutex<ServerSetup>>,
    stamp_file: Option<Arc<StampFile>>,
}

impl Server {
    /// Starts the background tasks.
    fn start(
        ServedStore { driver, stamp_file, .. }: ServedStore,
        config: &Config,
        certificate: Option<Certificate>,
        certificate_sources: Vec<CertificateSource>,
        admin_runtime: &Handle,
    ) -> Self {
        let endpoint = Endpoint::with(driver.clone(), config.tokens.clone(), config.statistics)
            .with_asked_rules(config.webhooks.asked.clone());
        let health = Arc::new(StoreHealth::up());
        let admin = config.admin.as_ref().map(|admin| {
            let plane = AdminPlane::new(driver.clone(), endpoint.clone(), admin.settings.clone());
            if config.listen.is_some() { plane } else { plane.without_gateways() }
        });

        let context = background::Context {
            driver: driver.clone(),
            endpoint: endpoint.clone(),
            health: health.clone(),
            admin: admin.clone(),
            audit_log: Arc::new(AuditLog::new(driver.clone(), config.secrets.clone())),
            audit_retention: config.audit_retention,
            secrets: config.secrets.clone(),
            token_file: config.token_file.clone(),
            stamp_file,
            setup: Arc::new(Mutex::new(exposure::describe(config))),
            certificate_sources,
        };

        let mut tasks = JoinSet::new();
        let task_statuses =
            background::start(background::TASKS, &context, admin_runtime, &mut tasks);

        Self {
            endpoint,
            health,
            driver,
            certificate,
            admin,
            tasks,
            task_statuses,
            setup: context.setup,
            stamp_file: context.stamp_file,
        }
    }

    /// Serves until the first signal, and then shuts down.
    ///
    /// Fails without waiting for open requests if a task or a listener ends, or if
    /// `latchkey store copy --move` has moved the keys to another store.
    async fn serve(
        mut self,
        listeners: Listeners,
        mut signals: Signals,
        admin_runtime: &Handle,
    ) -> Result<(), ServeError> {
        let Listeners { state, metrics, admin } = listeners;
        let (stop, mut stop_state) = watch::channel(false);

        // For the metrics. If the state endpoint is off, it has room for no connection.
        let connections = state
            .as_ref()
            .map_or_else(|| Connections::new(ListenerKind::State, 0), Listener::connections);
        let routes = state_routes(&self.endpoint, self.health.clone());
        let mut state_task = tokio::spawn(async move {
            match state {
                Some(listener) => listener.serve(routes, stop_state).await,
                None => stopped(&mut stop_state).await,
            }
        });

        // The other listeners also serve while the state endpoint stops.
        if let Some(listener) = metrics {
            let metrics = Metrics::new(
                self.endpoint.clone(),
                self.driver.clone(),
                self.health,
                connections,
                self.certificate,
                self.task_statuses,
            )
            .with_admin(self.admin.clone())
            .noting_scrapes_in(self.setup);
            self.tasks.spawn_on(serve_forever(listener, metrics_routes(metrics)), admin_runtime);
        }
        if let Some(listener) = admin
            && let Some(plane) = self.admin
        {
            self.tasks.spawn_on(serve_forever(listener, compressed(plane.router())), admin_runtime);
        }

        tokio::select! {
            () = signals.next() => info!("stopping: answering what was accepted"),
            new_address = self.driver.moved() => {
                return Err(ServeError::Moved(new_address.to_owned()));
            }
            ended = self.tasks.join_next() => return Err(task_ended(ended)),
            ended = &mut state_task => return Err(task_ended(Some(ended))),
        }

        // Finish the gateways' open requests. Their gRPC streams are long-lived, so ask the
        // gateways to end them. Envoy then picks a server again.
        let _ = stop.send(true);
        let also_streams_that_open_later = true;
        self.endpoint.end_streams(also_streams_that_open_later);
        let drained = tokio::select! {
            drained = tokio::time::timeout(DRAIN_TIMEOUT, &mut state_task) => drained.is_ok(),
            () = signals.next() => false,
        };

        save_memory(&self.endpoint, &self.driver, self.stamp_file.as_deref()).await;

        if drained {
            info!("stopped");
        } else {
            warn!("stopped with requests that were not answered");
            state_task.abort();
        }
        self.tasks.shutdown().await;
        Ok(())
    }
}

/// Serves until its task is aborted.
async fn serve_forever(listener: Listener, routes: Router) {
    // Dropping the sender would stop the listener, so keep it.
    let (never_sent, never_stop) = watch::channel(false);
    listener.serve(routes, never_stop).await;
    drop(never_sent);
}

/// Saves what is only in memory, before the server exits.
async fn save_memory(endpoint: &Endpoint, driver: &Driver, stamp_file: Option<&StampFile>) {
    // If the store is down, the statistics and reports of the last seconds are lost.
    let is_last_flush = true;
    let _ = tokio::time::timeout(FLUSH_INTERVAL, endpoint.flush(is_last_flush)).await;
    if let Some(file) = stamp_file {
        // If the store is down, the file keeps the stamp that it has.
        let _ = tokio::time::timeout(LAST_STAMP_TIMEOUT, file.close(driver)).await;
    }
}

/// Logs that a task has panicked or returned, and gives the error with which the server exits.
fn task_ended(ended: Option<Result<(), tokio::task::JoinError>>) -> ServeError {
    let why = match ended {
        Some(Err(error)) => error.to_string(),
        Some(Ok(())) | None => "it returned".to_owned(),
    };
    error!(%why, "a background task has ended");
    ServeError::TaskEnded(why)
}
