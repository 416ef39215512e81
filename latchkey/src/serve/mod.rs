//! Starts and stops the server, and sets how long a shutdown waits for open requests.
//!
//! It binds its addresses before it opens the store, so that a second server fails immediately. It
//! listens only after the store is open. If the store fails later, the server answers 503 until the
//! store recovers.
//!
//! The first signal stops new connections, and the server answers accepted requests for up to
//! `DRAIN`. A second signal ends this early.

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

use crate::config::{AdminConfig, Config, TlsFiles, process_variables};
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

/// How long the server finishes accepted requests after a signal. A batch takes less, and Kubernetes
/// (30 s) and systemd (90 s) wait longer.
const DRAIN: Duration = Duration::from_secs(10);

/// How long the server tries to save its last stamp.
const LAST_STAMP: Duration = Duration::from_secs(3);

/// How long the runtime waits for its threads at the end.
const THREADS_END: Duration = Duration::from_secs(1);

/// Serves until a signal stops the server.
pub(crate) fn serve_until_signalled(config: &Config) -> Result<(), ServeError> {
    refuse_huge_pages();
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
    let file_store = OnceLock::new();
    let served = runtime.block_on(run(config, limits, others.handle(), &file_store));
    runtime.shutdown_timeout(THREADS_END);
    others.shutdown_timeout(THREADS_END);
    // Closing a file can take longer than the runtimes wait, and the next start would take that for a crash.
    drop(file_store);
    served
}

/// With transparent huge pages, one used byte keeps 2 MiB in memory, which nearly doubles what the server takes.
/// The allocator's feature `no_thp` would not help on systems that give huge pages to every program.
fn refuse_huge_pages() {
    // If a sandbox forbids this, the server only takes more memory.
    #[cfg(target_os = "linux")]
    let _may_be_forbidden = rustix::thread::disable_transparent_huge_pages(true);
}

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
/// runs on `others`, so that it does not slow claims. If the store is a file, `file_store` keeps it open.
async fn run(
    config: &Config,
    limits: Limits,
    others: &Handle,
    file_store: &OnceLock<Arc<Driver>>,
) -> Result<(), ServeError> {
    let mut signals = Signals::new().map_err(ServeError::Runtime)?;
    let state = config.listen.map(|at| Socket::bind(ListenerKind::State, at)).transpose()?;
    let metrics =
        config.metrics_listen.map(|at| Socket::bind(ListenerKind::Metrics, at)).transpose()?;
    let admin = config.admin.as_ref();
    let admin_socket = admin.map(|it| Socket::bind(ListenerKind::Admin, it.listen)).transpose()?;
    let opened = tokio::select! {
        opened = open_to_serve(config) => opened?,
        () = signals.next() => return Ok(()),
    };
    let has_tokens = opened.has_tokens;
    if config.store.file().is_some() {
        file_store.get_or_init(|| opened.driver.clone());
    }
    if let Some(admin) = admin.filter(|it| !it.listen.ip().is_loopback() && !has_tokens) {
        return Err(ServeError::AdminOpen { address: admin.listen });
    }
    exposure::warn_if_exposed(config).await;
    if admin.is_some_and(|it| matches!(it.settings.secrets, GatewaySecrets::None)) {
        info!("operators can release keys, but neither resolve nor read them: set LATCHKEY_SECRET");
    }
    if admin.is_none() && !config.webhooks.asked.is_empty() {
        info!(
            "this process asks no questions. Give the process with `only = admin` the same `ask`"
        );
    }
    let for_gateways = config.tls.clone().map(CertificateSource::read).transpose()?;
    let for_others = config.tls.as_ref().map(TlsFiles::without_caller_authority);
    let for_others = for_others.map(CertificateSource::read).transpose()?;
    let certificate_for_gateways = for_gateways.as_ref().map(CertificateSource::certificate);
    let certificate_for_others = for_others.as_ref().map(CertificateSource::certificate);
    let sources = for_gateways.into_iter().chain(for_others).collect();
    let server = Server::start(opened, config, certificate_for_gateways.clone(), sources, others);
    let listeners = Listeners {
        state: state.map(|it| it.listen(limits.gateways, certificate_for_gateways)).transpose()?,
        metrics: metrics
            .map(|it| it.listen(limits.scrapers, certificate_for_others.clone()))
            .transpose()?,
        admin: admin_socket
            .map(|it| it.listen(limits.operators, certificate_for_others))
            .transpose()?,
    };
    // With port 0, only the listener knows its address.
    server.setup.lock().listen = listeners.state.as_ref().map(|state| state.address().to_string());
    let sign_in_link = server.admin.as_ref().filter(|_| !has_tokens).map(AdminPlane::sign_in_link);
    listeners.announce(sign_in_link.as_deref(), logs::is_output_json(&config.logs));
    server.serve(listeners, signals, others).await
}

/// The listeners of this server.
struct Listeners {
    state: Option<Listener>,
    metrics: Option<Listener>,
    admin: Option<Listener>,
}

impl Listeners {
    /// Prints and logs the addresses. Only standard output gets the sign-in link, which is a secret.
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
                .map(|it| format!("{}\n", json!({ "level": "INFO", "message": it })))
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
        others: &Handle,
    ) -> Self {
        let endpoint = Endpoint::with(driver.clone(), config.tokens.clone(), config.statistics)
            .with_asked_rules(config.webhooks.asked.clone());
        let health = Arc::new(StoreHealth::up());
        let plane = |admin: &AdminConfig| {
            let plane = AdminPlane::new(driver.clone(), endpoint.clone(), admin.settings.clone());
            if config.listen.is_some() { plane } else { plane.without_gateways() }
        };
        let admin = config.admin.as_ref().map(plane);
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
        let task_statuses = background::start(background::TASKS, &context, others, &mut tasks);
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

    async fn serve(
        mut self,
        listeners: Listeners,
        mut signals: Signals,
        others: &Handle,
    ) -> Result<(), ServeError> {
        let Listeners { state, metrics, admin } = listeners;
        let (stop, mut stop_state) = watch::channel(false);
        let connections = state
            .as_ref()
            .map_or_else(|| Connections::new(ListenerKind::State, 0), Listener::connections);
        let routes = state_routes(&self.endpoint, self.health.clone());
        let mut serving = tokio::spawn(async move {
            match state {
                Some(listener) => listener.serve(routes, stop_state).await,
                None => stopped(&mut stop_state).await,
            }
        });
        // These also serve while the state endpoint stops.
        let mut serve_until_end = |listener: Listener, routes: Router| {
            let (never, stopped) = watch::channel(false);
            let serving = async move {
                listener.serve(routes, stopped).await;
                drop(never);
            };
            self.tasks.spawn_on(serving, others);
        };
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
            serve_until_end(listener, metrics_routes(metrics));
        }
        if let Some((listener, plane)) = admin.zip(self.admin) {
            serve_until_end(listener, compressed(plane.router()));
        }
        tokio::select! {
            () = signals.next() => info!("stopping: answering what was accepted"),
            address = self.driver.moved() => return Err(ServeError::Moved(address.to_owned())),
            ended = self.tasks.join_next() => return Err(task_ended(ended)),
            ended = &mut serving => return Err(task_ended(Some(ended))),
        }
        let _ = stop.send(true);
        self.endpoint.end_streams(true);
        let drained = tokio::select! {
            drained = tokio::time::timeout(DRAIN, &mut serving) => drained.is_ok(),
            () = signals.next() => false,
        };
        // Without the store, the statistics and reports of the last seconds are lost.
        let _ = tokio::time::timeout(FLUSH_INTERVAL, self.endpoint.flush(true)).await;
        if let Some(file) = &self.stamp_file {
            // Without the store, the file keeps the stamp that it has.
            let _ = tokio::time::timeout(LAST_STAMP, file.close(&self.driver)).await;
        }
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
